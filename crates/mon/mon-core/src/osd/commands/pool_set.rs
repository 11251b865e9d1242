//! `osd pool set`.

use crate::osd::commands::map::pool_arg;
use crate::osd::commands::pool_erasure::placement_warning;
use crate::osd::commands::pool_get::{flag_of, opt_of};
use crate::osd::commands::pool_pg_num::{self, require_resizing};
use crate::osd::commands::pool_redundancy::check_rule;
use crate::state::{PendingState, View};
use crate::volatile::VolatileState;
use command::{Answer, CommandRequest, done, fail, need};
use levels::StorageLevel;
use mgr_core::autoscaler::unconfirmed_key;
use mgr_core::shards;
use types::Errno;
use types::pool::{PoolOpt, autoscale, flag};

/// Options that are text, and those that are floats; the others are integers.
const TEXT_OPTS: [&str; 5] = [
    "compression_mode",
    "compression_algorithm",
    "fingerprint_algorithm",
    "dedup_tier",
    "dedup_chunk_algorithm",
];
const FLOAT_OPTS: [&str; 7] = [
    "scrub_min_interval",
    "scrub_max_interval",
    "deep_scrub_interval",
    "compression_required_ratio",
    "target_size_ratio",
    "pg_autoscale_bias",
    "read_lease_interval",
];

/// Why loligo's OSDs ignore a setting. It is stored all the same, for stock's OSDs under these monitors.
fn why_ignored(var: &str) -> Option<&'static str> {
    match var {
        _ if var.starts_with("csum_") => Some("they always check data with CRC-32C"),
        _ if var.starts_with("dedup_") => Some("they do not deduplicate"),
        "fingerprint_algorithm" => Some("they do not deduplicate"),
        "recovery_op_priority" => Some("they pace recovery by their clients' load"),
        "write_fadvise_dontneed" => Some("they take no hints about caching"),
        _ => None,
    }
}

/// Kinds of checksums, by their numbers from 1 on: the map has the number, which OSDs read.
const CHECKSUMS: [&str; 6] = ["none", "xxhash32", "xxhash64", "crc32c", "crc32c_16", "crc32c_8"];

/// Name of a kind of checksum.
pub(crate) fn checksum_name(n: i64) -> &'static str {
    let at = n.checked_sub(1).and_then(|n| usize::try_from(n).ok());
    at.and_then(|i| CHECKSUMS.get(i).copied()).unwrap_or("???")
}

/// What an option that is text may be.
fn check_text(var: &str, val: &str) -> Result<(), (Errno, String)> {
    let (known, what): (&[&str], _) = match var {
        "compression_mode" => (&["none", "passive", "aggressive", "force"], "compression mode"),
        "compression_algorithm" => {
            (&["none", "snappy", "zlib", "zstd", "lz4", "random"], "compression_algorithm")
        }
        _ => return Ok(()),
    };

    match val == "unset" || known.contains(&val) {
        true => Ok(()),
        false => Err((Errno::EINVAL, format!("unrecognized {what} '{val}'"))),
    }
}

/// A mode of the autoscaler by its name, if the format level allows it.
pub(super) fn autoscale_mode(v: &View, name: &str) -> Result<u8, (Errno, String)> {
    let mode = match name {
        "off" => return Ok(autoscale::OFF),
        "warn" => autoscale::WARN,
        "on" => autoscale::ON,
        _ => return Err((Errno::EINVAL, format!("specified invalid mode {name}"))),
    };
    require_resizing(v, "the autoscaler").map(|()| mode)
}

fn int(val: &str) -> Result<i64, (Errno, String)> {
    val.trim().parse().map_err(|_| {
        (
            Errno::EINVAL,
            format!("error parsing integer value '{val}': Expected option value to be integer, got '{val}'"),
        )
    })
}

fn switch(val: &str) -> Result<bool, (Errno, String)> {
    match val {
        "true" | "1" => Ok(true),
        "false" | "0" => Ok(false),
        _ => Err((Errno::EINVAL, "expecting value 'true', 'false', '0', or '1'".to_owned())),
    }
}

