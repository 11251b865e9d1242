//! Probes: the size and time of a file whose writer has died, from its objects.
//!
//! The writer's last data may be older or newer than each snapshot that sees the inode's present version. So
//! the objects that it has changed are also read at those snapshots, from the newest back.

use crate::output::{Output, ProbeResult};
use crate::state::{Job, JobKind, Probe, Store};
use fs_types::{Ino, Inode};
use std::collections::BTreeMap;
use std::ops::Range;
use types::SnapId;

impl Probe {
    /// Takes what the object with this index says.
    pub(crate) fn add(&mut self, index: u64, object: ProbeResult, inode: &Inode) {
        let file = self.versions.entry(self.snap).or_default();
        file.size = file.size.max(object.size);
        file.mtime = file.mtime.max(object.mtime);

        if object.exceeds(inode) {
            let written = self.written.get_or_insert(index..index + 1);
            *written = written.start.min(index)..written.end.max(index + 1);
        }
    }
}

impl Store {
    /// Asks a pinned file's objects for its size and time, as far as its writers could write.
    /// [`Output::Probed`] follows, and the inode stays as it is.
    pub fn probe(&mut self, ino: Ino) {
        // An object that is not cut yet would give the size from before the truncation.
        if self.jobs.truncations.contains_key(&ino) {
            self.jobs.deferred_probes.insert(ino);
            return;
        }

        let inode = self.cache.cached(ino).inode();
        let objects = 0..inode.layout.object_count(inode.size.max(inode.client_ranges.max_size()));
        self.start_pass_at(
            ino,
            objects,
            Probe { snap: SnapId::HEAD, versions: BTreeMap::new(), written: None },
        );
    }

    fn start_pass_at(&mut self, ino: Ino, objects: Range<u64>, mut probe: Probe) {
        probe.versions.insert(probe.snap, ProbeResult::default());
        let layout = (*self.cache.cached(ino).inode().layout).clone();
        self.start_job(Job::new(JobKind::Probe(probe), ino, layout, objects));
    }

    /// A pass over the objects has ended.
    pub(crate) fn continue_probe(&mut self, ino: Ino, probe: Probe) {
        match (self.next_snapshot_to_probe(ino, &probe), probe.written.clone()) {
            (Some(snap), Some(objects)) => self.start_pass_at(ino, objects, Probe { snap, ..probe }),
            _ => self.output(Output::Probed { ino, versions: probe.versions }),
        }
    }

    /// It may have been taken during the probe. If a snapshot lacks the writes, all older ones lack them too.
    fn next_snapshot_to_probe(&self, ino: Ino, probe: &Probe) -> Option<SnapId> {
        let node = self.cache.cached(ino);
        for snap in self.snap_context(ino).snaps.into_iter().take_while(|snap| *snap >= node.first) {
            match probe.versions.get(&snap) {
                None => return Some(snap),
                Some(found) if found.exceeds(node.inode()) => {}
                Some(_) => return None,
            }
        }

        None
    }
}
