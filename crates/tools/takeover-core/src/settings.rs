//! The commands that make a pool's successor like it. Each function returns only what is still to be done.

use crate::{Finding, PoolKind};
use serde_json::{Value, json};
use types::PgPool;
use types::pool::{PoolOpt, autoscale, flag, opt};

/// Flags that the successor gets at once, with their settings' names.
const FLAGS: [(u64, &str); 4] = [
    (flag::WRITE_FADVISE_DONTNEED, "write_fadvise_dontneed"),
    (flag::NOSCRUB, "noscrub"),
    (flag::NODEEP_SCRUB, "nodeep-scrub"),
    (flag::BULK, "bulk"),
];

/// Flags that would hinder the takeover's own commands.
const PROTECTIONS: [(u64, &str); 3] =
    [(flag::NODELETE, "nodelete"), (flag::NOPGCHANGE, "nopgchange"), (flag::NOSIZECHANGE, "nosizechange")];

/// Options that loligo's OSDs would ignore.
const IGNORED: [i32; 9] = [
    opt::RECOVERY_OP_PRIORITY,
    opt::CSUM_TYPE,
    opt::CSUM_MAX_BLOCK,
    opt::CSUM_MIN_BLOCK,
    opt::FINGERPRINT_ALGORITHM,
    opt::READ_LEASE_INTERVAL,
    opt::DEDUP_TIER,
    opt::DEDUP_CHUNK_ALGORITHM,
    opt::DEDUP_CDC_CHUNK_SIZE,
];

pub fn set(pool: &str, name: &str, value: impl ToString) -> Value {
    json!({"prefix": "osd pool set", "pool": pool, "var": name, "val": value.to_string()})
}

/// The name of an option that the successor gets.
fn carried(key: i32) -> Option<&'static str> {
    opt::NAMES.get(usize::try_from(key).ok()?).copied().filter(|_| !IGNORED.contains(&key))
}

/// Names the settings that the successor does not get.
pub fn left_behind(name: &str, pool: &PgPool) -> Option<Finding> {
    let name_of = |key: &i32| match opt::NAMES.get(*key as usize) {
        Some(name) => (*name).to_owned(),
        None => format!("option number {key}"),
    };
    let mut names: Vec<_> = pool.opts.0.keys().filter(|key| carried(**key).is_none()).map(name_of).collect();
    names.extend(pool.fast_read.then(|| "fast_read".to_owned()));
    names.extend(pool.has_flag(flag::EC_OPTIMIZATIONS).then(|| "allow_ec_optimizations".to_owned()));

    let text = format!("These settings have no effect in loligo, and are not carried: {}.", names.join(", "));
    (!names.is_empty()).then(|| Finding::note(format!("pool {name}"), text))
}

/// Names the settings of a successor that a roll-back does not give to the old pool.
pub fn lost_by_roll_back(name: &str, old: &PgPool, new: &PgPool) -> Option<Finding> {
    // A successor gets its quotas last, so it may have none yet.
    let is_other_quota = |old: u64, new: u64| new != 0 && new != old;
    let fields = [
        ("size", old.size != new.size),
        ("min_size", old.min_size != new.min_size),
        ("pg_num", old.pg_num_target != new.pg_num_target),
        ("max_bytes", is_other_quota(old.quota_max_bytes, new.quota_max_bytes)),
        ("max_objects", is_other_quota(old.quota_max_objects, new.quota_max_objects)),
    ];
    let flags = FLAGS.map(|(bit, setting)| (setting, old.has_flag(bit) != new.has_flag(bit)));
    let options = new.opts.0.iter().filter(|(key, value)| old.opts.0.get(key) != Some(value));

    let differing = fields.into_iter().chain(flags).filter(|(_, differs)| *differs);
    let mut names: Vec<&str> = differing.map(|(setting, _)| setting).collect();
    names.extend(options.filter_map(|(key, _)| carried(*key)));

    let text = format!("These settings return to the values of the old pool: {}.", names.join(", "));
    (!names.is_empty()).then(|| Finding::note(format!("pool {name}"), text))
}

/// Creates the successor. Its autoscaler is off, because Ceph's would judge it by its size while it fills.
pub fn create(name: &str, rule: &str, old: &PgPool) -> Value {
    let mut command = json!({
        "prefix": "osd pool create",
        "pool": name,
        "pg_num": old.pg_num_target,
        "pgp_num": old.pg_num_target,
        "rule": rule,
        "autoscale_mode": "off",
    });

    if old.is_erasure() {
        command["pool_type"] = "erasure".into();
        command["erasure_code_profile"] = old.erasure_code_profile.clone().into();
    } else {
        command["pool_type"] = "replicated".into();
        command["size"] = old.size.into();
    }
    if name.starts_with('.') {
        command["yes_i_really_mean_it"] = true.into();
    }
    command
}

