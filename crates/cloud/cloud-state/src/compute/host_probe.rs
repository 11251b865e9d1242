//! [`HostProbe`]: the signs of life that are sought before a host is fenced, and the verdict on them.

use super::fence_target::FenceTarget;
use crate::storage::Location;
use core::net::IpAddr;
use std::collections::BTreeSet;

/// Why a host is probed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProbeReason {
    /// Its agent is silent.
    Silence,
    /// Its agent says that the storage does not answer.
    NoStorage,
    /// An administrator evacuates it, and its agent has not destroyed the guest.
    Evacuation {
        /// A member of the cloud runs there, which a fence of addresses would shut out, too.
        has_member: bool,
    },
}

/// What a host's record in RADOS has done while the leader has watched it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordSign {
    /// The agent lives, and keeps the host open.
    Renewed,
    /// The agent lives, and has closed the host's routers and ports.
    CutOff,
    /// The agent was told to stop, as for maintenance.
    Stopped,
    /// It has not changed, although the leader could write its object.
    Lapsed,
    /// The host has none, or the storage has not answered the leader either.
    Unknown,
}

/// What the storage knows about the host's client of one disk.
///
/// A watch outlives its client by 30 s, and again after a peering. So the client must answer a notify.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WatchSign {
    Alive,
    Lapsed,
    /// The storage has not answered the leader.
    Unknown,
}

/// What a probe has found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostSigns {
    /// The host's kernel accepts or refuses a connection.
    pub machine_answers: bool,
    pub record: RecordSign,
    /// One for each of [`HostProbe::disks`].
    pub watches: Vec<WatchSign>,
}

/// The question whether a host may be fenced.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostProbe {
    pub reason: ProbeReason,
    /// Where its machine answers. Other hosts may have the same addresses.
    pub addresses: BTreeSet<IpAddr>,
    pub target: FenceTarget,
    /// The pool and the object of its record.
    pub record: Option<Location>,
    /// Images that its running guests have open.
    pub disks: Vec<Location>,
}

impl HostProbe {
    /// False if the verdict does not depend on the record and the watches.
    pub fn needs_storage(&self, machine_answers: bool) -> bool {
        match self.reason {
            ProbeReason::Evacuation { has_member } => {
                has_member && machine_answers && self.target.identity.is_none()
            }
            ProbeReason::Silence | ProbeReason::NoStorage => true,
        }
    }

    /// The reason why the host must not be fenced, if there is one.
    pub fn objection(&self, signs: &HostSigns) -> Option<&'static str> {
        if !self.needs_storage(signs.machine_answers) {
            return None;
        }

        let has_watch = |sign| signs.watches.contains(&sign);
        let is_silent = self.reason != ProbeReason::NoStorage;
        match signs.record {
            // Nobody reaches its guests, however well they run.
            RecordSign::CutOff if is_silent => return None,
            RecordSign::CutOff | RecordSign::Renewed => return Some("its agent reaches the storage"),
            RecordSign::Stopped if self.reason == ProbeReason::Silence && signs.machine_answers => {
                return Some("its agent was stopped, and its machine answers");
            }
            RecordSign::Stopped | RecordSign::Lapsed | RecordSign::Unknown => {}
        }

        if has_watch(WatchSign::Alive) {
            return Some("its guests reach the storage");
        }

        // One lapsed watch confirms that a machine is dead. Another disk's PG may be waiting for its OSDs.
        let unanswered = "the storage does not answer the cloud either";
        if is_silent && !signs.machine_answers {
            let is_confirmed = signs.watches.is_empty() || has_watch(WatchSign::Lapsed);
            return (!is_confirmed).then_some(unanswered);
        }

        // Without guests, nothing tells a frozen host from a dead agent, whose routers still work.
        if is_silent && (self.record.is_none() || signs.watches.is_empty()) {
            return Some("its agent is silent, but its machine answers");
        }

        let is_complete = signs.record != RecordSign::Unknown && !has_watch(WatchSign::Unknown);
        (!is_complete).then_some(unanswered)
    }
}

#[cfg(test)]
mod tests {
    use super::ProbeReason::{Evacuation, NoStorage, Silence};
    use super::*;
    use crate::storage::Storage;

    fn is_fenced(
        reason: ProbeReason,
        machine_answers: bool,
        record: RecordSign,
        watches: &[WatchSign],
    ) -> bool {
        let object = Storage::default().disks.pool.locate("host");
        let probe = HostProbe {
            reason,
            addresses: BTreeSet::new(),
            target: FenceTarget::default(),
            record: Some(object),
            disks: Vec::new(),
        };
        probe.objection(&HostSigns { machine_answers, record, watches: watches.to_vec() }).is_none()
    }

    #[test]
    fn one_sign_of_life_spares_a_host() {
        for reason in [Silence, NoStorage] {
            for machine_answers in [false, true] {
                let is_fenced = |record, watches| is_fenced(reason, machine_answers, record, watches);
                assert!(is_fenced(RecordSign::Lapsed, &[WatchSign::Lapsed]));
                assert!(!is_fenced(RecordSign::Renewed, &[WatchSign::Lapsed]));
                assert!(!is_fenced(RecordSign::Lapsed, &[WatchSign::Lapsed, WatchSign::Alive]));
            }
        }
    }

    #[test]
    fn a_storage_that_does_not_answer_condemns_no_host() {
        for reason in [Silence, NoStorage] {
            assert!(!is_fenced(reason, false, RecordSign::Unknown, &[WatchSign::Unknown]));
            assert!(!is_fenced(reason, true, RecordSign::Unknown, &[WatchSign::Lapsed]));
            assert!(!is_fenced(reason, true, RecordSign::Lapsed, &[WatchSign::Lapsed, WatchSign::Unknown]));
        }

        assert!(!is_fenced(NoStorage, false, RecordSign::Unknown, &[]));
        assert!(is_fenced(Silence, false, RecordSign::Unknown, &[WatchSign::Lapsed, WatchSign::Unknown]));
    }

    #[test]
    fn a_silent_host_without_guests_is_judged_by_its_machine() {
        assert!(is_fenced(Silence, false, RecordSign::Unknown, &[]));
        assert!(!is_fenced(Silence, true, RecordSign::Lapsed, &[]));
    }

    #[test]
    fn a_stopped_agent_spares_its_host_while_the_machine_answers() {
        assert!(!is_fenced(Silence, true, RecordSign::Stopped, &[WatchSign::Lapsed]));
        assert!(is_fenced(Silence, false, RecordSign::Stopped, &[WatchSign::Lapsed]));
    }

    #[test]
    fn a_host_that_has_closed_itself_is_fenced_although_its_guests_run() {
        assert!(is_fenced(Silence, true, RecordSign::CutOff, &[WatchSign::Alive]));
    }

    #[test]
    fn an_evacuation_spares_only_a_living_machine_with_a_member() {
        let alive = [WatchSign::Alive];
        assert!(is_fenced(Evacuation { has_member: false }, true, RecordSign::Renewed, &alive));
        assert!(is_fenced(Evacuation { has_member: true }, false, RecordSign::Renewed, &alive));
        assert!(!is_fenced(Evacuation { has_member: true }, true, RecordSign::Lapsed, &alive));
        assert!(is_fenced(Evacuation { has_member: true }, true, RecordSign::Lapsed, &[WatchSign::Lapsed]));
    }
}
