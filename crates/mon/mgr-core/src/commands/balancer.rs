//! `balancer *`: the modes `upmap` (data), `read` (primaries) and `upmap-read` (both).
//!
//! Stock's module computes on a copy of the map in Python; here it is [`crate::upmaps`], without randomness.
//! Settings are options (`mgr/balancer/...`), so the monitors keep them. Plans live in memory, as with stock.
//! A plan is carried out by monitor commands, one for each PG.

use super::run::Run::{self, Change, Read};
use crate::upmaps::{self, Limits};
use crate::{Cluster, Manager, ManagerEffects, primaries, resize};
use command::print::pretty;
use command::{Answer, CommandRequest, done, fail, need, text};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use types::osdmap::{OsdMap, release};
use types::pgstat::pg_state;
use types::{Epoch, Errno, OsdId, PgId, PoolId, Utime};

pub(super) const TABLE: &[(&str, Run)] = &[
    ("balancer status", Read(status)),
    ("balancer mode", Change(mode)),
    ("balancer on", Change(on_off)),
    ("balancer off", Change(on_off)),
    ("balancer ls", Read(ls)),
    ("balancer eval", Read(eval)),
    ("balancer optimize", Change(optimize)),
    ("balancer show", Read(show)),
    ("balancer rm", Change(rm)),
    ("balancer reset", Change(reset)),
    ("balancer execute", Change(execute)),
    ("balancer pool ls", Read(pool_ls)),
    ("balancer pool add", Change(pool_change)),
    ("balancer pool rm", Change(pool_change)),
];

/// Plans kept at once.
const PLANS_MAX: usize = 100;
const NOTHING: &str = "Unable to find further optimization, or pool(s) pg_num is decreasing, or distribution \
                       is already perfect";
const MADE: &str = "Optimization plan created successfully";

/// A computed plan: the new upmaps of some PGs, none for a PG that loses its.
#[derive(Clone, Debug, Default)]
struct Plan {
    epoch: Epoch,
    mode: String,
    primaries: primaries::Changes,
    items: BTreeMap<PgId, Vec<(OsdId, OsdId)>>,
    before: f64,
    after: f64,
}

impl Plan {
    fn compute(cluster: &Cluster<'_>, pools: &[PoolId]) -> Plan {
        // An upmap would keep apart PGs that are to merge, or be void at the next change of `pgp_num`.
        let is_steady = |id: &PoolId| cluster.osdmap.pool(*id).is_some_and(|p| !resize::is_resizing(p));
        let steady: Vec<PoolId> = pools.iter().copied().filter(is_steady).collect();
        let mut m = primaries::without(cluster.osdmap);
        let before = upmaps::score(&m, pools).0;
        if balances_data(cluster) {
            upmaps::optimize(&mut m, &steady, limits(cluster));
        }

        let old = &cluster.osdmap.pg_upmap_items;
        let new = &m.pg_upmap_items;
        let changed = new.iter().filter(|(pg, i)| old.get(pg) != Some(i));
        let mut items: BTreeMap<PgId, Vec<(OsdId, OsdId)>> =
            changed.map(|(pg, i)| (*pg, i.clone())).collect();
        items.extend(old.keys().filter(|pg| !new.contains_key(pg)).map(|pg| (*pg, Vec::new())));

        // Primaries wait until the data lies where it will stay.
        let primaries = match items.is_empty() && balances_reads(cluster) {
            true => primaries::optimize(cluster.osdmap, &steady, limits(cluster).changes),
            false => primaries::Changes::new(),
        };

        let mode = current_mode(cluster).to_owned();
        Plan { epoch: m.epoch, mode, primaries, items, before, after: upmaps::score(&m, pools).0 }
    }

    /// The map with the plan carried out.
    fn map(&self, cluster: &Cluster<'_>) -> OsdMap {
        let mut m = cluster.osdmap.clone();
        let all = Arc::make_mut(&mut m.pg_upmap_items);
        for (pg, items) in &self.items {
            if items.is_empty() {
                all.remove(pg);
            } else {
                all.insert(*pg, items.clone());
            }
        }

        primaries::apply(&mut m, &self.primaries);
        m
    }

