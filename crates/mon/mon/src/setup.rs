//! The monitor's store and the core's options, as the process's configuration names them.

use anyhow::{Context, bail};
use mon_core::MonCore;
use raft_group::store::{self, Store};
use replica::Machine;
use runtime::{Config, System, VERSION};
use std::path::PathBuf;

/// Opens and locks the monitor's store.
pub fn open_store(config: &Config) -> anyhow::Result<Store> {
    let name = &config.identity().id;
    let data = PathBuf::from(config.str("mon_data"));
    if matches!(data.join("store.db").try_exists(), Ok(false)) {
        bail!("mon.{name} has no store: run with --mkfs first");
    }

    let new_id = quorum::NodeId(System::random_u64() | 1);
    store::open(&data, name, new_id, MonCore::NEWEST_LEVEL)
        .with_context(|| format!("mon.{name} cannot open its store in {}", data.display()))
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
