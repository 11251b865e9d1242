//! A daemon against maps that are made by hand. The simulation runs it against the real monitor.

use super::*;
use denc::Features;
use messages::{MMdsBeacon, MMdsMap, MOsdMap, Message, Payload};
use rng::Rng;
use std::sync::Arc;
use std::time::Duration;
use types::mdsmap::{MdsInfo, MdsMap, RANK_NONE, state};
use types::osdmap::OsdMap;
use types::{AddrType, AddrVec, EntityAddr, Epoch, Utime};

const GID: u64 = 4100;

struct World {
    daemon: Daemon,
    now: Utime,
    epoch: Epoch,
    effects: Vec<Effect>,
}

fn address() -> EntityAddr {
    EntityAddr::new(AddrType::Msgr2, ([10, 0, 0, 1], 6800).into(), 7)
}

impl World {
    fn standby() -> World {
        let identity = Identity { name: "a".into(), addrs: AddrVec(vec![address()]), ..Identity::default() };
        let daemon = Daemon::new(identity, Options::default(), Rng::new(1));
        let mut w = World { daemon, now: Utime::from_secs(1000), epoch: Epoch(1), effects: Vec::new() };
        w.event(Event::MonOpened { global_id: GID });
        w.osdmap(1, false);
        assert_eq!(w.answer_beacons(), [state::BOOT]);

        w.mdsmap(state::STANDBY, |_| {});
        assert_eq!(w.answer_beacons(), [state::STANDBY]);
        w
    }

    fn event(&mut self, event: Event) {
        self.daemon.handle(self.now, event, &mut self.effects);
    }

    fn monitor_sends(&mut self, payload: &impl Payload) {
        self.event(Event::Mon(Message::new(payload, Features::ALL)));
    }

    fn advance(&mut self, seconds: u64) {
        self.now = self.now + Duration::from_secs(seconds);
        self.event(Event::Tick);
    }

    fn osdmap(&mut self, epoch: u32, is_blocklisted: bool) {
        let mut map = OsdMap { epoch: Epoch(epoch), ..OsdMap::default() };
        if is_blocklisted {
            Arc::make_mut(&mut map.blocklist).insert(address(), Utime::from_secs(5000));
        }
        let maps = [(map.epoch, map.to_bytes(Features(types::features::SUPPORTED)))].into();
        self.monitor_sends(&MOsdMap { maps, ..MOsdMap::default() });
    }

    fn mdsmap(&mut self, state: i32, edit: impl FnOnce(&mut MdsMap)) {
        self.epoch = self.epoch.next();
        let rank = if state == state::STANDBY { RANK_NONE } else { 0 };
        let info = MdsInfo { global_id: GID, name: "a".into(), rank, state, ..MdsInfo::default() };
        let mut map =
            MdsMap { epoch: self.epoch, metadata_pool: 1, data_pools: vec![2], ..MdsMap::default() };
        map.mds_info.insert(GID, info);
        edit(&mut map);

        self.monitor_sends(&MMdsMap {
            epoch: map.epoch,
            encoded: map.to_bytes(Features::ALL),
            ..MMdsMap::default()
        });
    }

    fn remove_from_map(&mut self) {
        self.mdsmap(state::STANDBY, |map| map.mds_info.clear());
    }

    /// The states that the beacons so far have asked for.
    fn answer_beacons(&mut self) -> Vec<i32> {
        let beacon = |effect| if let Effect::Mon(msg) = effect { msg.decode().ok() } else { None };
        let beacons: Vec<MMdsBeacon> = self.effects.drain(..).filter_map(beacon).collect();
        beacons.iter().for_each(|beacon| self.monitor_sends(beacon));
        beacons.iter().map(|beacon| beacon.state).collect()
    }

    fn exit(&self) -> Option<&Exit> {
        self.effects.iter().find_map(|effect| if let Effect::Exit(exit) = effect { Some(exit) } else { None })
    }
}

#[test]
fn a_rank_starts_only_with_the_osd_map_that_fences_its_last_daemon() {
    let mut w = World::standby();
    w.mdsmap(state::REPLAY, |map| map.last_failure_osd_epoch = Epoch(3));
    w.osdmap(2, false);
    assert!(w.daemon.rank().is_none());
    w.osdmap(3, false);
    assert!(w.daemon.rank().is_some());
}

