//! `--extract-monmap` and `--inject-monmap`: the monitor map in the store of a stopped monitor.
//!
//! A map that lacks members of the quorum removes them by force ([`quorum::force_members`]).

use crate::rebuild::answering_at;
use anyhow::{Context, bail, ensure};
use bytes::Bytes;
use mon_core::StoredMonMap;
use raft_group::store::{self, Opened};
use replica::Proposal;
use runtime::output::write_file;
use runtime::{Config, System};
use std::fs;
use types::monmap::MonMap;

fn stored_map(opened: &mut Opened) -> anyhow::Result<StoredMonMap> {
    let mut unapplied = Vec::new();
    for entry in &opened.loaded.entries {
        let (index, _) = quorum::decode_entry(entry)?;
        let data = quorum::entry_data(entry)?;
        if index > opened.loaded.applied && !data.is_empty() {
            unapplied.push(Proposal::from_bytes(&data).with_context(|| format!("entry {index} of the log"))?);
        }
    }

    StoredMonMap::load(std::mem::take(&mut opened.keys), &unapplied).map_err(anyhow::Error::msg)
}

/// Writes the store's map to `path`.
pub fn extract(config: &Config, path: &str) -> anyhow::Result<()> {
    let stored = stored_map(&mut store::read_all(&crate::setup::open_store(config)?)?)?;
    write_file(path.as_ref(), &replica::encoded(stored.map())).with_context(|| path.to_owned())?;
    eprintln!("wrote monmap to {path}");
    Ok(())
}

/// Puts the map in `path` into the store. With `is_sure`, monitors that still answer are removed, too.
pub fn inject(config: &Config, path: &str, is_sure: bool) -> anyhow::Result<()> {
    let name = &config.identity().id;
    let bytes = Bytes::from(fs::read(path).with_context(|| path.to_owned())?);
    let map: MonMap = denc::from_bytes(&bytes).with_context(|| format!("{path} is no monitor map"))?;
    let db = crate::setup::open_store(config)?;
    let mut opened = store::read_all(&db)?;
    let stored = stored_map(&mut opened)?;
    stored.check(name, &map).with_context(|| path.to_owned())?;

    ensure!(
        is_sure || !opened.is_retired,
        "the cluster has gone on without mon.{name}, so its store is outdated. \
         To serve from it anyway, pass --yes-i-really-mean-it"
    );

    if opened.loaded.applied == 0 {
        ensure!(
            opened.may_bootstrap
                || stored.map().mons.keys().all(|other| map.mons.contains_key(other))
                || is_sure,
            "mon.{name} has a blank store, so the cluster cannot go on from it. Inject the map into a \
             monitor that was in the quorum. To change it anyway, pass --yes-i-really-mean-it"
        );
        return store::amend(&db, &stored.replace(map), None);
    }

    for (other, info) in stored.map().mons.iter().filter(|(other, _)| !map.mons.contains_key(*other)) {
        if !is_sure && let Some(at) = answering_at(info) {
            bail!(
                "mon.{other} answers at {at}, and the map would remove it by force. \
                 Stop it for good first, or pass --yes-i-really-mean-it"
            );
        }
    }

    let keep = map.mons.keys().cloned().collect();
    let forced = quorum::force_members(&opened.loaded, name, &keep, System::random_u64())?;
    let removed = || forced.iter().flat_map(|forced| &forced.removed);
    let retired: Vec<u64> = removed().map(|(id, _)| id.0).collect();
    let names = map.ranks.join(", ");
    store::amend(&db, &stored.inject(map, &retired, System::now()), forced.as_ref().map(|f| &f.meta))?;
    eprintln!("mon.{name} has the map with the monitors {names}. Each of them needs it before it starts.");

    for (_, other) in removed() {
        eprintln!("mon.{other} is removed. Never start it with its old store.");
    }

    Ok(())
}
