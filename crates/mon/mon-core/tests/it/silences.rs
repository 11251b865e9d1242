//! Hosts that fall silent, and links that break. Host N has the OSDs 2N and 2N + 1.

use levels::{Level, METADATA_KEY, StorageLevel};
use messages::silence::{HbNet, MOsdSilence, Silence, SilentPeer};
use messages::{MOsdBoot, MOsdFailure, failure_flags};
use mon_core::testing::World;
use mon_core::{MonEvent, Role, SessionId};
use serde_json::json;
use std::net::SocketAddr;
use std::time::Duration;
use types::{AddrType, AddrVec, EntityAddr, Epoch, OsdId};

struct Hosts {
    w: World,
    sessions: Vec<SessionId>,
}

fn addrs(osd: i32) -> AddrVec {
    let socket = SocketAddr::from(([192, 0, 2, 1 + osd as u8 / 2], 6800 + osd as u16));
    AddrVec(vec![EntityAddr::new(AddrType::Msgr2, socket, 1)])
}

fn unreachable(osd: i32, secs: u64) -> SilentPeer {
    let silent_for = Duration::from_secs(secs);
    SilentPeer {
        osd: OsdId(osd),
        net: HbNet::Back,
        silence: Silence::Unreachable,
        silent_for,
        is_heard: false,
        has_answered: true,
    }
}

fn unanswered(osd: i32, secs: u64) -> SilentPeer {
    SilentPeer { silence: Silence::Unanswered, ..unreachable(osd, secs) }
}

impl Hosts {
    fn new(hosts: i32) -> Hosts {
        let mut w = World::new(0);
        let open = |osd| w.open_at(Role::Mon, &format!("osd.{osd}"), addrs(osd), "allow profile osd");
        let sessions = (0..2 * hosts).map(open).collect();

        let mut cluster = Hosts { w, sessions };
        for osd in 0..2 * hosts {
            cluster.boot(osd, Epoch(0));
            let args = [format!("host=h{}", osd / 2), "root=default".to_owned()];
            cluster
                .run(json!({"prefix": "osd crush create-or-move", "id": osd, "weight": 1.0, "args": args}));
        }

        cluster.run(json!({"prefix": "osd crush rule create-replicated", "name": "r", "root": "default", "type": "host"}));
        cluster.run(json!({"prefix": "osd pool create", "pool": "p", "pg_num": 16, "pool_type": "replicated", "rule": "r"}));
        cluster
    }

    fn run(&mut self, command: serde_json::Value) -> String {
        let (code, text, data) = self.w.command(Role::Mon, &command.to_string());
        assert_eq!(code, 0, "{command}: {text}");
        String::from_utf8_lossy(&data).into_owned()
    }

    fn health(&mut self) -> String {
        self.run(json!({"prefix": "health", "detail": "detail"}))
    }

    fn epoch(&self) -> Epoch {
        self.w.core.osdmap().epoch
    }

    fn boot(&mut self, osd: i32, boot_epoch: Epoch) {
        let metadata = [(METADATA_KEY.to_owned(), StorageLevel::NEWEST.to_string())].into();
        let boot = MOsdBoot { metadata, boot_epoch, ..self.w.boot_message(osd, 7100 + osd as u16) };
        self.w.send(self.sessions[osd as usize], &boot);
    }

    fn report_on(&mut self, epoch: Epoch, by: i32, peers: &[SilentPeer]) {
        let report = MOsdSilence { fsid: self.w.core.osdmap().fsid, epoch, peers: peers.to_vec() };
        self.w.send(self.sessions[by as usize], &report);
    }

    fn report(&mut self, by: i32, peers: &[SilentPeer]) {
        self.report_on(self.epoch(), by, peers);
    }

    fn lose_last_host(&mut self) {
        self.report(0, &[unreachable(4, 2), unreachable(5, 2)]);
        self.report(2, &[unreachable(4, 2), unreachable(5, 2)]);
    }

    fn boot_last_host(&mut self) {
        (4..6).for_each(|osd| self.boot(osd, self.epoch()));
    }

    fn down(&self) -> Vec<i32> {
        let map = self.w.core.osdmap();
        map.osds().filter(|osd| !map.is_up(*osd)).map(|osd| osd.0).collect()
    }
}

