//! `--mkfs`: the store of a new cluster, or of a monitor that will join one.
//!
//! Every monitor of a new cluster makes the same start, but only the first one of `mon_initial_members` (or
//! of the map) may found the quorum with it, and only when all others know of none; they take its state over.
//! With `--osdmap` (a flag of stock's, too) the cluster goes on with that map.

use crate::release_file;
use crate::setup::core_config;
use anyhow::{Context, bail, ensure};
use bytes::Bytes;
use cephx::EntityAuth;
use levels::{Level, StorageLevel};
use mon_core::{MkfsConfig, adopt, mkfs as core_mkfs, parse_keyring};
use raft_group::store;
use runtime::{Config, DaemonArgs, System, write_secret};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use types::monmap::MonMap;
use types::osdmap::OsdMap;
use types::{EntityType, Fsid, Release};

/// The monitor map by the configuration. Names of `mon_initial_members` and addresses of `mon_host` pair up
/// in their order.
pub fn monmap_of(config: &Config) -> anyhow::Result<MonMap> {
    let addrs = monc::conf::new_monitors(config).context("no --monmap, and")?;
    let initial = config.str("mon_initial_members");
    let names: Vec<&str> = initial.split([',', ' ', ';']).map(str::trim).filter(|n| !n.is_empty()).collect();
    ensure!(
        names.len() == addrs.len(),
        "the conf names {} initial monitors and {} addresses: give the map as --monmap (monmaptool makes one)",
        names.len(),
        addrs.len()
    );

    let list = names.into_iter().map(str::to_owned).zip(addrs);
    Ok(MonMap::build(Fsid::default(), System::now(), list))
}

/// Makes the store.
pub fn mkfs(args: &DaemonArgs, config: &Config) -> anyhow::Result<()> {
    let dir = PathBuf::from(config.str("mon_data"));
    fs::create_dir_all(&dir).with_context(|| dir.display().to_string())?;
    let name = &config.identity().id;
    let mut monmap = match args.values.get("monmap") {
        Some(path) => {
            let bytes = Bytes::from(fs::read(path).with_context(|| path.clone())?);
            denc::from_bytes(&bytes).with_context(|| format!("{path} is no monitor map"))?
        }
        None => {
            let map = monmap_of(config)?;
            let own = runtime::listen::own_addresses()?;
            let ip = map.mons.get(name).and_then(|m| Some(m.public_addrs.0.first()?.sock?.ip()));
            if let Some(ip) = ip.filter(|ip| !ip.is_loopback() && !own.contains(ip)) {
                bail!("{ip} is not this host's: give mon_initial_members and mon_host the same order");
            }
            map
        }
    };

    let given: Option<Fsid> = config.str("fsid").parse().ok();
    let fsid = match given {
        Some(f) => f,
        None if !monmap.fsid.is_zero() => monmap.fsid,
        None => {
            let mut b = [0; 16];
            System::random(&mut b);
            Fsid::from_random(b)
        }
    };

    ensure!(
        monmap.mons.contains_key(name),
        "mon.{name} is not in the monitor map: `ceph mon add {name} ADDRESS` lets it join a cluster"
    );

    if monmap.ranks.is_empty() {
        monmap.calc_ranks();
    }

    let map_names: BTreeSet<String> = monmap.mons.keys().cloned().collect();
    let map_first = monmap.ranks.first().cloned();
    let list = config.str("keyring");
    let ring_path = list.split([',', ';']).map(|p| PathBuf::from(p.trim())).find(|p| p.exists());
    let ring_path =
        ring_path.with_context(|| format!("--mkfs needs --keyring: no file of {list:?} exists"))?;
    let text = fs::read_to_string(&ring_path).with_context(|| ring_path.display().to_string())?;
    let keyring = parse_keyring(&text).with_context(|| format!("{} is no keyring", ring_path.display()))?;
    let mon = keyring.iter().find(|(n, _)| n.kind == EntityType::MON).map(|(_, e)| e.clone());
    let mon = mon.with_context(|| format!("{} has no key for mon.", ring_path.display()))?;
    let mut keys = core_mkfs(&MkfsConfig { monmap, fsid, keyring, options: core_config(config) }, &System)
        .map_err(|e| anyhow::anyhow!(e))?;

    if let Some(path) = args.values.get("osdmap").cloned() {
        let bytes = Bytes::from(fs::read(&path).with_context(|| path.clone())?);
        let map: OsdMap = denc::from_bytes(&bytes).with_context(|| format!("{path} is no OSDMap"))?;
        adopt(&mut keys, map, fsid, System::now()).with_context(|| path)?;
    }

    let bootstrap = founder(config, &map_names, map_first.as_deref()) == Some(config.identity().id.clone());
    lay_down(&dir, &mon, &keys, bootstrap)
}

/// Who may found the quorum: the first of `mon_initial_members` that is in the map, else the first of the
/// map.
pub fn founder(config: &Config, names: &BTreeSet<String>, map_first: Option<&str>) -> Option<String> {
    let initial = config.str("mon_initial_members");
    let first = initial.split([',', ' ', ';']).map(str::trim).find(|n| names.contains(*n));
    first.or(map_first).map(str::to_owned)
}

/// Writes a monitor's folder; the store comes last, and whole.
pub fn lay_down(
    dir: &Path,
    mon: &EntityAuth,
    keys: &BTreeMap<String, Bytes>,
    bootstrap: bool,
) -> anyhow::Result<()> {
    store::check_absent(dir)?;

    let node = quorum::NodeId(System::random_u64() | 1);
    write_secret(&dir.join("keyring"), &mon_core::keyring_text("mon.", mon, true))?;
    fs::write(dir.join("kv_backend"), "redb\n")?;
    let level = StorageLevel::from_number(replica::level::of_state(keys))?;
    release_file::write(dir, Release::at(level).number)?;
    store::create(dir, keys, node, bootstrap)?;
    fs::File::open(dir)?.sync_all()?;
    Ok(())
}
