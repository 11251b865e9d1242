//! Removal marks, by which a shard refuses the resend of a commit whose rows were removed meanwhile.
//!
//! Guards on rows cannot refuse it, since the name looks as it did before the first run. So a commit that
//! adds or removes versions or uploads has a *bound*: a RADOS version that its shard had before the commit
//! was first sent. It runs only if its name's mark is not above the bound, and a removal raises the mark past
//! its own bound. Whoever removes a row has read it, and so has a higher bound than the commit that added it.
//!
//! Names share a fixed number of marks, so these need neither a clock nor a collector. A commit that meets
//! another name's mark reads the shard, and is repeated with a newer bound.

use crate::io::concat;
use bytes::Bytes;
use cls::s3::table::{CURRENT, UPLOADS, VERSIONS};
use cls::s3::{Change, Commit};
use rados_core::Op;
use rados_core::op::{self, Cmp, Pairs};
use rados_core::pool::key_set;
use types::Errno;
use types::hash::str_hash_rjenkins;

/// The key of the mark that holds for all names. With one more byte, it is the key of a name's mark.
const SHARD_MARK: &[u8] = b"r";

fn name_mark(name: &[u8]) -> Bytes {
    concat(&[SHARD_MARK, &[str_hash_rjenkins(name) as u8]])
}

/// Big-endian, since the OSD compares bytes.
fn above(bound: u64) -> Bytes {
    Bytes::copy_from_slice(&bound.saturating_add(1).to_be_bytes())
}

fn is_clients_row(key: &Bytes) -> bool {
    matches!(key.first(), Some(&(CURRENT | VERSIONS | UPLOADS)))
}

fn adds_row(commit: &Commit) -> bool {
    commit.changes.iter().any(|change| matches!(change, Change::Put(key, _) if is_clients_row(key)))
}

fn removes_row(commit: &Commit) -> bool {
    commit.changes.iter().any(|change| matches!(change, Change::Remove(key) if is_clients_row(key)))
}

pub(crate) fn needs_guard(commit: &Commit) -> bool {
    adds_row(commit) || removes_row(commit)
}

/// Adds the guards of a commit to its request, and the new mark of a removal.
pub(crate) fn guard(op: Op, commit: &Commit, bound: u64) -> Op {
    let mark = name_mark(&commit.name);
    let op = op.cmp_omap(SHARD_MARK, Cmp::Lt, &above(bound)).cmp_omap(&mark, Cmp::Lt, &above(bound));
    if removes_row(commit) { op.omap_set(&Pairs::from([(mark, above(bound))])) } else { op }
}

/// Marks all names. A shard that takes over another's range does not know what was removed there.
pub(crate) fn mark_all(op: Op, bound: u64) -> Op {
    op.omap_set(&Pairs::from([(Bytes::from_static(SHARD_MARK), above(bound))]))
}

pub(crate) fn read_marks(op: Op, name: &[u8]) -> Op {
    op.omap_get_by_keys(&key_set([SHARD_MARK, &name_mark(name)]))
}

/// The bound after a read of a shard at this version. Its marks are higher only if the version has gone back,
/// as in a pool that was exported and imported.
pub(crate) fn bound(version: u64, marks: &Bytes) -> Result<u64, Errno> {
    let mut bound = version;
    for mark in op::pairs(marks)?.values() {
        bound = bound.max(u64::from_be_bytes(mark[..].try_into().map_err(|_| Errno::EBADMSG)?));
    }
    Ok(bound)
}
