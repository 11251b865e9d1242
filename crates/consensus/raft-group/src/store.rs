//! A member's store: one `redb` database, written by a thread of its own.
//!
//! Tables: `kv` is the state machine's keys; `quorum` holds the members' log
//! (`docs/design/formats/mon-store.md`). The thread takes all jobs that wait, in order, into one transaction
//! and one sync, and reports each of them after it. The applied index is in the transaction that applies the
//! batch, so neither is ever there without the other. A failed write stops the member: what is on disk is
//! then unknown. So does a read that fails its checksum (`pages.rs`, `repair.rs`).
//!
//! A state that comes from another member is gathered in a table of its own. The transaction that takes it
//! over gives that table the name of the old one. So a crash leaves the one or the other, and what was
//! gathered for nothing goes at the next start at the latest.
//!
//! The store's format level ([`Fence`]) rises before a transaction that brings a higher one commits. That is
//! when the entry goes into the log, not when it is applied: once a level is committed, older programs cannot
//! open a majority of the stores. The keys that a store was made with count only if it founds the quorum.

#[cfg(test)]
mod fault_tests;
mod pages;
mod repair;
mod scrub;

use crate::fence::{FIRST_FILE, Fence, first_file};
use anyhow::Context;
use bytes::Bytes;
use pages::{Backend, Pages};
use quorum::{Loaded, NodeId, Persist};
use redb::backends::FileBackend;
use redb::{
    Database, DatabaseError, ReadTransaction, ReadableDatabase, ReadableTable, StorageError, TableDefinition,
    TableError, WriteTransaction,
};
use repair::Damaged;
use replica::{Batch, Checked, Proposal, Stage, StoreState, Sum, Write, level};
use runtime::perf::Average;
use rustix::fs::Advice;
use scrub::Scrubber;
use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, mpsc};
use std::time::Instant;
use tokio::sync::mpsc as async_mpsc;

pub(crate) use repair::NeedsRepair;
pub use repair::{damaged_copies, open_or_replace, restart_if_damaged};

/// Keys of the state machine.
pub(crate) const KV: TableDefinition<&str, &[u8]> = TableDefinition::new("kv");
/// Keys of another member's state, while it is on its way.
const STAGED: TableDefinition<&str, &[u8]> = TableDefinition::new("kv_staged");
/// Entries of the members' log, by index.
const LOG: TableDefinition<u64, &[u8]> = TableDefinition::new("quorum_log");
/// The two records beside them.
const META: TableDefinition<&str, &[u8]> = TableDefinition::new("quorum");
const META_KEY: &str = "meta";
const APPLIED_KEY: &str = "applied";
/// There while this member may found the quorum (`docs/design/formats/mon-store.md`).
const BOOTSTRAP_KEY: &str = "seed";
/// There once this member has learned that it was removed for good.
const RETIRED_KEY: &str = "retired";
/// Page cache; the machine has its records in memory.
const CACHE_BYTES: usize = 4 << 20;
/// Jobs in one transaction.
const JOBS_MAX: usize = 256;

/// The content of a store, as read at the start.
pub struct Opened {
    /// Keys of the state machine.
    pub keys: BTreeMap<String, Bytes>,
    /// Log and records.
    pub loaded: Loaded,
    /// This member may found the quorum.
    pub may_bootstrap: bool,
    /// The quorum removed this member, and has gone on without it.
    pub is_retired: bool,
}

/// An open store.
pub struct Store {
    db: Database,
    pages: Arc<Pages>,
    fence: Fence,
}

/// Opens the database, or creates it in an empty file.
fn open_pages(pages: &Arc<Pages>, file: &Path) -> anyhow::Result<Database> {
    let mut builder = Database::builder();
    builder.set_cache_size(CACHE_BYTES);
    // This reads every page in use, so `pages` learns their checksums from verified bytes.
    builder.set_check_integrity_on_open(true);

    let why = match builder.create_with_backend(Backend(pages.clone())) {
        Ok(db) => return Ok(db),
        Err(DatabaseError::Storage(StorageError::Corrupted(why))) => why,
        Err(DatabaseError::Storage(StorageError::Io(e)))
            if matches!(e.kind(), ErrorKind::InvalidData | ErrorKind::UnexpectedEof) =>
        {
            e.to_string()
        }
        Err(e) => return Err(e).with_context(|| format!("store {}", file.display())),
    };
    Err(Damaged { file: file.to_owned(), why }.into())
}

fn open_at(path: &Path, create: bool) -> anyhow::Result<(Database, Arc<Pages>)> {
    let file = fs::File::options().read(true).write(true).create(create).truncate(false).open(path);
    let file = file.with_context(|| format!("store {}", path.display()))?;
    if !create && file.metadata()?.len() == 0 {
        return Err(Damaged { file: path.to_owned(), why: "the file is empty".to_owned() }.into());
    }

    let cached = file.try_clone()?;
    let pages = Pages::new(FileBackend::new(file), move || {
        let _ = rustix::fs::fadvise(&cached, 0, None, Advice::DontNeed);
    });
    Ok((open_pages(&pages, path)?, pages))
}

