//! What the monitor does about an OSD that limps. Each OSD has a host of its own.

use levels::StorageLevel;
use messages::limping::{Latency, LatencySample, MOsdLatency, MOsdLimping};
use messages::silence::{HbNet, MOsdSilence, Silence, SilentPeer};
use messages::{MMgrOpen, MOsdBoot, MPgStats};
use mon_core::testing::{World, new_disk_at};
use mon_core::{Role, SessionId};
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::time::Duration;
use types::osdmap::{AFFINITY_MAX, WEIGHT_IN};
use types::pgstat::{OsdStat, PgStat, StoreStatfs, pg_state};
use types::{AddrType, AddrVec, EntityAddr, Epoch, OsdId, PgId};

const CLEAN: u64 = pg_state::ACTIVE | pg_state::CLEAN;
const BACKFILLING: u64 = pg_state::ACTIVE | pg_state::DEGRADED | pg_state::REMAPPED | pg_state::BACKFILLING;
/// Whether an OSD is up, its weight, and its primary affinity.
const UNTOUCHED: (bool, u32, u32) = (true, WEIGHT_IN, AFFINITY_MAX);
const DEMOTED: (bool, u32, u32) = (true, WEIGHT_IN, 0);
const HELD: (bool, u32, u32) = (false, 0, 0);
const OUT: (bool, u32, u32) = (true, 0, 0);

struct Cluster {
    w: World,
    /// Of each OSD: with the monitor, and with the manager.
    sessions: Vec<(SessionId, SessionId)>,
    pg_state: u64,
    reports: u64,
}

impl Cluster {
    fn new(osds: i32) -> Cluster {
        Cluster::on(World::new(0), osds)
    }

    fn on(w: World, osds: i32) -> Cluster {
        let mut c = Cluster { w, sessions: Vec::new(), pg_state: CLEAN, reports: 0 };
        c.connect(osds);
        for osd in 0..osds {
            c.boot(osd, Epoch(0));
            let args = [format!("host=h{osd}"), "root=default".to_owned()];
            c.run(json!({"prefix": "osd crush create-or-move", "id": osd, "weight": 1.0, "args": args}));
        }

        c.run(json!({"prefix": "osd pool create", "pool": "p", "pg_num": 16, "autoscale_mode": "off"}));
        c.set("mon_osd_limp_probation", "20");
        c
    }

    fn connect(&mut self, osds: i32) {
        self.sessions.clear();
        for osd in 0..osds {
            let socket = SocketAddr::from(([192, 0, 2, 1 + osd as u8], 6800));
            let addrs = AddrVec(vec![EntityAddr::new(AddrType::Msgr2, socket, 1)]);
            let mon = self.w.open_at(Role::Mon, &format!("osd.{osd}"), addrs.clone(), "allow profile osd");
            let mgr = self.w.open_at(Role::Mgr, &format!("osd.{osd}"), addrs, "allow profile osd");
            self.w.send(mgr, &MMgrOpen { daemon_name: osd.to_string(), ..MMgrOpen::default() });
            self.sessions.push((mon, mgr));
        }
    }

    fn with_new_leader(mut self) -> Cluster {
        self.w = self.w.restarted();
        self.connect(self.sessions.len() as i32);
        self
    }

    fn run(&mut self, command: Value) -> String {
        let (code, text, data) = self.w.command(Role::Mon, &command.to_string());
        assert_eq!(code, 0, "{command}: {text}");
        String::from_utf8_lossy(&data).into_owned()
    }

    fn set(&mut self, name: &str, value: &str) {
        self.run(json!({"prefix": "config set", "who": "mon", "name": name, "value": value}));
    }

    fn boot(&mut self, osd: i32, boot_epoch: Epoch) {
        let metadata = [(levels::METADATA_KEY.to_owned(), "5".to_owned())].into();
        let boot = MOsdBoot { metadata, boot_epoch, ..self.w.boot_message(osd, 7100 + osd as u16) };
        self.w.send(self.sessions[osd as usize].0, &boot);
    }

