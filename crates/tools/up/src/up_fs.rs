//! `loligo up --fs`: a file system with two MDS daemons. Every step is repeatable.

use crate::layout::Layout;
use crate::monitors::mon_command;
use crate::process::{self, TIMEOUT};
use anyhow::ensure;
use monc::Commander;
use runtime::say::{self, Progress};
use runtime::write_secret;
use serde_json::{Value, json};
use std::fs;
use std::time::{Duration, Instant};

const NAME: &str = "cephfs";
/// Named as `ceph fs volume create` names them.
const POOLS: [(&str, u32); 2] = [("cephfs.cephfs.meta", 16), ("cephfs.cephfs.data", 32)];

async fn fs_dump(mon: &Commander) -> anyhow::Result<Value> {
    Ok(serde_json::from_str(&mon_command(mon, json!({"prefix": "fs dump", "format": "json"})).await?)?)
}

fn mds_maps(dump: &Value) -> impl Iterator<Item = &Value> {
    dump["filesystems"].as_array().into_iter().flatten().map(|fs| &fs["mdsmap"])
}

/// Makes the file system, and the daemons' keys and folders.
pub async fn create(layout: &Layout, mon: &Commander) -> anyhow::Result<()> {
    if !mds_maps(&fs_dump(mon).await?).any(|map| map["fs_name"] == NAME) {
        for (pool, pgs) in POOLS {
            mon_command(mon, json!({"prefix": "osd pool create", "pool": pool, "pg_num": pgs})).await?;
        }
        mon_command(
            mon,
            json!({"prefix": "fs new", "fs_name": NAME, "metadata": POOLS[0].0, "data": POOLS[1].0}),
        )
        .await?;
    }

    add_daemons(layout, mon, 1).await
}

/// Makes the keys and folders of a daemon for each of so many file systems, and of one standby.
pub async fn add_daemons(layout: &Layout, mon: &Commander, file_systems: usize) -> anyhow::Result<()> {
    let conf = fs::read_to_string(layout.conf())?;
    if !conf.lines().any(|line| line.trim() == "[mds]") {
        layout.write_conf(&format!("{conf}\n{}", layout.mds_section()))?;
    }

    for id in ('a'..='z').take(file_systems + 1).map(String::from) {
        let home = layout.data("mds", &id);
        if !home.join("keyring").exists() {
            let caps = ["mon", "profile mds", "mgr", "profile mds", "osd", "allow rwx", "mds", "allow *"];
            let entity = format!("mds.{id}");
            let keyring =
                mon_command(mon, json!({"prefix": "auth get-or-create", "entity": entity, "caps": caps}))
                    .await?;
            fs::create_dir_all(&home)?;
            write_secret(&home.join("keyring"), &keyring)?;
        }
    }

    Ok(())
}

/// Waits until the folder's daemons are in the map, and serve or stand by. One that waits for the clients of
/// its predecessor counts, too: those may be gone for good.
pub async fn wait_active(layout: &Layout, progress: &Progress, mon: &Commander) -> anyhow::Result<()> {
    const SETTLED: [&str; 4] = ["up:active", "up:standby", "up:standby-replay", "up:reconnect"];
    let ids = layout.ids("mds");
    let deadline = Instant::now() + TIMEOUT;
    if ids.is_empty() {
        return Ok(());
    }

    loop {
        let dump = fs_dump(mon).await?;
        let ranked = mds_maps(&dump).filter_map(|map| map["info"].as_object()).flat_map(|all| all.values());
        let infos: Vec<&Value> = ranked.chain(dump["standbys"].as_array().into_iter().flatten()).collect();
        let is_settled = |info: &&Value| SETTLED.iter().any(|state| info["state"] == *state);
        let has_booted =
            |id: &String| infos.iter().any(|info| info["name"] == **id && info.get("laggy_since").is_none());

        // A rank that the operator took down, or that is damaged, gets no daemon.
        let wants_daemon = |map: &Value| {
            let is_joinable =
                map["flags"].as_u64().is_some_and(|f| f & u64::from(types::mdsmap::flag::NOT_JOINABLE) == 0);
            let is_empty = map["up"].as_object().is_some_and(|up| up.is_empty());
            is_joinable && is_empty && map["max_mds"] == 1 && map["damaged"] == json!([])
        };

        let is_assigning = mds_maps(&dump).any(wants_daemon) && dump["standbys"] != json!([]);
        if ids.iter().all(has_booted) && infos.iter().all(is_settled) && !is_assigning {
            progress.step(mon_command(mon, json!({"prefix": "mds stat"})).await?.trim());
            return Ok(());
        }

        for daemon in ids.iter().map(|id| format!("mds.{id}")) {
            ensure!(
                !process::gone(layout, &daemon),
                "{daemon} died:\n{}",
                process::log_tail(layout, &daemon)
            );
        }

        ensure!(Instant::now() < deadline, "after {TIMEOUT:?}, no MDS is active: see `ceph fs status`");
        tokio::time::sleep(Duration::from_millis(15)).await;
    }
}

/// Says how to mount the file system, if the folder has one.
pub fn print_next_steps(layout: &Layout) -> anyhow::Result<()> {
    if !layout.ids("mds").is_empty() {
        say::line("  ceph-fuse /mnt    # from the package ceph-fuse; `umount /mnt` before `loligo down`")?;
    }
    Ok(())
}
