//! [`Lab`]: a store with its objects, and the few file system operations that tests need.

use bytes::Bytes;
use fs_types::stored::SessionRecord;
use fs_types::{ClientId, ClientInst, FileType, Ino, Inode, Mode, Realm, RealmFlags, SnapInfo};
use mds_store::testing::Rados;
use mds_store::{Config, Damage, Entry, Failure, Limits, Miss, NewInode, Output, ScrubOptions, Store, Txn};
use rng::Rng;
use std::time::Duration;
use types::{PoolId, SnapId, Utime};

pub const METADATA: PoolId = PoolId(1);
pub const DATA: PoolId = PoolId(2);
pub const CLIENT: ClientId = ClientId(4100);
pub const HEAD: SnapId = SnapId::HEAD;

pub struct Lab {
    pub store: Store,
    pub rados: Rados,
    pub rng: Rng,
    pub config: Config,
    pub now: Utime,
    /// The id of the last request.
    pub tid: u64,
    pub notices: Vec<Output>,
}

impl Lab {
    /// A new file system with one session.
    pub fn new(seed: u64, limits: Limits) -> Lab {
        let config = Config { metadata_pool: METADATA, data_pools: vec![DATA], limits };
        let now = Utime::from_secs(1_000_000);
        let store = Store::create(config.clone(), now, SnapId(0));
        let rng = Rng::stream(seed, 0);
        let mut lab = Lab { store, rados: Rados::new(), rng, config, now, tid: 0, notices: Vec::new() };
        lab.opened().unwrap();

        let inst = ClientInst { name: CLIENT.name(), ..ClientInst::default() };
        lab.store.open_session(SessionRecord { inst, ..SessionRecord::default() });
        lab.sync();
        lab
    }

    /// Takes a step, and passes on the store's outputs.
    pub fn step(&mut self) {
        self.store.step(self.now);
        while let Some(output) = self.store.poll() {
            match output {
                Output::Rados(id, request) => self.rados.submit(id, request),
                Output::Ready(_) | Output::Durable(_) => {}
                notice => self.notices.push(notice),
            }
        }
    }

    /// Takes a step, and answers some request. False if there was none.
    pub fn advance(&mut self) -> bool {
        self.step();
        let answer = self.rados.complete_one(&mut self.rng);
        answer.map(|(id, answer)| self.store.answer(id, answer)).is_some()
    }

    pub fn settle(&mut self) {
        while self.advance() || self.advance() {}
    }

    pub fn tick(&mut self) {
        self.now = self.now + Duration::from_millis(100);
        self.store.tick(self.now);
    }

    pub fn idle(&mut self, ticks: usize) {
        for _ in 0..ticks {
            self.tick();
            self.settle();
        }
    }

    /// Makes all changes durable.
    pub fn sync(&mut self) {
        while self.store.durable() < self.store.last_seq() {
            self.store.flush();
            self.settle();
        }
    }

    pub fn trim(&mut self) {
        self.store.trim_journal();
        self.settle();
        assert!(!self.store.is_trimming());
    }

    /// Runs until the store is open, and no further.
    pub fn opened(&mut self) -> Result<(), Failure> {
        for _ in 0..100_000 {
            self.advance();
            match self.notices.iter().find(|notice| matches!(notice, Output::Opened | Output::Failed(_))) {
                Some(Output::Failed(failure)) => return Err(failure.clone()),
                Some(_) => return Ok(()),
                None => {}
            }
        }

        panic!("the store does not open");
    }

    /// Lets a follower take one step. Its reads are answered at once.
    pub fn follow(&mut self, follower: &mut Store) {
        follower.tick(self.now);
        follower.step(self.now);
        let mut answers = Vec::new();
        while let Some(output) = follower.poll() {
            let Output::Rados(id, request) = output else { panic!("a follower says {output:?}") };
            let writes = self.rados.writes;
            answers.push((id, self.rados.execute(request)));
            assert_eq!(self.rados.writes, writes, "a follower writes");
        }

        answers.into_iter().for_each(|(id, answer)| follower.answer(id, answer));
    }

    /// Kills the store, and starts another.
    pub fn replace(&mut self, successor: Store) -> Result<(), Failure> {
        self.rados.crash(&mut self.rng);
        self.store = successor;
        self.notices.clear();
        self.opened()
    }

    pub fn restart(&mut self) {
        self.replace(Store::open(self.config.clone())).unwrap();
    }

    /// Runs a reader again and again until it misses nothing, as a handler is run. None for damage.
    pub fn try_read<T>(&mut self, mut reader: impl FnMut(&mut Store) -> Result<T, Miss>) -> Option<T> {
        for _ in 0..100_000 {
            match reader(&mut self.store) {
                Ok(value) => return Some(value),
                Err(Miss::Wait(_)) => _ = self.advance(),
                Err(Miss::Damaged) => return None,
            }
        }

        panic!("a load does not end: {:?}", self.notices);
    }

    pub fn read<T>(&mut self, reader: impl FnMut(&mut Store) -> Result<T, Miss>) -> T {
        self.try_read(reader).unwrap_or_else(|| panic!("damage: {:?}", self.notices))
    }

    pub fn lookup(&mut self, dir: Ino, name: &str, snap: SnapId) -> Option<Entry> {
        self.read(|store| lookup(store, dir, name, snap))
    }

