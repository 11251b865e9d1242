//! The cluster that answers: one monitor with its manager's role, and three OSDs that report empty, clean
//! PGs. `golden/words/record.py` has the same shape of stock Ceph.

use crate::words::scenario::{Answer, Request, To};
use bytes::Bytes;
use cephx::crypto::{CryptoKey, KeyType};
use cephx::env::{Env, testing::TestEnv};
use cephx::keyserver::EntityAuth;
use cephx::proto::AuthName;
use messages::{MMgrOpen, MOsdBoot, MPgStats};
use mgr_core::rbd::{Done, Job, PoolContents};
use mon_core::rights::Channel;

use mon_core::testing::{FSID, World};
use mon_core::{MemberReport, MkfsConfig, MonConfig, MonEvent, Role, SessionId, mkfs_at};
use std::collections::BTreeMap;
use types::features::PACIFIC;
use types::monmap::MonMap;
use types::osdstat::OsdStat;
use types::pgstat::{PgStat, StoreStatfs, pg_state};
use types::settings::Settings;
use types::superblock::OsdSuperblock;
use types::{AddrType, AddrVec, EntityAddr, EntityType, Errno, OsdId, PgId};

const OSDS: i32 = 3;

fn addresses(v2: u16, v1: u16, nonce: u32) -> AddrVec {
    let at = |kind, port| EntityAddr::new(kind, ([127, 0, 0, 1], port).into(), nonce);
    AddrVec(vec![at(AddrType::Msgr2, v2), at(AddrType::Legacy, v1)])
}

/// What a BlueStore of 10 GiB without objects says.
const STORE: StoreStatfs = StoreStatfs {
    total: 10_737_418_240,
    available: 10_430_627_840,
    internally_reserved: 0,
    allocated: 2_564_096,
    data_stored: 1_083_683,
    data_compressed: 0,
    data_compressed_allocated: 0,
    data_compressed_original: 0,
    omap_allocated: 0,
    internal_metadata: 304_218_112,
};

pub struct Cluster {
    world: World,
    /// The OSDs' sessions with the manager.
    managed: BTreeMap<OsdId, SessionId>,
    /// Orders the OSDs' reports.
    reports: u64,
}

impl Cluster {
    /// The monitor alone.
    pub fn new() -> Cluster {
        let env = TestEnv::new(1);
        let monmap = MonMap::build(FSID, env.now(), [("a".to_owned(), addresses(23300, 26789, 0))]);
        let entity = |kind, id: &str, caps: &[(&str, &str)]| {
            (AuthName::new(kind, id), EntityAuth::new(CryptoKey::generate(KeyType::Aes, &env), caps))
        };

        let all = [("mds", "allow *"), ("mgr", "allow *"), ("mon", "allow *"), ("osd", "allow *")];
        let mgr = [("mds", "allow *"), ("mon", "allow profile mgr"), ("osd", "allow *")];
        let keyring = vec![
            entity(EntityType::MON, "", &[("mon", "allow *")]),
            entity(EntityType::CLIENT, "admin", &all),
            entity(EntityType::MGR, "a", &mgr),
        ];

        let options = MonConfig {
            name: "a".to_owned(),
            settings: Settings::new(BTreeMap::from([(
                "osd_crush_chooseleaf_type".to_owned(),
                "0".to_owned(),
            )])),
            version: VERSION.to_owned(),
            ..MonConfig::default()
        };

        // The answers are those of Ceph 16, which a cluster presents up to this level.
        let disk = mkfs_at(
            levels::StorageLevel::V3,
            &MkfsConfig { monmap, fsid: FSID, keyring, options: options.clone() },
            &env,
        )
        .expect("a new store");
        let mut world = World::open_as(disk, options);
        let output = [
            ("hostname", "host"),
            ("ceph_version", VERSION),
            ("ceph_version_short", "16.2.15"),
            ("ceph_release", "pacific"),
        ];

        world.peer_features = PACIFIC;
        world.worker = Some(empty_pools);
        let metadata = output.map(|(k, v)| (k.to_owned(), v.to_owned())).into();
        world.event(MonEvent::MemberReport(MemberReport {
            name: "a".to_owned(),
            metadata,
            ..MemberReport::default()
        }));
        Cluster { world, managed: BTreeMap::new(), reports: 0 }
    }

