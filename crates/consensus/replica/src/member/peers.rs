//! The other members' side of a [`Member`]: who they are, what they say and forward, how one is let in and
//! how a quorum begins.

use super::{Member, Output, Write, message};
use crate::machine::{Event, LogLevel, Machine};
use crate::proxies::{Found, is_proxy};
use crate::scrub::ScrubMessage;
use crate::transfer::{Part, PartRequest};
use crate::wire::{FORWARD, Forward, Gone, Hello, Join, Piece, QuorumBytes, Retired, Route, Standing};
use denc::DencError;
use messages::{Message, Payload, kinds};
use quorum::{Loaded, NodeId, Quorum};
use std::collections::BTreeSet;
use std::time::Duration;
use types::AddrVec;

/// Until it is let in, a member asks this often.
const JOIN_INTERVAL: Duration = Duration::from_millis(300);
/// How long a founder with an imported state and a majority waits for the other members. One that runs dials
/// several times in it.
const FOUNDING_PATIENCE: Duration = Duration::from_secs(5);
/// A voter that reaches a majority has a leader long before this.
const IGNORED_AFTER: Duration = Duration::from_secs(15);
const IGNORED_LOG_INTERVAL: Duration = Duration::from_secs(300);

impl<M: Machine> Member<M> {
    pub(super) fn reached(&mut self, name: String) {
        if let Some(node) = self.heard.node_of(&name) {
            self.quorum_event(quorum::Event::PeerUp(node));
            self.request_part_again(node);
        }

        self.reached.insert(name);
        self.join_requested_at = None;
        self.request_join();
    }

    pub(super) fn lost(&mut self, name: &str) {
        self.reached.remove(name);
        self.scrubs.stop_waiting_for(name);
        if let Some(node) = self.heard.node_of(name) {
            self.drop_proxies_of(node);
            self.quorum_event(quorum::Event::PeerDown(node));
        }

        if self.info.leader.as_deref() == Some(name) {
            self.tell(Event::LeaderLost);
        }
    }

    /// A session that a member dialed ended, with all that it forwarded.
    pub(super) fn left(&mut self, session: u64) {
        self.retired_sessions.remove(&session);
        if let Some(hello) = self.heard.left(session) {
            self.scrubs.stop_waiting_for(&hello.name);
            self.drop_proxies_of(NodeId(hello.node));
        }
    }

    fn drop_proxies_of(&mut self, node: NodeId) {
        for id in self.proxies.member_gone(node) {
            self.tell(Event::Closed(id));
        }
    }

    pub(super) fn heard(&mut self, session: u64, msg: &Message) {
        if self.retired_sessions.contains(&session) {
            return;
        }

        if let Err(e) = self.try_heard(session, msg) {
            let who = self.heard.get(session).map_or("a stranger", |h| h.name.as_str());
            let line = format!("session {session} of {who} ends: bad {}: {e}", kinds::name(msg.header.kind));
            self.log(LogLevel::Error, line);
            self.outputs.push(Output::HangUp(session));
            self.left(session);
        }
    }

    fn try_heard(&mut self, session: u64, msg: &Message) -> Result<(), DencError> {
        let kind = msg.header.kind;
        if kind == Hello::KIND {
            return self.on_hello(session, msg.decode()?);
        }

        // A member says hello first: before that, nothing of it is believed.
        let Some(hello) = self.heard.get(session) else {
            return Err(DencError::Invalid { what: "first message of a member", value: kind.into() });
        };

        let name = hello.name.clone();
        let from = NodeId(hello.node);
        match kind {
            QuorumBytes::KIND => {
                self.quorum_event(quorum::Event::Message { from, data: msg.data.clone() });
            }
            Piece::KIND => {
                if let Some(data) = self.heard.piece(session, msg.decode()?) {
                    self.quorum_event(quorum::Event::Message { from, data });
                }
            }
            PartRequest::KIND => self.on_part_request(name, msg.decode()?),
            Part::KIND => self.part(from, msg.decode()?)?,
            ScrubMessage::KIND => self.on_scrub_message(name, msg.decode()?),
            FORWARD => self.forwarded(from, msg.decode()?),
            Route::KIND => {
                let r: Route = msg.decode()?;
                match r.msg {
                    // (Only the leader has been asked anything.)
                    Some(m) if !is_proxy(r.token) => self.tell(Event::Routed(r.token, m)),
                    None if !is_proxy(r.token) => self.close(r.token),
                    _ => {}
                }
            }
            Standing::KIND => self.stands(&name, from, msg.decode::<Standing>()?.out),
            Gone::KIND => {
                let g: Gone = msg.decode()?;
                if let Some(id) = self.proxies.client_gone(from, g.token) {
                    self.tell(Event::Closed(id));
                }
            }
            Join::KIND => {
                let j: Join = msg.decode()?;
                if j.name == name && j.node == from.0 {
                    let addrs = self.heard.get(session).map(|h| h.addrs.clone()).unwrap_or_default();
                    self.tell(Event::JoinRequested { name, node: j.node, addrs });
                }
            }
            _ => {
                if let Some(event) = M::heard(&name, msg)? {
                    self.tell(Event::Own(event));
                }
            }
        }

        Ok(())
    }

