//! The cloud's pools and users in Ceph.

use crate::layout::Layout;
use crate::monitors::{self, ask};
use deploy::cloud_needs::{PGS, POOLS, users};
use monc::Commander;
use runtime::write_secret;
use serde_json::json;
use std::path::{Path, PathBuf};

/// The `ceph.conf` of the cloud and its agent. It leads to their own keys, not to the administrator's.
pub fn conf(layout: &Layout) -> PathBuf {
    layout.home("cloud").join("ceph.conf")
}

/// Makes the pools and users that a cluster lacks, and then writes [`conf`]. A user that is there keeps its
/// key and its rights.
pub async fn make(layout: &Layout, mon: &Commander, cluster: &Path) -> anyhow::Result<()> {
    for pool in POOLS {
        ask(mon, json!({"prefix": "osd pool create", "pool": pool, "pg_num": PGS})).await?;
        ask(mon, json!({"prefix": "osd pool application enable", "pool": pool, "app": "rbd"})).await?;
    }
    let home = layout.home("cloud");
    for (user, caps) in users() {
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
