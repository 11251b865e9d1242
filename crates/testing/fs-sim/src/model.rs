//! [`Model`]: the tree as registers with histories, which say what a read may return.
//!
//! The workload never has two changes of one register in flight, so each history has one order, and each
//! change's result is known beforehand. Reads run beside anything. A read may return the value that was
//! current when it began, or a later one. The changes of a dead client that were not safe are *in doubt*
//! until an audit has read the whole tree.

use std::collections::{BTreeMap, BTreeSet};

/// A file or directory. It is stored as the inode's group, so every reply says which one it describes.
pub type Node = u32;
/// The root directory. No name leads to it, so 0 also stands for an absent name.
pub const ROOT: Node = 0;
/// The names that a directory can have.
pub const NAMES: u8 = 10;
/// The snapshots that a directory can have at once.
pub const SNAPSHOTS: u8 = 2;
/// The permissions of a new inode.
pub const FIRST_MODE: u32 = 0o755;

/// Directories have even numbers.
pub fn is_dir(node: Node) -> bool {
    node.is_multiple_of(2)
}

/// The register of its directory that a snapshot with this serial number is in.
pub fn snapshot_slot(serial: u64) -> u8 {
    (serial % u64::from(SNAPSHOTS)) as u8
}

/// A register. It is 0 until it is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Key {
    /// The node that a directory's name leads to.
    Name(Node, u8),
    /// The serial number of a directory's snapshot.
    Snapshot(Node, u8),
    /// The number of names that lead to a node.
    Links(Node),
    /// Has no value. Renames of directories take it, so that the model knows which would make a loop.
    Topology,
    /// Permission bits.
    Mode(Node),
    /// The value of the one extended attribute.
    Xattr(Node),
    /// A file's size.
    Size(Node),
}

impl Key {
    /// The inode whose caps cover it.
    pub fn node(self) -> Option<Node> {
        match self {
            Key::Name(node, _) | Key::Snapshot(node, _) => Some(node),
            Key::Links(node) | Key::Mode(node) | Key::Xattr(node) | Key::Size(node) => Some(node),
            Key::Topology => None,
        }
    }

    /// An attribute is overwritten whatever its value was, so a change need not wait for an unsafe one.
    fn is_attribute(self) -> bool {
        matches!(self, Key::Mode(_) | Key::Xattr(_) | Key::Size(_))
    }
}

/// Registers with values.
pub type Values = Vec<(Key, u64)>;
/// The number of a change.
pub type ChangeId = usize;
/// A moment in the order of all beginnings and ends of changes.
pub type Stamp = u64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    /// Its author will repeat it if the MDS loses it.
    Unsafe,
    Safe,
    InDoubt,
    /// It was refused.
    Void,
}

#[derive(Debug)]
struct Change {
    author: u64,
    writes: Values,
    began: Stamp,
    completed: Option<Stamp>,
    fate: Fate,
    /// Even its author's death may not undo it: another client has read it, or it wrote data to the OSD, from
    /// which the MDS must recover the size.
    must_survive: bool,
    is_truncation: bool,
    /// A write that was under way when a truncation of its file came into doubt. If that is undone, the write
    /// may lie within the former size, and leave it as it is.
    may_leave_size: bool,
}

#[derive(Debug, Default)]
pub struct Model {
    now: Stamp,
    changes: Vec<Change>,
    histories: BTreeMap<Key, Vec<(ChangeId, u64)>>,
    /// Changes that are unsafe, or in doubt since the last audit.
    open: BTreeSet<ChangeId>,
}

impl Model {
    /// The moment for a read that begins.
    pub fn now(&self) -> Stamp {
        self.now
    }

    /// The value after all changes that have begun.
    pub fn value(&self, key: Key) -> u64 {
        self.history(key).next().map_or(0, |(_, value)| value)
    }

    /// Newest first.
    fn history(&self, key: Key) -> impl Iterator<Item = (&Change, u64)> {
        let all = self.histories.get(&key).into_iter().flatten().rev();
        all.map(|(id, value)| (&self.changes[*id], *value)).filter(|(change, _)| change.fate != Fate::Void)
    }

