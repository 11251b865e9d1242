//! [`Lab`]: a rank with its monitors and OSDs, and clients that only acknowledge snapshots unless a test
//! tells them to do more.

use bytes::Bytes;
use cephx::caps::MdsCap;
use denc::Features;
use fs_types::client::*;
use fs_types::{Caps, Ino, Mode};
use mds_core::{ClientPeer, Rank, RankEffect, RankEvent, Settings};
use mds_store::testing::Rados;
use messages::{Message, Payload, kinds};
use rados_core::{Ask, AskId, Object, Op as RadosOp};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use types::mdsmap::{MdsInfo, MdsMap, state};
use types::{AddrType, EntityAddr, Epoch, Errno, OsdMap, PoolId, Utime};

pub const X: u64 = 11;
pub const Y: u64 = 12;
pub const DATA_POOL: PoolId = PoolId(2);

/// A cap as its client knows it.
#[derive(Clone, Copy, Debug, Default)]
pub struct Held {
    pub id: u64,
    pub seq: u32,
    pub issue_seq: u32,
    pub caps: Caps,
    pub wanted: Caps,
    pub max_size: u64,
    /// It has not confirmed a revocation.
    pub is_revoked: bool,
}

#[derive(Default)]
pub struct Client {
    connection: u64,
    pub last_tid: u64,
    pub caps: BTreeMap<Ino, Held>,
    pub replies: BTreeMap<u64, Vec<MClientReply>>,
    /// All other messages.
    pub inbox: Vec<Message>,
    pub is_closed: bool,
    /// It does not renew its session.
    pub is_silent: bool,
    /// It reports other caps than it has, so that grants make no sense to it.
    pub is_lying: bool,
    /// It leaves the requests to acknowledge a snapshot in its inbox.
    pub delays_snap_acks: bool,
}

pub struct Lab {
    pub rank: Rank,
    pub rados: Rados,
    pub now: Utime,
    pub clients: BTreeMap<u64, Client>,
    pub mdsmap: MdsMap,
    pub osdmap: OsdMap,
    /// The OSDs answer nothing.
    pub is_stalled: bool,
    /// The monitors put nobody on the blocklist, and collect the addresses here.
    pub blocklisting: Option<Vec<EntityAddr>>,
    settings: Settings,
    effects: VecDeque<RankEffect>,
    /// The requests that the OSDs have not got yet.
    unsent: VecDeque<(AskId, Ask)>,
    last_connection: u64,
}

pub fn addr(client: u64) -> EntityAddr {
    EntityAddr::new(AddrType::Any, "192.0.2.1:0".parse().unwrap(), client as u32)
}

pub fn request(op: Op, dir: Ino, name: &str) -> MClientRequest {
    let path = FilePath::new(dir, name.to_owned());
    let stamp = Utime::from_secs(1_700_000_000);
    let flags = RequestFlags::WANT_DENTRY.when(!name.is_empty());
    MClientRequest { op, path, flags, stamp, ..MClientRequest::default() }
}

pub fn open_args(flags: OpenFlags) -> OpenArgs {
    OpenArgs { flags, mode: Mode(0o100644), pool: -1, ..OpenArgs::default() }
}

pub fn create(dir: Ino, name: &str) -> MClientRequest {
    request(Op::Create(open_args(OpenFlags::RDWR | OpenFlags::CREAT | OpenFlags::EXCL)), dir, name)
}

pub fn getattr(ino: Ino) -> MClientRequest {
    request(Op::Getattr(Caps::ANY_SHARED), ino, "")
}

pub fn setattr(ino: Ino, args: SetattrArgs) -> MClientRequest {
    request(Op::Setattr(args), ino, "")
}

pub fn target(reply: &MClientReply) -> InodeStat {
    assert_eq!(reply.result, 0);
    reply.decode_trace().unwrap().target.expect("a target")
}

