//! Options that a pool or an image has for itself. They are kept as metadata, under their names with
//! [`PREFIX`] before them.

use crate::{metadata, names};
use rados_core::{Host, Pool, Rados};
use std::collections::BTreeMap;
use types::options::{self, Opt};
use types::rbd::feature;
use types::{Errno, Utime};

/// What precedes an option's name in the metadata of a pool or an image.
pub const PREFIX: &str = "conf_";
/// Set to the present time when a pool's options change, so that clients read them again.
pub const CHANGED: &str = "rbd_config_pool_override_update_timestamp";

/// The next value of [`CHANGED`], after the one that a client knows. Two changes in one second are signalled,
/// too.
pub fn changed_at(now: Utime, known: &str) -> String {
    let now = u64::from(now.sec);
    let known = known.parse::<u64>().unwrap_or(0);
    (if now == known { now + 1 } else { now }).to_string()
}

/// Options that are the same for a whole client.
const NEVER: &[&str] = &[
    "rbd_auto_exclusive_lock_until_manual_request",
    CHANGED,
    "rbd_default_format",
    "rbd_default_pool",
    "rbd_discard_on_zeroed_write_same",
    "rbd_mirror_pool_replayers_refresh_interval",
    "rbd_op_thread_timeout",
    "rbd_op_threads",
    "rbd_tracing",
    "rbd_validate_names",
    "rbd_validate_pool",
];
/// Options that are about making images.
const NOT_IN_IMAGES: &[&str] = &[
    "rbd_default_clone_format",
    "rbd_default_data_pool",
    "rbd_default_features",
    "rbd_default_order",
    "rbd_default_stripe_count",
    "rbd_default_stripe_unit",
    "rbd_journal_order",
    "rbd_journal_pool",
    "rbd_journal_splay_width",
];

/// Options that a pool may have for itself, or an image, by their names.
pub fn options(in_image: bool) -> Vec<Opt> {
    let applies = |o: &Opt| {
        o.name.starts_with("rbd_")
            && !NEVER.contains(&o.name)
            && !(in_image && (NOT_IN_IMAGES.contains(&o.name) || o.name.starts_with("rbd_mirror_")))
    };
    let mut all: Vec<Opt> = options::all().filter(applies).collect();
    all.sort_by_key(|o| o.name);
    all
}

/// Pairs that one request lists.
const PAGE: u64 = 64;

/// The options that a pool or an image has for itself, by their names, in stock's form. Whoever may not read
/// them goes without.
pub async fn load<R: Rados>(pool: &Pool<R>, object: &str) -> Result<BTreeMap<String, String>, Errno> {
    let mut own = BTreeMap::new();
    let mut after = PREFIX.to_owned();
    loop {
        let page = match metadata::page(pool, object, &after, PAGE).await {
            Err(Errno::ENOENT | Errno::EPERM | Errno::EACCES | Errno::EOPNOTSUPP) => return Ok(own),
            page => page?,
        };
        let is_last = (page.len() as u64) < PAGE;

        for (key, value) in page {
            let Some(name) = key.strip_prefix(PREFIX).filter(|_| key > after) else { return Ok(own) };
            let value = String::from_utf8_lossy(&value);
            if let Some(Ok(value)) = options::find(name).map(|o| options::check(&o, &value)) {
                own.insert(name.to_owned(), value);
            }
            after = key;
        }

        if is_last {
            return Ok(own);
        }
    }
}

/// Those of a pool, whatever its namespace.
pub async fn of_pool<R: Rados>(pool: &Pool<R>) -> Result<BTreeMap<String, String>, Errno> {
    load(&pool.in_namespace(""), names::INFO).await
}

/// Looks up the options of an image that need not be open: its own, its pool's, or else the client's.
pub(crate) async fn in_force<R: Host>(
    pool: &Pool<R>,
    id: &str,
) -> Result<impl Fn(&str) -> String + use<R>, Errno> {
    let mut own = of_pool(pool).await?;
    own.extend(load(pool, &names::header(id)).await?);

    let rados = pool.rados.clone();
    Ok(move |name: &str| own.get(name).cloned().unwrap_or_else(|| rados.option(name)))
}

/// True for the key of such an option. EINVAL when it cannot be had there, or not with that value.
pub fn check(key: &str, value: &str, in_image: bool) -> Result<bool, Errno> {
    let Some(name) = key.strip_prefix(PREFIX) else { return Ok(false) };
    let option = options(in_image).into_iter().find(|o| o.name == name).ok_or(Errno::EINVAL)?;
    options::check(&option, value).map(|_| true).map_err(|_| Errno::EINVAL)
}

/// A value as librbd shows it: features as a number, decimals with six digits.
pub fn shown(option: &Opt, value: String) -> String {
    let shown = match (option.name, option.kind) {
        ("rbd_default_features", _) => feature::named(&value).map(|bits| bits.to_string()),
        (_, "float") => value.parse::<f64>().ok().filter(|n| n.is_finite()).map(|n| format!("{n:.6}")),
        _ => None,
    };
    shown.unwrap_or(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn images_have_fewer_options_than_pools() {
        let has = |in_image, name| options(in_image).iter().any(|o| o.name == name);
        assert!(has(false, "rbd_default_order") && !has(true, "rbd_default_order"));
        assert!(has(false, "rbd_cache") && has(true, "rbd_cache"));
        assert!(!has(false, "rbd_default_pool") && !has(false, "mon_host"));
    }

    #[test]
    fn only_what_an_image_may_have_is_an_override() {
        assert_eq!(check("conf_rbd_cache", "true", true), Ok(true));
        assert_eq!(check("rbd_cache", "true", true), Ok(false));
        assert_eq!(check("conf_rbd_default_order", "20", true), Err(Errno::EINVAL));
        assert_eq!(check("conf_rbd_default_order", "much", false), Err(Errno::EINVAL));
    }

    #[test]
    fn two_changes_in_one_second_are_signalled() {
        let now = Utime { sec: 7, nsec: 0 };
        assert_eq!(["", "6", "7", "8"].map(|known| changed_at(now, known)), ["7", "7", "8", "7"]);
    }

    #[test]
    fn features_are_shown_as_a_number() {
        let option = options::find("rbd_default_features").unwrap();
        assert_eq!(shown(&option, "layering, exclusive-lock".into()), "5");
        assert_eq!(shown(&option, "61".into()), "61");
    }
}
