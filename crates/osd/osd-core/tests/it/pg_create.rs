//! A request to create a PG reaches an OSD that no longer has the PG's first maps.

use denc::Features;
use messages::{MMonSubscribe, MOsdMap, MOsdPgCreate2, MOsdPgCreated, Message, Payload, PgCreateExtra};
use objstore::{CommitToken, ObjectStore};
use osd_core::{OsdConfig, OsdCore, OsdEffect, OsdEvent, Superblock};
use osd_ops::testing::MemStore;
use pg::PgState;
use std::sync::Arc;
use std::time::Duration;
use types::osdmap::{NewMap, OsdMap, state};
use types::pgstat::PgShard;
use types::pool::PgPool;
use types::{Epoch, Fsid, OsdId, PgId, SpgId, Utime};

pub const FEATURES: Features = Features(types::features::SUPPORTED);
pub const FSID: Fsid = Fsid([1; 16]);
pub const OSD_FSID: Fsid = Fsid([2; 16]);
pub const PGID: SpgId = SpgId::replicated(PgId::new(1, 0));
const CREATED: Epoch = Epoch(10);
/// From this epoch on, osd.0 leads the PG.
const MOVED: Epoch = Epoch(20);
/// The only map that osd.0 has.
pub const NOW: Epoch = Epoch(50);

/// osd.0 is up and has the PG to itself. osd.1 is down.
pub fn map() -> OsdMap {
    let mut map = NewMap::new(FSID, Utime::from_secs(1)).build();
    map.epoch = NOW;
    map.set_max_osd(2);
    map.osd_state = Arc::new(vec![state::EXISTS | state::UP, state::EXISTS]);

    let pool = PgPool { size: 1, min_size: 1, pg_num: 1, pgp_num: 1, ..PgPool::default() };
    map.pools = Arc::new([(PGID.pg.pool, Arc::new(pool))].into());
    map.pool_names = Arc::new([(PGID.pg.pool, "pool".to_owned())].into());
    map.pg_temp = Arc::new([(PGID.pg, vec![OsdId(0)])].into());
    map
}

struct Osd {
    core: OsdCore,
    store: MemStore,
}

impl Osd {
    fn new() -> Osd {
        Osd::with_map(&map())
    }

    fn with_map(map: &OsdMap) -> Osd {
        let mut store = MemStore::default();
        store.queue(Superblock::mkfs(FSID, OSD_FSID, OsdId(0)), CommitToken(0)).unwrap();
        let config = OsdConfig::new(OsdId(0));
        let maps = [(NOW, map.to_bytes(FEATURES))].into();
        let core = OsdCore::load(config, (Utime::ZERO, Duration::ZERO), Box::new(|| 7), &mut store).unwrap();
        let mut osd = Osd { core, store };

        let maps = MOsdMap { fsid: FSID, oldest: Epoch(1), newest: NOW, maps, ..MOsdMap::default() };
        osd.event(OsdEvent::MonOpened);
        osd.event(OsdEvent::MonMessage(Message::new(&maps, FEATURES)));
        osd.event(OsdEvent::Committed(vec![CommitToken(1)]));
        assert_eq!(osd.core.map().epoch, NOW);
        osd
    }

    fn event(&mut self, event: OsdEvent) -> Vec<OsdEffect> {
        let mut effects = Vec::new();
        self.core.handle((Utime::ZERO, Duration::ZERO), event, &mut self.store, &mut effects);
        effects
    }

    /// The monitors' request as of `epoch`. Before the PG moved, osd.1 led it.
    fn request(&mut self, epoch: Epoch, went_rw: bool) -> Vec<OsdEffect> {
        let mut extra = PgCreateExtra::default();
        extra.history.epoch_created = CREATED;
        extra.history.same_interval_since = MOVED;
        extra.history.same_up_since = MOVED;
        extra.history.same_primary_since = MOVED;
        extra.past_intervals.add(CREATED, Epoch(MOVED.0 - 1), [PgShard::replica(OsdId(1))].into(), went_rw);

        let pgs = [(PGID, (CREATED, Utime::ZERO))].into();
        let request = MOsdPgCreate2 { epoch, pgs, pg_extra: [(PGID, extra)].into() };
        self.event(OsdEvent::MonMessage(Message::new(&request, FEATURES)))
    }

    /// The state of the PG once its creation is durable.
    fn state_after_creation(&mut self) -> PgState {
        // One transaction makes the collection, and one begins the interval.
        self.event(OsdEvent::Committed(vec![CommitToken(2), CommitToken(3)]));
        self.core.pgs().next().expect("the PG is created").state()
    }
}

#[test]
fn the_pg_waits_for_an_earlier_primary_that_may_have_served() {
    let mut osd = Osd::new();
    osd.request(NOW, true);
    assert_eq!(osd.state_after_creation(), PgState::Down);
}

#[test]
fn the_pg_does_not_wait_for_an_earlier_primary_that_never_served() {
    let mut osd = Osd::new();
    osd.request(NOW, false);
    assert_eq!(osd.state_after_creation(), PgState::WaitUpThru);
}

#[test]
fn a_create_request_that_is_older_than_all_maps_is_requested_again() {
    let mut osd = Osd::new();
    let effects = osd.request(MOVED, true);
    assert_eq!(osd.core.pgs().count(), 0);

    let subscribes = |effect: &OsdEffect| match effect {
        OsdEffect::SendMon(msg) if msg.header.kind == MMonSubscribe::KIND => {
            msg.decode::<MMonSubscribe>().unwrap().what.contains_key("osd_pg_creates")
        }
        _ => false,
    };
    assert!(effects.iter().any(subscribes));
}

#[test]
fn a_repeated_request_is_answered_only_after_the_first_activation() {
    let reports = |effects: Vec<OsdEffect>| {
        effects.iter().any(|e| matches!(e, OsdEffect::SendMon(msg) if msg.header.kind == MOsdPgCreated::KIND))
    };
    let mut map = map();
    Arc::make_mut(&mut map.osd_info)[0].up_thru = NOW;
    let mut osd = Osd::with_map(&map);

    assert!(!reports(osd.request(NOW, false)));
    assert!(!reports(osd.request(NOW, false)), "the PG is not durable");
    assert_eq!(osd.state_after_creation(), PgState::Activating);
    assert!(!reports(osd.request(NOW, false)), "the activation is not durable");

    assert!(reports(osd.event(OsdEvent::Committed(vec![CommitToken(4)]))));
    assert!(reports(osd.request(NOW, false)), "the first report may be lost");
}