    /// Monitor commands for it, one for each PG.
    fn execute(&self, out: &mut ManagerEffects) {
        let command = |(pg, items): (&PgId, &Vec<(OsdId, OsdId)>)| -> Value {
            let pg = pg.to_string();
            if items.is_empty() {
                return json!({"prefix": "osd rm-pg-upmap-items", "pgid": pg});
            }
            let ids: Vec<i32> = items.iter().flat_map(|(from, to)| [from.0, to.0]).collect();
            json!({"prefix": "osd pg-upmap-items", "pgid": pg, "id": ids})
        };
        out.mon_commands.extend(self.items.iter().map(command));

        out.mon_commands.extend(self.primaries.iter().map(|(pg, primary)| match primary {
            Some(osd) => json!({"prefix": "osd pg-upmap-primary", "pgid": pg.to_string(), "id": osd.0}),
            None => json!({"prefix": "osd rm-pg-upmap-primary", "pgid": pg.to_string()}),
        }));
    }
}

/// The balancer's memory.
#[derive(Clone, Debug, Default)]
pub(crate) struct Balancer {
    plans: BTreeMap<String, Plan>,
    pub(crate) last_started: Utime,
    result: String,
    nothing_to_do: bool,
}

fn setting<'a>(cluster: &Cluster<'a>, name: &str) -> Option<&'a str> {
    cluster.options.get(&format!("mgr/balancer/{name}")).map(String::as_str)
}

/// Off by default (stock: on).
fn active(cluster: &Cluster<'_>) -> bool {
    setting(cluster, "active")
        .is_some_and(|v| matches!(v.to_lowercase().as_str(), "true" | "1" | "yes" | "on"))
}

fn current_mode<'a>(cluster: &Cluster<'a>) -> &'a str {
    setting(cluster, "mode").unwrap_or("upmap")
}

fn balances_data(cluster: &Cluster<'_>) -> bool {
    matches!(current_mode(cluster), "upmap" | "upmap-read")
}

fn balances_reads(cluster: &Cluster<'_>) -> bool {
    matches!(current_mode(cluster), "read" | "upmap-read")
}

fn has_mode(cluster: &Cluster<'_>) -> bool {
    balances_data(cluster) || balances_reads(cluster)
}

fn number(cluster: &Cluster<'_>, name: &str, default: f64) -> f64 {
    let set = setting(cluster, name).and_then(|v| v.parse().ok());
    set.filter(|v: &f64| v.is_finite()).unwrap_or(default)
}

fn limits(cluster: &Cluster<'_>) -> Limits {
    Limits {
        deviation: number(cluster, "upmap_max_deviation", 5.0).max(1.0),
        changes: number(cluster, "upmap_max_optimizations", 10.0).clamp(1.0, 1000.0) as usize,
    }
}

/// Ids of the pools that were chosen to be balanced.
fn chosen(cluster: &Cluster<'_>) -> Vec<PoolId> {
    let ids = setting(cluster, "pool_ids").unwrap_or_default();
    ids.split(',').filter_map(|p| p.trim().parse().ok().map(PoolId)).collect()
}

/// Pools that are balanced: those chosen that there are, or all.
fn pools(cluster: &Cluster<'_>) -> Vec<PoolId> {
    let m = cluster.osdmap;
    let some: Vec<PoolId> = chosen(cluster).into_iter().filter(|p| m.pool(*p).is_some()).collect();
    if some.is_empty() { m.pools.keys().copied().collect() } else { some }
}

/// Pools of a command, and the names (in quotes) that no pool has.
fn pools_arg(cluster: &Cluster<'_>, a: &CommandRequest) -> (Vec<PoolId>, Vec<String>) {
    let mut ids = Vec::new();
    let mut bad = Vec::new();
    for n in a.list("pools") {
        match cluster.osdmap.pool_by_name(&n) {
            Some(id) => ids.push(id),
            None => bad.push(format!("'{n}'")),
        }
    }

    (ids, bad)
}

fn status(mgr: &Manager, cluster: &Cluster<'_>, _: &CommandRequest) -> Answer {
    let b = &mgr.balancer;
    let started = if b.last_started.is_zero() { String::new() } else { b.last_started.to_string() };
    let v = json!({
        "active": active(cluster), "last_optimize_duration": "", "last_optimize_started": started,
        "mode": current_mode(cluster), "no_optimization_needed": b.nothing_to_do, "optimize_result": b.result,
        "plans": b.plans.keys().collect::<Vec<_>>(),
    });
    text(pretty(&v))
}

