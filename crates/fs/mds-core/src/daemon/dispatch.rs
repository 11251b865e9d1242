//! A daemon's entry: events go to the monitor's session, the RADOS client or the rank, and their effects on.

use super::event::{Effect, Event, Exit};
use super::state::Daemon;
use crate::{RankEffect, RankEvent};
use rados_core::{Effect as RadosEffect, Event as RadosEvent};
use std::time::Duration;
use tracing::Level;
use types::mdsmap::state;
use types::{Epoch, Errno, Utime};

/// How often a daemon needs [`Event::Tick`].
pub const TICK: Duration = Duration::from_millis(100);
/// The RADOS client looks at all its requests in a tick.
const RADOS_TICK: Duration = Duration::from_millis(500);
/// An OSD's answer to a blocklisted client.
const EBLOCKLISTED: Errno = Errno::ESHUTDOWN;

impl Daemon {
    /// The one entry: takes an event, and appends what must be done, in order.
    pub fn handle(&mut self, now: Utime, event: Event, out: &mut Vec<Effect>) {
        if self.has_ended {
            return self.await_exit(now, event, out);
        }

        if now < self.now {
            self.beacons.rewind(now);
        }
        self.now = now;
        self.started.get_or_insert(now);
        self.follow_lag(out);

        match event {
            Event::MonOpened { global_id } => {
                self.mon_opened(global_id, out);
                self.tell_rados(RadosEvent::MonOpened, out);
            }
            Event::MonClosed => {
                self.mon_closed();
                self.tell_rados(RadosEvent::MonClosed, out);
            }
            Event::Mon(msg) => {
                if let Err(e) = self.mon_message(msg, out) {
                    self.log(Level::WARN, format!("a monitor's message cannot be understood: {e}"), out);
                }
                self.follow_lag(out);
            }
            Event::Osd(session, msg) => {
                self.osd_contact.message_arrived();
                self.tell_rados(RadosEvent::Osd(session, msg), out);
            }
            Event::OsdClosed(session) => {
                self.osd_contact.session_failed(now);
                self.tell_rados(RadosEvent::Closed(session), out);
            }
            Event::ClientOpened(id, peer) if self.rank.is_none() => drop(self.early_clients.insert(id, peer)),
            Event::ClientClosed(id) if self.rank.is_none() => drop(self.early_clients.remove(&id)),
            Event::ClientOpened(id, peer) => self.client_event(RankEvent::Connected(id, peer)),
            Event::Client(id, msg) => self.client_event(RankEvent::Client(id, msg)),
            Event::ClientClosed(id) => self.client_event(RankEvent::Disconnected(id)),
            Event::ClientsHungUp(ids) => self.tell_rank(RankEvent::HungUp(ids)),
            Event::Command(id, request) => self.command(id, *request, out),
            Event::Flush => {
                self.advance_commands(out);
                self.tell_rank(RankEvent::Flush);
            }
            Event::Tick => self.tick(out),
            Event::Shutdown => {
                self.leave(state::DNE, Exit::Stopped, out);
                // Also if it was about to respawn.
                self.ending.iter_mut().for_each(|(exit, _)| *exit = Exit::Stopped);
            }
        }

        self.perform_rank_effects(out);
    }

    fn await_exit(&mut self, now: Utime, event: Event, out: &mut Vec<Effect>) {
        let Some((exit, due)) = self.delayed_exit.take() else { return };
        if let Event::Command(id, _) = &event {
            let refusal = command::fail(Errno::EAGAIN, "it has reached no OSD, and waits to start again");
            out.push(Effect::CommandReply(*id, refusal));
        }

        if matches!(event, Event::Shutdown) {
            out.push(Effect::Exit(Exit::Stopped));
        } else if now >= due || now < self.now {
            out.push(Effect::Exit(exit));
        } else {
            self.delayed_exit = Some((exit, due));
        }
    }

