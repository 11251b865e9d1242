//! What the clients do: random calls on the few inodes that they have cached, with the result that the model
//! expects of each.

use crate::client::{Call, Client, DirEntry, Handle, SnapPath};
use crate::model::{FIRST_MODE, Key, Model, NAMES, Node, ROOT, SNAPSHOTS, Values, is_dir, snapshot_slot};
use crate::net::Process;
use crate::world::{Ev, World};
use fs_types::client::OpenFlags;
use fs_types::{Caps, Ino};
use sim::clock::{MS, SEC};
use types::Errno;

pub const ROOT_HANDLE: Handle = Handle { ino: Ino::ROOT, node: ROOT };
/// Of one client at once.
const CALLS_MAX: usize = 3;
/// Of one client at once. An audit tries every subset of them.
const UNSAFE_CHANGES_MAX: usize = 8;
const DIRECTORIES_MAX: usize = 6;
/// Some writes cross objects, and the size up to which a client may write.
const LONG_WRITE: u64 = 150_000;

/// A call, the registers that it writes, and the error with which it must fail.
pub type Plan = (Call, Values, Option<Errno>);

/// The directories at and below one.
fn directories(model: &Model, top: Node) -> Vec<Node> {
    let children = (0..NAMES).map(|name| model.value(Key::Name(top, name)) as Node);
    let below = children.filter(|node| *node != 0 && is_dir(*node)).flat_map(|dir| directories(model, dir));
    below.chain([top]).collect()
}

/// Adds what the loss of a name does to its node. A directory must be empty, and stay so meanwhile.
fn drop_link(model: &Model, node: Node, writes: &mut Values) -> Option<Errno> {
    writes.push((Key::Links(node), model.value(Key::Links(node)).saturating_sub(1)));
    let names = (0..NAMES).map(|name| Key::Name(node, name));
    let contents = names.chain((0..SNAPSHOTS).map(|slot| Key::Snapshot(node, slot))).filter(|_| is_dir(node));
    writes.extend(contents.clone().map(|key| (key, 0)));
    contents.into_iter().any(|key| model.value(key) != 0).then_some(Errno::ENOTEMPTY)
}

/// A call that will fail takes its registers, and leaves their values.
fn plan(model: &Model, call: Call, mut writes: Values, error: Option<Errno>) -> Plan {
    if error.is_some() {
        writes.iter_mut().for_each(|(key, value)| *value = model.value(*key));
    }
    (call, writes, error)
}

pub fn removal(model: &Model, entry: DirEntry) -> Plan {
    let node = model.value(entry.key()) as Node;
    let mut writes = vec![(entry.key(), 0)];
    let error = if node == 0 { Some(Errno::ENOENT) } else { drop_link(model, node, &mut writes) };
    plan(
        model,
        if node != 0 && is_dir(node) { Call::Rmdir(entry) } else { Call::Unlink(entry) },
        writes,
        error,
    )
}

pub fn snapshot_removal(dir: Handle, serial: u64) -> Plan {
    (Call::Rmsnap(dir, serial), vec![(Key::Snapshot(dir.node, snapshot_slot(serial)), 0)], None)
}

/// None for those that a kernel refuses by itself.
fn rename(model: &Model, from: DirEntry, to: DirEntry) -> Option<Plan> {
    let node = model.value(from.key()) as Node;
    let victim = model.value(to.key()) as Node;
    let is_loop = node != 0 && is_dir(node) && directories(model, node).contains(&to.dir.node);
    if node == 0 || node == victim || (victim != 0 && (is_dir(victim) != is_dir(node) || is_loop)) {
        return None;
    }

    let mut writes = vec![(from.key(), 0), (to.key(), node.into())];
    writes.extend(is_dir(node).then_some((Key::Topology, 0)));
    let error =
        if victim != 0 { drop_link(model, victim, &mut writes) } else { is_loop.then_some(Errno::EINVAL) };
    Some(plan(model, Call::Rename(from, to), writes, error))
}

impl World {
    pub fn next_call(&mut self, id: Process) {
        let Some(mount) = self.mounts.get_mut(&id).filter(|m| !m.is_evicted && !m.client.is_unmounting())
        else {
            return;
        };

        // Bursts with pauses, in which timers run.
        let pause = if self.calls_left == 0 || self.rng.one_in(12) { SEC } else { 4 * MS };
        let unlock = mount.locked.take_if(|_| self.calls_left == 0 || self.rng.one_in(8));
        let wait = self.rng.below(pause);
        self.after(wait, Ev::NextCall(id));

        if let Some(file) = unlock {
            self.begin_call(id, Call::Unlock(file), Vec::new(), None);
        } else if self.calls_left > 0 && self.pending.values().filter(|p| p.client == id).count() < CALLS_MAX
        {
            self.random_call(id);
        }
    }

