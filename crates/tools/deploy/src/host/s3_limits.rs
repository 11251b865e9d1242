//! Sets the limits of `[s3.limits]`, and says which changes of `s3 limits set` that undoes.
//!
//! The limits are no fact of the plan: they lie in a pool, and facts must come also while OSDs are down.

use super::cluster::Ceph;
use super::system::say;
use crate::wire::Level;
use deploy_core::spec::Spec;
use runtime::options::parse_size;
use std::collections::BTreeMap;

/// By the keys of `[s3.limits]`, which `s3 limits show` has too.
pub type Limits = BTreeMap<String, Option<u64>>;

/// The value that the flags of `s3 limits set` give a key.
fn value_in(flags: &[String], key: &str) -> Option<u64> {
    let prefix = format!("--{}=", key.replace('_', "-"));
    flags.iter().find_map(|flag| parse_size(flag.strip_prefix(&prefix)?))
}

/// A warning for each limit that `flags` change, unless its value is that of the last applied file.
pub fn undone(in_force: &Limits, last_file: Option<&str>, flags: &[String]) -> Vec<String> {
    let last_flags = last_file.and_then(|text| Spec::parse(text).ok()?.s3?.limit_flags()).unwrap_or_default();
    let shown = |value: Option<u64>| value.map_or("none".to_owned(), |value| value.to_string());

    let mut warnings = Vec::new();
    for (key, &value) in in_force {
        let next = value_in(flags, key);
        if value != next && value != value_in(&last_flags, key) {
            warnings.push(format!(
                "S3's {key} was set to {}, and this file makes it {}; to keep it so, change [s3.limits] and \
                 apply again",
                shown(value),
                shown(next)
            ));
        }
    }
    warnings
}

pub(super) fn set(flags: &[String]) -> anyhow::Result<()> {
    let ceph = Ceph::admin()?;
    let in_force = serde_json::from_str(&ceph.query_tool("s3", &["limits", "show", "--json"])?)?;
    for warning in undone(&in_force, ceph.applied_file().as_deref(), flags) {
        say(Level::Warning, &warning);
    }

    let words = ["limits", "set"].into_iter().chain(flags.iter().map(String::as_str));
    ceph.run_tool("s3", &Vec::from_iter(words)).map(drop)
}
