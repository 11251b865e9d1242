//! [`Session`]: the session with rank 0 of one file system, and the calls that wait for it.
//!
//! A call ends with its safe reply. Nobody has seen an unsafe one, so after a failover there is nothing to
//! replay: calls are sent again as retries, and the MDS knows those that it has completed.

use bytes::Bytes;
use denc::{DencError, Features};
use fs_types::client::{
    CapOp, CapRelease, ClientMetadata, InodeStat, LeaseAction, Listing, MClientCapRelease, MClientCaps,
    MClientLease, MClientReconnect, MClientReply, MClientRequest, MClientSession, Op, SessionFlags,
    SessionOp, VxattrValue, feature,
};
use messages::{MCommand, MCommandReply, Message, Payload, kinds};
use std::collections::BTreeMap;
use std::time::Duration;
use types::mdsmap::{MdsMap, state};
use types::{AddrVec, Epoch, Errno, Utime};

/// Something for the MDS to do.
#[derive(Clone, Debug)]
pub enum Call {
    /// An operation on the namespace.
    Request(Box<MClientRequest>),
    /// A command, as `ceph tell` sends it.
    Command(MCommand),
    /// A command about what one daemon has in its memory. It is not sent to the next, but fails with
    /// ECANCELED. Its own error is part of its reply.
    CommandOnce(MCommand),
}

/// The result of a call that succeeded.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Reply {
    /// The inode. A repeated change may lack it.
    pub target: Option<InodeStat>,
    /// Its realms.
    pub snap_trace: Bytes,
    /// The names that a readdir or lssnap found.
    pub listing: Listing,
    /// The value that a getvxattr found.
    pub vxattr: Bytes,
    /// The answer to a [`Call::CommandOnce`].
    pub command: Option<MCommandReply>,
}

/// What the shell must do.
#[derive(Debug, PartialEq)]
pub enum Effect {
    /// Open a lossless connection to this MDS.
    Connect(AddrVec),
    /// Send this on it.
    Send(Message),
    /// Drop it.
    Disconnect,
    /// A call has ended.
    Done(u64, Box<Result<Reply, Errno>>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Closed,
    Opening,
    Open,
    Closing,
    /// Its MDS is gone, and the next one has not asked for reconnects yet.
    Orphaned,
    /// Its MDS went before it had answered the open. The next one may or may not know the session.
    OrphanedUnopened,
    /// The next MDS has the reconnect of such a session.
    Reopening,
    /// It has ended. What became of the calls under way is unknown.
    Lost,
}

struct Pending {
    call: Call,
    since: Utime,
    attempts: u32,
    /// The present MDS has it.
    is_sent: bool,
    /// What its unsafe reply said.
    early: Option<Reply>,
}

pub struct Session {
    metadata: ClientMetadata,
    /// How long a call waits for an active MDS.
    timeout: Duration,
    map: Option<MdsMap>,
    is_removed: bool,
    state: State,
    /// The global id of the MDS at the other end of the connection.
    peer: Option<u64>,
    calls: BTreeMap<u64, Pending>,
    last_tid: u64,
    /// Messages that the MDS has pushed. It closes a session only for a client that has seen them all.
    push_seq: u64,
    renew_seq: u64,
    renewed: Utime,
    effects: Vec<Effect>,
}

impl Session {
    /// A session that opens with the first call. `entity_id` and `hostname` show in `session ls`.
    pub fn new(entity_id: &str, hostname: &str, timeout: Duration) -> Session {
        let mut metadata = ClientMetadata { features: feature::offered(), ..ClientMetadata::default() };
        metadata.set("entity_id", entity_id.to_owned());
        metadata.set("hostname", hostname.to_owned());
        metadata.set("root", "/");

        Session {
            metadata,
            timeout,
            map: None,
            is_removed: false,
            state: State::Closed,
            peer: None,
            calls: BTreeMap::new(),
            last_tid: 0,
            push_seq: 0,
            renew_seq: 0,
            renewed: Utime::ZERO,
            effects: Vec::new(),
        }
    }

    /// What must be done, in order.
    pub fn take_effects(&mut self) -> Vec<Effect> {
        std::mem::take(&mut self.effects)
    }

    /// True when the session has ended. Every call fails with ESHUTDOWN: only a new login helps.
    pub fn is_lost(&self) -> bool {
        self.state == State::Lost
    }

    /// True while it has a connection.
    pub fn is_connected(&self) -> bool {
        self.peer.is_some()
    }

    /// Begins a call. [`Effect::Done`] has the number that this returns.
    pub fn submit(&mut self, now: Utime, call: Call) -> u64 {
        self.last_tid += 1;
        self.calls
            .insert(self.last_tid, Pending { call, since: now, attempts: 0, is_sent: false, early: None });
        self.advance();
        self.last_tid
    }

