//! [`Fake`]: a [`Hypervisor`] that keeps its machines in memory.
//!
//! The commands' steps are the real ones ([`Jobs`]). Only libvirt's daemon and the guests are not: delays,
//! failures, broken connections and deaf guests come from a seed, and time comes from the caller. The same
//! calls with the same seed bring the same reports.

mod daemon;

use crate::calls::{MigrateFinish, MigratePerform, MigratePrepare, Procedure};
use crate::command::{Hypervisor, Report, Ticket, VirtCommand};
use crate::frame::Request;
use crate::jobs::{JobCall, JobTimeouts, Jobs};
use crate::link::CallError;
use crate::refusal::{ErrorNumber, Refusal};
use crate::xdr;
use daemon::{Act, Daemon, SLICE_TIME};
pub use daemon::{Incident, Machine, Writer};
use rng::Rng;
use std::collections::BTreeMap;
use std::time::Duration;
use uuid::Uuid;

/// How well things go.
#[derive(Clone, Copy, Debug)]
pub struct FaultProfile {
    /// A call takes up to so long.
    pub call: Duration,
    /// A guest needs up to so long to let go of a device, or to shut down.
    pub guest: Duration,
    /// Of a thousand calls so many are refused, for no reason that a caller could know.
    pub refused: u64,
    /// Of a thousand calls so many are carried out, but the connection breaks before the answer.
    pub lost: u64,
    /// Of a thousand times a guest is asked for something, so many it does not hear.
    pub deaf: u64,
}

impl FaultProfile {
    /// Nothing goes wrong.
    pub const GOOD: FaultProfile = FaultProfile {
        call: Duration::from_millis(20),
        guest: Duration::from_secs(2),
        refused: 0,
        lost: 0,
        deaf: 0,
    };
    /// Much goes wrong, and all of it passes.
    pub const BAD: FaultProfile = FaultProfile { refused: 50, lost: 50, deaf: 300, ..FaultProfile::GOOD };
}

#[derive(Debug)]
enum Due {
    Connect,
    Call(JobCall, Request),
    Guest(Act),
}

#[derive(Debug)]
pub struct Fake {
    jobs: Jobs,
    daemon: Daemon,
    rng: Rng,
    fault_profile: FaultProfile,
    agenda: BTreeMap<(Duration, u64), Due>,
    count: u64,
    /// The next connection is on the agenda.
    is_dialling: bool,
    /// The Perform of each domain that waits for its answer.
    performing: BTreeMap<Uuid, JobCall>,
}

impl Fake {
    /// An empty host that connects at once.
    pub fn new(seed: u64, fault_profile: FaultProfile, timeouts: JobTimeouts) -> Fake {
        let mut fake = Fake {
            jobs: Jobs::new("fake:///", timeouts),
            daemon: Daemon::default(),
            rng: Rng::new(seed),
            fault_profile,
            agenda: BTreeMap::new(),
            count: 0,
            is_dialling: true,
            performing: BTreeMap::new(),
        };
        fake.schedule(Duration::ZERO, Due::Connect);
        fake
    }

    /// Changes how well things go from now on.
    pub fn set_fault_profile(&mut self, fault_profile: FaultProfile) {
        self.fault_profile = fault_profile;
    }

    /// The host loses its power, and starts anew at once: its domains are defined, and none runs.
    pub fn power_cut(&mut self, now: Duration) {
        self.agenda.clear();
        self.daemon.power_cut();
        self.performing.clear();
        self.jobs.lost("the host lost its power");
        self.is_dialling = false;
        self.dial(now);
    }

    /// The caller's process is killed, and its commands break off. The machines go on.
    pub fn hang_up(&mut self, now: Duration, timeouts: JobTimeouts) {
        self.disconnect();
        self.agenda.retain(|_, due| matches!(due, Due::Guest(_)));
        self.jobs = Jobs::new("fake:///", timeouts);
        self.is_dialling = true;
        self.schedule(now, Due::Connect);
    }

    /// libvirt's daemon is killed, and starts anew. The machines go on.
    pub fn restart_daemon(&mut self, now: Duration) {
        if self.rng.one_in(2) {
            self.daemon.forget_pivots();
        }
        self.daemon.shutoff_reasons.clear();
        self.disconnect();
        self.jobs.lost("the daemon was killed");
        self.dial(now);
    }

    /// Something happens to a guest, if it runs.
    pub fn inflict(&mut self, now: Duration, uuid: Uuid, incident: Incident) {
        self.schedule(now, Due::Guest(Act::Incident(uuid, incident)));
    }

    /// The copies of disks that are under way fail.
    pub fn fail_copies(&mut self) {
        self.daemon.fail_copies();
    }

    /// The old and the new image of each disk that has switched since the last call.
    pub fn take_pivots(&mut self) -> Vec<(String, String)> {
        std::mem::take(&mut self.daemon.pivots)
    }