    /// What is no question: `start` (the OSDs start) and `settle` (they are all up, and have reported what
    /// they have).
    pub fn step(&mut self, what: &str) {
        assert!(matches!(what, "start" | "settle"), "no such step: {what}");
        for osd in (0..OSDS).map(OsdId) {
            if !self.world.core.osdmap().is_up(osd) {
                self.boot(osd);
            }
        }

        // Where a PG has been by way of exception, it is no longer once it is clean.
        let temps: Vec<PgId> = self.world.core.osdmap().pg_temp.keys().copied().collect();
        for pg in temps {
            self.must(&format!(r#"{{"prefix":"osd pg-temp","pgid":"{pg}"}}"#));
        }

        for _ in 0..2 {
            self.report();
            self.world.advance(5);
        }
    }

    fn boot(&mut self, osd: OsdId) {
        let port = 6800 + 8 * osd.0 as u16;
        let id = self.world.open_at(
            Role::Mon,
            &format!("osd.{}", osd.0),
            addresses(port, port + 1, 100),
            "allow *",
        );

        let mut osd_fsid = FSID;
        osd_fsid.0[15] = osd.0 as u8;
        let epoch = self.world.core.osdmap().epoch;
        let superblock = OsdSuperblock {
            cluster_fsid: FSID,
            whoami: osd,
            osd_fsid,
            current_epoch: epoch,
            newest_map: epoch,
            compat_features: OsdSuperblock::pacific_features(),
            ..OsdSuperblock::default()
        };

        let output = [
            ("hostname", "host"),
            ("ceph_version", VERSION),
            ("ceph_version_short", "16.2.15"),
            ("ceph_release", "pacific"),
            ("osd_objectstore", "bluestore"),
        ];

        self.world.send(
            id,
            &MOsdBoot {
                superblock,
                cluster_addrs: addresses(port + 2, port + 3, 100),
                hb_back_addrs: addresses(port + 4, port + 5, 100),
                hb_front_addrs: addresses(port + 6, port + 7, 100),
                metadata: output.map(|(k, v)| (k.to_owned(), v.to_owned())).into(),
                osd_features: PACIFIC,
                ..MOsdBoot::default()
            },
        );

        self.world.event(MonEvent::Closed(id));
        let location = format!(
            r#"{{"prefix":"osd crush create-or-move","id":{0},"weight":1.0,"args":["host=h{0}","root=default"]}}"#,
            osd.0
        );
        self.must(&location);
        assert!(self.world.core.osdmap().is_up(osd), "osd.{} does not come up", osd.0);

        if let Some(old) = self.managed.remove(&osd) {
            self.world.event(MonEvent::Closed(old));
        }

        let id = self.world.open_at(
            Role::Mgr,
            &format!("osd.{}", osd.0),
            addresses(port, port + 1, 100),
            "allow *",
        );
        self.world.send(id, &MMgrOpen { daemon_name: osd.0.to_string(), ..MMgrOpen::default() });
        self.managed.insert(osd, id);
    }

    fn must(&mut self, command: &str) {
        let (ret, outs, _) = self.world.command(Role::Mon, command);
        assert_eq!(ret, 0, "{command}: {outs}");
    }

    /// Every OSD reports its store and the PGs whose primary it is: all clean, nothing in them.
    fn report(&mut self) {
        self.reports += 1;
        let map = self.world.core.osdmap();
        let epoch = map.epoch;

        let now = self.world.now();
        let mut by_osd: BTreeMap<i32, BTreeMap<PgId, PgStat>> =
            (0..OSDS).map(|o| (o, BTreeMap::new())).collect();
        for (pool, p) in map.pools.iter() {
            for pg in (0..p.pg_num).map(|seed| PgId { pool: *pool, seed }) {
                let at = map.pg_to_up_acting_osds(pg).expect("a PG of the map");
                let (Some(up_primary), Some(acting_primary)) = (at.up_primary, at.acting_primary) else {
                    continue;
                };

                let stat = PgStat {
                    reported_seq: self.reports,
                    reported_epoch: epoch,
                    state: pg_state::ACTIVE | pg_state::CLEAN,
                    up: at.up.clone(),
                    acting: at.acting.clone(),
                    up_primary,
                    acting_primary,
                    created: epoch,
                    mapping_epoch: epoch,
                    last_epoch_clean: epoch,
                    last_fresh: now,
                    last_change: now,
                    last_active: now,
                    last_peered: now,
                    last_clean: now,
                    last_became_active: now,
                    last_became_peered: now,
                    last_unstale: now,
                    last_undegraded: now,
                    last_fullsized: now,
                    last_scrub_stamp: now,
                    last_deep_scrub_stamp: now,
                    last_clean_scrub_stamp: now,
                    ..PgStat::default()
                };
                by_osd.entry(acting_primary.0).or_default().insert(pg, stat);
            }
        }

        let mut held = [0; OSDS as usize];
        for osd in by_osd.values().flat_map(|pgs| pgs.values()).flat_map(|s| &s.acting) {
            held[osd.0 as usize] += 1;
        }

        for (osd, pg_stat) in by_osd {
            let osd_stat = OsdStat {
                num_osds: 1,
                num_per_pool_osds: 1,
                num_per_pool_omap_osds: 1,
                seq: self.reports,
                hb_peers: (0..OSDS).filter(|o| *o != osd).map(OsdId).collect(),
                num_pgs: held[osd as usize],
                statfs: STORE,
                ..OsdStat::default()
            };
            let id = self.managed[&OsdId(osd)];
            self.world.send(id, &MPgStats { fsid: FSID, osd_stat, pg_stat, ..MPgStats::default() });
        }
    }

    /// Asks.
    pub fn send(&mut self, request: &Request, command: &str) -> Answer {
        let input = Bytes::from(request.input.clone());
        let (ret, outs, out) = match request.to {
            To::Mon => self.world.command_with(Role::Mon, command, input),
            To::Mgr => self.world.command_with(Role::Mgr, command, input),
            To::Tell => self.world.command_as(Role::Mon, Channel::Tell, "client.admin", "allow *", command),
        };
        Answer { ret, outs, out }
    }
}

/// The manager's worker finds no images, and keeps what it is given.
fn empty_pools(job: &Job) -> Result<Done, Errno> {
    match job {
        Job::ReadPool(_) => Ok(Done::Pool(PoolContents::default())),
        Job::Keep { .. } | Job::Purge(_) | Job::MirrorSnapshot(..) => Ok(Done::Nothing),
        Job::Names(_) => Ok(Done::Names(BTreeMap::new())),
        Job::StatImage(..) | Job::FindInTrash(..) | Job::Work { .. } => Err(Errno::ENOENT),
    }
}

const VERSION: &str = "ceph version 16.2.15 (618f440892089921c3e944a991122ddc44e60516) pacific (stable)";