    /// Whether this client may begin a change of these registers.
    pub fn is_free(&self, author: u64, writes: &[(Key, u64)]) -> bool {
        self.open.iter().map(|id| &self.changes[*id]).all(|other| {
            let excludes =
                |key: Key| other.completed.is_none() || (other.author != author && !key.is_attribute());
            !other.writes.iter().any(|(key, _)| excludes(*key) && writes.iter().any(|w| w.0 == *key))
        })
    }

    /// How many changes of this client would be in doubt if it died.
    pub fn unsafe_changes(&self, author: u64) -> usize {
        self.open.iter().filter(|id| self.changes[**id].author == author).count()
    }

    /// A client begins a change.
    pub fn begin(&mut self, author: u64, writes: Values) -> ChangeId {
        let id = self.changes.len();
        for (key, value) in &writes {
            self.histories.entry(*key).or_default().push((id, *value));
        }

        self.now += 1;
        let began = self.now;
        let fate = Fate::Unsafe;
        let change = Change {
            author,
            writes,
            began,
            completed: None,
            fate,
            must_survive: false,
            is_truncation: false,
            may_leave_size: false,
        };

        self.changes.push(change);
        self.open.insert(id);
        id
    }

    /// The change sets a file's size, whatever that was. A write only raises it.
    pub fn mark_truncation(&mut self, id: ChangeId) {
        self.changes[id].is_truncation = true;
    }

    /// The change has written data to the OSD.
    pub fn mark_written(&mut self, id: ChangeId) {
        self.changes[id].must_survive = true;
    }

    /// The author's call has returned. Gives the registers that it wrote.
    pub fn complete(&mut self, id: ChangeId) -> Vec<Key> {
        self.now += 1;
        self.changes[id].completed = Some(self.now);
        self.changes[id].writes.iter().map(|(key, _)| *key).collect()
    }

    /// When a change began, and what it writes.
    pub fn change(&self, id: ChangeId) -> (Stamp, &[(Key, u64)]) {
        (self.changes[id].began, &self.changes[id].writes)
    }

    /// The MDS has acknowledged that the change is durable.
    pub fn make_safe(&mut self, id: ChangeId) {
        if self.open.remove(&id) {
            self.changes[id].fate = Fate::Safe;
        }
    }

    /// The change was refused.
    pub fn cancel(&mut self, id: ChangeId) {
        self.changes[id].fate = Fate::Void;
        self.open.remove(&id);
    }

    /// A client has died or is evicted.
    pub fn doubt(&mut self, author: u64) {
        let mut truncated = BTreeSet::new();
        for id in &self.open {
            let change = &mut self.changes[*id];
            if change.author == author {
                change.fate = Fate::InDoubt;
                if change.is_truncation {
                    truncated.extend(change.writes.iter().map(|(key, _)| *key));
                }
            }
        }

        for id in &self.open {
            let change = &mut self.changes[*id];
            let is_same_file = change.writes.iter().any(|(key, _)| truncated.contains(key));
            let is_waiting_write = !change.is_truncation && change.completed.is_none();
            change.may_leave_size |= change.author != author && is_waiting_write && is_same_file;
        }
    }

    /// What a read that began at `since` may return.
    pub fn allowed(&self, key: Key, since: Stamp) -> Vec<u64> {
        self.window(key, since, |change| change.fate != Fate::InDoubt || change.must_survive, |_| true)
    }

    /// Checks a read. A change that another client than its author has read must be durable.
    pub fn read(&mut self, reader: u64, key: Key, value: u64, since: Stamp) -> Result<(), String> {
        let allowed = self.allowed(key, since);
        let mut matches = (0..allowed.len()).filter(|at| allowed[*at] == value);
        let Some(at) = matches.next() else {
            return Err(format!("{key:?} is {value}, not one of {allowed:?}{}", self.describe(key)));
        };

        // An rmdir leaves its directory's names absent, as they were. Such a read shows nothing of it.
        let previous = self.history(key).nth(at + 1).map_or(0, |(_, value)| value);
        if previous == value {
            return Ok(());
        }

        let all = self.histories.get(&key).into_iter().flatten().rev();
        let source = all.map(|(id, _)| *id).filter(|id| self.changes[*id].fate != Fate::Void).nth(at);
        if let Some(id) = source.filter(|id| matches.next().is_none() && self.changes[*id].author != reader) {
            self.changes[id].must_survive = true;
        }

        Ok(())
    }