fn mode(_: &mut Manager, cluster: &Cluster<'_>, out: &mut ManagerEffects, a: &CommandRequest) -> Answer {
    let m = need(a, "mode")?;
    match m.as_str() {
        "none" => {}
        "upmap" => {
            let have = cluster.osdmap.require_min_compat_client;
            if have < release::parse("luminous").unwrap_or(u8::MAX) {
                let text = format!(
                    "min_compat_client \"{}\" < \"luminous\", which is required for pg-upmap. Try \"ceph osd \
                     set-require-min-compat-client luminous\" before enabling this mode",
                    release::name(have)
                );
                return fail(Errno::EPERM, text);
            }
        }
        "read" | "upmap-read" => {
            cluster.release.check_feature(cluster.osdmap, release::REEF, "pg-upmap-primary")?;
        }
        "crush-compat" => return fail(Errno::EOPNOTSUPP, "mode crush-compat is not supported; use upmap"),
        _ => return fail(Errno::EINVAL, format!("{m} not in none|crush-compat|upmap|read|upmap-read")),
    }

    out.set_option("mgr/balancer/mode", &m);
    done("")
}

fn on_off(_: &mut Manager, _: &Cluster<'_>, out: &mut ManagerEffects, a: &CommandRequest) -> Answer {
    out.set_option("mgr/balancer/active", if a.prefix == "balancer on" { "true" } else { "false" });
    done("")
}

fn ls(mgr: &Manager, _: &Cluster<'_>, _: &CommandRequest) -> Answer {
    text(pretty(&json!(mgr.balancer.plans.keys().collect::<Vec<_>>())))
}

fn eval(mgr: &Manager, cluster: &Cluster<'_>, a: &CommandRequest) -> Answer {
    let map = cluster.osdmap;
    let all = pools(cluster);
    let line = |what: &str, map: &OsdMap, pools: &[PoolId]| {
        let mut out = format!("{what} score {:.6} (lower is better)\n", upmaps::score(map, pools).0);
        if balances_reads(cluster) {
            out += &format!("read_balance_score {:.2} (1 is best)\n", primaries::score(map, pools));
        }
        text(out)
    };

    let Some(option) = a.str("option") else {
        return line("current cluster", map, &all);
    };
    if let Some(p) = mgr.balancer.plans.get(&option) {
        return line(&format!("plan {option} final"), &p.map(cluster), &all);
    }

    match map.pool_by_name(&option) {
        Some(id) => line(&format!("pool \"{option}\""), map, &[id]),
        None => fail(Errno::EINVAL, format!("option \"{option}\" not a plan or a pool")),
    }
}

fn optimize(mgr: &mut Manager, cluster: &Cluster<'_>, _: &mut ManagerEffects, a: &CommandRequest) -> Answer {
    if active(cluster) {
        return fail(Errno::EINVAL, "Balancer enabled, disable to optimize manually");
    }

    let name = need(a, "plan")?;
    let (ids, bad) = pools_arg(cluster, a);
    if !bad.is_empty() {
        return fail(Errno::EINVAL, format!("pools [{}] not found", bad.join(", ")));
    }
    if !has_mode(cluster) {
        return fail(Errno::EINVAL, "Please do \"ceph balancer mode\" to choose a valid mode first");
    }

    let b = &mut mgr.balancer;
    if b.plans.len() >= PLANS_MAX && !b.plans.contains_key(&name) {
        return fail(Errno::ENOSPC, "too many plans; remove some");
    }

    let ids = if ids.is_empty() { pools(cluster) } else { ids };
    match b.plan(cluster, &ids) {
        Some(plan) => b.plans.insert(name, plan),
        None => return fail(Errno::EALREADY, NOTHING),
    };

    text("")
}

impl Balancer {
    /// Computes a plan and notes the result; nothing when there is nothing to do.
    fn plan(&mut self, cluster: &Cluster<'_>, pools: &[PoolId]) -> Option<Plan> {
        let plan = Plan::compute(cluster, pools);
        self.last_started = cluster.now;
        self.nothing_to_do = plan.items.is_empty() && plan.primaries.is_empty();
        self.result = if self.nothing_to_do { NOTHING } else { MADE }.into();
        (!self.nothing_to_do).then_some(plan)
    }

    fn find(&self, name: &str) -> Result<&Plan, (Errno, String)> {
        self.plans.get(name).ok_or_else(|| (Errno::ENOENT, format!("plan {name} not found")))
    }
}

