//! Random histories of names and snapshots, against a model of the tree and of the clients' realms.
//!
//! Each snapshot must show the tree of its time. And a client must write to a file with every snapshot that
//! holds it, or the OSDs would overwrite that snapshot's data.

use crate::lab::*;
use crate::paths::*;
use fs_types::client::*;
use fs_types::{Caps, Ino, Mode};
use rng::Rng;
use std::collections::{BTreeMap, BTreeSet};
use types::SnapId;

/// Paths below a directory, each with its inode and mode.
type Tree = BTreeMap<String, (Ino, Mode)>;

struct Snapshot {
    dir: Ino,
    name: String,
    tree: Tree,
}

#[derive(Default)]
struct Model {
    names: BTreeMap<(Ino, String), Ino>,
    modes: BTreeMap<Ino, Mode>,
    snapshots: BTreeMap<SnapId, Snapshot>,
}

impl Model {
    fn tree(&self, dir: Ino) -> Tree {
        let mut tree = Tree::new();
        for ((_, name), ino) in self.names.iter().filter(|((parent, _), _)| *parent == dir) {
            tree.insert(format!("/{name}"), (*ino, self.modes[ino]));
            tree.extend(self.tree(*ino).into_iter().map(|(path, below)| (format!("/{name}{path}"), below)));
        }
        tree
    }
}

/// The realms of one client, kept by the rules of libcephfs and Linux.
#[derive(Default)]
struct Realms {
    known: BTreeMap<Ino, RealmInfo>,
    of_inode: BTreeMap<Ino, Ino>,
}

impl Realms {
    fn learn(&mut self, trace: &bytes::Bytes) {
        for info in decode_snap_trace(trace).unwrap() {
            let known = self.known.entry(info.ino).or_default();
            known.parent = info.parent;
            if info.seq > known.seq {
                *known = info;
            }
        }
    }

    fn chain(&self, ino: Ino) -> Vec<RealmInfo> {
        let first = self.known.get(&self.of_inode[&ino]);
        std::iter::successors(first, |realm| self.known.get(&realm.parent)).cloned().collect()
    }

    /// Takes in what one request has caused. Messages about realms come before its reply.
    fn follow(&mut self, lab: &mut Lab, client: u64) {
        for message in lab.take::<MClientSnap>(client) {
            for ino in &message.split_inos {
                self.of_inode.entry(*ino).and_modify(|realm| *realm = message.split);
            }
            for nested in &message.split_realms {
                self.known.entry(*nested).and_modify(|realm| realm.parent = message.split);
            }
            self.learn(&message.trace);
        }

        for reply in std::mem::take(&mut lab.client(client).replies).into_values().flatten() {
            self.learn(&reply.snap_trace);
            let trace = reply.decode_trace().unwrap();
            let stats = trace.dentry.iter().map(|dentry| &dentry.dir).chain(&trace.target);
            let with_caps = stats.filter(|stat| stat.snap == SnapId::HEAD && !stat.cap.caps.is_empty());
            self.of_inode.extend(with_caps.map(|stat| (stat.ino, stat.cap.realm)));
        }

        self.of_inode.retain(|ino, _| lab.client(client).caps.contains_key(ino));
        let used: BTreeSet<Ino> =
            self.of_inode.keys().flat_map(|ino| self.chain(*ino)).map(|r| r.ino).collect();
        self.known.retain(|ino, _| used.contains(ino));
    }
}

/// The tree at `path` from `base`, as the MDS lists it.
fn listed(lab: &mut Lab, base: Ino, path: &str) -> Tree {
    let mut tree = Tree::new();
    let reply = lab.try_as(X, &request(Op::Readdir(ReaddirArgs::default()), base, path)).unwrap();
    for entry in listing(&reply).entries {
        let name = text(&entry.name);
        if entry.inode.mode.is_dir() {
            let below = listed(lab, base, &format!("{path}/{name}"));
            tree.extend(below.into_iter().map(|(path, below)| (format!("/{name}{path}"), below)));
        }
        tree.insert(format!("/{name}"), (entry.inode.ino, entry.inode.mode));
    }

    tree
}

