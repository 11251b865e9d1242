//! `osd pool create|delete|rename|ls|snaps|quota|application`, `osd lspools`.

use crate::osd;
use crate::osd::commands::dump::{pool_json, pool_line};
use crate::osd::commands::map::pool_arg;
use crate::osd::commands::pool_erasure;
use crate::osd::commands::pool_pg_num::{check_pgs_per_osd, default_pg_num, require_resizing};
use crate::osd::commands::pool_redundancy::{Redundancy, check_rule};
use crate::osd::commands::pool_set::autoscale_mode;
use crate::run::Run::{self, Across, Osd, Read, Report};
use crate::state::{PendingState, View};
use crate::volatile::VolatileState;
use command::print::{byte_u, si_u};
use command::{Answer, CommandRequest, as_json, done, fail, need, render, text_outs};
use crush::CrushMap;
use serde_json::{Value, json};
use std::sync::Arc;
use types::pool::{PgPool, PoolOpt, PoolSnapInfo, PoolType, autoscale, flag};
use types::{Errno, PoolId, SnapId};

pub(crate) const COMMANDS: &[(&str, Run)] = &[
    ("df", Report(df)),
    ("osd pool create", Osd(create)),
    ("osd pool delete", Across(delete)),
    ("osd pool rm", Across(delete)),
    ("osd pool rename", Osd(rename)),
    ("osd pool ls", Read(ls)),
    ("osd lspools", Read(lspools)),
    ("osd pool mksnap", Across(mksnap)),
    ("osd pool rmsnap", Osd(rmsnap)),
    ("osd pool get-quota", Report(get_quota)),
    ("osd pool set-quota", Osd(set_quota)),
    ("osd pool application enable", Osd(app_enable)),
    ("osd pool application disable", Osd(app_disable)),
    ("osd pool application set", Osd(app_set)),
    ("osd pool application rm", Osd(app_rm)),
    ("osd pool application get", Read(app_get)),
    ("osd pool get", Read(crate::osd::commands::pool_get::get)),
    ("osd pool set", Across(crate::osd::commands::pool_set::set)),
];

/// The flags that the configuration gives to new pools.
fn default_flags(v: &View) -> u64 {
    let options = [
        ("osd_pool_default_flag_nodelete", flag::NODELETE),
        ("osd_pool_default_flag_nopgchange", flag::NOPGCHANGE),
        ("osd_pool_default_flag_nosizechange", flag::NOSIZECHANGE),
        ("osd_pool_default_flag_bulk", flag::BULK),
    ];
    let enabled = options.into_iter().filter(|(option, _)| v.cfg.settings.flag(option));
    let flags = enabled.fold(0, |flags, (_, bit)| flags | bit);

    if v.can_resize() { flags } else { flags & !flag::BULK }
}

/// Prepares a pool; its id.
pub(crate) fn prepare_new_pool(
    v: &View,
    osd: &mut osd::Pending<'_>,
    name: &str,
    pg_num: u32,
    rule: u8,
    redundancy: Redundancy,
) -> PoolId {
    let now = v.now;
    let epoch = v.osd.map.epoch.next();
    let mode = autoscale_mode(v, &v.cfg.settings.text("osd_pool_default_pg_autoscale_mode"));
    let m = osd.next();
    m.pool_max += 1;

    let id = PoolId(m.pool_max.into());
    let mut p = PgPool {
        kind: redundancy.kind(),
        size: redundancy.size(),
        min_size: redundancy.min_size(v),
        crush_rule: rule,
        object_hash: 2,
        pg_num,
        pgp_num: pg_num,
        pg_num_pending: pg_num,
        pg_num_target: pg_num,
        pgp_num_target: pg_num,
        last_change: epoch,
        flags: flag::HASHPSPOOL | flag::CREATING | default_flags(v),
        create_time: now,
        pg_autoscale_mode: mode.unwrap_or(autoscale::OFF),
        ..PgPool::default()
    };

    if let Redundancy::Erasure { profile, stripe_width, .. } = redundancy {
        (p.erasure_code_profile, p.stripe_width) = (profile, stripe_width);
    }

    Arc::make_mut(&mut m.pools).insert(id, Arc::new(p));
    Arc::make_mut(&mut m.pool_names).insert(id, name.to_owned());
    osd.create_pgs(id, pg_num);
    id
}

