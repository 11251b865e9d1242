//! An OSD knows its store, its maps and its own process by their identities.

use denc::Features;
use messages::{
    MMonCommand, MMonGetOsdMap, MMonGetVersionReply, MMonSubscribe, MOsdBoot, MOsdMap, MOsdPing, Message,
    Payload, ping_op,
};
use objstore::{CommitToken, ObjectStore};
use osd_core::{LoadError, Net, OsdAddrs, OsdConfig, OsdCore, OsdEffect, OsdEvent, SessionId, Superblock};
use osd_ops::testing::MemStore;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use types::osdmap::{NewMap, OsdMapIncremental, flag, state};
use types::pool::PgPool;
use types::{AddrType, AddrVec, EntityAddr, EntityName, Epoch, Fsid, OsdId, OsdMap, PoolId, Utime};

const FEATURES: Features = Features(types::features::SUPPORTED);
const FSID: Fsid = Fsid([1; 16]);
const UUID: Fsid = Fsid([2; 16]);
const OWN_PORT: u16 = 6800;
const OTHER_PORT: u16 = 6900;

fn addrs(port: u16, nonce: u32) -> AddrVec {
    AddrVec(vec![EntityAddr::new(AddrType::Msgr2, SocketAddr::from(([192, 0, 2, 1], port)), nonce)])
}

fn new_store() -> MemStore {
    let mut store = MemStore::default();
    store.queue(Superblock::mkfs(FSID, UUID, OsdId(0)), CommitToken(0)).unwrap();
    store
}

fn load(config: OsdConfig, store: &mut MemStore) -> Result<OsdCore, LoadError> {
    OsdCore::load(config, (Utime::ZERO, Duration::ZERO), Box::new(|| 7), store)
}

/// osd.0 exists, and is down.
fn first_map() -> OsdMap {
    let mut map = NewMap::new(FSID, Utime::from_secs(1)).build();
    map.epoch = Epoch(1);
    map.set_max_osd(1);
    Arc::make_mut(&mut map.osd_state)[0] = state::EXISTS;
    Arc::make_mut(&mut map.osd_uuid)[0] = UUID;
    map
}

/// The next map, in which another process of osd.0 has come up on this port.
fn with_other_process(map: &OsdMap, port: u16) -> OsdMap {
    let mut map = map.clone();
    map.epoch = map.epoch.next();
    Arc::make_mut(&mut map.osd_state)[0] |= state::UP;
    Arc::make_mut(&mut map.osd_info)[0].up_from = map.epoch;
    for all in [&mut map.client_addrs, &mut map.hb_back_addrs, &mut map.hb_front_addrs] {
        Arc::make_mut(all)[0] = addrs(port, 100 + map.epoch.0);
    }
    map
}

fn full(map: &OsdMap) -> MOsdMap {
    let maps = [(map.epoch, map.stored_bytes())].into();
    MOsdMap { fsid: FSID, oldest: Epoch(1), newest: map.epoch, maps, ..MOsdMap::default() }
}

/// A message with the incremental that sets a flag in `map`, and the map that it leads to.
fn incremental(map: &OsdMap) -> (MOsdMap, OsdMap) {
    let mut inc = OsdMapIncremental::after(map, Utime::from_secs(50));
    inc.new_flags = Some(flag::NOOUT);
    let next = map.set_full_crc(&mut inc, map.encoding_features()).unwrap();

    let incremental_maps = [(next.epoch, denc::to_bytes(&inc, map.encoding_features()))].into();
    (MOsdMap { maps: Default::default(), incremental_maps, ..full(&next) }, next)
}

struct Osd {
    core: OsdCore,
    store: MemStore,
    secs: u32,
    effects: Vec<OsdEffect>,
}

impl Osd {
    /// It has this map, and has not heard yet that it is the newest.
    fn with_map(map: &OsdMap) -> Osd {
        Osd::with_store(new_store(), map)
    }

    fn with_store(mut store: MemStore, map: &OsdMap) -> Osd {
        let own = addrs(OWN_PORT, 1);
        let config = OsdConfig {
            addrs: OsdAddrs {
                public: own.clone(),
                cluster: own.clone(),
                hb_back: own.clone(),
                hb_front: own,
            },
            crush_location: [("host".to_owned(), "a".to_owned())].into(),
            ..OsdConfig::new(OsdId(0))
        };
        store.committed.clear();
        let core = load(config, &mut store).unwrap();

        let mut osd = Osd { core, store, secs: 0, effects: Vec::new() };
        osd.event(OsdEvent::MonOpened);
        osd.hear(&full(map));
        osd
    }

