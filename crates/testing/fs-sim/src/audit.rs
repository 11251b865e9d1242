//! The checks of a file system at rest: a new client reads the whole tree, and the pools hold nothing else.

use crate::client::{Call, Client, DirEntry, Handle, SnapPath};
use crate::model::{Key, Node, Values, is_dir};
use crate::net::{OSD, Process};
use crate::oracle::snapshot_calls;
use crate::osd::{DATA_POOL, METADATA_POOL};
use crate::workload::{Plan, ROOT_HANDLE, removal, snapshot_removal};
use crate::world::World;
use fs_types::{Caps, Ino, Layout};
use sim::clock::SEC;
use std::collections::BTreeMap;

/// Once faults have stopped, everything must end within this: several timeouts of sessions.
const SETTLE_TIMEOUT: u64 = 200 * SEC;

/// All registers that a client can read.
pub type Tree = BTreeMap<Key, u64>;

impl World {
    /// Runs until something is so.
    pub fn expect(&mut self, what: &str, is_done: impl FnMut(&mut World) -> bool) -> Result<(), String> {
        if self.run_until(SETTLE_TIMEOUT, is_done)? {
            return Ok(());
        }

        let mut report = format!("not within {} s: {what}", SETTLE_TIMEOUT / SEC);
        for mount in self.mounts.values().filter(|mount| !mount.is_evicted && !mount.client.is_idle()) {
            report += &format!("\n  {}", mount.client.describe());
        }

        for (gid, daemon) in &self.daemons {
            let requests = daemon.core.rank().map(|rank| rank.ops_json().to_string());
            report +=
                &format!("\n  mds {gid}: {} {requests:?}", types::mdsmap::state::name(daemon.core.state()));
        }

        Err(report)
    }

    /// Makes a call, and gives what it has read.
    pub fn complete(&mut self, client: Process, (call, writes, error): Plan) -> Result<Values, String> {
        let id = self.begin_call(client, call, writes, error);
        self.expect("a call returns", |world| !world.pending.contains_key(&id))?;
        Ok(std::mem::take(&mut self.last_read))
    }

    pub fn read(&mut self, client: Process, call: Call) -> Result<Values, String> {
        self.complete(client, (call, Vec::new(), None))
    }

    /// A client that keeps all that it reads.
    pub fn mount_for_audit(&mut self) -> Result<Process, String> {
        let id = self.mount();
        self.with_client(id, |client| client.ignores_recalls = true);
        self.read(id, Call::Stat(ROOT_HANDLE, Caps::ANY_SHARED))?;
        Ok(id)
    }

    pub fn unmount(&mut self, id: Process) -> Result<(), String> {
        self.with_client(id, Client::unmount);
        self.expect("a session closes", |world| {
            world.mounts.get(&id).is_none_or(|mount| mount.connection.is_none())
        })?;
        self.mounts.remove(&id);
        Ok(())
    }

    /// Waits until the faults that end are over, and every change of a live client is safe. Then the operator
    /// evicts the dead clients that nobody waited for, but for the forgotten ones.
    pub fn settle(&mut self) -> Result<(), String> {
        self.calls_left = 0;
        let healed_at = self.net.healed_at().max(self.osd.healed_at()).max(self.now);
        self.run_until(healed_at + SEC - self.now, |_| false)?;
        self.net.partitions.clear();

        let mut sync_at = 0;
        self.expect("all calls end and become safe", |world| {
            if world.now < sync_at {
                return false;
            }

            sync_at = world.now + SEC / 2;
            for id in world.mounts.keys().copied().collect::<Vec<_>>() {
                world.with_client(id, Client::sync);
            }

            // An idle daemon cannot notice that it reaches no OSD.
            if world.active_daemon().is_some_and(|daemon| world.net.is_severed(daemon, OSD)) {
                world.flush_journal();
            }

            let mut live = world.mounts.values().filter(|mount| !mount.is_evicted);
            world.active_daemon().is_some_and(|daemon| !world.net.severed.contains_key(&daemon))
                && live.all(|mount| mount.client.is_idle() && mount.locked.is_none())
        })?;

        self.commands.clear();
        for id in std::mem::take(&mut self.dead_clients) {
            self.kill_client(id);
            if !self.forgotten_clients.contains(&id) {
                self.evict(id);
            }
        }
        self.expect("evictions end", |world| world.commands.is_empty())?;

        // A forgotten client's last request may still wait for the caps of another.
        self.expect("the requests of dead clients end", |world| {
            let rank = world.active_daemon().and_then(|daemon| world.daemons[&daemon].core.rank());
            rank.is_some_and(|rank| rank.ops_json()["num_ops"] == 0)
        })
    }

