//! The real database on a simulated device, which fails writes and syncs, loses power, and rots.

use super::*;
use redb::{BackendError, StorageBackend};
use rng::Rng;
use std::io;
use std::sync::{Mutex, MutexGuard};

const PAGE: usize = 4096;

/// A file below Linux's page cache.
#[derive(Debug)]
struct Medium {
    rng: Rng,
    disk: Vec<u8>,
    /// Cached pages, and whether each is dirty.
    cache: BTreeMap<usize, (Vec<u8>, bool)>,
    /// Writes and syncs that succeed before one fails.
    fails_after: Option<u64>,
    /// The process is dead, so redb cannot close the database.
    is_killed: bool,
}

impl Medium {
    fn page(&mut self, n: usize) -> &mut (Vec<u8>, bool) {
        self.cache.entry(n).or_insert_with(|| (self.disk[n * PAGE..][..PAGE].to_vec(), false))
    }

    fn fails_now(&mut self) -> bool {
        let fails = self.fails_after == Some(0);
        self.fails_after = self.fails_after.and_then(|left| left.checked_sub(1));
        fails
    }

    /// Writes this share of the dirty pages. Like ext4, it marks the others clean too.
    fn write_back(&mut self, percent: u64) {
        for (n, (bytes, is_dirty)) in &mut self.cache {
            if std::mem::take(is_dirty) && self.rng.percent(percent) {
                self.disk[n * PAGE..][..PAGE].copy_from_slice(bytes);
            }
        }
    }

    fn drop_cache(&mut self) {
        self.cache.retain(|_, (_, is_dirty)| *is_dirty);
    }

    fn lose_power(&mut self) {
        self.write_back(50);
        self.cache.clear();
    }

    /// Flips a bit in one of the pages that are not empty.
    fn rot(&mut self) {
        let used = Vec::from_iter(self.disk.chunks(PAGE).enumerate().filter(|(_, page)| page[0] != 0));
        let page = self.rng.pick(&used).0;
        self.disk[page * PAGE + self.rng.index(PAGE)] ^= 1 << self.rng.below(8);
        self.drop_cache();
    }

    fn rot_text(&mut self, text: &[u8]) {
        while let Some(at) = self.disk.windows(text.len()).position(|window| window == text) {
            self.disk[at] ^= 1;
        }
        self.drop_cache();
    }
}

#[derive(Clone, Debug)]
struct Device(Arc<Mutex<Medium>>);

fn io_error() -> BackendError {
    io::Error::from(rustix::io::Errno::IO).into()
}

impl Device {
    fn medium(&self) -> MutexGuard<'_, Medium> {
        self.0.lock().unwrap()
    }

    fn of_living_process(&self) -> Result<MutexGuard<'_, Medium>, BackendError> {
        let medium = self.medium();
        if medium.is_killed { Err(io_error()) } else { Ok(medium) }
    }
}

impl StorageBackend for Device {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.medium().disk.len() as u64)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let mut medium = self.medium();
        if offset as usize + out.len() > medium.disk.len() {
            return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
        }

        for (n, part) in out.chunks_mut(PAGE).enumerate() {
            part.copy_from_slice(&medium.page(offset as usize / PAGE + n).0[..part.len()]);
        }
        Ok(())
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        let mut medium = self.of_living_process()?;
        medium.disk.resize(len as usize, 0);
        medium.cache.retain(|n, _| n * PAGE < len as usize);
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        let mut medium = self.of_living_process()?;
        if medium.fails_now() {
            medium.write_back(70);
            return Err(io_error());
        }

        medium.write_back(100);
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        assert!((offset as usize).is_multiple_of(PAGE), "redb writes from the start of a page");
        let mut medium = self.of_living_process()?;
        if medium.fails_now() {
            return Err(io_error());
        }

        for (n, part) in data.chunks(PAGE).enumerate() {
            let (bytes, is_dirty) = medium.page(offset as usize / PAGE + n);
            bytes[..part.len()].copy_from_slice(part);
            *is_dirty = true;
        }
        Ok(())
    }
}

/// A member's process on a device. The folder only holds the format level.
struct Host {
    device: Device,
    folder: tempfile::TempDir,
    store: Option<Store>,
}

