//! [`DiskStore`]: the store for the OSD program.

use crate::compressors::Compressors;
use crate::device::{FileDevice, create_file, sync_dir};
use crate::error::{DiskError, io_error};
use crate::free_clock::FreeClock;
use crate::lane::{Ended, Ending, Lane};
use crate::pace::Pace;
use crate::reader::Reader;
use crate::trim_clock::TrimClock;
use crate::watch::IoWatch;
use crate::writer::{WriteOptions, Writer};
use bytes::Bytes;
use levels::StorageLevel;
use objstore::{
    CollId, CommitToken, CompressionPolicy, DeviceTimes, ExtentRead, ExtentReadDone, Fetch, ObjectStat,
    ObjectStore, OmapEntry, PoolUsage, StoreError, StoreStatfs, Transaction,
};
use std::any::Any;
use std::collections::BTreeMap;
use std::io::{self, Read};
use std::ops::Range;
use std::os::fd::BorrowedFd;
use std::os::unix::fs::{FileTypeExt, symlink};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use store_core::{
    DATA_BYTES_MIN, Dev, Fault, IoBatch, IoDone, JOURNAL_BYTES_MIN, OpenError, Progress, ReadDevice, Store,
    StoreConfig, StoreCounters,
};
use types::{Fsid, HObject, PoolId};

pub use crate::lane::WakeHook;

const DB: &str = "block.db";

/// Where a store is and what it may take.
#[derive(Debug, Clone)]
pub struct DiskOptions {
    /// The OSD's folder (`osd_data`): holds `block`, `journal`, and maybe `block.db`.
    pub dir: PathBuf,
    /// mkfs: file or block device for data that `block` shall link to; `None` makes a file `block`.
    pub data: Option<PathBuf>,
    /// mkfs: file or block device for the journal that `journal` shall link to (`osd_journal`); `None` makes
    /// a file.
    pub journal: Option<PathBuf>,
    /// mkfs: file or block device for the index that `block.db` shall link to, and the size of a file that
    /// is made (`bluestore_block_db_path`, `bluestore_block_db_size`).
    pub db: Option<(PathBuf, u64)>,
    /// mkfs: size of a data file that is made (`bluestore_block_size`).
    pub data_bytes: u64,
    /// mkfs: size of a journal file that is made (`osd_journal_size`).
    pub journal_bytes: u64,
    /// Each write of the journal is held up for so long (tests).
    pub inject_delay: Duration,
    /// Write the journal past the page cache (`journal_dio`).
    pub direct_journal: bool,
    /// Give freed space back to the file system or the disk (`bdev_enable_discard`).
    pub discard: bool,
    /// Space is given back when it has been free for one to two of these; later while much is written.
    pub trim_interval: Duration,
    /// Use io_uring where the kernel allows it (`bdev_ioring`).
    pub io_uring: bool,
    /// The data device is a hard disk.
    pub is_rotational: bool,
    /// Bounds.
    pub config: StoreConfig,
}

impl DiskOptions {
    /// A store in a folder with the usual sizes: a sparse data file of 10 GiB, a journal of 256 MiB.
    pub fn new(dir: impl Into<PathBuf>) -> Self {
        DiskOptions {
            dir: dir.into(),
            data: None,
            journal: None,
            db: None,
            data_bytes: 10 << 30,
            journal_bytes: 256 << 20,
            inject_delay: Duration::ZERO,
            direct_journal: true,
            discard: true,
            trim_interval: Duration::from_secs(15),
            io_uring: true,
            is_rotational: false,
            config: StoreConfig::default(),
        }
    }

    fn block(&self) -> PathBuf {
        self.dir.join("block")
    }

    fn journal(&self) -> PathBuf {
        self.dir.join("journal")
    }

    /// A link that leads nowhere counts, and fails the mount.
    fn db(&self) -> Option<PathBuf> {
        Some(self.dir.join(DB)).filter(|db| db.symlink_metadata().is_ok())
    }

    fn store_config(&self, is_rotational: bool) -> StoreConfig {
        if is_rotational { self.config.clone().on_hard_disk() } else { self.config.clone() }
    }

    fn open_devices(&self) -> Result<FileDevice, DiskError> {
        FileDevice::open(&self.block(), &self.journal(), self.db().as_deref())
    }
}

