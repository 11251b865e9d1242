//! [`mkfs`] makes a store. [`open`] mounts one: it reads the newest superblock, the delta log, the
//! collections and the directory of the space map, and replays the journal. Each of these is bounded.

use crate::StoreConfig;
use crate::coll::Coll;
use crate::db;
use crate::device::{DB_BASE, Dev, DeviceError, IoBatch, IoStep, Lane, ReadDevice, UNIT_BYTES};
use crate::journal::{JournalError, encode_record};
use crate::keys;
use crate::nodes::Nodes;
use crate::overwrites::Overwrites;
use crate::reader::Reader;
use crate::refs::Refs;
use crate::space::Space;
use crate::space_map::Layout;
use crate::state::{Bases, Ring, State};
use crate::stretches::Stretches;
use crate::superblock::{ParseError, Superblock};
use crate::tree::{PageCache, Tree, TreeError};
use crate::walk::{Scope, Walk};
use bytes::Bytes;
use denc::DencError;
use levels::{StorageLevel, Unsupported};
use objstore::StoreError;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use thiserror::Error;
use types::Fsid;

/// Smallest data device.
pub const DATA_BYTES_MIN: u64 = 4 << 20;
/// Smallest journal.
pub const JOURNAL_BYTES_MIN: u64 = 1 << 20;

