//! Random transactions against a model, with tiny bounds, reordered answers, and crashes at any point.

use crate::lab::{CLIENT, DATA, HEAD, Lab, METADATA, lookup, unlink};
use crate::model::{File, Model};
use bytes::Bytes;
use fs_types::{FileType, Ino};
use mds_store::{Limits, Output, Seq, Store};
use std::rc::Rc;

struct Run {
    lab: Lab,
    model: Model,
    /// The model after each request, with that one's event. Its index is the request's id.
    history: Vec<(Seq, Model)>,
    follower: Store,
}

impl Run {
    fn new(seed: u64) -> Run {
        let mut rng = rng::Rng::stream(seed, 1);
        let limits = Limits {
            cache_bytes: *rng.pick(&[1, 40_000, 100_000, 1 << 30]),
            events_per_segment: rng.range(2, 30),
            max_segments: rng.range(1, 6) as usize,
            split_size: *rng.pick(&[3, 8, 1000]),
            preallocated_inos: rng.range(1, 10),
            purge_ops: rng.range(1, 4) as usize,
            keys_per_read: rng.range(2, 50),
        };

        let lab = Lab::new(seed, limits);
        let follower = Store::follow(lab.config.clone());
        Run { lab, model: Model::new(), history: vec![(Seq::NONE, Model::new())], follower }
    }

    fn pick(&mut self, wanted: impl Fn(&File) -> bool) -> Option<Ino> {
        let inos: Vec<Ino> =
            self.model.head.iter().filter(|(_, file)| wanted(file)).map(|(ino, _)| *ino).collect();
        (!inos.is_empty()).then(|| *self.lab.rng.pick(&inos))
    }

    /// A name that may exist. Half of them are in the oldest directory below the root, so that it splits.
    fn pick_name(&mut self) -> (Ino, String) {
        let crowded = self.model.head.iter().filter(|(_, file)| file.is_dir).nth(1).map(|(ino, _)| *ino);
        let dir =
            crowded.filter(|_| self.lab.rng.one_in(2)).or_else(|| self.pick(|file| file.is_dir)).unwrap();
        (dir, format!("n_{}", self.lab.rng.below(40)))
    }

    fn existing(&mut self) -> Option<(Ino, String, Ino)> {
        let names = self.model.names();
        (!names.is_empty()).then(|| self.lab.rng.pick(&names).clone())
    }

    /// Makes one request, unless it would fail.
    fn request(&mut self) -> Option<()> {
        let (dir, name) = self.pick_name();
        let there = self.model.head[&dir].names.get(&name).copied();
        match self.lab.rng.below(100) {
            kind @ 0..40 if there.is_none() => {
                let is_dir = kind < 6;
                let ino = self.lab.create(dir, &name, if is_dir { FileType::Dir } else { FileType::File });
                assert_eq!(self.model.head.insert(ino, File { is_dir, ..File::default() }), None);
                self.model.file(dir).names.insert(name, ino);
            }
            40..46 if there.is_none() => {
                let ino = self.pick(|file| !file.is_dir)?;
                self.lab.read(|store| store.load_inode(ino).and_then(|_| lookup(store, dir, &name, HEAD)));
                let mut txn = self.lab.begin();
                txn.link(dir, name.as_bytes(), ino, Bytes::new());
                txn.inode_mut(ino).nlink += 1;
                txn.commit();
                self.model.file(dir).names.insert(name, ino);
            }
            46..60 => self.rename(dir, name, there)?,
            60..72 => {
                let (dir, name, ino) =
                    self.existing().filter(|(.., ino)| self.model.head[ino].names.is_empty())?;
                self.lab.unlink(dir, &name);
                self.lab.purge_if_unused(ino);
                self.model.unlink(dir, &name);
            }
            72..92 => self.change_inode()?,
            92..96 => {
                let (dir, name, ino) = self.existing()?;
                self.lab.lookup(dir, &name, HEAD);
                self.lab.store.node(ino).filter(|node| node.is_stray())?;
                let mut txn = self.lab.begin();
                txn.reintegrate(dir, name.as_bytes());
                txn.commit();
            }
            96..98 if self.model.snapshots.len() < 3 => {
                let id = self.lab.snapshot();
                self.model.snapshots.insert(id, Rc::new(self.model.head.clone()));
            }
            98.. => {
                let ids = Vec::from_iter(self.model.snapshots.keys().copied());
                let id = *ids.get(self.lab.rng.index(3))?;
                self.lab.remove_snapshot(id);
                self.model.snapshots.remove(&id);
            }
            _ => return None,
        }

        self.history.push((self.lab.store.last_seq(), self.model.clone()));
        Some(())
    }

