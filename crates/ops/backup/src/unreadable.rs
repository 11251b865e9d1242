//! Blobs that the index has, but that a read has found damaged or missing.
//!
//! They count as missing until the lock ends, so a backup that makes one of them again also stores it.

use crate::repository::Repository;
use crate::waiting::warn;
use backup_core::{BlobKind, Id};

impl Repository {
    pub(crate) fn is_unreadable(&self, kind: BlobKind, id: Id) -> bool {
        self.unreadable.borrow().contains(&(kind, id))
    }

    /// More may be lost than this blob, so the next lock lists all packs, and no backup counts as whole.
    pub(crate) fn note_unreadable(&self, kind: BlobKind, id: Id, why: &str) {
        if self.unreadable.borrow().is_empty() {
            warn(&format!("{why}: verify the store {}", self.store.url()));
        }

        self.unreadable.borrow_mut().insert((kind, id));
        self.forget_known();
        self.forget_listing();
    }
}
