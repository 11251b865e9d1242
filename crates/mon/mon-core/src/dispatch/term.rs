//! Gaining and losing leadership, and how requests get to the leader when another member leads.

use crate::after_commit::AfterCommit;
use crate::core::MonCore;
use crate::event::{MemberReport, MonEffect, MonEvent, QuorumInfo, Role, SessionId, Unproposed};
use crate::state::Work;
use bytes::Bytes;
use messages::{Message, kinds};
use std::time::Duration;
use types::Errno;
use types::logentry::LogPrio;

/// A message without an answer is taken for lost with the leader that it was handed to within so long.
const HANDED_MAX: Duration = Duration::from_secs(30);

impl MonCore {
    /// Everything that is pending is forgotten, with all that this monitor saw as the leader.
    pub(crate) fn discard_pending(&mut self) {
        self.work = Work::new(&self.view);
        self.volatile.periodic = Default::default();
    }

    /// The quorum changed, or our part in it.
    pub(crate) fn quorum_changed(&mut self, info: QuorumInfo) {
        let before = std::mem::replace(&mut self.view.quorum, info);
        let now = &self.view.quorum;
        if (before.leads, before.election_epoch, &before.quorum)
            != (now.leads, now.election_epoch, &now.quorum)
        {
            self.volatile.probes.restart();
        }

        let leads = now.leads;
        let changed = before.quorum != now.quorum;
        let other_leader = before.leader != now.leader;
        if now.leader.as_ref().is_some_and(|l| *l != self.view.cfg.name) {
            self.members.early_reports.clear();
        }

        if before.leads && !leads {
            self.on_leadership_lost();
        }

        if !before.leads && leads {
            self.on_leadership_gained();
        } else if leads && changed {
            self.quorum_grew_or_shrank(&before.quorum);
        }

        if other_leader && !before.leads {
            self.leader_lost();
        }

        self.served_or_not();
    }

    fn on_leadership_gained(&mut self) {
        self.discard_pending();
        self.begin_anew();

        let v = &self.view;
        let name = &v.cfg.name;
        let quorum = &v.quorum.quorum;
        let line = match quorum.len() > 1 || v.monmap().mons.len() > 1 {
            true => {
                let ranks: Vec<String> = v.quorum_ranks().iter().map(ToString::to_string).collect();
                let names = quorum.join(",");
                let ranks = ranks.join(",");
                format!("mon.{name} is new leader, mons {names} in quorum (ranks {ranks})")
            }
            false => format!("mon.{name} is new leader, mons {name} in quorum (ranks {})", v.rank()),
        };

        v.clog(LogPrio::INFO, line);
        self.prepare_own();

        // Members that saw us elected before we did have told us already, and do so once.
        for (name, report) in std::mem::take(&mut self.members.early_reports) {
            if self.view.quorum.quorum.contains(&name) {
                self.on_member_report(report);
            }
        }
    }

    /// Another leader knows nothing of what this one saw.
    fn begin_anew(&mut self) {
        self.restart_manager();
        self.follow_osdmap();
        self.volatile.silences = Default::default();
        self.volatile.limping = Default::default();
        self.volatile.last_scrub = Default::default();

        let own = &self.view.cfg.name;
        self.members.reports.retain(|name, _| name == own);
    }

    /// Prepares what the leader itself has to say, as far as it is not committed.
    fn prepare_own(&mut self) {
        let v = &self.view;
        let mut d = self.work.pending(v);
        if d.mon.adopt_injected(v.now) {
            d.auth.skip_global_ids();
            v.clog(LogPrio::WARN, format!("a monmap was injected: mons {}", v.monmap().ranks.join(",")));
        }

        for (name, m) in &self.members.reports {
            if v.monmap().mons.contains_key(name) && !m.metadata.is_empty() {
                d.mon.set_metadata(name, m.metadata.clone());
            }
        }

        if let Some(incarnation) = self.ids.refill_request() {
            d.auth.reserve_global_ids(&v.cfg.name, incarnation);
        }
        d.auth.rotate(v);
        self.mgr_tick();
    }

