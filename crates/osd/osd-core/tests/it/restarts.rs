//! What an OSD makes of the store on which it starts: an old copy of its disk, and kept copies of PGs.

use crate::pg_create::{FEATURES, FSID, NOW, OSD_FSID, PGID, map};
use bytes::Bytes;
use messages::{MOsdMap, MOsdPgCreate2, Message, Payload};
use objstore::{CollId, CommitToken, ObjectStore, TxnOp};
use osd_core::{OsdAddrs, OsdConfig, OsdCore, OsdEvent, Phase, Superblock};
use osd_ops::testing::MemStore;
use pg::kept::{self, KeptCopy};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use types::{AddrType, AddrVec, EntityAddr, Epoch, HObject, OsdId, OsdMap, ShardId, SpgId, Utime};

fn addrs() -> AddrVec {
    AddrVec(vec![EntityAddr::new(AddrType::Msgr2, SocketAddr::from(([192, 0, 2, 1], 6800)), 1)])
}

struct Osd {
    core: OsdCore,
    store: MemStore,
    secs: u32,
}

impl Osd {
    /// It has the PG and the map [`NOW`], which shows an earlier process of it.
    fn with_pg() -> Osd {
        let mut store = MemStore::default();
        store.queue(Superblock::mkfs(FSID, OSD_FSID, OsdId(0)), CommitToken(0)).unwrap();

        let mut osd = Osd::start(store);
        osd.hear_map(&map());
        let pgs = [(PGID, (NOW, Utime::ZERO))].into();
        osd.hear(&MOsdPgCreate2 { epoch: NOW, pgs, pg_extra: Default::default() });
        osd.restart()
    }

    fn start(mut store: MemStore) -> Osd {
        let addrs = OsdAddrs { public: addrs(), cluster: addrs(), hb_back: addrs(), hb_front: addrs() };
        let config = OsdConfig { addrs, ..OsdConfig::new(OsdId(0)) };
        store.committed.clear();
        let core = OsdCore::load(config, (Utime::ZERO, Duration::ZERO), Box::new(|| 7), &mut store).unwrap();

        let mut osd = Osd { core, store, secs: 0 };
        osd.event(OsdEvent::MonOpened);
        osd
    }

    fn restart(self) -> Osd {
        Osd::start(self.store)
    }

    fn event(&mut self, event: OsdEvent) {
        let now = (Utime::from_secs(self.secs), Duration::from_secs(self.secs.into()));
        self.core.handle(now, event, &mut self.store, &mut Vec::new());
    }

    fn hear<P: Payload>(&mut self, payload: &P) {
        self.event(OsdEvent::MonMessage(Message::new(payload, FEATURES)));
        let committed = std::mem::take(&mut self.store.committed);
        self.event(OsdEvent::Committed(committed));
    }

    fn hear_map(&mut self, map: &OsdMap) {
        let maps = [(map.epoch, map.to_bytes(FEATURES))].into();
        self.hear(&MOsdMap { fsid: FSID, oldest: Epoch(1), newest: map.epoch, maps, ..MOsdMap::default() });
    }

    /// The next map records this `up_thru` of an earlier process.
    fn hear_up_thru(&mut self, up_thru: Epoch) {
        let mut next = OsdMap::clone(self.core.map());
        next.epoch = next.epoch.next();
        Arc::make_mut(&mut next.osd_info)[0].up_thru = up_thru;
        self.hear_map(&next);
    }

    fn come_up(&mut self) {
        let mut next = OsdMap::clone(self.core.map());
        next.epoch = next.epoch.next();
        Arc::make_mut(&mut next.osd_uuid)[0] = OSD_FSID;
        Arc::make_mut(&mut next.osd_info)[0].up_from = next.epoch;
        Arc::make_mut(&mut next.client_addrs)[0] = addrs();
        Arc::make_mut(&mut next.cluster_addrs)[0] = addrs();
        self.hear_map(&next);
        assert_eq!(self.core.phase(), Phase::Active);
    }

    fn is_outdated(&self) -> bool {
        self.core.pgs().next().unwrap().info().is_outdated
    }

    fn tick_at(&mut self, secs: u32) {
        self.secs = secs;
        self.event(OsdEvent::Tick);
    }
}

#[test]
fn an_up_thru_beyond_the_stores_maps_shows_an_old_disk_however_often_the_start_is_repeated() {
    for restarts in [false, true] {
        let mut osd = Osd::with_pg();
        osd.hear_up_thru(NOW);
        if restarts {
            osd = osd.restart();
        }

        osd.hear_up_thru(NOW.next());
        if restarts {
            osd = osd.restart();
        }

        osd.come_up();
        assert!(osd.is_outdated());
        assert!(osd.restart().is_outdated());
    }
}

#[test]
fn an_up_thru_that_was_asked_for_from_this_store_shows_nothing() {
    let mut osd = Osd::with_pg();
    for _ in 0..2 {
        osd.hear_up_thru(osd.core.map().epoch);
        osd.come_up();
        assert!(!osd.is_outdated());
        osd = osd.restart();
    }
}

#[test]
fn a_kept_copy_is_removed_in_steps_when_its_time_is_over() {
    let name = SpgId { shard: ShardId(-2), ..PGID };
    let coll = CollId::Pg(name);
    let record = denc::to_bytes(&KeptCopy { until: Utime::from_secs(10), pg_num: 1 }, FEATURES);
    let mut ops = vec![
        TxnOp::CreateColl { coll },
        TxnOp::SetAttr { coll, oid: pg::meta_object(name), name: Bytes::from_static(b"kept"), value: record },
    ];
    for hash in 0..200 {
        ops.push(TxnOp::Touch { coll, oid: HObject { name: "o".into(), hash, ..pg::meta_object(name) } });
    }

    let mut osd = Osd::with_pg();
    osd.store.apply(&ops.into());
    osd = osd.restart();
    osd.come_up();
    osd.tick_at(9);
    assert_eq!(osd.store.list(coll, &HObject::MIN, 1000).unwrap().len(), 201);

    osd.tick_at(10);
    assert_eq!(KeptCopy::load(&osd.store, name).unwrap(), None);
    osd.tick_at(11);
    assert_eq!((kept::copies(&osd.store), pg::stored_pgs(&osd.store)), (vec![], vec![PGID]));
}
