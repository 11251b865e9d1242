//! The checks of what clients see: results of calls, their caches, their caps and their locks.

use crate::client::{Call, CallId, Handle, Outcome, Output, SnapPath};
use crate::model::{Key, Node, Values, is_dir, snapshot_slot};
use crate::net::Process;
use crate::world::{Pending, World};
use fs_types::{Caps, Ino};
use types::Errno;

/// While a client holds one of the first bits, no other may hold any of the second.
const CONFLICTS: [(Caps, Caps); 6] = [
    (Caps::AUTH_EXCL, Caps::AUTH),
    (Caps::LINK_EXCL, Caps::LINK),
    (Caps::XATTR_EXCL, Caps::XATTR),
    (Caps::FILE_EXCL, Caps::ANY_FILE_RD.union(Caps::ANY_FILE_WR)),
    (Caps::FILE_BUFFER, Caps::ANY_FILE_RD.union(Caps::ANY_FILE_WR)),
    (Caps::FILE_WR, Caps::FILE_SHARED.union(Caps::FILE_CACHE)),
];

/// What a reader of a snapshot does next with a name that it has listed.
pub fn snapshot_calls(dir: &SnapPath, name: u8, node: Node) -> Vec<Call> {
    let path = SnapPath { names: [&dir.names[..], &[name]].concat(), ..dir.clone() };
    let listing = is_dir(node).then(|| Call::ReaddirSnapshot(path.clone()));
    [Call::StatSnapshot(path)].into_iter().chain(listing).collect()
}

impl World {
    /// Begins a call that writes these registers, or must fail with this error.
    pub fn begin_call(
        &mut self,
        client: Process,
        call: Call,
        writes: Values,
        expected: Option<Errno>,
    ) -> CallId {
        let id = self.number();
        self.note(|| format!("client.{client} calls {id}: {call:?}"));
        if !writes.is_empty() {
            let change = self.model.begin(client, writes);
            self.changes.insert(id, change);
            match call {
                Call::Mksnap(_, serial) => _ = self.snapshots.insert(serial, change),
                Call::Truncate(file, size) => {
                    self.model.mark_truncation(change);
                    self.written.truncate(file.node, size);
                }
                _ => {}
            }
        }

        self.pending.insert(id, Pending { client, call: call.clone(), since: self.model.now(), expected });
        self.with_client(client, |client| client.call(id, call));
        id
    }

    /// Takes an output of a client that is not evicted.
    pub fn judge(&mut self, client: Process, output: Output) {
        if let Err(what) = self.check(client, output) {
            self.fail(format!("client.{client}: {what}"));
        }
    }

    fn check(&mut self, client: Process, output: Output) -> Result<(), String> {
        match output {
            Output::Returned(id, result) => {
                self.note(|| format!("client.{client} returns {id}: {result:?}"));
                self.count("calls");
                let pending = self.pending.remove(&id).ok_or("a call returns twice")?;
                let checked = match result {
                    Ok(outcome) => {
                        self.note_change(id, &pending);
                        self.check_success(id, &pending, outcome)
                    }
                    Err(errno) => self.check_failure(id, &pending, errno),
                };
                checked.map_err(|what| format!("{:?}: {what}", pending.call))?;
            }
            Output::Safe(id) => self.changes.remove(&id).into_iter().for_each(|id| self.model.make_safe(id)),
            Output::Buffered(id) => {
                self.count("buffered changes");
                self.note_buffered(id);
                if matches!(self.pending[&id].call, Call::Write(..)) {
                    self.model.mark_written(self.changes[&id]);
                }
            }
            Output::Data(id, object, snapc, write) => {
                if let Call::Write(file, end) = self.pending[&id].call {
                    self.written.record(file.node, end, object.clone(), write.extent().offset);
                }
                self.maybe_lose_host(client);

                let result = self.osd.write(&object, snapc, write);
                if result < 0 {
                    return Err(format!("the OSD answers {result} to a write of {object}"));
                }
            }
            Output::Numbered(Handle { ino, node }) => {
                if let Some((other, _)) =
                    self.inos.iter().find(|(other, used)| **used == ino && **other != node)
                {
                    return Err(format!("node {node} has got {ino}, the number of node {other}"));
                }
                if let Some(first) = self.inos.insert(node, ino).filter(|first| *first != ino) {
                    return Err(format!("node {node} was made as {first}, and again as {ino}"));
                }
            }
            Output::Granted(ino) => {
                self.check_conflicts(client, ino)?;
                self.check_cache(client, ino)?;
            }
            Output::Violation(what) => return Err(what),
            Output::Connect(_) | Output::Send(_) | Output::WriteBack(_) | Output::Ended => {}
        }

        Ok(())
    }