    fn quorum_grew_or_shrank(&mut self, before: &[String]) {
        let now = &self.view.quorum.quorum;
        for n in now.iter().filter(|n| !before.contains(n)) {
            self.view.clog(LogPrio::INFO, format!("mon.{n} joined the quorum"));
        }

        for n in before.iter().filter(|n| !now.contains(n)) {
            self.view.clog(LogPrio::WARN, format!("mon.{n} left the quorum"));
        }

        if !self.proposals.is_in_flight() {
            self.mgr_tick();
        }
    }

    /// Pending changes are nobody's any more, and the sessions that wait for them must ask again.
    fn on_leadership_lost(&mut self) {
        let mut waiting = self.proposals.give_up();
        waiting.extend(std::mem::take(&mut self.members.leaving).into_values().flatten());
        for a in waiting {
            match a {
                AfterCommit::Local { token, .. } => {
                    let ret = Errno::EAGAIN.negated();
                    let outs = "the leader changed: unknown".to_owned();
                    self.effects.push(MonEffect::LocalReply { token, ret, outs, data: Bytes::new() });
                }
                a => self.effects.extend(a.session().map(MonEffect::Close)),
            }
        }

        self.discard_pending();
        self.begin_anew();

        // Daemons report to the manager that the next map names.
        let reports = self.volatile.sessions.values().filter(|s| s.peer.role == Role::Mgr);
        self.effects.extend(reports.map(|s| MonEffect::Close(s.id)));
    }

    /// Requests that the leader was handed and did not answer may be lost: their senders must ask again.
    pub(crate) fn leader_lost(&mut self) {
        if self.leads() {
            return;
        }

        let now = self.view.now;
        let waits = |at: types::Utime| now.since(at) < HANDED_MAX;
        let lost = self
            .volatile
            .sessions
            .values()
            .filter(|s| !s.handed.is_empty() || s.handed_at.is_some_and(waits));
        self.effects.extend(lost.map(|s| MonEffect::Close(s.id)));

        if self.view.quorum.leader.is_some() {
            // The (new) leader knows nothing of us yet.
            let name = self.view.cfg.name.clone();
            let report = self.members.reports.get(&name).cloned().unwrap_or_default();
            self.tell_leader(MemberReport { name, wants_global_ids: self.ids.refill_request(), ..report });
            self.tell_oldest_client();
        }
    }

    /// A monitor has opened a session with this one. If it is the leader, answers on its last may be lost.
    pub(crate) fn announced(&mut self, name: String, reads: u16) {
        if self.view.quorum.leader.as_ref() == Some(&name) {
            self.leader_lost();
        }
        self.volatile.announced.insert(name, reads);
    }

    /// Tells the leader, if there is one and it is not this monitor (which has yet to take up leadership).
    pub(crate) fn tell_leader(&mut self, report: MemberReport) {
        if self.view.quorum.leader.as_ref().is_some_and(|l| *l != self.view.cfg.name) {
            self.effects.push(MonEffect::TellLeader(report));
        }
    }

    /// Hands a session's message to the leader.
    pub(crate) fn forward(&mut self, id: SessionId, msg: Message) {
        let Some(s) = self.volatile.sessions.get_mut(&id) else { return };
        if s.peer.role == Role::Mgr && msg.header.kind != kinds::MGR_COMMAND {
            // Reports belong to the active manager; a daemon that brings them here has an old map.
            return;
        }

        if has_answer(msg.header.kind) {
            s.handed.insert(msg.header.tid);
        } else {
            s.handed_at = Some(self.view.now);
        }

        self.effects.push(MonEffect::Forward(id, s.peer.clone(), msg));
    }

    /// The leader's answer.
    pub(crate) fn routed(&mut self, id: SessionId, msg: Message) {
        let Some(s) = self.volatile.sessions.get_mut(&id) else { return };
        s.handed.remove(&msg.header.tid);
        self.send(id, msg);
    }

