//! [`Namespace`]: what the handlers remember between requests. All of it can be lost.

use bytes::Bytes;
use fs_types::{ClientId, Ino};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(crate) struct Namespace {
    /// Encoded snap traces by realm, and by whether they have the new form. Any change of a realm clears them
    /// all.
    pub traces: BTreeMap<(Ino, bool), Bytes>,
    /// The writers that have not acknowledged the news of a snapshot, each with the number that it must echo.
    pub awaited_snap_acks: BTreeMap<ClientId, u64>,
    /// Strays that may be ready for their purge. Each is pinned until the next step looks at it.
    pub strays: BTreeSet<Ino>,
    /// Strays without links that caps keep from their purge.
    pub held_strays: BTreeSet<Ino>,
    /// Strays that still have links, each with a name that a request has come across.
    pub surviving_names: BTreeMap<Ino, (Ino, Bytes)>,
    /// For directories with a quota and caps: the bytes and inodes that their holders were last told.
    pub pushed_usage: BTreeMap<Ino, (i64, i64)>,
}
