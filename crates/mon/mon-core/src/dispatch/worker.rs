//! The manager's workers: two clients in this process, which do the long work with images and with volumes.
//! Requests go to them, and their reports come back. Here are also the commands that wait for them.

use super::commands::Reply;
use crate::after_commit::AfterCommit;
use crate::core::MonCore;
use crate::deferred::ReplyTo;
use crate::event::{MonEffect, MonEvent};
use bytes::Bytes;
use command::{Answer, CommandRequest};
use mgr_core::rbd::{Done, JobId, WorkerRequest};
use mgr_core::volumes::Report;
use mgr_core::{Cluster, Manager, ManagerEffects, MayUse};
use serde_json::json;
use types::{AddrVec, Errno};

/// The user of the worker for images. The first leader that has work for it makes it.
pub const WORKER: &str = "client.rbd_support";
/// The same for volumes. (`client.volumes` is a usual name of Cinder's user.)
pub const VOLUMES_WORKER: &str = "client.mgr_volumes";

const VOLUMES_OSD_CAPS: &str = "allow rw tag cephfs data=*, allow rw pool=.nfs";
/// What earlier releases have given that user. Other caps are the operator's choice, and stay.
const FORMER_VOLUMES_OSD_CAPS: &str = "allow rw tag cephfs data=*";

type Later = fn(&mut Manager, &Cluster<'_>, &mut ManagerEffects, mgr_core::DeferredCommand);

impl MonCore {
    /// A command that the manager answers when it can.
    pub(super) fn defer_to_manager(
        &mut self,
        f: Later,
        request: CommandRequest,
        may_use: MayUse,
        to: ReplyTo,
    ) {
        let token = self.deferred_replies.add(to);
        let mut effects = ManagerEffects::default();
        let manager = &mut self.volatile.manager;
        let deferred = mgr_core::DeferredCommand::new(request, token, may_use);
        self.view.with_cluster(|c| f(manager, c, &mut effects, deferred));

        // (The refusal of a monitor command is the command's answer.)
        let _ = self.carry_out(effects);
    }

    pub(super) fn answer_deferred(&mut self, token: u64, answer: Answer) {
        if let Some(to) = self.deferred_replies.take(token) {
            self.answer(to, Reply::of(answer), true);
        }
    }

    /// Sends requests to the workers.
    pub(crate) fn submit_work(&mut self, requests: Vec<WorkerRequest>) {
        let (mut of_volumes, of_images): (Vec<_>, Vec<_>) =
            requests.into_iter().partition(|request| matches!(request, WorkerRequest::Volumes(_)));
        self.submit_work_as(WORKER, &["mon", "profile rbd", "osd", "profile rbd"], of_images);

        if self.view.auth.entities.get(VOLUMES_WORKER).is_none() {
            // A cluster that never had a command about volumes has nothing to resume, and needs no such user.
            of_volumes.retain(
                |request| matches!(request, WorkerRequest::Volumes(request) if request.command.is_some()),
            );
        }

        let caps = ["mon", "profile mgr", "mds", "allow *", "osd", VOLUMES_OSD_CAPS];
        self.submit_work_as(VOLUMES_WORKER, &caps, of_volumes);
    }

    /// A worker needs a key, which is made where there is none.
    fn submit_work_as(&mut self, user: &str, caps: &[&str], requests: Vec<WorkerRequest>) {
        if requests.is_empty() || !self.leads() {
            return;
        }
        let known = self.view.auth.entities.get(user);
        let is_outdated =
            known.is_some_and(|auth| auth.caps_text("osd").as_deref() == Some(FORMER_VOLUMES_OSD_CAPS));
        if known.is_some() && !is_outdated {
            return self.effects.extend(requests.into_iter().map(MonEffect::Work));
        }
        if self.proposals.is_in_flight() {
            return self.defer(MonEvent::WorkerRequests(requests));
        }

        let prefix = if is_outdated { "auth caps" } else { "auth get-or-create" };
        let command = json!({"prefix": prefix, "entity": user, "caps": caps});
        match self.run_mon_command(&command) {
            Ok(_) => self.later(AfterCommit::WorkerRequests(requests)),
            Err((e, why)) => {
                let why = format!("the manager's worker gets no key: {why}");
                for request in requests {
                    match request {
                        WorkerRequest::Begin(id, _) => self.defer(MonEvent::Worked(id, Err(e))),
                        WorkerRequest::Volumes(request) => {
                            self.defer(MonEvent::Volumes(request.refuse(e, &why)))
                        }
                        WorkerRequest::End(_) | WorkerRequest::Stop => {}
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

        let mut pending = self.work.pending(&self.view);
        let clients = &mut pending.mgr.next().clients;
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

        let mut effects = ManagerEffects::default();
        let manager = &mut self.volatile.manager;
        self.view.with_cluster(|c| manager.volumes_reported(c, report, &mut effects));
        let _ = self.carry_out(effects);
    }

    pub(crate) fn worked(&mut self, id: JobId, result: Result<Done, Errno>) {
        if self.proposals.is_in_flight() {
            // (A command that waited for this may change something.)
            return self.defer(MonEvent::Worked(id, result));
        }

        let mut effects = ManagerEffects::default();
        let manager = &mut self.volatile.manager;
        self.view.with_cluster(|c| manager.worked(c, id, result, &mut effects));
        let _ = self.carry_out(effects);
    }

    /// The manager's role begins anew, or is somebody else's: who waits for an answer must ask again.
    pub(super) fn stop_worker(&mut self) {
        self.effects.push(MonEffect::Work(WorkerRequest::Stop));
        for to in self.deferred_replies.take_all() {
            self.effects.push(match to {
                ReplyTo::Mon(id, ..) | ReplyTo::Tell(id, _) | ReplyTo::Mgr(id, _) => MonEffect::Close(id),
                ReplyTo::Local(token) => {
                    let ret = Errno::EAGAIN.negated();
                    let outs = "the manager changed: unknown".to_owned();
                    MonEffect::LocalReply { token, ret, outs, data: Bytes::new() }
                }
            });
        }
    }
}