impl Host {
    fn new(seed: u64) -> Host {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir(folder.path().join("store.db")).unwrap();
        fs::write(first_file(folder.path()), "").unwrap();

        let rng = Rng::new(seed);
        let medium =
            Medium { rng, disk: vec![], cache: BTreeMap::new(), fails_after: None, is_killed: false };
        let mut host = Host { device: Device(Arc::new(Mutex::new(medium))), folder, store: None };

        host.open().unwrap();
        host.write(&[Write::Persist(persist_of(0, None)), Write::Apply(0, Batch::default())]).unwrap();
        host
    }

    fn store(&self) -> &Store {
        self.store.as_ref().expect("the process runs")
    }

    fn open(&mut self) -> anyhow::Result<()> {
        self.device.medium().is_killed = false;
        let device = self.device.clone();
        let pages = Pages::new(device.clone(), move || device.medium().drop_cache());

        let db = open_pages(&pages, Path::new("device"))?;
        self.store = Some(Store { db, pages, fence: Fence::read(self.folder.path(), levels::FIRST)? });
        Ok(())
    }

    fn start(&mut self) -> anyhow::Result<Opened> {
        self.open()?;
        read_all(self.store())
    }

    fn kill(&mut self) {
        self.device.medium().is_killed = true;
        self.store = None;
    }

    fn write(&mut self, jobs: &[Write]) -> anyhow::Result<()> {
        let store = self.store.as_mut().expect("the process runs");
        write(&store.db, &mut store.fence, jobs)
    }

    /// Writes more than redb's cache holds.
    fn flush_redbs_cache(&mut self) {
        for n in 0..2 * CACHE_BYTES / 30_000 {
            self.write(&[put(&format!("traffic/{n}"), vec![1; 30_000])]).unwrap();
        }
    }
}

fn put(key: &str, value: impl Into<Bytes>) -> Write {
    let mut batch = Batch::default();
    batch.put(key, value);
    Write::Apply(0, batch)
}

/// A vote in the term `n`, with the entry `n`.
fn persist_of(n: u64, entry: Option<Bytes>) -> Persist {
    Persist {
        token: n,
        snapshot: None,
        delete_from: None,
        put: Vec::from_iter(entry.map(|entry| (n, entry))),
        delete_to: None,
        meta: format!("vote in term {n}").into(),
    }
}

fn key_of(entry: usize) -> String {
    format!("key/{}", entry % 17)
}

/// The entries that the store was given, and how far it has acknowledged them.
#[derive(Default)]
struct Model {
    entries: Vec<Bytes>,
    logged: usize,
    applied: usize,
}

impl Model {
    /// Logs or applies one entry.
    fn step(&mut self, host: &mut Host, rng: &mut Rng) -> anyhow::Result<()> {
        if self.applied < self.logged {
            let mut batch = Batch::default();
            batch.put(key_of(self.applied), self.entries[self.applied].clone());
            host.write(&[Write::Apply(self.applied as u64 + 1, batch)])?;
            self.applied += 1;
            return Ok(());
        }

        let entry = Bytes::from(vec![rng.next_u64() as u8 | 0x80; *rng.pick(&[20, 900, 3500, 7000, 20_000])]);
        self.entries.push(entry.clone());
        host.write(&[Write::Persist(persist_of(self.entries.len() as u64, Some(entry)))])?;
        self.logged += 1;
        Ok(())
    }

    /// Checks what a store has opened with, and goes on from there.
    fn check(&mut self, opened: &Opened, has_rotted: bool) {
        let logged = opened.loaded.entries.len();
        assert!(logged >= self.logged, "{logged} of {} acknowledged entries are left", self.logged);
        assert!(opened.loaded.entries == self.entries[..logged], "an entry has changed");
        assert_eq!(opened.loaded.meta, persist_of(logged as u64, None).meta);

        // Rot may undo the last change of the state, which the log then repeats.
        let applied = opened.loaded.applied as usize;
        assert!(applied + usize::from(has_rotted) >= self.applied, "the state has gone back to {applied}");
        let state = BTreeMap::from_iter((0..applied).map(|n| (key_of(n), self.entries[n].clone())));
        assert!(opened.keys == state, "the state is not that of entry {applied}");

        self.entries.truncate(logged);
        self.logged = logged;
        self.applied = applied;
    }
}