/// Makes a new store with these keys. One that is there is refused. With `seed` the member may found the
/// quorum; one at most of a new Raft group may, and the others wait to be let in.
pub fn create(
    data: &Path,
    keys: &BTreeMap<String, Bytes>,
    id: NodeId,
    bootstrap: bool,
) -> anyhow::Result<()> {
    check_absent(data)?;
    let dir = data.join("store.db");
    if dir.exists() {
        return write_new(&dir, keys, id, bootstrap);
    }

    // Callers take the folder for a store, so it gets its name when it has one.
    let unfinished = data.join("store.db.new");
    write_new(&unfinished, keys, id, bootstrap)?;
    fs::rename(&unfinished, &dir).with_context(|| dir.display().to_string())?;
    fs::File::open(data)?.sync_all()?;
    Ok(())
}

/// Writes the database of [`create`] into a folder.
fn write_new(dir: &Path, keys: &BTreeMap<String, Bytes>, id: NodeId, bootstrap: bool) -> anyhow::Result<()> {
    fs::create_dir_all(dir).with_context(|| dir.display().to_string())?;
    fs::set_permissions(dir, fs::Permissions::from_mode(0o700))?;

    // Written under another name first: a crash half way leaves no store that looks whole.
    let file = dir.join(FIRST_FILE);
    let tmp = file.with_extension("new");
    let _ = fs::remove_file(&tmp);
    let (db, _) = open_at(&tmp, true)?;
    fs::set_permissions(&tmp, fs::Permissions::from_mode(0o600))?;

    let t = db.begin_write()?;
    {
        let mut table = t.open_table(KV)?;
        for (k, v) in keys {
            table.insert(k.as_str(), v.as_ref())?;
        }

        let mut meta = t.open_table(META)?;
        meta.insert(META_KEY, quorum::joiner_meta(id).as_ref())?;
        meta.insert(APPLIED_KEY, 0u64.to_le_bytes().as_slice())?;
        if bootstrap {
            meta.insert(BOOTSTRAP_KEY, [1u8].as_slice())?;
        }
        t.open_table(LOG)?;
    }

    t.commit()?;
    drop(db);
    fs::rename(&tmp, &file)?;
    fs::File::open(dir)?.sync_all()?;
    Ok(())
}

/// The state in which a store is found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Held {
    /// No store.
    Nothing,
    /// One that was made and never took part in a quorum: whatever is in it was put there by who made it.
    Blank,
    /// A cluster's state, or something that cannot be read.
    State,
    /// A daemon has it open.
    InUse,
}

/// Refuses a folder that has a store.
pub fn check_absent(data: &Path) -> anyhow::Result<()> {
    let file = first_file(data);
    anyhow::ensure!(!file.exists(), "{} exists: there is a store already", file.display());
    Ok(())
}

/// Refuses a store of a format level above `newest`, and changes nothing. No store is no error.
pub fn check_level(data: &Path, newest: u16) -> anyhow::Result<()> {
    if first_file(data).exists() { Fence::read(data, newest).map(drop) } else { Ok(()) }
}

/// Looks at what there is of a store. One of a format level above `newest` is not opened.
pub fn inspect(data: &Path, newest: u16) -> Held {
    if !first_file(data).exists() {
        return Held::Nothing;
    }
    let Ok(fence) = Fence::read(data, newest) else { return Held::State };
    match open_at(&fence.database(), false) {
        Err(e) if matches!(e.downcast_ref(), Some(DatabaseError::DatabaseAlreadyOpen)) => Held::InUse,
        Err(_) => Held::State,
        Ok((db, pages)) => match read_all(&Store { db, pages, fence }) {
            Ok(o) if o.loaded.applied == 0 && o.loaded.entries.is_empty() => Held::Blank,
            _ => Held::State,
        },
    }
}

/// Puts a store out of the way, under a name that is answered. Nothing of it is changed.
pub fn set_aside(data: &Path) -> anyhow::Result<PathBuf> {
    let from = data.join("store.db");
    let free = (1..).map(|n| data.join(format!("store.db.aside-{n}"))).find(|p| !p.exists());
    let to = free.context("no free name")?;
    fs::rename(&from, &to).with_context(|| format!("{} to {}", from.display(), to.display()))?;
    fs::File::open(data)?.sync_all()?;
    Ok(to)
}