/// True when a path leads to a block device.
pub fn is_device(path: &Path) -> bool {
    path.metadata().is_ok_and(|m| m.file_type().is_block_device())
}

/// Refuses a device whose first MiB is not all zero. It may be another OSD's journal, or a file system.
fn check_blank(path: &Path) -> Result<(), DiskError> {
    let mut head = Vec::new();
    match std::fs::File::open(path).and_then(|f| f.take(1 << 20).read_to_end(&mut head)) {
        // A link to a device that is missing must not become a file in /dev.
        Err(e) if e.kind() != io::ErrorKind::NotFound || path.is_symlink() => Err(io_error("read", path)(e)),
        _ if head.iter().any(|b| *b != 0) => Err(DiskError::NotBlank(path.into())),
        _ => Ok(()),
    }
}

/// The sequence of a new store's first journal record.
fn random_sequence() -> u64 {
    let random = getrandom::u64().expect("the system has random numbers");
    (random >> 1).max(1)
}

/// A mounted store with its threads. Queue, then [`DiskStore::kick`] and [`DiskStore::end_turn`]; when the
/// wake hook was called, [`DiskStore::poll_commits`].
pub struct DiskStore {
    store: Store,
    commit: Lane,
    background: Lane,
    reader: Reader,
    compressors: Compressors,
    ended: Arc<Ended>,
    wake: WakeHook,
    dev: FileDevice,
    pace: Pace,
    times: DeviceTimes,
    /// A record that is to be written by [`DiskStore::end_turn`].
    due: Option<IoBatch>,
    free_clock: FreeClock,
    /// For [`DiskStore::end_turn`].
    writer: Writer,
    /// For [`DiskStore::take_fetched`].
    fetched: Vec<CollId>,
    discard: bool,
    is_rotational: bool,
    /// Shared with the writers.
    inject_delay_ns: Arc<AtomicU64>,
    trim_clock: TrimClock,
    /// When [`Store::tick`] is due, which counts seconds.
    next_second: Instant,
    logged_retries: u64,
}

impl DiskStore {
    /// True when the folder has a store's files.
    pub fn exists(dir: &Path) -> bool {
        dir.join("block").symlink_metadata().is_ok()
    }

    /// Makes an empty store. Files that are made are durable, with their folder entries, when this returns.
    pub fn mkfs(opts: &DiskOptions, uuid: Fsid) -> Result<(), DiskError> {
        let block = opts.block();
        let journal = opts.journal();

        // A deployer may have linked devices already.
        if DiskStore::exists(&opts.dir) && !is_device(&block) {
            return Err(DiskError::Exists(block));
        }

        check_blank(opts.data.as_ref().unwrap_or(&block))?;
        check_blank(opts.journal.as_ref().unwrap_or(&journal))?;
        opts.db.as_ref().map(|(db, _)| db.clone()).or(opts.db()).as_deref().map_or(Ok(()), check_blank)?;
        std::fs::create_dir_all(&opts.dir).map_err(io_error("create", &opts.dir))?;
        create_or_link(&journal, opts.journal.as_deref(), opts.journal_bytes, true)?;
        create_or_link(&block, opts.data.as_deref(), opts.data_bytes, false)?;

        if let Some((db, bytes)) = &opts.db {
            create_or_link(&opts.dir.join(DB), Some(db), *bytes, false)?;
        }

        let dev = opts.open_devices()?;
        let db = opts.db();
        let data_bytes = dev.size(Dev::Data);
        let journal_bytes = dev.size(Dev::Journal);
        let sizes = [(&block, data_bytes, DATA_BYTES_MIN), (&journal, journal_bytes, JOURNAL_BYTES_MIN)];
        for (path, have, need) in
            sizes.into_iter().chain(db.iter().map(|db| (db, dev.size(Dev::Db), DATA_BYTES_MIN)))
        {
            if have < need {
                return Err(DiskError::TooSmall { path: path.clone(), have, need });
            }
        }

        let mut writer =
            Writer::open(&block, &journal, WriteOptions::default()).map_err(io_error("open", &block))?;
        let batch = store_core::mkfs_with_sequence(uuid, data_bytes, journal_bytes, random_sequence());
        writer.run(&batch).map_err(io::Error::other).map_err(io_error("mkfs", &block))?;
        sync_dir(&opts.dir).map_err(io_error("sync", &opts.dir))?;
        let parent = opts.dir.parent().filter(|p| !p.as_os_str().is_empty()).unwrap_or(Path::new("."));
        sync_dir(parent).map_err(io_error("sync", parent))
    }