fn create(v: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let name = need(a, "pool")?;
    if let Some(p) = osd.peek().pool_by_name(&name).and_then(|id| osd.peek().pool(id)) {
        if let Some(kind) = a.str("pool_type").filter(|k| (k == "erasure") != p.is_erasure()) {
            return fail(Errno::EINVAL, format!("pool '{name}' cannot change to type {kind}"));
        }
        return text_outs("", format!("pool '{name}' already exists"));
    }

    if name.is_empty() {
        return fail(Errno::EINVAL, "(22) Invalid argument");
    }
    if name.chars().any(char::is_control) {
        return fail(Errno::EINVAL, format!("pool name '{name}' is not valid"));
    }

    let kind = a.str("pool_type").unwrap_or_else(|| v.cfg.settings.text("osd_pool_default_type"));
    let redundancy = match kind.as_str() {
        "replicated" | "" => replicas(v, a)?,
        "erasure" => pool_erasure::redundancy(v, osd.peek(), a)?,
        _ => return fail(Errno::EINVAL, format!("unknown pool type '{kind}'")),
    };

    let pg_num = match a.int("pg_num").unwrap_or(0) {
        0 => default_pg_num(v, osd, redundancy.size()).into(),
        n => n,
    };

    let max = v.cfg.settings.num("mon_max_pool_pg_num") as i64;
    if !(1..=max.max(1)).contains(&pg_num) {
        return fail(
            Errno::ERANGE,
            format!(
                "'pg_num' must be greater than 0 and less than or equal to {max} (you may adjust 'mon max pool pg num' for higher values)"
            ),
        );
    }

    if let Some(pgp) = a.int("pgp_num")
        && pgp > pg_num
    {
        return fail(
            Errno::ERANGE,
            format!(
                "'pgp_num' must be greater than 0 and lower or equal than 'pg_num', which in this case is {pg_num}"
            ),
        );
    }

    // `osd pool create NAME replicated RULE` has its rule in the place of a profile.
    let misplaced = || a.str("erasure_code_profile").filter(|_| redundancy.kind() == PoolType::Replicated);
    let rule_id = |name: String| {
        let id = osd.peek().crush.rule_id(&name);
        id.ok_or_else(|| (Errno::ENOENT, format!("specified rule {name} doesn't exist")))
    };
    let named_rule = a.str("rule").or_else(misplaced).filter(|r| !r.is_empty()).map(rule_id).transpose()?;
    check_pgs_per_osd(v, osd, None, pg_num as u32, redundancy.size())?;

    let mode = a.str("autoscale_mode").map(|name| autoscale_mode(v, &name)).transpose()?;
    if a.flag("bulk") {
        require_resizing(v, "the flag bulk")?;
    }

    let rule = match (named_rule, &redundancy) {
        (Some(rule), _) => rule,
        (None, Redundancy::Replicated(_)) => default_rule(v, &osd.peek().crush)?,
        (None, Redundancy::Erasure { profile, .. }) => pool_erasure::implicit_rule(osd, &name, profile)?,
    };
    check_rule(osd.peek(), rule, redundancy.kind(), redundancy.size())?;

    let id = prepare_new_pool(v, osd, &name, pg_num as u32, rule as u8, redundancy);
    if let Some(p) = osd.pool_mut(id) {
        p.pg_autoscale_mode = mode.unwrap_or(p.pg_autoscale_mode);
        if a.flag("bulk") {
            p.flags |= flag::BULK;
        }
        if let Some(pgp_num) = a.int("pgp_num").filter(|n| *n > 0 && v.can_resize()) {
            (p.pgp_num, p.pgp_num_target) = (pgp_num as u32, pgp_num as u32);
        }
    }

    for (key, value) in [
        ("pg_num_min", a.int("pg_num_min").filter(|n| *n > 0).map(PoolOpt::Int)),
        ("pg_num_max", a.int("pg_num_max").filter(|n| *n > 0).map(PoolOpt::Int)),
        ("target_size_bytes", a.int("target_size_bytes").filter(|n| *n > 0).map(PoolOpt::Int)),
        ("target_size_ratio", a.float("target_size_ratio").filter(|n| *n > 0.0).map(PoolOpt::Double)),
    ] {
        if let (Some(v), Some(at), Some(p)) =
            (value, crate::osd::commands::pool_get::opt_of(key), osd.pool_mut(id))
        {
            p.opts.0.insert(at, v);
        }
    }

    done(format!(
        "pool '{name}' created{}",
        pool_erasure::placement_warning(osd.peek(), id).unwrap_or_default()
    ))
}

