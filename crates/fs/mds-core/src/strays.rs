//! Strays: inodes whose primary name was removed (stock's `StrayManager.cc`).
//!
//! One without links is purged when no client, request or snapshot needs it. One with links moves back to a
//! surviving name when a request comes across that name; no index leads from an inode to its other names.

use crate::realms::RealmChange;
use crate::state::State;
use fs_types::{ClientId, Ino};
use mds_store::{Node, Store};

/// True when an old name in some snapshot leads to this inode. A file with one name and no realm of its own
/// was copied into that old name instead.
fn is_in_snapshot(store: &Store, node: &Node) -> bool {
    // Stock's MDS forgets a removed directory's oldest snapshot when it replays its own journal.
    let is_dir = node.inode().mode.is_dir();
    let oldest = if is_dir { types::SnapId(0) } else { node.oldest_snap() };
    let mut inherited = node.realm().into_iter().flat_map(|realm| realm.past_parent_snaps.range(oldest..));
    (is_dir || node.has_old_versions()) && inherited.any(|id| store.snap_table().snaps.contains_key(id))
}

impl State {
    pub(crate) fn last_cap_removed(&mut self, ino: Ino) {
        self.namespace.pushed_usage.remove(&ino);
        self.namespace.held_strays.remove(&ino);
        self.stray_found(ino);
    }

    /// Something that kept this inode has ended. If it is a stray without links, the next step looks at it.
    pub(crate) fn stray_found(&mut self, ino: Ino) {
        let unlinked = self.store.node(ino).is_some_and(|node| node.is_stray() && node.inode().nlink == 0);
        if unlinked && self.caps.any(ino) {
            self.namespace.held_strays.insert(ino);
        } else if unlinked && self.namespace.strays.insert(ino) {
            self.store.pin(ino);
        }
    }

    /// Frees the removed files that only dead clients hold, whose sessions would keep them for a day.
    pub(crate) fn release_abandoned_strays(&mut self) {
        if !self.sessions.clients().any(|client| self.is_silent(client)) {
            return;
        }

        let is_abandoned = |ino: &Ino| self.caps.holders(*ino).all(|client| self.has_abandoned(client, *ino));
        let abandoned: Vec<Ino> = self.namespace.held_strays.iter().copied().filter(is_abandoned).collect();
        for ino in abandoned {
            for client in self.caps.holders(ino).collect::<Vec<_>>() {
                if self.range(ino, client) > 0 {
                    let reason = format!("it has hung up, and keeps the removed file {ino}");
                    self.evict(client, &reason, self.settings.blocklist_on_timeout);
                } else {
                    self.mark_outdated(client);
                    self.withdraw(ino, client);
                }
            }
        }
    }

    /// A silent client may only be frozen, with the file open. Two signs say that it is dead: its socket has
    /// closed, and `session_autoclose` has passed. One is enough for a reader, which keeps its session.
    fn has_abandoned(&self, client: ClientId, ino: Ino) -> bool {
        let connection =
            self.sessions.get(client).and_then(|session| self.connections.get(&session.connection?));
        let is_hung_up = connection.is_none_or(|connection| connection.is_hung_up);
        let is_absent = self.is_absent(client);

        let is_dead =
            if self.range(ino, client) > 0 { is_hung_up && is_absent } else { is_hung_up || is_absent };
        is_dead && self.is_silent(client)
    }

    /// Purges and reintegrates. It must not run before all clients have reconnected and replayed.
    pub(crate) fn namespace_step(&mut self) {
        if self.store.is_congested() {
            return;
        }

        for ino in std::mem::take(&mut self.namespace.strays) {
            self.store.unpin(ino);
            self.purge_if_unused(ino);
        }

        for (ino, (dir, name)) in std::mem::take(&mut self.namespace.surviving_names) {
            self.reintegrate(ino, dir, &name);
        }
    }

    fn purge_if_unused(&mut self, ino: Ino) {
        let Some(node) = self.store.node(ino).filter(|_| !self.caps.any(ino)) else { return };
        if self.store.is_pinned(ino) || node.is_truncating() {
            // Whoever has it calls `stray_found` at the end.
            return;
        }

        if !is_in_snapshot(&self.store, node) {
            self.store.purge(ino);
        } else if node.inode().mode.is_file() {
            self.store.purge_data(ino);
        }
    }

    fn reintegrate(&mut self, ino: Ino, dir: Ino, name: &[u8]) {
        let is_stray = self.store.node(ino).is_some_and(|node| node.is_stray());
        let entry = self.store.peek(dir, name, types::SnapId::HEAD);
        let Some(entry) = entry.filter(|entry| is_stray && entry.ino == ino && entry.remote) else { return };
        let change = RealmChange::for_reintegration(&self.store, dir, &entry);
        let mut txn = self.store.begin("reintegrate", self.now);
        txn.reintegrate(dir, name);
        change.store(&mut txn);
        txn.commit();
        self.realm_changed(&change, None);
    }
}
