//! A [`Member`]'s part in scrubs ([`crate::scrub`]), and the end of a member whose store is damaged.
//!
//! The leader asks for the index that it has just applied. No follower is past that index when the request
//! arrives: followers apply only what the leader has, and the request precedes all later news on its session.

use super::{Member, Output, Write, message};
use crate::machine::{Event, LogLevel, Machine};
use crate::scrub::{Checked, ScrubMessage, ScrubReport};
use quorum::Moment;
use std::collections::BTreeMap;
use std::time::Duration;

/// The first scrub comes this soon after the start, so that frequent restarts do not prevent all scrubs.
/// A new leader, and one that has found a fault without a repair, also wait only this long after the last.
const SOON: Duration = Duration::from_secs(600);
/// How long the leader waits for a member's answer.
const TIMEOUT: Duration = Duration::from_secs(300);

/// A scrub that this member leads.
struct Round {
    number: u64,
    began: Moment,
    asked: Vec<String>,
    answers: BTreeMap<String, Checked>,
}

pub(super) struct Scrubs {
    /// When this member last took part in a scrub, or else when it started.
    last: Moment,
    /// It has led a scrub since its election, and that one has left no fault.
    is_all_well: bool,
    /// An operator has asked for a scrub.
    pub is_wanted: bool,
    rounds: u64,
    round: Option<Round>,
    /// The index of the state once the store has done all writes that it was given.
    stored: u64,
    /// The round that waits for the state to reach an index, and that index.
    request: Option<(u64, u64)>,
}

impl Scrubs {
    pub fn new(started: Moment, stored: u64) -> Scrubs {
        Scrubs {
            last: started,
            is_all_well: false,
            is_wanted: false,
            rounds: 0,
            round: None,
            stored,
            request: None,
        }
    }

    /// A session with this member has ended, so the request or its answer may be lost.
    pub fn stop_waiting_for(&mut self, name: &str) {
        if let Some(round) = &mut self.round {
            round.asked.retain(|asked| asked != name);
        }
    }

    fn is_due(&self, now: Moment, interval: Duration) -> bool {
        if interval.is_zero() || self.round.is_some() {
            return false;
        }

        now.since(self.last) >= if self.is_all_well { interval } else { interval.min(SOON) }
    }
}

impl<M: Machine> Member<M> {
    /// Hands a write to the store, followed by the check that has waited for it.
    pub(super) fn store(&mut self, write: Write) {
        match &write {
            Write::Apply(index, _) => self.scrubs.stored = *index,
            Write::Persist(p) => self.scrubs.stored = p.snapshot.unwrap_or(self.scrubs.stored),
            Write::Found(_) => self.scrubs.stored = 1,
            _ => {}
        }

        self.outputs.push(Output::Write(write));
        self.check_if_reached();
    }

    fn check_if_reached(&mut self) {
        let stored = self.scrubs.stored;
        if let Some((round, _)) = self.scrubs.request.take_if(|(_, index)| *index == stored) {
            self.outputs.push(Output::Write(Write::Scrub(round)));
        }
    }

    fn request_check(&mut self, round: u64, index: u64) {
        self.scrubs.last = self.now.steady;
        self.scrubs.request = Some((round, index));
        self.check_if_reached();
    }

    /// Begins or ends the leader's scrub, if it is time. All committed entries must have been applied.
    pub(super) fn lead_scrub(&mut self) {
        if !self.info.leads {
            self.scrubs.round = None;
            self.scrubs.is_wanted = false;
            self.scrubs.is_all_well = false;
            return;
        }

        let now = self.now.steady;
        let is_wanted = std::mem::take(&mut self.scrubs.is_wanted);
        if is_wanted || self.scrubs.is_due(now, self.machine.scrub_interval()) {
            return self.begin_scrub();
        }

        let is_over = |round: &mut Round| {
            let is_awaited = |name| self.info.quorum.contains(name) && !round.answers.contains_key(name);
            !round.asked.iter().any(is_awaited) || now.since(round.began) >= TIMEOUT
        };
        if let Some(round) = self.scrubs.round.take_if(is_over) {
            self.end_scrub(&round);
        }
    }