    /// What libvirt does to migrations when their connection closes.
    fn disconnect(&mut self) {
        let is_bound = |request: &Request| {
            matches!(
                request.procedure().1,
                MigratePrepare::NUMBER | MigratePerform::NUMBER | MigrateFinish::NUMBER
            )
        };

        for (at, due) in std::mem::take(&mut self.agenda) {
            match due {
                Due::Call(_, request) if request.procedure().1 == MigrateFinish::NUMBER => {
                    match self.rng.below(3) {
                        0 => drop(self.daemon.handle(&request)),
                        1 => self.daemon.break_off_finish(&request),
                        _ => {}
                    }
                }
                Due::Call(_, request) if is_bound(&request) => {}
                due => drop(self.agenda.insert(at, due)),
            }
        }

        let was_complete = !std::mem::take(&mut self.performing).is_empty() && self.rng.one_in(2);
        self.daemon.disconnect(was_complete);
        (self.daemon.events, self.daemon.performed) = Default::default();
    }

    /// The guests that can write to their disks.
    pub fn writers(&self) -> Vec<Writer> {
        self.daemon.writers()
    }

    /// All machines, without a call that could fail.
    pub fn machines(&self) -> BTreeMap<Uuid, Machine> {
        self.daemon.machines()
    }

    /// True if a domain's last start was from saved memory.
    pub fn was_restored(&self, uuid: Uuid) -> bool {
        self.daemon.restored.contains(&uuid)
    }

    /// The XML that a domain will start with.
    pub fn definition(&self, uuid: Uuid) -> Option<String> {
        self.daemon.xml(uuid, crate::calls::XML_INACTIVE).ok()
    }

    fn schedule(&mut self, at: Duration, due: Due) {
        self.count += 1;
        self.agenda.insert((at, self.count), due);
    }

    /// Without a connection there will be one soon.
    fn dial(&mut self, now: Duration) {
        if self.jobs.is_away() && !self.is_dialling {
            self.is_dialling = true;
            let at = now + self.rng.up_to(self.fault_profile.guest);
            self.schedule(at, Due::Connect);
        }
    }

    fn do_due(&mut self, now: Duration, due: Due) {
        match due {
            Due::Connect => {
                self.is_dialling = false;
                self.jobs.connected(now);
            }
            Due::Guest(act) => self.daemon.act(act),
            Due::Call(..) if self.jobs.is_away() => {}
            Due::Call(id, request) => {
                let answer = if self.rng.chance(self.fault_profile.refused) {
                    let message = "the seed wants it so".to_owned();
                    Err(Refusal { number: ErrorNumber::SYSTEM_ERROR, from: 0, message })
                } else {
                    self.daemon.handle(&request)
                };

                let is_long = answer.is_ok() && request.procedure().1 == MigratePerform::NUMBER;
                if is_long && let Ok(call) = xdr::decode::<MigratePerform>(request.arguments()) {
                    self.performing.insert(call.domain.uuid, id);
                }

                if self.rng.chance(self.fault_profile.lost) {
                    self.disconnect();
                    self.jobs.lost("the connection broke");
                } else if !is_long {
                    self.jobs.answer(now, id, answer.map_err(CallError::Refused));
                }
            }
        }

        for (uuid, answer) in std::mem::take(&mut self.daemon.performed) {
            if let Some(id) = self.performing.remove(&uuid) {
                self.jobs.answer(now, id, answer.map_err(CallError::Refused));
            }
        }

        for event in std::mem::take(&mut self.daemon.events) {
            // (Nobody hears them without a connection.)
            if !self.jobs.is_away() {
                self.jobs.event(now, event);
            }
        }

        for act in std::mem::take(&mut self.daemon.acts) {
            if matches!(act, Act::Send(_) | Act::Copy(..)) {
                self.schedule(now + SLICE_TIME, Due::Guest(act));
            } else if !self.rng.chance(self.fault_profile.deaf) {
                let at = now + self.rng.up_to(self.fault_profile.guest);
                self.schedule(at, Due::Guest(act));
            }
        }

        self.dial(now);
    }

    fn take_calls(&mut self, now: Duration) {
        while let Some((id, request, _)) = self.jobs.poll_call() {
            let at = now + self.rng.up_to(self.fault_profile.call);
            self.schedule(at, Due::Call(id, request));
        }
    }
}

impl Hypervisor for Fake {
    fn submit(&mut self, now: Duration, ticket: Ticket, command: VirtCommand) {
        self.jobs.submit(now, ticket, command);
        self.take_calls(now);
    }

    fn poll(&mut self, now: Duration) -> Option<Report> {
        loop {
            if let Some(report) = self.jobs.poll_report() {
                return Some(report);
            }

            let at = self.wake_at().filter(|at| *at <= now)?;
            self.jobs.tick(at);
            if let Some(entry) = self.agenda.first_entry().filter(|e| e.key().0 <= at) {
                let due = entry.remove();
                self.do_due(at, due);
            }
            self.take_calls(at);
        }
    }

    fn wake_at(&self) -> Option<Duration> {
        let agenda = self.agenda.first_key_value().map(|((at, _), _)| *at);
        agenda.into_iter().chain(self.jobs.wake_at()).min()
    }
}
