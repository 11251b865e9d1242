//! The survey: what a cluster has, what stands in the way of a takeover, and the plan.

use crate::{FileSystemMove, Finding, NewOsd, Plan, PoolKind, PoolMove, names, room, settings, twins};
use serde::Deserialize;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use types::osdmap::{OsdMap, flag as map_flag, release};
use types::pool::{autoscale, flag};
use types::{PgPool, PoolId};

/// The output of `ceph status`, in part.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct Status {
    pub health: Health,
    pub pgmap: PgMap,
    pub mgrmap: MgrMap,
    #[serde(default)]
    pub servicemap: ServiceMap,
}

#[derive(Clone, Debug, Default, Deserialize)]
pub struct Health {
    pub checks: BTreeMap<String, HealthCheck>,
}

#[derive(Clone, Debug, Deserialize)]
pub struct HealthCheck {
    pub severity: String,
    #[serde(default)]
    pub muted: bool,
}

#[derive(Clone, Debug, Default, Deserialize)]
pub struct PgMap {
    #[serde(default)]
    pub pgs_by_state: Vec<PgState>,
}

#[derive(Clone, Debug, Deserialize)]
pub struct PgState {
    pub state_name: String,
    pub count: u64,
}

impl PgState {
    fn is(&self, part: &str) -> bool {
        self.state_name.split('+').any(|own| own == part)
    }
}

#[derive(Clone, Debug, Default, Deserialize)]
pub struct MgrMap {
    pub available: bool,
}

#[derive(Clone, Debug, Default, Deserialize)]
pub struct ServiceMap {
    #[serde(default)]
    pub services: BTreeMap<String, Value>,
}

/// One entry of `ceph fs dump`.
#[derive(Clone, Debug, Deserialize)]
pub struct FileSystem {
    pub id: i64,
    pub mdsmap: MdsMap,
}

#[derive(Clone, Debug, Deserialize)]
pub struct MdsMap {
    pub fs_name: String,
    pub metadata_pool: i64,
    pub data_pools: Vec<i64>,
}

/// What the shell has read of a cluster.
pub struct Facts<'a> {
    pub map: &'a OsdMap,
    pub status: Status,
    /// The versions of the daemons.
    pub versions: Vec<String>,
    pub file_systems: Vec<FileSystem>,
    /// The bytes of each pool, without replicas and parity.
    pub stored: BTreeMap<i64, u64>,
    /// The pools that hold images, or their data.
    pub image_pools: BTreeSet<i64>,
    pub allows_pool_deletion: bool,
    pub max_pgs_per_osd: u64,
}

/// True for the pool in which Ceph's manager keeps its records.
pub fn is_managers(pool: &PgPool) -> bool {
    let is_own = |application: &String| application == "mgr" || application == "mgr_devicehealth";
    !pool.application_metadata.is_empty() && pool.application_metadata.keys().all(is_own)
}

/// Gives each OSD its place in the second hierarchy.
pub fn locate(map: &OsdMap, osds: &mut [NewOsd]) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut seen = BTreeSet::new();
    for osd in osds {
        let host = &osd.host;
        if !seen.insert((host.clone(), osd.device.clone())) {
            findings.push(Finding::refusal(format!("{host}:{}", osd.device), "It is given twice."));
        }

        match twins::location(&map.crush, host) {
            Some(location) => osd.location = location,
            None => findings.push(Finding::refusal(
                format!("host {host}"),
                format!(
                    "The CRUSH map lacks it, so no disk was looked at. Check its name with `ceph osd tree`. For a \
                     new host, run `ceph osd crush add-bucket {host} host root=default`."
                ),
            )),
        }
    }
    findings
}

/// The plan, and all that the facts have to say about it.
pub fn judge(facts: &Facts<'_>, osds: Vec<NewOsd>) -> (Plan, Vec<Finding>) {
    let plan = plan(facts, osds);
    let mut findings = health(facts);
    findings.extend(cluster(facts));

    for (id, pool) in facts.map.pools.iter() {
        findings.extend(judge_pool(facts, *id, pool));
    }
    for pool in plan.pools_of(PoolKind::FileSystem).filter(|pool| facts.image_pools.contains(&pool.old)) {
        let text = "It holds both a file system and RBD images. Migrate the images to another pool.";
        findings.push(Finding::refusal(format!("pool {}", pool.name), text));
    }

    // An OSD without a place or a size has a finding of its own.
    if plan.osds.iter().all(|osd| !osd.location.is_empty() && osd.size > 0) {
        findings.extend(room::check(facts.map, &plan, &facts.stored, facts.max_pgs_per_osd));
    }

    (plan, findings)
}

