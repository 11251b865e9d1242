//! The cloud's pools and users in Ceph. They have the names that Ceph's guide for OpenStack gives them.

use crate::layout::Layout;
use crate::monitors;
use anyhow::ensure;
use monc::Commander;
use runtime::write_secret;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};

const POOLS: [&str; 4] = ["images", "volumes", "vms", "backups"];
const PGS: u32 = 32;

/// Users, with their rights at the OSDs.
const USERS: [(&str, &str); 2] = [
    ("client.glance", "allow rwx pool=images"),
    (
        "client.cinder",
        "allow rwx pool=volumes, allow rwx pool=vms, allow rwx pool=backups, allow rx pool=images",
    ),
];

/// The `ceph.conf` of the cloud and its agent. It leads to their own keys, not to the administrator's.
pub fn conf(layout: &Layout) -> PathBuf {
    layout.home("cloud").join("ceph.conf")
}

async fn ask(mon: &Commander, command: Value) -> anyhow::Result<String> {
    let answer = mon.command(command.clone(), Vec::new().into()).await?;
    ensure!(answer.code == 0, "Ceph refuses {command}: {}", answer.outs);
    Ok(String::from_utf8_lossy(&answer.outbl).into_owned())
}

/// Makes the pools and users that a cluster lacks, and then writes [`conf`]. A user that is there keeps its
/// key and its rights.
pub async fn make(layout: &Layout, mon: &Commander, cluster: &Path) -> anyhow::Result<()> {
    for pool in POOLS {
        ask(mon, json!({"prefix": "osd pool create", "pool": pool, "pg_num": PGS})).await?;
        ask(mon, json!({"prefix": "osd pool application enable", "pool": pool, "app": "rbd"})).await?;
    }
    let home = layout.home("cloud");
    for (user, rights) in USERS {
        // `profile rbd` lets a client shut out the dead owner of an image's lock. `allow r` does not.
        let caps =
            ["mon", "profile rbd", "osd", &format!("allow class-read object_prefix rbd_children, {rights}")];
        let keyring = match ask(mon, json!({"prefix": "auth get", "entity": user})).await {
            Ok(keyring) => keyring,
            Err(_) => ask(mon, json!({"prefix": "auth get-or-create", "entity": user, "caps": caps})).await?,
        };
        write_secret(&home.join(format!("ceph.{user}.keyring")), &keyring)?;
    }
    let hosts = monitors::config(cluster)?.str("mon_host");
    let text = format!("[global]\nmon host = {hosts}\nkeyring = {}/ceph.$name.keyring\n", home.display());
    write_secret(&conf(layout), &text)
}
