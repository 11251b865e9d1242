//! The manager's workers: two clients in this process, which do the long work with images and with volumes.
//! Orders go to them, and their reports come back. Here are also the commands that wait for them.

use super::commands::Reply;
use crate::after::AfterCommit;
use crate::asked::ReplyTo;
use crate::core::MonCore;
use crate::event::{MonEffect, MonEvent};
use bytes::Bytes;
use command::{Answer, Ask};
use mgr_core::rbd::{Done, JobId, Order};
use mgr_core::volumes::Report;
use mgr_core::{Cluster, Manager, MayUse, Orders};
use serde_json::json;
use types::{AddrVec, Errno};

/// The user of the worker for images. The first leader that has work for it makes it.
pub const WORKER: &str = "client.rbd_support";
/// The same for volumes. (`client.volumes` is a usual name of Cinder's user.)
pub const VOLUMES_WORKER: &str = "client.mgr_volumes";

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

    /// Gives orders to the workers.
    pub(crate) fn order(&mut self, orders: Vec<Order>) {
        let (mut of_volumes, of_images): (Vec<_>, Vec<_>) =
            orders.into_iter().partition(|order| matches!(order, Order::Volumes(_)));
        self.order_as(WORKER, &["mon", "profile rbd", "osd", "profile rbd"], of_images);
        if self.view.auth.entities.get(VOLUMES_WORKER).is_none() {
            // A cluster that never had a command about volumes has nothing to resume, and needs no such user.
            of_volumes.retain(|order| matches!(order, Order::Volumes(order) if order.command.is_some()));
        }
        let caps = ["mon", "profile mgr", "mds", "allow *", "osd", "allow rw tag cephfs data=*"];
        self.order_as(VOLUMES_WORKER, &caps, of_volumes);
    }

    /// A worker needs a key, which is made where there is none.
    fn order_as(&mut self, user: &str, caps: &[&str], orders: Vec<Order>) {
        if orders.is_empty() || !self.leads() {
            return;
        }
        if self.view.auth.entities.get(user).is_some() {
            return self.effects.extend(orders.into_iter().map(MonEffect::Work));
        }
        if self.proposals.is_in_flight() {
            return self.defer(MonEvent::Ordered(orders));
        }
        let wish = json!({"prefix": "auth get-or-create", "entity": user, "caps": caps});
        match self.wish(&wish) {
            Ok(_) => self.later(AfterCommit::Orders(orders)),
            Err((e, why)) => {
                let why = format!("the manager's worker gets no key: {why}");
                for order in orders {
                    match order {
                        Order::Begin(id, _) => self.defer(MonEvent::Worked(id, Err(e))),
                        Order::Volumes(order) => self.defer(MonEvent::Volumes(order.refuse(e, &why))),
                        Order::End(_) | Order::Stop => {}
                    }
                }
                self.own_line(why);
            }
        }
    }

    pub(crate) fn worker_at(&mut self, addrs: AddrVec) {
        if self.proposals.is_in_flight() {
            return self.defer(MonEvent::WorkerAt(addrs));
        }
        self.register_client("rbd_support", addrs);
    }

    /// The MgrMap names a worker's client as stock's module does, so that the next manager can shut it out.
    fn register_client(&mut self, name: &str, addrs: AddrVec) {
        if !self.leads() || self.view.mgr.external {
            return;
        }
        let mut drafts = self.work.drafts(&self.view);
        let clients = &mut drafts.mgr.next().clients;
        clients.retain(|(other, _)| other != name);
        clients.push((name.to_owned(), addrs));
    }

    pub(crate) fn volumes_reported(&mut self, report: Report) {
        if self.proposals.is_in_flight() {
            return self.defer(MonEvent::Volumes(report));
        }
        if let Report::At(addrs) = report {
            return self.register_client("volumes", addrs);
        }
        let mut orders = Orders::default();
        let manager = &mut self.sight.manager;
        self.view.with_cluster(|c| manager.volumes_reported(c, report, &mut orders));
        let _ = self.carry_out(orders);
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