/// The answer to a message, if that asks to acknowledge a snapshot.
pub fn snap_ack(message: &Message) -> Option<Message> {
    if message.header.kind != kinds::CLIENT_SESSION {
        return None;
    }

    let request: MClientSession = message.decode().unwrap();
    if request.op != SessionOp::FlushMsg || request.seq >> 63 == 0 {
        return None;
    }
    Some(Message::new(&MClientSession::new(SessionOp::FlushMsgAck, request.seq), Features::ALL))
}

impl Lab {
    /// A new file system that `X` and `Y` have mounted.
    pub fn new() -> Lab {
        Lab::with(Settings::default())
    }

    pub fn with(settings: Settings) -> Lab {
        let mut mdsmap = MdsMap {
            metadata_pool: 1,
            data_pools: vec![DATA_POOL.0],
            fs_name: "files".into(),
            ..MdsMap::default()
        };
        mdsmap.mds_info.insert(1, MdsInfo { rank: 0, state: state::CREATING, ..MdsInfo::default() });

        let pools = [(PoolId(1), "meta"), (DATA_POOL, "data")];
        let osdmap = OsdMap {
            epoch: Epoch(1),
            pools: Arc::new(pools.map(|(id, _)| (id, Arc::default())).into()),
            pool_names: Arc::new(pools.map(|(id, name)| (id, name.to_owned())).into()),
            ..OsdMap::default()
        };

        let now = Utime::from_secs(1_700_000_000);
        let mut effects = Vec::new();
        let mut lab = Lab {
            rank: Rank::new(
                1,
                mdsmap.clone().into(),
                osdmap.clone().into(),
                settings.clone(),
                now,
                &mut effects,
            ),
            rados: Rados::new(),
            now,
            clients: BTreeMap::new(),
            mdsmap,
            osdmap,
            is_stalled: false,
            blocklisting: None,
            settings,
            effects: effects.into(),
            unsent: VecDeque::new(),
            last_connection: 0,
        };

        lab.settle();
        assert_eq!(lab.state(), state::ACTIVE);

        for client in [X, Y] {
            assert_eq!(lab.mount(client, "allow *", &[]).op, SessionOp::Open);
        }

        lab
    }

    pub fn state(&self) -> i32 {
        self.mdsmap.mds_info[&1].state
    }

    pub fn set_state(&mut self, state: i32) {
        self.mdsmap.mds_info.get_mut(&1).unwrap().state = state;
        self.mdsmap.epoch.0 += 1;
        self.feed(RankEvent::MdsMap(self.mdsmap.clone().into()));
    }

    pub fn blocklist(&mut self, addr: EntityAddr) {
        let map = &mut self.osdmap;
        let list = if addr.kind == AddrType::Cidr { &mut map.range_blocklist } else { &mut map.blocklist };
        Arc::make_mut(list).insert(addr, self.now + Duration::from_secs(3600));
        self.osdmap.epoch.0 += 1;
        self.feed(RankEvent::OsdMap(self.osdmap.clone().into()));
    }

    fn feed(&mut self, event: RankEvent) {
        let mut effects = Vec::new();
        self.rank.handle(self.now, event, &mut effects);
        self.effects.extend(effects);
    }

    /// Runs until only time or a client could change anything.
    pub fn settle(&mut self) {
        loop {
            self.feed(RankEvent::Flush);
            if self.effects.is_empty() && (self.is_stalled || self.unsent.is_empty()) {
                return;
            }

            while let Some(effect) = self.effects.pop_front() {
                self.perform(effect);
            }

            if !self.is_stalled
                && let Some((id, request)) = self.unsent.pop_front()
            {
                let answer = self.rados.execute(request);
                self.feed(RankEvent::Rados(id, answer));
            }
        }
    }

    /// Stalled OSDs answer the writes after all, but no reads.
    pub fn answer_writes(&mut self) {
        self.answer_only(|ask| ask.flags.has(messages::OsdFlags::WRITE));
    }

    pub fn answer_writes_of_journal(&mut self) {
        self.answer_only(|ask| ask.object.name.starts_with(b"200."));
    }

