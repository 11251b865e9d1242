//! The room that a store in a folder keeps for its own pruning.
//!
//! Pruning writes a lock and a new index before it removes anything, and a full file system takes neither.
//! So backups keep files of padding, which grow in number with the index, and which pruning may remove.
//! A bucket has none, since its quota need not notice a removal at once.

use crate::Repository;
use std::io::{self, ErrorKind};

const RESERVE: &str = "reserve";
const PIECE_BYTES: usize = 256 << 10;
/// A compressed index has under 100 bytes for a blob with a pack of its own.
const BLOBS_PER_PIECE: usize = PIECE_BYTES / 128;

/// True if a write has failed for lack of room.
pub(crate) fn is_full(error: &anyhow::Error) -> bool {
    let kind = error.downcast_ref().map(io::Error::kind);
    matches!(kind, Some(ErrorKind::StorageFull | ErrorKind::QuotaExceeded))
}

impl Repository {
    /// Makes the reserve as large as the index needs it.
    pub(crate) async fn fill_reserve(&self) -> anyhow::Result<()> {
        let pieces = 1 + self.index.borrow().blob_count() / BLOBS_PER_PIECE;
        if !self.store.is_folder() || self.reserved.get() >= pieces {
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
}
