//! [`Model`]: what a file system should hold, and its comparison with what a store holds.

use crate::lab::{HEAD, Lab, lookup};
use fs_types::Ino;
use std::collections::BTreeMap;
use types::SnapId;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct File {
    pub is_dir: bool,
    pub uid: u32,
    pub size: u64,
    pub xattr: Option<Vec<u8>>,
    pub names: BTreeMap<String, Ino>,
}

pub type Tree = BTreeMap<Ino, File>;

#[derive(Clone)]
pub struct Model {
    pub head: Tree,
    pub snapshots: BTreeMap<SnapId, std::rc::Rc<Tree>>,
}

impl Model {
    pub fn new() -> Model {
        Model {
            head: [(Ino::ROOT, File { is_dir: true, ..File::default() })].into(),
            snapshots: BTreeMap::new(),
        }
    }

    pub fn file(&mut self, ino: Ino) -> &mut File {
        self.head.get_mut(&ino).unwrap()
    }

    /// Each name with its directory and inode.
    pub fn names(&self) -> Vec<(Ino, String, Ino)> {
        self.head
            .iter()
            .flat_map(|(dir, file)| file.names.iter().map(|(n, ino)| (*dir, n.clone(), *ino)))
            .collect()
    }

    pub fn is_below(&self, ino: Ino, dir: Ino) -> bool {
        ino == dir || self.head[&dir].names.values().any(|child| self.is_below(ino, *child))
    }

    pub fn unlink(&mut self, dir: Ino, name: &str) {
        let ino = self.file(dir).names.remove(name).unwrap();
        if !self.head.values().any(|file| file.names.values().any(|linked| *linked == ino)) {
            self.head.remove(&ino);
        }
    }

    /// Panics unless the store has the same trees.
    pub fn check(&self, lab: &mut Lab) {
        assert!(self.snapshots.keys().eq(lab.store.snap_table().snaps.keys()));
        compare(lab, &self.head, Ino::ROOT, HEAD);
        for (snap, tree) in &self.snapshots {
            compare(lab, tree, Ino::ROOT, *snap);
        }
    }
}

fn compare(lab: &mut Lab, tree: &Tree, dir: Ino, snap: SnapId) {
    let mut listed = lab.list(dir, snap);
    listed.sort();
    assert_eq!(listed, Vec::from_iter(tree[&dir].names.clone()), "directory {dir} in {snap:?}");

    for (name, ino) in listed {
        assert_eq!(lab.read(|store| lookup(store, dir, &name, snap)).map(|entry| entry.ino), Some(ino));
        let version = lab.store.version(ino, snap).unwrap();
        let file = &tree[&ino];
        let found = (version.inode.uid, version.inode.size, version.xattrs.get(b"user.a"));
        assert_eq!(found, (file.uid, file.size, file.xattr.as_deref()), "{name}, {ino} in {snap:?}");
        if file.is_dir {
            compare(lab, tree, ino, snap);
        }
    }
}
