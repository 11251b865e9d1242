//! A share of the runs begins at format level 1, and is finalized under load. An OSD then often loses power
//! at one of the next steps of its disk, while it converts its store and its index of clones.

use crate::clock::SEC;
use crate::osd_shell::store_config;
use crate::world::World;
use levels::{Level, StorageLevel};
use objstore::ObjectStore;
use store_core::Fault;

/// The longest that a checkpoint takes in a settled cluster.
const CHECKPOINTING: u64 = 10 * SEC;

impl World {
    /// The operator may finalize now. True once the newest level is ordered.
    pub(crate) fn maybe_finalize(&mut self) -> bool {
        if !self.upgrade.enabled || self.upgrade.finalized {
            return true;
        }

        // Often later, so that there are clones in the old index.
        self.upgrade.finalized = self.upgrade.rng.chance(600);
        if self.upgrade.finalized {
            *self.stats.faults.entry("upgrade finalized").or_default() += 1;
            self.command(r#"{"prefix":"format-level finalize"}"#.to_owned());
        }

        self.upgrade.finalized
    }

    /// An OSD has raised its store's level in its last event.
    pub(crate) fn store_raised(&mut self, i: usize) {
        let rng = &mut self.upgrade.rng;
        let node = &mut self.osds[i];
        let Some(run) = node.run.as_mut().filter(|_| self.nemesis.running) else { return };

        // The next checkpoint is a part of the conversion.
        if rng.chance(700) {
            run.store.store.request_checkpoint();
        }

        if rng.chance(600) {
            let steps = *rng.pick(&[6, 30, 120]);
            node.crash_in_steps = Some(rng.below(steps) as u32);
            *self.stats.faults.entry("power loss in a conversion").or_default() += 1;
        }
    }

    /// In a settled cluster: all stores are at the level in use, and sound.
    pub(crate) fn check_upgraded_stores(&mut self) {
        if !self.upgrade.enabled {
            return;
        }

        let expected = if self.upgrade.finalized { StorageLevel::NEWEST } else { StorageLevel::V1 };
        for i in 0..self.osds.len() {
            if self.osds[i].run.as_ref().is_some_and(|run| run.store.level() != expected) {
                return self.fail(format!("the store of osd.{i} is not at level {expected}"));
            }

            let fsck = |world: &World| {
                store_core::fsck(Box::new(world.osds[i].dev.clone()), store_config(), false, &mut |_| {})
            };
            let mut faults = fsck(self);

            // The last checkpoint still has a rotten page that was rewritten before a scrub came to it.
            if self.rot.has_struck()
                && let (Ok([Fault::PageCopies(_)]), Some(run)) = (faults.as_deref(), &mut self.osds[i].run)
            {
                run.store.store.request_checkpoint();
                self.run_until(self.now + CHECKPOINTING, |_| false);
                faults = fsck(self);
            }

            if !faults.as_ref().is_ok_and(Vec::is_empty) {
                return self.fail(format!("fsck of osd.{i} after the upgrade: {faults:?}"));
            }
        }
    }
}