    /// The file system has a new map. Without one it was removed, and every call fails with ENXIO.
    pub fn handle_map(&mut self, map: Option<&MdsMap>) {
        (self.map, self.is_removed) = (map.cloned(), map.is_none());
        let holder = map.and_then(|map| map.info_of_rank(0)).map(|info| info.global_id);
        if self.peer.is_some() && self.peer != holder {
            self.disconnect(match self.state {
                State::Closing => State::Lost,
                State::Opening | State::Reopening => State::OrphanedUnopened,
                _ => State::Orphaned,
            });
        }
        self.advance();
    }

    /// The connection has ended, or the MDS has forgotten it.
    pub fn handle_reset(&mut self) {
        // No MDS has seen a call of a session that never opened, so a new one can take its place.
        let is_unopened = matches!(self.state, State::OrphanedUnopened | State::Reopening);
        self.disconnect(if is_unopened { State::Closed } else { State::Lost });
        self.advance();
    }

    /// A message came on the connection.
    pub fn handle_message(&mut self, msg: &Message) {
        if self.dispatch(msg).is_err() {
            // It may have held a cap, which we cannot give back now.
            self.disconnect(State::Lost);
        }
        self.advance();
    }

    /// Time passes; about every second.
    pub fn tick(&mut self, now: Utime) {
        let period = Duration::from_secs(self.map.as_ref().map_or(0, |map| map.session_timeout.into())) / 3;
        if self.state == State::Open && (now.since(self.renewed) >= period || now < self.renewed) {
            self.renewed = now;
            self.renew();
        }

        let timeout = self.timeout;
        self.fail(Errno::ETIMEDOUT, |call| call.attempts == 0 && now.since(call.since) >= timeout);
    }

    /// Ends the session for good, so that no MDS waits for this client. All calls fail with ESHUTDOWN.
    pub fn close(&mut self) {
        self.fail(Errno::ESHUTDOWN, |_| true);
        if self.peer.is_some() {
            self.state = State::Closing;
            self.send(&MClientSession::new(SessionOp::RequestClose, self.push_seq));
        } else {
            self.state = State::Lost;
        }
    }

    fn send(&mut self, payload: &impl Payload) {
        self.effects.push(Effect::Send(message(payload)));
    }

    fn renew(&mut self) {
        self.renew_seq += 1;
        self.send(&MClientSession::new(SessionOp::RequestRenewCaps, self.renew_seq));
    }

    fn disconnect(&mut self, state: State) {
        if self.peer.take().is_some() {
            self.effects.push(Effect::Disconnect);
        }

        self.fail(Errno::ECANCELED, |pending| {
            pending.is_sent && matches!(pending.call, Call::CommandOnce(_))
        });
        (self.state, self.push_seq) = (state, 0);
        for call in self.calls.values_mut() {
            (call.is_sent, call.early) = (false, None);
        }
    }

    fn fail(&mut self, errno: Errno, which: impl Fn(&Pending) -> bool) {
        self.calls.retain(|tid, call| {
            let fails = which(call);
            self.effects.extend(fails.then(|| Effect::Done(*tid, Box::new(Err(errno)))));
            !fails
        });
    }

    /// Takes the next step that the state of the rank allows.
    fn advance(&mut self) {
        if self.is_removed || matches!(self.state, State::Closing | State::Lost) {
            return self.fail(if self.is_removed { Errno::ENXIO } else { Errno::ESHUTDOWN }, |_| true);
        }

        let Some(map) = &self.map else { return };
        let is_supported = map.in_ranks.len() <= 1 && !map.inline_data_enabled;
        let epoch = map.epoch;
        let holder = map.info_of_rank(0).map(|info| (info.global_id, info.addrs.clone(), info.state));
        if !is_supported {
            self.fail(Errno::EOPNOTSUPP, |_| true);
        }

        let Some((gid, addrs, rank_state)) = holder else { return };
        match (self.state, rank_state) {
            (State::Closed, state::ACTIVE) if !self.calls.is_empty() => {
                (self.state, self.peer) = (State::Opening, Some(gid));
                self.effects.push(Effect::Connect(addrs));
                let metadata = self.metadata.clone();
                self.send(&MClientSession { metadata, ..MClientSession::new(SessionOp::RequestOpen, 0) });
            }
            (State::Orphaned | State::OrphanedUnopened, state::RECONNECT) => {
                self.state = if self.state == State::Orphaned { State::Open } else { State::Reopening };
                self.peer = Some(gid);
                self.effects.push(Effect::Connect(addrs));
                self.send(&MClientReconnect::default());
            }
            (State::Orphaned | State::OrphanedUnopened, state::REJOIN..) => self.handle_reset(),
            (State::Open, state::ACTIVE) => self.send_calls(epoch),
            _ => {}
        }
    }

    fn send_calls(&mut self, mdsmap_epoch: Epoch) {
        let oldest = self.calls.keys().next().copied().unwrap_or_default();
        for (tid, pending) in self.calls.iter_mut().filter(|(_, pending)| !pending.is_sent) {
            let msg = match &mut pending.call {
                Call::Request(request) => {
                    (request.oldest_client_tid, request.mdsmap_epoch) = (oldest, mdsmap_epoch);
                    request.num_retry = pending.attempts;
                    message(&**request)
                }
                Call::Command(command) | Call::CommandOnce(command) => message(command),
            };
            (pending.is_sent, pending.attempts) = (true, pending.attempts + 1);
            self.effects.push(Effect::Send(msg.with_tid(*tid)));
        }
    }