pub(crate) fn set(v: &View, _: &VolatileState, d: &mut PendingState<'_>, a: &CommandRequest) -> Answer {
    let PendingState { osd, keys, .. } = d;
    let (id, _) = pool_arg(osd, a)?;
    let var = need(a, "var")?;
    let val = a.text("val");
    let have = osd.peek().pool(id).cloned().unwrap_or_default();
    let ok = |value: &str| match why_ignored(&var) {
        Some(why) => format!("set pool {id} {var} to {value}, but loligo's OSDs ignore it: {why}"),
        None if var.starts_with("compression_") && v.mon.level < StorageLevel::V4 => {
            format!("set pool {id} {var} to {value}, which takes effect when the upgrade is finalized")
        }
        None => format!("set pool {id} {var} to {value}"),
    };

    if let Some(f) = flag_of(&var).or((var == "eio").then_some(flag::EIO)) {
        let on = switch(&val)?;
        if f == flag::HASHPSPOOL && !a.flag("yes_i_really_mean_it") && on != have.has_flag(f) {
            return fail(
                Errno::EPERM,
                "are you SURE?  this will remap all placement groups in this pool, this triggers large data movement, pass \
                 --yes-i-really-mean-it if you really do.",
            );
        }

        if f == flag::BULK && on {
            require_resizing(v, "the flag bulk")?;
        }

        if let Some(p) = osd.pool_mut(id) {
            if on { p.flags |= f } else { p.flags &= !f }
        }
        return done(ok(&val));
    }

    match var.as_str() {
        "size" => {
            let n = int(&val)?;
            if have.has_flag(flag::NOSIZECHANGE) {
                return fail(
                    Errno::EPERM,
                    "pool size change is disabled; you must unset nosizechange flag for the pool first",
                );
            }

            if have.is_erasure() {
                return fail(Errno::EOPNOTSUPP, "can not change the size of an erasure-coded pool");
            }
            if !(1..=10).contains(&n) {
                return fail(Errno::EINVAL, "pool size must be between 1 and 10");
            }

            if n == 1 {
                if !v.cfg.settings.flag("mon_allow_pool_size_one") {
                    return fail(Errno::EPERM, "configuring pool size as 1 is disabled by default.");
                }

                if !a.flag("yes_i_really_mean_it") {
                    return fail(
                        Errno::EPERM,
                        "WARNING: setting pool size 1 could lead to data loss without recovery. If you are *ABSOLUTELY CERTAIN* that is what you \
                         want, pass the flag --yes-i-really-mean-it.",
                    );
                }
            }

            if n as u8 != have.size {
                check_rule(osd.peek(), have.crush_rule.into(), have.kind, n as u8)?;
            }

            if n as u8 > have.size {
                pool_pg_num::check_pgs_per_osd(v, osd, Some(id), have.pg_num_target, n as u8)?;
            }

            if let Some(p) = osd.pool_mut(id) {
                p.size = n as u8;
                p.min_size = if p.min_size > p.size { p.size } else { p.min_size };
                if n >= 2 && n as u8 > have.size {
                    p.min_size = p.size - p.size / 2;
                }
            }
        }
        "min_size" => {
            let n = int(&val)?;
            if have.has_flag(flag::NOSIZECHANGE) {
                return fail(
                    Errno::EPERM,
                    "pool min size change is disabled; you must unset nosizechange flag for the pool first",
                );
            }

            let least = shards::data_shards(osd.peek(), &have);
            if n < least.into() || n > have.size.into() {
                return fail(
                    Errno::EINVAL,
                    format!("pool min_size must be between {least} and size, which is set to {}", have.size),
                );
            }

            if let Some(p) = osd.pool_mut(id) {
                p.min_size = n as u8;
            }
        }
        "pg_num" | "pgp_num" | "pg_num_actual" | "pgp_num_actual" => {
            let n = int(&val)?;
            pool_pg_num::set(v, osd, id, &have, &var, n)?;
            // Stock says nothing when one of these two has the value already.
            let had = [("pg_num", have.pg_num_target), ("pg_num_actual", have.pg_num)];
            if had.iter().any(|(name, value)| *name == var && i64::from(*value) == n) {
                return done("");
            }
        }
        "crush_rule" => {
            let c = &osd.peek().crush;
            let Some(r) = c.rule_id(&val).or_else(|| val.parse().ok().filter(|i| c.rule(*i).is_some()))
            else {
                return fail(Errno::ENOENT, format!("crush rule {val} does not exist"));
            };

            check_rule(osd.peek(), r, have.kind, have.size)?;
            if let Some(p) = osd.pool_mut(id) {
                p.crush_rule = r as u8;
            }
            return done(ok(&val) + &placement_warning(osd.peek(), id).unwrap_or_default());
        }
        "pg_autoscale_mode" => {
            let m = autoscale_mode(v, &val)?;
            keys.remove(&unconfirmed_key(id));
            if let Some(p) = osd.pool_mut(id) {
                p.pg_autoscale_mode = m;
            }
        }
        "fast_read" if !have.is_erasure() => {
            return fail(Errno::EINVAL, "fast read is not supported in replication pool");
        }
        "fast_read" => {
            if switch(&val)? {
                let text = "fast_read is not supported: a read asks only the shards that it needs";
                return fail(Errno::EOPNOTSUPP, text);
            }
            // A pool that was adopted from stock's monitors may have it.
            if let Some(p) = osd.pool_mut(id) {
                p.fast_read = false;
            }
        }
        "allow_ec_overwrites" if !have.is_erasure() => {
            let text = "ec overwrites can only be enabled for an erasure coded pool";
            return fail(Errno::EINVAL, text);
        }
        "allow_ec_overwrites" => {
            if !switch(&val)? {
                return fail(Errno::EINVAL, "ec overwrites cannot be disabled once enabled");
            }
            if let Some(p) = osd.pool_mut(id) {
                p.flags |= flag::EC_OVERWRITES;
            }
        }
        v if v == "use_gmt_hitset" || crate::osd::commands::pool_get::TIER.contains(&v) => {
            return fail(Errno::EACCES, "(13) Permission denied");
        }
        _ => {
            let Some(key) = opt_of(&var) else {
                return fail(Errno::EINVAL, format!("unrecognized variable '{var}'"));
            };

            let unset = val == "unset" || (val == "0" && !TEXT_OPTS.contains(&var.as_str()));
            let json_ = if TEXT_OPTS.contains(&var.as_str()) {
                check_text(&var, &val)?;
                PoolOpt::Str(val.clone())
            } else if var == "csum_type" && !unset {
                match CHECKSUMS.iter().position(|c| *c == val) {
                    Some(at) => PoolOpt::Int(at as i64 + 1),
                    None => return fail(Errno::EINVAL, format!("unrecognized csum_type '{val}'")),
                }
            } else if unset {
                PoolOpt::Int(0)
            } else if var == "target_size_bytes" {
                let n = crate::options::parse_si(&val, true).map_err(|e| (Errno::EINVAL, e))?;
                PoolOpt::Int(i64::try_from(n).unwrap_or(i64::MAX))
            } else if FLOAT_OPTS.contains(&var.as_str()) {
                match val.parse::<f64>() {
                    Ok(f) if f.is_finite() => PoolOpt::Double(f),
                    _ => {
                        return fail(Errno::EINVAL, format!("error parsing floating point value '{val}'"));
                    }
                }
            } else {
                PoolOpt::Int(int(&val)?)
            };

            let bad = |t: &str| fail(Errno::EINVAL, t.to_owned());
            match (var.as_str(), &json_) {
                ("recovery_priority", PoolOpt::Int(n)) if !(-10..=10).contains(n) => {
                    return bad("pool recovery_priority must be between -10 and 10");
                }
                ("pg_num_min", PoolOpt::Int(n)) if *n > i64::from(have.pg_num_target) => {
                    return bad(&format!("specified pg_num_min {n} > pg_num {}", have.pg_num_target));
                }
                ("pg_num_max", PoolOpt::Int(n)) if !unset && *n < i64::from(have.pg_num_target) => {
                    return bad(&format!("specified pg_num_max {n} < pg_num {}", have.pg_num_target));
                }
                ("compression_required_ratio", PoolOpt::Double(f)) if !(0.0..=1.0).contains(f) => {
                    return bad(&format!("compression_required_ratio is out of range (0-1): '{val}'"));
                }
                ("pg_autoscale_bias", PoolOpt::Double(f)) if !(0.0..=1000.0).contains(f) => {
                    return bad("pg_autoscale_bias must be between 0 and 1000");
                }
                // Their readers would take a negative value for none.
                (
                    "pg_num_min"
                    | "scrub_priority"
                    | "compression_min_blob_size"
                    | "compression_max_blob_size",
                    PoolOpt::Int(n),
                ) if *n < 0 => {
                    return bad(&format!("{var} cannot be negative"));
                }
                (_, PoolOpt::Double(f)) if *f < 0.0 => return bad(&format!("{var} cannot be negative")),
                _ => {}
            }

            if let Some(p) = osd.pool_mut(id) {
                if unset {
                    p.opts.0.remove(&key);
                } else {
                    p.opts.0.insert(key, json_);
                }
            }

            if val == "unset" {
                return done(format!("unset pool {id} {var}"));
            }
        }
    }

    done(ok(&val))
}
