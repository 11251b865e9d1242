//! The quorum's side of a [`Member`]: what its machine wants done, and how the program's machine sees it.

use super::{Member, Output, Work, Write, message};
use crate::machine::{Event, LogLevel, Machine, QuorumInfo, Unproposed};
use crate::wire::Standing;
use crate::{Batch, Proposal};
use quorum::{NodeId, Payload as Entry, Refusal};
use std::time::Duration;
use types::{MonState, Utime};

/// An event of a session with this member.
fn is_of(event: &quorum::Event, node: NodeId) -> bool {
    matches!(event, quorum::Event::PeerUp(n) | quorum::Event::PeerDown(n) if *n == node)
}

impl<M: Machine> Member<M> {
    /// Gives the quorum's machine an event and does what it wants done.
    pub(super) fn quorum_event(&mut self, event: quorum::Event) {
        if let Some(held) = &mut self.out {
            match event {
                quorum::Event::Propose { tag, .. } => {
                    let why = Unproposed::NotNow("this member takes no part");
                    self.tell(Event::Refused { version: tag, why });
                }
                // Each once for each node, and what was under way when it left.
                quorum::Event::PeerUp(n) | quorum::Event::PeerDown(n) => {
                    held.retain(|e| !is_of(e, n));
                    held.push(event);
                }
                quorum::Event::Persisted(_)
                | quorum::Event::Applied(_)
                | quorum::Event::Snapshot { .. }
                | quorum::Event::Fetched(_) => held.push(event),
                _ => {}
            }

            return;
        }

        for effect in self.quorum.handle(self.now.steady, event) {
            self.quorum_effect(effect);
        }

        self.tell_quorum();
        let votes = self.quorum.votes();
        if std::mem::replace(&mut self.votes, votes) && !votes {
            self.log(LogLevel::Info, "is no member of the quorum any more".to_owned());
            self.tell(Event::Expelled);
        }
    }

    fn quorum_effect(&mut self, effect: quorum::Effect) {
        match effect {
            quorum::Effect::Persist(p) => self.write(Write::Persist(p)),
            quorum::Effect::Send { to, data } => {
                let name = self.heard.name_of(to);
                self.outputs.extend(name.map(|n| Output::Envelope(n, data)));
            }
            quorum::Effect::Committed(c) => self.committed(c),
            quorum::Effect::InstallSnapshot { index, members } => {
                match self.restored.take() {
                    Some(keys) => self.tell(Event::Installed(keys)),
                    None => self.broken("the store did not give the state that it took over".to_owned()),
                }
                self.log(LogLevel::Info, format!("the quorum's state as of entry {index} replaces ours"));
                self.outputs.push(Output::Hello(self.hello()));
                self.members(members);
            }
            quorum::Effect::NeedSnapshot { .. } => self.open_view(),
            quorum::Effect::DropSnapshot => {
                self.view = None;
                self.outputs.push(Output::CloseView);
            }
            quorum::Effect::Fetch { from, index, offer } => self.fetch(from, index, &offer),
            quorum::Effect::DropFetched => {
                self.incoming = None;
                self.write(Write::DropStaged);
            }
            quorum::Effect::BecameLeader { term } => {
                self.log(LogLevel::Info, format!("leads in term {term}"));
                self.set_leadership(false);
                self.set_leadership(true);
            }
            quorum::Effect::BecameFollower { term, leader } => {
                let leader = leader.map_or("no leader".to_owned(), |l| l.to_string());
                self.log(LogLevel::Info, format!("follows in term {term}: {leader}"));
                self.set_leadership(false);
                self.forget_clients();
            }
            quorum::Effect::Refused { tag, why, .. } => {
                let why = match why {
                    Refusal::NotLeader => Unproposed::NotNow("this member does not lead"),
                    Refusal::TooLarge => Unproposed::TooLarge { max: quorum::ENTRY_BYTES_MAX },
                    _ => Unproposed::NotNow("too much waits for a quorum"),
                };
                self.tell(Event::Refused { version: tag, why });
            }
            // The machine has lost leadership, and knows.
            quorum::Effect::Orphaned { .. } => {}
            quorum::Effect::MemberRefused { name, why } => {
                let why = match why {
                    Refusal::NotLeader => "this member does not lead",
                    Refusal::NameInUse => "a living member has this name",
                    Refusal::WouldStall => "without it there would be no majority",
                    Refusal::LastVoter => "it is the last one",
                    _ => "it cannot be a member",
                };
                self.tell(Event::MemberRefused { name, why: why.to_owned() });
            }
            quorum::Effect::Fault(f) => {
                self.log(LogLevel::Error, format!("quorum: {f}"));
                match f {
                    quorum::Fault::LogLost { .. } => self.note_lost_entries(f.to_string()),
                    // Of two histories, ours may be the right one.
                    quorum::Fault::Diverged { .. } => self.broken(f.to_string()),
                    _ => {}
                }
            }
        }
    }