    fn rename(&mut self, dir: Ino, name: String, victim: Option<Ino>) -> Option<()> {
        let (from_dir, from_name, ino) =
            self.existing().filter(|(.., ino)| !self.model.is_below(dir, *ino))?;
        if victim.is_some_and(|victim| victim == ino || !self.model.head[&victim].names.is_empty()) {
            return None;
        }

        self.lab.read(|store| {
            lookup(store, from_dir, &from_name, HEAD).and_then(|_| lookup(store, dir, &name, HEAD))
        });

        let mut txn = self.lab.begin();
        if let Some(victim) = victim {
            unlink(&mut txn, dir, &name, victim);
            self.model.unlink(dir, &name);
        }

        txn.rename((from_dir, from_name.as_bytes()), (dir, name.as_bytes()), Bytes::new());
        txn.commit();
        self.model.file(from_dir).names.remove(&from_name);
        self.model.file(dir).names.insert(name, ino);
        Some(())
    }

    fn change_inode(&mut self) -> Option<()> {
        let (_, _, ino) = self.existing()?;
        assert!(self.lab.read(|store| store.load_inode(ino)), "{ino} is not found by its number");

        let value = self.lab.rng.below(10_000_000);
        let file = self.model.file(ino);
        let mut txn = self.lab.begin();
        if value.is_multiple_of(3) {
            file.xattr = Some(value.to_le_bytes().into());
            txn.xattrs_mut(ino).set(b"user.a", &value.to_le_bytes());
        } else if file.is_dir || txn.node(ino).unwrap().is_truncating() {
            (file.uid, txn.inode_mut(ino).uid) = (value as u32, value as u32);
        } else if std::mem::replace(&mut file.size, value) > value {
            txn.truncate(ino, 0, value);
        } else {
            txn.inode_mut(ino).size = value;
        }

        txn.commit();
        Some(())
    }

    /// The successor has every durable request, and of the others the first few.
    fn crash(&mut self) {
        self.check_notices();
        let durable = self.lab.store.durable();
        let mut successor = std::mem::replace(&mut self.follower, Store::follow(self.lab.config.clone()));
        successor.take_over();
        if self.lab.rng.one_in(2) {
            successor = Store::open(self.lab.config.clone());
        }

        self.lab.replace(successor).unwrap();
        let completed = &self.lab.store.session(CLIENT).unwrap().completed_requests;
        self.lab.tid = completed.keys().next_back().copied().unwrap_or(0);

        let lost = self.history.split_off(self.lab.tid as usize + 1);
        assert!(lost.iter().all(|(seq, _)| *seq > durable), "a durable request is lost");
        self.model = self.history.last().unwrap().1.clone();
    }

    fn check_notices(&mut self) {
        let bad = |notice: &Output| matches!(notice, Output::Failed(_) | Output::Damage(_));
        assert!(!self.lab.notices.iter().any(bad), "{:?}", self.lab.notices);
    }

    fn run(&mut self, rounds: usize) {
        for _ in 0..rounds {
            self.request();
            for _ in 0..self.lab.rng.below(8) {
                match self.lab.rng.below(200) {
                    0..20 => self.lab.tick(),
                    20..40 => self.lab.store.flush(),
                    40..70 => self.lab.follow(&mut self.follower),
                    70..73 => self.crash(),
                    73 => self.lab.store.trim_journal(),
                    _ => _ = self.lab.advance(),
                }
            }

            while self.lab.store.is_congested() {
                self.lab.advance();
            }
            assert!(self.lab.store.stats().segments <= 2 * self.lab.config.limits.max_segments as u64);
        }

        self.model.check(&mut self.lab);
        self.lab.trim();
        self.crash();
        self.model.check(&mut self.lab);
        assert_eq!(self.lab.scrub(false), []);
    }

    /// Without names and snapshots, only the objects of a new file system are left.
    fn remove_all(&mut self) {
        for id in std::mem::take(&mut self.model.snapshots).into_keys() {
            self.lab.remove_snapshot(id);
        }

        while let Some((dir, name, _)) =
            self.model.names().into_iter().find(|n| self.model.head[&n.2].names.is_empty())
        {
            self.lab.unlink(dir, &name);
            self.model.unlink(dir, &name);
        }

        self.lab.idle(1);
        self.lab.purge_strays();
        self.lab.idle(3);
        self.lab.trim();
        self.check_notices();

        let stats = self.lab.store.stats();
        let root = self.lab.store.node(Ino::ROOT).unwrap().inode().rstat;
        assert_eq!((stats.strays, stats.purge_backlog, stats.inodes), (0, 0, 12));
        assert_eq!((root.rbytes, root.rfiles, root.rsubdirs, root.rsnaps), (0, 0, 1, 0));
        assert_eq!(self.lab.rados.names(DATA), [""; 0]);

        let left = self.lab.rados.names(METADATA).into_iter().filter(|name| name.starts_with("100000"));
        assert_eq!(left.collect::<Vec<_>>(), [""; 0]);
        assert!(self.lab.rados.object(METADATA, "1.00000000").unwrap().omap.is_empty());
    }
}

#[test]
fn random_transactions_survive_crashes_at_any_point() {
    for seed in testkit::seeds(0..3) {
        println!("seed {seed}");
        let mut run = Run::new(seed);
        run.run(400);
        run.remove_all();
    }
}