/// Opens a store. One of the version before the quorum becomes the store of a quorum with one member. A state
/// that was on its way here is forgotten: it will be offered again. A format level above `newest` is refused.
pub fn open(data: &Path, name: &str, new_id: NodeId, newest: u16) -> anyhow::Result<Store> {
    let mut fence = Fence::read(data, newest)?;
    let (db, pages) = open_at(&fence.database(), false)?;
    repair::check_unmarked(fence.dir())?;

    let t = db.begin_write()?;
    let is_old = t.open_table(META)?.get(META_KEY)?.is_none();
    if is_old {
        t.open_table(LOG)?;
        found(&t, &quorum::bootstrap_meta(new_id, &[(new_id, name.to_owned())]))?;
    }

    fence.raise(state_level(&t)?)?;
    if t.delete_table(STAGED)? || is_old {
        t.commit()?;
    } else {
        t.abort()?;
    }

    Ok(Store { db, pages, fence })
}

/// The format level of the state, if that is a quorum's.
fn state_level(t: &WriteTransaction) -> anyhow::Result<u16> {
    let has_history = t.open_table(META)?.get(APPLIED_KEY)?.is_some_and(|index| index.value() != [0; 8]);
    let table = t.open_table(KV)?;
    let value = table.get(level::KEY)?.filter(|_| has_history);
    Ok(level::of_value(value.as_ref().map(|v| v.value())))
}

/// The format level that an entry of the log sets, if it does.
fn entry_level(entry: &Bytes) -> Option<u16> {
    level::of_batch(&Proposal::from_bytes(&quorum::entry_data(entry).ok()?).ok()?.batch)
}

/// The state that is there becomes the first of a new history.
fn found(t: &WriteTransaction, meta: &Bytes) -> anyhow::Result<()> {
    let mut table = t.open_table(META)?;
    table.insert(META_KEY, meta.as_ref())?;
    table.insert(APPLIED_KEY, 1u64.to_le_bytes().as_slice())?;
    table.remove(BOOTSTRAP_KEY)?;
    Ok(())
}

fn record(t: &ReadTransaction, key: &str) -> anyhow::Result<Option<Bytes>> {
    Ok(t.open_table(META)?.get(key)?.map(|v| Bytes::copy_from_slice(v.value())))
}

/// The index of the last entry that the state holds.
pub(crate) fn applied(t: &ReadTransaction) -> anyhow::Result<Option<u64>> {
    Ok(record(t, APPLIED_KEY)?.and_then(|b| b.as_ref().try_into().ok().map(u64::from_le_bytes)))
}

fn read_keys(t: &ReadTransaction) -> anyhow::Result<BTreeMap<String, Bytes>> {
    let mut keys = BTreeMap::new();
    for entry in t.open_table(KV)?.iter()? {
        let (k, v) = entry?;
        keys.insert(k.value().to_owned(), Bytes::copy_from_slice(v.value()));
    }
    Ok(keys)
}

/// Sums up a state; nothing when it shall stop before the end.
pub(crate) fn sum(
    table: &impl ReadableTable<&'static str, &'static [u8]>,
    stop: &AtomicBool,
) -> anyhow::Result<Option<Sum>> {
    let mut sum = Sum::default();
    for entry in table.iter()? {
        if stop.load(Relaxed) {
            return Ok(None);
        }
        let (k, v) = entry?;
        sum.add(k.value(), v.value());
    }

    Ok(Some(sum))
}

/// Reads everything.
pub fn read_all(store: &Store) -> anyhow::Result<Opened> {
    let t = store.db.begin_read()?;
    let keys = read_keys(&t)?;
    let mut entries = Vec::new();
    for entry in t.open_table(LOG)?.iter()? {
        entries.push(Bytes::copy_from_slice(entry?.1.value()));
    }

    let loaded = Loaded {
        meta: record(&t, META_KEY)?.context("the store has no record of the quorum")?,
        entries,
        applied: applied(&t)?.context("the store has no applied index")?,
    };

    let may_bootstrap = record(&t, BOOTSTRAP_KEY)?.is_some();
    let is_retired = record(&t, RETIRED_KEY)?.is_some();
    Ok(Opened { keys, loaded, may_bootstrap, is_retired })
}

/// Changes the store of a stopped member past the log, in one transaction. `meta` is that of
/// [`quorum::force_members`]; with it the store is that of a new member, which nobody has retired.
pub fn amend(store: &Store, batch: &Batch, meta: Option<&Bytes>) -> anyhow::Result<()> {
    let mut t = store.db.begin_write()?;
    t.set_two_phase_commit(true);
    change_keys(&t, batch)?;
    if let Some(meta) = meta {
        let mut table = t.open_table(META)?;
        table.insert(META_KEY, meta.as_ref())?;
        table.remove(RETIRED_KEY)?;
    }

    Ok(t.commit()?)
}

/// The state as of one moment. The store goes on changing meanwhile.
pub struct Snapshot(pub(crate) ReadTransaction);

impl Snapshot {
    /// Reads all keys with their values, in order.
    pub fn for_each(&self, mut each: impl FnMut(&str, &[u8]) -> std::io::Result<()>) -> anyhow::Result<()> {
        for entry in self.0.open_table(KV)?.iter()? {
            let (key, value) = entry?;
            each(key.value(), value.value())?;
        }
        Ok(())
    }
}

