//! What the storage knows of each host: the record that its agent renews, and the watches of its guests. The
//! agent's own [`Renewals`] and the cloud's own [`HostProbe::objection`] judge them.

use crate::world::{Host, World};
use agent_core::{RenewalOutcome, Renewals};
use cloud_core::compute::{HostProbe, HostSigns, RecordSign, WatchSign};
use cloud_core::storage::Location;
use host_state::record::RENEWAL_INTERVAL;
use std::time::Duration;

/// An agent gives a renewal up after so long.
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(4);
/// The leader watches a record for so long.
const RECORD_WINDOW: Duration = Duration::from_secs(5);
/// A probe of a dead machine takes so long, with that window.
pub const PROBE_TIME: Duration = Duration::from_secs(7);

/// One host's part.
#[derive(Default)]
pub struct Record {
    /// An agent renews from its first desired state on.
    pub renewals: Option<Renewals>,
    /// When the open renewal began, or the next one will.
    begins: Duration,
    /// The last renewal that was stored, and what it said.
    stored: Option<(Duration, RecordSign)>,
    /// When its guests could last renew their watches.
    watched_at: Duration,
}

/// Hosts may share an address, but not an identity.
pub fn is_probed(probe: &HostProbe, host: &Host) -> bool {
    match probe.target.identity {
        Some(identity) => host.identity == Some(identity),
        None => probe.addresses.contains(&host.address),
    }
}

impl World {
    /// One step of all agents' renewals, and of all guests' watches.
    pub fn renew_records(&mut self) {
        let now = self.now;
        for n in 0..self.hosts.len() {
            let reaches_storage = self.reaches_storage(n);
            let is_blocklisted = self.entries(n).any(|entry| self.fences.blocklist.contains(&entry));
            let host = &mut self.hosts[n];
            if host.faults.is_frozen() {
                continue;
            }

            let record = &mut host.record;
            if reaches_storage && !is_blocklisted {
                record.watched_at = now;
            }

            let Some(renewals) = record.renewals.as_mut().filter(|_| record.begins <= now) else { continue };
            let is_answered = reaches_storage && self.stalled <= now;
            let outcome = match (is_answered, is_blocklisted) {
                (true, false) => RenewalOutcome::Written,
                (true, true) => RenewalOutcome::Fenced,
                (false, _) if now >= record.begins + RENEWAL_TIMEOUT => RenewalOutcome::NoAnswer,
                (false, _) => continue,
            };

            let isolation = &mut host.balancers.isolation;
            if outcome == RenewalOutcome::Written {
                let sign = if isolation.is_cut_off() { RecordSign::CutOff } else { RecordSign::Renewed };
                record.stored = Some((now, sign));
            }

            record.begins = now + RENEWAL_INTERVAL;
            renewals.ended(outcome);
            isolation.renewed(host.faults.clock(now), renewals);
        }
    }

    /// What a probe that ends now has found.
    pub fn signs(&self, probe: &HostProbe) -> HostSigns {
        let Some(n) = self.hosts.iter().position(|host| is_probed(probe, host)) else {
            let watches = vec![WatchSign::Lapsed; probe.disks.len()];
            return HostSigns { machine_answers: false, record: RecordSign::Lapsed, watches };
        };

        let machine_answers = self.machine_answers(n);
        if self.stalled + RECORD_WINDOW > self.now {
            let watches = vec![WatchSign::Unknown; probe.disks.len()];
            return HostSigns { machine_answers, record: RecordSign::Unknown, watches };
        }

        let record = match self.hosts[n].record.stored {
            _ if probe.record.is_none() => RecordSign::Unknown,
            Some((at, sign)) if self.now < at + RECORD_WINDOW => sign,
            _ => RecordSign::Lapsed,
        };
        let watches = probe.disks.iter().map(|disk| self.watch_sign(n, disk)).collect();
        HostSigns { machine_answers, record, watches }
    }

    fn watch_sign(&self, n: usize, disk: &Location) -> WatchSign {
        let image = disk.to_string();
        let is_open = self.domains(n).values().any(|m| m.state.is_active() && m.disks.contains_key(&image));

        // A guest must answer the notify, which is sent when the window begins.
        if is_open && self.now < self.hosts[n].record.watched_at + RECORD_WINDOW {
            WatchSign::Alive
        } else {
            WatchSign::Lapsed
        }
    }
}
