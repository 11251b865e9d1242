//! The manager's worker: a client of the OSDs in this process, which does the long work. Orders go to it, and
//! the ends of its jobs come back. Here are also the commands that wait for them.

use super::commands::Reply;
use crate::after::AfterCommit;
use crate::asked::ReplyTo;
use crate::core::MonCore;
use crate::event::{MonEffect, MonEvent};
use bytes::Bytes;
use command::{Answer, Ask};
use mgr_core::rbd::{Done, JobId, Order};
use mgr_core::{Cluster, Manager, MayUse, Orders};
use serde_json::json;
use types::{AddrVec, Errno};

/// The worker's user. The first leader that has work for it makes it.
pub const WORKER: &str = "client.rbd_support";
/// The name of its client in the MgrMap, as stock's module has it.
const CLIENT: &str = "rbd_support";

type Later = fn(&mut Manager, &Cluster<'_>, &mut Orders, mgr_core::Asked);

impl MonCore {
    /// A command that the manager answers when it can.
    pub(super) fn ask_manager(&mut self, f: Later, ask: Ask, may_use: MayUse, to: ReplyTo) {
        let token = self.asked.add(to);
        let mut orders = Orders::default();
        let manager = &mut self.sight.manager;
        let asked = mgr_core::Asked::new(ask, token, may_use);
        self.view.with_cluster(|c| f(manager, c, &mut orders, asked));
        // (A wish that is refused is the command's answer.)
        let _ = self.carry_out(orders);
    }

    pub(super) fn answer_asked(&mut self, token: u64, answer: Answer) {
        if let Some(to) = self.asked.take(token) {
            self.answer(to, Reply::of(answer), true);
        }
    }

    /// Gives orders to the worker. It needs a key, which is made where there is none.
    pub(crate) fn order(&mut self, orders: Vec<Order>) {
        if orders.is_empty() || !self.leads() {
            return;
        }
        if self.view.auth.entities.get(WORKER).is_some() {
            return self.effects.extend(orders.into_iter().map(MonEffect::Work));
        }
        if self.proposals.is_in_flight() {
            return self.defer(MonEvent::Ordered(orders));
        }
        let caps = ["mon", "profile rbd", "osd", "profile rbd"];
        let wish = json!({"prefix": "auth get-or-create", "entity": WORKER, "caps": caps});
        match self.wish(&wish) {
            Ok(_) => self.later(AfterCommit::Orders(orders)),
            Err((e, why)) => {
                self.own_line(format!("the manager's worker gets no key: {why}"));
                for order in orders {
                    if let Order::Begin(id, _) = order {
                        self.defer(MonEvent::Worked(id, Err(e)));
                    }
                }
            }
        }
    }

    /// The MgrMap names the worker's client, so that the next manager can shut it out.
    pub(crate) fn worker_at(&mut self, addrs: AddrVec) {
        if !self.leads() || self.view.mgr.external {
            return;
        }
        if self.proposals.is_in_flight() {
            return self.defer(MonEvent::WorkerAt(addrs));
        }
        self.work.drafts(&self.view).mgr.next().clients = vec![(CLIENT.to_owned(), addrs)];
    }

    pub(crate) fn worked(&mut self, id: JobId, result: Result<Done, Errno>) {
        if self.proposals.is_in_flight() {
            // (A command that waited for this may change something.)
            return self.defer(MonEvent::Worked(id, result));
        }
        let mut orders = Orders::default();
        let manager = &mut self.sight.manager;
        self.view.with_cluster(|c| manager.worked(c, id, result, &mut orders));
        let _ = self.carry_out(orders);
    }

    /// The manager's role begins anew, or is somebody else's: who waits for an answer must ask again.
    pub(super) fn stop_worker(&mut self) {
        self.effects.push(MonEffect::Work(Order::Stop));
        for to in self.asked.take_all() {
            self.effects.push(match to {
                ReplyTo::Mon(id, ..) | ReplyTo::Tell(id, _) | ReplyTo::Mgr(id, _) => MonEffect::Close(id),
                ReplyTo::Local(token) => {
                    let (ret, outs) = (Errno::EAGAIN.negated(), "the manager changed: unknown".to_owned());
                    MonEffect::LocalReply { token, ret, outs, data: Bytes::new() }
                }
            });
        }
    }
}