/// One random request of `X`. The model follows if it succeeds.
fn change(lab: &mut Lab, model: &mut Model, rng: &mut Rng, step: u32) {
    let linked: Vec<((Ino, String), Ino)> = model.names.clone().into_iter().collect();
    let dirs = linked.iter().map(|(_, ino)| *ino).filter(|ino| model.modes[ino].is_dir());
    let dir = *rng.pick(&dirs.chain([Ino::ROOT]).collect::<Vec<_>>());
    let to = (dir, rng.pick(&["a", "b", "c", "d"]).to_string());
    let choice = if linked.is_empty() { 0 } else { rng.below(20) };
    let (from, ino) = linked.get(rng.index(linked.len().max(1))).cloned().unwrap_or_default();
    let two = |op| with_path2(request(op, dir, &to.1), from.0, &from.1);

    let snapshot = model.snapshots.keys().nth(rng.index(model.snapshots.len() + 1)).copied();
    let chmod = SetattrArgs { mask: SetattrMask::MODE, mode: Mode(step), ..SetattrArgs::default() };
    let request = match (choice, snapshot.map(|id| &model.snapshots[&id])) {
        (0..=2, _) => request(Op::Mkdir(Mode(0o755)), dir, &to.1),
        (3..=5, _) => request(Op::Mknod(MknodArgs::default()), dir, &to.1),
        (6 | 7, _) => two(Op::Link),
        (8..=11, _) => two(Op::Rename),
        (12 | 13, _) => {
            request(if model.modes[&ino].is_dir() { Op::Rmdir } else { Op::Unlink }, from.0, &from.1)
        }
        (14 | 15, _) => request(Op::Mksnap, dir, &format!("/s{step}")),
        (16, Some(snapshot)) => request(Op::Rmsnap, snapshot.dir, &format!("/{}", snapshot.name)),
        (17, _) if !rng.one_in(4) => set_xattr(dir, "ceph.quota.max_files", "999", XattrFlags::NONE),
        (17, _) if dir != Ino::ROOT => set_xattr(dir, "ceph.dir.subvolume", "1", XattrFlags::NONE),
        _ => setattr(ino, chmod),
    };

    let outcome = lab.try_as(X, &request);
    println!(
        "{step}: {} {:?} {:?}: {:?}",
        request.op.name(),
        request.path,
        request.path2,
        outcome.as_ref().err()
    );

    let Ok(reply) = outcome else { return };
    let stat = reply.decode_trace().unwrap().target;
    match (request.op, &stat) {
        (Op::Mkdir(_) | Op::Mknod(_) | Op::Link, Some(stat)) => _ = model.names.insert(to, stat.ino),
        (Op::Rename, Some(_)) => {
            model.names.remove(&from);
            model.names.insert(to, ino);
        }
        (Op::Unlink | Op::Rmdir, _) => _ = model.names.remove(&from),
        (Op::Mksnap, Some(stat)) => {
            model
                .snapshots
                .insert(stat.snap, Snapshot { dir, name: format!("s{step}"), tree: model.tree(dir) });
        }
        (Op::Rmsnap, _) => model.snapshots.retain(|id, _| Some(*id) != snapshot),
        _ => {}
    }

    model.modes.extend(stat.map(|stat| (stat.ino, stat.mode)));
}

fn check_snapshots(lab: &mut Lab, model: &Model) {
    for Snapshot { dir, name, tree } in model.snapshots.values() {
        assert_eq!(listed(lab, *dir, &format!("/{name}")), *tree, "snapshot {name}");
    }
}

fn run(seed: u64) {
    let mut lab = Lab::new();
    let mut model = Model::default();
    let rng = &mut Rng::stream(seed, 0);
    let mut clients = [(X, Realms::default()), (Y, Realms::default())];
    for step in 0..150 {
        change(&mut lab, &mut model, rng, step);
        clients.iter_mut().for_each(|(client, realms)| realms.follow(&mut lab, *client));
        let client = *rng.pick(&[X, Y]);
        let names = model.names.len();
        match (rng.below(40), model.names.iter().nth(rng.index(names.max(1)))) {
            (0, _) => {
                lab.restart();
                // These clients give no lease back, so those of the last daemon must end.
                lab.wait(10);
                check_snapshots(&mut lab, &model);
            }
            (1..=12, Some((_, ino))) => _ = lab.call(Y, &getattr(*ino)),
            (13..=16, Some(((dir, name), _))) => {
                _ = lab.call(X, &request(Op::Lookup(Caps::NONE), *dir, name))
            }
            (17..=24, Some((_, ino))) if lab.client(client).caps.contains_key(ino) => {
                lab.release(client, *ino)
            }
            _ => {}
        }

        for (client, realms) in &mut clients {
            realms.follow(&mut lab, *client);
            for ino in
                realms.of_inode.keys().filter(|ino| model.modes.get(ino).is_some_and(|mode| mode.is_file()))
            {
                let context = write_context(&realms.chain(*ino));
                let holds = |snapshot: &Snapshot| snapshot.tree.values().any(|(held, _)| held == ino);
                let missed =
                    model.snapshots.iter().find(|(id, snapshot)| holds(snapshot) && !context.contains(id));
                assert_eq!(
                    missed.map(|(_, snapshot)| &snapshot.name),
                    None,
                    "client {client} writes to {ino}"
                );
            }
        }
    }

    check_snapshots(&mut lab, &model);
    for Snapshot { dir, name, .. } in model.snapshots.values() {
        lab.try_as(X, &request(Op::Rmsnap, *dir, &format!("/{name}"))).unwrap();
    }

    for (path, (_, mode)) in model.tree(Ino::ROOT).iter().rev() {
        lab.run(if mode.is_dir() { Op::Rmdir } else { Op::Unlink }, &path[1..]).unwrap();
    }

    lab.client(Y).caps.keys().copied().collect::<Vec<_>>().into_iter().for_each(|ino| lab.release(Y, ino));
    lab.drop_caps();
    assert_eq!(lab.strays(), 0);
}

#[test]
fn snapshots_keep_their_trees_and_their_data() {
    for seed in testkit::seeds(0..6) {
        println!("seed {seed}");
        run(seed);
    }
}
