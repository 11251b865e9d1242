//! Commits: the machine follows the history, and what waited for a commit happens.

use crate::after_commit::AfterCommit;
use crate::core::MonCore;
use crate::event::{LogLevel, MemberReport, MonEffect, MonEvent, SessionId};
use crate::state::{Changed, Line, View};
use bytes::Bytes;
use messages::{Message, kinds};
use replica::{Answers, Proposal, Proposals, RequestId, Stored};
use std::sync::Arc;
use types::logentry::{AuthName, LogEntry, LogPrio};
use types::{EntityName, EntityType, Errno};

impl MonCore {
    pub(crate) fn committed(&mut self, p: &Proposal) {
        // One history: each batch follows the one before it, whoever proposed it.
        assert_eq!(p.version, self.view.version + 1, "a batch is missing from the history");

        let before = self.leads().then(|| self.view.osd.map.clone());
        let crush = self.view.osd.map.crush.clone();
        let newest_line = self.view.log.newest();
        let (mut changed, derived) = self.view.commit(&p.batch, &mut self.work);
        self.view.version = p.version;
        if !derived.is_empty() {
            self.effects.push(MonEffect::Derived(derived));
        }

        self.ids.commit(&p.batch);
        self.answers.commit(&p.batch);

        // Masks name locations in the CRUSH map: who moves in it may be configured otherwise.
        changed.config |= !Arc::ptr_eq(&crush, &self.view.osd.map.crush) && self.view.config.has_masks();
        if changed.osdmap {
            self.map_changed = self.view.now;
            self.follow_osdmap_from(before.as_ref());
        }

        let lines = self.view.log.since(&newest_line);
        self.changed(changed, &lines);
        self.keys_committed(&p.batch);
        if self.leads() && !self.view.mgr.map.available {
            // The built-in manager waited for global ids.
            self.mgr_tick();
        }

        if changed.mgrmap && self.leads() && self.view.mgr.external {
            let line = crate::health::status::manager_line(&self.view);
            self.view.clog(LogPrio::DEBUG, format!("mgrmap e{}: {line}", self.view.mgr.map.epoch));
        }

        self.volatile.periodic.succeeded();
        for a in self.proposals.committed(p) {
            self.release(a);
        }
        self.resize_pools();

        // Requests that keep a proposal in flight at every tick must not keep the regular jobs from running.
        if !self.run_due_jobs() {
            self.handle_deferred();
        }
    }

    /// The quorum's state replaces ours.
    pub(crate) fn installed(&mut self, mut stored: Stored) {
        let newest = self.view.log.newest();
        let cfg = self.view.cfg.clone();
        let env = self.view.env.clone();
        let quorum = self.view.quorum.clone();
        match View::load(&mut stored, cfg, env) {
            Ok(mut view) => {
                view.quorum = quorum;
                view.started = self.view.started;
                #[cfg(feature = "planted")]
                {
                    view.planted = self.view.planted;
                }
                self.view = view;
            }
            // A member gave this state, and serves its own clients from the same.
            Err(e) => panic!("the state that the quorum gave does not load: {e}"),
        }

        self.answers = Answers::take(&mut stored);
        self.proposals = Proposals::load(&stored);
        self.discard_pending();
        self.restart_manager();
        self.follow_osdmap();
        self.changed(Changed::ALL, &self.view.log.since(&newest));
        self.keys_restarted();
    }

    /// Writes what services had to say: into the cluster's log, through the leader, and into the log of this
    /// process.
    pub(crate) fn write_lines(&mut self) {
        for line in self.view.take_lines() {
            match line {
                Line::Own(level, text) => self.effects.push(MonEffect::Log(level, text)),
                Line::Cluster(channel, prio, text) => self.write_line(channel, prio, text),
            }
        }
    }

    fn write_line(&mut self, channel: &str, prio: LogPrio, msg: String) {
        self.log_seq += 1;
        let name = self.view.cfg.name.clone();
        let rank = self.view.rank();
        let entry = LogEntry {
            name: AuthName::new(EntityType::MON, name.clone()),
            rank: EntityName::mon(rank as i64),
            addrs: self.view.monmap().addrs_of_rank(rank).cloned().unwrap_or_default(),
            stamp: self.view.now,
            seq: self.log_seq,
            prio,
            msg,
            channel: channel.to_owned(),
        };

        match self.leads() {
            true => self.work.pending(&self.view).log.add(entry),
            false => self.tell_leader(MemberReport { name, log: vec![entry], ..MemberReport::default() }),
        }
    }

    /// An error for this process's log.
    pub(crate) fn own_line(&mut self, text: impl Into<String>) {
        self.effects.push(MonEffect::Log(LogLevel::Error, text.into()));
    }

    /// Sends at once.
    pub(crate) fn send(&mut self, id: SessionId, msg: Message) {
        self.effects.push(MonEffect::Send(id, msg));
    }

    /// Does something when what is pending now has been committed (at once when nothing is).
    pub(crate) fn later(&mut self, a: AfterCommit) {
        match self.members.waits_for.take() {
            Some(name) => self.members.leaving.entry(name).or_default().push(a),
            None => self.proposals.wait(a),
        }
    }

    pub(crate) fn release(&mut self, a: AfterCommit) {
        match a {
            AfterCommit::Send(id, msg) | AfterCommit::Answer(id, _, msg) => self.send(id, msg),
            AfterCommit::Maps(id, first) => self.send_osdmaps(id, first),
            AfterCommit::Retry(id, msg) => self.one(MonEvent::Message(id, msg)),
            AfterCommit::WorkerRequests(requests) => {
                self.effects.extend(requests.into_iter().map(MonEffect::Work))
            }
            AfterCommit::Local { token, ret, outs, data } => {
                self.effects.push(MonEffect::LocalReply { token, ret, outs, data });
            }
        }
    }

    /// Nothing that is pending is left for the next proposal: who waits for it need not.
    pub(crate) fn release_next(&mut self) {
        for a in self.proposals.take_next() {
            self.release(a);
        }
    }

    /// The request was made before and its answer waits for the commit: it goes to the session that asked
    /// last.
    pub(crate) fn takes_over(&mut self, id: SessionId, request_id: &RequestId) -> bool {
        let waiting = self.proposals.waiting().chain(self.members.leaving.values_mut().flatten());
        for a in waiting {
            if let AfterCommit::Answer(to, request, _) = a
                && request == request_id
            {
                *to = id;
                return true;
            }
        }

        false
    }

    /// An event has to wait. Without room a session ends: its client learns so, and sends the message again.
    pub(crate) fn defer(&mut self, event: MonEvent) {
        match self.deferred.push(event) {
            Ok(()) => {}
            Err(MonEvent::Message(id, msg)) => {
                let kind = kinds::name(msg.header.kind);
                self.own_line(format!("too much waits here already: session {id} ends with its {kind}"));
                self.effects.push(MonEffect::Close(id));
            }
            Err(MonEvent::LocalCommand { token, .. }) => {
                let outs = "too much waits here already".to_owned();
                let ret = Errno::EAGAIN.negated();
                let data = Bytes::new();
                self.effects.push(MonEffect::LocalReply { token, ret, outs, data });
            }
            // (The monitors' own always find room.)
            Err(_) => {}
        }
    }
}
