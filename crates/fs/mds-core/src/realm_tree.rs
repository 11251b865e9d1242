//! Where a cached inode lies in the tree of realms, and in which subvolume.

use fs_types::{Ino, Realm, RealmFlags};
use mds_store::Store;

pub(crate) fn is_global(realm: &Realm) -> bool {
    realm.flags.contains(RealmFlags::PARENT_GLOBAL)
}

pub(crate) fn stored_realm(store: &Store, ino: Ino) -> Option<&Realm> {
    store.node(ino)?.realm()
}

/// The realm of the directory that holds `ino`.
pub(crate) fn realm_above(store: &Store, ino: Ino) -> Option<Ino> {
    Some(store.realm_of(store.node(ino)?.parent()?.0))
}

/// The directory marked by `ceph.dir.subvolume` at or above `dir`.
pub(crate) fn subvolume_of(store: &Store, dir: Ino) -> Option<Ino> {
    let is_subvolume = |realm: &Realm| realm.flags.contains(RealmFlags::SUBVOLUME);
    std::iter::successors(Some(store.realm_of(dir)), |ino| realm_above(store, *ino))
        .filter(|ino| stored_realm(store, *ino).is_some_and(is_subvolume))
        .last()
}

/// The subvolume that holds all names of a file with several, unless they may lie anywhere.
pub(crate) fn subvolume_of_all_names(store: &Store, file: Ino) -> Option<Ino> {
    if stored_realm(store, file).is_some_and(is_global) { None } else { subvolume_of(store, file) }
}
