//! [`Secrets`]: keeps libvirt's secrets as the disks of the host's servers need them.
//!
//! libvirt has them in memory only, so each new connection gives them again. The host's own key is not here:
//! the shell reads it from a keyring.

use libvirt_core::{Secret, VirtCommand};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use uuid::Uuid;

/// A command that has failed is given again after so long.
const RETRY: Duration = Duration::from_secs(2);

/// A secret that some disk needs.
#[derive(Clone, Debug)]
pub struct Needed {
    pub secret: Secret,
    /// The operator has chosen its UUID. Other programs may use it, so it is never removed.
    pub is_named: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Progress {
    Due,
    Sent,
    /// With the time of the next try.
    Failed(Duration),
    Kept,
}

/// The secrets that are needed, and those that are to go.
#[derive(Debug, Default)]
pub struct Secrets {
    needed: BTreeMap<Uuid, (Needed, Progress)>,
    obsolete: BTreeSet<Uuid>,
    /// A secret has one command at a time.
    in_flight: BTreeSet<Uuid>,
}

impl Secrets {
    /// These are needed, and no others.
    pub fn update(&mut self, all: impl IntoIterator<Item = Needed>) {
        let old = std::mem::take(&mut self.needed);
        for needed in all {
            let same =
                old.get(&needed.secret.uuid).filter(|(old, _)| old.secret.value == needed.secret.value);
            self.needed.insert(needed.secret.uuid, (needed, same.map_or(Progress::Due, |(_, done)| *done)));
        }

        self.obsolete.extend(old.into_iter().filter(|(_, (old, _))| !old.is_named).map(|(uuid, _)| uuid));
        self.obsolete.retain(|uuid| !self.needed.contains_key(uuid));
    }

    /// libvirt may have forgotten them all.
    pub fn reconnected(&mut self) {
        self.needed.values_mut().for_each(|(_, progress)| *progress = Progress::Due);
    }

    /// The commands to give now, each with its secret.
    pub fn poll(&mut self, now: Duration) -> Vec<(Uuid, VirtCommand)> {
        let mut commands = Vec::new();
        for (uuid, (needed, progress)) in &mut self.needed {
            let is_due = *progress == Progress::Due || matches!(progress, Progress::Failed(at) if *at <= now);
            if is_due && self.in_flight.insert(*uuid) {
                *progress = Progress::Sent;
                commands.push((*uuid, VirtCommand::Keep(needed.secret.clone())));
            }
        }

        for uuid in self.obsolete.clone() {
            if self.in_flight.insert(uuid) {
                self.obsolete.remove(&uuid);
                commands.push((uuid, VirtCommand::Forget(uuid)));
            }
        }

        commands
    }

    /// A command has ended.
    pub fn done(&mut self, now: Duration, uuid: Uuid, is_ok: bool) {
        self.in_flight.remove(&uuid);
        if let Some((_, progress @ Progress::Sent)) = self.needed.get_mut(&uuid) {
            *progress = if is_ok { Progress::Kept } else { Progress::Failed(now + RETRY) };
        }
    }

    /// True while libvirt has not answered for a secret. After a refusal, the domain's command gets the
    /// reason.
    pub fn are_pending(&self) -> bool {
        self.needed.values().any(|(_, progress)| matches!(progress, Progress::Due | Progress::Sent))
    }

    /// The times of the next tries.
    pub fn retries(&self) -> impl Iterator<Item = Duration> {
        self.needed.values().filter_map(|(_, progress)| match progress {
            Progress::Failed(at) => Some(*at),
            _ => None,
        })
    }
}