#[test]
fn a_host_goes_down_in_one_epoch_when_two_others_miss_all_its_osds() {
    let mut c = Hosts::new(3);
    let before = c.epoch();
    c.report(0, &[unreachable(4, 2), unreachable(5, 2)]);
    c.report(1, &[unreachable(4, 2), unreachable(5, 2)]);
    c.report(2, &[unreachable(4, 2)]);
    assert!(c.down().is_empty());

    c.report(3, &[unreachable(5, 2)]);
    assert_eq!((c.down(), c.epoch()), (vec![4, 5], before.next()));
    assert_eq!(c.w.core.osdmap().xinfo(OsdId(4)).unwrap().dead_epoch, Epoch(0), "its leases still hold");
}

#[test]
fn old_reports_and_those_of_an_earlier_boot_do_not_count() {
    let mut c = Hosts::new(3);
    c.report(0, &[unreachable(4, 2), unreachable(5, 2)]);
    c.w.advance(3);
    c.report(2, &[unreachable(4, 2), unreachable(5, 2)]);
    assert!(c.down().is_empty());

    let before = c.epoch();
    c.run(json!({"prefix": "osd down", "ids": ["4"]}));
    c.boot(4, c.epoch());
    c.report_on(before, 0, &[unreachable(4, 2), unreachable(5, 2)]);
    assert!(c.down().is_empty());
}

#[test]
fn a_host_whose_kernel_answers_gets_more_time() {
    let mut c = Hosts::new(3);
    for (secs, down) in [(4, vec![]), (5, vec![4, 5])] {
        c.report(0, &[unanswered(4, secs), unanswered(5, secs)]);
        c.report(2, &[unanswered(4, secs), unanswered(5, secs)]);
        assert_eq!(c.down(), down);
    }
}

#[test]
fn min_size_is_given_up_only_after_the_whole_grace() {
    let mut c = Hosts::new(3);
    c.lose_last_host();
    for (secs, down) in [(19, vec![4, 5]), (20, vec![2, 3, 4, 5])] {
        c.report(0, &[unreachable(2, secs), unreachable(3, secs)]);
        assert_eq!(c.down(), down);
    }
}

#[test]
fn a_pool_without_a_spare_copy_keeps_no_other_waiting() {
    let mut c = Hosts::new(3);
    c.run(json!({"prefix": "osd pool set", "pool": "p", "var": "min_size", "val": "3"}));
    c.lose_last_host();
    assert!(c.down().is_empty(), "no pool would gain");

    c.run(json!({"prefix": "osd pool create", "pool": "q", "pg_num": 8, "pool_type": "replicated", "rule": "r"}));
    c.lose_last_host();
    assert_eq!(c.down(), [4, 5]);
}

#[test]
fn health_ignores_a_report_from_before_its_senders_boot() {
    let mut c = Hosts::new(3);
    let before = c.epoch();
    c.lose_last_host();
    c.boot_last_host();

    c.report_on(before, 4, &[unreachable(0, 6)]);
    assert!(!c.health().contains("OSD_NETWORK_FAULT"), "{}", c.health());
}

#[test]
fn nodown_and_an_osd_of_stock_keep_the_old_timers() {
    let mut c = Hosts::new(3);
    c.run(json!({"prefix": "osd set", "key": "nodown"}));
    c.lose_last_host();
    assert!(c.down().is_empty());

    c.w.boot(6);
    c.run(json!({"prefix": "osd unset", "key": "nodown"}));
    c.lose_last_host();
    assert!(c.w.core.osdmap().is_up(OsdId(6)) && c.down().is_empty());
}

#[test]
fn one_end_of_a_broken_link_goes_down_and_health_names_both() {
    let mut c = Hosts::new(3);
    c.report(0, &[unreachable(2, 3), unreachable(3, 3)]);
    assert!(c.down().is_empty(), "the other host may be dead, and its second witness late");
    c.report(2, &[unreachable(0, 2)]);
    assert_eq!(c.down(), [2, 3]);

    let silence = Silence::LargePingsLost { passing_bytes: 1200, lost_bytes: 1500 };
    c.report(2, &[SilentPeer { silence, ..unreachable(0, 6) }]);
    let line = "osd.2 of host h1 stays down, since it does not reach osd.0 of host h0 on the cluster network: \
                pings of 1500 bytes are lost, and those of 1200 pass\n";
    assert!(c.health().contains(line), "{}", c.health());

    c.w.advance(15);
    assert!(!c.health().contains("OSD_NETWORK_FAULT"));
}