    pub(super) fn members(&mut self, members: Vec<quorum::Member>) {
        self.tell(Event::Members(members.into_iter().map(|m| m.name).collect()));
    }

    fn committed(&mut self, c: quorum::Commit) {
        match c.payload {
            Entry::Data(bytes) => match Proposal::from_bytes(&bytes) {
                Ok(p) => return self.queue.push_back(Work::Committed(c.index, p)),
                Err(e) => return self.broken(format!("entry {} of the log does not decode: {e}", c.index)),
            },
            Entry::Members(list) => {
                let names: Vec<&str> = list.iter().map(|m| m.name.as_str()).collect();
                self.log(LogLevel::Info, format!("members of the quorum: {}", names.join(", ")));
                self.members(list);
            }
            Entry::Empty => {}
        }

        self.write(Write::Apply(c.index, Batch::default()));
    }

    pub(super) fn voters(&self) -> Vec<quorum::Member> {
        self.quorum.members().into_iter().filter(|member| member.voter).collect()
    }

    pub(super) fn belongs(&self) -> bool {
        !self.quorum.members().is_empty()
    }

    pub(super) fn is_readable(&self) -> bool {
        self.out.is_none() && self.quorum.readable(self.now.steady)
    }

    /// This member leads, or does not (any more). The machine hears of each change, also when it leads again
    /// at once.
    fn set_leadership(&mut self, leads: bool) {
        if self.info.leads != leads {
            self.info.leads = leads;
            self.info = self.view();
            self.tell(Event::Quorum(self.info.clone()));
        }
    }

    /// The machine's view of the quorum, when it changed.
    fn tell_quorum(&mut self) {
        let info = self.view();
        let same = |a: &QuorumInfo, b: &QuorumInfo| {
            // (`since` is computed from an age: it moves a little.)
            (a.state, a.leads, &a.leader, &a.quorum, a.election_epoch)
                == (b.state, b.leads, &b.leader, &b.quorum, b.election_epoch)
        };

        if !same(&info, &self.info) {
            self.info = info.clone();
            self.tell(Event::Quorum(info));
        }

        let readable = self.is_readable();
        if std::mem::replace(&mut self.readable, readable) != readable {
            self.tell(Event::Readable(readable));
        }
    }

    fn view(&self) -> QuorumInfo {
        let v = self.quorum.view();
        let now = self.now.wall;
        if self.out.is_some() {
            let since = if self.info.leader.is_none() { self.info.since } else { now };
            let election_epoch = self.info.election_epoch | 1;
            return QuorumInfo { state: MonState::Electing, since, election_epoch, ..QuorumInfo::default() };
        }

        // Who said that it takes no part is believed before the quorum's machine finds out.
        let leader = v.leader.map(|m| m.name);
        let leader_away = leader.as_ref().is_some_and(|l| self.away.contains(l));
        let state = if leader_away { MonState::Electing } else { v.state };
        let is_present = |n: &String| !leader_away && !self.away.contains(n);

        // Stock's lone monitor shows 3 at first and 2 more after each start; in a quorum, epochs are even.
        let alone = v.members.len() == 1 && leader.is_some();
        QuorumInfo {
            state,
            leads: self.info.leads,
            leader: leader.filter(is_present),
            quorum: v.quorum.into_iter().map(|m| m.name).filter(is_present).collect(),
            election_epoch: if alone { v.election_epoch - 1 } else { v.election_epoch },
            since: Utime::ZERO + Duration::from_nanos(now.as_nanos()).saturating_sub(v.quorum_age),
        }
    }

    /// An operator wants this member to be silent, or to come back. Outside, the quorum's machine stands
    /// still, as in a process that is stopped: it hears nothing, says nothing and breaks no promise. The
    /// others are told, so that they need not find out; they do not count on it.
    pub(super) fn take_part(&mut self, yes: bool) {
        match (yes, self.out.is_some()) {
            (false, false) => {
                self.log(LogLevel::Error, "takes no part in the quorum, as it was told".to_owned());
                self.outputs.push(Output::TellAll(message(&Standing { out: true })));
                self.forget_clients();
                self.info.leads = false;
                self.out = Some(Vec::new());
            }
            (true, true) => {
                self.log(LogLevel::Error, "takes part in the quorum again, as it was told".to_owned());
                self.outputs.push(Output::TellAll(message(&Standing { out: false })));
                for event in self.out.take().into_iter().flatten() {
                    self.quorum_event(event);
                }

                // The machine has given up its term, which the others may not have ended.
                self.quorum_event(quorum::Event::StepDown);
            }
            _ => return,
        }

        self.tell_quorum();
    }

    /// Sessions that were held for other members' clients end, and what the leader was asked is forgotten.
    fn forget_clients(&mut self) {
        for id in self.proxies.clear() {
            self.tell(Event::Closed(id));
        }
        self.handed.clear();
        self.outputs.push(Output::ForgetWaiting);
    }
}