/// Why a store cannot be opened.
#[derive(Debug, Error)]
pub enum OpenError {
    /// The device failed.
    #[error(transparent)]
    Device(#[from] DeviceError),
    /// A later release has raised the store's format level.
    #[error("the store is newer than this program")]
    Newer(#[source] Unsupported),
    /// Neither superblock is whole: this is no store.
    #[error("no whole superblock")]
    Superblock(#[source] DencError),
    /// A device is smaller than the store on it.
    #[error("{dev:?} device has {have} bytes, the store needs {need}")]
    TooSmall {
        dev: Dev,
        /// Its size.
        have: u64,
        /// The size that the store needs.
        need: u64,
    },
    /// The index is damaged.
    #[error(transparent)]
    Index(#[from] TreeError),
    /// The index contradicts itself.
    #[error("index: {what} (unit {unit})")]
    Inconsistent { what: &'static str, unit: u64 },
    /// The journal is damaged.
    #[error(transparent)]
    Journal(#[from] JournalError),
    /// The journal is not the one that this store has written.
    #[error("the journal was wiped or is another store's: acknowledged writes may be missing")]
    LostJournal,
    /// The store has had a db device of so many bytes.
    #[error("block.db is missing; if it is lost, link a blank device of at least {0} bytes in its place")]
    LostDb(u64),
    /// The db device has somebody's data.
    #[error("block.db is neither blank nor this store's")]
    ForeignDb,
    /// The index could not be read, or the journal's transactions not be applied.
    #[error(transparent)]
    Store(StoreError),
}

/// What a mount believes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    Normal,
    /// Space and references are counted anew, and a damaged journal ends at the damage.
    Repair,
}

/// The writes that make an empty store on devices of these sizes. They must run in order, before [`open`].
/// The store is at the first format level, because its cluster's level is not known yet.
///
/// Its records are numbered from 1. On real devices, use [`mkfs_with_sequence`].
///
/// # Panics
/// When a device is smaller than [`DATA_BYTES_MIN`] or [`JOURNAL_BYTES_MIN`].
pub fn mkfs(uuid: Fsid, data_bytes: u64, journal_bytes: u64) -> IoBatch {
    mkfs_with_sequence(uuid, data_bytes, journal_bytes, 1)
}

/// As [`mkfs`], with records that are numbered from `first_seq`. If that is random, neither an earlier
/// store's records nor a client's payloads pass for them. It must leave room: below 2^63.
pub fn mkfs_with_sequence(uuid: Fsid, data_bytes: u64, journal_bytes: u64, first_seq: u64) -> IoBatch {
    assert!(data_bytes >= DATA_BYTES_MIN && journal_bytes >= JOURNAL_BYTES_MIN, "devices are too small");
    let journal_bytes = journal_bytes - journal_bytes % UNIT_BYTES;
    let superblock = Superblock {
        level: StorageLevel::V1,
        uuid,
        generation: 0,
        data_units: data_bytes / UNIT_BYTES,
        journal_bytes,
        journal_pos: 0,
        journal_seq: first_seq,
        next_object_id: 1,
        omap_bytes: 0,
        index_units: 0,
        root: None,
        mirror_units: 0,
        space_map: None,
        db: None,
    };

    // Behind sequence 1, a mount takes a blank journal for a wiped one.
    let first_unit = match first_seq {
        1 => vec![0; UNIT_BYTES as usize],
        _ => encode_record(superblock.level, uuid, first_seq - 1, Vec::new()).0.concat(),
    };

    let write = |dev, off, b: &Bytes| IoStep::Write { dev, off, bufs: vec![b.clone()], read_soon: false };
    IoBatch {
        replaced: Vec::new(),
        id: 0,
        lane: Lane::Commit,
        steps: vec![
            write(Dev::Journal, 0, &first_unit.into()),
            IoStep::Sync { dev: Dev::Journal },
            write(Dev::Data, 0, &vec![0; 4 * UNIT_BYTES as usize].into()),
            IoStep::Sync { dev: Dev::Data },
            write(Dev::Data, 0, &superblock.to_unit()),
            IoStep::Sync { dev: Dev::Data },
        ],
    }
}

/// Mounts: everything written so far must have been synced by the caller.
pub fn open(dev: Box<dyn ReadDevice>, config: StoreConfig, mode: Mode) -> Result<State, OpenError> {
    let mut state = open_checkpoint(dev, config, mode)?;
    if state.config.recount {
        assert_eq!(state.check_checkpoint(&mut |_| {})?, [], "the checkpoint contradicts its index");
    }

    if mode == Mode::Repair {
        state.check_pages(&mut |_| {})?;
        for key in state.stray_deltas()? {
            state.tree.deltas.end(&key);
        }
    }

    state.replay_journal(mode)?;
    state.want_checkpoint |= state.level >= StorageLevel::V2 && !state.space.is_stored();
    if state.db.as_ref().is_some_and(|db| db.rebuilt) {
        // It may be a blank one: this fills it again. Its lost space map is the one repair that is reported.
        state.tree.cache.is_filling_db = true;
        state.tree.cache.repaired = 0;
        state.start_index_scrub();
        state.want_checkpoint = true;
    }

    state.want_checkpoint |= state.db_growth().is_some();
    state.grow_device(state.io.dev.size(Dev::Data));
    state.io.blocking_reads = 0;
    Ok(state)
}

/// The state of the newest checkpoint, without the journal.
pub fn open_checkpoint(
    dev: Box<dyn ReadDevice>,
    config: StoreConfig,
    mode: Mode,
) -> Result<State, OpenError> {
    let (superblock, durable_level) = newest_superblock(&*dev)?;
    for (d, need) in
        [(Dev::Data, superblock.data_units * UNIT_BYTES), (Dev::Journal, superblock.journal_bytes)]
    {
        let have = dev.size(d);
        if have < need {
            return Err(OpenError::TooSmall { dev: d, have, need });
        }
    }

    db::check(&*dev, &superblock)?;
    let mut io = Reader::new(dev);
    let mut tree = Tree::open(&mut io, superblock.root.clone(), PageCache::new(config.page_cache_bytes))?;

    let format = |source| TreeError::Format { unit: 0, source };
    let mut layout_at = |key: Bytes| -> Result<Layout, TreeError> {
        let layout = tree.get(&mut io, &key)?.map(|value| denc::from_bytes_exact(&value));
        Ok(layout.transpose().map_err(format)?.unwrap_or_default())
    };
    let layout = layout_at(keys::layout())?;
    let db_layout = layout_at(keys::db_layout())?;

    let mut stored = |base, units, layout: &Layout, at| {
        let space =
            (mode == Mode::Normal).then(|| Space::from_stored(&mut io, base, units, layout.clone(), at));
        space.flatten().filter(|space| space.damaged == 0)
    };

    let space = superblock.space_map.and_then(|at| stored(0, superblock.data_units, &layout, at));
    let mut db = superblock.db.and_then(|db| stored(DB_BASE, db.units, &db_layout, db.space_map));
    let mut walk =
        |scope| Walk::run(&mut io, &mut tree, &superblock, [&layout, &db_layout], scope, &mut |_| {});

    if superblock.db.is_some() && db.is_none() {
        let mut rebuilt = Space::from_walk(walk(Scope::Pages)?.db_used, db_layout.clone(), DB_BASE);
        rebuilt.rebuilt = true;
        db = Some(rebuilt);
    }

    let mut index_units = superblock.index_units;
    let mut mirror_units = superblock.mirror_units;
    let (mut space, refs, walked_shared) = match space {
        Some(space) => (space, Refs::stored(), None),
        None => {
            let walk = walk(Scope::Extents)?;
            (index_units, mirror_units) = (walk.index_units, walk.mirror_units);
            let mut space = Space::from_walk(walk.used, layout, 0);
            space.rebuilt = superblock.space_map.is_some();
            (space, walk.refs, Some(walk.shared_units))
        }
    };
    space.is_rotational = config.is_rotational;

    let Superblock { uuid, journal_bytes, journal_pos, journal_seq, .. } = superblock;
    let mut state = State {
        io,
        space,
        db,
        is_db_unsynced: false,
        tree,
        refs,
        colls: BTreeMap::new(),
        colls_written: BTreeMap::new(),
        names: BTreeMap::new(),
        nodes: Nodes::new(),
        next_object_id: superblock.next_object_id,
        overwrites: Overwrites::default(),
        tidy: Stretches::default(),
        has_kept_homes: false,
        cur: superblock.generation + 1,
        installed: superblock.generation,
        dirty_objects: Vec::new(),
        dirty_names: Vec::new(),
        killed: Vec::new(),
        dirty_cost: 0,
        dirty_keys: 0,
        grown_bytes: 0,
        frozen_need: 0,
        deferred_units: 0,
        data_units: 0,
        shared_units: walked_shared.unwrap_or(0),
        omap_bytes: superblock.omap_bytes,
        index_units,
        mirror_units,
        bases: Bases::Off,
        keep_intact: BTreeSet::new(),
        unwritten: BTreeMap::new(),
        slots: 0,
        cached_blobs: 0,
        saved_units: 0,
        compression: Default::default(),
        compression_jobs: Default::default(),
        compression_counters: Default::default(),
        decompressed: VecDeque::new(),
        waste: Default::default(),
        ring: Ring { size: journal_bytes, pos: journal_pos, seq: journal_seq, head: 0, tail: 0 },
        waiting: VecDeque::new(),
        waiting_bytes: 0,
        commit: None,
        durable_seq: journal_seq.saturating_sub(1),
        commits: VecDeque::new(),
        checkpoint: None,
        retired: Default::default(),
        committed_since_retire: 0,
        background: None,
        want_checkpoint: false,
        hold_journal: false,
        grow_to: None,
        index_scrub: None,
        next_id: 1,
        failed: None,
        level: superblock.level,
        durable_level,
        raising: None,
        superblock,
        uuid,
        config,
    };

    for (key, value) in state.tree.scan(&mut state.io, &[keys::COLL], &[keys::COLL + 1], usize::MAX)? {
        let id = keys::parse_coll(&key).ok_or(OpenError::Inconsistent { what: "collection key", unit: 0 })?;
        let (coll, has_usage) = Coll::parse(id, &value).map_err(format)?;
        state.colls.insert(id, coll);
        state.colls_written.insert(id, Bytes::copy_from_slice(&value));
        if !has_usage {
            state.coll_mut(id).usage =
                state.count_usage(id, Some(BTreeSet::new())).map_err(OpenError::Store)?;
        }
    }

    state.data_units = state.colls.values().map(|c| c.usage.units).sum::<i64>() as u64;
    state.saved_units = state.colls.values().map(|c| c.usage.blobs.saved_units()).sum();
    let stored_shared = state.colls.values().map(|c| c.usage.shared).sum::<i64>() as u64;
    state.shared_units = walked_shared.unwrap_or(stored_shared);
    Ok(state)
}

impl State {
    /// The data device has `bytes` now.
    pub fn grow_device(&mut self, bytes: u64) {
        if bytes / UNIT_BYTES > self.space.units() {
            (self.grow_to, self.want_checkpoint) = (Some(bytes / UNIT_BYTES), true);
        }
    }
}

/// The newest whole superblock, and the lowest level of a whole one: a crash may have cut a raise short.
fn newest_superblock(dev: &dyn ReadDevice) -> Result<(Superblock, StorageLevel), OpenError> {
    let mut whole = Vec::new();
    let mut why = None;
    let mut unreadable = None;
    for unit in 0..4 {
        let Ok(bytes) =
            dev.read_at(Dev::Data, unit * UNIT_BYTES, UNIT_BYTES as usize).map_err(|e| unreadable = Some(e))
        else {
            continue;
        };

        match Superblock::parse(&bytes) {
            Ok(s) if s.unit() != unit % 2 || s.data_units < DATA_BYTES_MIN / UNIT_BYTES => {
                why = Some(DencError::Invalid { what: "superblock's own unit", value: s.generation });
            }
            Ok(s) if s.journal_pos >= s.journal_bytes.max(1) && s.journal_pos != s.journal_bytes => {
                why = Some(DencError::Invalid { what: "journal position", value: s.journal_pos });
            }
            Ok(s) => whole.push(s),
            Err(ParseError::Newer(e)) => return Err(OpenError::Newer(e)),
            Err(ParseError::Broken(e)) => why = why.or(Some(e)),
        }
    }

    // Without copies, the one that cannot be read may be the newest.
    if let Some(e) = unreadable.filter(|_| whole.iter().all(|s| s.space_map.is_none())) {
        return Err(e.into());
    }

    let lowest = whole.iter().map(|s| s.level).min();
    match (whole.into_iter().max_by_key(|s| s.generation).zip(lowest), why) {
        (Some(found), _) => Ok(found),
        (None, why) => {
            Err(OpenError::Superblock(why.unwrap_or(DencError::Invalid { what: "superblock", value: 0 })))
        }
    }
}
