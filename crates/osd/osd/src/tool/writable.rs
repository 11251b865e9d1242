//! [`WritableOsd`]: the store of a stopped OSD, mounted for changes.

use crate::offline::{open_error, store_options};
use anyhow::{Context, bail};
use disk::DiskStore;
use objstore::{CommitToken, ObjectStore, Transaction};
use osd_core::Superblock;
use pg::offline::{StoredPg, is_partial_import};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// Transactions that may wait for the device.
const IN_FLIGHT_MAX: u64 = 4;
/// How long the last checkpoint may take. Without it, the next mount replays the journal.
const CHECKPOINT: Duration = Duration::from_secs(60);

/// A mounted store. No daemon can start on it meanwhile.
pub(super) struct WritableOsd {
    pub superblock: Superblock,
    store: DiskStore,
    /// Transactions are dropped.
    dry_run: bool,
    queued: u64,
    committed: u64,
}

impl WritableOsd {
    /// Mounts the store. That of a running OSD is refused.
    pub fn open(dir: &Path, dry_run: bool) -> anyhow::Result<WritableOsd> {
        let store = DiskStore::open(&store_options(dir)?, Arc::new(|| {})).map_err(|e| open_error(dir, e))?;
        let superblock = Superblock::load(&store).with_context(|| dir.display().to_string())?;
        Ok(WritableOsd { superblock, store, dry_run, queued: 0, committed: 0 })
    }

    /// Mounts the store to repair it, and makes that durable. If that `cuts_journal`, its copies of PGs may
    /// lack acknowledged writes, and count as incomplete from the same moment on.
    pub fn repair(dir: &Path, cuts_journal: bool) -> anyhow::Result<()> {
        let store = DiskStore::open_to_repair(&store_options(dir)?, Arc::new(|| {}))
            .map_err(|e| open_error(dir, e))?;
        let superblock = Superblock::load(&store).with_context(|| dir.display().to_string())?;
        let mut marks = Transaction::new();
        for pgid in pg::stored_pgs(&store)
            .into_iter()
            .filter(|pgid| cuts_journal && !is_partial_import(&store, *pgid))
        {
            marks.append(StoredPg::load(&store, pgid)?.mark_incomplete());
        }

        let mut osd = WritableOsd { superblock, store, dry_run: false, queued: 0, committed: 0 };
        // The second one gives the journal a first record. Without that it counts as wiped.
        for (token, txn) in (1..).zip([marks, Transaction::new()]) {
            osd.store.queue(txn, CommitToken(token))?;
            osd.wait_for(token)?;
        }
        osd.store.close(Duration::MAX);
        Ok(())
    }

    pub fn store(&self) -> &dyn ObjectStore {
        &self.store
    }

    /// From now on, writes are compressed as their pools' settings say.
    pub fn enable_compression(&mut self) -> anyhow::Result<()> {
        Ok(osd_core::compression::follow_stored_map(&mut self.store, &self.superblock)?)
    }

    /// Applies a transaction, and waits while too many are not durable.
    pub fn queue(&mut self, txn: Transaction) -> anyhow::Result<()> {
        if self.dry_run || txn.is_empty() {
            return Ok(());
        }
        self.store.queue(txn, CommitToken(self.queued + 1))?;
        self.queued += 1;
        self.wait_for(self.queued.saturating_sub(IN_FLIGHT_MAX))
    }

    fn wait_for(&mut self, token: u64) -> anyhow::Result<()> {
        let mut committed = Vec::new();
        loop {
            self.store.poll_commits(&mut committed);
            self.committed = committed.last().map_or(self.committed, |token| token.0);
            if let Some(why) = self.store.failure() {
                bail!("the store failed: {why}");
            }
            if self.committed >= token {
                return Ok(());
            }
            self.store.wait(Duration::from_millis(100));
        }
    }

    /// Makes all changes durable, and unmounts.
    pub fn close(mut self) -> anyhow::Result<()> {
        if self.queued > 0 {
            self.wait_for(self.queued)?;
            self.store.close(CHECKPOINT);
        }
        Ok(())
    }
}