    fn report_pgs(&mut self) {
        self.reports += 1;
        let map = self.w.core.osdmap().clone();
        let pool = *map.pools.keys().next().unwrap();
        for osd in map.osds().filter(|osd| map.is_up(*osd)) {
            let mut stats = MPgStats { fsid: map.fsid, epoch: map.epoch, ..MPgStats::default() };
            let statfs = StoreStatfs { total: 1 << 40, available: 1 << 39, ..StoreStatfs::default() };
            stats.osd_stat = OsdStat { num_osds: 1, statfs, ..OsdStat::default() };

            for pg in (0..16).map(|seed| PgId { pool, seed }) {
                let placed = map.pg_to_up_acting_osds(pg).unwrap();
                let stat = PgStat {
                    reported_seq: self.reports,
                    reported_epoch: map.epoch,
                    state: self.pg_state,
                    up: placed.up,
                    acting: placed.acting,
                    acting_primary: osd,
                    ..PgStat::default()
                };
                stats.pg_stat.extend((placed.acting_primary == Some(osd)).then_some((pg, stat)));
            }
            self.w.send(self.sessions[osd.0 as usize].1, &stats);
        }
    }

    /// True if the OSD is asked to step down.
    fn report(&mut self, osd: i32, write_ms: u64, has_stepped_down: bool) -> bool {
        let typical = Duration::from_millis(write_ms);
        let writes = Some(Latency { typical, total: 10 * typical });
        let sample =
            LatencySample { span: Duration::from_secs(2), writes, ops: 10, ..LatencySample::default() };

        let map = self.w.core.osdmap();
        let up_from = map.info(OsdId(osd)).map_or(Epoch(0), |info| info.up_from);
        let report = MOsdLatency { fsid: map.fsid, up_from, has_stepped_down, sample };
        let session = self.sessions[osd as usize].0;
        self.w.send(session, &report);
        self.w.take::<MOsdLimping>(session).iter().any(|notice| notice.must_step_down)
    }

    /// Time passes, in which OSDs report, step down when they are asked, and ask to boot when they are down.
    fn pass(&mut self, secs: u32, slow: &[i32]) {
        for _ in 0..secs / 2 {
            self.w.advance(2);
            self.report_pgs();
            for osd in (0..self.sessions.len() as i32).rev() {
                let write_ms = if slow.contains(&osd) { 100 } else { 1 };
                if self.report(osd, write_ms, false) {
                    self.report(osd, write_ms, true);
                    self.pg_state = BACKFILLING;
                }
                if !self.state_of(osd).0 {
                    self.boot(osd, self.w.core.osdmap().epoch);
                }
            }
        }
    }

    fn state_of(&self, osd: i32) -> (bool, u32, u32) {
        let map = self.w.core.osdmap();
        (map.is_up(OsdId(osd)), map.weight_of(OsdId(osd)), map.primary_affinity(OsdId(osd)))
    }

    fn health_lines(&mut self) -> Vec<String> {
        let health = self.run(json!({"prefix": "health", "detail": "detail", "format": "json"}));
        let health: Value = serde_json::from_str(&health).unwrap();
        let lines = health["checks"]["OSD_LIMPING"]["detail"].as_array().into_iter().flatten();
        lines.map(|line| line["message"].as_str().unwrap().to_owned()).collect()
    }

    fn with_held_osd() -> Cluster {
        let mut c = Cluster::new(5);
        c.pass(20, &[0]);
        assert_eq!(c.state_of(0), HELD);
        c
    }
}

#[test]
fn it_goes_down_and_out_in_one_epoch_and_gets_the_operators_values_back_from_the_next_leader() {
    let mut c = Cluster::new(4);
    c.run(json!({"prefix": "osd reweight", "id": 0, "weight": 0.75}));
    c.run(json!({"prefix": "osd primary-affinity", "id": 0, "weight": 0.5}));
    let operators = c.state_of(0);

    c.pass(14, &[0]);
    let before = c.w.core.osdmap().epoch;
    assert_eq!(c.state_of(0), operators);
    c.pass(2, &[0]);
    assert_eq!(c.state_of(0), HELD);
    assert_eq!(c.w.core.osdmap().epoch, before.next());
    assert_eq!(c.w.core.osdmap().xinfo(OsdId(0)).unwrap().dead_epoch, before, "nobody waits for its leases");
    let line = "osd.0 needed 100 ms for a durable write (its peers: 1.0 ms); it is out, and stays down while its \
                data is copied";
    assert_eq!(c.health_lines(), [line]);

    let mut c = c.with_new_leader();
    c.pass(60, &[0]);
    assert_eq!(c.state_of(0), HELD);

    c.pg_state = CLEAN;
    c.pass(60, &[0]);
    assert_eq!(c.state_of(0), OUT);

    c.pass(24, &[]);
    assert_eq!(c.state_of(0), operators);
    assert!(c.health_lines().is_empty());
}