    /// What the snapshot that this change made may hold. A writer that dies before it has flushed for the
    /// snapshot loses those changes there, even if the present file has them.
    pub fn allowed_in_snapshot(&self, key: Key, made_by: ChangeId) -> Vec<u64> {
        let snapshot = &self.changes[made_by];
        let is_early = |change: &Change| snapshot.completed.is_none_or(|end| change.began < end);
        self.window(key, snapshot.began, |change| change.fate != Fate::InDoubt, is_early)
    }

    fn window(
        &self,
        key: Key,
        since: Stamp,
        is_certain: impl Fn(&Change) -> bool,
        is_early: impl Fn(&Change) -> bool,
    ) -> Vec<u64> {
        let mut values = Vec::new();
        for (change, value) in self.history(key).filter(|(change, _)| is_early(change)) {
            values.push(value);
            let has_ended = change.completed.is_some_and(|end| end <= since);
            if is_certain(change) && has_ended && !change.may_leave_size {
                return values;
            }
        }

        values.push(0);
        values
    }

    /// The newest changes of a register, for a report.
    pub fn describe(&self, key: Key) -> String {
        let line = |(c, value): (&Change, u64)| {
            format!("\n  {value} by client.{} from {} to {:?}, {:?}", c.author, c.began, c.completed, c.fate)
        };
        self.history(key).take(5).map(line).collect()
    }

    /// Takes the whole tree as an audit has read it. Each change in doubt must have happened wholly or not
    /// at all. Nothing may be in flight.
    pub fn resolve(&mut self, tree: &BTreeMap<Key, u64>) -> Result<(), String> {
        let found = |key: &Key| tree.get(key).copied().unwrap_or(0);
        let open = std::mem::take(&mut self.open);
        for author in open.iter().map(|id| self.changes[*id].author).collect::<BTreeSet<_>>() {
            let own = open.iter().copied().filter(|id| self.changes[*id].author == author);
            let own: Vec<ChangeId> = own.collect();
            let keys = own.iter().flat_map(|id| &self.changes[*id].writes).map(|(key, _)| *key);
            let keys: BTreeSet<Key> = keys.filter(|key| !key.is_attribute()).collect();
            let explains = |subset: u32| {
                let is_chosen = |id| own.iter().position(|o| *o == id).is_none_or(|at| subset >> at & 1 == 1);
                let has_happened = |id: &ChangeId| self.changes[*id].must_survive || is_chosen(*id);
                keys.iter().all(|key| {
                    let mut history = self.histories[key].iter().rev();
                    let last =
                        history.find(|(id, _)| has_happened(id) && self.changes[*id].fate != Fate::Void);
                    last.map_or(0, |(_, value)| *value) == found(key)
                })
            };

            if !(0..1 << own.len()).any(explains) {
                let changes: Vec<_> = own.iter().map(|id| &self.changes[*id].writes).collect();
                let found: Values = keys.iter().map(|key| (*key, found(key))).collect();
                return Err(format!("no subset of the changes {changes:?} gives {found:?}"));
            }
        }

        let keys = open.iter().flat_map(|id| &self.changes[*id].writes).map(|(key, _)| *key);
        // The attributes of a file without a name stay in doubt.
        let known = keys.filter(|key| !key.is_attribute() || tree.contains_key(key));
        self.set(known.map(|key| (key, found(&key))).collect());
        Ok(())
    }

    /// These values hold from now on.
    pub fn set(&mut self, values: Values) {
        let id = self.begin(0, values);
        self.complete(id);
        self.make_safe(id);
    }
}