    /// Mounts the store of the folder and starts its threads. `wake` is called from them.
    pub fn open(opts: &DiskOptions, wake: WakeHook) -> Result<DiskStore, DiskError> {
        DiskStore::mount(opts, wake, Store::open)
    }

    /// The same for a store that [`DiskStore::fsck`] has faults of: see [`Store::open_to_repair`].
    pub fn open_to_repair(opts: &DiskOptions, wake: WakeHook) -> Result<DiskStore, DiskError> {
        DiskStore::mount(opts, wake, Store::open_to_repair)
    }

    fn mount(
        opts: &DiskOptions,
        wake: WakeHook,
        open: fn(Box<dyn ReadDevice>, StoreConfig) -> Result<Store, OpenError>,
    ) -> Result<DiskStore, DiskError> {
        let block = opts.block();
        let journal = opts.journal();
        let dev = opts.open_devices()?;

        // After a crash of the process alone, records may be in the system's cache only.
        dev.sync_all().map_err(io_error("sync", &block))?;

        // After a failed sync, that cache keeps bytes that the device lacks, and no later sync says so.
        dev.uncache_superblocks();
        dev.uncache_journal();

        let store = open(Box::new(dev.clone()), opts.store_config(opts.is_rotational))
            .map_err(|source| DiskError::Open { path: opts.dir.clone(), source })?;
        dev.uncache_journal();

        let ended = Arc::new(Ended::new(wake.clone()));
        let inject_delay_ns = Arc::new(AtomicU64::new(nanos(opts.inject_delay)));
        let writer = |io_uring| {
            let options = WriteOptions {
                direct: opts.direct_journal,
                io_uring,
                is_rotational: opts.is_rotational,
                inject_delay_ns: inject_delay_ns.clone(),
                watch: dev.watch().clone(),
                db: opts.db(),
                exclusive: dev.exclusive_data().map_err(io_error("open", &block))?,
            };
            Writer::open(&block, &journal, options).map_err(io_error("open", &block))
        };

        let lane = |name: &str| {
            Lane::start(name, writer(opts.io_uring)?, ended.clone()).map_err(io_error("thread", &block))
        };
        Ok(DiskStore {
            store,
            commit: lane("store-journal")?,
            background: lane("store-ckpt")?,
            reader: Reader::open(&block, opts.db().as_deref(), opts.io_uring, ended.clone(), dev.watch())
                .map_err(io_error("open", &block))?,
            writer: writer(false)?,
            compressors: Compressors::new(ended.clone()),
            inject_delay_ns,
            ended,
            wake,
            dev,
            pace: Pace::default(),
            times: DeviceTimes::default(),
            due: None,
            free_clock: FreeClock::default(),
            fetched: Vec::new(),
            discard: opts.discard,
            is_rotational: opts.is_rotational,
            trim_clock: TrimClock::new(opts.trim_interval, Instant::now()),
            next_second: Instant::now(),
            logged_retries: 0,
        })
    }

    /// Takes the options that may change while the store is mounted: `config`, `discard` and `inject_delay`.
    pub fn reconfigure(&mut self, opts: &DiskOptions) {
        self.inject_delay_ns.store(nanos(opts.inject_delay), Ordering::Relaxed);
        self.discard = opts.discard;
        self.store.set_config(opts.store_config(self.is_rotational));
    }

    /// The store of the folder to read from, for tools: locked like a mounted one, with what its journal
    /// holds, but nothing is ever written to it.
    pub fn open_to_read(opts: &DiskOptions) -> Result<impl ObjectStore + use<>, DiskError> {
        Store::open(Box::new(opts.open_devices()?), opts.config.clone())
            .map_err(|source| DiskError::Open { path: opts.dir.clone(), source })
    }

    /// The faults of the folder's store. It is locked meanwhile, and nothing is written.
    pub fn fsck(
        opts: &DiskOptions,
        deep: bool,
        progress: &mut dyn FnMut(Progress),
    ) -> Result<Vec<Fault>, DiskError> {
        store_core::fsck(Box::new(opts.open_devices()?), opts.config.clone(), deep, progress)
            .map_err(|source| DiskError::Open { path: opts.dir.clone(), source })
    }

