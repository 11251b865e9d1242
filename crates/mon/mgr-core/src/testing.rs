//! A small cluster for the tests of this crate: some OSDs on hosts of their own, one pool, one monitor, and a
//! manager that hears of them.

use crate::rbd::{Done, JobId};
use crate::{Cluster, DeferredCommand, Manager, ManagerEffects, Run, Sender, Texts, command};
use ::command::{Answer, CommandRequest};
use bytes::Bytes;
use crush::CrushMap;
use denc::Features;
use messages::{MMgrOpen, MPgStats, Message, Payload};
use serde_json::Value;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use types::fsmap::FsMap;
use types::mgrmap::MgrMap;
use types::monmap::{MonInfo, MonMap};
use types::osdmap::{OsdMap, WEIGHT_IN, release, state};
use types::osdstat::OsdStat;
use types::pgstat::{PgStat, StoreStatfs, pg_state};
use types::pool::{PgPool, PoolType};
use types::settings::Settings;
use types::{EntityAddr, EntityType, Epoch, Errno, Fsid, OsdId, PgId, PoolId, Utime};

pub(crate) const POOL: PoolId = PoolId(1);
pub(crate) const CLEAN: u64 = pg_state::ACTIVE | pg_state::CLEAN;

/// A map of `hosts` with `per_host` OSDs each, all up and in, and a pool of three copies.
pub(crate) fn map(hosts: i32, per_host: i32, pg_num: u32, domain: &str) -> OsdMap {
    let mut c = CrushMap::new_default(1);
    for i in 0..hosts * per_host {
        let loc =
            [("host".to_owned(), format!("h{}", i / per_host)), ("root".to_owned(), "default".to_owned())];
        c.create_or_move(i, 65536, &format!("osd.{i}"), &loc.into()).expect("a place");
    }

    let rule = c.add_simple_rule("r", "default", domain, None, crush::RuleMode::Firstn).expect("a rule");
    let mut m = OsdMap { crush: Arc::new(c), epoch: Epoch(1), ..OsdMap::default() };
    m.require_min_compat_client = release::parse("luminous").expect("a release");
    m.set_max_osd(hosts * per_host);
    for i in 0..(hosts * per_host) as usize {
        Arc::make_mut(&mut m.osd_state)[i] = state::EXISTS | state::UP;
        Arc::make_mut(&mut m.osd_weight)[i] = WEIGHT_IN;
    }

    let pool = PgPool {
        kind: PoolType::Replicated,
        size: 3,
        min_size: 2,
        crush_rule: rule as u8,
        pg_num,
        pgp_num: pg_num,
        pg_num_pending: pg_num,
        pg_num_target: pg_num,
        pgp_num_target: pg_num,
        ..PgPool::default()
    };
    Arc::make_mut(&mut m.pools).insert(POOL, Arc::new(pool));
    Arc::make_mut(&mut m.pool_names).insert(POOL, "p".to_owned());
    m
}

/// The cluster, with everything that a monitor lends to the manager.
pub(crate) struct World {
    pub mgr: Manager,
    pub now: Utime,
    pub settings: Settings,
    pub options: Texts,
    pub osdmap: OsdMap,
    pub keys: BTreeMap<String, Bytes>,
    pub can_scrub: bool,
    pub metadata: BTreeMap<String, Texts>,
    fsmap: FsMap,
    monmap: MonMap,
    mgrmap: MgrMap,
    quorum: Vec<String>,
    random: RandomFill,
    reports: u64,
}

/// Fills a buffer.
type RandomFill = Box<dyn Fn(&mut [u8])>;

fn nobody(_: &str) -> Option<Texts> {
    None
}

impl World {
    /// So many OSDs, and PGs of the pool.
    pub fn new(osds: i32, pg_num: u32) -> World {
        World::of(map(osds, 1, pg_num, "osd"))
    }

