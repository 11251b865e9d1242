//! [`MonCore`] as the machine of a Raft group: its events and effects in the types that all such machines
//! share.

use crate::core::MonCore;
use crate::event::{MemberReport, MonEffect, MonEvent, Peer};
use crate::wire::{Probe, ProbeReply};
use denc::DencError;
use levels::{Level, StorageLevel};
use messages::{Message, Payload};
use replica::{Effect, Event, Identity, Machine, message};
use std::time::Duration;
use types::Utime;

impl Identity for Peer {
    fn is_same(&self, other: &Peer) -> bool {
        (&self.entity, self.global_id, &self.caps) == (&other.entity, other.global_id, &other.caps)
    }
}

impl Machine for MonCore {
    type Client = Peer;
    type Event = MonEvent;
    type Effect = MonEffect;

    const NEWEST_LEVEL: u16 = StorageLevel::NEWEST as u16;

    const SCRUB_LEVEL: u16 = StorageLevel::V6 as u16;

    fn scrub_interval(&self) -> Duration {
        self.view.cfg.settings.secs("mon_scrub_interval")
    }

    /// A rebuilt, converted or adopted store has a later OSDMap than `mkfs` makes.
    fn has_imported_state(&self) -> bool {
        self.view.osd.map.epoch.0 > 1
    }

    fn level(&self) -> u16 {
        self.view.mon.level.number()
    }

    fn is_retired(&self, node: u64) -> bool {
        self.view.mon.retired.contains(&node)
    }

    fn handle(&mut self, now: Utime, event: Event<Peer, MonEvent>) -> Vec<Effect<Peer, MonEffect>> {
        self.handle(now, event_of(event)).into_iter().map(effect_of).collect()
    }

    fn heard(from: &str, msg: &Message) -> Result<Option<MonEvent>, DencError> {
        Ok(match msg.header.kind {
            Probe::KIND => Some(MonEvent::Probe(from.to_owned(), msg.decode()?)),
            ProbeReply::KIND => Some(MonEvent::ProbeReply(from.to_owned(), msg.decode()?)),
            MemberReport::KIND => {
                let report: MemberReport = msg.decode()?;
                // A member may see us elected before we do. So reports count also while we do not lead.
                (report.name == from).then_some(MonEvent::MemberReport(report))
            }
            kind => return Err(DencError::Invalid { what: "message of a monitor", value: kind.into() }),
        })
    }
}

fn event_of(event: Event<Peer, MonEvent>) -> MonEvent {
    match event {
        Event::Opened(id, peer) => MonEvent::Opened(id, peer),
        Event::Closed(id) => MonEvent::Closed(id),
        Event::Message(id, msg) => MonEvent::Message(id, msg),
        Event::Routed(id, msg) => MonEvent::Routed(id, msg),
        Event::Committed(p) => MonEvent::Committed(p),
        Event::Refused { version, why } => MonEvent::Refused { version, why },
        Event::Installed(keys) => MonEvent::Installed(keys),
        Event::Quorum(info) => MonEvent::Quorum(info),
        Event::Readable(yes) => MonEvent::Readable(yes),
        Event::LeaderLost => MonEvent::LeaderLost,
        Event::JoinRequested { name, node, addrs } => MonEvent::JoinRequested { name, node, addrs },
        Event::Announced { name, reads } => MonEvent::Announced { name, reads },
        Event::Members(names) => MonEvent::Members(names),
        Event::Expelled => MonEvent::Expelled,
        Event::MemberRefused { name, why } => MonEvent::MemberRefused { name, why },
        Event::Scrubbed(report) => MonEvent::Scrubbed(report),
        Event::Own(event) => event,
    }
}

fn effect_of(effect: MonEffect) -> Effect<Peer, MonEffect> {
    match effect {
        MonEffect::Propose(p) => Effect::Propose(p),
        MonEffect::Derived(keys) => Effect::Derived(keys),
        MonEffect::Send(id, msg) => Effect::Send(id, msg),
        MonEffect::Close(id) => Effect::Close(id),
        MonEffect::Forward(id, peer, msg) => Effect::Forward(id, peer, msg),
        MonEffect::TellLeader(report) => Effect::TellLeader(message(&report)),
        MonEffect::Probe(name, probe) => Effect::Tell(name, message(&probe)),
        MonEffect::ProbeReply(name, reply) => Effect::Tell(name, message(&reply)),
        MonEffect::Admit { name, node } => Effect::Admit { name, node },
        MonEffect::Expel(name) => Effect::Expel(name),
        MonEffect::TakePart(yes) => Effect::TakePart(yes),
        other => Effect::Own(other),
    }
}
