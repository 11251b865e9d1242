//! `mgr dump|stat|services|module|metadata|versions|fail`: the MgrMap, whoever has the manager's role.

use crate::mgr::{self, prometheus};
use crate::run::Run::{self, Across, Read};
use crate::state::{PendingState, View};
use crate::volatile::VolatileState;
use command::print::{addrvec, legacy};
use command::{Answer, CommandRequest, as_json, done, fail, need};
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet};
use types::mgrmap::{MgrMap, ModuleInfo, ModuleOption};
use types::{AddrVec, Errno};

pub(crate) const COMMANDS: &[(&str, Run)] = &[
    ("mgr dump", Read(dump)),
    ("mgr stat", Read(stat)),
    ("mgr services", Read(services)),
    ("mgr module ls", Read(module_ls)),
    ("mgr module enable", Across(module_enable)),
    ("mgr module disable", Across(module_disable)),
    ("mgr metadata", Read(metadata)),
    ("mgr versions", Read(versions)),
    ("mgr count-metadata", Read(count_metadata)),
    ("mgr fail", Across(mgr_fail)),
];

/// Release that these monitors say they are: whose list of modules that are always on counts.
const RELEASE: u32 = 16;

/// Modules of stock's manager whose work is done here while the role is the monitors' own; programs turn them
/// on before they use them.
pub const BUILT_IN_MODULES: [&str; 10] = [
    "balancer",
    "crash",
    "iostat",
    "nfs",
    "pg_autoscaler",
    "progress",
    "rbd_support",
    "snap_schedule",
    "status",
    "volumes",
];

/// Refuses what only an external manager can be told.
fn external_only(mgr: &mgr::Pending<'_>) -> Result<(), (Errno, String)> {
    if mgr.peek_external() {
        return Ok(());
    }
    let text = "the monitors have the manager's role: it has no modules and moves with the leader \
                (`ceph config set mon mon_mgr_builtin false` gives the role to external managers)";
    Err((Errno::EOPNOTSUPP, text.to_owned()))
}

/// The modules that are turned on.
pub(crate) fn enabled_modules(v: &View) -> BTreeSet<String> {
    let built_in = prometheus::url(v).map(|_| prometheus::MODULE.to_owned());
    v.mgr.map.modules.iter().cloned().chain(built_in).collect()
}

/// The URLs of those that listen.
pub(crate) fn service_urls(v: &View) -> BTreeMap<String, String> {
    let built_in = prometheus::url(v).map(|url| (prometheus::MODULE.to_owned(), url));
    v.mgr.map.services.clone().into_iter().chain(built_in).collect()
}