    pub(crate) fn set_readable(&mut self, yes: bool) {
        self.readable = yes;
        self.served_or_not();
    }

    /// After the quorum or the lease changed: deferred messages are handled when we can answer, or the
    /// timeout starts.
    fn served_or_not(&mut self) {
        match self.can_serve() {
            true => {
                self.unserved_since = None;
                if !self.proposals.is_in_flight() {
                    self.handle_deferred();
                }
            }
            false => drop(self.unserved_since.get_or_insert(self.view.now)),
        }
    }

    /// The quorum did not take a proposal: nothing of it happened.
    pub(crate) fn refused(&mut self, version: u64, why: Unproposed) {
        if !self.proposals.is(version) {
            return;
        }

        let why = match why {
            Unproposed::NotNow(why) => why,
            Unproposed::TooLarge { max } => return self.refused_for_good(version, max),
        };
        self.own_line(format!("the quorum refused batch {version}: {why}"));

        let leads = std::mem::replace(&mut self.view.quorum.leads, false);
        self.on_leadership_lost();
        self.view.quorum.leads = leads;
        if leads {
            self.on_leadership_gained();
        }
    }

    /// A change that is too large for the log will be so the next time: whoever wants it is told, and it is
    /// forgotten. (Were the session ended, its client would ask again, and again.) Nobody else waits for it:
    /// see [`crate::core::BATCH_INPUT_BYTES`].
    fn refused_for_good(&mut self, version: u64, max: usize) {
        let bytes = self.in_flight_bytes;
        let text =
            format!("this change takes {bytes} bytes, more than the {max} of an entry of the monitors' log");
        let why = format!("{text}; its largest key is {}", self.in_flight_largest);
        self.own_line(format!("batch {version} is dropped: {why}"));

        for a in self.proposals.refused() {
            match a {
                AfterCommit::Local { token, .. } => {
                    let ret = Errno::EFBIG.negated();
                    let outs = text.clone();
                    self.effects.push(MonEffect::LocalReply { token, ret, outs, data: Bytes::new() });
                }
                AfterCommit::Answer(id, _, msg) | AfterCommit::Send(id, msg) => {
                    match super::commands::refused_instead(&msg, Errno::EFBIG, &text) {
                        Some(m) => self.send(id, m),
                        None => self.effects.push(MonEffect::Close(id)),
                    }
                }
                a => self.effects.extend(a.session().map(MonEffect::Close)),
            }
        }

        self.work.drop_changes(&self.view);
        if let Some(line) = self.volatile.periodic.refused(self.view.now, &why) {
            self.view.clog(LogPrio::ERROR, line);
        }

        // The leader's own changes may be what was too large, so they come after the search for that.
        if !self.run_due_jobs() && !self.volatile.periodic.has_stuck_jobs() {
            self.prepare_own();
        }
    }

    /// Clients of a monitor that has been out of the quorum for long find another one.
    pub(crate) fn end_unserved(&mut self) {
        if !self.is_serving(self.view.now) {
            self.end_sessions();
        }
    }

    /// Nobody is served here any more: clients need not wait until they find out.
    pub(crate) fn expelled(&mut self) {
        self.unserved_since = Some(types::Utime::ZERO);
        self.end_sessions();
    }

    fn end_sessions(&mut self) {
        self.effects.extend(self.volatile.sessions.keys().map(|id| MonEffect::Close(*id)));
        self.deferred.retain(|e| !matches!(e, MonEvent::Message(..)));
    }
}

/// True for a kind of request that gets an answer with its transaction id.
fn has_answer(kind: u16) -> bool {
    matches!(
        kind,
        kinds::MON_COMMAND
            | kinds::MGR_COMMAND
            | kinds::COMMAND
            | kinds::POOLOP
            | kinds::STATFS
            | kinds::GET_POOL_STATS
    )
}