    /// All names of a directory in the order of readdir.
    pub fn list(&mut self, dir: Ino, snap: SnapId) -> Vec<(String, Ino)> {
        let mut names = Vec::new();
        let mut hash = 0;
        loop {
            let frag = self.read(|store| {
                assert!(store.load_inode(dir)?, "directory {dir} is lost");
                store.load_fragment(dir, hash)
            });
            let entries = self.store.entries(dir, frag, snap, hash);
            names
                .extend(entries.map(|(_, name, entry)| (String::from_utf8(name.into()).unwrap(), entry.ino)));

            if frag.is_rightmost() {
                return names;
            }

            hash = frag.last() + 1;
        }
    }

    /// The transaction of the client's next request.
    pub fn begin(&mut self) -> Txn<'_> {
        self.tid += 1;
        let mut txn = self.store.begin("test", self.now);
        txn.set_request(CLIENT, self.tid, self.tid.saturating_sub(3));
        txn
    }

    pub fn create(&mut self, dir: Ino, name: &str, file_type: FileType) -> Ino {
        assert_eq!(self.lookup(dir, name, HEAD), None);
        let ctime = self.now;
        let mut txn = self.begin();
        let ino = txn.allocate(CLIENT, None).ino;
        let inode = Inode { ino, mode: Mode::new(file_type, 0o755), nlink: 1, ctime, ..Inode::default() };
        txn.create(dir, name.as_bytes(), NewInode { inode, ..NewInode::default() });
        txn.commit();
        ino
    }

    pub fn edit(&mut self, ino: Ino, change: impl FnOnce(&mut Inode)) {
        assert!(self.read(|store| store.load_inode(ino)));
        let mut txn = self.begin();
        change(txn.inode_mut(ino));
        txn.commit();
    }

    pub fn unlink(&mut self, dir: Ino, name: &str) {
        let ino = self.lookup(dir, name, HEAD).unwrap().ino;
        let mut txn = self.begin();
        unlink(&mut txn, dir, name, ino);
        txn.commit();
    }

    /// Takes a snapshot of the root.
    pub fn snapshot(&mut self) -> SnapId {
        let stamp = self.now;
        let mut txn = self.begin();
        let id = txn.create_snapshot(Ino::ROOT, b"snap", stamp);
        let mut realm = txn.node(Ino::ROOT).unwrap().realm().unwrap().clone();
        realm.snaps.insert(
            id,
            SnapInfo { id, ino: Ino::ROOT, stamp, name: Bytes::from("snap"), ..Default::default() },
        );

        txn.set_realm(Ino::ROOT, Some(Realm { seq: id, last_created: id, ..realm }));
        txn.commit();
        id
    }

    pub fn remove_snapshot(&mut self, id: SnapId) {
        let mut txn = self.begin();
        let seq = txn.destroy_snapshot(id);
        let mut realm = txn.node(Ino::ROOT).unwrap().realm().unwrap().clone();
        realm.snaps.remove(&id);
        txn.set_realm(Ino::ROOT, Some(Realm { seq, last_destroyed: seq, ..realm }));
        txn.commit();
    }

    /// Purges a stray unless a link or a snapshot needs it.
    pub fn purge_if_unused(&mut self, ino: Ino) {
        let Some(node) = self.store.node(ino).filter(|node| node.is_stray()) else { return };
        let seen =
            node.realm().is_some() && self.store.snap_table().snaps.range(node.oldest_snap()..).count() > 0;
        if node.inode().nlink == 0 && !seen {
            self.store.purge(ino);
        }
    }

    pub fn purge_strays(&mut self) {
        self.store.scan_strays();
        let mut idle_steps = 0;
        while idle_steps < 2 {
            idle_steps = if self.advance() { 0 } else { idle_steps + 1 };
            for notice in self.notices.extract_if(.., |n| matches!(n, Output::Stray(_))).collect::<Vec<_>>() {
                let Output::Stray(ino) = notice else { unreachable!() };
                self.purge_if_unused(ino);
                idle_steps = 0;
            }
        }
    }

    /// Scrubs everything, and returns the table of damage.
    pub fn scrub(&mut self, repair: bool) -> Vec<Damage> {
        for ino in [Ino::ROOT, Ino::MDS_DIR] {
            self.store.start_scrub(ino, ScrubOptions { recursive: true, repair });
        }

        while self.store.scrub_status().is_some() {
            self.advance();
        }

        self.store.damage().cloned().collect()
    }
}

pub fn lookup(store: &mut Store, dir: Ino, name: &str, snap: SnapId) -> Result<Option<Entry>, Miss> {
    assert!(store.load_inode(dir)?, "directory {dir} is lost");
    store.lookup(dir, name.as_bytes(), snap)
}

/// Removes a name of `ino`. A stray that old names or links lead to gets a realm with all snapshots.
pub fn unlink(txn: &mut Txn<'_>, dir: Ino, name: &str, ino: Ino) {
    let node = txn.node(ino).unwrap();
    let linked = node.inode().mode.is_dir() || node.inode().nlink > 1 || node.has_old_versions();
    txn.unlink(dir, name.as_bytes());
    txn.inode_mut(ino).nlink -= 1;
    if linked {
        txn.set_realm(ino, Some(Realm { flags: RealmFlags::PARENT_GLOBAL, ..Realm::default() }));
    }
}
