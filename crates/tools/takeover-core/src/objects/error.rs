//! [`CopyError`]: why a copy stopped.

use super::ledger::LedgerError;
use rados_core::op::Listed;
use types::{Errno, PoolId};

#[derive(Debug, thiserror::Error)]
pub enum CopyError {
    #[error("cannot read {object} in pool {pool}: {errno}")]
    Read { pool: PoolId, object: String, errno: Errno },
    #[error("cannot write {object} in pool {pool}: {errno}")]
    Write { pool: PoolId, object: String, errno: Errno },
    #[error("cannot list pool {pool}: {errno}")]
    List { pool: PoolId, errno: Errno },
    #[error("{object} {why}")]
    Refused { object: String, why: String },
    #[error("the copy of {object} in pool {pool} reads back differently than it was written")]
    Differs { pool: PoolId, object: String },
    #[error("cannot give pool {pool} the snapshots of its original: {why}")]
    Snapshots { pool: PoolId, why: String },
    #[error("cannot use the record of copied objects: {0}")]
    Ledger(LedgerError),
}

impl CopyError {
    pub(crate) fn read(pool: PoolId, object: &Listed, errno: Errno) -> CopyError {
        CopyError::Read { pool, object: describe(object), errno }
    }

    pub(crate) fn write(pool: PoolId, object: &Listed, errno: Errno) -> CopyError {
        CopyError::Write { pool, object: describe(object), errno }
    }

    /// True if an object of this pool, or the snapshot that was read, is gone.
    pub(crate) fn is_absence_in(&self, of: PoolId) -> bool {
        matches!(self, CopyError::Read { pool, errno: Errno::ENOENT, .. } if *pool == of)
    }
}

/// An object's name for messages.
pub(crate) fn describe(object: &Listed) -> String {
    let name = object.name.escape_ascii();
    if object.nspace.is_empty() {
        return format!("the object {name}");
    }
    format!("the object {name} of the namespace {}", object.nspace.escape_ascii())
}