#[test]
fn a_host_that_reaches_nobody_is_itself_at_fault() {
    let mut c = Hosts::new(4);
    c.report(6, &[0, 1, 2, 3].map(|osd| SilentPeer { is_heard: true, ..unreachable(osd, 3) }));
    assert_eq!(c.down(), [6]);
}

#[test]
fn a_refusal_counts_once_the_targets_session_has_ended() {
    let mut c = Hosts::new(3);
    let reporting = c.w.open_at(Role::Mgr, "osd.0", addrs(0), "allow profile osd");
    let refusal = MOsdFailure {
        fsid: c.w.core.osdmap().fsid,
        target_osd: OsdId(0),
        target_addrs: addrs(0),
        epoch: c.epoch(),
        flags: failure_flags::FAILED | failure_flags::IMMEDIATE,
        ..MOsdFailure::default()
    };

    c.w.send(c.sessions[4], &refusal);
    assert!(c.down().is_empty());
    c.w.event(MonEvent::Closed(reporting));
    assert_eq!(c.down(), [0]);
    assert_eq!(
        c.w.core.osdmap().xinfo(OsdId(0)).unwrap().dead_epoch,
        Epoch(0),
        "a firewall ends sessions, too"
    );
    let log = c.run(json!({"prefix": "log last", "num": 20}));
    assert!(log.contains("osd.0 failed (connection refused reported by osd.4)"), "{log}");
}

#[test]
fn a_host_that_flaps_is_held_down_until_its_time_is_over_or_it_is_restarted() {
    let mut c = Hosts::new(3);
    let flap = |c: &mut Hosts| {
        c.w.advance(10);
        c.lose_last_host();
        c.boot_last_host();
        c.down()
    };
    assert_eq!([flap(&mut c), flap(&mut c), flap(&mut c)], [vec![], vec![], vec![4, 5]]);
    assert!(
        c.health().contains("host h2 has fallen silent 3 times within 600 s; its OSDs are held down until")
    );

    c.w.advance(30);
    c.boot_last_host();
    assert!(c.down().is_empty());

    assert_eq!(flap(&mut c), [4, 5]);
    c.w.advance(59);
    c.boot(4, c.epoch());
    assert_eq!(c.down(), [4, 5], "the hold has doubled");
    c.boot(4, Epoch(0));
    assert_eq!(c.down(), [5]);
}

#[test]
fn no_host_is_held_down_while_a_pg_lacks_members() {
    let mut c = Hosts::new(3);
    for _ in 0..3 {
        c.boot_last_host();
        c.w.advance(10);
        c.lose_last_host();
    }

    c.run(json!({"prefix": "osd down", "ids": ["0"]}));
    c.boot(4, c.epoch());
    assert_eq!(c.down(), [0, 5]);
}

#[test]
fn no_host_is_held_down_while_the_verdict_on_another_waits_for_it() {
    let mut c = Hosts::new(3);
    for _ in 0..3 {
        c.boot_last_host();
        c.w.advance(10);
        c.lose_last_host();
    }

    c.report(0, &[unreachable(2, 3), unreachable(3, 3)]);
    assert_eq!(c.down(), [4, 5]);
    c.boot_last_host();
    assert!(c.down().is_empty());
}

#[test]
fn the_last_host_goes_down_when_nobody_hears_it() {
    for (lives, down) in [(true, vec![2, 3]), (false, vec![0, 1, 2, 3])] {
        let mut c = Hosts::new(2);
        c.run(json!({"prefix": "osd down", "ids": ["2", "3"]}));
        for secs in (5..=25).step_by(5) {
            c.w.advance(5);
            (0..2).filter(|_| lives).for_each(|osd| c.report(osd, &[]));
            c.report(2, &[unanswered(0, secs), unanswered(1, secs)]);
        }
        assert_eq!(c.down(), down);
    }
}

