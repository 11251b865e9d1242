//! [`Store`] and the state of its parts. Each part's behaviour is in the file that its comment names.

use crate::cache::Cache;
use crate::config::Config;
use crate::damage::{Damage, DamageKind, DamageTable};
use crate::directory::Name;
use crate::io::{Io, LogId};
use crate::log::{Log, Reader};
use crate::output::{Failure, Output, ProbeResult, Seq, Wait};
use crate::tables::Tables;
use bytes::Bytes;
use fs_types::stored::{PurgeAction, PurgeItem};
use fs_types::{DirFrag, Frag, Ino, Layout};
use rados_core::Object;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use types::{Errno, IntervalSet, PoolId, SnapContext, SnapId, Utime};

/// The namespace of one file system: what is cached of it, its journal and its tables.
///
/// Its owner passes on each [`Output`] of [`Store::poll`], brings back answers, calls [`Store::tick`] ten
/// times a second, and [`Store::step`] after each batch of events.
pub struct Store {
    pub(crate) config: Config,
    pub(crate) now: Utime,
    pub(crate) phase: Phase,
    pub(crate) io: Io,
    pub(crate) cache: Cache,
    /// Bytes that the owner holds for cached inodes.
    pub(crate) extra_bytes: u64,
    pub(crate) tables: Tables,
    pub(crate) damage: DamageTable,
    pub(crate) journal: Journal,
    pub(crate) replay: Replay,
    pub(crate) checkpoint: Checkpoint,
    pub(crate) loads: Loads,
    pub(crate) searches: Searches,
    pub(crate) splits: Splits,
    pub(crate) jobs: Jobs,
    pub(crate) purge: Purge,
    pub(crate) scrub: Scrub,
    /// When the work that is done every few seconds was last done.
    pub(crate) last_periodic: Utime,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// The first objects of a new file system are being written.
    Creating,
    /// Tables and journal are being read.
    Replaying,
    /// A follower has reached the journal's end, and will poll again.
    Following,
    /// The journal is replayed, and the end of the purge queue is being looked for.
    OpeningPurgeQueue,
    /// The directories that are always cached are being loaded.
    OpeningDirectories,
    Active,
    Failed,
}

/// A run of events that begins with a subtree map. A replay can start at any.
pub(crate) struct Segment {
    pub seq: Seq,
    pub pos: u64,
    pub events: u64,
}

/// `journal.rs`.
pub(crate) struct Journal {
    pub log: Log,
    pub segments: VecDeque<Segment>,
    /// Where each event ends that is not durable.
    pub undurable: VecDeque<(u64, Seq)>,
    /// The owner may have seen it congested.
    pub was_congested: bool,
}

/// `open.rs` and `replay.rs`.
#[derive(Default)]
pub(crate) struct Replay {
    /// Another daemon writes the journal.
    pub following: bool,
    /// The present pass over the journal began after that daemon was fenced.
    pub last_pass: bool,
    /// The tables have been asked for.
    pub started: bool,
    /// Reads of tables and base inodes in flight.
    pub reads: usize,
    pub reader: Reader,
    pub events: u64,
    /// Prepared changes of the table of snapshots that an event has used, and that are not acknowledged.
    pub agreed: BTreeSet<u64>,
    /// Inodes that lost a name which snapshots see.
    pub left_behind: BTreeMap<Ino, OldName>,
    /// Numbers under which a dead client of stock's MDS may have written objects.
    pub delegated: IntervalSet,
    /// An event did not fit the table of snapshots. A later copy of the tables clears this.
    pub snap_table_failure: Option<Failure>,
    /// The objects of the tables that a copy has corrected.
    pub stale_tables: BTreeSet<&'static str>,
    /// Those that may not have reached the purge queue.
    pub lost_creates: Vec<LostCreates>,
}

/// `lost_creates.rs`: the unused numbers of a closed session, and where its client may have written them.
#[derive(Default)]
pub(crate) struct LostCreates {
    pub numbers: IntervalSet,
    pub locations: Vec<Bytes>,
}

/// A replayed name that only snapshots see.
pub(crate) struct OldName {
    pub first: SnapId,
    pub last: SnapId,
    /// It holds a version of its own. A follower may have dropped that from its cache since.
    pub has_version: bool,
}

/// The writes of one inode's backtraces that have no answer.
pub(crate) struct BacktraceWrites {
    pub count: usize,
    pub since: Utime,
}

/// `checkpoint.rs` and `backtraces.rs`.
#[derive(Default)]
pub(crate) struct Checkpoint {
    /// The segment that becomes the oldest, while what lies before it is being stored.
    pub boundary: Option<Seq>,
    /// Writes in flight, without those of backtraces.
    pub writes: usize,
    /// The names in those writes.
    pub names: usize,
    /// The segment up to which the owner wants the journal trimmed.
    pub wanted: Option<Seq>,
    pub backtraces: BTreeMap<Ino, BacktraceWrites>,
    /// Those for which no checkpoint waits any more.
    pub overdue_backtraces: BTreeMap<Ino, BacktraceWrites>,
    /// Inodes whose backtraces the OSDs refused. They stay dirty, and are written again every few seconds.
    pub refused_backtraces: BTreeSet<Ino>,
}

