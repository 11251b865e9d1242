//! A whole OSD whose device stalls: what it tells peers and monitors meanwhile, and when it boots again.

use denc::Features;
use messages::stall::{DiskStall, Operation};
use messages::{MMonGetVersionReply, MOsdBoot, MOsdMap, MOsdPing, Message, Payload, ping_op};
use objstore::{CommitToken, ObjectStore};
use osd_core::{Net, OsdConfig, OsdCore, OsdEffect, OsdEvent, SessionId, Superblock};
use osd_ops::testing::MemStore;
use std::time::Duration;
use types::osdmap::{NewMap, flag};
use types::{EntityName, Epoch, Fsid, OsdId, Utime};

const FEATURES: Features = Features(types::features::SUPPORTED);
const FSID: Fsid = Fsid([1; 16]);
const STALL: DiskStall =
    DiskStall { is_journal: false, operation: Operation::Write, waited: Duration::from_secs(15) };

struct Osd {
    core: OsdCore,
    store: MemStore,
    secs: u32,
}

impl Osd {
    /// It has a first map with these flags, and has not heard yet that this is the newest.
    fn new(flags: u32) -> Osd {
        let mut store = MemStore::default();
        store.queue(Superblock::mkfs(FSID, Fsid([2; 16]), OsdId(0)), CommitToken(0)).unwrap();
        let start = (Utime::ZERO, Duration::ZERO);
        let core = OsdCore::load(OsdConfig::new(OsdId(0)), start, Box::new(|| 7), &mut store).unwrap();
        let mut osd = Osd { core, store, secs: 0 };
        let (mut map, _) = NewMap::new(FSID, Utime::from_secs(1)).build_incremental(FEATURES);
        map.flags |= flags;
        let maps = [(Epoch(1), map.to_bytes(FEATURES))].into();
        let maps = MOsdMap { fsid: FSID, oldest: Epoch(1), newest: Epoch(1), maps, ..MOsdMap::default() };
        osd.event(OsdEvent::MonOpened);
        osd.event(OsdEvent::MonMessage(Message::new(&maps, FEATURES)));
        osd.event(OsdEvent::Committed(vec![CommitToken(1)]));
        assert_eq!(osd.core.map().epoch, Epoch(1));
        osd
    }
    fn event(&mut self, event: OsdEvent) -> Vec<OsdEffect> {
        let mut effects = Vec::new();
        let now = (Utime::from_secs(self.secs), Duration::from_secs(self.secs.into()));
        self.core.handle(now, event, &mut self.store, &mut effects);
        effects
    }
    fn boots_at(&mut self, event: OsdEvent) -> bool {
        let is_boot = |e: &OsdEffect| matches!(e, OsdEffect::SendMon(m) if m.header.kind == MOsdBoot::KIND);
        self.event(event).iter().any(is_boot)
    }
    fn boots_when_maps_are_current(&mut self) -> bool {
        let newest = MMonGetVersionReply { handle: 1, version: 1, oldest_version: 1 };
        self.boots_at(OsdEvent::MonMessage(Message::new(&newest, FEATURES)))
    }
    /// The seconds until it asks to be marked up, if that is within a minute.
    fn secs_until_boot(&mut self) -> Option<u32> {
        (1..=60).find(|_| {
            self.secs += 1;
            self.boots_at(OsdEvent::Tick)
        })
    }
    fn answers_pings(&mut self) -> bool {
        let ping = MOsdPing { fsid: FSID, map_epoch: Epoch(1), op: ping_op::PING, ..MOsdPing::default() };
        let mut msg = Message::new(&ping, FEATURES);
        msg.src = EntityName::osd(OsdId(1));
        let effects = self.event(OsdEvent::Message { session: SessionId(1), net: Net::HbBack, msg });
        effects.iter().any(|e| matches!(e, OsdEffect::Send { .. }))
    }
}

#[test]
fn a_stalled_osd_answers_no_ping_unless_it_cannot_be_marked_down() {
    for flags in [0, flag::NODOWN] {
        let mut osd = Osd::new(flags);
        assert!(osd.answers_pings());
        osd.event(OsdEvent::DiskStalled(STALL));
        assert_eq!(osd.answers_pings(), flags == flag::NODOWN);
        osd.event(OsdEvent::DiskRecovered);
        assert!(osd.answers_pings());
    }
}

#[test]
fn an_osd_boots_when_its_first_stall_ends_and_later_after_a_second() {
    let mut osd = Osd::new(0);
    osd.event(OsdEvent::DiskStalled(STALL));
    assert!(!osd.boots_when_maps_are_current());
    assert_eq!(osd.secs_until_boot(), None);
    assert!(osd.boots_at(OsdEvent::DiskRecovered));
    osd.event(OsdEvent::DiskStalled(STALL));
    assert_eq!(osd.secs_until_boot(), None, "nor does it repeat a boot that had no answer");
    assert!(!osd.boots_at(OsdEvent::DiskRecovered));
    assert_eq!(osd.secs_until_boot(), Some(30));
}
