//! Raising the format level: both superblocks are rewritten before anything of the new level is.
//!
//! An older program takes a superblock that it cannot read for a torn one, and mounts the other. So both must
//! be new. The newest is not overwritten in place, because the one before it may name units that have been
//! reused. It is written twice more under the next two generations, each time into the other unit. A crash in
//! between leaves two superblocks of one checkpoint, and the next mount goes on with the raise.

use crate::device::IoBatch;
use crate::state::State;
use crate::superblock::Superblock;

impl State {
    /// True while a superblock has a lower level than the store. No record and no checkpoint begins then.
    pub fn is_raising(&self) -> bool {
        self.durable_level < self.level
    }

    /// The batch that rewrites both superblocks, once a checkpoint that was under way has ended.
    pub fn raise_batch(&mut self) -> Option<IoBatch> {
        if !self.is_raising() || self.checkpoint.is_some() || self.background.is_some() {
            return None;
        }

        let [first, second] = [1, 2].map(|n| Superblock {
            level: self.level,
            generation: self.superblock.generation + n,
            ..self.superblock.clone()
        });

        let steps = first.write_steps().into_iter().chain(second.write_steps()).collect();
        self.raising = Some(second);
        Some(self.background_batch(steps))
    }

    /// A batch of the background lane has ended: it may have been that of the raise.
    pub fn raise_done(&mut self) {
        if let Some(superblock) = self.raising.take() {
            self.durable_level = superblock.level;
            self.superblock = superblock;
            // It stores the space map and the references for the first time, or takes in the db device.
            self.want_checkpoint = true;
        }
    }
}