    fn random_call(&mut self, id: Process) {
        let Some((call, writes, error)) = self.draw(id) else { return };
        if !writes.is_empty() && self.model.unsafe_changes(id) >= UNSAFE_CHANGES_MAX {
            return self.with_client(id, Client::sync);
        }
        if !self.model.is_free(id, &writes) {
            return;
        }

        if let Some(node) = writes.last().and_then(|(key, _)| key.node()) {
            self.hot_nodes[self.rng.index(3)] = node;
        }

        self.calls_left -= 1;
        self.begin_call(id, call, writes, error);
        if !self.options.healthy && self.rng.one_in(40) {
            // While the call is under way.
            let wait = self.rng.below(10 * MS);
            self.after(wait, Ev::Fault);
        }

        if self.rng.one_in(30) {
            self.quiesce();
        }
    }

    /// One of a client's cached inodes, often one that has just changed.
    fn pick(&mut self, id: Process, is_fit: impl Fn(&Model, Node, bool) -> bool) -> Option<Handle> {
        let all = self.mounts[&id].client.handles();
        let fit = all.filter(|(handle, is_writable)| is_fit(&self.model, handle.node, *is_writable));
        let fit: Vec<Handle> = fit.map(|(handle, _)| handle).collect();
        let wanted = *self.rng.pick(&self.hot_nodes);
        let hot = fit.iter().find(|handle| handle.node == wanted && self.rng.percent(60));
        hot.or(fit.get(self.rng.index(fit.len()))).copied()
    }

    fn pick_file(&mut self, id: Process) -> Option<Handle> {
        self.pick(id, |_, node, _| !is_dir(node))
    }

    /// A name in a directory that surely exists.
    fn pick_entry(&mut self, id: Process) -> Option<DirEntry> {
        let dir = self
            .pick(id, |model, node, _| is_dir(node) && model.allowed(Key::Links(node), model.now()) == [1])?;
        Some(DirEntry { dir, name: self.rng.below(self.names.into()) as u8 })
    }

    fn draw(&mut self, id: Process) -> Option<Plan> {
        if self.mounts[&id].client.handles().all(|(handle, _)| handle != ROOT_HANDLE) {
            let is_mounting = self.pending.values().any(|pending| pending.client == id);
            return (!is_mounting).then_some((Call::Stat(ROOT_HANDLE, Caps::ANY_SHARED), Vec::new(), None));
        }

        // Programs mostly truncate a file in order to write it.
        if let Some(file) = self.mounts.get_mut(&id)?.truncated.take()
            && self.mounts[&id].client.handles().any(|handle| handle == (file, true))
            && self.rng.percent(70)
        {
            return self.draw_write(file);
        }

        match self.rng.below(100) {
            0..38 => Some((self.draw_read(id)?, Vec::new(), None)),
            38..66 => self.draw_change_of_names(id),
            66..90 => self.draw_change_of_attributes(id),
            _ => {
                let ino = self.pick(id, |_, _, _| true)?.ino;
                let choice = self.rng.below(5);
                self.with_client(id, |client| match choice {
                    0 => client.sync(),
                    1 => client.forget(ino),
                    _ => client.close(ino),
                });
                None
            }
        }
    }