    fn dispatch(&mut self, msg: &Message) -> Result<(), DencError> {
        match msg.header.kind {
            kinds::CLIENT_SESSION => self.handle_session(&msg.decode()?),
            kinds::CLIENT_REPLY => self.handle_reply(msg.header.tid, &msg.decode()?)?,
            kinds::COMMAND_REPLY => {
                let reply: MCommandReply = msg.decode()?;
                let tid = msg.header.tid;
                match self.calls.get(&tid).map(|pending| &pending.call) {
                    Some(Call::CommandOnce(_)) => {
                        self.finish(tid, 0, Reply { command: Some(reply), ..Reply::default() });
                    }
                    _ => self.finish(tid, reply.r, Reply::default()),
                }
            }
            kinds::CLIENT_CAPS => {
                // Any other message about a cap has crossed its release.
                let m: MClientCaps = msg.decode()?;
                if m.op == CapOp::Import {
                    self.release(vec![CapRelease {
                        ino: m.ino,
                        cap_id: m.cap_id,
                        mseq: m.mseq,
                        issue_seq: m.seq,
                    }]);
                }

                self.count_push();
            }
            kinds::CLIENT_LEASE => {
                let lease: MClientLease = msg.decode()?;
                if lease.action == LeaseAction::Revoke {
                    self.send(&MClientLease { action: LeaseAction::Release, ..lease });
                }
                self.count_push();
            }
            kinds::CLIENT_SNAP | kinds::CLIENT_QUOTA => self.count_push(),
            _ => {}
        }

        Ok(())
    }

    fn count_push(&mut self) {
        self.push_seq += 1;
        if self.state == State::Closing {
            self.close();
        }
    }

    fn handle_session(&mut self, m: &MClientSession) {
        match m.op {
            SessionOp::Open if matches!(self.state, State::Opening | State::Reopening) => {
                self.state = State::Open;
            }
            SessionOp::Reject if !m.flags.contains(SessionFlags::BLOCKLISTED) => {
                self.disconnect(State::Closed);
                self.fail(Errno::EACCES, |_| true);
            }
            SessionOp::Reject => self.disconnect(State::Lost),
            SessionOp::Close => self.handle_reset(),
            SessionOp::Stale => self.renew(),
            SessionOp::FlushMsg => self.send(&MClientSession::new(SessionOp::FlushMsgAck, m.seq)),
            _ => {}
        }
    }

    fn handle_reply(&mut self, tid: u64, m: &MClientReply) -> Result<(), DencError> {
        let trace = m.decode_trace()?;
        let lists = [Op::Readdir, Op::Lssnap].map(|op| op(Default::default()).code()).contains(&m.op);
        let listing: Listing =
            if lists && m.result == 0 { denc::from_bytes(&m.extra)? } else { Listing::default() };
        let listed = listing.entries.iter().map(|entry| &entry.inode);
        let stats = trace.dentry.iter().map(|dentry| &dentry.dir).chain(&trace.target).chain(listed);
        let release = |InodeStat { ino, cap, .. }: &InodeStat| {
            (cap.cap_id != 0).then_some(CapRelease {
                ino: *ino,
                cap_id: cap.cap_id,
                mseq: cap.mseq,
                issue_seq: cap.seq,
            })
        };
        self.release(stats.filter_map(release).collect());

        let has_vxattr = m.op == Op::Getvxattr.code() && m.result == 0;
        let vxattr = if has_vxattr { denc::from_bytes::<VxattrValue>(&m.extra)?.value } else { Bytes::new() };

        let reply =
            Reply { target: trace.target, snap_trace: m.snap_trace.clone(), listing, vxattr, command: None };
        if m.safe {
            self.finish(tid, m.result, reply);
        } else if let Some(pending) = self.calls.get_mut(&tid) {
            pending.early = Some(reply);
            // Else the MDS takes its time with the journal.
            self.send(&MClientSession::new(SessionOp::RequestFlushMdlog, 0));
        }
        Ok(())
    }

    fn release(&mut self, caps: Vec<CapRelease>) {
        if !caps.is_empty() {
            self.send(&MClientCapRelease { caps, osd_epoch_barrier: Epoch(0) });
        }
    }

    fn finish(&mut self, tid: u64, result: i32, reply: Reply) {
        let Some(pending) = self.calls.remove(&tid) else { return };
        let result = match result {
            0.. => Ok(pending.early.unwrap_or(reply)),
            _ => Err(Errno::new(result.saturating_neg())),
        };
        self.effects.push(Effect::Done(tid, Box::new(result)));
    }
}

fn message(payload: &impl Payload) -> Message {
    Message::new(payload, Features(types::features::SUPPORTED))
}