fn show(mgr: &Manager, _: &Cluster<'_>, a: &CommandRequest) -> Answer {
    let p = mgr.balancer.find(&need(a, "plan")?)?;
    let mut out = format!(
        "# starting osdmap epoch {}\n# starting score {:.6}\n# final score {:.6}\n# mode {}\n",
        p.epoch, p.before, p.after, p.mode
    );

    for (pg, items) in &p.items {
        if items.is_empty() {
            out += &format!("ceph osd rm-pg-upmap-items {pg}\n");
        } else {
            let list: Vec<String> = items.iter().map(|(f, t)| format!("{f} {t}")).collect();
            out += &format!("ceph osd pg-upmap-items {pg} {}\n", list.join(" "));
        }
    }

    for (pg, primary) in &p.primaries {
        out += &match primary {
            Some(osd) => format!("ceph osd pg-upmap-primary {pg} {osd}\n"),
            None => format!("ceph osd rm-pg-upmap-primary {pg}\n"),
        };
    }

    text(out)
}

fn rm(mgr: &mut Manager, _: &Cluster<'_>, _: &mut ManagerEffects, a: &CommandRequest) -> Answer {
    mgr.balancer.plans.remove(&need(a, "plan")?);
    text("")
}

fn reset(mgr: &mut Manager, _: &Cluster<'_>, _: &mut ManagerEffects, _: &CommandRequest) -> Answer {
    mgr.balancer.plans.clear();
    text("")
}

fn execute(mgr: &mut Manager, cluster: &Cluster<'_>, out: &mut ManagerEffects, a: &CommandRequest) -> Answer {
    if active(cluster) {
        return fail(Errno::EINVAL, "Balancer enabled, disable to execute a plan");
    }

    let name = need(a, "plan")?;
    mgr.balancer.find(&name)?.execute(out);
    mgr.balancer.plans.remove(&name);
    done("")
}

fn pool_ls(_: &Manager, cluster: &Cluster<'_>, _: &CommandRequest) -> Answer {
    let names: Vec<&str> = chosen(cluster).into_iter().filter_map(|p| cluster.osdmap.pool_name(p)).collect();
    if names.is_empty() { text("") } else { text(pretty(&json!(names))) }
}

fn pool_change(
    _: &mut Manager,
    cluster: &Cluster<'_>,
    out: &mut ManagerEffects,
    a: &CommandRequest,
) -> Answer {
    let add = a.prefix == "balancer pool add";
    let (named, bad) = pools_arg(cluster, a);
    if !bad.is_empty() && add {
        return fail(Errno::EINVAL, format!("pool(s) [{}] not found", bad.join(", ")));
    }

    let mut ids = chosen(cluster);
    if add {
        ids.extend(named);
    } else {
        ids.retain(|i| !named.contains(i));
    }

    ids.sort_unstable();
    ids.dedup();
    let list: Vec<String> = ids.iter().map(PoolId::to_string).collect();
    out.set_option("mgr/balancer/pool_ids", &list.join(","));
    done("")
}

/// The reason why nothing is moved now, if there is one: PGs that are not well, or much that moves already.
fn wait_for(mgr: &Manager, cluster: &Cluster<'_>) -> Option<String> {
    let pgs = &mgr.pgmap.pgs;
    let all = pgs.len().max(1) as f64;
    let share = |f: &dyn Fn(u64) -> bool| pgs.values().filter(|s| f(s.state)).count() as f64 / all;
    let unknown = share(&|s| s == 0).max(mgr.pgmap.outdated.len() as f64 / all);
    let inactive = share(&|s| s & pg_state::ACTIVE == 0);

    let sum = mgr.pgmap.total();
    let copies = sum.num_object_copies.max(1) as f64;
    let degraded = sum.num_objects_degraded as f64 / copies;
    let misplaced = sum.num_objects_misplaced as f64 / copies;
    let most = cluster.settings.num("target_max_misplaced_ratio");
    if unknown > 0.0 {
        Some(format!("Some PGs ({unknown:.6}) are unknown; try again later"))
    } else if degraded > 0.0 {
        Some(format!("Some objects ({degraded:.6}) are degraded; try again later"))
    } else if inactive > 0.0 {
        Some(format!("Some PGs ({inactive:.6}) are inactive; try again later"))
    } else if misplaced >= most {
        Some(format!("Too many objects ({misplaced:.6} > {most:.6}) are misplaced; try again later"))
    } else {
        None
    }
}

