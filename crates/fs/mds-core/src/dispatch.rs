//! A client's message is handled now, or waits in its connection's inbox for a later state of the rank.

use crate::blocked::Waiter;
use crate::session::Status;
use crate::snap_acks::SNAP_ACK;
use crate::state::State;
use denc::DencError;
use fs_types::client::{MClientRequest, MClientSession, RequestFlags, SessionOp};
use fs_types::{ClientId, Ino};
use messages::{Message, kinds};
use tracing::Level;
use types::mdsmap::state;

/// A connection with more waiting messages is closed.
const INBOX_MAX: usize = 1 << 20;
const INBOX_BYTES_MAX: usize = 256 << 20;

#[derive(PartialEq)]
enum Outcome {
    Handled,
    Later,
}

impl State {
    pub(crate) fn receive(&mut self, id: u64, mut message: Message) {
        let Some(connection) = self.connections.get(&id).filter(|connection| !connection.is_closing) else {
            return;
        };

        let client = connection.client();
        let waiting = connection.inbox.len() + self.recovery.replays.len();
        let waiting_bytes = connection.inbox_bytes;

        // Any message counts, since a renewal may have to wait in the inbox.
        if let Some(session) = self.sessions.get_mut(client) {
            session.last_seen = self.now;
        }

        let outcome = if self.phase < state::RECONNECT || (self.is_serving() && waiting > 0) {
            Ok(Outcome::Later)
        } else if self.is_serving() {
            self.serve(id, client, &message)
        } else {
            self.recover(id, client, &mut message)
        };

        let complaint = match outcome {
            Err(error) => format!("a malformed {}: {error}", kinds::name(message.header.kind)),
            Ok(_) if waiting >= INBOX_MAX || waiting_bytes >= INBOX_BYTES_MAX => {
                format!("{waiting} messages of {waiting_bytes} bytes that must wait")
            }
            Ok(Outcome::Handled) => return,
            Ok(Outcome::Later) => {
                self.charge_inbox(id, &message);
                return self.connections.get_mut(&id).map_or((), |c| c.inbox.push_back(message));
            }
        };
        self.log(Level::WARN, format!("closing the connection of {client}: it sent {complaint}"));
        self.close(id);
    }

    fn charge_inbox(&mut self, id: u64, message: &Message) {
        if let Some(connection) = self.connections.get_mut(&id) {
            connection.inbox_bytes += message.len();
        }
    }

    /// Tries the messages that wait on a connection again.
    pub(crate) fn retry_inbox(&mut self, id: u64) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        connection.inbox_bytes = 0;
        std::mem::take(&mut connection.inbox).into_iter().for_each(|message| self.receive(id, message));
    }

    /// From `up:reconnect` until the rank is active.
    fn recover(&mut self, id: u64, client: ClientId, message: &mut Message) -> Result<Outcome, DencError> {
        let status = self.sessions.status(client);
        let brings_state = matches!(
            message.header.kind,
            kinds::CLIENT_RECONNECT | kinds::CLIENT_REQUEST | kinds::CLIENT_CAPS
        );
        if brings_state && status == Some(Status::Reconnecting) {
            self.recovery.last_progress = self.now;
        }

        match message.header.kind {
            kinds::CLIENT_RECONNECT => self.reconnect(id, &message.decode()?),
            // A client sends these before its reconnect, on the same connection.
            kinds::CLIENT_REQUEST if status == Some(Status::Reconnecting) => {
                let mut request = message.decode::<MClientRequest>()?;
                let tid = message.header.tid;
                let is_replay = request.flags.contains(RequestFlags::REPLAY);

                // They are about the caps as the last daemon numbered them.
                request.releases.clear();

                // The answer to a mksnap waits until the writers have been sent their realms.
                let can_be_answered =
                    self.completed(client, tid).is_some() && !self.has_taken_snapshot(client, tid, &request);
                if !is_replay && !can_be_answered {
                    *message = Message::new(&request, denc::Features::ALL).with_tid(tid);
                    return Ok(Outcome::Later);
                }

                self.charge_inbox(id, message);
                self.recovery.replays.push_back(self.new_request(client, message, request, is_replay));
            }
            kinds::CLIENT_SESSION if status == Some(Status::Open) => {
                let message: MClientSession = message.decode()?;
                if message.op != SessionOp::RequestRenewCaps {
                    return Ok(Outcome::Later);
                }
                self.renew_session(client, &message);
            }
            kinds::CLIENT_METRICS => {}
            _ => return Ok(Outcome::Later),
        }

        Ok(Outcome::Handled)
    }

    fn serve(&mut self, id: u64, client: ClientId, message: &Message) -> Result<Outcome, DencError> {
        let kind = message.header.kind;
        let tid = message.header.tid;
        let session =
            if kind == kinds::CLIENT_SESSION { Some(message.decode::<MClientSession>()?) } else { None };
        match session {
            Some(MClientSession { op: SessionOp::RequestOpen, metadata, .. }) => {
                self.open_session(id, metadata)
            }
            _ if kind == kinds::CLIENT_RECONNECT => self.reconnect(id, &message.decode()?),
            _ if kind == kinds::CLIENT_METRICS => {}
            _ if self.sessions.status(client) != Some(Status::Open) => self.dismiss(id),
            _ => {
                if self.bind(id) {
                    self.resend_snapshots(client);

                    // Revocations may have been lost with its last connection.
                    self.caps
                        .of(client)
                        .collect::<Vec<_>>()
                        .into_iter()
                        .for_each(|ino| self.refresh_cap(ino, client));
                }

                return match session {
                    Some(session) => Ok(self.session_message(client, &session)),
                    None => self.serve_session(id, client, tid, message),
                };
            }
        }

        Ok(Outcome::Handled)
    }

    fn session_message(&mut self, client: ClientId, message: &MClientSession) -> Outcome {
        match message.op {
            SessionOp::RequestRenewCaps => {
                self.renew_session(client, message);
                self.expire_snap_flushes(client);
            }
            SessionOp::FlushMsgAck if message.seq & SNAP_ACK != 0 => {
                self.snap_ack_arrived(client, message.seq)
            }
            SessionOp::FlushMsgAck => self.snap_flushes_ended(client, Ino(message.seq)),
            SessionOp::RequestClose => self.close_session(client),
            SessionOp::RequestFlushMdlog => self.store.flush(),
            _ => {}
        }

        Outcome::Handled
    }

    /// The messages of an open session. Kinds that a newer client may send are ignored.
    fn serve_session(
        &mut self,
        id: u64,
        client: ClientId,
        tid: u64,
        message: &Message,
    ) -> Result<Outcome, DencError> {
        let mut handled = Ok(());
        match message.header.kind {
            kinds::CLIENT_REQUEST => {
                self.start_request(self.new_request(client, message, message.decode()?, false))
            }
            kinds::CLIENT_CAPS => handled = self.cap_message(client, tid, &message.decode()?),
            kinds::CLIENT_CAPRELEASE => handled = self.release_caps(client, &message.decode()?),
            kinds::CLIENT_LEASE => self.lease_message(client, &message.decode()?),
            kinds::CLIENT_RECLAIM => self.reclaim(client, &message.decode()?),
            _ => {}
        }

        let Err(blocked) = handled else { return Ok(Outcome::Handled) };
        self.waiters.add(blocked, Waiter::Inbox(id));
        Ok(Outcome::Later)
    }
}
