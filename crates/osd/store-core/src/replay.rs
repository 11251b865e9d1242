//! The replay of the journal at a mount.
//!
//! Each transaction needs a few pages of the index, and a hard disk takes a jump for each. So records are
//! read in batches, and the pages of a batch are fetched together, in the order of their locations.

use crate::device::{Dev, ReadDone, UNIT_BYTES};
use crate::journal::{JournalError, JournalOp, Replay, Seg};
use crate::open::{Mode, OpenError};
use crate::state::{Ring, State};
use objstore::{CollId, Fetch, TxnOp};

/// A batch ends at so many transactions, or bytes of the journal.
const BATCH_TRANSACTIONS: usize = 2048;
const BATCH_BYTES: u64 = 16 << 20;

/// How a batch has ended.
enum End {
    Full,
    OfJournal,
    Damage(JournalError),
}

/// True for an op after which names lead to other objects.
fn changes_collections(op: &JournalOp) -> bool {
    use TxnOp::{CreateColl, MergeColl, RemoveColl, SplitColl};
    matches!(op, JournalOp::Op(CreateColl { .. } | RemoveColl { .. } | SplitColl { .. } | MergeColl { .. }))
}

impl State {
    /// Applies the records behind the checkpoint.
    pub fn replay_journal(&mut self, mode: Mode) -> Result<(), OpenError> {
        let Ring { size, seq, .. } = self.ring;
        let first_unit = self.io.dev.read_at(Dev::Journal, 0, UNIT_BYTES as usize)?;
        let lost = seq > 1 && crate::journal::is_foreign(&first_unit, self.uuid);
        if lost && mode == Mode::Normal {
            return Err(OpenError::LostJournal);
        }

        let mut cut = lost;
        while !cut {
            let (txns, end) = self.next_batch();
            self.read_ahead(&txns);
            for ops in txns {
                self.claim_extents(&ops)?;
                self.replay(ops).map_err(OpenError::Store)?;
                self.evict();
            }

            match end {
                End::Full => {}
                End::OfJournal => break,
                End::Damage(JournalError::Lost { later, .. }) if mode == Mode::Repair => {
                    // Beside a restored data device, the journal may be many rounds ahead.
                    self.ring.seq = later;
                    cut = true;
                }
                End::Damage(JournalError::Outdated | JournalError::Device(_)) if mode == Mode::Repair => {
                    cut = true;
                }
                End::Damage(e) => return Err(e.into()),
            }
        }

        if cut {
            // No record that is still in the ring may ever be taken for the next one.
            (self.ring.pos, self.ring.seq) = (0, self.ring.seq + size / UNIT_BYTES);
            (self.hold_journal, self.want_checkpoint) = (true, true);
        }

        self.durable_seq = self.ring.seq - 1;
        self.check_alive().map_err(OpenError::Store)
    }

    /// The transactions of the next records. The ring moves behind them.
    fn next_batch(&mut self) -> (Vec<Vec<JournalOp>>, End) {
        let ring = &mut self.ring;
        let mut replay = Replay::new(&*self.io.dev, self.uuid, ring.size, ring.pos, ring.seq);
        let mut txns = Vec::new();
        let end = loop {
            match replay.next_record() {
                Ok(Some(more)) => txns.extend(more),
                Ok(None) if replay.seq > self.superblock.journal_seq => break End::OfJournal,
                Ok(None) => match replay.is_outdated() {
                    Ok(false) => break End::OfJournal,
                    Ok(true) => break End::Damage(JournalError::Outdated),
                    Err(e) => break End::Damage(e),
                },
                Err(e) => break End::Damage(e),
            }
            if txns.len() >= BATCH_TRANSACTIONS || replay.used >= BATCH_BYTES {
                break End::Full;
            }
        };

        (ring.pos, ring.seq, ring.head) = (replay.pos, replay.seq, ring.head + replay.used);
        (txns, end)
    }

    /// Brings what these transactions need into memory: one round for each level of the index.
    fn read_ahead(&mut self, txns: &[Vec<JournalOp>]) {
        let mut fetch = Fetch::new(CollId::Meta);
        loop {
            self.io.begin_attempt(&fetch);
            for op in txns.iter().flatten().take_while(|op| !changes_collections(op)) {
                // The replay meets each error again.
                let _ = match op {
                    JournalOp::Op(op) => self.prepare_op(op),
                    // Whole units: the record has those of which a write changed a part.
                    JournalOp::Write { coll, oid, off, segs } => {
                        let len = off % UNIT_BYTES + segs.iter().map(Seg::len).sum::<u64>();
                        self.prepare_range(
                            *coll,
                            oid,
                            off - off % UNIT_BYTES,
                            len.next_multiple_of(UNIT_BYTES),
                        )
                    }
                    JournalOp::Bases(_) => Ok(()),
                };
            }

            if self.io.end_attempt(&mut fetch) {
                return self.io.woken.clear();
            }

            let mut requests = Vec::from(std::mem::take(&mut self.io.requests));
            requests.sort_unstable_by_key(|request| (request.dev, request.off));
            requests.iter().for_each(|request| self.io.dev.will_need(request));
            for request in requests {
                let result = self.io.dev.read_at(request.dev, request.off, request.len);
                self.io.read_done(ReadDone { id: request.id, result });
            }
        }
    }

    /// Takes the units of big writes again. Replay itself takes none.
    fn claim_extents(&mut self, ops: &[JournalOp]) -> Result<(), OpenError> {
        for op in ops {
            let JournalOp::Write { segs, .. } = op else { continue };
            for seg in segs {
                if let Some(run) = seg.runs().iter().find(|run| !self.space.claim(&mut self.io, **run)) {
                    return Err(OpenError::Inconsistent { what: "journal extent in use", unit: run.0 });
                }
            }
        }

        Ok(())
    }
}
