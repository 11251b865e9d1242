//! A large disk is cut into parts, each with a tree of its own, so that backups share the unchanged ones.
//!
//! Such a disk is a folder with a folder for each part, and that has the one file [`FILE`]. Nothing in a
//! part's tree depends on its place or its time.

use crate::{CHUNK_BYTES, Damage, Id, Node, Tree};
use jiff::Timestamp;

/// A change costs the list of so many bytes' chunks, which has about 140 KB in the store.
pub const PART_BYTES: u64 = 16 << 30;
/// A disk of up to this size is one file.
pub const UNCUT_BYTES_MAX: u64 = 4 * PART_BYTES;
pub const FILE: &str = "data";

/// The bytes of part `n` of a disk of this size.
pub fn length(size: u64, n: usize) -> u64 {
    PART_BYTES.min(size.saturating_sub(n as u64 * PART_BYTES))
}

/// The tree of a part with these chunks.
pub fn part_tree(bytes: u64, chunks: Vec<Id>) -> Tree {
    Tree { nodes: vec![Node::file(FILE, Timestamp::UNIX_EPOCH, bytes, chunks)] }
}

/// The tree of a disk whose parts have these trees. The names sort as the parts do.
pub fn disk_tree(parts: &[Id]) -> Tree {
    Tree { nodes: parts.iter().enumerate().map(|(n, id)| Node::dir(&format!("{n:06}"), *id)).collect() }
}

fn malformed() -> Damage {
    Damage::Malformed("it is not cut as a disk".into())
}

/// The reverse of [`disk_tree`].
pub fn parts_of(disk: Tree, size: u64) -> Result<Vec<Id>, Damage> {
    let parts: Option<Vec<Id>> = disk.nodes.into_iter().map(|node| node.subtree).collect();
    parts.filter(|parts| parts.len() as u64 == size.div_ceil(PART_BYTES)).ok_or_else(malformed)
}

/// The reverse of [`part_tree`].
pub fn chunks_of(part: Tree, bytes: u64) -> Result<Vec<Id>, Damage> {
    let [file] = <[Node; 1]>::try_from(part.nodes).map_err(|_| malformed())?;
    let fits = file.size == bytes && file.content.len() as u64 == bytes.div_ceil(CHUNK_BYTES);
    if fits { Ok(file.content) } else { Err(malformed()) }
}