/// A report that something has become durable. Reports come in the order of the jobs.
#[derive(Debug)]
pub enum Written {
    /// [`Persist`] with this token, and all before it.
    Persisted(u64),
    /// The state up to this index.
    Applied(u64),
    /// [`Stage`] of this transfer; with the last one comes what all of them are.
    Staged(u64, Option<Sum>),
    /// The state that was gathered is the state now: all of its keys. The report of its [`Persist`] is the
    /// next one.
    Restored(BTreeMap<String, Bytes>),
    /// The result of [`Write::Scrub`] for this round. Later jobs do not wait for it.
    Scrubbed(u64, Checked),
}

fn persist(t: &WriteTransaction, p: &Persist) -> anyhow::Result<()> {
    let mut log = t.open_table(LOG)?;
    let mut meta = t.open_table(META)?;
    if let Some(index) = p.snapshot {
        log.retain(|_, _| false)?;
        t.delete_table(KV)?;
        t.rename_table(STAGED, KV).context("no state came that could take the place of ours")?;
        meta.insert(APPLIED_KEY, index.to_le_bytes().as_slice())?;
        meta.remove(BOOTSTRAP_KEY)?;
    }

    if let Some(from) = p.delete_from {
        log.retain_in(from.., |_, _| false)?;
    }

    for (index, entry) in &p.put {
        log.insert(index, entry.as_ref())?;
    }

    if let Some(to) = p.delete_to {
        log.retain_in(..=to, |_, _| false)?;
    }
    meta.insert(META_KEY, p.meta.as_ref())?;
    Ok(())
}

fn change_keys(t: &WriteTransaction, batch: &Batch) -> anyhow::Result<()> {
    if !batch.is_empty() {
        let mut table = t.open_table(KV)?;
        for (k, v) in &batch.changes {
            match v {
                Some(v) => drop(table.insert(k.as_str(), v.as_ref())?),
                None => drop(table.remove(k.as_str())?),
            }
        }
    }

    Ok(())
}

fn apply(t: &WriteTransaction, index: u64, batch: &Batch) -> anyhow::Result<()> {
    change_keys(t, batch)?;
    t.open_table(META)?.insert(APPLIED_KEY, index.to_le_bytes().as_slice())?;
    Ok(())
}

fn stage(t: &WriteTransaction, s: &Stage) -> anyhow::Result<()> {
    if s.first {
        t.delete_table(STAGED)?;
    }

    let mut table = t.open_table(STAGED)?;
    for (k, v) in &s.records {
        table.insert(k.as_str(), v.as_ref())?;
    }

    Ok(())
}

/// All that was gathered.
fn sum_staged(db: &Database) -> anyhow::Result<Option<Sum>> {
    match db.begin_read()?.open_table(STAGED) {
        // (It was given up in the same transaction.)
        Err(TableError::TableDoesNotExist(_)) => Ok(Some(Sum::default())),
        table => sum(&table?, &AtomicBool::new(false)),
    }
}

fn write(db: &Database, fence: &mut Fence, jobs: &[Write]) -> anyhow::Result<()> {
    // After a crash, redb takes rot in a one-phase commit for an interrupted write, and drops that commit.
    // The log can repeat a change of the state, but a vote or an entry would be forgotten.
    let is_repeatable = |job: &Write| matches!(job, Write::Apply(..) | Write::Stage(_) | Write::Scrub(_));
    let mut t = db.begin_write()?;
    t.set_two_phase_commit(!jobs.iter().all(is_repeatable));

    for job in jobs {
        match job {
            Write::Persist(p) => {
                p.put.iter().filter_map(|(_, entry)| entry_level(entry)).try_for_each(|l| fence.raise(l))?;
                persist(&t, p)?;
            }
            Write::Apply(index, batch) => apply(&t, *index, batch)?,
            Write::Stage(s) => stage(&t, s)?,
            Write::DropStaged => drop(t.delete_table(STAGED)?),
            Write::Found(meta) => found(&t, meta)?,
            Write::GiveUpFounding => drop(t.open_table(META)?.remove(BOOTSTRAP_KEY)?),
            Write::Retire => drop(t.open_table(META)?.insert(RETIRED_KEY, [1u8].as_slice())?),
            Write::MarkDamaged(why) => repair::mark(fence.dir(), why)?,
            Write::Scrub(_) => {}
        }
    }

    fence.raise(state_level(&t)?)?;
    t.commit()?;
    Ok(())
}