    fn started_on(map: &OsdMap) -> Osd {
        Osd::restarted(new_store(), map)
    }

    fn restarted(store: MemStore, map: &OsdMap) -> Osd {
        let mut osd = Osd::with_store(store, map);
        osd.hear(&MMonGetVersionReply { handle: 1, version: map.epoch.0.into(), oldest_version: 1 });
        osd
    }

    fn event(&mut self, event: OsdEvent) {
        let now = (Utime::from_secs(self.secs), Duration::from_secs(self.secs.into()));
        self.core.handle(now, event, &mut self.store, &mut self.effects);
    }

    fn hear<P: Payload>(&mut self, payload: &P) {
        self.event(OsdEvent::MonMessage(Message::new(payload, FEATURES)));
        let committed = std::mem::take(&mut self.store.committed);
        self.event(OsdEvent::Committed(committed));
    }

    fn pass_second(&mut self) {
        self.secs += 1;
        self.event(OsdEvent::Tick);
    }

    fn sent<P: Payload>(&self) -> Vec<P> {
        let mut sent = Vec::new();
        for effect in &self.effects {
            if let OsdEffect::SendMon(msg) | OsdEffect::SendOsd { msg, .. } = effect
                && msg.header.kind == P::KIND
            {
                sent.push(msg.decode().unwrap());
            }
        }
        sent
    }

    fn has_touched_the_cluster(&self) -> bool {
        !self.sent::<MOsdBoot>().is_empty() || !self.sent::<MMonCommand>().is_empty()
    }

    fn seconds_to_boot(&mut self) -> u32 {
        let start = self.secs;
        while self.sent::<MOsdBoot>().is_empty() {
            assert!(self.secs < start + 1000, "it never boots");
            self.pass_second();
        }
        self.secs - start
    }

    fn failure(&self) -> &str {
        for effect in &self.effects {
            if let OsdEffect::Stop { reason, failed: true } = effect {
                return reason;
            }
        }
        ""
    }
}

#[test]
fn the_store_of_another_osd_or_cluster_is_refused() {
    let load_as = |osd, fsid| load(OsdConfig { fsid, ..OsdConfig::new(OsdId(osd)) }, &mut new_store());
    assert!(load_as(0, FSID).is_ok());
    assert!(matches!(load_as(1, FSID), Err(LoadError::OtherOsd { .. })));
    assert!(matches!(load_as(0, Fsid([9; 16])), Err(LoadError::OtherCluster { .. })));
}

#[test]
fn a_former_disk_of_the_osd_stops_and_moves_nothing_in_crush() {
    let mut map = first_map();
    assert_eq!(Osd::started_on(&map).sent::<MMonCommand>().len(), 2);

    Arc::make_mut(&mut map.osd_uuid)[0] = Fsid([3; 16]);
    let osd = Osd::started_on(&map);
    assert!(osd.failure().contains("has the uuid") && !osd.has_touched_the_cluster(), "{:?}", osd.effects);
}

#[test]
fn maps_of_another_history_stop_the_osd() {
    let monitors = first_map();
    let mut osd = Osd::with_map(&OsdMap { modified: Utime::from_secs(2), pool_max: 7, ..first_map() });

    osd.hear(&incremental(&monitors).0);
    assert_eq!(osd.core.map().epoch, Epoch(1));
    assert_eq!(osd.sent::<MMonGetOsdMap>()[0].full_first, Epoch(1));

    osd.hear(&full(&monitors));
    osd.hear(&full(&incremental(&monitors).1));
    osd.hear(&MMonGetVersionReply { handle: 1, version: 1, oldest_version: 1 });
    for _ in 0..10 {
        osd.pass_second();
    }

    assert_eq!(osd.core.map().epoch, Epoch(1));
    assert!(osd.sent::<MOsdBoot>().is_empty());
    assert!(osd.failure().contains("different histories"), "{:?}", osd.effects);
}

