//! The monitor's store and the core's options, as the process's configuration names them.

use anyhow::{Context, bail};
use bytes::Bytes;
use mon_core::MonCore;
use raft_group::store::{self, Store};
use replica::{Machine, Stored};
use runtime::{Config, System, VERSION};
use std::path::PathBuf;
use types::monmap::MonMap;

/// Opens and locks the monitor's store.
pub fn open_store(config: &Config) -> anyhow::Result<Store> {
    open_or_replace_store(config, || Ok(None))
}

/// Opens the store like [`open_store`], but replaces a damaged one if `blank` has keys for a new one.
pub fn open_or_replace_store(
    config: &Config,
    blank: impl FnOnce() -> anyhow::Result<Option<Stored>>,
) -> anyhow::Result<Store> {
    let name = &config.identity().id;
    let data = PathBuf::from(config.str("mon_data"));
    if matches!(data.join("store.db").try_exists(), Ok(false)) {
        bail!("mon.{name} has no store: run with --mkfs first");
    }

    let new_id = quorum::NodeId(System::random_u64() | 1);
    store::open_or_replace(&data, name, new_id, MonCore::NEWEST_LEVEL, blank)
        .with_context(|| format!("mon.{name} cannot open its store in {}", data.display()))
}

/// Refuses a copy of another monitor's store, whose quorum record is `meta`. Both would vote as one member.
pub fn check_owner(name: &str, meta: &Bytes, map: &MonMap) -> anyhow::Result<()> {
    let Some(owner) = quorum::meta_name(meta)? else { return Ok(()) };

    // An injected map may have renamed a lone monitor.
    if owner != name && map.mons.contains_key(&owner) {
        bail!(
            "mon.{name} has the store of mon.{owner}, and two monitors cannot share one. \
             Move it away, and make a new store with --mkfs"
        );
    }

    Ok(())
}

/// The core's configuration from the process's.
pub fn core_config(config: &runtime::Config) -> mon_core::MonConfig {
    let layers = config.layers_above(runtime::config::Source::Mon);
    let settings = types::settings::Settings { own: config.show(), layers, ..Default::default() };
    mon_core::MonConfig {
        name: config.identity().id.clone(),
        settings,
        version: VERSION.to_owned(),
        auth: runtime::auth::auth_config(config),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorum::NodeId;
    use types::{AddrVec, Fsid, Utime};

    fn map_of(names: [&str; 2]) -> MonMap {
        MonMap::build(Fsid::default(), Utime::ZERO, names.map(|name| (name.to_owned(), AddrVec::default())))
    }

    #[test]
    fn a_copy_of_another_monitors_store_is_refused() {
        let of_a = quorum::bootstrap_meta(NodeId(5), &[(NodeId(5), "a".into())]);
        let map = map_of(["a", "b"]);

        let refusal = check_owner("b", &of_a, &map).unwrap_err();
        assert!(refusal.to_string().contains("has the store of mon.a"), "{refusal}");

        check_owner("a", &of_a, &map).unwrap();
        check_owner("b", &quorum::joiner_meta(NodeId(6)), &map).unwrap();
        check_owner("renamed", &of_a, &map_of(["renamed", "b"])).unwrap();
    }
}