    pub fn of(osdmap: OsdMap) -> World {
        let mut monmap = MonMap::default();
        monmap.ranks.push("a".to_owned());
        monmap.mons.insert("a".to_owned(), MonInfo { name: "a".to_owned(), ..MonInfo::default() });

        let count = Cell::new(0u8);
        let random = move |b: &mut [u8]| {
            count.set(count.get().wrapping_add(1));
            b.fill(count.get());
        };

        let mut w = World {
            mgr: Manager::new(),
            now: Utime::from_secs(1_000_000),
            settings: Settings::default(),
            options: Texts::new(),
            osdmap,
            keys: BTreeMap::new(),
            metadata: BTreeMap::new(),
            can_scrub: true,
            fsmap: FsMap::empty(Epoch(1)),
            monmap,
            mgrmap: MgrMap { active_name: "a".to_owned(), available: true, ..MgrMap::default() },
            quorum: vec!["a".to_owned()],
            random: Box::new(random),
            reports: 0,
        };
        w.restart();
        w
    }

    pub fn cluster(&self) -> Cluster<'_> {
        Cluster {
            now: self.now,
            fsid: Fsid::default(),
            settings: &self.settings,
            options: &self.options,
            options_of: &nobody,
            osdmap: &self.osdmap,
            can_resize: true,
            osd_metadata: &self.metadata,
            can_scrub: self.can_scrub,
            can_serve_nfs: true,
            release: types::Release::NEWEST,
            fsmap: &self.fsmap,
            mds_metadata: &self.metadata,
            monmap: &self.monmap,
            mon_metadata: &self.metadata,
            quorum: &self.quorum,
            mgrmap: &self.mgrmap,
            keys: &self.keys,
            random: &*self.random,
        }
    }

    /// Lets the manager do something, and carries out its monitor commands for options and keys.
    fn with<T>(
        &mut self,
        f: impl FnOnce(&mut Manager, &Cluster<'_>, &mut ManagerEffects) -> T,
    ) -> (T, ManagerEffects) {
        let mut mgr = std::mem::take(&mut self.mgr);
        let mut out = ManagerEffects::default();
        let answer = f(&mut mgr, &self.cluster(), &mut out);
        self.mgr = mgr;

        for w in &out.mon_commands {
            let text = |k: &str| w[k].as_str().unwrap_or_default().to_owned();
            match text("prefix").as_str() {
                "config rm" => drop(self.options.remove(&text("name"))),
                "config set" => drop(self.options.insert(text("name"), text("value"))),
                "config-key set" => drop(self.keys.insert(text("key"), text("val").into())),
                "config-key rm" => drop(self.keys.remove(&text("key"))),
                _ => {}
            }
        }

        (answer, out)
    }

    pub fn restart(&mut self) {
        self.with(|mgr, c, _| mgr.restart(c));
    }

    /// Runs a command.
    pub fn run(&mut self, json: &str) -> (Answer, ManagerEffects) {
        self.run_with(json, Bytes::new())
    }

    pub fn run_with(&mut self, json: &str, input: Bytes) -> (Answer, ManagerEffects) {
        let request =
            CommandRequest { input, ..CommandRequest::parse(&[json.to_owned()]).expect("a command") };
        let run = command(&request.prefix).expect("a handler");
        self.with(|mgr, c, out| match run {
            Run::Read(f) => f(mgr, c, &request),
            Run::Change(f) => f(mgr, c, out, &request),
            Run::Later(_) => panic!("{} is answered later", request.prefix),
        })
    }

    /// Runs a command whose answer comes in the effects, for somebody who may use only this pool (or all).
    pub fn submit(&mut self, token: u64, pool: Option<&'static str>, json: &str) -> ManagerEffects {
        let request = CommandRequest::parse(&[json.to_owned()]).expect("a command");
        let Some(Run::Later(f)) = command(&request.prefix) else {
            panic!("{} is answered at once", request.prefix)
        };
        let may_use = move |requested: &str, _: &str| pool.is_none_or(|pool| pool == requested);
        self.with(|mgr, c, out| f(mgr, c, out, DeferredCommand::new(request, token, Rc::new(may_use)))).1
    }

    /// A job has ended.
    pub fn worked(&mut self, id: JobId, result: Result<Done, Errno>) -> ManagerEffects {
        self.with(|mgr, c, out| mgr.worked(c, id, result, out)).1
    }

    pub fn advanced(&mut self, id: JobId, part: f64) {
        self.with(|mgr, c, _| mgr.advanced(c, id, part));
    }

    /// Runs a command that succeeds, and gives its output.
    pub fn text(&mut self, json: &str) -> String {
        let out = self.run(json).0.unwrap_or_else(|(e, text)| panic!("{json}: {e:?} {text}"));
        String::from_utf8(out.data).expect("text")
    }

    pub fn json(&mut self, json: &str) -> Value {
        serde_json::from_str(&self.text(json)).expect("JSON")
    }

    pub fn tick(&mut self, secs: u64) -> ManagerEffects {
        self.now = self.now + Duration::from_secs(secs);
        self.with(|mgr, c, out| mgr.tick(c, true, out)).1
    }

    /// The map changes.
    pub fn change(&mut self, f: impl FnOnce(&mut OsdMap)) {
        let before = self.osdmap.clone();
        f(&mut self.osdmap);
        self.osdmap.epoch = before.epoch.next();
        self.with(|mgr, c, _| mgr.map_changed(c, Some(&before)));
    }

    /// The pool is for images of RBD.
    pub fn for_images(&mut self) {
        self.change(|m| {
            let pools = Arc::make_mut(&mut m.pools);
            let pool = pools.get_mut(&POOL).map(Arc::make_mut).expect("the pool");
            pool.application_metadata.insert("rbd".into(), BTreeMap::new());
        });
    }

    pub fn rename_pool(&mut self, name: &str) {
        self.change(|m| drop(Arc::make_mut(&mut m.pool_names).insert(POOL, name.to_owned())));
    }

    /// An entity sends a message on a session of that number.
    pub fn send<P: Payload>(
        &mut self,
        session: u64,
        entity: &str,
        payload: &P,
    ) -> (Option<Message>, ManagerEffects) {
        let kind = entity.split_once('.').and_then(|(k, _)| EntityType::parse(k)).unwrap_or_default();
        let from = Sender {
            session,
            entity,
            gid: 4000 + session,
            kind,
            addr: EntityAddr::default(),
            features: Features::ALL,
        };

        let msg = Message::new(payload, Features::ALL);
        let (answer, out) = self.with(|mgr, c, out| mgr.message(c, &from, &msg, out));
        (answer.expect("it decodes"), out)
    }

    /// Each OSD opens a session and reports its PGs: clean, nothing in them.
    pub fn report(&mut self) {
        self.report_as(
            |_| CLEAN,
            |_| StoreStatfs { total: 1 << 40, available: 1 << 39, ..StoreStatfs::default() },
        );
    }

    /// The same with PGs in these states, and OSDs with this space.
    pub fn report_as(&mut self, state: impl Fn(PgId) -> u64, space: impl Fn(OsdId) -> StoreStatfs) {
        self.reports += 1;
        let mut by_osd: BTreeMap<OsdId, BTreeMap<PgId, PgStat>> =
            self.osdmap.osds().map(|o| (o, BTreeMap::new())).collect();
        for seed in 0..self.osdmap.pools[&POOL].pg_num {
            let pg = PgId { pool: POOL, seed };
            let at = self.osdmap.pg_to_up_acting_osds(pg).expect("a PG of the map");
            let Some(primary) = at.acting_primary else { continue };
            let stat = PgStat {
                reported_seq: self.reports,
                reported_epoch: self.osdmap.epoch,
                state: state(pg),
                up: at.up,
                acting: at.acting,
                acting_primary: primary,
                last_change: self.now,
                ..PgStat::default()
            };
            by_osd.entry(primary).or_default().insert(pg, stat);
        }

        for (osd, pg_stat) in by_osd {
            let session = osd.0 as u64 + 1;
            let entity = format!("osd.{osd}");
            let open = MMgrOpen { daemon_name: osd.to_string(), ..MMgrOpen::default() };
            assert!(self.send(session, &entity, &open).0.is_some(), "it is told what to report");
            let osd_stat = OsdStat { num_osds: 1, statfs: space(osd), ..OsdStat::default() };
            self.send(session, &entity, &MPgStats { osd_stat, pg_stat, ..MPgStats::default() });
        }
    }
}