/// Tells what has become durable by this job.
fn report(db: &Database, job: &Write, tell: &impl Fn(Written)) -> anyhow::Result<()> {
    match job {
        Write::Persist(p) => {
            if p.snapshot.is_some() {
                tell(Written::Restored(read_keys(&db.begin_read()?)?));
            }
            tell(Written::Persisted(p.token));
        }
        Write::Apply(index, _) => tell(Written::Applied(*index)),
        Write::Stage(s) => tell(Written::Staged(s.transfer, if s.last { sum_staged(db)? } else { None })),
        Write::DropStaged
        | Write::Found(_)
        | Write::GiveUpFounding
        | Write::Retire
        | Write::MarkDamaged(_)
        | Write::Scrub(_) => {}
    }

    Ok(())
}

/// The writing thread: does the jobs until one fails, or no more can come.
fn work(
    db: &Database,
    pages: &Arc<Pages>,
    mut fence: Fence,
    queue: &mpsc::Receiver<Write>,
    speed: &Speed,
    done: &async_mpsc::UnboundedSender<anyhow::Result<Written>>,
) -> anyhow::Result<()> {
    // (Nobody hears it when the member has ended.)
    let tell = |written| drop(done.send(Ok(written)));
    let mut scrubber = None;

    while let Ok(first) = queue.recv() {
        let mut waiting = vec![first];
        waiting.extend(queue.try_iter().take(JOBS_MAX - 1));

        // A scrub must not see the jobs behind it, so it ends a transaction.
        for jobs in waiting.split_inclusive(|job| matches!(job, Write::Scrub(_))) {
            if !matches!(jobs, [Write::Scrub(_)]) {
                speed.begin();
                let result = write(db, &mut fence, jobs);
                speed.end();

                result?;
                jobs.iter().try_for_each(|job| report(db, job, &tell))?;
            }

            if let Some(&Write::Scrub(round)) = jobs.last() {
                let done = done.clone();
                let tell = move |checked| drop(done.send(Ok(Written::Scrubbed(round, checked))));
                scrubber.replace(Scrubber::start(pages.clone(), db.begin_read()?, tell)?);
            }
        }
    }

    Ok(())
}

/// How long the thread's writes take, for whoever asks from outside.
#[derive(Debug)]
struct Speed {
    start: Instant,
    /// Since when a write has gone on, in microseconds from the start; 0 between writes.
    since_us: AtomicU64,
    /// Longest write that ended since anyone asked.
    slowest_us: AtomicU64,
}

impl Speed {
    fn new() -> Speed {
        Speed { start: Instant::now(), since_us: AtomicU64::new(0), slowest_us: AtomicU64::new(0) }
    }

    fn now_us(&self) -> u64 {
        self.start.elapsed().as_micros() as u64 | 1
    }

    fn begin(&self) {
        self.since_us.store(self.now_us(), Relaxed);
    }

    fn end(&self) {
        let since = self.since_us.swap(0, Relaxed);
        self.slowest_us.fetch_max(self.now_us().saturating_sub(since), Relaxed);
    }

    /// The longest write since this was asked last; one that goes on counts with what it has taken so far.
    fn take_slowest_us(&self) -> u64 {
        let ended = self.slowest_us.swap(0, Relaxed);
        match self.since_us.load(Relaxed) {
            0 => ended,
            since => ended.max(self.now_us().saturating_sub(since)),
        }
    }
}

/// The file system that a path is on, and the store's size there.
fn store_usage(data: &Path) -> StoreState {
    let mut s = StoreState::default();
    if let Ok(fs) = rustix::fs::statvfs(data) {
        s.total_bytes = fs.f_blocks.saturating_mul(fs.f_frsize);
        s.avail_bytes = fs.f_bavail.saturating_mul(fs.f_frsize);
    }

    let file = Fence::read(data, u16::MAX).ok().and_then(|fence| fs::metadata(fence.database()).ok());
    s.store_bytes = file.map_or(0, |m| m.len());
    s
}

/// The writing thread. Dropping the handle lets it finish and end.
pub struct Writer {
    speed: Arc<Speed>,
    /// The entries of the log that it was handed since the start, and their bytes.
    pub logged: Average,
    db: Arc<Database>,
    pages: Arc<Pages>,
    tx: Option<mpsc::Sender<Write>>,
    thread: Option<std::thread::JoinHandle<()>>,
}

/// The reports of the writing thread.
pub type Reports = async_mpsc::UnboundedReceiver<anyhow::Result<Written>>;

impl Writer {
    /// Starts the thread; reports (or the error that ends everything) come out of the receiver.
    pub fn start(Store { db, pages, fence }: Store) -> anyhow::Result<(Writer, Reports)> {
        let (tx, rx) = mpsc::channel::<Write>();
        let (done, out) = async_mpsc::unbounded_channel();
        let speed = Arc::new(Speed::new());
        let measured = speed.clone();

        let db = Arc::new(db);
        let written = db.clone();
        let verified = pages.clone();
        let thread =
            std::thread::Builder::new().name("store".into()).stack_size(512 << 10).spawn(move || {
                if let Err(e) = work(&written, &verified, fence, &rx, &measured, &done) {
                    let _ = done.send(Err(e));
                }
            })?;
        Ok((Writer { speed, logged: Average::default(), db, pages, tx: Some(tx), thread: Some(thread) }, out))
    }