fn plan(facts: &Facts<'_>, osds: Vec<NewOsd>) -> Plan {
    let map = facts.map;
    let pool_move = |old: i64, kind: PoolKind| {
        let name = map.pool_name(PoolId(old)).unwrap_or_default().to_owned();
        PoolMove { name, kind, old, new: None }
    };

    let file_systems = facts.file_systems.iter().map(|fs| FileSystemMove {
        name: fs.mdsmap.fs_name.clone(),
        id: fs.id,
        metadata_pool: pool_move(fs.mdsmap.metadata_pool, PoolKind::FileSystem),
        data_pools: fs.mdsmap.data_pools.iter().map(|id| pool_move(*id, PoolKind::FileSystem)).collect(),
        may_forget_ranks: false,
    });
    let mut plan =
        Plan { fsid: map.fsid.to_string(), osds, file_systems: file_systems.collect(), ..Plan::default() };

    let in_file_systems: BTreeSet<i64> = plan.all_pools().map(|pool| pool.old).collect();
    for (id, pool) in map.pools.iter().filter(|(_, pool)| !is_managers(pool)) {
        // A pool with snapshots of its own cannot have images.
        let is_for_images = pool.application_metadata.contains_key("rbd") && !pool.is_pool_snaps_mode();
        let has_images = is_for_images || facts.image_pools.contains(&id.0);
        let planned = pool_move(id.0, if has_images { PoolKind::Images } else { PoolKind::Objects });

        plan.autoscale_modes.insert(planned.name.clone(), autoscale::name(pool.pg_autoscale_mode).into());
        if !in_file_systems.contains(&id.0) {
            plan.pools.push(planned);
        }
    }

    plan
}

/// What must hold before each stage, not only before the first.
pub fn availability(map: &OsdMap, status: &Status) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut refuse = |text: String| findings.push(Finding::refusal("cluster", text));

    if !status.mgrmap.available {
        refuse("No manager is active, so the state of the PGs is unknown. Start one.".into());
    }
    for osd in map.osds().filter(|osd| map.is_in(*osd) && map.is_down(*osd)) {
        refuse(format!("osd.{} is down. Start it, or mark it out and let the cluster recover.", osd.0));
    }

    let is_clean = |state: &PgState| state.is("active") && state.is("clean");
    for state in status.pgmap.pgs_by_state.iter().filter(|state| !is_clean(state)) {
        refuse(format!("{} PGs are {}. Wait until all are active and clean.", state.count, state.state_name));
    }

    let is_error = |check: &HealthCheck| check.severity == "HEALTH_ERR" && !check.muted;
    for (code, _) in status.health.checks.iter().filter(|(_, check)| is_error(check)) {
        refuse(format!("Its health has the error {code}. `ceph health detail` explains it."));
    }

    findings
}

/// The status lags behind the map: it lacks a new pool's PGs at first, and then calls them `unknown`.
pub fn shows_all_pgs_active(map: &OsdMap, status: &Status) -> bool {
    let active = status.pgmap.pgs_by_state.iter().filter(|state| state.is("active"));
    let expected: u64 = map.pools.values().map(|pool| u64::from(pool.pg_num)).sum();
    active.map(|state| state.count).sum::<u64>() >= expected
}

fn health(facts: &Facts<'_>) -> Vec<Finding> {
    let mut findings = availability(facts.map, &facts.status);
    let warnings = facts.status.health.checks.iter();
    for (code, _) in warnings.filter(|(_, check)| check.severity == "HEALTH_WARN" && !check.muted) {
        let text = format!("Its health has the warning {code}. `ceph health detail` explains it.");
        findings.push(Finding::note("cluster", text));
    }
    findings
}

fn cluster(facts: &Facts<'_>) -> Vec<Finding> {
    let map = facts.map;
    let mut findings = Vec::new();
    let mut refuse = |text: String| findings.push(Finding::refusal("cluster", text));

    if facts.versions.iter().any(|version| version.contains("loligo")) {
        refuse(
            "It has daemons of loligo already. A takeover begins with a cluster that is Ceph alone.".into(),
        );
    }
    if !(release::PACIFIC..=release::TENTACLE).contains(&map.require_osd_release) {
        let name = release::name(map.require_osd_release);
        refuse(format!("Its require-osd-release is {name}. A takeover needs one from pacific to tentacle."));
    }

    let hindering = map.flags & (map_flag::NOUP | map_flag::NOIN | map_flag::PAUSERD | map_flag::PAUSEWR);
    if hindering != 0 {
        refuse(format!(
            "It has the flags {}. Remove them with `ceph osd unset`.",
            map_flag::names(hindering)
        ));
    }
    for name in twins::all(&map.crush) {
        refuse(format!("Its CRUSH map has {name}, and the takeover needs all names that end so. Rename it."));
    }
    if let Some(cause) = map.unsupported() {
        refuse(format!("Its {cause}."));
    }

    findings.extend((!facts.allows_pool_deletion).then(deletion_forbidden));

    // Ceph's own daemons register there, too, while they start.
    let services = facts.status.servicemap.services.keys();
    for service in services.filter(|service| !["mon", "mgr", "osd", "mds"].contains(&service.as_str())) {
        let text = "Its daemons are not replaced. They are clients: stop them for the switch.";
        findings.push(Finding::note(format!("service {service}"), text));
    }

    findings
}

