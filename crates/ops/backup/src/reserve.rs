//! The room that a store keeps for its own pruning.
//!
//! Pruning writes a lock and a new index file before it removes anything, and a full store takes neither.
//! So backups keep files of padding, which grow in number with the index, and which pruning may remove.

use crate::Repository;
use crate::waiting::Wait;
use std::io::{self, ErrorKind};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const RESERVE: &str = "reserve";
const PIECE_BYTES: usize = 256 << 10;
/// A compressed index has under 100 bytes for a blob with a pack of its own.
const BLOBS_PER_PIECE: usize = PIECE_BYTES / 128;
/// Pruning replaces one index file at a time, and these hold the largest.
const PIECES_MAX: usize = 32;
/// A bucket's quota may go by a count that is some minutes old.
const QUOTA_LAG: Duration = Duration::from_secs(15 * 60);
const QUOTA_PAUSE: Duration = Duration::from_secs(5);

/// True if a write has failed for lack of room.
pub(crate) fn is_full(error: &anyhow::Error) -> bool {
    let kind = error.downcast_ref().map(io::Error::kind);
    matches!(kind, Some(ErrorKind::StorageFull | ErrorKind::QuotaExceeded))
}

impl Repository {
    /// Makes the reserve as large as the index needs it.
    pub(crate) async fn fill_reserve(&self) -> anyhow::Result<()> {
        let blobs = self.index.borrow().totals().blobs as usize + self.index.borrow().fresh.blob_count();
        let pieces = PIECES_MAX.min(1 + blobs / BLOBS_PER_PIECE);
        if self.reserved.get() >= pieces {
            return Ok(());
        }

        // Of the chunks that are stored side by side, only the first does this.
        self.reserved.set(pieces);
        self.write_reserve(pieces).await.inspect_err(|_| self.reserved.set(0))
    }

    async fn write_reserve(&self, pieces: usize) -> anyhow::Result<()> {
        let present = self.store.list(RESERVE).await?;
        for name in (0..pieces).map(|number| number.to_string()) {
            if present.iter().all(|(found, _)| *found != name) {
                // Zeros would take no room in a file system that compresses.
                let mut padding = vec![0; PIECE_BYTES];
                runtime::System::random(&mut padding);
                self.store.put(&format!("{RESERVE}/{name}"), padding.into()).await?;
            }
        }
        Ok(())
    }

    /// It needs no lock, since nobody reads these files.
    pub(crate) async fn release_reserve(&self) -> anyhow::Result<()> {
        self.reserved.set(0);
        for (name, _) in self.store.list(RESERVE).await? {
            self.store.remove(&format!("{RESERVE}/{name}")).await?;
        }
        Ok(())
    }

    /// Does work in the room of the reserve. It is repeated while a bucket has not noticed that room yet.
    pub(crate) async fn when_room_shows<T, F>(&self, work: impl Fn() -> F) -> anyhow::Result<T>
    where
        F: Future<Output = anyhow::Result<T>>,
    {
        let may_lag = !self.store.is_folder() && !self.keeps_versions();
        let began = Instant::now();
        let mut wait = None;
        loop {
            match work().await {
                Err(error) if is_full(&error) && may_lag && began.elapsed() < QUOTA_LAG => {}
                result => return result,
            }

            let minutes = QUOTA_LAG.as_secs() / 60;
            let url = self.store.url();
            wait.get_or_insert_with(|| {
                Wait::begin(format!("waiting up to {minutes} minutes for room in {url}"))
            });
            sleep(QUOTA_PAUSE.max(began.elapsed() / 4)).await;
        }
    }

    /// True if a write has failed for lack of room since the store was opened.
    pub fn was_full(&self) -> bool {
        self.store.was_full.get()
    }
}
