//! The fast path of reads, on one OSD with a real store whose device moves only when the test says so.

use crate::pg_create::{FEATURES, FSID, NOW, OSD_FSID, PGID, map};
use bytes::Bytes;
use messages::{MOsdMap, MOsdOp, MOsdOpReply, MOsdPgCreate2, Message, OsdFlags, OsdOp};
use objstore::{CommitToken, ObjectStore};
use osd_core::{Net, OsdConfig, OsdCore, OsdEffect, OsdEvent, Peer, SessionId, Superblock};
use std::sync::Arc;
use std::time::Duration;
use store_core::simdev::SimDevice;
use store_core::{Dev, Store, StoreConfig};
use types::osdmap::OsdMap;
use types::{AddrType, EntityAddr, EntityName, Errno, ObjectLocator, OsdId, Utime};

const SESSION: SessionId = SessionId(1);
const TIME: (Utime, Duration) = (Utime::ZERO, Duration::from_secs(1000));
const OLD: &[u8] = &[1; 4096];
const NEW: &[u8] = &[2; 4096];

fn client_addr() -> EntityAddr {
    EntityAddr::new(AddrType::Any, "192.0.2.9:0".parse().unwrap(), 5)
}

struct Osd {
    core: OsdCore,
    store: Store,
    dev: SimDevice,
    last_tid: u64,
    replies: Vec<(i32, Bytes)>,
}

impl Osd {
    /// It serves an object whose bytes are `OLD`. They are on the device, and in its cache.
    fn new() -> Osd {
        let dev = SimDevice::new(256 << 20, 4 << 20);
        dev.run(&store_core::mkfs(OSD_FSID, 256 << 20, 4 << 20)).result.unwrap();
        dev.set_hit_rate(256);
        let mut store = Store::open(Box::new(dev.clone()), StoreConfig::default()).unwrap();
        store.queue(Superblock::mkfs(FSID, OSD_FSID, OsdId(0)), CommitToken(0)).unwrap();

        let start = (Utime::ZERO, Duration::ZERO);
        let core = OsdCore::load(OsdConfig::new(OsdId(0)), start, Box::new(|| 7), &mut store).unwrap();
        let mut osd = Osd { core, store, dev, last_tid: 0, replies: Vec::new() };

        let mut map = map();
        Arc::make_mut(&mut map.osd_info)[0].up_thru = NOW;
        osd.event(OsdEvent::MonOpened);
        osd.take_map(&map);

        let pgs = [(PGID, (NOW, Utime::ZERO))].into();
        let create = MOsdPgCreate2 { epoch: NOW, pgs, pg_extra: Default::default() };
        osd.event(OsdEvent::MonMessage(Message::new(&create, FEATURES)));
        osd.finish_writes();

        osd.log_in("profile rbd pool=pool");
        osd.write(OLD);
        osd.store.request_checkpoint();
        osd.finish_writes();
        assert_eq!(std::mem::take(&mut osd.replies), [(0, Bytes::new())]);
        osd
    }

    fn with_cold_read() -> Osd {
        let mut osd = Osd::new();
        osd.dev.set_hit_rate(0);
        osd.read();
        assert_eq!(osd.replies, []);
        osd
    }

    fn event(&mut self, event: OsdEvent) {
        let mut effects = Vec::new();
        self.core.handle(TIME, event, &mut self.store, &mut effects);
        for effect in effects {
            if let OsdEffect::Send { msg, .. } = effect
                && let Ok(reply) = msg.decode::<MOsdOpReply>()
            {
                self.replies.push((reply.result, msg.data));
            }
        }
    }

    fn take_map(&mut self, map: &OsdMap) {
        let maps = [(map.epoch, map.to_bytes(FEATURES))].into();
        let maps = MOsdMap { fsid: FSID, oldest: NOW, newest: map.epoch, maps, ..MOsdMap::default() };
        self.event(OsdEvent::MonMessage(Message::new(&maps, FEATURES)));
        self.finish_writes();
        assert_eq!(self.core.map().epoch, map.epoch);
    }

    fn log_in(&mut self, caps: &str) {
        let peer = Box::new(Peer {
            name: EntityName::client(7),
            entity: "client.guest".into(),
            addr: client_addr(),
            features: FEATURES.0,
            allow_all: false,
            caps: caps.into(),
        });
        self.event(OsdEvent::Opened { session: SESSION, net: Net::Public, peer });
    }