fn replicas(v: &View, a: &CommandRequest) -> Result<Redundancy, (Errno, String)> {
    let default_size = v.cfg.settings.num("osd_pool_default_size") as i64;
    if a.int("size").is_some_and(|size| size > 10) {
        return Err((Errno::EINVAL, "pool size must be between 1 and 10".to_owned()));
    }

    let size = a.int("size").filter(|s| *s > 0).unwrap_or(default_size).clamp(1, 10) as u8;
    // A default of 1 is the operator's own choice.
    if size == 1 && default_size != 1 && !v.cfg.settings.flag("mon_allow_pool_size_one") {
        return Err((Errno::EPERM, "configuring pool size as 1 is disabled by default.".to_owned()));
    }

    Ok(Redundancy::Replicated(size))
}

/// The rule of a replicated pool that names none.
pub(crate) fn default_rule(v: &View, c: &CrushMap) -> Result<i32, (Errno, String)> {
    let configured = v.cfg.settings.num("osd_pool_default_crush_rule") as i32;
    let first = || (0..c.rules.len() as i32).find(|i| c.rule(*i).is_some_and(|r| r.kind == 1));
    let none = "No suitable CRUSH rule exists, check 'osd pool default crush *' config options";
    let rule = Some(configured).filter(|id| *id >= 0 && c.rule(*id).is_some()).or_else(first);
    rule.ok_or_else(|| (Errno::ENOENT, none.to_owned()))
}

/// Why a pool may not be removed.
pub(crate) fn deletable(v: &View, osd: &osd::Pending<'_>, id: PoolId) -> Result<(), String> {
    if !v.cfg.settings.flag("mon_allow_pool_delete") {
        return Err("pool deletion is disabled; you must first set the mon_allow_pool_delete config option to true before you can destroy a pool".into());
    }
    if osd.peek().pool(id).is_some_and(|p| p.has_flag(flag::NODELETE)) {
        return Err("pool deletion is disabled; you must unset nodelete flag for the pool first".into());
    }

    Ok(())
}

/// With `mon_fake_pool_delete`, renames the pool in place of its removal. False without that option.
pub(crate) fn fake_removal(v: &View, osd: &mut osd::Pending<'_>, id: PoolId) -> bool {
    if !v.cfg.settings.flag("mon_fake_pool_delete") {
        return false;
    }

    if let Some(name) = Arc::make_mut(&mut osd.next().pool_names).get_mut(&id) {
        *name = format!("{name}.{}.DELETED", id.0);
    }
    true
}

/// Prepares a pool's removal.
pub(crate) fn prepare_remove_pool(osd: &mut osd::Pending<'_>, id: PoolId) {
    let m = osd.next();
    Arc::make_mut(&mut m.pools).remove(&id);
    Arc::make_mut(&mut m.pool_names).remove(&id);

    let upmaps: Vec<_> = m.pg_upmap_items.keys().filter(|p| p.pool == id).copied().collect();
    if !upmaps.is_empty() {
        upmaps.iter().for_each(|p| drop(Arc::make_mut(&mut m.pg_upmap_items).remove(p)));
    }
}

fn delete(v: &View, _: &VolatileState, d: &mut PendingState<'_>, a: &CommandRequest) -> Answer {
    let name = need(a, "pool")?;
    let Some(id) = d.osd.peek().pool_by_name(&name) else {
        return text_outs("", format!("pool '{name}' does not exist"));
    };

    let is_not_faking = a.flag("yes_i_really_really_mean_it_not_faking");
    let sure = a.flag("yes_i_really_really_mean_it") || is_not_faking;
    if a.str("pool2").as_deref() != Some(&name) || !sure {
        return fail(
            Errno::EPERM,
            format!(
                "WARNING: this will *PERMANENTLY DESTROY* all data stored in pool {name}.  If you are *ABSOLUTELY CERTAIN* that is what you want, \
                 pass the pool name *twice*, followed by --yes-i-really-really-mean-it."
            ),
        );
    }

    if d.mds.peek().pool_in_use(id.0) {
        return fail(Errno::EBUSY, format!("pool '{name}' is in use by CephFS"));
    }
    if let Err(t) = crate::osd::commands::tier::in_use(&d.osd, id, &name) {
        return fail(Errno::EBUSY, t);
    }
    if let Err(t) = deletable(v, &d.osd, id) {
        return fail(Errno::EPERM, t);
    }

    if !is_not_faking && fake_removal(v, &mut d.osd, id) {
        return done(format!("pool '{name}' is only renamed, since mon_fake_pool_delete is set"));
    }

    prepare_remove_pool(&mut d.osd, id);
    d.keys.remove(&mgr_core::autoscaler::unconfirmed_key(id));
    done(format!("pool '{name}' removed"))
}