/// What a load reads of a fragment, beside its header.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Scope {
    Header,
    /// The present version of one name, with its hash.
    Name(u32, Name),
    Whole,
}

pub(crate) struct Load {
    pub at: DirFrag,
    pub scope: Scope,
    /// A header with a lower version has gone back.
    pub min_version: u64,
    pub header: Bytes,
    /// Keys and values of the pages so far. They enter the cache together.
    pub values: Vec<(Bytes, Bytes)>,
}

/// `load.rs`.
#[derive(Default)]
pub(crate) struct Loads {
    pub last_wait: u64,
    pub running: BTreeMap<Wait, Load>,
    pub index: BTreeMap<(DirFrag, Scope), Wait>,
    /// Bytes that the loads of whole fragments will add to the cache.
    pub expected_bytes: BTreeMap<Wait, u64>,
    /// Fragments whose object cannot be read.
    pub damaged: BTreeSet<DirFrag>,
    /// Those of them whose object has gone back to an older version.
    pub outdated: BTreeSet<DirFrag>,
}

/// The search for an inode by its number.
pub(crate) struct Search {
    pub wait: Wait,
    /// The pools that may have its backtrace; the last is tried first.
    pub pools: Vec<PoolId>,
    /// How often a backtrace has been read.
    pub reads: u8,
    /// The directory and name that the last backtrace gave.
    pub parent_and_name: Option<(Ino, Bytes)>,
}

/// `locate.rs`.
#[derive(Default)]
pub(crate) struct Searches {
    pub running: BTreeMap<Ino, Search>,
    /// Those that wait for their turn to read a backtrace.
    pub queue: VecDeque<Ino>,
    pub reads: usize,
    /// Those that wait for a load, or for the search for their directory.
    pub blocked: BTreeMap<Wait, Vec<Ino>>,
    /// The numbers that were not found since the last tick.
    pub missing: BTreeSet<Ino>,
}

/// A split or merge whose end is not journaled.
pub(crate) struct Refragment {
    pub bits: i32,
    pub segment: Seq,
    /// The fragments whose objects are to go.
    pub old_frags: Vec<Frag>,
    /// Until it is committed: the headers of those, for a rollback.
    pub rollback: Option<Bytes>,
    pub removals: usize,
}

/// `split.rs`.
#[derive(Default)]
pub(crate) struct Splits {
    pub wanted: BTreeSet<DirFrag>,
    pub unfinished: BTreeMap<DirFrag, Refragment>,
}

/// `probe.rs`.
pub(crate) struct Probe {
    /// The snapshot that is being read, or the head.
    pub snap: SnapId,
    /// What it and the earlier passes have found.
    pub versions: BTreeMap<SnapId, ProbeResult>,
    /// The indexes from the first to the last object with a write that the inode does not record.
    pub written: Option<Range<u64>>,
}

pub(crate) enum JobKind {
    Cut {
        truncate_seq: u32,
        size: u64,
    },
    Probe(Probe),
    /// The item at `pos` of the purge queue.
    Purge {
        pos: u64,
        item: Box<PurgeItem>,
    },
}

/// One operation on each of an inode's objects, a few at a time. It may run any number of times.
pub(crate) struct Job {
    pub kind: JobKind,
    pub ino: Ino,
    pub layout: Layout,
    pub snap_context: SnapContext,
    /// The event that must be durable first.
    pub after: Seq,
    /// The indexes of its data's objects.
    pub objects: Range<u64>,
    /// Further objects, in their pools' default namespaces.
    pub others: Vec<(PoolId, u64)>,
    /// The requests that this run has sent.
    pub sent: u64,
    pub in_flight: usize,
    /// An OSD refused one of them, which ends this run.
    pub is_refused: bool,
}

/// `files.rs`.
#[derive(Default)]
pub(crate) struct Jobs {
    pub last_id: u64,
    pub running: BTreeMap<u64, Job>,
    /// Those whose last answer has come.
    pub finished: Vec<u64>,
    /// Those that were refused, and wait for their next run.
    pub refused: Vec<Job>,
    /// Unfinished truncations, each with the segment that notes its start.
    pub truncations: BTreeMap<Ino, Seq>,
    /// The files that are probed when their truncation has ended.
    pub deferred_probes: BTreeSet<Ino>,
}