    fn client_event(&mut self, event: RankEvent) {
        if self.is_paused {
            self.held.push_back(event);
        } else {
            self.tell_rank(event);
        }
    }

    /// Pauses the rank when the daemon has become laggy, and lets it go on when that is over.
    fn follow_lag(&mut self, out: &mut Vec<Effect>) {
        let is_laggy = self.rank.is_some() && self.beacons.is_laggy(self.now, self.options.beacon_grace);
        if is_laggy == std::mem::replace(&mut self.is_paused, is_laggy) {
            return;
        }

        let text = match is_laggy {
            true => "no answer from the monitors for mds_beacon_grace: clients wait",
            false => "the monitors answer again",
        };
        out.push(Effect::Log(Level::WARN, text.into()));
        while let Some(event) = self.held.pop_front() {
            self.tell_rank(event);
        }
    }

    fn tick(&mut self, out: &mut Vec<Effect>) {
        if self.ending.as_ref().is_some_and(|(_, deadline)| self.now >= *deadline) {
            return self.exit(Exit::Stopped, out);
        }

        self.tick_monitor(out);
        if self.now < self.rados_ticked || self.now.since(self.rados_ticked) >= RADOS_TICK {
            self.rados_ticked = self.now;
            self.tell_rados(RadosEvent::Tick, out);
        }

        if !self.is_paused {
            self.tell_rank(RankEvent::Tick);
        }
    }

    pub(super) fn tell_rados(&mut self, event: RadosEvent, out: &mut Vec<Effect>) {
        let before = self.rados.map().epoch;
        let mut effects = self.rados.handle(self.now, event);
        if self.rados.map().epoch != before {
            self.osdmap_changed(before == Epoch(0), out);
        }

        for effect in effects.drain(..) {
            match effect {
                RadosEffect::Mon(msg) => out.push(Effect::Mon(msg)),
                RadosEffect::Connect(session, osd, addrs) => {
                    out.push(Effect::ConnectOsd(session, osd, addrs))
                }
                RadosEffect::Osd(session, msg) => out.push(Effect::Osd(session, msg)),
                RadosEffect::Close(session) => out.push(Effect::CloseOsd(session)),
                RadosEffect::Answered(_, answer) if answer.result == EBLOCKLISTED.negated() => {
                    self.fenced(out)
                }
                RadosEffect::Answered(id, answer) => self.tell_rank(RankEvent::Rados(id, answer)),
                RadosEffect::MonAnswered(id, msg) => self.blocklist_answered(id, &msg, out),
                RadosEffect::Malformed(what) => {
                    self.log(Level::WARN, format!("a message cannot be understood: {what}"), out);
                }
                // An MDS watches no object.
                RadosEffect::Notified { .. } | RadosEffect::WatchLost(..) => {}
            }
        }

        self.rados.recycle(effects);
    }

    /// A request may be answered at once, and so cause more effects.
    fn perform_rank_effects(&mut self, out: &mut Vec<Effect>) {
        while !self.rank_effects.is_empty() && !self.has_ended {
            let mut effects = std::mem::take(&mut self.rank_effects);
            for effect in effects.drain(..) {
                match effect {
                    RankEffect::Send(id, msg) => out.push(Effect::Client(id, msg)),
                    RankEffect::Close(id) => out.push(Effect::CloseClient(id)),
                    RankEffect::Rados(id, request) => self.tell_rados(RadosEvent::Ask(id, request), out),
                    RankEffect::Blocklist(addr) => self.blocklist(addr, out),
                    RankEffect::RemoveSnaps(msg) => self.remove_snaps(msg, out),
                    RankEffect::WantState(wanted) => self.want(wanted, out),
                    RankEffect::Damaged(why) => self.report_damage(&why, out),
                    RankEffect::Refused(why) => self.refuse(&why, out),
                    RankEffect::Log(level, text) => self.log(level, text, out),
                }
            }

            if self.rank_effects.is_empty() {
                self.rank_effects = effects;
            }
        }
    }
}
