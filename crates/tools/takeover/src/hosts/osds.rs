//! Adding loligo's OSDs, taking that back, and retiring Ceph's.

use super::inventory::{Inventory, minimal_conf};
use super::sessions::{Sessions, error_of};
use crate::cluster::{Cluster, errno_of, wait_until};
use anyhow::{Context, ensure};
use deploy_core::disks::{self, Disks, Record};
use deploy_core::takeover::{Kind, Survey, Task};
use deploy_core::{Daemon, Step, files};
use futures_util::future::join_all;
use rados::Errno;
use runtime::say::{Meter, aside};
use serde_json::json;
use std::time::Duration;
use takeover_core::NewOsd;
use types::osdmap::OsdMap;
use types::{OsdId, PgId};

const BOOT_LIMIT: Duration = Duration::from_secs(600);
/// Ceph's managers keep their own data in these. It is not moved.
const MANAGER_POOLS: [&str; 2] = [".mgr", "device_health_metrics"];

pub fn path_of(osd: &NewOsd) -> anyhow::Result<String> {
    disks::path(&osd.device).map_err(anyhow::Error::msg)
}

/// The host's record of the OSD, once its making has begun.
async fn record_of(sessions: &Sessions, fsid: &str, osd: &NewOsd) -> anyhow::Result<Option<Record>> {
    let task = Task::Survey { fsid: fsid.to_owned(), paths: vec![path_of(osd)?] };
    let survey: Survey = sessions.perform(&osd.host, task).await.map_err(error_of)?;
    Ok(survey.paths.into_iter().flat_map(|path| path.osds).next())
}

async fn bootstrap_keyring(cluster: &Cluster) -> anyhow::Result<String> {
    let entity = "client.bootstrap-osd";
    let keyring = match cluster.mon(json!({"prefix": "auth get", "entity": entity})).await {
        Err(e) if errno_of(&e) == Some(Errno::ENOENT) => {
            let caps = ["mon", "allow profile bootstrap-osd"];
            cluster.mon(json!({"prefix": "auth get-or-create", "entity": entity, "caps": caps})).await?
        }
        answer => answer?,
    };
    Ok(String::from_utf8(keyring.into())?)
}

pub async fn add(cluster: &Cluster, sessions: &Sessions, osds: &[NewOsd]) -> anyhow::Result<Vec<i32>> {
    aside("Copying the program to the hosts");
    sessions.equip(&minimal_conf(cluster).await?, osds.iter().map(|osd| osd.host.clone()).collect()).await?;

    let keyring = bootstrap_keyring(cluster).await?;
    let meter = Meter::new("Creating OSDs", osds.len());
    let added = join_all(osds.iter().map(async |osd| {
        let id = add_one(cluster, sessions, osd, &keyring).await;
        meter.step();
        id
    }));
    let ids: Vec<i32> = added.await.into_iter().collect::<anyhow::Result<_>>()?;
    drop(meter);

    let are_up = async || {
        let map = cluster.osdmap().await;
        Ok(ids.iter().all(|id| map.is_up(OsdId(*id))))
    };
    wait_until("the new OSDs are up", BOOT_LIMIT, are_up).await?;
    Ok(ids)
}

async fn add_one(cluster: &Cluster, sessions: &Sessions, osd: &NewOsd, keyring: &str) -> anyhow::Result<i32> {
    let step = Step::Prepare { disks: Disks::on(path_of(osd)?), share: 0, id: None, fs_type: None };
    let files = [(files::BOOTSTRAP_OSD.to_owned(), keyring.to_owned())].into();
    sessions.with(&osd.host, |session| session.take(step, files)).await.map_err(error_of)?;

    let fsid = cluster.osdmap().await.fsid.to_string();
    let id = record_of(sessions, &fsid, osd).await?.and_then(|record| record.ready());
    let id = id.with_context(|| format!("{}:{} has no OSD after its making", osd.host, osd.device))?;

    if let Some(class) = &osd.class {
        let ids = [format!("osd.{id}")];
        cluster.mon(json!({"prefix": "osd crush set-device-class", "class": class, "ids": ids})).await?;
    }

    // This leaves the weight of an OSD that is in its place already.
    let weight = osd.size as f64 / (1u64 << 40) as f64;
    let location: Vec<String> = osd.location.iter().map(|(kind, name)| format!("{kind}={name}")).collect();
    cluster
        .mon(json!({"prefix": "osd crush create-or-move", "id": id, "weight": weight, "args": location}))
        .await?;

    sessions.run([(osd.host.clone(), Task::Start(Daemon::Osd(id)))]).await?;
    Ok(id.try_into()?)
}

/// Refuses OSDs that a pool still uses.
fn check_unused(map: &OsdMap, osds: &[OsdId]) -> anyhow::Result<()> {
    for (id, pool) in map.pools.iter() {
        let name = map.pool_name(*id).unwrap_or_default();
        let placements =
            (0..pool.pg_num).filter_map(|seed| map.pg_to_up_acting_osds(PgId { pool: *id, seed }));
        let used = placements.flat_map(|pg| [pg.up, pg.acting].concat()).find(|osd| osds.contains(osd));
        if let Some(osd) = used {
            ensure!(MANAGER_POOLS.contains(&name), "pool '{name}' still has PGs on osd.{osd}");
        }
    }
    Ok(())
}

/// Takes a stopped OSD out of the maps. Unlike `osd purge` this needs no manager.
async fn purge(cluster: &Cluster, osd: OsdId) -> anyhow::Result<()> {
    cluster.mon(json!({"prefix": "osd down", "ids": [osd.to_string()]})).await?;
    cluster.mon(json!({"prefix": "osd purge-actual", "id": osd.0, "yes_i_really_mean_it": true})).await?;
    Ok(())
}

pub async fn remove(cluster: &Cluster, sessions: &Sessions, osds: &[NewOsd]) -> anyhow::Result<()> {
    let meter = Meter::new("Removing loligo's OSDs", osds.len());
    for osd in osds {
        let fsid = cluster.osdmap().await.fsid.to_string();
        let record = record_of(sessions, &fsid, osd).await?;

        // By its uuid, since a making that was cut off may have lost the number.
        let map = cluster.osdmap().await;
        let is_its = |id: &OsdId| {
            let uuid = map.osd_uuid.get(id.0 as usize).map(ToString::to_string);
            record.as_ref().is_some_and(|record| uuid.as_ref() == Some(&record.uuid))
        };
        if let Some(id) = map.osds().find(is_its) {
            check_unused(&map, &[id])?;
            sessions.run([(osd.host.clone(), Task::Remove(Daemon::Osd(id.0.try_into()?)))]).await?;
            purge(cluster, id).await?;
        }

        sessions.run([(osd.host.clone(), Task::WipeOsds(path_of(osd)?))]).await?;
        meter.step();
    }
    Ok(())
}

pub async fn retire_others(cluster: &Cluster, sessions: &Sessions, ours: &[i32]) -> anyhow::Result<()> {
    let map = cluster.osdmap().await;
    let others: Vec<OsdId> = map.osds().filter(|osd| !ours.contains(&osd.0)).collect();
    check_unused(&map, &others)?;

    aside("Stopping Ceph's OSDs");
    let located = Inventory::of(cluster).await?.locate(sessions, Kind::Osd).await?;
    sessions.run_for(&located, Task::Retire).await?;

    let meter = Meter::new("Purging Ceph's OSDs", others.len());
    for osd in others {
        purge(cluster, osd).await?;
        meter.step();
    }
    Ok(())
}