    /// Reads the tree with its snapshots. The oracle checks each value, and settles changes in doubt.
    pub fn audit(&mut self, auditor: Process) -> Result<Tree, String> {
        let mut tree = Tree::new();
        let mut queue = vec![ROOT_HANDLE];
        while let Some(handle) = queue.pop() {
            tree.extend(self.read(auditor, Call::Stat(handle, Caps::ANY_SHARED))?);
            if !is_dir(handle.node) {
                continue;
            }

            let names = self.read(auditor, Call::Readdir(handle))?;
            let nodes = names.iter().map(|(_, node)| *node as Node).filter(|node| *node != 0);
            queue.extend(nodes.map(|node| Handle { ino: self.inos[&node], node }));

            let snapshots = self.read(auditor, Call::Lssnap(handle))?;
            for (_, serial) in snapshots.iter().filter(|(_, serial)| *serial != 0) {
                self.read_snapshot(auditor, SnapPath { dir: handle, serial: *serial, names: Vec::new() })?;
            }
            tree.extend(names.into_iter().chain(snapshots));
        }

        self.model.resolve(&tree)?;
        self.check_data(&tree)?;
        self.count("audits");
        Ok(tree)
    }

    fn read_snapshot(&mut self, auditor: Process, top: SnapPath) -> Result<(), String> {
        let mut queue = vec![Call::StatSnapshot(top.clone()), Call::ReaddirSnapshot(top)];
        while let Some(call) = queue.pop() {
            for (key, value) in self.read(auditor, call.clone())? {
                if let (Call::ReaddirSnapshot(dir), Key::Name(_, name), 1..) = (&call, key, value) {
                    queue.extend(snapshot_calls(dir, name, value as Node));
                }
            }
        }

        Ok(())
    }

    /// Removes all snapshots of an audited tree, and perhaps all names.
    pub fn clear(&mut self, auditor: Process, tree: &Tree, with_names: bool) -> Result<(), String> {
        let used = || tree.iter().filter(|(_, value)| **value != 0);
        for (key, serial) in used() {
            if let Key::Snapshot(node, _) = *key {
                self.complete(auditor, snapshot_removal(Handle { ino: self.inos[&node], node }, *serial))?;
            }
        }

        let entry = |key: &Key| match *key {
            Key::Name(node, name) => Some(DirEntry { dir: Handle { ino: self.inos[&node], node }, name }),
            _ => None,
        };
        let mut entries: Vec<DirEntry> =
            used().filter_map(|(key, _)| entry(key)).filter(|_| with_names).collect();
        while let Some(at) = entries.iter().position(|entry| removal(&self.model, *entry).2.is_none()) {
            self.complete(auditor, removal(&self.model, entries.swap_remove(at)))?;
        }

        Ok(())
    }

    /// Waits until the pools hold no more than a tree without snapshots needs.
    pub fn check_pools(&mut self, tree: &Tree, layout: &Layout) -> Result<(), String> {
        let deadline = self.now + SETTLE_TIMEOUT;
        loop {
            self.flush_journal();
            self.expect("the journal is flushed", |world| world.commands.is_empty())?;
            self.run_until(SEC, |_| false)?;
            match self.find_leak(tree, layout) {
                None => return Ok(()),
                Some(leak) if self.now > deadline => return Err(leak),
                Some(_) => drop(self.run_until(10 * SEC, |_| false)?),
            }
        }
    }

    fn find_leak(&mut self, tree: &Tree, layout: &Layout) -> Option<String> {
        let nodes: BTreeMap<Ino, Node> = self.inos.iter().map(|(node, ino)| (*ino, *node)).collect();
        for pool in [METADATA_POOL, DATA_POOL] {
            for (name, end) in self.osd.objects(pool) {
                let number = |text| u64::from_str_radix(text, 16).ok();
                let Some((ino, index)) = name.split_once('.').and_then(|(a, b)| number(a).zip(number(b)))
                else {
                    continue;
                };

                let node = nodes.get(&Ino(ino)).copied();
                if Ino(ino) < Ino::FIRST_ALLOCATED {
                    continue;
                }
                let Some(node) = node.filter(|node| tree.contains_key(&Key::Links(*node))) else {
                    return Some(format!("the object {name} of node {node:?} has leaked"));
                };
                if tree.get(&Key::Size(node)).is_some_and(|size| end > layout.object_len(index, *size)) {
                    return Some(format!("the object {name} has data beyond its file's size"));
                }
            }
        }

        let removed =
            self.monitor.core.osdmap().removed_snaps_queue.get(&DATA_POOL).cloned().unwrap_or_default();
        let kept = self.snap_ids.iter().find(|id| !removed.contains(**id))?;
        Some(format!("the OSDs were not told to remove the snapshot {kept}"))
    }

    /// The MDS's own check of statistics and backtraces must find nothing.
    pub fn scrub(&mut self) -> Result<(), String> {
        let daemon = self.active_daemon().ok_or("no MDS is active")?;
        self.command(r#"{"prefix":"scrub start","path":"/","scrubops":["recursive"]}"#.into());

        let is_scrubbing = |world: &World| {
            let rank = world.daemons.get(&daemon).and_then(|process| process.core.rank());
            !world.commands.is_empty() || rank.is_none_or(|rank| rank.store().scrub_status().is_some())
        };
        self.expect("the scrub ends", |world| !is_scrubbing(world))?;
        let damage = self.daemons[&daemon].core.rank().and_then(|rank| rank.store().damage().next());
        damage.map_or(Ok(()), |damage| Err(format!("the MDS reports damage: {damage:?}")))
    }
}