    fn on_hello(&mut self, session: u64, hello: Hello) -> Result<(), DencError> {
        let name = hello.name.clone();
        let node = NodeId(hello.node);
        if hello.fsid != self.cfg.cluster || node == self.quorum.id() {
            return Err(DencError::Invalid {
                what: "member of another Raft group, or with our identity",
                value: node.0,
            });
        }

        if self.machine.is_retired(node.0) {
            self.refuse_retired(session, &hello);
            return Ok(());
        }
        if hello.reads < self.level() {
            self.refuse_outdated(session, &hello);
            return Ok(());
        }

        self.outdated.remove(&name);
        self.tell(Event::Announced { name: name.clone(), reads: hello.reads });

        // One that we did not know of (we may be joining with an old list).
        if name != self.cfg.name && !hello.addrs.0.is_empty() {
            self.outputs.push(Output::Dial(name.clone(), hello.addrs.clone()));
        }
        self.heard.hello(session, hello);
        self.away.remove(&name);
        self.scrubs.stop_waiting_for(&name);

        // Its sessions' numbers begin anew when it has started again: none of them may be taken for an older
        // one.
        self.drop_proxies_of(node);
        if self.reached.contains(&name) {
            self.quorum_event(quorum::Event::PeerUp(node));
        }

        self.join_requested_at = None;
        self.maybe_found();
        self.request_join();
        Ok(())
    }

    /// Tells a member that was removed for good to stop, and hears no more of it.
    pub(super) fn refuse_retired(&mut self, session: u64, hello: &Hello) {
        let Hello { name, addrs, node, .. } = hello;
        self.log(
            LogLevel::Error,
            format!("{name} ({addrs}) was removed from the quorum: it is told to stop"),
        );
        self.left(session);
        self.retired_sessions.insert(session);
        self.outputs.push(Output::Reply(session, message(&Retired { node: *node })));
    }

    /// The quorum went on without this member. With others like it, it could serve an outdated state.
    pub(super) fn retire(&mut self, by: &str, notice: Retired) {
        if notice.node == self.quorum.id().0 {
            self.write(Write::Retire);
            self.broken(format!("{by} says that it was removed from the quorum"));
        }
    }

    /// Ends the session of a member that does not read the format level in use.
    pub(super) fn refuse_outdated(&mut self, session: u64, hello: &Hello) {
        let Hello { name, reads, .. } = hello;
        let level = self.level();
        if self.outdated.insert(name.clone()) {
            let line = format!(
                "member {name} is refused: format level {level} is in use, and it reads up to level {reads}. \
                 Start it with the new program"
            );
            self.log(LogLevel::Error, line);
        }

        self.outputs.push(Output::HangUp(session));
        self.left(session);
    }

    fn forwarded(&mut self, from: NodeId, f: Forward<M::Client>) {
        if !self.info.leads {
            // The sender holds us for the leader still: its client asks again.
            return self.send(from, message(&Route { token: f.token, msg: None }));
        }

        let Found { id, opened, ended } = self.proxies.find(from, f.token, &f.client);
        if let Some(ended) = ended {
            self.tell(Event::Closed(ended));
        }

        if opened {
            self.tell(Event::Opened(id, f.client));
        }

        self.tell(Event::Message(id, f.msg));
    }

    /// A member leaves for a while, or is back.
    fn stands(&mut self, name: &str, node: NodeId, out: bool) {
        if !out {
            self.away.remove(name);
            return self.quorum_event(quorum::Event::PeerUp(node));
        }

        self.away.insert(name.to_owned());
        self.quorum_event(quorum::Event::PeerDown(node));
        self.drop_proxies_of(node);
        if self.info.leader.as_deref() == Some(name) {
            self.tell(Event::LeaderLost);
        }
    }