pub fn deletion_forbidden() -> Finding {
    Finding::refusal(
        "cluster",
        "A takeover deletes pools. Run `ceph config set mon mon_allow_pool_delete true`.",
    )
}

/// The name of a pool that would be lost with Ceph's OSDs.
pub fn pool_on_ceph(map: &OsdMap) -> Option<&str> {
    let is_on_ceph = |pool: &PgPool| !is_managers(pool) && !twins::is_twin_rule(&map.crush, pool.crush_rule);
    map.pools.iter().find(|(_, pool)| is_on_ceph(pool)).and_then(|(id, _)| map.pool_name(*id))
}

fn judge_pool(facts: &Facts<'_>, id: PoolId, pool: &PgPool) -> Vec<Finding> {
    let map = facts.map;
    let name = map.pool_name(id).unwrap_or_default();
    let subject = format!("pool {name}");
    if is_managers(pool) {
        let text = "It holds the history of the disks' health for Ceph's manager, and is deleted at the end.";
        return vec![Finding::note(subject, text)];
    }

    let mut findings = Vec::from_iter(settings::left_behind(name, pool));
    let mut refuse = |text: &str| findings.push(Finding::refusal(&subject, text));

    if pool.application_metadata.contains_key("rgw") {
        refuse(
            "It belongs to the RADOS gateway, which cannot run on loligo's OSDs. Copy the buckets to another \
             place, and delete the gateway's pools.",
        );
    }
    if pool.is_tier() || pool.has_tiers() {
        refuse("It is part of a cache tier. Flush the cache, and remove the tier.");
    }
    if pool.is_stretch() {
        refuse("It is a stretch pool, which loligo lacks. Leave stretch mode first.");
    }
    if pool.has_flag(flag::CRIMSON) {
        refuse("It is a pool of Crimson. Move its data to an ordinary pool.");
    }
    if pool.has_flag(flag::FULL) || pool.has_flag(flag::EIO) {
        refuse("It takes no writes: it is full, at its quota, or has the flag eio. Make it writable.");
    }

    let profile = map.erasure_code_profiles.get(&pool.erasure_code_profile).filter(|_| pool.is_erasure());
    if let Some(Err(e)) = profile.map(ec::Profile::parse) {
        refuse(&format!(
            "loligo lacks its erasure code ({e}). Move its data to a pool with another profile."
        ));
    }

    for needed in [names::of_successor(name), names::of_retired(name)] {
        if map.pool_by_name(&needed).is_some() {
            refuse(&format!(
                "The takeover needs the name {needed}, which another pool has. Rename that one."
            ));
        }
    }

    findings
}

/// Pools that were created, renamed or deleted since the plan was made, and so would be lost or mistaken.
pub fn strays(map: &OsdMap, plan: &Plan, is_rolling_back: bool) -> Vec<Finding> {
    let mut findings = Vec::new();
    let is_planned = |id: &PoolId, name: &str| {
        plan.all_pools()
            .any(|pool| pool.old == id.0 || pool.new == Some(id.0) || names::of_successor(&pool.name) == name)
    };

    for (id, pool) in map.pools.iter().filter(|(_, pool)| !is_managers(pool)) {
        let name = map.pool_name(*id).unwrap_or_default();
        let text = match (twins::is_twin_rule(&map.crush, pool.crush_rule), is_rolling_back) {
            _ if is_planned(id, name) => continue,
            (false, false) => {
                "It was created on Ceph's OSDs after the start. Delete it, or roll back and start again."
            }
            (true, true) => "It was created on loligo's OSDs, which a roll-back removes. Delete it.",
            _ => continue,
        };
        findings.push(Finding::refusal(format!("pool {name}"), text));
    }

    for pool in plan.all_pools() {
        let spare_names =
            [(Some(pool.old), names::of_retired(&pool.name)), (pool.new, names::of_successor(&pool.name))];
        for (id, spare) in spare_names {
            let text = match id.map(|id| map.pool_name(PoolId(id))) {
                Some(Some(name)) if name != pool.name && name != spare => {
                    format!("It was renamed to {name} after the start. Give it its former name.")
                }
                Some(None) if !is_rolling_back => {
                    "It or its successor was deleted after the start. Roll back.".into()
                }
                _ => continue,
            };
            findings.push(Finding::refusal(format!("pool {}", pool.name), text));
        }
    }

    findings
}
