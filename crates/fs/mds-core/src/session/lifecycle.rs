//! A session from its open to its close, and its connections.

use super::table::{Connection, OldestTid, Outgoing, Session, Status};
use crate::blocked::Blocked;
use crate::event::ClientPeer;
use crate::lock_grace;
use crate::state::State;
use denc::Features;
use fs_types::client::{
    ClientMetadata, MClientReclaim, MClientReclaimReply, MClientSession, ReclaimFlags, SessionFlags,
    SessionOp, feature,
};
use fs_types::stored::SessionRecord;
use fs_types::{ClientId, ClientInst};
use mds_store::Seq;
use messages::Message;
use std::time::Duration;
use tracing::Level;
use types::logentry::AuthName;
use types::mdsmap::{FeatureBits, flag};
use types::{AddrVec, Epoch, Errno, Utime};

/// Bytes in what a client says of itself. It is stored with every write of its session.
const METADATA_MAX: usize = 1 << 16;

/// The seconds that a client has to read the last message of a connection.
const LINGER: u8 = 5;

/// The entry in a session's stored metadata by which a next daemon knows not to wait for its reconnect.
const ABSENT: &str = "presumed_dead";

impl Session {
    /// A session without a connection.
    pub fn new(record: &SessionRecord, status: Status, now: Utime) -> Session {
        let seconds = record.metadata.get("timeout").and_then(|text| str::from_utf8(text).ok()?.parse().ok());
        Session {
            status,
            is_recovering: status == Status::Reconnecting,
            peer: None,
            connection: None,
            key_name: record.auth_name.id.clone(),
            addr: record.inst.addr,
            features: record.metadata.features.clone(),
            timeout: Duration::from_secs(seconds.unwrap_or(0)),
            opened: now,
            open_event: Seq::NONE,
            last_seen: now,
            fence_requested: now,
            oldest_request: OldestTid::default(),
            oldest_flush: OldestTid::default(),
            barrier: Epoch(0),
            recalled: None,
            successors: Vec::new(),
        }
    }
}

impl State {
    pub(crate) fn connected(&mut self, id: u64, peer: ClientPeer) {
        self.connections.insert(id, Connection::new(peer));
    }

    pub(crate) fn disconnected(&mut self, id: u64) {
        let session =
            self.connections.remove(&id).and_then(|connection| self.sessions.get_mut(connection.client()));
        if let Some(session) = session.filter(|session| session.connection == Some(id)) {
            session.connection = None;
        }
    }

    /// Sends the client's messages over this connection from now on. True if that is a change.
    pub(crate) fn bind(&mut self, id: u64) -> bool {
        let Some(connection) = self.connections.get(&id) else { return false };
        let Some(session) = self.sessions.get_mut(connection.client()).filter(|s| s.connection != Some(id))
        else {
            return false;
        };

        (session.peer, session.addr) = (Some(connection.peer.clone()), connection.peer.addr);
        session.key_name = AuthName::parse(&connection.peer.entity).unwrap_or_default().id;
        if let Some(old) = session.connection.replace(id) {
            self.close(old);
        }

        true
    }

    /// Closes a connection behind what is in its outbox. One that lingers keeps its time.
    pub(crate) fn close(&mut self, id: u64) {
        if self.connections.get(&id).is_some_and(|connection| connection.linger == 0) {
            self.enqueue(id, Seq(0), Outgoing::Close);
        }
    }