/// `purge.rs`.
pub(crate) struct Purge {
    pub log: Log,
    pub reader: Reader,
    /// Items that are not durable, each with where it ends.
    pub queued: VecDeque<(u64, Ino, PurgeAction)>,
    /// Inodes whose item is durable, or that need none. The journal is still to learn of it.
    pub accepted: Vec<(Ino, PurgeAction)>,
    /// Files whose data is queued, and whose size is not 0 yet.
    pub emptying: BTreeSet<Ino>,
    /// The positions of the items whose objects are being removed.
    pub running: BTreeSet<u64>,
    /// Refused items whose copies at the queue's tail are not durable: the copy's end, and the old position.
    pub requeued: VecDeque<(u64, u64)>,
    /// Where the items of lost creates end. The journal is not trimmed until they are durable.
    pub lost_creates_end: Option<u64>,
    pub in_flight: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum WalkKind {
    Scrub {
        recursive: bool,
        repair: bool,
    },
    /// Reports the strays.
    Strays,
    /// Only loads, which checks each inode's number.
    Numbers,
    /// Drops the old names of removed snapshots, in directories that changed since this time.
    Sweep {
        since: Utime,
    },
}

/// A walk over directories, a fragment at a time.
pub(crate) struct Walk {
    pub kind: WalkKind,
    /// Pinned directories, each with the hash at which it goes on. The last comes first.
    pub stack: Vec<(Ino, u32)>,
}

/// `scrub.rs`.
#[derive(Default)]
pub(crate) struct Scrub {
    pub walks: Vec<Walk>,
    /// Another scan of the strays follows the one that runs.
    pub rescans_strays: bool,
    /// The table of inode numbers is in doubt, so all directories are to be loaded.
    pub wants_number_check: bool,
    /// Pinned inodes whose backtraces are to be read, and whether a wrong one is to be repaired.
    pub backtraces: VecDeque<(Ino, bool)>,
    /// Those that are being read, each also with the version of its backtrace.
    pub reading: BTreeMap<Ino, (u64, bool)>,
    pub inodes_checked: u64,
}

impl Store {
    pub(crate) fn new(mut config: Config, phase: Phase, io: Io) -> Store {
        config.limits = config.limits.at_least_one();
        let pool = config.metadata_pool;
        let purge_queue = Log::new(LogId::PurgeQueue, Ino::PURGE_QUEUE, pool);
        Store {
            config,
            now: Utime::ZERO,
            phase,
            io,
            cache: Cache::default(),
            extra_bytes: 0,
            tables: Tables::default(),
            damage: DamageTable::default(),
            journal: Journal {
                log: Log::new(LogId::Journal, Ino::JOURNAL, pool),
                segments: VecDeque::new(),
                undurable: VecDeque::new(),
                was_congested: false,
            },
            replay: Replay::default(),
            checkpoint: Checkpoint::default(),
            loads: Loads::default(),
            searches: Searches::default(),
            splits: Splits::default(),
            jobs: Jobs::default(),
            purge: Purge {
                reader: Reader::at(purge_queue.write_pos),
                log: purge_queue,
                queued: VecDeque::new(),
                accepted: Vec::new(),
                emptying: BTreeSet::new(),
                running: BTreeSet::new(),
                requeued: VecDeque::new(),
                lost_creates_end: None,
                in_flight: 0,
            },
            scrub: Scrub::default(),
            last_periodic: Utime::ZERO,
        }
    }

    pub(crate) fn output(&mut self, output: Output) {
        self.io.outputs.push_back(output);
    }

    pub(crate) fn metadata_object(&self, name: impl Into<Bytes>) -> Object {
        Object::new(self.config.metadata_pool, name)
    }

    /// The data pool that has a backtrace of every file.
    pub(crate) fn default_pool(&self) -> PoolId {
        self.config.data_pools.first().copied().unwrap_or(self.config.metadata_pool)
    }

    pub(crate) fn new_wait(&mut self) -> Wait {
        self.loads.last_wait += 1;
        Wait(self.loads.last_wait)
    }

    /// Enters damage into the table; `name` is empty unless it is that of a dentry.
    pub(crate) fn report(&mut self, kind: DamageKind, at: DirFrag, name: &[u8]) {
        self.add_damage(kind, at, name, None);
    }

    /// Notes that an OSD refused a request for an inode. Any user can cause that with a layout, and every
    /// successor would meet it again, so the store goes on with other inodes.
    pub(crate) fn report_refusal(&mut self, kind: DamageKind, ino: Ino, errno: Errno) {
        self.add_damage(kind, DirFrag { ino, frag: Frag::ROOT }, b"", Some(errno));
    }

    fn add_damage(&mut self, kind: DamageKind, at: DirFrag, name: &[u8], errno: Option<Errno>) {
        let DirFrag { ino, frag } = at;
        let mut path = self.cache.path(at.ino);
        if !name.is_empty() || ino == Ino::ROOT {
            path.extend(b"/".iter().chain(name));
        }

        if let Some(damage) =
            self.damage.add(Damage { id: 0, kind, ino, frag, name: name.into(), path, errno })
        {
            self.output(Output::Damage(damage));
        }
    }
}