fn rename(_: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let s = need(a, "srcpool")?;
    let d = need(a, "destpool")?;
    let m = osd.peek();
    match (m.pool_by_name(&s), m.pool_by_name(&d)) {
        (None, Some(_)) => {
            text_outs("", format!("pool '{s}' does not exist; pool '{d}' does -- assuming successful rename"))
        }
        (None, None) => fail(Errno::ENOENT, format!("unrecognized pool '{s}'")),
        (Some(_), Some(_)) => fail(Errno::EEXIST, format!("pool '{d}' already exists")),
        (Some(id), None) => {
            Arc::make_mut(&mut osd.next().pool_names).insert(id, d.clone());
            done(format!("pool '{s}' renamed to '{d}'"))
        }
    }
}

fn ls(v: &View, a: &CommandRequest) -> Answer {
    let m = &v.osd.map;
    let name = |id| m.pool_name(id).unwrap_or("");
    if a.text("detail") == "detail" {
        let out: Vec<Value> = m.pools.iter().map(|(id, p)| pool_json(*id, name(*id), p, "pool_id")).collect();
        return render(a, &Value::Array(out), || {
            m.pools.iter().map(|(id, p)| pool_line(*id, name(*id), p)).collect::<String>() + "\n"
        });
    }

    let names: Vec<&str> = m.pools.keys().map(|id| name(*id)).collect();
    render(a, &json!(names), || names.iter().map(|n| format!("{n}\n")).collect())
}

fn lspools(v: &View, a: &CommandRequest) -> Answer {
    let m = &v.osd.map;
    let out: Vec<Value> =
        m.pool_names.iter().map(|(id, n)| json!({"poolnum": id.0, "poolname": n})).collect();
    render(a, &Value::Array(out), || m.pool_names.iter().map(|(id, n)| format!("{id} {n}\n")).collect())
}

fn mksnap(v: &View, _: &VolatileState, d: &mut PendingState<'_>, a: &CommandRequest) -> Answer {
    let osd = &mut d.osd;
    let (id, pool) = pool_arg(osd, a)?;
    let snap = need(a, "snap")?;
    let p = osd.peek().pool(id).cloned().unwrap_or_default();
    if p.is_unmanaged_snaps_mode() {
        return fail(Errno::EINVAL, format!("pool {pool} is in unmanaged snaps mode"));
    }
    if p.snaps.values().any(|s| s.name == snap) {
        return text_outs("", format!("pool {pool} snap {snap} already exists"));
    }

    // Its removal would trim the clones of the file system's snapshot with the same id.
    if d.mds.peek().pool_in_use(id.0) {
        return fail(
            Errno::EOPNOTSUPP,
            format!("pool {pool} belongs to a file system: it takes no pool snapshots"),
        );
    }

    prepare_mksnap(v, osd, id, &snap);
    done(format!("created pool {pool} snap {snap}"))
}

/// Prepares a pool snapshot.
pub(crate) fn prepare_mksnap(v: &View, osd: &mut osd::Pending<'_>, id: PoolId, name: &str) {
    let now = v.now;
    let epoch = v.osd.map.epoch.next();
    if let Some(p) = osd.pool_mut(id) {
        p.flags |= flag::POOL_SNAPS;
        p.snap_seq = SnapId(p.snap_seq.0 + 1);
        p.snap_epoch = epoch;
        p.snaps.insert(p.snap_seq, PoolSnapInfo { snap: p.snap_seq, stamp: now, name: name.to_owned() });
    }
}

/// Prepares the removal of a pool snapshot.
pub(crate) fn prepare_rmsnap(v: &View, osd: &mut osd::Pending<'_>, id: PoolId, snap: SnapId) {
    let epoch = v.osd.map.epoch.next();
    if let Some(p) = osd.pool_mut(id) {
        p.snaps.remove(&snap);
        p.snap_seq = SnapId(p.snap_seq.0 + 1);
        p.snap_epoch = epoch;
    }

    Arc::make_mut(&mut osd.next().new_removed_snaps).entry(id).or_default().insert(snap.0);
    osd.note_unused_snap_id(id);
}