fn run(seed: u64) {
    let mut rng = Rng::stream(seed, 1);
    let mut host = Host::new(seed);
    let mut model = Model::default();
    let mut has_rotted = false;

    for round in 0..12 {
        if rng.percent(70) {
            host.device.medium().fails_after = Some(rng.below(60));
        }
        for _ in 0..rng.range(1, 10) {
            if model.step(&mut host, &mut rng).is_err() {
                break;
            }
        }
        host.device.medium().fails_after = None;

        if round >= 8 && rng.percent(50) {
            has_rotted = true;
            host.device.medium().rot();
        }

        match rng.below(3) {
            0 => host.store = None,
            1 => host.kill(),
            _ => {
                host.kill();
                host.device.medium().lose_power();
            }
        }

        match host.start() {
            Ok(opened) => model.check(&opened, has_rotted),
            Err(e) if has_rotted && e.is::<Damaged>() => return,
            Err(e) => panic!("round {round}: {e:#}"),
        }
    }
}

#[test]
fn a_store_has_all_that_it_acknowledged_or_is_refused_for_rot() {
    for seed in testkit::seeds(0..40) {
        assert!(std::panic::catch_unwind(|| run(seed)).is_ok(), "LOLIGO_SEEDS={seed}");
    }
}

#[test]
fn a_page_that_rots_while_the_store_is_open_is_neither_read_nor_copied() {
    let mut host = Host::new(1);
    for n in 100..200 {
        host.write(&[put(&format!("secret/{n}"), vec![b'0'; 170])]).unwrap();
    }
    host.write(&[put("secret/150", "correct horse")]).unwrap();
    host.flush_redbs_cache();

    let running = AtomicBool::new(false);
    assert_eq!(host.store().pages.verify(&running), Ok(()));
    host.device.medium().rot_text(b"correct horse");
    assert!(host.store().pages.verify(&running).is_err());

    assert!(host.write(&[put("secret/150b", "neighbour")]).is_err());
    assert!(host.store().pages.damage().is_some());
    host.store = None;
    assert!(host.start().is_err_and(|e| e.is::<Damaged>()));
}

#[test]
fn rot_in_the_last_vote_is_not_taken_for_an_interrupted_write() {
    let mut host = Host::new(1);
    host.write(&[Write::Persist(persist_of(7, None))]).unwrap();
    host.kill();

    host.device.medium().rot_text(b"vote in term 7");
    assert!(host.start().is_err_and(|e| e.is::<Damaged>()));
}

fn blank() -> anyhow::Result<Option<BTreeMap<String, Bytes>>> {
    Ok(Some(BTreeMap::from([("blank".to_owned(), Bytes::new())])))
}

#[test]
fn a_damaged_store_is_kept_and_replaced_under_a_new_identity_three_times() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path();
    create(data, &BTreeMap::new(), NodeId(5), true).unwrap();

    let reopen = |id| read_all(&open_or_replace(data, "a", NodeId(id), 2, blank)?);
    assert_eq!(quorum::meta_id(&reopen(6).unwrap().loaded.meta).unwrap(), NodeId(5));

    let harms: [fn(&Path); 3] = [
        |data| fs::write(first_file(data), "").unwrap(),
        |data| fs::write(first_file(data), [7; 8192]).unwrap(),
        |data| repair::mark(&data.join("store.db"), "it differs").unwrap(),
    ];
    for (n, harm) in (1..).zip(harms) {
        harm(data);
        let alone = open_or_replace(data, "a", NodeId(9), 2, || Ok(None));
        assert!(alone.is_err_and(|e| e.is::<Damaged>()));

        let opened = reopen(10 + n).unwrap();
        assert_eq!(quorum::meta_id(&opened.loaded.meta).unwrap(), NodeId(10 + n));
        assert!(opened.keys.contains_key("blank") && !opened.may_bootstrap);
        assert!(data.join(format!("store.db.damaged-{n}/kv.redb")).exists());
    }

    harms[0](data);
    let refusal = format!("{:#}", reopen(20).err().unwrap());
    assert!(refusal.contains("Check the disk"), "{refusal}");
}