/// Balances by itself where that is on: a few moves at a time, and only while little is misplaced.
pub(crate) fn tick(mgr: &mut Manager, cluster: &Cluster<'_>, out: &mut ManagerEffects) {
    if !active(cluster) || !has_mode(cluster) {
        return;
    }

    let every = Duration::from_secs_f64(number(cluster, "sleep_interval", 60.0).clamp(1.0, 86_400.0));
    if cluster.now.since(mgr.balancer.last_started) < every {
        return;
    }

    if let Some(reason) = wait_for(mgr, cluster) {
        let b = &mut mgr.balancer;
        (b.last_started, b.nothing_to_do, b.result) = (cluster.now, false, reason);
        return;
    }

    if let Some(plan) = mgr.balancer.plan(cluster, &pools(cluster)) {
        plan.execute(out);
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::{World, map};
    use types::osdmap::OsdMap;
    use types::{OsdId, PgId};

    /// Carries out the commands for upmaps, as the monitors do.
    fn carry_out(m: &mut OsdMap, mon_commands: &[serde_json::Value]) {
        let all = std::sync::Arc::make_mut(&mut m.pg_upmap_items);
        for w in mon_commands {
            let pg: PgId = w["pgid"].as_str().unwrap().parse().unwrap();
            if w["prefix"] == "osd rm-pg-upmap-items" {
                assert!(all.remove(&pg).is_some());
                continue;
            }
            assert_eq!(w["prefix"], "osd pg-upmap-items");
            let ids: Vec<OsdId> =
                w["id"].as_array().unwrap().iter().map(|o| OsdId(o.as_i64().unwrap() as i32)).collect();
            all.insert(pg, ids.chunks(2).map(|p| (p[0], p[1])).collect());
        }
    }

    #[test]
    fn a_plan_becomes_a_command_for_each_pg() {
        let mut w = World::of(map(6, 2, 256, "host"));
        w.options.insert("mgr/balancer/upmap_max_deviation".into(), "1".into());
        w.text(r#"{"prefix":"balancer optimize","plan":"x"}"#);
        assert_eq!(w.json(r#"{"prefix":"balancer ls"}"#)[0], "x");

        let shown = w.text(r#"{"prefix":"balancer show","plan":"x"}"#);
        let predicted = w.text(r#"{"prefix":"balancer eval","option":"x"}"#);
        let (answer, out) = w.run(r#"{"prefix":"balancer execute","plan":"x"}"#);
        assert!(answer.is_ok() && !out.mon_commands.is_empty());
        assert_eq!(shown.lines().filter(|l| l.starts_with("ceph osd ")).count(), out.mon_commands.len());
        w.change(|m| carry_out(m, &out.mon_commands));

        let reached = w.text(r#"{"prefix":"balancer eval"}"#);
        let score = |t: &str| t.split(" score ").nth(1).map(str::to_owned);
        assert_eq!(score(&predicted), score(&reached), "the monitors' map is the plan's");
        assert!(w.run(r#"{"prefix":"balancer execute","plan":"x"}"#).0.is_err(), "a plan is used once");
    }

    #[test]
    fn it_moves_pgs_by_itself_only_when_it_is_on_and_all_is_well() {
        let mut w = World::of(map(6, 2, 256, "host"));
        w.options.insert("mgr/balancer/upmap_max_deviation".into(), "1".into());
        w.report();
        assert!(w.tick(100).mon_commands.is_empty(), "it is off");

        w.text(r#"{"prefix":"balancer on"}"#);
        assert_eq!(w.options["mgr/balancer/active"], "true");
        w.report_as(|pg| if pg.seed == 7 { 0 } else { crate::testing::CLEAN }, |_| Default::default());
        assert!(w.tick(100).mon_commands.is_empty(), "a PG is unknown");

        let status = w.json(r#"{"prefix":"balancer status"}"#);
        assert!(status["optimize_result"].as_str().unwrap().contains("are unknown"), "{status}");
        w.report();

        let mon_commands = w.tick(100).mon_commands;
        assert!((1..=10).contains(&mon_commands.len()), "a few at a time: {}", mon_commands.len());
        assert!(w.tick(5).mon_commands.is_empty(), "then it waits");
    }

    #[test]
    fn chosen_pools_are_an_option() {
        let mut w = World::new(3, 8);
        w.text(r#"{"prefix":"balancer pool add","pools":["p"]}"#);
        assert_eq!(w.options["mgr/balancer/pool_ids"], "1");
        assert_eq!(w.json(r#"{"prefix":"balancer pool ls"}"#)[0], "p");
        w.text(r#"{"prefix":"balancer pool rm","pools":["p"]}"#);
        assert_eq!(w.text(r#"{"prefix":"balancer pool ls"}"#), "");
    }
}
