//! The grace period for the file locks of an NFS gateway that has failed.
//!
//! The gateway's own clients still hold those locks, and reclaim them through its successor. Until then,
//! other clients' requests for locks on these files wait. A gateway is a session with a `uuid`, and its
//! successor has the same key.
//!
//! A next daemon learns of a grace period from a placeholder in the table of sessions. It does not know the
//! locked files, so it protects all that the gateway had mounted.

use crate::blocked::Blocked;
use crate::state::{GraceScope, LockGrace, State};
use bytes::Bytes;
use fs_types::client::ClientMetadata;
use fs_types::stored::SessionRecord;
use fs_types::{ClientId, Ino};
use mds_store::Seq;
use std::collections::BTreeSet;

/// Ganesha's longest grace period. It runs from the gateway's end, and again from its successor's start.
const GRACE_SECONDS: u32 = 90;
/// The entry in the metadata of a gateway that has taken a lock. Its value is the name of the gateway's key.
const LOCKED_AS: &str = "locked_as";
/// The entry that takes its place in the placeholder.
const GRACE_FOR: &str = "lock_grace_for";

/// The placeholder for a session that fails, if it is a gateway that may hold locks.
pub(crate) fn placeholder(record: &SessionRecord) -> Option<SessionRecord> {
    let mut metadata = ClientMetadata::default();
    metadata.set(GRACE_FOR, Bytes::copy_from_slice(record.metadata.get(LOCKED_AS)?));
    metadata.set("root", Bytes::copy_from_slice(record.metadata.get("root")?));
    Some(SessionRecord { inst: record.inst.clone(), metadata, ..SessionRecord::default() })
}

/// The grace period that a stored session stands for, if it is a placeholder.
pub(crate) fn stored_grace(record: &SessionRecord) -> Option<LockGrace> {
    let key_name = record.metadata.get(GRACE_FOR)?.to_vec();
    let mut root = record.metadata.get("root")?.to_vec();
    if !root.ends_with(b"/") {
        root.push(b'/');
    }
    Some(LockGrace { key_name, scope: GraceScope::Below(root), seconds_left: GRACE_SECONDS })
}

impl State {
    /// The name of a client's key, if the client is a gateway.
    fn gateway_key(&self, client: ClientId) -> Option<&[u8]> {
        self.store.session(client)?.metadata.get("uuid")?;
        Some(self.sessions.get(client)?.key_name.as_bytes())
    }

    /// Notes that a client holds a lock, if it is a gateway. The reply must wait for the returned event.
    pub(crate) fn note_gateway_lock(&mut self, client: ClientId) -> Seq {
        let Some(key_name) = self.gateway_key(client) else { return Seq::NONE };
        let Some(record) = self.store.session(client) else { return Seq::NONE };
        if record.metadata.get(LOCKED_AS).is_some() {
            return Seq::NONE;
        }

        let mut record = record.clone();
        record.metadata.set(LOCKED_AS, Bytes::copy_from_slice(key_name));
        self.store.open_session(record)
    }

    /// Follows the end of a gateway's session. `files` is `None` if it has not brought its locks back.
    pub(crate) fn begin_lock_grace(&mut self, placeholder: SessionRecord, files: Option<BTreeSet<Ino>>) {
        let Some(mut grace) = stored_grace(&placeholder) else { return };
        match files {
            Some(files) if files.is_empty() => return,
            Some(files) => grace.scope = GraceScope::Files(files),
            None => {}
        }

        self.lock_graces.insert(ClientId::of(placeholder.inst.name), grace);
        self.store.open_session(placeholder);
        self.store.flush();
    }

    /// A session has opened. If it is a successor, its clients begin to reclaim now.
    pub(crate) fn renew_lock_graces(&mut self, client: ClientId) {
        let Some(key_name) = self.gateway_key(client).map(<[u8]>::to_vec) else { return };
        for grace in self.lock_graces.values_mut().filter(|grace| grace.key_name == key_name) {
            grace.seconds_left = GRACE_SECONDS;
        }
    }

    /// Called once a second.
    pub(crate) fn expire_lock_graces(&mut self) {
        for grace in self.lock_graces.values_mut() {
            grace.seconds_left -= 1;
        }

        let ended = self.lock_graces.extract_if(.., |_, grace| grace.seconds_left == 0);
        for (client, _) in ended.collect::<Vec<_>>() {
            // The client may have opened a new session in the placeholder's place.
            if self.sessions.get(client).is_none() {
                self.store.close_session(client);
            }
            self.waiters.wake(Blocked::LockGrace);
        }
    }

    /// Succeeds if the client may take or test a lock on this cached inode now.
    pub(crate) fn check_lock_grace(&self, client: ClientId, ino: Ino) -> Result<(), Blocked> {
        // The exports of one gateway have a key each, and may overlap. So a successor waits for none of them.
        let key_name = self.gateway_key(client);
        let is_successor = self.lock_graces.values().any(|grace| Some(&grace.key_name[..]) == key_name);
        if !is_successor && self.lock_graces.values().any(|grace| self.is_in_scope(ino, &grace.scope)) {
            return Err(Blocked::LockGrace);
        }
        Ok(())
    }

    fn is_in_scope(&self, ino: Ino, scope: &GraceScope) -> bool {
        match scope {
            GraceScope::Files(files) => files.contains(&ino),
            GraceScope::Below(root) => {
                let has_unknown_names =
                    self.store.node(ino).is_some_and(|node| node.is_stray() || node.inode().nlink > 1);
                has_unknown_names || self.store.path(ino).starts_with(root)
            }
        }
    }
}