#[test]
fn a_daemon_that_is_removed_or_blocklisted_or_renumbered_respawns() {
    let causes: [fn(&mut World); 3] = [
        World::remove_from_map,
        |w| w.event(Event::MonOpened { global_id: GID + 1 }),
        |w| {
            w.osdmap(2, true);
            assert_eq!(w.answer_beacons(), [state::DNE], "the monitors need not wait for the grace");
            w.advance(2);
        },
    ];

    for cause in causes {
        let mut w = World::standby();
        cause(&mut w);
        assert!(matches!(w.exit(), Some(Exit::Respawn(_))), "{:?}", w.effects);
    }
}

#[test]
fn a_daemon_gives_way_to_another_of_its_name() {
    let mut w = World::standby();
    w.mdsmap(state::REPLAY, |map| {
        let info = map.mds_info.remove(&GID).unwrap();
        map.mds_info.insert(GID + 1, info);
    });
    assert!(matches!(w.exit(), Some(Exit::Failed(_))));
}

#[test]
fn a_file_system_that_it_cannot_hold_is_given_up_undamaged() {
    let edits: [fn(&mut MdsMap); 2] =
        [|map| map.in_ranks.extend([0, 1]), |map| map.compat.incompat.mask |= 1 << 20];
    for edit in edits {
        let mut w = World::standby();
        w.mdsmap(state::REPLAY, edit);
        assert!(w.daemon.rank().is_none());
        assert_eq!(w.answer_beacons(), [state::DNE]);
        w.remove_from_map();
        assert!(matches!(w.exit(), Some(Exit::Failed(why)) if why.starts_with("cannot serve")));
    }
}

#[test]
fn without_answers_it_tries_another_monitor_and_then_pauses_its_rank() {
    let mut w = World::standby();
    w.mdsmap(state::REPLAY, |_| {});
    (0..10).for_each(|_| w.advance(1));
    assert!(w.effects.iter().any(|effect| matches!(effect, Effect::ReopenMon)) && !w.daemon.is_paused());

    w.advance(6);
    assert!(w.daemon.is_paused());
    w.effects.clear();
    w.event(Event::MonOpened { global_id: GID });
    assert!(w.daemon.is_paused(), "the monitors may have replaced it");
    assert_eq!(w.answer_beacons(), [state::REPLAY]);
    assert!(!w.daemon.is_paused());
}

#[test]
fn a_last_beacon_is_repeated_for_a_newer_map_and_needs_no_answer() {
    let mut w = World::standby();
    w.event(Event::Shutdown);
    w.mdsmap(state::REPLAY, |_| {});
    assert_eq!(w.answer_beacons(), [state::DNE, state::DNE]);
    assert!(w.daemon.rank().is_none());
    w.advance(2);
    assert_eq!(w.exit(), Some(&Exit::Stopped));
}

#[test]
fn a_daemon_whose_sessions_with_osds_keep_failing_sends_no_beacons() {
    let mut w = World::standby();
    w.mdsmap(state::REPLAY, |_| {});
    let session = rados_core::SessionId(1);
    let sends_beacon_after = |w: &mut World, event: Event| {
        w.event(event);
        w.advance(5);
        !w.answer_beacons().is_empty()
    };

    // OSDs that are only silent would be so for a standby, too.
    assert!((0..20).all(|_| sends_beacon_after(&mut w, Event::Flush)));
    assert!((0..8).all(|_| sends_beacon_after(&mut w, Event::OsdClosed(session))));
    assert!(!sends_beacon_after(&mut w, Event::OsdClosed(session)));
    assert!(sends_beacon_after(&mut w, Event::Osd(session, Message::default())));
}

#[test]
fn a_daemon_that_has_given_way_respawns_only_after_a_pause() {
    let mut w = World::standby();
    w.mdsmap(state::REPLAY, |_| {});
    for _ in 0..10 {
        w.event(Event::OsdClosed(rados_core::SessionId(1)));
        w.advance(5);
        w.answer_beacons();
    }

    w.remove_from_map();
    w.advance(170);
    assert_eq!(w.exit(), None);
    w.advance(10);
    assert!(matches!(w.exit(), Some(Exit::Respawn(_))));
}