    fn answer_only(&mut self, is_answered: fn(&Ask) -> bool) {
        while let Some(at) = self.unsent.iter().position(|(_, ask)| is_answered(ask)) {
            let (id, request) = self.unsent.remove(at).unwrap();
            let answer = self.rados.execute(request);
            self.feed(RankEvent::Rados(id, answer));
            self.settle();
        }
    }

    fn perform(&mut self, effect: RankEffect) {
        match effect {
            RankEffect::Send(id, message) => {
                let Some(client) = self.clients.values_mut().find(|c| c.connection == id) else { return };
                match snap_ack(&message) {
                    Some(ack) if !client.is_silent && !client.delays_snap_acks => {
                        self.feed(RankEvent::Client(id, ack));
                    }
                    _ => client.receive(message),
                }
            }
            RankEffect::Close(id) => {
                self.clients.values_mut().for_each(|c| c.is_closed |= c.connection == id)
            }
            RankEffect::Rados(id, request) => self.unsent.push_back((id, request)),
            RankEffect::Blocklist(addr) => match &mut self.blocklisting {
                Some(addrs) => addrs.push(addr),
                None => self.blocklist(addr),
            },
            RankEffect::RemoveSnaps(message) => self.feed(RankEvent::SnapsRemoved(message)),
            RankEffect::WantState(state) => self.set_state(state),
            RankEffect::Damaged(why) | RankEffect::Refused(why) => panic!("the rank gave up: {why}"),
            RankEffect::Log(_, text) => println!("{text}"),
        }
    }

    /// Lets time pass, with a tick each second.
    pub fn wait(&mut self, seconds: u32) {
        for _ in 0..seconds {
            self.now = self.now + Duration::from_secs(1);
            let alive = self.clients.iter().filter(|(_, client)| !client.is_silent && !client.is_closed);
            for client in
                alive.map(|(id, _)| *id).filter(|_| self.now.sec.is_multiple_of(20)).collect::<BTreeSet<_>>()
            {
                self.send(client, &MClientSession::new(SessionOp::RequestRenewCaps, 1), 0);
            }
            self.feed(RankEvent::Tick);
            self.settle();
        }
    }

    pub fn client(&mut self, client: u64) -> &mut Client {
        self.clients.entry(client).or_default()
    }

    pub fn connect(&mut self, client: u64, rights: &str) {
        self.last_connection += 1;
        let id = self.last_connection;
        let rights = MdsCap::parse(rights).unwrap();
        (self.client(client).connection, self.client(client).is_closed) = (id, false);

        let entity = "client.admin".into();
        let features = types::features::SUPPORTED;
        let peer = ClientPeer { global_id: client, entity, addr: addr(client), features, rights };
        self.feed(RankEvent::Connected(id, Box::new(peer)));
    }

    /// A client's process ends, and its host closes the socket.
    pub fn hang_up(&mut self, client: u64) {
        self.client(client).is_silent = true;
        let id = self.client(client).connection;
        self.feed(RankEvent::HungUp([id].into()));
    }

