//! The flushes of caps that have overtaken a snapshot's flush, which waits for its client's writeback.
//!
//! The rank needs them to judge that late flush, also after a failover. Stock has no record of them, so they
//! are the padding of `NoOp` events, and a part of each copy of the tables.

use crate::output::Failure;
use crate::state::Store;
use bytes::Bytes;
use denc::{Encoder, Features};
use fs_types::event::{Event, NoOp};
use fs_types::{Caps, ClientId, Ino};
use std::collections::BTreeMap;
use types::SnapId;

/// What the padding begins with.
const MAGIC: &[u8] = b"loligo overtaking v1";

/// For one cap: the bits that were flushed, by the newest snapshot that they follow.
pub type Overtaking = BTreeMap<SnapId, Caps>;

impl Store {
    /// By inode and client.
    pub fn overtaking(&self) -> &BTreeMap<(Ino, ClientId), Overtaking> {
        &self.tables.overtaking
    }

    /// Notes an overtaking flush. Call it before that flush is journaled.
    pub fn note_overtaking(&mut self, cap: (Ino, ClientId), follows: SnapId, dirty: Caps) {
        let flushes = self.tables.overtaking.entry(cap).or_default();
        let before = flushes.get(&follows).copied();
        if before.is_none_or(|bits| !bits.contains(dirty)) {
            flushes.insert(follows, before.unwrap_or_default() | dirty);
            let flushes = flushes.clone();
            self.journal_overtaking(cap, &flushes);
        }
    }

    /// The cap owes no flush for a snapshot any more.
    pub fn clear_overtaking(&mut self, cap: (Ino, ClientId)) {
        if self.tables.overtaking.remove(&cap).is_some() {
            self.journal_overtaking(cap, &Overtaking::new());
        }
    }

    fn journal_overtaking(&mut self, cap: (Ino, ClientId), flushes: &Overtaking) {
        let mut e = Encoder::new(Features::ALL);
        e.raw(MAGIC);
        e.put(&cap);
        e.put(flushes);

        self.roll_segment();
        self.submit(&Event::NoOp(NoOp { padding: e.finish() }));
    }

    /// Takes a cap's overtaking flushes, if the padding has them.
    pub(crate) fn replay_overtaking(&mut self, padding: &[u8]) -> Result<(), Failure> {
        let Some(bytes) = padding.strip_prefix(MAGIC) else { return Ok(()) };
        let record = denc::from_bytes::<((Ino, ClientId), Overtaking)>(&Bytes::copy_from_slice(bytes));
        let (cap, flushes) = record.map_err(|e| Failure::undecodable("a record of overtaking flushes", e))?;

        if flushes.is_empty() {
            self.tables.overtaking.remove(&cap);
        } else {
            self.tables.overtaking.insert(cap, flushes);
        }
        Ok(())
    }
}
