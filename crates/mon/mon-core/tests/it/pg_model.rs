//! [`Model`]: a monitor with modelled OSDs, which backfill, merge and report, each when chance has it.

use messages::{MOsdPgReadyToMerge, MPgStats, PaxosHeader};
use mon_core::testing::{FSID, World};
use mon_core::{Role, SessionId};
use rng::Rng;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use types::pgstat::{OsdStat, PgStat, StoreStatfs, pg_state};
use types::pool::{PgPool, parent_seed};
use types::{Epoch, OsdId, PgId, PoolId};

pub const OSD_BYTES: u64 = 1 << 40;
pub const OBJECT_BYTES: u64 = 1 << 22;

pub struct Model {
    pub world: World,
    pub rng: Rng,
    /// Objects by pool, spread evenly over the hashes.
    pub objects: BTreeMap<PoolId, u64>,
    /// The chance of each backfill, report and merge in a round.
    pub percent: u64,
    /// Sessions with the monitor and with the manager.
    pub sessions: Vec<(SessionId, SessionId)>,
    /// OSDs that have a PG's objects. A child that is not here lies with its parent.
    holders: BTreeMap<PgId, Vec<OsdId>>,
    seq: u64,
}

impl Model {
    pub fn new(seed: u64, osds: i32) -> Model {
        Model::on(World::new(0), seed, osds)
    }

    pub fn on(mut world: World, seed: u64, osds: i32) -> Model {
        let open = |osd| (world.boot(osd), world.open(Role::Mgr, &format!("osd.{osd}"), 7000, "allow *"));
        let sessions = (0..osds).map(open).collect();
        let (objects, holders) = Default::default();
        Model { world, rng: Rng::new(seed), objects, percent: 100, sessions, holders, seq: 0 }
    }

    pub fn try_run(&mut self, command: Value) -> (i32, String) {
        let (code, text, _) = self.world.command(Role::Mon, &command.to_string());
        (code, text)
    }

    pub fn run(&mut self, command: Value) {
        let (code, text) = self.try_run(command.clone());
        assert_eq!(code, 0, "{command}: {text}");
    }

    pub fn json(&mut self, role: Role, prefix: &str) -> Value {
        let command = json!({"prefix": prefix, "format": "json", "detail": "detail"});
        serde_json::from_slice(&self.world.command(role, &command.to_string()).2).expect("JSON")
    }

    pub fn try_set(&mut self, pool: &str, var: &str, val: impl ToString) -> (i32, String) {
        self.try_run(json!({"prefix": "osd pool set", "pool": pool, "var": var, "val": val.to_string()}))
    }

    pub fn set(&mut self, pool: &str, var: &str, val: impl ToString) {
        let (code, text) = self.try_set(pool, var, val);
        assert_eq!(code, 0, "{var}: {text}");
    }

    pub fn configure(&mut self, who: &str, name: &str, value: impl ToString) {
        self.run(json!({"prefix": "config set", "who": who, "name": name, "value": value.to_string()}));
    }

    /// Makes a pool whose PGs are clean.
    pub fn create(&mut self, name: &str, pg_num: u32, objects: u64) -> PoolId {
        self.run(json!({"prefix": "osd pool create", "pool": name, "pg_num": pg_num}));
        let id = self.id(name);
        self.objects.insert(id, objects);

        let percent = std::mem::replace(&mut self.percent, 100);
        self.round();
        self.percent = percent;
        id
    }

    pub fn id(&self, name: &str) -> PoolId {
        self.world.core.osdmap().pool_by_name(name).expect("the pool")
    }

    pub fn pool(&self, name: &str) -> PgPool {
        self.world.core.osdmap().pool(self.id(name)).expect("the pool").clone()
    }

    pub fn is_at_target(&self, name: &str) -> bool {
        let p = self.pool(name);
        [p.pg_num, p.pgp_num, p.pg_num_pending] == [p.pg_num_target; 3]
    }

    pub fn stop(&mut self, osd: usize) {
        self.run(json!({"prefix": "osd down", "ids": [osd.to_string()]}));
    }

    pub fn start(&mut self, osd: usize) {
        self.sessions[osd].0 = self.world.boot(osd as i32);
    }

    fn holders_of(&self, pg: PgId) -> Option<&Vec<OsdId>> {
        let parent = || (pg.seed > 0).then(|| self.holders_of(PgId { seed: parent_seed(pg.seed), ..pg }))?;
        self.holders.get(&pg).or_else(parent)
    }