    /// Clients' reads were answered. This thread writes no journal record that is likely to hold such up.
    pub fn note_client_reads(&mut self) {
        self.pace.note_read();
    }

    /// Starts the writes and reads that wait. To be called once after a round of calls of the store, and
    /// [`DiskStore::end_turn`] after it.
    pub fn kick(&mut self) {
        self.start_io();
        if !self.fetched.is_empty() {
            (self.wake)();
        }
    }

    fn start_io(&mut self) {
        let record = self.store.poll_record();
        if let Some(bytes) = record.as_ref().map(|batch| batch.bytes()) {
            self.trim_clock.note(bytes);
            self.times.bytes += bytes;
        }

        match record {
            Some(batch) if self.pace.is_inline(&batch) => self.due = Some(batch),
            Some(batch) => {
                self.pace.note_hand_over();
                self.commit.send(batch);
            }
            None => {}
        }

        self.reader.start(|| self.store.poll_read());
        while let Some(job) = self.store.poll_compression() {
            self.compressors.start(job);
        }
        self.fetched.extend(std::iter::from_fn(|| self.store.poll_fetched()));
    }

    /// What takes this thread's time, and so comes behind the turn's sends: a record that the journal's
    /// thread need not write, and a step of the background work. The wake hook is called when there is news.
    pub fn end_turn(&mut self) {
        let has_written = self.write_due();
        let has_stepped =
            self.pace.admit_background(Instant::now(), self.store.urgency()) && self.step_background();
        if has_written || has_stepped {
            (self.wake)();
        }
    }

    /// True when the step has ended at once, and the next one may follow.
    fn step_background(&mut self) -> bool {
        let has_ended = match self.store.poll_background() {
            // Many slices change only pages in memory.
            Some(batch) if batch.steps.is_empty() => {
                self.store.handle_io_done(IoDone { id: batch.id, result: Ok(()) });
                true
            }
            Some(batch) => {
                self.background.send(batch);
                false
            }
            None => false,
        };

        self.reader.start(|| self.store.poll_read());
        has_ended
    }

    /// Writes the record that the journal's thread need not write, ahead of [`DiskStore::end_turn`]. True if
    /// there was one: call [`DiskStore::poll_commits`] then, since the wake hook is not called.
    pub fn write_due(&mut self) -> bool {
        let Some(batch) = self.due.take() else { return false };
        let start = Instant::now();
        let result = self.writer.run(&batch);
        let took = start.elapsed();
        self.pace.note(took);
        self.times.journal.note(nanos(took));
        self.store.handle_io_done(IoDone { id: batch.id, result });
        true
    }

    /// Takes the ends of batches and reads, starts the next ones, and appends the transactions that became
    /// durable to `out`, in queue order.
    pub fn poll_commits(&mut self, out: &mut Vec<CommitToken>) {
        self.write_due();
        let mut endings = self.ended.take();
        self.reader.reap(&mut endings);

        for ending in endings {
            match ending {
                Ending::Batch { done, lane: store_core::Lane::Commit, took } => {
                    self.pace.note(took);
                    self.times.journal.note(nanos(took));
                    self.store.handle_io_done(done);
                }
                Ending::Batch { done, lane: store_core::Lane::Background, took } => {
                    self.times.data.note(nanos(took));
                    self.store.handle_io_done(done);
                }
                Ending::Compression(done) => self.store.handle_compression_done(done),
                Ending::Read { done, took } => {
                    self.times.read.note(nanos(took));
                    self.times.bytes += done.result.as_ref().map_or(0, |data| data.len() as u64);
                    self.store.handle_read_done(done);
                }
            }
        }

        self.start_io();
        while let Some(token) = self.store.poll_commit() {
            out.push(token);
            self.pace.committed();
        }
    }

    /// The collections of which a [`Fetch`] is no longer pending, as of [`DiskStore::poll_commits`].
    pub fn take_fetched(&mut self) -> Vec<CollId> {
        self.fetched.sort_unstable();
        self.fetched.dedup();
        std::mem::take(&mut self.fetched)
    }

    /// The extent reads that have ended, as of [`DiskStore::poll_commits`].
    pub fn take_extent_reads(&mut self) -> Vec<ExtentReadDone> {
        self.store.take_extent_reads()
    }

