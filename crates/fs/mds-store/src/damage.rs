//! The table of damage: what a load or a scrub could not read, or found wrong. It lives in memory, as stock's
//! does.

use fs_types::{DirFrag, Frag, Ino};
use std::collections::BTreeMap;
use std::fmt;
use types::Errno;

/// Stock's `mds_damage_table_max_entries`. Further damage still gives errors, but is not listed.
const ENTRIES_MAX: usize = 10_000;

/// What is damaged. It prints as in stock's `damage ls`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DamageKind {
    /// One name in the directory `ino`. The others can be used.
    Dentry,
    /// A fragment's object is missing or has gone back to an older version, or its header is broken.
    Fragment,
    /// An inode's backtrace is missing or names another location.
    Backtrace,
    /// A directory's sums differ from what it holds.
    Statistics,
    /// An OSD refused to cut, probe or remove an object of a file. The entry goes when a retry succeeds.
    Data,
}

impl fmt::Display for DamageKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            DamageKind::Dentry => "dentry",
            DamageKind::Fragment => "dir_frag",
            DamageKind::Backtrace => "backtrace",
            DamageKind::Statistics => "statistics",
            DamageKind::Data => "data",
        })
    }
}

/// One entry of the table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    /// Its number in the table.
    pub id: u64,
    /// What is damaged.
    pub kind: DamageKind,
    /// The directory, or the inode of a backtrace.
    pub ino: Ino,
    /// The directory's fragment.
    pub frag: Frag,
    /// The name, for [`DamageKind::Dentry`].
    pub name: Vec<u8>,
    /// The path at the time; empty for an inode that is being purged.
    pub path: Vec<u8>,
    /// What an OSD answered, if it refused a request.
    pub errno: Option<Errno>,
}

#[derive(Default)]
pub(crate) struct DamageTable {
    entries: BTreeMap<(DamageKind, DirFrag, Vec<u8>), Damage>,
    last_id: u64,
}

impl DamageTable {
    /// Gives an entry its id, and returns it if it is new.
    pub fn add(&mut self, damage: Damage) -> Option<Damage> {
        let key = (damage.kind, DirFrag { ino: damage.ino, frag: damage.frag }, damage.name.clone());
        if self.entries.len() >= ENTRIES_MAX || self.entries.contains_key(&key) {
            return None;
        }
        self.last_id += 1;
        Some(self.entries.entry(key).or_insert(Damage { id: self.last_id, ..damage }).clone())
    }

    pub fn repaired(&mut self, kind: DamageKind, at: DirFrag) {
        self.entries.remove(&(kind, at, Vec::new()));
    }

    pub fn remove(&mut self, id: u64) -> Option<Damage> {
        let key = self.entries.iter().find(|(_, damage)| damage.id == id)?.0.clone();
        self.entries.remove(&key)
    }

    pub fn iter(&self) -> impl Iterator<Item = &Damage> {
        self.entries.values()
    }
}