/// The hosts 0 and 1 of seven are up. osd.4 waits to boot, and reports at these seconds that it misses them.
fn down_after_reports_of_a_waiting_osd(at: &[u64], living: &[i32]) -> Vec<i32> {
    let mut c = Hosts::new(7);
    let others: Vec<String> = (4..14).map(|osd| osd.to_string()).collect();
    c.run(json!({"prefix": "osd down", "ids": others}));

    for secs in (5..=30).step_by(5) {
        c.w.advance(5);
        living.iter().for_each(|osd| c.report(*osd, &[]));
        if at.contains(&secs) {
            c.report(4, &[0, 1, 2, 3].map(|osd| unreachable(osd, secs)));
        }
    }
    c.down().into_iter().filter(|osd| *osd < 4).collect()
}

#[test]
fn any_number_of_hosts_go_down_when_nobody_hears_them() {
    let always = [5, 10, 15, 20, 25, 30];
    assert_eq!(down_after_reports_of_a_waiting_osd(&always, &[]), [0, 1, 2, 3]);
    assert_eq!(down_after_reports_of_a_waiting_osd(&always, &[0, 1]), [2, 3]);
}

#[test]
fn a_monitor_that_was_deaf_itself_takes_nobody_for_mute() {
    assert!(down_after_reports_of_a_waiting_osd(&[5, 10, 20, 25, 30], &[]).is_empty());
}

#[test]
fn an_osd_that_has_booted_into_a_fault_is_no_witness() {
    let mut c = Hosts::new(2);
    c.run(json!({"prefix": "osd pool set", "pool": "p", "var": "min_size", "val": "1"}));
    c.run(json!({"prefix": "osd down", "ids": ["0", "1"]}));
    c.boot(0, Epoch(0));

    c.report(0, &[2, 3].map(|osd| SilentPeer { has_answered: false, ..unreachable(osd, 3) }));
    assert_eq!(c.down(), [1]);
    c.report(2, &[SilentPeer { has_answered: false, ..unreachable(0, 2) }]);
    assert_eq!(c.down(), [0, 1]);
}

#[test]
fn of_two_hosts_that_accuse_each_other_the_one_goes_that_was_down_last() {
    let mut c = Hosts::new(2);
    c.run(json!({"prefix": "osd pool set", "pool": "p", "var": "min_size", "val": "1"}));
    c.run(json!({"prefix": "osd down", "ids": ["0"]}));
    c.boot(0, Epoch(0));

    c.report(0, &[unreachable(2, 2), unreachable(3, 2)]);
    c.report(2, &[unreachable(0, 2), unreachable(1, 2)]);
    assert_eq!(c.down(), [0, 1]);
}

#[test]
fn a_pause_of_the_whole_network_marks_nobody_down() {
    let mut c = Hosts::new(3);
    c.report(0, &[2, 3, 4, 5].map(|osd| unreachable(osd, 4)));
    c.report(2, &[0, 1, 4, 5].map(|osd| unreachable(osd, 4)));

    // One connection is late to resume.
    c.w.advance(2);
    c.report(0, &[unreachable(2, 6)]);
    c.report(2, &[unreachable(0, 6)]);
    assert!(c.down().is_empty());

    c.w.advance(4);
    c.report(0, &[unreachable(2, 10)]);
    c.report(2, &[unreachable(0, 10)]);
    assert_eq!(c.down(), [2], "that link is really broken");
}

#[test]
fn no_reports_of_a_single_host_mark_down_more_than_one_host() {
    for seed in 0..30 {
        let mut rng = rng::Rng::stream(seed, 0);
        let mut c = Hosts::new(3);
        let sizes = Silence::LargePingsLost { passing_bytes: u32::MAX, lost_bytes: 0 };

        for _ in 0..20 {
            let odd_peer = |_| SilentPeer {
                osd: OsdId(*rng.pick(&[i32::MIN, -1, 0, 1, 2, 3, 4, 5, 6, i32::MAX])),
                net: *rng.pick(&HbNet::BOTH),
                silence: *rng.pick(&[Silence::Unreachable, Silence::Unanswered, sizes]),
                silent_for: Duration::from_millis(*rng.pick(&[0, 2_000, 5_000, u32::MAX.into()])),
                is_heard: rng.chance(500),
                has_answered: rng.chance(500),
            };
            let peers: Vec<SilentPeer> = (0..12).map(odd_peer).collect();
            c.report(rng.below(2) as i32, &peers);
            c.health();
        }

        let mut hosts: Vec<i32> = c.down().iter().map(|osd| osd / 2).collect();
        hosts.dedup();
        assert!(hosts.len() <= 1, "seed {seed}: {:?}", c.down());
    }
}
