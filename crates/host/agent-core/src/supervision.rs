//! [`Supervision`]: judges the end of a guest's QEMU, and says when the guest may start again.
//!
//! | The end | The guest |
//! |---|---|
//! | a shutdown from within, its watchdog's `poweroff`, or `virsh destroy` | stays off |
//! | a panic, or QEMU's death | restarts after a pause, which doubles with each crash in a row |
//! | one that the agent has asked for, or a fault of the host | starts at once, if it should run |
//!
//! libvirt keeps the reason of a domain's last end, however old that is. So an agent that starts needs its
//! predecessor's [`RunRecord`] to know whether the reason is news. Each verdict holds for one revision of the
//! desired state, so a stale record never keeps off a guest that a user has started since.

use host_state::crash::{Crash, CrashCause};
use host_state::restart::RestartPolicy;
use host_state::{Power, Server};
use libvirt_core::ShutoffReason;
use serde::{Deserialize, Serialize};
use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RestartTimes {
    /// The pause after a first crash.
    pub first_pause: Duration,
    pub max_pause: Duration,
    /// A guest that has run for so long has no crash in a row.
    pub steady_after: Duration,
}

impl Default for RestartTimes {
    fn default() -> RestartTimes {
        RestartTimes {
            first_pause: Duration::from_secs(2),
            max_pause: Duration::from_secs(300),
            steady_after: Duration::from_secs(600),
        }
    }
}

impl RestartTimes {
    fn pause(&self, in_a_row: u32) -> Duration {
        let factor = 2u32.saturating_pow(in_a_row - 1);
        self.first_pause.saturating_mul(factor).min(self.max_pause)
    }
}

/// What an agent leaves to its successor about one guest. It is void once the host has booted anew.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[serde(default)]
pub struct RunRecord {
    /// While the guest has a QEMU that nobody has asked to end: the last revision that it has fulfilled.
    running_at: Option<u64>,
    /// It was as desired when it was last seen. The QEMU of a paused guest may be ended by a disk's copy.
    is_settled: bool,
    /// The revision during which it stays off.
    ended_at: Option<u64>,
    crashes_in_a_row: u32,
    pub last_crash: Option<Crash>,
}

/// An event that explains the end that follows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Omen {
    Panic,
    Signal,
    WatchdogPoweroff,
}

#[derive(Debug)]
pub struct Supervision {
    record: RunRecord,
    omen: Option<Omen>,
    /// When the guest has started, or this agent has taken it over.
    since: Duration,
    /// After a crash: the revision at that time, and the end of the pause.
    pause: Option<(u64, Duration)>,
}

impl Supervision {
    pub fn new(now: Duration, record: RunRecord) -> Supervision {
        Supervision { record, omen: None, since: now, pause: None }
    }

    pub fn record(&self) -> RunRecord {
        self.record
    }

    /// The guest has a new QEMU, which was started for this revision.
    pub fn started(&mut self, now: Duration, revision: u64) {
        self.record.running_at = Some(revision);
        self.record.is_settled = true;
        self.record.ended_at = None;
        self.since = now;
        self.pause = None;
    }

    /// The guest has a QEMU. `fulfils` is the present revision, if the guest is as that wants it.
    pub fn seen_running(&mut self, fulfils: Option<u64>) {
        self.record.running_at = fulfils.or(self.record.running_at);
        self.record.is_settled = fulfils.is_some();
    }

    /// The next end of the QEMU is the agent's own work.
    pub fn expect_end(&mut self) {
        self.record.running_at = None;
        self.record.is_settled = false;
        self.record.crashes_in_a_row = 0;
        self.omen = None;
    }

    pub fn note(&mut self, omen: Omen) {
        if self.record.running_at.is_some() {
            self.omen.get_or_insert(omen);
        }
    }

    /// The guest has no QEMU. `crash_id` names the crash, if this is one.
    pub fn stopped(
        &mut self,
        now: Duration,
        server: &Server,
        reason: ShutoffReason,
        times: &RestartTimes,
        crash_id: u64,
    ) {
        let omen = self.omen.take();
        let was_settled = std::mem::take(&mut self.record.is_settled);
        let Some(running_at) = self.record.running_at.take() else { return };
        let is_current = running_at == server.revision;

        let cause = match (omen, reason) {
            (Some(Omen::Panic), _) => CrashCause::Panic,
            (Some(Omen::Signal), ShutoffReason::Shutdown) => CrashCause::Terminated,
            (Some(Omen::WatchdogPoweroff), _) | (_, ShutoffReason::Shutdown | ShutoffReason::Destroyed) => {
                self.record.ended_at = (was_settled && is_current).then_some(server.revision);
                return;
            }
            (_, ShutoffReason::Crashed) => CrashCause::Died,
            (_, ShutoffReason::Other) => return,
        };

        if now.saturating_sub(self.since) >= times.steady_after {
            self.record.crashes_in_a_row = 0;
        }
        let in_a_row = self.record.crashes_in_a_row.saturating_add(1);
        self.record.crashes_in_a_row = in_a_row;

        let should_run = matches!(server.power, Power::Running | Power::Paused);
        let is_exempt = is_current && !RestartPolicy::of(&server.guest.metadata).is_enabled;
        let pause = (should_run && !is_exempt).then(|| times.pause(in_a_row));
        self.pause = pause.map(|pause| (server.revision, now + pause));
        self.record.ended_at = is_exempt.then_some(server.revision);

        let pause_seconds = pause.map(|pause| pause.as_secs());
        self.record.last_crash = Some(Crash { id: crash_id, cause, in_a_row, pause_seconds });
    }

    /// True if the guest stays off until the cloud wants something else.
    pub fn has_ended(&self, revision: u64) -> bool {
        self.record.ended_at == Some(revision)
    }

    /// A new revision, as of a user's reboot, ends the pause.
    pub fn allows_start(&self, now: Duration, revision: u64) -> bool {
        let is_pausing = self.pause.is_some_and(|(crashed_at, end)| crashed_at == revision && now < end);
        !is_pausing && !self.has_ended(revision)
    }

    /// True from a crash until the guest has started again.
    pub fn is_restarting(&self) -> bool {
        self.pause.is_some()
    }

    /// The end of the pause.
    pub fn due(&self) -> Option<Duration> {
        self.pause.map(|(_, end)| end)
    }
}
