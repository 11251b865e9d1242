//! [`Writers`]: the check that no disk ever has two writers, not even one after the other and back.

use libvirt_core::Writer;
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

/// One QEMU: its host, and its number there.
type Qemu = (usize, i32);

#[derive(Default)]
pub struct Writers {
    /// The QEMU in which each server has run last.
    last: BTreeMap<Uuid, Qemu>,
    /// Those that another has followed. Their memory no longer fits the disks.
    outdated: BTreeSet<(Uuid, Qemu)>,
    /// Those whose writes the storage refuses.
    pub fenced_qemus: BTreeSet<Qemu>,
    /// The guests of hosts that cannot be fenced, and that an operator has declared to be off.
    pub vouched_for: BTreeSet<(usize, Uuid)>,
}

impl Writers {
    pub fn is_fenced(&self, host: usize, guest: &Writer) -> bool {
        self.fenced_qemus.contains(&(host, guest.process)) || self.vouched_for.contains(&(host, guest.uuid))
    }

    /// Takes all guests that can write now, each with its host.
    pub fn check(&mut self, running: impl Iterator<Item = (usize, Writer)>) {
        let mut writing = BTreeMap::new();
        for (host, w) in running {
            for disk in w.disks {
                let other = writing.insert(disk.clone(), (host, w.uuid));
                assert_eq!(other, None, "two writers: {} on host {host} shares {disk}", w.uuid);
            }

            let qemu = (host, w.process);
            assert!(
                !self.outdated.contains(&(w.uuid, qemu)),
                "two writers: {} goes on on host {host}, but has run elsewhere meanwhile",
                w.uuid
            );

            self.outdated
                .extend(self.last.insert(w.uuid, qemu).filter(|old| *old != qemu).map(|old| (w.uuid, old)));
        }
    }

    /// A host counts its QEMUs anew.
    pub fn forget(&mut self, host: usize) {
        self.last.retain(|_, qemu| qemu.0 != host);
        self.outdated.retain(|(_, qemu)| qemu.0 != host);
        self.fenced_qemus.retain(|qemu| qemu.0 != host);
    }
}
