//! Listings of a directory and of its `.snap`.
//!
//! A directory is listed one fragment at a time, by 24 bits of the names' hashes and then by name. A client
//! resumes after a name or at a hash, so a split between two requests does no harm.

use super::path::refuse_if;
use crate::access::Access;
use crate::blocked::Stop;
use crate::context::{Context, Reply};
use crate::realms;
use crate::trace::AUTH_OF_PARENT;
use fs_types::client::{
    DirStat, Lease, ListingFlags, ListingWriter, MClientRequest, ReaddirArgs, ReaddirFlags,
};
use fs_types::{Caps, Frag, Ino};
use mds_store::{Entry, Miss, PREFETCH_BATCH, Store};
use types::{Errno, SnapId};

/// The most bytes and names in a reply. Each name costs a cap.
const MAX_BYTES: usize = 512 << 10;
const MAX_ENTRIES: usize = 2048;
/// More than the listing's header, and the fixed part of the reply around it.
const HEADER_BYTES: usize = 1024;

/// What is left of a reply. Linux's client has allocated space for just as many names as it asks for.
pub(super) struct ReplyBudget {
    entries: usize,
    bytes: usize,
    is_empty: bool,
}

impl ReplyBudget {
    pub fn new(args: &ReaddirArgs) -> ReplyBudget {
        let within = |wanted: u32, most: usize| if wanted == 0 { most } else { most.min(wanted as usize) };
        let bytes = within(args.max_bytes, MAX_BYTES).saturating_sub(HEADER_BYTES);
        ReplyBudget { entries: within(args.max_entries, MAX_ENTRIES), bytes, is_empty: true }
    }

    fn plain_entries(&self) -> usize {
        self.entries.min(self.bytes / ListingWriter::ENTRY_BYTES)
    }

    /// The first entry always fits: a client would repeat an empty reply forever.
    pub fn take(&mut self, bytes: usize) -> bool {
        let fits = std::mem::take(&mut self.is_empty) || (self.entries > 0 && bytes <= self.bytes);
        (self.entries, self.bytes) = (self.entries.saturating_sub(1), self.bytes.saturating_sub(bytes));
        fits
    }
}

pub(super) fn entry_bytes(store: &Store, ino: Ino, snap: SnapId) -> usize {
    let tree = store.node(ino).map_or(0, |node| size_of_val(node.frag_tree().splits()));
    let variable = store.version(ino, snap).map_or(0, |version| {
        version.xattrs.as_bytes().len() + version.symlink.len() + version.inode.layout.namespace.len()
    });
    ListingWriter::ENTRY_BYTES + tree + variable
}

/// Moves the names into one buffer, so that they no longer borrow the store.
fn copy_names<'b>(entries: Vec<(&[u8], Entry)>, buffer: &'b mut Vec<u8>) -> Vec<(&'b [u8], Entry)> {
    buffer.reserve_exact(entries.iter().map(|(name, _)| name.len()).sum());
    entries.iter().for_each(|(name, _)| buffer.extend_from_slice(name));

    let mut rest = &buffer[..];
    let copy = |(name, entry): (&[u8], Entry)| {
        let copied;
        (copied, rest) = rest.split_at(name.len());
        (copied, entry)
    };
    entries.into_iter().map(copy).collect()
}

/// "Complete" lets a client believe that no other name exists.
fn end_flags(from_start: bool, to_end: bool) -> ListingFlags {
    ListingFlags::FRAG_END.when(to_end) | ListingFlags::FRAG_COMPLETE.when(from_start && to_end)
}

/// The hash at which a listing goes on after a name, and one in the fragment to list.
pub(super) fn first_hash(store: &Store, dir: Ino, after: &[u8], args: &ReaddirArgs) -> (u32, u32) {
    let hash = if after.is_empty() { args.offset_hash } else { store.name_hash(dir, after) };

    // After a fragment's end, clients ask for the next one with the last name that they got.
    (hash, if args.frag.contains(hash) { hash } else { args.frag.first() })
}