    /// Asks for a session, and returns the answer.
    pub fn mount(&mut self, client: u64, rights: &str, metadata: &[(&'static str, &str)]) -> MClientSession {
        self.connect(client, rights);
        let mut open = MClientSession::new(SessionOp::RequestOpen, 0);
        open.metadata.features = feature::offered();
        open.metadata.set("hostname", format!("host{client}"));
        metadata.iter().for_each(|(key, value)| open.metadata.set(key, value.to_string()));
        self.send(client, &open, 0);
        self.take(client).pop().expect("an answer to the open")
    }

    pub fn send(&mut self, client: u64, payload: &impl Payload, tid: u64) {
        self.send_raw(client, Message::new(payload, Features::ALL).with_tid(tid));
    }

    pub fn send_raw(&mut self, client: u64, message: Message) {
        let id = self.client(client).connection;
        self.feed(RankEvent::Client(id, message));
        self.settle();
    }

    /// Removes the messages of one kind that a client has got.
    pub fn take<P: Payload>(&mut self, client: u64) -> Vec<P> {
        let taken = self.client(client).inbox.extract_if(.., |message| message.header.kind == P::KIND);
        taken.map(|message| message.decode().unwrap()).collect()
    }

    /// Sends a request, and returns its id.
    pub fn submit(&mut self, client: u64, request: &MClientRequest) -> u64 {
        self.client(client).last_tid += 1;
        let tid = self.client(client).last_tid;
        self.send(client, request, tid);
        tid
    }

    /// The first reply to a request.
    pub fn reply(&mut self, client: u64, tid: u64) -> Option<MClientReply> {
        self.client(client).replies.get(&tid).map(|replies| replies[0].clone())
    }

    /// Sends a request, and has all clients confirm revocations of caps until it is answered.
    pub fn call(&mut self, client: u64, request: &MClientRequest) -> MClientReply {
        let tid = self.submit(client, request);
        self.obey_all();
        self.reply(client, tid).unwrap_or_else(|| panic!("no reply: {}", self.rank.ops_json()))
    }

    /// Creates a file in the root, and keeps it open.
    pub fn create(&mut self, client: u64, name: &str) -> Ino {
        target(&self.call(client, &create(Ino::ROOT, name))).ino
    }

    pub fn open(&mut self, client: u64, ino: Ino, flags: OpenFlags) {
        target(&self.call(client, &request(Op::Open(open_args(flags)), ino, "")));
    }

    pub fn cap(&mut self, client: u64, ino: Ino) -> Held {
        self.client(client).caps.get(&ino).copied().unwrap_or_default()
    }

    /// A client's bits as stock prints them.
    pub fn bits(&mut self, client: u64, ino: Ino) -> String {
        self.cap(client, ino).caps.to_string()
    }

    /// A client's report that it holds what it was last granted.
    pub fn report(&mut self, client: u64, ino: Ino) -> MClientCaps {
        let cap = self.client(client).caps.get_mut(&ino).expect("a cap");
        cap.is_revoked = false;
        let Held { id: cap_id, seq, issue_seq, caps, wanted, .. } = *cap;
        MClientCaps { op: CapOp::Update, ino, cap_id, seq, issue_seq, caps, wanted, ..MClientCaps::default() }
    }

    /// Such a report with a new size.
    pub fn flush(&mut self, client: u64, ino: Ino, size: u64) -> MClientCaps {
        MClientCaps { dirty: Caps::FILE_WR, size, oldest_flush_tid: 1, ..self.report(client, ino) }
    }

    /// A client closes a file, and keeps the shared bits.
    pub fn close(&mut self, client: u64, ino: Ino) {
        let cap = self.client(client).caps.get_mut(&ino).expect("a cap");
        (cap.caps, cap.wanted) = (cap.caps & (Caps::PIN | Caps::ANY_RD), Caps::NONE);
        let report = self.report(client, ino);
        self.send(client, &report, 0);
    }

    pub fn release(&mut self, client: u64, ino: Ino) {
        let cap = self.client(client).caps.remove(&ino).expect("a cap");
        let caps = vec![CapRelease { ino, cap_id: cap.id, mseq: 0, issue_seq: cap.issue_seq }];
        self.send(client, &MClientCapRelease { caps, ..Default::default() }, 0);
    }

    /// All clients that are not silent confirm their revocations, until none is left.
    pub fn obey_all(&mut self) {
        let next = |lab: &Lab| {
            let mut awake = lab.clients.iter().filter(|(_, client)| !client.is_silent && !client.is_closed);
            awake.find_map(|(id, client)| Some((*id, *client.caps.iter().find(|(_, cap)| cap.is_revoked)?.0)))
        };
        while let Some((client, ino)) = next(self) {
            let report = self.report(client, ino);
            self.send(client, &report, 0);
        }
    }

    /// A client writes the start of a file's first object.
    pub fn write_data(&mut self, ino: Ino, len: usize) {
        let op = RadosOp::write().write_at(0, Bytes::from(vec![7; len]));
        assert_eq!(
            self.rados.execute(Ask::new(Object::new(DATA_POOL, ino.object(0)), op.flags, op.ops)).result,
            0
        );
    }

    /// Another daemon takes the rank. What the OSDs have not answered yet is lost.
    pub fn fail_over(&mut self) {
        self.unsent.clear();
        self.mdsmap.mds_info.get_mut(&1).unwrap().state = state::REPLAY;

        let mdsmap = self.mdsmap.clone().into();
        let osdmap = self.osdmap.clone().into();
        let mut effects = Vec::new();
        self.rank = Rank::new(1, mdsmap, osdmap, self.settings.clone(), self.now, &mut effects);
        (self.effects, self.is_stalled) = (effects.into(), false);
        self.clients.values_mut().for_each(|client| client.is_closed = true);
        self.settle();
    }

    /// A client brings back its caps. It has connected, and may have sent replays.
    pub fn reconnect(&mut self, client: u64) {
        let caps = self.client(client).caps.iter_mut().map(|(ino, cap)| {
            (cap.seq, cap.issue_seq) = (0, 0);
            let Held { id: cap_id, wanted, caps: issued, .. } = *cap;
            CapReconnect { ino: *ino, cap_id, wanted, issued, realm: Ino::ROOT, ..CapReconnect::default() }
        });
        let message = MClientReconnect { caps: caps.collect(), ..MClientReconnect::default() };
        self.send(client, &message, 0);
    }

    /// Connects and reconnects.
    pub fn come_back(&mut self, client: u64) {
        self.connect(client, "allow *");
        self.reconnect(client);
    }

    /// Begins a command `quiesce db` with these arguments, and returns its ticket.
    pub fn begin_quiesce(&mut self, arguments: serde_json::Value) -> Result<u64, Errno> {
        let map = arguments.as_object().unwrap().clone();
        let command = command::CommandRequest { map, ..Default::default() };

        let mut effects = Vec::new();
        let ticket = self.rank.quiesce(self.now, &command, &mut effects);
        self.effects.extend(effects);
        self.settle();
        ticket.map_err(|(errno, _)| errno)
    }

    pub fn has_session(&self, client: u64) -> bool {
        self.rank.sessions_json(&[format!("id={client}")]).unwrap() != serde_json::json!([])
    }

    pub fn health(&self) -> Vec<String> {
        self.rank.health(self.now).into_iter().map(|metric| metric.message).collect()
    }
}

impl Client {
    fn receive(&mut self, message: Message) {
        match message.header.kind {
            kinds::CLIENT_REPLY => {
                let reply: MClientReply = message.decode().unwrap();
                let trace = reply.decode_trace().unwrap();
                trace
                    .dentry
                    .iter()
                    .map(|dentry| &dentry.dir)
                    .chain(&trace.target)
                    .for_each(|stat| self.take_cap(stat));
                return self.replies.entry(message.header.tid).or_default().push(reply);
            }
            kinds::CLIENT_CAPS => {
                let message: MClientCaps = message.decode().unwrap();
                if let (CapOp::Grant | CapOp::Revoke, Some(cap)) =
                    (message.op, self.caps.get_mut(&message.ino))
                {
                    assert!(self.is_lying || (message.seq > cap.seq && message.cap_id == cap.id));
                    cap.is_revoked |= !message.caps.contains(cap.caps);
                    (cap.seq, cap.caps, cap.max_size) = (message.seq, message.caps, message.max_size);
                }
            }
            _ => {}
        }

        self.inbox.push(message);
    }

    fn take_cap(&mut self, stat: &InodeStat) {
        if !stat.cap.caps.is_empty() && stat.snap == types::SnapId::HEAD {
            let cap = self.caps.entry(stat.ino).or_default();
            let CapGrant { cap_id: id, seq, caps, wanted, .. } = stat.cap;
            assert!(self.is_lying || caps.contains(cap.caps), "a reply revokes");

            *cap = Held {
                id,
                seq,
                issue_seq: seq,
                caps,
                wanted,
                max_size: stat.max_size,
                is_revoked: cap.is_revoked,
            };
        }
    }
}