    fn draw_read(&mut self, id: Process) -> Option<Call> {
        if let Some(call) = self.mounts.get_mut(&id)?.next_call.take() {
            return Some(call);
        }

        Some(match self.rng.below(20) {
            0..4 => Call::Lookup(self.pick_entry(id)?),
            4..7 => Call::Readdir(self.pick(id, |_, node, _| is_dir(node))?),
            7..11 => {
                let masks = [Caps::ANY_SHARED, Caps::AUTH_SHARED, Caps::XATTR_SHARED, Caps::FILE_SHARED];
                Call::Stat(self.pick(id, |_, _, _| true)?, *self.rng.pick(&masks))
            }
            11..13 => {
                let node = *self.rng.pick(&self.hot_nodes);
                let is_settled = self.model.is_free(id, &[(Key::Links(node), 0)]);
                Call::Find(Handle { ino: *self.inos.get(&node).filter(|_| is_settled)?, node })
            }
            13..17 => {
                let flags =
                    *self.rng.pick(&[OpenFlags::NONE, OpenFlags::RDWR, OpenFlags::RDWR, OpenFlags::WRONLY]);
                Call::Open(self.pick_file(id)?, flags)
            }
            17 => {
                // With one lock at a time, clients cannot deadlock.
                let is_locking = |call: &Call| matches!(call, Call::Lock(_) | Call::Unlock(_));
                let is_busy = self.pending.values().any(|p| p.client == id && is_locking(&p.call));
                let may_lock = !is_busy && self.mounts[&id].locked.is_none();
                Call::Lock(self.pick(id, |_, _, is_writable| is_writable && may_lock)?)
            }
            _ => {
                let dir = self.pick_entry(id)?.dir;
                let key = Key::Snapshot(dir.node, self.rng.below(SNAPSHOTS.into()) as u8);
                match self.model.allowed(key, self.model.now())[..] {
                    [serial] if serial != 0 => {
                        Call::ReaddirSnapshot(SnapPath { dir, serial, names: Vec::new() })
                    }
                    _ => Call::Lssnap(dir),
                }
            }
        })
    }

    /// A new node, and the call that makes it.
    pub fn creation(&mut self, entry: DirEntry, is_dir: bool) -> (Node, Plan) {
        let node = 2 * self.number() as Node + Node::from(!is_dir);
        let call = if is_dir { Call::Mkdir(entry, node) } else { Call::Create(entry, node) };
        let writes =
            vec![(entry.key(), node.into()), (Key::Mode(node), FIRST_MODE.into()), (Key::Links(node), 1)];
        let exists = (self.model.value(entry.key()) != 0).then_some(Errno::EEXIST);
        (node, plan(&self.model, call, writes, exists))
    }

    fn draw_change_of_names(&mut self, id: Process) -> Option<Plan> {
        let entry = self.pick_entry(id)?;
        let exists = (self.model.value(entry.key()) != 0).then_some(Errno::EEXIST);
        match self.rng.below(20) {
            choice @ 0..7 => {
                let makes_dir = choice < 2 && directories(&self.model, ROOT).len() < DIRECTORIES_MAX;
                Some(self.creation(entry, makes_dir).1)
            }
            7..10 => {
                let file = self.pick_file(id)?;
                let links = self.model.value(Key::Links(file.node));
                let writes = vec![(entry.key(), file.node.into()), (Key::Links(file.node), links + 1)];
                (links > 0).then(|| plan(&self.model, Call::Link(file, entry), writes, exists))
            }
            10..13 => Some(removal(&self.model, entry)),
            13..18 => {
                let to = self.pick_entry(id)?;
                rename(&self.model, entry, to)
            }
            _ => {
                let serial = self.number() * u64::from(SNAPSHOTS) + self.rng.below(SNAPSHOTS.into());
                let key = Key::Snapshot(entry.dir.node, snapshot_slot(serial));
                Some(match self.model.value(key) {
                    0 => (Call::Mksnap(entry.dir, serial), vec![(key, serial)], None),
                    old => snapshot_removal(entry.dir, old),
                })
            }
        }
    }

    fn draw_write(&mut self, file: Handle) -> Option<Plan> {
        let key = Key::Size(file.node);
        let size = self.model.allowed(key, self.model.now()).into_iter().max()?;
        let longest = if self.rng.one_in(8) { LONG_WRITE } else { 100 };
        let end = size + self.rng.range(1, longest);
        Some((Call::Write(file, end), vec![(key, end)], None))
    }

    fn draw_change_of_attributes(&mut self, id: Process) -> Option<Plan> {
        let (call, key, value) = match self.rng.below(10) {
            0..2 => {
                let inode = self.pick(id, |_, _, _| true)?;
                let mode = self.rng.range(1, 0o1000);
                (Call::Chmod(inode, mode), Key::Mode(inode.node), mode)
            }
            2..4 => {
                let inode = self.pick(id, |_, _, _| true)?;
                let value = self.number();
                (Call::SetXattr(inode, value), Key::Xattr(inode.node), value)
            }
            4..6 => {
                let file = self.pick_file(id)?;
                let size = self.rng.below(self.model.value(Key::Size(file.node)) * 4 / 3 + 10);
                (Call::Truncate(file, size), Key::Size(file.node), size)
            }
            _ => {
                let file = self.pick(id, |_, _, is_writable| is_writable)?;
                return self.draw_write(file);
            }
        };
        Some((call, vec![(key, value)], None))
    }
}