    /// The store and its file system, as of now.
    pub fn state(&self, data: &Path) -> StoreState {
        StoreState { slowest_write_us: self.speed.take_slowest_us(), ..store_usage(data) }
    }

    /// The checksum that a read has failed, if one has.
    pub(crate) fn damage(&self) -> Option<String> {
        self.pages.damage().map(str::to_owned)
    }

    /// The database, for who reads beside the thread.
    pub(crate) fn db(&self) -> Arc<Database> {
        self.db.clone()
    }

    /// Hands a job over.
    pub fn write(&self, job: Write) {
        if let Write::Persist(p) = &job {
            p.put.iter().for_each(|(_, entry)| self.logged.add(entry.len() as u64));
        }

        if let Some(tx) = &self.tx {
            // The thread is gone only after it reported an error, which ends the member.
            let _ = tx.send(job);
        }
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.tx = None;
        if let Some(t) = self.thread.take() {
            let _ = t.join();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(list: &[(&str, &str)]) -> BTreeMap<String, Bytes> {
        list.iter().map(|(k, v)| ((*k).to_owned(), Bytes::copy_from_slice(v.as_bytes()))).collect()
    }

    fn persist_of(token: u64, put: &[(u64, &'static str)]) -> Persist {
        Persist {
            token,
            snapshot: None,
            delete_from: put.first().map(|p| p.0),
            put: put.iter().map(|(i, e)| (*i, Bytes::from_static(e.as_bytes()))).collect(),
            delete_to: None,
            meta: Bytes::from_static(b"meta"),
        }
    }

    fn put(store: &mut Store, jobs: &[Write]) -> anyhow::Result<()> {
        write(&store.db, &mut store.fence, jobs)
    }

    fn stage_of(records: &[(&str, &str)], first: bool) -> Write {
        Write::Stage(Stage { transfer: 7, first, records: keys(records).into_iter().collect(), last: false })
    }

    #[test]
    fn the_folder_of_a_new_store_is_never_there_without_it() {
        let d = tempfile::tempdir().unwrap();
        let data = d.path();

        std::thread::scope(|scope| {
            let creating = scope.spawn(|| create(data, &keys(&[("a", "1")]), NodeId(5), true).unwrap());
            while !creating.is_finished() {
                assert!(!data.join("store.db").exists() || first_file(data).exists());
            }
        });
    }

    #[test]
    fn what_an_interrupted_creation_has_left_is_replaced() {
        for left in ["store.db.new/kv.new", "store.db.new/kv.redb", "store.db/kv.new"] {
            let d = tempfile::tempdir().unwrap();
            let left = d.path().join(left);
            fs::create_dir(left.parent().unwrap()).unwrap();
            fs::write(left, "half").unwrap();

            create(d.path(), &keys(&[("a", "1")]), NodeId(5), true).unwrap();

            let store = open(d.path(), "a", NodeId(5), 2).unwrap();
            assert_eq!(read_all(&store).unwrap().keys, keys(&[("a", "1")]));
            assert!(!d.path().join("store.db.new").exists());
        }
    }

    #[test]
    fn a_state_that_is_on_its_way_is_forgotten_by_a_restart_and_changes_nothing() {
        let d = tempfile::tempdir().unwrap();
        create(d.path(), &keys(&[("old", "x")]), NodeId(5), true).unwrap();
        let open = || open(d.path(), "a", NodeId(5), 2).unwrap();
        let mut db = open();
        put(&mut db, &[stage_of(&[("a", "1")], true), stage_of(&[("b", "2")], false)]).unwrap();

        let mut both = Sum::default();
        both.add("a", b"1");
        both.add("b", b"2");
        assert_eq!(sum_staged(&db.db).unwrap(), Some(both));

        drop(db);
        let mut db = open();
        assert_eq!(read_all(&db).unwrap().keys, keys(&[("old", "x")]));

        // There is nothing now that could take the old one's place.
        let takes_over = Write::Persist(Persist { snapshot: Some(9), ..persist_of(4, &[]) });
        assert!(put(&mut db, &[takes_over]).is_err());
        assert_eq!(read_all(&db).unwrap().keys, keys(&[("old", "x")]));

        // A first piece takes the place of all that came before.
        put(&mut db, &[stage_of(&[("c", "3")], true), stage_of(&[("a", "1")], true)]).unwrap();
        put(&mut db, &[stage_of(&[("b", "2")], false)]).unwrap();
        assert_eq!(sum_staged(&db.db).unwrap(), Some(both));
        put(&mut db, &[Write::DropStaged]).unwrap();
        assert_eq!(sum_staged(&db.db).unwrap(), Some(Sum::default()));
    }

    #[test]
    fn a_store_that_was_damaged_after_a_clean_stop_is_refused() {
        let d = tempfile::tempdir().unwrap();
        create(d.path(), &keys(&[("secret", "passphrase")]), NodeId(5), true).unwrap();

        let mut bytes = fs::read(first_file(d.path())).unwrap();
        let at = bytes.windows(10).position(|window| window == b"passphrase").unwrap();
        bytes[at] ^= 1;
        fs::write(first_file(d.path()), bytes).unwrap();

        for _restart in 0..2 {
            let refusal = open(d.path(), "a", NodeId(5), 2).err().expect("it is refused");
            assert!(refusal.to_string().contains("is damaged"), "{refusal:#}");
            assert_eq!(inspect(d.path(), 2), Held::State);
        }
    }

    #[test]
    fn a_store_from_before_the_quorum_is_one_of_a_quorum_of_one() {
        let d = tempfile::tempdir().unwrap();
        fs::create_dir_all(first_file(d.path()).parent().unwrap()).unwrap();
        let (db, _) = open_at(&first_file(d.path()), true).unwrap();
        let t = db.begin_write().unwrap();
        t.open_table(KV).unwrap().insert("a/b", b"c".as_slice()).unwrap();
        t.commit().unwrap();
        drop(db);

        for id in [7, 8] {
            let opened = read_all(&open(d.path(), "a", NodeId(id), 2).unwrap()).unwrap();
            assert_eq!(opened.keys, keys(&[("a/b", "c")]));
            // (The second start finds what the first one made.)
            assert_eq!(quorum::meta_id(&opened.loaded.meta).unwrap(), NodeId(7));
            assert_eq!((opened.loaded.applied, opened.may_bootstrap), (1, false));
        }
    }

    #[test]
    fn a_new_store_joins_or_founds_and_a_second_one_is_refused() {
        let d = tempfile::tempdir().unwrap();
        create(d.path(), &keys(&[("k", "v")]), NodeId(5), true).unwrap();
        assert!(create(d.path(), &keys(&[]), NodeId(6), true).is_err());

        let mut db = open(d.path(), "a", NodeId(9), 2).unwrap();
        let opened = read_all(&db).unwrap();
        assert_eq!((opened.loaded.applied, opened.may_bootstrap), (0, true));

        put(&mut db, &[Write::Found(quorum::bootstrap_meta(NodeId(5), &[(NodeId(5), "a".into())]))]).unwrap();
        let opened = read_all(&db).unwrap();
        assert_eq!((opened.loaded.applied, opened.may_bootstrap), (1, false));
    }

    #[test]
    fn a_write_that_goes_on_is_as_long_as_it_has_taken() {
        let s = Speed::new();
        assert_eq!(s.take_slowest_us(), 0);
        s.begin();
        s.since_us.store(1, Relaxed);
        while s.now_us() < 3000 {
            std::hint::spin_loop();
        }

        assert!(s.take_slowest_us() >= 2000);
        s.end();
        assert!(s.take_slowest_us() >= 2000);
        assert_eq!(s.take_slowest_us(), 0, "told once");
    }

    #[test]
    fn entries_of_the_log_are_counted_with_their_bytes() {
        let d = tempfile::tempdir().unwrap();
        create(d.path(), &keys(&[]), NodeId(5), true).unwrap();

        let (writer, mut reports) = Writer::start(open(d.path(), "a", NodeId(5), 2).unwrap()).unwrap();
        writer.write(Write::Persist(persist_of(1, &[(2, "two"), (3, "three")])));
        writer.write(Write::Persist(persist_of(2, &[])));
        writer.write(Write::Apply(2, Batch::default()));
        assert_eq!(writer.logged.get(), (2, 8));
        drop(writer);
        assert!(matches!(reports.try_recv(), Ok(Ok(Written::Persisted(1)))));
    }

    #[test]
    fn a_store_that_holds_a_clusters_state_is_told_from_one_that_never_took_part() {
        let d = tempfile::tempdir().unwrap();
        assert_eq!(inspect(d.path(), 2), Held::Nothing);
        create(d.path(), &keys(&[("k", "v")]), NodeId(5), true).unwrap();
        assert_eq!(inspect(d.path(), 2), Held::Blank);

        let mut db = open(d.path(), "a", NodeId(9), 2).unwrap();
        assert_eq!(inspect(d.path(), 2), Held::InUse);
        put(&mut db, &[Write::Found(quorum::bootstrap_meta(NodeId(5), &[(NodeId(5), "a".into())]))]).unwrap();
        drop(db);
        assert_eq!(inspect(d.path(), 2), Held::State);

        let first = set_aside(d.path()).unwrap();
        assert_eq!(inspect(d.path(), 2), Held::Nothing);
        create(d.path(), &keys(&[]), NodeId(6), false).unwrap();
        fs::write(first_file(d.path()), b"no database").unwrap();
        assert_eq!(inspect(d.path(), 2), Held::State, "what cannot be read may be what someone needs");

        let second = set_aside(d.path()).unwrap();
        assert!(first != second && first.exists() && second.exists());
    }

    #[test]
    fn log_and_state_change_in_the_order_of_the_jobs() {
        let d = tempfile::tempdir().unwrap();
        create(d.path(), &keys(&[("old", "x")]), NodeId(5), true).unwrap();
        let mut db = open(d.path(), "a", NodeId(9), 2).unwrap();
        let mut batch = Batch::default();
        batch.put("new", Bytes::from_static(b"y"));
        batch.delete("old");
        let jobs = [
            Write::Persist(persist_of(1, &[(2, "two"), (3, "three"), (4, "four")])),
            Write::Persist(persist_of(2, &[(4, "other four")])),
            Write::Apply(3, batch),
            Write::Persist(Persist { delete_to: Some(2), ..persist_of(3, &[]) }),
        ];
        put(&mut db, &jobs).unwrap();
        let opened = read_all(&db).unwrap();
        assert_eq!(opened.loaded.entries, [Bytes::from_static(b"three"), Bytes::from_static(b"other four")]);
        assert_eq!((opened.loaded.applied, opened.keys), (3, keys(&[("new", "y")])));

        let p = Persist { snapshot: Some(9), ..persist_of(4, &[]) };
        put(&mut db, &[stage_of(&[("whole", "state")], true), Write::Persist(p)]).unwrap();
        let opened = read_all(&db).unwrap();
        assert_eq!((opened.loaded.entries.len(), opened.loaded.applied), (0, 9));
        assert_eq!(opened.keys, keys(&[("whole", "state")]));
    }

    const LEVEL_2: (&str, &str) = (level::KEY, "\x02\0");

    fn files(data: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
        let paths = fs::read_dir(data.join("store.db")).unwrap().map(|e| e.unwrap().path());
        paths.map(|p| (p.clone(), fs::read(p).unwrap())).collect()
    }

    /// An entry of the log, as `quorum` stores it, that sets the level.
    fn entry_with_level(number: u16) -> Bytes {
        let mut batch = Batch::default();
        batch.put(level::KEY, replica::encoded(&number));

        let mut e = denc::Encoder::new(denc::Features::ALL);
        e.versioned(1, 1, |e| {
            e.u64(1);
            e.u64(2);
            e.u8(0);
            e.blob(&Proposal { version: 2, batch }.to_bytes());
        });
        e.finish()
    }

    #[test]
    fn older_programs_are_locked_out_by_each_way_in_which_a_level_arrives_and_change_nothing() {
        let founds = vec![Write::Found(quorum::bootstrap_meta(NodeId(5), &[(NodeId(5), "a".into())]))];
        let snapshot = Write::Persist(Persist { snapshot: Some(9), ..persist_of(1, &[]) });
        let logs = Write::Persist(Persist { put: vec![(2, entry_with_level(2))], ..persist_of(1, &[]) });
        for jobs in [founds, vec![stage_of(&[LEVEL_2], true), snapshot], vec![logs]] {
            let d = tempfile::tempdir().unwrap();
            create(d.path(), &keys(&[LEVEL_2]), NodeId(5), true).unwrap();

            // What a raise leaves that was cut short.
            fs::write(d.path().join("store.db/state.redb"), "outdated").unwrap();
            let mut db = open(d.path(), "a", NodeId(5), 2).unwrap();
            put(&mut db, &jobs).unwrap();
            drop(db);

            let before = files(d.path());
            let refusal = format!("{:#}", open(d.path(), "a", NodeId(5), 1).err().unwrap());
            assert!(refusal.contains("format level 2 is in use"), "{refusal}");
            assert_eq!(inspect(d.path(), 1), Held::State);
            assert!(create(d.path(), &keys(&[]), NodeId(6), true).is_err());
            assert!(Database::open(first_file(d.path())).is_err(), "a release that knows no levels");
            assert!(files(d.path()) == before);
            assert_eq!(read_all(&open(d.path(), "a", NodeId(5), 2).unwrap()).unwrap().keys, keys(&[LEVEL_2]));
        }
    }

    #[test]
    fn a_new_member_takes_the_level_of_the_quorum_that_it_joins_unless_it_cannot_read_it() {
        let d = tempfile::tempdir().unwrap();
        create(d.path(), &keys(&[LEVEL_2]), NodeId(5), false).unwrap();

        let mut db = open(d.path(), "a", NodeId(5), 2).unwrap();
        let snapshot = || Write::Persist(Persist { snapshot: Some(9), ..persist_of(1, &[]) });
        put(&mut db, &[stage_of(&[("k", "v")], true), snapshot()]).unwrap();
        assert!(put(&mut db, &[stage_of(&[(level::KEY, "\x03\0")], true), snapshot()]).is_err());
        drop(db);
        assert_eq!(read_all(&open(d.path(), "a", NodeId(5), 1).unwrap()).unwrap().keys, keys(&[("k", "v")]));
    }
}