    /// Readable when reads have ended that do not call the wake hook. `None` without io_uring.
    pub fn completion_fd(&self) -> Option<BorrowedFd<'_>> {
        self.reader.fd()
    }

    /// Goes on with the background work, and blocks until a batch or a read has ended, or for less (for tools
    /// and tests; the OSD waits for its wake hook).
    pub fn wait(&mut self, at_most: Duration) {
        while self.step_background() {}
        // The ring does not hear of batches, so the wait for it is short.
        if self.due.is_none() && !self.reader.wait(at_most.min(Duration::from_millis(1))) {
            self.ended.wait(at_most);
        }
    }

    /// True when commits wait for a checkpoint: the OSD should take in less.
    pub fn is_congested(&self) -> bool {
        self.store.is_congested()
    }

    /// Why the store has stopped, when it has.
    pub fn failure(&self) -> Option<String> {
        self.store.failure()
    }

    /// To be called at least each second. The space of what was removed comes free by a checkpoint; when
    /// nothing else asks for one, this does after some seconds. It also notices a grown device, and discards
    /// free space.
    pub fn tick(&mut self) {
        let now = Instant::now();
        if now >= self.next_second {
            self.next_second = (self.next_second + Duration::from_secs(1)).max(now);
            self.store.tick();
            // Not at the mount: the owner loads its own records before its first tick.
            self.dev.end_readahead();
            self.log_retries();
        }

        let counters = self.store.counters();
        if self.free_clock.poll(now, if counters.checkpointing { 0 } else { counters.freed_bytes }) {
            self.request_checkpoint();
        }

        if let Some(bytes) = self.dev.grown() {
            tracing::info!("the data device has grown to {bytes} bytes");
            self.store.grow(bytes);
        }

        // A discard waits for the reads under way, and all later ones wait for it.
        if self.discard && !self.reader.is_stalled() && self.trim_clock.poll(now) {
            self.store.trim();
        }
        self.kick();
        self.end_turn();
    }

    /// A retry that succeeds hides a device that may be failing.
    fn log_retries(&mut self) {
        let retried_reads = self.store.counters().retried_reads;
        let new = retried_reads - std::mem::replace(&mut self.logged_retries, retried_reads);
        if new > 0 {
            tracing::warn!("{new} reads of the device had failed or brought wrong bytes, and were repeated");
        }
    }

    /// Asks for a checkpoint soon.
    pub fn request_checkpoint(&mut self) {
        self.store.request_checkpoint();
    }

    /// Makes all durable, checkpoints, and unmounts: the next mount has nothing to replay. Gives up after
    /// `at_most`, which costs nothing but a longer mount. Answers what became durable meanwhile.
    pub fn close(mut self, at_most: Duration) -> Vec<CommitToken> {
        self.checkpoint(at_most)
    }

    /// As [`DiskStore::close`], but the store stays mounted.
    pub fn checkpoint(&mut self, at_most: Duration) -> Vec<CommitToken> {
        let start = Instant::now();
        let mut out = Vec::new();
        self.store.request_checkpoint();
        self.kick();
        while self.store.failure().is_none() && !self.store.is_idle() && start.elapsed() < at_most {
            self.wait(Duration::from_millis(100));
            self.poll_commits(&mut out);
        }

        out
    }

    /// The operations on its devices that have not ended. Reads age only by [`DiskStore::poll_commits`].
    pub fn watch(&self) -> IoWatch {
        self.dev.watch().clone()
    }

    /// How the store is doing.
    pub fn counters(&self) -> StoreCounters {
        self.store.counters()
    }

    /// Name of the store.
    pub fn uuid(&self) -> Fsid {
        self.store.uuid()
    }
}

/// Makes the file at `path`, or a link there to what the operator chose.
fn create_or_link(
    path: &Path,
    target: Option<&Path>,
    bytes: u64,
    write_through: bool,
) -> Result<(), DiskError> {
    let Some(target) = target.filter(|t| *t != path) else {
        if is_device(path) {
            return Ok(());
        }
        return create_file(path, bytes, write_through).map_err(io_error("create", path));
    };

    if !is_device(target) {
        create_file(target, bytes, write_through).map_err(io_error("create", target))?;
        if let Some(parent) = target.parent().filter(|p| !p.as_os_str().is_empty()) {
            sync_dir(parent).map_err(io_error("sync", parent))?;
        }
    }

    if path.symlink_metadata().is_ok() {
        std::fs::remove_file(path).map_err(io_error("remove", path))?;
    }

    symlink(target, path).map_err(io_error("link", path))
}