    fn begin_scrub(&mut self) {
        self.scrubs.rounds += 1;
        let round = self.cfg.quorum.boot_nonce.wrapping_add(self.scrubs.rounds);
        let index = self.scrubs.stored;

        let mut asked = vec![self.cfg.name.clone()];
        if self.level() >= M::SCRUB_LEVEL {
            let has_sessions =
                |name: &&String| self.reached.contains(*name) && self.heard.node_of(name).is_some();
            for name in self.info.quorum.iter().filter(has_sessions) {
                self.outputs
                    .push(Output::Tell(name.clone(), message(&ScrubMessage::Request { round, index })));
                asked.push(name.clone());
            }
        }

        self.scrubs.round =
            Some(Round { number: round, began: self.now.steady, asked, answers: BTreeMap::new() });
        self.request_check(round, index);
    }

    fn end_scrub(&mut self, round: &Round) {
        let voters = self.voters();
        let names = Vec::from_iter(voters.iter().map(|voter| voter.name.clone()));
        let report = ScrubReport::new(&names, &round.answers);
        self.log(if report.faulty.is_empty() { LogLevel::Info } else { LogLevel::Error }, report.line());

        self.scrubs.is_all_well = report.has_majority || report.faulty.is_empty();
        if report.has_majority {
            for voter in voters {
                let Some(why) = report.faulty.get(&voter.name).cloned() else { continue };
                if voter.id == self.quorum.id() {
                    self.condemn_store(why);
                } else {
                    self.send(voter.id, message(&ScrubMessage::Repair { node: voter.id.0, why }));
                }
            }
        }

        self.tell(Event::Scrubbed(report));
    }

    /// Our store has done its check.
    pub(super) fn scrubbed(&mut self, round: u64, checked: Checked) {
        if self.info.leads {
            self.note_answer(self.cfg.name.clone(), round, checked);
        } else if let Some(leader) = self.info.leader.clone()
            && self.level() >= M::SCRUB_LEVEL
        {
            self.outputs.push(Output::Tell(leader, message(&ScrubMessage::Reply { round, checked })));
        }
    }

    fn note_answer(&mut self, name: String, number: u64, checked: Checked) {
        if let Some(round) = &mut self.scrubs.round
            && round.number == number
        {
            round.answers.insert(name, checked);
        }
    }

    pub(super) fn on_scrub_message(&mut self, from: String, msg: ScrubMessage) {
        let is_from_leader = self.info.leader.as_ref() == Some(&from);
        match msg {
            ScrubMessage::Reply { round, checked } => self.note_answer(from, round, checked),
            ScrubMessage::Request { round, index } if is_from_leader => self.request_check(round, index),
            ScrubMessage::Repair { node, why } if is_from_leader && node == self.quorum.id().0 => {
                self.condemn_store(why);
            }
            ScrubMessage::Request { .. } | ScrubMessage::Repair { .. } => {}
        }
    }

    /// The quorum's machine is silent from now on, and so is any other whose store has gone back. The
    /// leader's list of active voters shows that only after a while.
    pub(super) fn note_lost_entries(&mut self, why: String) {
        let due = self.now.steady.plus(self.cfg.quorum.timing.election * 2);
        self.lost_entries.get_or_insert((due, why));
    }

    /// Without a majority beside it, nobody could admit a blank store. The member then only ends. After its
    /// restart the next leader sends it the entries.
    pub(super) fn end_if_entries_are_lost(&mut self) {
        let now = self.now.steady;
        let Some((_, why)) = self.lost_entries.take_if(|(due, _)| *due <= now) else { return };
        if self.quorum.is_dispensable(now) { self.condemn_store(why) } else { self.broken(why) }
    }

    /// Ends this member. Its program replaces the store, and joins again under a new identity.
    fn condemn_store(&mut self, why: String) {
        self.write(Write::MarkDamaged(why.clone()));
        self.broken(why);
    }
}
