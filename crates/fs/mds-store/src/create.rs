//! Creating a file system: an empty root, the rank's own directories, the tables and both logs.

use crate::config::Config;
use crate::directory::Key;
use crate::io::Io;
use crate::node::FIRST_SNAP;
use crate::output::Seq;
use crate::state::{Phase, Store};
use fs_types::stored::{JournalPointer, SnapState};
use fs_types::{DirFrag, FileType, Frag, Ino, Inode, InodeRecord, Layout, Mode, NestStat, Realm};
use std::sync::Arc;
use types::{SnapId, Utime, hash};

fn directory(ino: Ino, permissions: u32, now: Utime) -> InodeRecord {
    let rstat = NestStat { rsubdirs: 1, rctime: now, ..NestStat::default() };
    let inode = Inode {
        ino,
        version: 1,
        mode: Mode::new(FileType::Dir, permissions),
        nlink: 1,
        ctime: now,
        btime: now,
        mtime: now,
        truncate_size: u64::MAX,
        dir_hash: hash::STR_HASH_RJENKINS,
        rstat,
        accounted_rstat: rstat,
        xattr_version: 1,
        backtrace_version: 1,
        ..Inode::default()
    };

    let mut record = InodeRecord { inode, ..InodeRecord::default() };
    if ino.is_base() {
        record.rare.realm = Some(Box::new(Realm { seq: SnapId(1), ..Realm::default() }));
    }

    record
}

impl Store {
    /// Makes a new file system. [`crate::Output::Opened`] follows.
    ///
    /// `last_snap` is the highest snapshot id that its data pools have ever had: those cannot be used again.
    pub fn create(config: Config, now: Utime, last_snap: SnapId) -> Store {
        let mut store = Store::new(config, Phase::Creating, Io::default());
        store.now = now;
        store.create_tables(last_snap.max(SnapId(1)));
        store.create_directories();
        store.write_record(
            Ino::JOURNAL_POINTER.object(0),
            &JournalPointer { front: Ino::JOURNAL, back: Ino::NONE },
        );
        store.save_sessions();

        // The first checkpoint stores the rest.
        store.start_segment();
        store.trim_journal();
        store
    }

    pub(crate) fn create_tables(&mut self, last_snap: SnapId) {
        let tables = &mut self.tables;
        tables.inos.state.free.insert_range(Ino::FIRST_ALLOCATED.0, Ino::FIRST_ALLOCATED.0);
        tables.snaps.state = SnapState {
            last_snap,
            last_created: last_snap,
            last_destroyed: last_snap,
            realms_v2_since: SnapId(last_snap.0.saturating_add(1)),
            ..SnapState::default()
        };
        (tables.inos.version, tables.snaps.version) = (1, 1);
    }

    fn create_directories(&mut self) {
        let now = self.now;
        let first_event = Seq::NONE.next();
        let mut root = directory(Ino::ROOT, 0o755, now);
        root.inode.layout = Arc::new(Layout::in_pool(self.default_pool()));
        self.cache.insert_base(root);
        self.cache.insert_base(directory(Ino::MDS_DIR, 0o500, now));
        self.cache.dirty_bases.extend([Ino::ROOT, Ino::MDS_DIR]);

        let strays = (0..Ino::STRAY_DIRS).map(Ino::stray_dir);
        for (index, ino) in strays.clone().enumerate() {
            let name = format!("stray{index}");
            let hash = self.name_hash(Ino::MDS_DIR, name.as_bytes());
            let key = Key { hash, name: name.as_bytes().into(), last: SnapId::HEAD };
            self.cache.insert(Ino::MDS_DIR, &key, FIRST_SNAP, directory(ino, 0o500, now), b"");
            self.cache.dirty_name(Ino::MDS_DIR, &key, first_event);
        }

        for ino in strays.chain([Ino::ROOT, Ino::MDS_DIR]) {
            self.cache.set_complete(DirFrag { ino, frag: Frag::ROOT });
            self.cache.dirty_fragment(ino, 0, first_event).fnode.version = 1;
            self.cache.dirty_backtrace(ino, first_event);
        }

        let (fragstat, rstat) = self.sums(Ino::MDS_DIR, Frag::ROOT);
        let fnode = &mut self.cache.fragment_mut(Ino::MDS_DIR, 0).fnode;
        (fnode.fragstat, fnode.accounted_fragstat, fnode.rstat, fnode.accounted_rstat) =
            (fragstat, fragstat, rstat, rstat);

        let inode = &mut self.cache.cached_mut(Ino::MDS_DIR).record.inode;
        inode.rstat.add_delta(&rstat, &NestStat::default());
        (inode.dirstat, inode.accounted_rstat) = (fragstat, inode.rstat);
    }
}