    fn check_failure(&mut self, id: CallId, pending: &Pending, errno: Errno) -> Result<(), String> {
        let may_be =
            |key, is_it: &dyn Fn(u64) -> bool| self.model.allowed(key, pending.since).into_iter().any(is_it);
        let is_unlinked = may_be(Key::Links(pending.call.handles()[0].node), &|links| links == 0);
        let is_removed = match &pending.call {
            Call::StatSnapshot(path) | Call::ReaddirSnapshot(path) => {
                may_be(Key::Snapshot(path.dir.node, snapshot_slot(path.serial)), &|serial| {
                    serial != path.serial
                })
            }
            _ => false,
        };

        let is_gone = (is_unlinked || is_removed) && [Errno::ENOENT, Errno::ESTALE].contains(&errno);
        let is_refused = self.has_lost_metadata && errno == Errno::EIO;
        if pending.expected != Some(errno) && !is_gone && !is_refused {
            return Err(format!("it fails with {errno:?}, not {:?}", pending.expected));
        }

        self.changes.remove(&id).into_iter().for_each(|change| self.model.cancel(change));
        self.last_read.clear();
        Ok(())
    }

    fn check_success(&mut self, id: CallId, pending: &Pending, outcome: Outcome) -> Result<(), String> {
        if let Some(errno) = pending.expected {
            return Err(format!("it does not fail with {errno:?}"));
        }

        match &pending.call {
            Call::StatSnapshot(path) | Call::ReaddirSnapshot(path) => {
                self.check_snapshot(pending.client, path, &outcome)?;
            }
            Call::Truncate(file, _) => {
                self.mounts.entry(pending.client).and_modify(|mount| mount.truncated = Some(*file));
            }
            Call::Lock(file) => {
                if self.mounts.values().any(|mount| mount.locked == Some(*file) && !mount.is_evicted) {
                    return Err("another client holds the lock".into());
                }
                self.mounts.entry(pending.client).and_modify(|mount| mount.locked = Some(*file));
            }
            _ => {
                for (key, value) in &outcome.values {
                    self.model.read(pending.client, *key, *value, pending.since)?;
                }
            }
        }

        self.last_read = outcome.values;
        let Some(change) = self.changes.get(&id) else { return Ok(()) };
        let mut nodes: Vec<Node> = self.model.complete(*change).into_iter().filter_map(Key::node).collect();
        nodes.dedup();

        let readers: Vec<Process> =
            self.mounts.iter().filter(|(_, m)| !m.is_evicted).map(|(id, _)| *id).collect();
        for ino in nodes.iter().filter_map(|node| self.inos.get(node).copied()).collect::<Vec<_>>() {
            readers.iter().try_for_each(|reader| self.check_cache(*reader, ino))?;
        }

        Ok(())
    }

    fn check_snapshot(&mut self, client: Process, path: &SnapPath, outcome: &Outcome) -> Result<(), String> {
        self.count("reads of snapshots");
        self.snap_ids.insert(outcome.snap_id);
        let mut next_calls = Vec::new();
        for (key, value) in &outcome.values {
            let allowed = self.model.allowed_in_snapshot(*key, self.snapshots[&path.serial]);
            if !allowed.contains(value) {
                return Err(format!(
                    "{key:?} is {value}, not one of {allowed:?}{}",
                    self.model.describe(*key)
                ));
            }

            if let (Key::Name(_, name), 1..) = (key, value) {
                next_calls.extend(snapshot_calls(path, *name, *value as Node));
            }
        }

        let next_call = next_calls.get(self.rng.index(next_calls.len())).cloned();
        self.mounts.entry(client).and_modify(|mount| mount.next_call = next_call);
        Ok(())
    }

    /// All that a client would answer from its cache must be current.
    fn check_cache(&mut self, reader: Process, ino: Ino) -> Result<(), String> {
        let Some(mount) = self.mounts.get_mut(&reader) else { return Ok(()) };
        mount.client.now = self.now;
        for (key, value) in mount.client.cached(ino) {
            let read = self.model.read(reader, key, value, self.model.now());
            read.map_err(|what| format!("client.{reader} has a stale cache of {ino}: {what}"))?;
        }

        Ok(())
    }

    fn check_conflicts(&mut self, client: Process, ino: Ino) -> Result<(), String> {
        let own = self.mounts[&client].client.caps(ino);
        for (other, mount) in self.mounts.iter_mut().filter(|(id, mount)| **id != client && !mount.is_evicted)
        {
            mount.client.now = self.now;
            let theirs = mount.client.caps(ino);
            let excludes =
                |a: Caps, b: Caps| CONFLICTS.iter().any(|(x, y)| a.intersects(*x) && b.intersects(*y));
            if excludes(own, theirs) || excludes(theirs, own) {
                return Err(format!("it holds {own} of {ino}, in conflict with {theirs} of client.{other}"));
            }
        }

        Ok(())
    }
}