#[test]
fn a_jump_over_trimmed_maps_stops_the_osd_if_they_have_never_known_its_pool() {
    let with_pool = |created| {
        let pool = PgPool { pg_num: 1, create_time: Utime::from_secs(created), ..PgPool::default() };
        OsdMap { pool_max: 1, pools: Arc::new([(PoolId(1), Arc::new(pool))].into()), ..first_map() }
    };
    let deleted = OsdMap { pool_max: 1, ..first_map() };

    for (later, is_ours) in
        [(with_pool(1), true), (deleted, true), (with_pool(2), false), (first_map(), false)]
    {
        let mut osd = Osd::with_map(&with_pool(1));
        osd.hear(&MOsdMap { oldest: Epoch(900), ..full(&OsdMap { epoch: Epoch(900), ..later }) });
        for _ in 0..10 {
            osd.pass_second();
        }

        assert_eq!(osd.core.map().epoch == Epoch(900), is_ours);
        assert_eq!(osd.failure().contains("different histories"), !is_ours);
    }
}

#[test]
fn a_map_that_was_only_computed_differently_is_fetched_whole() {
    let monitors = first_map();
    let mut osd = Osd::with_map(&OsdMap { pool_max: 7, ..first_map() });
    let (message, next) = incremental(&monitors);

    osd.hear(&message);
    osd.hear(&full(&monitors));
    assert_eq!(osd.sent::<MMonGetOsdMap>()[1].full_first, Epoch(2));

    osd.hear(&full(&next));
    assert_eq!(osd.core.map().stored_bytes(), next.stored_bytes());
    assert_eq!(osd.sent::<MMonSubscribe>().last().unwrap().what["osdmap"].start, 3);

    osd.hear(&incremental(&next).0);
    assert_eq!((osd.core.map().epoch, osd.failure()), (Epoch(3), ""));
}

#[test]
fn a_copy_of_a_running_osd_ends_and_boots_only_once_the_original_is_declared_lost() {
    let mut map = with_other_process(&first_map(), OTHER_PORT);
    let mut osd = Osd::started_on(&map);
    let reply = MOsdPing { op: ping_op::PING_REPLY, ..osd.sent::<MOsdPing>().remove(0) };
    let msg = Message { src: EntityName::osd(OsdId(0)), ..Message::new(&reply, FEATURES) };
    osd.event(OsdEvent::Message { session: SessionId(1), net: Net::HbBack, msg });

    for _ in 0..10 {
        osd.pass_second();
    }
    assert!(
        osd.failure().contains("osd.0 already runs") && !osd.has_touched_the_cluster(),
        "{:?}",
        osd.effects
    );

    map.epoch = map.epoch.next();
    Arc::make_mut(&mut map.osd_state)[0] = state::EXISTS;
    let osd = Osd::restarted(osd.store, &map);
    assert!(osd.failure().contains("is a copy") && !osd.has_touched_the_cluster(), "{:?}", osd.effects);

    Arc::make_mut(&mut map.osd_info)[0].lost_at = map.epoch;
    map.epoch = map.epoch.next();
    assert_eq!(Osd::restarted(osd.store, &map).seconds_to_boot(), 0);
}

#[test]
fn a_restart_waits_only_for_a_predecessor_that_is_silent() {
    let started_after = |port| Osd::started_on(&with_other_process(&first_map(), port));
    assert_eq!(started_after(OWN_PORT).seconds_to_boot(), 0);
    assert_eq!(started_after(OTHER_PORT).seconds_to_boot(), 3);

    let mut osd = started_after(OTHER_PORT);
    osd.event(OsdEvent::Refused { osd: OsdId(0) });
    assert_eq!(osd.seconds_to_boot(), 0);
}

#[test]
fn processes_that_do_not_reach_each_other_boot_ever_more_seldom() {
    let mut map = with_other_process(&first_map(), OTHER_PORT);
    let mut osd = Osd::started_on(&map);
    let mut waits = Vec::new();
    for _ in 0..5 {
        waits.push(osd.seconds_to_boot());
        osd.effects.clear();
        map = with_other_process(&map, OTHER_PORT);
        osd.hear(&full(&map));
    }

    // A boot is repeated after ten seconds.
    assert_eq!(waits, [3, 13, 43, 73, 133]);
}