    /// Sends the last message to a client that has no session.
    ///
    /// The connection lingers. Linux drops what it has not read from a closed socket, and would ask again
    /// without end.
    fn send_last(&mut self, id: u64, seq: Seq, message: &MClientSession) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        (connection.is_closing, connection.linger) = (true, LINGER);
        let message = Message::new(message, Features(connection.peer.features));
        self.enqueue(id, seq, Outgoing::Message(message));
    }

    /// Closes the connections that have lingered long enough. Called once a second.
    pub(crate) fn close_lingering(&mut self) {
        let mut due = Vec::new();
        for (id, connection) in self.connections.iter_mut().filter(|(_, connection)| connection.linger > 0) {
            connection.linger -= 1;
            due.extend((connection.linger == 0).then_some(*id));
        }
        due.into_iter().for_each(|id| self.close(id));
    }

    /// Tells a client that it has no session, so that it drops its caps and may open a new one.
    pub(crate) fn dismiss(&mut self, id: u64) {
        self.send_last(id, self.store.last_seq(), &MClientSession::new(SessionOp::Close, 0));
    }

    /// Why a client may not use the file system.
    pub(crate) fn refusal(&self, peer: &ClientPeer, features: &FeatureBits) -> Option<String> {
        let missing: Vec<usize> =
            self.mdsmap.required_client_features.iter().filter(|bit| !features.has(*bit)).collect();
        if self.osdmap.is_blocklisted(&peer.addr) {
            // Linux looks for the older term.
            Some("blocklisted (blacklisted)".into())
        } else if !peer.rights.fs_capable(&self.mdsmap.fs_name, false, &peer.addr) {
            Some(format!("client doesn't have caps for FS \"{}\"", self.mdsmap.fs_name))
        } else {
            (!missing.is_empty()).then(|| format!("missing required features {missing:?}"))
        }
    }

    /// Why a client may not open a session that it describes like this.
    fn open_refusal(&self, peer: &ClientPeer, metadata: &ClientMetadata) -> Option<String> {
        let root = metadata.get("root").map(String::from_utf8_lossy);
        let may_mount =
            |root: &str| root.strip_prefix('/').is_some_and(|path| peer.rights.path_capable(path));
        if metadata.entries.iter().map(|(key, value)| 8 + key.len() + value.len()).sum::<usize>()
            > METADATA_MAX
        {
            Some(format!("session metadata of more than {METADATA_MAX} bytes"))
        } else if self.mdsmap.has_flag(flag::REFUSE_CLIENT_SESSION)
            || self.phase == types::mdsmap::state::STOPPING
        {
            Some("the file system takes no new sessions".into())
        } else if let Some(root) = root.filter(|root| !may_mount(root)) {
            Some(format!("non-allowable root '{root}'"))
        } else {
            metadata
                .get("uuid")
                .and_then(|uuid| self.session_with_uuid(uuid))
                .map(|_| "duplicated session uuid".into())
        }
    }

    pub(crate) fn open_session(&mut self, id: u64, metadata: ClientMetadata) {
        let Some(peer) = self.connections.get(&id).map(|connection| connection.peer.clone()) else { return };
        let client = ClientId(peer.global_id);
        match self.sessions.get(client) {
            Some(session) if session.connection == Some(id) => return,
            Some(session) if session.status == Status::Evicting => return self.dismiss(id),
            Some(_) if self.needs_fence(client) => {
                self.dismiss(id);
                return self.evict(client, "it has given up a session with write caps", true);
            }
            // The client has given up its old session, and with it all caps.
            Some(_) => self.end_session(client, false),
            None => {}
        }

        if let Some(reason) =
            self.refusal(&peer, &metadata.features).or_else(|| self.open_refusal(&peer, &metadata))
        {
            self.log(
                Level::INFO,
                format!("refused a session of {client} ({} at {}): {reason}", peer.entity, peer.addr),
            );

            let mut reject = MClientSession::new(SessionOp::Reject, 0);
            if metadata.features.has(feature::MIMIC) {
                reject.metadata.set("error_string", reason);
                reject.flags = SessionFlags::BLOCKLISTED.when(self.osdmap.is_blocklisted(&peer.addr));
            }
            return self.send_last(id, Seq(0), &reject);
        }

        let inst = ClientInst { name: client.name(), addr: peer.addr };
        let auth_name = AuthName::parse(&peer.entity);
        let record = SessionRecord {
            inst,
            metadata,
            auth_name: auth_name.unwrap_or_default(),
            ..SessionRecord::default()
        };

        let session = Session::new(&record, Status::Open, self.now);
        let seq = self.store.open_session(record);
        self.sessions.insert(client, Session { open_event: seq, ..session });
        self.bind(id);
        self.renew_lock_graces(client);
        self.welcome(client, seq);
    }

    /// Answers an open or a reconnect.
    pub(crate) fn welcome(&mut self, client: ClientId, seq: Seq) {
        let mut open = MClientSession::new(SessionOp::Open, 0);
        let has = |bit| self.sessions.get(client).is_some_and(|session| session.features.has(bit));
        if has(feature::MIMIC) {
            open.metadata.features = feature::offered();
            if self.settings.idmapped_mounts {
                open.metadata.features.insert(feature::HAS_OWNER_UIDGID);
            }
        }

        // A client decodes realms by our bit, and we encode them by its own.
        if has(feature::NEW_SNAPREALM_INFO) {
            open.metadata.features.insert(feature::NEW_SNAPREALM_INFO);
        }

        if has(feature::MDS_AUTH_CAPS_CHECK) {
            open.cap_auths = self.cap_auths(client);
        }

        self.send_after(seq, client, &open, 0);
    }

    /// The answer takes its place behind all revocations, so a client that was silent learns of them before
    /// it trusts its caps again.
    pub(crate) fn renew_session(&mut self, client: ClientId, message: &MClientSession) {
        if message.oldest_client_tid > 0 {
            self.store.trim_requests(client, message.oldest_client_tid);
        }

        let seq = self.mark_absent(client, false);
        self.send_after(seq, client, &MClientSession::new(SessionOp::RenewCaps, message.seq), 0);
    }

    /// True when the client has been silent for `session_autoclose`, under this daemon or the last.
    pub(crate) fn is_absent(&self, client: ClientId) -> bool {
        self.store.session(client).is_some_and(|record| record.metadata.get(ABSENT).is_some())
    }

    /// Journals a change of that, and returns its event.
    pub(crate) fn mark_absent(&mut self, client: ClientId, is_absent: bool) -> Seq {
        let Some(record) = self.store.session(client).filter(|_| self.is_absent(client) != is_absent) else {
            return Seq::NONE;
        };

        let inst = record.inst.clone();
        let auth_name = record.auth_name.clone();
        let mut metadata = record.metadata.clone();
        if is_absent {
            metadata.set(ABSENT, "true");
        } else {
            metadata.entries.remove(ABSENT.as_bytes());
        }

        self.store.open_session(SessionRecord { inst, auth_name, metadata, ..SessionRecord::default() })
    }

    /// Ends a session whose client has flushed everything, and tells it so.
    pub(crate) fn close_session(&mut self, client: ClientId) {
        let connection = self.sessions.get_mut(client).and_then(|session| session.connection.take());
        self.end_session(client, true);
        if let Some(id) = connection {
            self.dismiss(id);
        }
    }

    /// Drops all that a client holds. Unless `is_flushed`, the sizes of the files that it wrote are
    /// recovered.
    pub(crate) fn end_session(&mut self, client: ClientId, is_flushed: bool) {
        let Some(session) = self.sessions.remove(client) else { return };
        let placeholder = self.store.session(client).and_then(lock_grace::placeholder);
        let seq = if session.is_recovering {
            self.store.close_unrecovered_session(client)
        } else {
            self.store.close_session(client)
        };
        if !is_flushed {
            // Or the client could bring its caps to a next daemon, after others have got them.
            self.floor = seq;
            if !self.osdmap.is_blocklisted(&session.addr) {
                self.writer_escaped(client);
            }
        }

        if let Some(id) = session.connection {
            self.close(id);
        }

        self.recovery.awaited.remove(&client);
        self.abandon_requests(client);
        self.forget_snap_ack(client);
        let locked_files = self.release_locks(client);
        if !is_flushed && let Some(placeholder) = placeholder {
            let known_files = if session.is_recovering { None } else { Some(locked_files) };
            self.begin_lock_grace(placeholder, known_files);
        }

        for dir in self.leases.release_all(client) {
            self.waiters.wake(Blocked::Caps(dir));
        }

        for batch in self.caps.of(client).collect::<Vec<_>>().chunks(mds_store::PREFETCH_BATCH) {
            self.caps.prefetch(batch.iter().copied());
            self.store.prefetch(batch.iter().filter_map(|ino| Some(self.caps.get(*ino, client)?.slot)));
            batch.iter().for_each(|ino| self.remove_cap(*ino, client, is_flushed));
        }

        for (successor, reply) in session.successors {
            self.send(successor, &MClientReclaimReply { epoch: self.osdmap.epoch, ..reply });
        }
    }

    fn session_with_uuid(&self, uuid: &[u8]) -> Option<(ClientId, &SessionRecord)> {
        self.store.sessions().find(|(_, record)| record.metadata.get("uuid") == Some(uuid))
    }

    /// A restarted NFS gateway ends its predecessor's session, and need not wait for that to time out.
    pub(crate) fn reclaim(&mut self, client: ClientId, message: &MClientReclaim) {
        if message.flags.contains(ReclaimFlags::FINISH) {
            return;
        }

        let key_of = |client| self.sessions.get(client).map(|session| &session.key_name);
        let result = match self.session_with_uuid(&message.uuid).filter(|(old, _)| *old != client) {
            _ if message.uuid.is_empty() => Errno::EINVAL.negated(),
            _ if message.flags != ReclaimFlags::RESET => Errno::EOPNOTSUPP.negated(),
            Some((old, _)) if key_of(old) != key_of(client) => Errno::EPERM.negated(),
            Some((old, record)) => {
                let reply =
                    MClientReclaimReply { addrs: AddrVec(vec![record.inst.addr]), ..Default::default() };
                if let Some(session) = self.sessions.get_mut(old) {
                    session.successors.retain(|(successor, _)| *successor != client);
                    session.successors.push((client, reply));
                }

                return self.evict(
                    old,
                    &format!("{client} reclaims its session"),
                    self.settings.blocklist_on_evict,
                );
            }
            None => 0,
        };
        self.send_now(client, &MClientReclaimReply { result, ..Default::default() });
    }
}
