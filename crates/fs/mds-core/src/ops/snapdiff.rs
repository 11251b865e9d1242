//! readdir_snapdiff: the names of a directory that differ between two snapshots.
//!
//! A name that is gone comes with its inode in the older snapshot, a new or changed one with that in the
//! newer, and a replaced one with both. Subdirectories are always listed: the client descends into them.

use super::path::refuse_if;
use super::readdir::{ReplyBudget, entry_bytes, first_hash};
use crate::access::Access;
use crate::blocked::Stop;
use crate::context::{Context, Reply};
use crate::trace::AUTH_OF_PARENT;
use bytes::Bytes;
use fs_types::client::{DirStat, Lease, ListingFlags, ListingWriter, MClientRequest, SnapdiffArgs};
use fs_types::{Caps, DirFrag, Ino};
use mds_store::{Entry, Store};
use std::collections::BTreeMap;
use types::{Errno, SnapId};

/// The names whose inodes are loaded or flushed side by side.
const BATCH: usize = 32;

/// What a name leads to in the older and in the newer snapshot.
type Versions = [Option<Entry>; 2];

/// A name with its hash: its place in a listing.
type Position = (u32, Bytes);

/// The next names of a fragment, in the order of a listing.
fn next_batch(store: &Store, at: DirFrag, snaps: [SnapId; 2], after: &Position) -> Vec<(Position, Versions)> {
    let mut names = BTreeMap::<(u32, &[u8]), Versions>::new();
    for (side, snap) in snaps.into_iter().enumerate() {
        let entries = store.entries(at.ino, at.frag, snap, after.0);
        let rest = entries.filter(|(hash, name, _)| (*hash, *name) > (after.0, &after.1[..]));
        for (hash, name, entry) in rest.take(BATCH) {
            names.entry((hash, name)).or_default()[side] = Some(entry);
        }
    }

    let first = names.into_iter().take(BATCH);
    first.map(|((hash, name), versions)| ((hash, Bytes::copy_from_slice(name)), versions)).collect()
}

/// True for a directory, and for a file whose data or attributes differ.
fn may_differ(store: &Store, ino: Ino, snaps: [SnapId; 2]) -> bool {
    let [older, newer] = snaps.map(|snap| {
        let version = store.version(ino, snap).filter(|version| !version.inode.mode.is_dir())?;
        let inode = version.inode;
        Some((inode.mtime, inode.size, inode.mode, inode.uid, inode.gid, version.xattrs))
    });
    older.is_none() || older != newer
}

/// The inodes that the listing has for a name, each with its snapshot.
fn differences(store: &Store, versions: &Versions, snaps: [SnapId; 2]) -> Vec<(Ino, SnapId)> {
    match versions {
        [Some(older), Some(newer)] if older.ino == newer.ino => {
            may_differ(store, newer.ino, snaps).then_some((newer.ino, snaps[1])).into_iter().collect()
        }
        _ => {
            versions.iter().zip(snaps).filter_map(|(entry, snap)| Some((entry.as_ref()?.ino, snap))).collect()
        }
    }
}

/// Has the inodes of a batch loaded, and flushed by their writers.
fn prepare(
    cx: &mut Context,
    dir: Ino,
    batch: &[(Position, Versions)],
    snaps: [SnapId; 2],
) -> Result<(), Stop> {
    let mut miss = None;
    for ((_, name), versions) in batch {
        for (entry, snap) in versions.iter().zip(snaps) {
            let Some(entry) = entry else { continue };
            cx.read_snapshot(entry.ino);

            if let Err(why) = cx.state.store.lookup(dir, name, snap) {
                miss.get_or_insert(why);
            }
        }
    }

    miss.map_or_else(|| cx.acquire(), |miss| Err(miss.into()))
}

pub(super) fn snapdiff(
    cx: &mut Context,
    request: &MClientRequest,
    args: &SnapdiffArgs,
) -> Result<Reply, Stop> {
    let found = cx.resolve(&request.path)?;
    let dir = cx.checked(request, &found, Access::READ)?;
    refuse_if(!cx.inode_at(dir, found.snap)?.mode.is_dir(), Errno::ENOTDIR)?;

    let snaps = [found.snap.min(args.other), found.snap.max(args.other)];
    refuse_if(snaps[0] == snaps[1] || snaps[1] == SnapId::HEAD, Errno::EINVAL)?;
    refuse_if(!cx.state.store.snap_table().snaps.contains_key(&args.other), Errno::ENOENT)?;
    cx.check_at(request, request.path.ino, cx.inode_at(dir, args.other)?, Access::READ)?;

    let after = &request.path2.path[..];
    let (hash, from) = first_hash(&cx.state.store, dir, after, &args.listing);
    let frag = cx.state.store.load_fragment(dir, from)?;
    refuse_if(cx.state.store.has_damaged_names(dir), Errno::EIO)?;
    cx.read(dir, Caps::NONE);

    let accesses = cx.footprint.accesses.len();
    let mut listing = ListingWriter::new(cx.features, DirStat { frag, auth: AUTH_OF_PARENT }, BATCH);
    let mut budget = ReplyBudget::new(&args.listing);
    let mut is_empty = true;
    let mut position = (hash, request.path2.path.clone());
    let to_end = 'page: loop {
        let batch = next_batch(&cx.state.store, DirFrag { ino: dir, frag }, snaps, &position);
        if batch.is_empty() {
            break true;
        }

        cx.footprint.accesses.truncate(accesses);
        match prepare(cx, dir, &batch, snaps) {
            Ok(()) => {}
            // After an empty reply, a client would ask the same again.
            Err(stop) if is_empty => {
                cx.footprint.resume_after = Some(position.1).filter(|name| name != after);
                return Err(stop);
            }
            Err(_) => break false,
        }

        // A client resumes after a name, so both inodes of one go into the same reply.
        for (next, versions) in batch {
            let store = &cx.state.store;
            let inodes = differences(store, &versions, snaps);
            let bytes = inodes.iter().map(|(ino, snap)| next.1.len() + entry_bytes(store, *ino, *snap)).sum();
            if !inodes.is_empty() && !budget.take(bytes) {
                break 'page false;
            }

            for stat in inodes.into_iter().filter_map(|(ino, snap)| cx.stat(ino, snap)) {
                listing.push(&next.1, &Lease::default(), &stat);
                is_empty = false;
            }
            position = next;
        }
    };

    let flags = ListingFlags::FRAG_END.when(to_end) | ListingFlags::HASH_ORDER | ListingFlags::OFFSET_HASH;
    Ok(Reply { target: Some(dir), snap: args.other, extra: listing.finish(flags), ..Reply::default() })
}