pub(super) fn readdir(cx: &mut Context, request: &MClientRequest, args: &ReaddirArgs) -> Result<Reply, Stop> {
    let found = cx.resolve(&request.path)?;
    let dir = cx.checked(request, &found, Access::READ)?;
    let snap = found.snap;
    refuse_if(!cx.inode_at(dir, snap)?.mode.is_dir(), Errno::ENOTDIR)?;
    if snap == SnapId::HEAD {
        cx.read(dir, Caps::FILE_SHARED);
    }
    cx.acquire()?;

    let after = &request.path2.path[..];
    let (hash, from) = first_hash(&cx.state.store, dir, after, args);
    let frag = cx.state.store.load_fragment(dir, from)?;

    // Those that fit if their inodes are plain. Each inode is looked at only once, when its turn comes.
    let mut budget = ReplyBudget::new(args);
    let rest =
        cx.state.store.entries(dir, frag, snap, hash).filter(|(h, name, _)| (*h, *name) > (hash, after));
    let mut cached = Vec::with_capacity(budget.plain_entries());
    let mut to_end = true;
    for (_, name, entry) in rest {
        if !budget.take(name.len() + ListingWriter::ENTRY_BYTES) {
            to_end = false;
            break;
        }
        cached.push((name, entry));
    }
    let mut buffer = Vec::new();
    let mut names = copy_names(cached, &mut buffer);

    // The inodes of hard links are loaded side by side, and the reply ends before the first that is not there
    // yet: a small cache may never hold them all. One that is lost is left out, and reported as damage.
    let mut waiting = None;
    names.retain(|(name, entry)| match entry.remote.then(|| cx.state.store.lookup(dir, name, snap)) {
        Some(Err(Miss::Damaged)) => false,
        Some(Err(miss)) => {
            waiting.get_or_insert(miss);
            false
        }
        _ => waiting.is_none(),
    });
    to_end &= waiting.is_none();

    // A listing that lacks names ends with an error, or a copy of the directory would pass for complete.
    if frag.is_rightmost() && cx.state.store.has_damaged_names(dir) {
        to_end = false;
    }
    if names.is_empty() && !to_end {
        return Err(waiting.unwrap_or(Miss::Damaged).into());
    }

    if snap == SnapId::HEAD {
        cx.grant_listing(dir)?;
    }
    let mut listing = ListingWriter::new(cx.features, DirStat { frag, auth: AUTH_OF_PARENT }, names.len());
    let mut budget = ReplyBudget::new(args);
    let mut listed = cx.begin_listing(dir, snap);
    for (index, (name, entry)) in names.iter().enumerate() {
        if index % PREFETCH_BATCH == 0 {
            let batch = names[index..].iter().take(PREFETCH_BATCH).map(|(_, entry)| entry);
            cx.state.caps.prefetch(batch.clone().map(|entry| entry.ino));
            cx.state.store.prefetch(batch.map(|entry| entry.slot));
        }

        cx.state.store.focus(entry.ino, entry.slot);
        if !budget
            .take(name.len() + entry.alternate_name.len() + entry_bytes(&cx.state.store, entry.ino, snap))
        {
            to_end = false;
            break;
        }

        if snap == SnapId::HEAD {
            cx.note_link(dir, name, entry);
        }
        cx.dir_entry(&mut listed, name, entry, &mut listing);
    }
    let in_hash_order = args.flags.contains(ReaddirFlags::REPLY_BITFLAGS);
    let flags = end_flags(hash == 0 && after.is_empty(), to_end)
        | (ListingFlags::HASH_ORDER | ListingFlags::OFFSET_HASH).when(in_hash_order);
    Ok(Reply { target: Some(dir), snap, extra: listing.finish(flags), ..Reply::default() })
}

pub(super) fn lssnap(cx: &mut Context, request: &MClientRequest, args: &ReaddirArgs) -> Result<Reply, Stop> {
    let dir = request.path.ino;
    cx.load(dir)?;
    cx.check(request, dir, Access::READ)?;
    refuse_if(!cx.node(dir)?.inode().mode.is_dir(), Errno::ENOTDIR)?;
    cx.read_snapshot(dir);
    cx.acquire()?;

    let store = &cx.state.store;
    let after = realms::find_snapshot(store, dir, &request.path2.path);
    let mut budget = ReplyBudget::new(args);
    let mut to_end = true;
    let mut snapshots = Vec::new();
    for snapshot in realms::snapshots_of(store, dir).filter(|snapshot| Some(snapshot.id) > after) {
        let name = realms::snapshot_name(snapshot, dir);
        let own = cx.node(dir)?.realm().and_then(|realm| realm.snaps.get(&snapshot.id));
        let notes: usize =
            own.iter().flat_map(|own| &own.metadata).map(|(key, value)| 8 + key.len() + value.len()).sum();
        if !budget.take(name.len() + notes + entry_bytes(store, dir, snapshot.id)) {
            to_end = false;
            break;
        }
        snapshots.push((name, snapshot.id));
    }
    let dir_stat = DirStat { frag: Frag::ROOT, auth: AUTH_OF_PARENT };
    let mut listing = ListingWriter::new(cx.features, dir_stat, snapshots.len());
    for (name, id) in snapshots {
        if let Some(stat) = cx.stat(dir, id) {
            listing.push(&name, &Lease::default(), &stat);
        }
    }
    Ok(Reply {
        target: Some(dir),
        extra: listing.finish(end_flags(after.is_none(), to_end)),
        ..Reply::default()
    })
}