fn rmsnap(v: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let (id, pool) = pool_arg(osd, a)?;
    let snap = need(a, "snap")?;
    let p = osd.peek().pool(id).cloned().unwrap_or_default();
    if p.is_unmanaged_snaps_mode() {
        return fail(Errno::EINVAL, format!("pool {pool} is in unmanaged snaps mode"));
    }

    let Some(s) = p.snaps.values().find(|s| s.name == snap).map(|s| s.snap) else {
        return text_outs("", format!("pool {pool} snap {snap} does not exist"));
    };
    prepare_rmsnap(v, osd, id, s);
    done(format!("removed pool {pool} snap {snap}"))
}

fn df(v: &View, volatile: &VolatileState, a: &CommandRequest) -> Answer {
    mgr_core::space::df(&volatile.manager.pgmap, &v.osd.map, a)
}

fn get_quota(v: &View, volatile: &VolatileState, a: &CommandRequest) -> Answer {
    let n = need(a, "pool")?;
    let Some(id) = v.osd.map.pool_by_name(&n) else {
        return fail(Errno::ENOENT, format!("unrecognized pool '{n}'"));
    };

    let p = v.osd.map.pool(id).cloned().unwrap_or_default();
    let s = volatile.manager.pgmap.pool_sum(id);
    let out = json!({
        "pool_name": n, "pool_id": id.0, "quota_max_objects": p.quota_max_objects, "current_num_objects": s.num_objects,
        "quota_max_bytes": p.quota_max_bytes, "current_num_bytes": s.num_bytes,
    });
    render(a, &out, || {
        let objects = match p.quota_max_objects {
            0 => "N/A".to_owned(),
            q => format!("{} objects  (current num objects: {} objects)", si_u(q), s.num_objects),
        };
        let bytes = match p.quota_max_bytes {
            0 => "N/A".to_owned(),
            q => format!("{}  (current num bytes: {} bytes)", byte_u(q), s.num_bytes),
        };
        format!("quotas for pool '{n}':\n  max objects: {objects}\n  max bytes  : {bytes}\n")
    })
}

fn set_quota(_: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let (id, pool) = pool_arg(osd, a)?;
    let field = need(a, "field")?;
    let val = a.text("val");
    let n = match crate::options::parse_si(&val, field == "max_bytes") {
        Ok(n) => n,
        Err(e) => {
            let e = e.strip_prefix("error parsing value: ").unwrap_or(&e).to_owned();
            return fail(Errno::EINVAL, format!("error parsing value '{val}': {e}"));
        }
    };

    let Some(p) = osd.pool_mut(id) else { return fail(Errno::ENOENT, "") };
    match field.as_str() {
        "max_objects" => p.quota_max_objects = n,
        "max_bytes" => p.quota_max_bytes = n,
        _ => {
            let text = format!("unrecognized field '{field}'; should be 'max_bytes' or 'max_objects'");
            return fail(Errno::EINVAL, text);
        }
    }

    done(format!("set-quota {field} = {n} for pool {pool}"))
}

/// Longest application name, key or value (`MAX_POOL_APPLICATION_LENGTH`).
const APP_MAX: usize = 128;
/// Applications on one pool, and keys of one application.
const APPS_MAX: usize = 4;
const KEYS_MAX: usize = 64;

fn app_enable(_: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let (id, pool) = pool_arg(osd, a)?;
    let app = need(a, "app")?;
    let sure = a.flag("yes_i_really_mean_it") || a.flag("force");
    let p = osd.peek().pool(id).cloned().unwrap_or_default();
    if app.is_empty() {
        return fail(Errno::EINVAL, "application name must be provided");
    }

    if p.is_tier() {
        return fail(Errno::EINVAL, "application must be enabled on base tier");
    }

    if !p.application_metadata.contains_key(&app) {
        if !p.application_metadata.is_empty() && !sure {
            let t = format!(
                "Are you SURE? Pool '{pool}' already has an enabled application; pass --yes-i-really-mean-it to proceed anyway"
            );
            return fail(Errno::EPERM, t);
        }

        if p.application_metadata.len() >= APPS_MAX {
            return fail(
                Errno::EINVAL,
                format!("too many enabled applications on pool '{pool}'; max {APPS_MAX}"),
            );
        }
        if app.len() > APP_MAX {
            return fail(Errno::EINVAL, format!("application name '{app}' too long; max length {APP_MAX}"));
        }

        if let Some(p) = osd.pool_mut(id) {
            p.application_metadata.insert(app.clone(), Default::default());
        }
    }

    done(format!("enabled application '{app}' on pool '{pool}'"))
}