#[test]
fn where_that_is_not_safe_it_only_stops_leading_and_health_says_why() {
    let stays_in = |osds, prepare: fn(&mut Cluster), why: &str| {
        let mut c = Cluster::new(osds);
        prepare(&mut c);
        c.pass(30, &[0]);
        assert_eq!(c.state_of(0), DEMOTED, "{why}");

        let line = c.health_lines().remove(0);
        assert!(line.ends_with(&format!("it is no primary, but stays in, since {why}")), "{line}");
    };

    stays_in(3, |_| {}, "pool 'p' has no other place for its copies");
    stays_in(4, |c| c.pg_state = BACKFILLING, "not all PGs are known to be active with all their copies");
    stays_in(
        4,
        |c| drop(c.run(json!({"prefix": "osd set", "key": "noout"}))),
        "the cluster has the flag noout",
    );
    stays_in(
        4,
        |c| drop(c.run(json!({"prefix": "osd set-group", "flags": "nodown", "who": ["h0"]}))),
        "it has the flag noout, nodown or noup",
    );
    stays_in(4, |c| c.set("mon_osd_limp_mark_out", "false"), "mon_osd_limp_mark_out is off");
    stays_in(
        6,
        |c| drop(c.run(json!({"prefix": "osd out", "ids": ["4", "5"]}))),
        "mon_osd_min_in_ratio holds",
    );
    stays_in(
        4,
        |c| {
            c.run(json!({"prefix": "osd down", "ids": ["3"]}));
            c.w.send(
                c.sessions[3].0,
                &MOsdBoot {
                    metadata: [(levels::METADATA_KEY.to_owned(), "6".to_owned())].into(),
                    ..c.w.boot_message(3, 7103)
                },
            );
        },
        "the OSDs run different versions",
    );
}

#[test]
fn only_one_is_asked_to_step_down_and_only_one_is_out() {
    let mut c = Cluster::new(8);
    c.pass(14, &[0, 1]);
    c.w.advance(2);
    assert!(c.report(0, 100, false));
    assert!(!c.report(1, 100, false));

    c.pass(60, &[0, 1]);
    c.pg_state = CLEAN;
    c.pass(60, &[0, 1]);
    assert_eq!([c.state_of(0), c.state_of(1)], [OUT, DEMOTED]);
}

#[test]
fn one_that_steps_down_when_that_is_no_longer_safe_boots_at_once() {
    let mut c = Cluster::new(5);
    c.pass(14, &[0]);
    c.w.advance(2);
    assert!(c.report(0, 100, false));

    c.run(json!({"prefix": "osd down", "ids": ["1"]}));
    c.report(0, 100, true);
    assert_eq!(c.state_of(0), (false, WEIGHT_IN, 0));
    c.boot(0, c.w.core.osdmap().epoch);
    assert_eq!(c.state_of(0), DEMOTED);

    c.w.send(
        c.sessions[0].0,
        &MOsdLatency {
            fsid: c.w.core.osdmap().fsid,
            up_from: Epoch(2),
            has_stepped_down: true,
            ..MOsdLatency::default()
        },
    );
    assert_eq!(c.state_of(0), DEMOTED, "a late report speaks of the time before the boot");
}

#[test]
fn it_may_boot_as_soon_as_it_could_be_needed() {
    let changes: [fn(&mut Cluster); 4] = [
        |c| drop(c.run(json!({"prefix": "osd down", "ids": ["3"]}))),
        |c| drop(c.run(json!({"prefix": "osd set", "key": "nobackfill"}))),
        |c| c.pg_state = BACKFILLING | pg_state::BACKFILL_TOOFULL,
        |c| c.boot(0, Epoch(0)),
    ];
    for change in changes {
        let mut c = Cluster::with_held_osd();
        change(&mut c);
        c.pass(2, &[0]);
        assert_eq!(c.state_of(0), OUT);
    }
}

#[test]
fn it_is_marked_in_again_when_copies_have_no_other_place() {
    for (osds, expected) in [(4, DEMOTED), (5, OUT)] {
        let mut c = Cluster::new(osds);
        c.pass(20, &[0]);
        c.pg_state = CLEAN;
        c.pass(10, &[0]);
        assert_eq!(c.state_of(0), OUT);

        c.run(json!({"prefix": "osd out", "ids": ["3"]}));
        c.pass(10, &[0]);
        assert_eq!(c.state_of(0), expected, "{osds} OSDs");
        c.pass(60, &[0]);
        assert_eq!(c.state_of(0), expected, "{osds} OSDs, a minute later");
    }
}

#[test]
fn each_relapse_makes_the_probation_four_times_as_long() {
    let mut c = Cluster::new(3);
    for probation in [20, 80, 320] {
        c.pass(20, &[0]);
        c.pass(probation, &[]);
        assert_eq!(c.state_of(0), DEMOTED);
        c.pass(4, &[]);
        assert_eq!(c.state_of(0), UNTOUCHED);
    }
}