/// Allows overwrites on an erasure coded successor. Ceph's monitors need more than this command for that.
pub fn overwrites(name: &str, old: &PgPool, new: &PgPool) -> Option<Value> {
    let is_missing = old.has_flag(flag::EC_OVERWRITES) && !new.has_flag(flag::EC_OVERWRITES);
    is_missing.then(|| set(name, "allow_ec_overwrites", true))
}

/// Copies all but the [`limits`] and [`overwrites`] to the successor, which is called `name` now.
pub fn copy(name: &str, kind: PoolKind, old: &PgPool, new: &PgPool) -> Vec<Value> {
    let mut commands = Vec::new();

    // The cluster's defaults may have set these.
    let protections = PROTECTIONS.iter().filter(|(bit, _)| new.has_flag(*bit));
    commands.extend(protections.map(|(_, setting)| set(name, setting, false)));

    if new.pg_autoscale_mode != autoscale::OFF {
        commands.push(set(name, "pg_autoscale_mode", "off"));
    }
    if new.size != old.size {
        commands.push(set(name, "size", old.size));
    }
    // A change of the size changes min_size, too.
    if new.min_size != old.min_size || new.size != old.size {
        commands.push(set(name, "min_size", old.min_size));
    }

    let changed = FLAGS.iter().filter(|(bit, _)| old.has_flag(*bit) != new.has_flag(*bit));
    commands.extend(changed.map(|(bit, setting)| set(name, setting, old.has_flag(*bit))));

    for (key, value) in old.opts.0.iter().filter(|(key, value)| new.opts.0.get(key) != Some(value)) {
        // `fs new` gives a metadata pool a minimum that `osd pool set` refuses, and will at the switch.
        let is_above_pg_num = matches!(value, PoolOpt::Int(count) if *count > new.pg_num.into());
        if *key == opt::PG_NUM_MIN && is_above_pg_num && kind == PoolKind::FileSystem {
            continue;
        }

        commands.extend(carried(*key).map(|setting| match value {
            PoolOpt::Str(text) => set(name, setting, text),
            PoolOpt::Int(number) => set(name, setting, number),
            PoolOpt::Double(number) => set(name, setting, number),
        }));
    }

    commands.extend(applications(name, kind, old, new));
    commands
}

fn applications(name: &str, kind: PoolKind, old: &PgPool, new: &PgPool) -> Vec<Value> {
    let mut commands = Vec::new();
    for (application, pairs) in &old.application_metadata {
        // The monitors set this one when a file system takes the pool.
        if kind == PoolKind::FileSystem && application == "cephfs" {
            continue;
        }

        let present = new.application_metadata.get(application);
        if present.is_none() {
            commands.push(json!({
                "prefix": "osd pool application enable",
                "pool": name,
                "app": application,
                "yes_i_really_mean_it": true,
            }));
        }

        let changed =
            pairs.iter().filter(|(key, value)| present.and_then(|own| own.get(*key)) != Some(value));
        commands.extend(changed.map(|(key, value)| {
            let prefix = "osd pool application set";
            json!({"prefix": prefix, "pool": name, "app": application, "key": key, "value": value})
        }));
    }
    commands
}

/// Copies quotas and protections. They come last, because a quota could hold up the copy for ever.
pub fn limits(name: &str, old: &PgPool, new: &PgPool) -> Vec<Value> {
    let quotas = [
        ("max_bytes", old.quota_max_bytes, new.quota_max_bytes),
        ("max_objects", old.quota_max_objects, new.quota_max_objects),
    ];
    // The successor has had the pool's name for a while, so a quota that it has is the operator's.
    let quotas = quotas.into_iter().filter(|(_, old, new)| *old != 0 && *new == 0).map(|(field, old, _)| {
        json!({"prefix": "osd pool set-quota", "pool": name, "field": field, "val": old.to_string()})
    });

    let protections = PROTECTIONS.iter().filter(|(bit, _)| old.has_flag(*bit) && !new.has_flag(*bit));
    quotas.chain(protections.map(|(_, setting)| set(name, setting, true))).collect()
}