    /// Until this member has a vote, it asks to be let in.
    pub(super) fn request_join(&mut self) {
        let now = self.now.steady;
        if self.quorum.votes()
            || self.cfg.may_found
            || self.join_requested_at.is_some_and(|at| now.since(at) < JOIN_INTERVAL)
        {
            return;
        }

        self.join_requested_at = Some(now);
        let join = Join { name: self.cfg.name.clone(), node: self.quorum.id().0, addrs: AddrVec::default() };
        self.outputs.push(Output::TellAll(message(&join)));
    }

    /// A member that was removed while it was down still counts itself a voter, and nobody answers it.
    ///
    /// It does not ask to join, since it would take its name from a member that has replaced it.
    pub(super) fn log_if_ignored(&mut self) {
        let seeks_leader = self.info.leader.is_none() && self.out.is_none() && self.quorum.votes();
        if !seeks_leader || !self.reaches_majority() {
            self.ignored_log_due = None;
            return;
        }

        let now = self.now.steady;
        if now < *self.ignored_log_due.get_or_insert(now.plus(IGNORED_AFTER)) {
            return;
        }

        self.ignored_log_due = Some(now.plus(IGNORED_LOG_INTERVAL));
        let blank =
            Vec::from_iter(self.heard.all().filter(|h| !h.belongs).map(|h| h.name.as_str())).join(", ");
        if !blank.is_empty() {
            let line = format!(
                "has no quorum, and the stores of {blank} are blank. KEEP this store, which may be the last. \
                 If no other member can return, go on from this one: see \"A majority is lost\" in the manual"
            );
            return self.log(LogLevel::Error, line);
        }

        let reached = Vec::from_iter(self.reached.iter().map(String::as_str)).join(", ");
        let line = format!(
            "reaches {reached}, but no leader speaks to it. If it was removed from the quorum while it was \
             down, it needs a new store to join again. Otherwise check that the others can connect to it"
        );
        self.log(LogLevel::Error, line);
    }

    fn reaches_majority(&self) -> bool {
        let voters = self.voters();
        let reached = voters.iter().filter(|voter| self.reached.contains(&voter.name)).count();
        reached > 0 && reached >= voters.len() / 2
    }

    /// The one who may founds the quorum, once the expected members have said that there is none.
    pub(super) fn maybe_found(&mut self) {
        if !self.cfg.may_found {
            return;
        }

        let belongs = self.heard.all().find(|h| h.belongs).map(|h| h.name.clone());
        if let Some(name) = belongs {
            self.log(LogLevel::Info, format!("{name} belongs to a quorum already: this member joins it"));
            self.cfg.may_found = false;
            return self.write(Write::GiveUpFounding);
        }

        let connected: BTreeSet<&str> = self.heard.all().map(|h| h.name.as_str()).collect();
        let others =
            self.expected.iter().filter(|n| **n != self.cfg.name && connected.contains(n.as_str())).count();
        if others < self.expected.len() / 2 {
            self.blank_majority_since = None;
            return;
        }

        // The majority may be wiped members of an old quorum, whose survivor has not said hello yet.
        let since = *self.blank_majority_since.get_or_insert(self.now.steady);
        let is_anyone_missing = others + 1 < self.expected.len();
        let has_waited = self.now.steady.since(since) >= FOUNDING_PATIENCE;
        if is_anyone_missing && !(has_waited && self.machine.has_imported_state()) {
            return;
        }

        let line = format!("{others} other members are there and no quorum: this member founds it");
        self.log(LogLevel::Info, line);
        self.cfg.may_found = false;

        let id = self.quorum.id();
        let meta = quorum::bootstrap_meta(id, &[(id, self.cfg.name.clone())]);
        self.write(Write::Found(meta.clone()));

        let loaded = Loaded { meta, entries: vec![], applied: 1 };
        match Quorum::new(self.cfg.quorum.clone(), &loaded, self.now.steady) {
            Ok(q) => self.quorum = q,
            Err(e) => return self.broken(e.to_string()),
        }

        self.outputs.push(Output::Hello(self.hello()));
        self.members(self.quorum.members());
        self.quorum_event(quorum::Event::Tick);
    }
}