fn option_json(o: &ModuleOption) -> Value {
    const TYPES: [&str; 11] =
        ["uint", "int", "str", "float", "bool", "addr", "addrvec", "uuid", "size", "secs", "millisecs"];
    const LEVELS: [&str; 4] = ["basic", "advanced", "dev", "unknown"];

    let name_of = |list: &[&'static str], n: u8| list.get(usize::from(n)).copied().unwrap_or("unknown");
    json!({
        "name": o.name, "type": name_of(&TYPES, o.kind), "level": name_of(&LEVELS, o.level), "flags": o.flags,
        "default_value": o.default_value, "min": o.min, "max": o.max, "enum_allowed": o.enum_allowed,
        "desc": o.desc, "long_desc": o.long_desc, "tags": o.tags, "see_also": o.see_also,
    })
}

fn module_json(m: &ModuleInfo) -> Value {
    let options: Map<String, Value> =
        m.module_options.iter().map(|(name, o)| (name.clone(), option_json(o))).collect();
    json!({"name": m.name, "can_run": m.can_run, "error_string": m.error_string, "module_options": options})
}

fn dump(v: &View, a: &CommandRequest) -> Answer {
    let m = &v.mgr.map;
    if let Some(e) = a.int("epoch").filter(|e| *e != i64::from(m.epoch.0)) {
        return fail(Errno::ENOENT, format!("there is no map for epoch {e}"));
    }

    let standbys: Vec<Value> = m
        .standbys
        .values()
        .map(|s| {
            let modules: Vec<Value> = s.available_modules.iter().map(module_json).collect();
            json!({"gid": s.gid, "name": s.name, "mgr_features": s.mgr_features, "available_modules": modules})
        })
        .collect();

    let modules: Vec<Value> = m.available_modules.iter().map(module_json).collect();
    let always: Map<String, Value> = m
        .always_on_modules
        .iter()
        .map(|(release, names)| {
            let release = u8::try_from(*release).map_or("unknown", types::osdmap::release::name);
            (release.to_owned(), json!(names))
        })
        .collect();

    let active_addr = match m.active_addrs.0.is_empty() {
        true => "(unrecognized address family 0)/0".to_owned(),
        false => legacy(&m.active_addrs),
    };

    let client = |(name, a): &(String, AddrVec)| json!({"name": name, "addrvec": addrvec(a)["addrvec"]});
    let clients: Vec<Value> = m.clients.iter().map(client).collect();
    let out = json!({
        "epoch": m.epoch.0, "active_gid": m.active_gid, "active_name": m.active_name, "active_addrs": addrvec(&m.active_addrs),
        "active_addr": active_addr, "active_change": m.active_change.to_string(), "active_mgr_features": m.active_mgr_features,
        "available": m.available, "standbys": standbys, "modules": enabled_modules(v), "available_modules": modules,
        "services": service_urls(v), "always_on_modules": always, "last_failure_osd_epoch": m.last_failure_osd_epoch.0,
        "active_clients": clients,
    });
    as_json(a, &out)
}

fn stat(v: &View, a: &CommandRequest) -> Answer {
    let m = &v.mgr.map;
    as_json(
        a,
        &json!({"epoch": m.epoch.0, "available": m.available, "active_name": m.active_name, "num_standby": m.standbys.len()}),
    )
}

fn services(v: &View, a: &CommandRequest) -> Answer {
    as_json(a, &json!(service_urls(v)))
}

/// Modules that cannot be turned off.
fn always_on(external: bool, m: &MgrMap) -> BTreeSet<String> {
    match external {
        true => m.always_on_modules.get(&RELEASE).cloned().unwrap_or_default(),
        false => BUILT_IN_MODULES.map(str::to_owned).into(),
    }
}

fn module_ls(v: &View, a: &CommandRequest) -> Answer {
    let m = &v.mgr.map;
    let always = always_on(v.mgr.external, m);
    let enabled: Vec<String> = enabled_modules(v).difference(&always).cloned().collect();
    let off =
        m.available_modules.iter().filter(|i| !m.modules.contains(&i.name) && !always.contains(&i.name));
    let mut disabled: Vec<Value> = off.map(module_json).collect();
    if !v.mgr.external && prometheus::url(v).is_none() {
        let name = prometheus::MODULE.to_owned();
        disabled.push(module_json(&ModuleInfo { name, can_run: true, ..ModuleInfo::default() }));
    }

    as_json(
        a,
        &json!({"always_on_modules": always, "enabled_modules": enabled, "disabled_modules": disabled}),
    )
}

/// All managers have a module; and what keeps the active one from running it.
fn support(m: &MgrMap, module: &str) -> (bool, Option<String>) {
    let has = |list: &[ModuleInfo]| list.iter().any(|i| i.name == module);
    let all = has(&m.available_modules) && m.standbys.values().all(|s| has(&s.available_modules));
    let active = m.available_modules.iter().find(|i| i.name == module);
    (all, active.filter(|i| !i.can_run).map(|i| i.error_string.clone()))
}

fn module_enable(v: &View, _: &VolatileState, d: &mut PendingState<'_>, a: &CommandRequest) -> Answer {
    let module = need(a, "module")?;
    let mgr = &mut d.mgr;
    if module == prometheus::MODULE && !mgr.peek_external() {
        let is_new = prometheus::enable(v, &mut d.config);
        return done(if is_new { String::new() } else { format!("module '{module}' is already enabled") });
    }

    if always_on(mgr.peek_external(), mgr.peek()).contains(&module) {
        return done(format!("module '{module}' is already enabled (always-on)"));
    }

    external_only(mgr)?;
    let m = mgr.peek();
    let (all, cannot) = support(m, &module);
    let force = a.flag("force");
    if !force && !all {
        let text =
            format!("all mgr daemons do not support module '{module}', pass --force to force enablement");
        return fail(Errno::ENOENT, text);
    }

    if let Some(why) = cannot.filter(|_| !force) {
        let text = format!(
            "module '{module}' reports that it cannot run on the active manager daemon: {why} (pass --force to force enablement)"
        );
        return fail(Errno::ENOENT, text);
    }

    let mut modules = m.modules.clone();
    if !modules.insert(module.clone()) {
        return done(format!("module '{module}' is already enabled"));
    }

    mgr.choose_modules(modules);
    done("")
}

fn module_disable(v: &View, _: &VolatileState, d: &mut PendingState<'_>, a: &CommandRequest) -> Answer {
    let module = need(a, "module")?;
    let mgr = &mut d.mgr;
    if module == prometheus::MODULE && !mgr.peek_external() {
        let is_new = prometheus::disable(v, &mut d.config);
        return done(if is_new { String::new() } else { format!("module '{module}' is already disabled") });
    }
    if always_on(mgr.peek_external(), mgr.peek()).contains(&module) {
        return fail(Errno::EINVAL, format!("module '{module}' cannot be disabled (always-on)"));
    }

    external_only(mgr)?;
    let m = mgr.peek();
    let mut modules = m.modules.clone();
    if !modules.remove(&module) {
        return done(format!("module '{module}' is already disabled"));
    }

    mgr.choose_modules(modules);
    done("")
}

/// Names of the managers that tell something of themselves, each with it.
pub(crate) fn managers(v: &View) -> BTreeMap<String, BTreeMap<String, String>> {
    let m = &v.mgr.map;
    if v.mgr.external {
        let of = |n: String| v.mgr.metadata.get(&n).cloned().map(|t| (n, t));
        return v.mgr.names().into_iter().filter_map(of).collect();
    }
    if m.active_gid == 0 {
        return BTreeMap::new();
    }

    let mut all = v.mon.metadata.get(&m.active_name).cloned().unwrap_or_default();
    let addr = m.active_addrs.legacy_or_front().sock.map(|s| s.ip().to_string()).unwrap_or_default();
    all.insert("addr".into(), addr);
    all.insert("addrs".into(), m.active_addrs.to_string());
    BTreeMap::from([(m.active_name.clone(), all)])
}

fn metadata(v: &View, a: &CommandRequest) -> Answer {
    let all = managers(v);
    let show = |name: &String, m: &BTreeMap<String, String>| {
        let mut out = Map::new();
        out.insert("name".into(), name.clone().into());
        out.extend(m.iter().filter(|(k, _)| *k != "name").map(|(k, x)| (k.clone(), Value::from(x.clone()))));
        Value::Object(out)
    };

    match a.str("who").filter(|w| !w.is_empty()) {
        Some(w) => match all.get(&w) {
            Some(m) => as_json(a, &show(&w, m)),
            None => fail(Errno::ENOENT, format!("mgr.{w} does not exist")),
        },
        None => as_json(a, &all.iter().map(|(n, m)| show(n, m)).collect()),
    }
}

/// How many managers say what of one thing.
pub(crate) fn count(v: &View, what: &str) -> BTreeMap<String, u64> {
    let mut out = BTreeMap::new();
    for m in managers(v).values() {
        *out.entry(m.get(what).cloned().unwrap_or_else(|| "unknown".to_owned())).or_insert(0) += 1;
    }
    out
}

fn versions(v: &View, a: &CommandRequest) -> Answer {
    if !v.mgr.external {
        let out = v.banner().to_owned();
        return as_json(a, &json!({ out: 1 }));
    }
    as_json(a, &json!(count(v, "ceph_version")))
}

fn count_metadata(v: &View, a: &CommandRequest) -> Answer {
    let what = need(a, "property")?;
    as_json(a, &json!(count(v, &what)))
}

fn mgr_fail(v: &View, _: &VolatileState, d: &mut PendingState<'_>, a: &CommandRequest) -> Answer {
    external_only(&d.mgr)?;
    match d.mgr.fail(v, &mut d.osd, a.str("who").filter(|w| !w.is_empty()).as_deref()) {
        Ok(()) => done(""),
        // (As stock: it is no failure that there is nothing to fail.)
        Err(text) => done(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_module_is_supported_where_all_have_it_and_the_active_one_can_run_it() {
        let info = |name: &str, can_run| ModuleInfo {
            name: name.to_owned(),
            can_run,
            error_string: if can_run { String::new() } else { "no cherrypy".to_owned() },
            ..ModuleInfo::default()
        };

        let mut m =
            MgrMap { available_modules: vec![info("a", true), info("b", false)], ..MgrMap::default() };
        assert_eq!(support(&m, "a"), (true, None));
        assert_eq!(support(&m, "b"), (true, Some("no cherrypy".to_owned())));
        assert_eq!(support(&m, "c"), (false, None));
        m.standbys.insert(1, types::mgrmap::StandbyInfo::default());
        assert_eq!(support(&m, "a"), (false, None));
    }
}