fn enabled(osd: &osd::Pending<'_>, id: PoolId, app: &str) -> bool {
    osd.peek().pool(id).is_some_and(|p| p.application_metadata.contains_key(app))
}

fn app_disable(_: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let (id, pool) = pool_arg(osd, a)?;
    let app = need(a, "app")?;
    if !(a.flag("yes_i_really_mean_it") || a.flag("force")) {
        return fail(
            Errno::EPERM,
            "Are you SURE? Disabling an application within a pool might result in loss of application functionality; pass \
             --yes-i-really-mean-it to proceed anyway",
        );
    }

    if !enabled(osd, id, &app) {
        return text_outs("", format!("application '{app}' is not enabled on pool '{pool}'"));
    }

    if let Some(p) = osd.pool_mut(id) {
        p.application_metadata.remove(&app);
    }

    done(format!("disable application '{app}' on pool '{pool}'"))
}

fn app_set(_: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let (id, pool) = pool_arg(osd, a)?;
    let app = need(a, "app")?;
    let key = need(a, "key")?;
    let value = a.text("value");
    if !enabled(osd, id, &app) {
        return fail(Errno::ENOENT, format!("application '{app}' is not enabled on pool '{pool}'"));
    }

    if key.is_empty() || key.len() > APP_MAX || value.len() > APP_MAX {
        return fail(Errno::EINVAL, format!("key or value is too long; max length {APP_MAX}"));
    }

    let keys = osd.peek().pool(id).and_then(|p| p.application_metadata.get(&app)).map_or(0, |m| m.len());
    if keys >= KEYS_MAX {
        return fail(
            Errno::EINVAL,
            format!("too many keys set for application '{app}' on pool '{pool}'; max {KEYS_MAX}"),
        );
    }

    if let Some(m) = osd.pool_mut(id).and_then(|p| p.application_metadata.get_mut(&app)) {
        m.insert(key.clone(), value.clone());
    }

    done(format!("set application '{app}' key '{key}' to '{value}' on pool '{pool}'"))
}

fn app_rm(_: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let (id, pool) = pool_arg(osd, a)?;
    let app = need(a, "app")?;
    let key = need(a, "key")?;
    if !enabled(osd, id, &app) {
        return fail(Errno::ENOENT, format!("application '{app}' is not enabled on pool '{pool}'"));
    }

    let apps = osd.peek().pool(id).map(|p| &p.application_metadata);
    if apps.and_then(|m| m.get(&app)).is_none_or(|m| !m.contains_key(&key)) {
        let text = format!("application '{app}' on pool '{pool}' does not have key '{key}'");
        return text_outs("", text);
    }

    if let Some(m) = osd.pool_mut(id).and_then(|p| p.application_metadata.get_mut(&app)) {
        m.remove(&key);
    }

    done(format!("removed application '{app}' key '{key}' on pool '{pool}'"))
}

fn app_get(v: &View, a: &CommandRequest) -> Answer {
    let m = &v.osd.map;
    let Some(n) = a.str("pool") else {
        let all: serde_json::Map<String, Value> = m
            .pools
            .iter()
            .map(|(id, p)| (m.pool_name(*id).unwrap_or("").to_owned(), json!(p.application_metadata)))
            .collect();
        return as_json(a, &Value::Object(all));
    };
    let Some(p) = m.pool_by_name(&n).and_then(|id| m.pool(id)) else {
        return fail(Errno::ENOENT, format!("unrecognized pool '{n}'"));
    };

    let Some(app) = a.str("app") else { return as_json(a, &json!(p.application_metadata)) };
    let Some(keys) = p.application_metadata.get(&app) else {
        return fail(Errno::ENOENT, format!("pool '{n}' has no application '{app}'"));
    };

    match a.str("key") {
        None => as_json(a, &json!(keys)),
        Some(k) => match keys.get(&k) {
            // (In every format.)
            Some(v) => command::text(format!("{v}\n")),
            None => fail(Errno::ENOENT, format!("application '{app}' on pool '{n}' does not have key '{k}'")),
        },
    }
}