#[test]
fn marking_it_in_while_it_limps_is_no_relapse() {
    let mut c = Cluster::new(3);
    c.pass(20, &[0]);
    c.run(json!({"prefix": "osd in", "ids": ["0"]}));
    c.pass(20, &[0]);
    assert_eq!(c.health_lines().len(), 1);

    c.pass(24, &[]);
    assert!(c.health_lines().is_empty());
}

#[test]
fn health_says_when_it_is_quick_again_or_down() {
    let mut c = Cluster::new(3);
    c.set("mon_osd_limp_probation", "300");
    c.pass(20, &[0]);
    assert!(!c.health_lines()[0].contains("quick"));

    c.pass(30, &[]);
    assert!(c.health_lines()[0].contains("(its peers: 1.0 ms), and is quick again; it is no primary"));

    c.run(json!({"prefix": "osd down", "ids": ["0"]}));
    assert!(c.health_lines()[0].ends_with("(its peers: 1.0 ms); it is down"));
}

#[test]
fn marking_it_in_undoes_all_and_it_is_then_only_named() {
    for undo in
        [json!({"prefix": "osd in", "ids": ["0"]}), json!({"prefix": "osd reweight", "id": 0, "weight": 1.0})]
    {
        let mut c = Cluster::with_held_osd();
        c.run(undo);
        c.pg_state = CLEAN;
        c.pass(2, &[]);
        assert!(c.health_lines().is_empty());

        c.pass(60, &[0]);
        assert_eq!(c.state_of(0), UNTOUCHED);
        assert!(c.health_lines()[0].ends_with("it stays in, since it was marked in by hand"));
    }
}

#[test]
fn what_the_operator_sets_meanwhile_stays() {
    let mut c = Cluster::with_held_osd();
    c.run(json!({"prefix": "osd out", "ids": ["0"]}));
    c.run(json!({"prefix": "osd primary-affinity", "id": 0, "weight": 0.25}));
    c.pg_state = CLEAN;
    c.pass(30, &[0]);
    c.pass(30, &[]);
    assert_eq!(c.state_of(0), (true, 0, AFFINITY_MAX / 4));
    assert!(c.health_lines().is_empty());
}

#[test]
fn switching_it_off_gives_everything_back() {
    let mut c = Cluster::with_held_osd();
    c.set("mon_osd_limp_mark_out", "false");
    c.pass(4, &[0]);
    assert_eq!(c.state_of(0), DEMOTED);

    c.set("mon_osd_limp_demote", "false");
    c.pass(4, &[0]);
    assert_eq!(c.state_of(0), UNTOUCHED);
    assert_eq!(c.health_lines().len(), 1);

    c.set("mon_osd_limp_grace", "0");
    c.pass(30, &[0]);
    assert!(c.health_lines().is_empty());
}

#[test]
fn a_destroyed_osd_is_forgotten_and_stays_out() {
    let mut c = Cluster::with_held_osd();
    c.run(json!({"prefix": "osd destroy-actual", "id": 0, "yes_i_really_mean_it": true}));
    c.w.advance(1);
    assert_eq!(c.state_of(0), (false, 0, AFFINITY_MAX));
    assert!(c.health_lines().is_empty());
}

#[test]
fn nothing_is_found_or_stored_before_level_5() {
    let disk = new_disk_at(StorageLevel::V4, &cephx::env::testing::TestEnv::new(1));
    let mut c = Cluster::on(World::open_disk(disk), 4);
    c.pass(30, &[0]);
    assert_eq!(c.state_of(0), UNTOUCHED);
    assert!(c.health_lines().is_empty());
}

#[test]
fn a_silent_host_goes_down_quickly_since_the_held_osd_returns_in_its_place() {
    let mut c = Cluster::with_held_osd();
    c.run(json!({"prefix": "osd pg-temp", "pgid": "1.0", "id": ["1", "2"]}));

    let silent = SilentPeer {
        osd: OsdId(1),
        net: HbNet::Back,
        silence: Silence::Unreachable,
        silent_for: Duration::from_secs(2),
        is_heard: false,
        has_answered: true,
    };
    for witness in [2, 3] {
        let map = c.w.core.osdmap();
        let report = MOsdSilence { fsid: map.fsid, epoch: map.epoch, peers: vec![silent] };
        c.w.send(c.sessions[witness].0, &report);
    }
    assert!(!c.state_of(1).0);

    c.boot(0, c.w.core.osdmap().epoch);
    assert_eq!(c.state_of(0), OUT);
}