    fn request(&mut self, flags: OsdFlags, op: OsdOp) {
        let request = MOsdOp::new(PGID, 0, NOW, ObjectLocator::pool(PGID.pg.pool), "object".into(), vec![op]);
        self.last_tid += 1;
        let msg = Message::new(&MOsdOp { flags, ..request }, FEATURES).with_tid(self.last_tid);
        self.event(OsdEvent::Message { session: SESSION, net: Net::Public, msg });
    }

    fn read(&mut self) {
        self.request(OsdFlags::READ, OsdOp::read(0, 4096));
    }

    fn write(&mut self, data: &'static [u8]) {
        self.request(OsdFlags::WRITE, OsdOp::write(0, data.into()));
    }

    fn finish_writes(&mut self) {
        while let Some(batch) = self.store.poll_io() {
            self.store.handle_io_done(self.dev.run(&batch));
            let tokens = std::iter::from_fn(|| self.store.poll_commit()).collect();
            self.event(OsdEvent::Committed(tokens));
        }
    }

    fn finish_reads(&mut self) {
        while let Some(request) = self.store.poll_read() {
            self.store.handle_read_done(self.dev.read(&request));
            let extents = self.store.take_extent_reads();
            self.event(OsdEvent::ExtentsRead(extents));
            let colls = std::iter::from_fn(|| self.store.poll_fetched()).collect();
            self.event(OsdEvent::Fetched(colls));
        }
    }
}

#[test]
fn a_cached_read_is_answered_at_once_and_counted() {
    let mut osd = Osd::new();
    osd.read();
    assert_eq!(osd.replies, [(0, OLD.into())]);

    let counters = osd.core.op_counters();
    assert_eq!([counters.fast_reads, counters.r.count, counters.r.out_bytes], [1, 1, 4096]);
    assert_eq!(osd.core.pgs().next().unwrap().info().counters.num_rd_kb, 4);
}

#[test]
fn a_cold_read_is_answered_with_the_buffer_of_the_device() {
    let mut osd = Osd::with_cold_read();
    let done = osd.dev.read(&osd.store.poll_read().unwrap());
    let buffer = done.result.clone().unwrap();
    osd.store.handle_read_done(done);

    let extents = osd.store.take_extent_reads();
    osd.event(OsdEvent::ExtentsRead(extents));
    assert_eq!(osd.replies, [(0, OLD.into())]);
    assert_eq!(osd.replies[0].1.as_ptr(), buffer.as_ptr());
}

#[test]
fn a_read_shows_no_write_before_that_is_durable() {
    let mut osd = Osd::new();
    osd.write(NEW);
    osd.read();
    assert_eq!(osd.replies, []);

    osd.finish_writes();
    assert_eq!(osd.replies, [(0, Bytes::new()), (0, NEW.into())]);
}

#[test]
fn a_write_stays_behind_a_cold_read_and_before_the_next() {
    let mut osd = Osd::with_cold_read();
    osd.write(NEW);
    osd.dev.set_hit_rate(256);
    osd.read();
    osd.finish_writes();
    assert_eq!(osd.replies, []);

    osd.finish_reads();
    osd.finish_writes();
    assert_eq!(osd.replies, [(0, OLD.into()), (0, Bytes::new()), (0, NEW.into())]);
}

#[test]
fn a_client_that_is_blocklisted_during_its_read_gets_no_data() {
    let mut osd = Osd::with_cold_read();
    let mut map = OsdMap::clone(osd.core.map());
    map.epoch = NOW.next();
    Arc::make_mut(&mut map.blocklist).insert(client_addr(), Utime::from_secs(3600));
    osd.take_map(&map);

    osd.finish_reads();
    assert_eq!(osd.replies, [(Errno::ESHUTDOWN.negated(), Bytes::new())]);
}

#[test]
fn a_read_needs_its_caps() {
    for caps in ["allow w", "profile rbd pool=other", "profile rbd pool=pool network 198.51.100.0/24"] {
        let mut osd = Osd::new();
        osd.log_in(caps);
        osd.read();
        assert_eq!(osd.replies, [(Errno::EPERM.negated(), Bytes::new())], "{caps}");
    }
}

#[test]
fn rotten_bytes_go_to_the_general_path() {
    let mut osd = Osd::with_cold_read();
    let request = osd.store.poll_read().unwrap();
    osd.dev.flip_bit(Dev::Data, request.off);
    osd.store.handle_read_done(osd.dev.read(&request));

    let extents = osd.store.take_extent_reads();
    osd.event(OsdEvent::ExtentsRead(extents));
    osd.finish_reads();
    assert_eq!(osd.replies, [], "the read waits for another copy");
    assert!(!osd.core.pgs().next().unwrap().missing().is_empty());
}