fn nanos(d: Duration) -> u64 {
    u64::try_from(d.as_nanos()).unwrap_or(u64::MAX)
}

impl ObjectStore for DiskStore {
    fn level(&self) -> StorageLevel {
        self.store.level()
    }

    fn raise_level(&mut self, level: StorageLevel) {
        self.store.raise_level(level);
    }

    fn stat(&self, coll: CollId, oid: &HObject) -> Result<ObjectStat, StoreError> {
        self.store.stat(coll, oid)
    }

    fn read(&self, coll: CollId, oid: &HObject, off: u64, len: u64) -> Result<Bytes, StoreError> {
        self.store.read(coll, oid, off, len)
    }

    fn read_into(
        &self,
        coll: CollId,
        oid: &HObject,
        off: u64,
        len: u64,
        out: &mut Vec<u8>,
        seed: u32,
    ) -> Result<Option<u32>, StoreError> {
        self.store.read_into(coll, oid, off, len, out, seed)
    }

    fn read_extent(&self, coll: CollId, oid: &HObject, range: Range<u64>) -> Option<ExtentRead> {
        self.store.read_extent(coll, oid, range)
    }

    fn extents(
        &self,
        coll: CollId,
        oid: &HObject,
        off: u64,
        len: u64,
    ) -> Result<Vec<(u64, u64)>, StoreError> {
        self.store.extents(coll, oid, off, len)
    }

    fn getattr(&self, coll: CollId, oid: &HObject, name: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.store.getattr(coll, oid, name)
    }

    fn getattrs(&self, coll: CollId, oid: &HObject) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        self.store.getattrs(coll, oid)
    }

    fn decoded(&self, coll: CollId, oid: &HObject) -> Option<Rc<dyn Any>> {
        self.store.decoded(coll, oid)
    }

    fn keep_decoded(&self, coll: CollId, oid: &HObject, decoded: Rc<dyn Any>) {
        self.store.keep_decoded(coll, oid, decoded);
    }

    fn omap_header(&self, coll: CollId, oid: &HObject) -> Result<Bytes, StoreError> {
        self.store.omap_header(coll, oid)
    }

    fn omap_get(&self, coll: CollId, oid: &HObject, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.store.omap_get(coll, oid, key)
    }

    fn omap_list(
        &self,
        coll: CollId,
        oid: &HObject,
        after: Option<&[u8]>,
        max: usize,
    ) -> Result<Vec<OmapEntry>, StoreError> {
        self.store.omap_list(coll, oid, after, max)
    }

    fn list(&self, coll: CollId, start: &HObject, max: usize) -> Result<Vec<HObject>, StoreError> {
        self.store.list(coll, start, max)
    }

    fn begin_attempt(&self, fetch: &Fetch) {
        self.store.begin_attempt(fetch);
    }

    fn end_attempt(&self, fetch: &mut Fetch) -> bool {
        self.store.end_attempt(fetch)
    }

    fn prepare(&self, txn: &Transaction) {
        self.store.prepare(txn);
    }

    fn scrub_index(&mut self) {
        self.store.scrub_index();
    }

    fn repairs(&self) -> u64 {
        self.store.repairs()
    }

    fn collections(&self) -> Vec<CollId> {
        self.store.collections()
    }

    fn statfs(&self) -> StoreStatfs {
        self.store.statfs()
    }

    fn reclaim_space(&mut self) {
        self.store.reclaim_space();
    }

    fn set_compression(&mut self, policy: CompressionPolicy) {
        self.store.set_compression(policy);
    }

    fn pool_usage(&self) -> BTreeMap<PoolId, PoolUsage> {
        self.store.pool_usage()
    }

    fn device_times(&self) -> DeviceTimes {
        let StoreCounters { blocking_reads, untidy_stretches, db_bytes, db_used_bytes, compression, .. } =
            self.store.counters();
        DeviceTimes {
            reads_in_flight: self.reader.in_flight() as u64,
            blocking_reads,
            untidy_stretches,
            db_bytes,
            db_used_bytes,
            compression,
            ..self.times
        }
    }

    fn queue(&mut self, txn: Transaction, token: CommitToken) -> Result<(), StoreError> {
        self.store.queue(txn, token)
    }
}
