//! Sends the requests of `osd_ops::requests` to a cluster and prints the table of its answers:
//! `record_requests MON OSD POOL EPOCH KEY`: addresses as `v2:127.0.0.1:3300/NONCE`, the number of a pool
//! that has one PG, led by that OSD, the epoch of the newest map, and the key of `client.admin`.
//! `crates/osd/osd-ops/tests/golden/requests.txt` is what it printed for stock 16.2.15.

use cephx::{AuthName, CryptoKey, TicketStore};
use messages::{MOsdOp, MOsdOpReply, Message, OsdFlags, Payload};
use monc::{LinkEvent, MonLink};
use msgr::auth::{ClientAuth, ServerAuth};
use net::{AcceptInfo, Connection, Dispatcher, Messenger, MessengerConfig, MsgHold};
use osd_ops::requests::{Request, shown, table};
use std::cell::{Cell, OnceCell, RefCell};
use std::rc::Rc;
use std::time::Duration;
use types::hash::str_hash_rjenkins;
use types::{AddrVec, EntityName, EntityType, Epoch, ObjectLocator, PgId, PoolId, SpgId};

/// The client: a session with a monitor for tickets, and the newest answer of the OSD.
#[derive(Default)]
struct Client {
    epoch: Epoch,
    link: OnceCell<MonLink>,
    open: Cell<bool>,
    answer: RefCell<Option<Message>>,
    came: tokio::sync::Notify,
}

impl Dispatcher for Client {
    fn server_auth(&self, _: &AcceptInfo) -> Option<Box<dyn ServerAuth>> {
        None
    }

    fn client_auth(&self, peer: EntityType, addrs: &AddrVec) -> Option<Box<dyn ClientAuth>> {
        self.link.get()?.client_auth(peer, addrs)
    }

    fn on_connect(&self, conn: &Connection) {
        if self.link.get().is_some_and(|l| l.on_connect(conn) == LinkEvent::Opened) {
            self.open.set(true);
            self.came.notify_one();
        }
    }

    fn on_message(&self, conn: &Connection, msg: Message, _: MsgHold) {
        if self.link.get().is_some_and(|l| l.on_message(conn, &msg) == LinkEvent::Pass)
            && msg.header.kind == MOsdOpReply::KIND
        {
            *self.answer.borrow_mut() = Some(msg);
            self.came.notify_one();
        }
    }
}

impl Client {
    /// Sends one request and waits for its answer.
    async fn send(&self, osd: &Connection, pool: PoolId, tid: u64, r: &Request) -> Option<MOsdOpReply> {
        let by = if r.key.is_empty() { &r.object } else { &r.key };
        let locator = ObjectLocator { pool, key: r.key.clone(), nspace: r.nspace.clone(), hash: -1 };
        let pgid = SpgId::replicated(PgId::new(pool.0, 0));
        let hash = str_hash_rjenkins(by);
        let mut m = MOsdOp::new(pgid, hash, self.epoch, locator, r.object.clone(), r.ops.clone());
        m.snapid = r.snapid;
        m.snapc = r.snapc.clone();
        m.flags = m.flags | r.flags | OsdFlags::SUPPORTSPOOLEIO;
        osd.send(Message::new(&m, osd.features()).with_tid(tid));

        loop {
            tokio::time::timeout(Duration::from_secs(4), self.came.notified()).await.ok()?;
            let got = self.answer.borrow_mut().take();
            if let Some(msg) = got.filter(|m| m.header.tid == tid) {
                return msg.decode::<MOsdOpReply>().ok();
            }
        }
    }
}

fn main() {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [mon, osd, pool, epoch, key] = &args[..] else { panic!("see the source") };
    let addr = |t: &str| {
        let mut addrs = monc::conf::parse_mon_host(t).expect("an address").remove(0);
        // An OSD answers who names the process that it is.
        if let Some((_, nonce)) = t.split_once('/') {
            addrs.0[0].nonce = nonce.parse().expect("a nonce");
        }
        addrs
    };

    let pool = PoolId(pool.parse().expect("a number"));
    let key = CryptoKey::from_base64(key).expect("a key");
    let rt = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let local = tokio::task::LocalSet::new();
    let epoch = Epoch(epoch.parse().expect("an epoch"));
    let client = Rc::new(Client { epoch, ..Client::default() });

    let osd = local.block_on(&rt, async {
        let name = AuthName { kind: EntityType::CLIENT, id: "admin".into() };
        let tickets = TicketStore::new(name, key, &[EntityType::MON, EntityType::OSD]).shared();
        let config = MessengerConfig::new(EntityName::new(EntityType::CLIENT, -1), std::process::id());
        let messenger = Messenger::new(config, client.clone());
        let link = MonLink::new(messenger.clone(), tickets, Rc::new(runtime::System), vec![addr(mon)], false);
        assert!(client.link.set(link).is_ok());

        while !client.open.get() {
            client.link.get().expect("set").tick();
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        messenger.connect(EntityType::OSD, &addr(osd))
    });

    let mut tid = 0;
    let mut send = |r: &Request| {
        tid += 1;
        local.block_on(&rt, client.send(&osd, pool, tid, r))
    };

    let text = table(pool, |row, state, cell| {
        for r in &cell.setup {
            let done = send(r).map(|m| m.result);
            assert_eq!(done, Some(0), "{} {state:?}: the object is not made", row.name);
        }
        let Some(m) = send(&cell.request) else { return "none".to_owned() };
        let Some(probe) = send(&cell.probe) else { return format!("{}/none", m.result) };
        let out = probe.ops.first().map(|o| o.op.data.clone()).unwrap_or_default();
        shown(m.result, probe.result, &out)
    });
    print!("{text}");
}