    /// The PG's true state.
    pub fn stat(&self, pg: PgId) -> PgStat {
        let map = self.world.core.osdmap();
        let pool = &map.pools[&pg.pool];
        let at = map.pg_to_up_acting_osds(pg).expect("the PG");
        let hashes = u64::from(pool.pg_num.next_power_of_two());
        let has_sibling = u64::from(pg.seed) | (hashes / 2) < u64::from(pool.pg_num);
        let objects = self.objects[&pg.pool] / hashes * if has_sibling { 1 } else { 2 };

        let holders = self.holders_of(pg).unwrap_or(&at.up);
        let empty = at.up.iter().filter(|osd| !holders.contains(osd)).count();
        let down = usize::from(pool.size) - at.up.len();
        let state = match (down, empty) {
            (0, 0) => pg_state::CLEAN,
            (0, _) => pg_state::REMAPPED,
            _ => pg_state::UNDERSIZED | pg_state::DEGRADED,
        };

        let mut stat = PgStat {
            state: pg_state::ACTIVE | state,
            reported_epoch: map.epoch,
            reported_seq: self.seq,
            acting_primary: at.acting_primary.expect("a primary"),
            up: at.up,
            acting: at.acting,
            ..PgStat::default()
        };

        let sum = &mut stat.stats.sum;
        (sum.num_objects, sum.num_bytes) = (objects as i64, (objects * OBJECT_BYTES) as i64);
        sum.num_objects_misplaced = (objects * empty as u64) as i64;
        sum.num_objects_degraded = (objects * down as u64) as i64;
        stat
    }

    pub fn pgs(&self) -> Vec<PgId> {
        let pools = self.world.core.osdmap().pools.iter();
        pools.flat_map(|(id, p)| (0..p.pg_num).map(|seed| PgId { pool: *id, seed })).collect()
    }

    /// The true share of copies that are misplaced.
    pub fn misplaced(&self) -> f64 {
        let copies: i64 =
            self.pgs().into_iter().map(|pg| self.stat(pg).stats.sum.num_objects_misplaced).sum();
        copies as f64 / (3 * self.objects.values().sum::<u64>()).max(1) as f64
    }

    pub fn report(&mut self, osd: usize, pg_stat: BTreeMap<PgId, PgStat>) {
        let statfs = StoreStatfs { total: OSD_BYTES, available: OSD_BYTES, ..StoreStatfs::default() };
        let osd_stat = OsdStat { statfs, ..OsdStat::default() };
        self.world
            .send(self.sessions[osd].1, &MPgStats { fsid: FSID, osd_stat, pg_stat, ..MPgStats::default() });
    }

    /// The source's primary speaks, from the map of `epoch`.
    pub fn report_ready(&mut self, pgid: PgId, epoch: Epoch, ready: bool) {
        let primary = self.world.core.osdmap().acting_primary(pgid).expect("a primary");
        let paxos = PaxosHeader::new(epoch.0.into());
        let m = MOsdPgReadyToMerge {
            paxos,
            pgid,
            ready,
            last_epoch_clean: epoch,
            ..MOsdPgReadyToMerge::default()
        };
        self.world.send(self.sessions[primary.0 as usize].0, &m);
    }

    /// Backfills end, pending merges are answered, and OSDs report. No time passes.
    pub fn round(&mut self) {
        self.seq += 1;
        self.world.sent.clear();

        let mut reports = vec![BTreeMap::new(); self.sessions.len()];
        let mut holders = BTreeMap::new();
        for pg in self.pgs() {
            let stat = self.stat(pg);
            let is_done = self.rng.percent(self.percent) && stat.state & pg_state::UNDERSIZED == 0;
            holders.insert(pg, self.holders_of(pg).filter(|_| !is_done).unwrap_or(&stat.up).clone());
            reports[stat.acting_primary.0 as usize].insert(pg, stat);
        }

        self.holders = holders;
        for (osd, report) in reports.into_iter().enumerate() {
            if self.rng.percent(self.percent) {
                self.report(osd, report);
            }
        }
    }

    /// Answers the pool's pending merges, one after the other, as long as chance has it.
    pub fn merge(&mut self, name: &str) {
        while let Some((seed, target)) = self.pool(name).pending_merge() {
            let [source, target] = [seed, target].map(|seed| PgId { pool: self.id(name), seed });
            let pair = [source, target].map(|pg| self.stat(pg));
            assert!(pair.iter().all(|s| s.state & pg_state::REMAPPED == 0), "{source} merges while it moves");
            let ready = self.rng.percent(self.percent) && pair.iter().all(|s| s.state & pg_state::CLEAN != 0);
            self.report_ready(source, self.world.core.osdmap().epoch, ready);
        }
    }

    /// Runs rounds until the pool is at its target; their number.
    pub fn settle(&mut self, name: &str) -> usize {
        let rounds = (0..2000).find(|_| {
            self.round();
            self.merge(name);
            self.is_at_target(name)
        });
        rounds.unwrap_or_else(|| panic!("stuck: {:?}", self.pool(name)))
    }
}
