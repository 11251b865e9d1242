//! Safeguards that the simulation can leave out, to show that it misses them.

use std::cell::Cell;

/// A bug that the simulation must find.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Planted {
    /// A snapshot without known clones loses its data before its name.
    SnapshotSkipsTrash,
    /// A clone of format 1 checks the protection only before it is on its parent's list.
    CloneTrustsProtection,
    /// Writers do not hear of a group's snapshot.
    SilentGroupSnapshot,
    /// A snapshot does not wait for a writer that does not answer, and that writer never looks for it.
    ImpatientSnapshot,
    /// `sparsify` removes an empty object by a request of its own.
    SparsifyRemovesLater,
    /// A client writes again when its entry in the blocklist has ended.
    FenceIsForgotten,
}

thread_local! {
    static PLANTED: Cell<Option<Planted>> = const { Cell::new(None) };
}

/// All images on this thread have the bug from now on.
pub fn plant(bug: Option<Planted>) {
    PLANTED.set(bug);
}

pub(crate) fn is_planted(bug: Planted) -> bool {
    PLANTED.get() == Some(bug)
}
