//! The cloud's pools and users in Ceph.

use crate::layout::Layout;
use crate::monitors::{self, mon_command};
use crate::process;
use anyhow::ensure;
use deploy::cloud_needs::{PGS, POOLS, users};
use deploy::data_pools::{self, ErasureCode, data_pool};
use deploy::operator_user;
use monc::Commander;
use runtime::write_secret;
use serde_json::json;
use std::path::{Path, PathBuf};

/// The pools that `--erasure-code` covers. Servers' own disks stay replicated.
const CODED_POOLS: [&str; 3] = ["images", "volumes", "backups"];

fn run(cluster: &Path, tool: &str, words: &[&str]) -> anyhow::Result<String> {
    let out = process::this_program()?.args([tool, "-c"]).arg(cluster).args(words).output()?;
    ensure!(
        out.status.success(),
        "{tool} {}: {}",
        words.join(" "),
        String::from_utf8_lossy(&out.stderr).trim()
    );
    Ok(String::from_utf8_lossy(&out.stdout).into_owned())
}

/// Refuses a code other than the one that the folder's cloud was made with.
pub async fn check_code(layout: &Layout, code: &ErasureCode) -> anyhow::Result<()> {
    let mon = monitors::connect(layout, &layout.conf()).await?;
    let get = json!({"prefix": "osd erasure-code-profile get", "name": data_pool(CODED_POOLS[0])});
    let profile = mon_command(&mon, get).await.unwrap_or_default();
    let has = |key, count| profile.lines().any(|line| line == format!("{key}={count}"));
    ensure!(has("k", code.k) && has("m", code.m), "--erasure-code {code}: this cloud was made without it");
    Ok(())
}

/// The `ceph.conf` of the cloud and its agent. It leads to their own keys, not to the administrator's.
pub fn conf(layout: &Layout) -> PathBuf {
    layout.home("cloud").join("ceph.conf")
}

/// Makes the pools and users that a cluster lacks, and then writes [`conf`]. A user that is there keeps its
/// key and its rights.
pub async fn make(
    layout: &Layout,
    mon: &Commander,
    cluster: &Path,
    code: Option<&ErasureCode>,
) -> anyhow::Result<()> {
    for pool in POOLS {
        mon_command(mon, json!({"prefix": "osd pool create", "pool": pool, "pg_num": PGS})).await?;
        mon_command(mon, json!({"prefix": "osd pool application enable", "pool": pool, "app": "rbd"}))
            .await?;
    }
    for (user, caps) in users() {
        if mon_command(mon, json!({"prefix": "auth get", "entity": user})).await.is_err() {
            mon_command(mon, json!({"prefix": "auth get-or-create", "entity": user, "caps": caps})).await?;
        }
    }
    if let Some(code) = code {
        let users = users().map(|(user, _)| user.to_owned());
        for pool in CODED_POOLS {
            data_pools::make(pool, code, &users, |tool, words| run(cluster, tool, words))?;
        }
    }

    // `mon rebuild` takes the users' rights from these files, so they must have those to the data pools.
    let home = layout.home("cloud");
    for (user, _) in users() {
        let keyring = mon_command(mon, json!({"prefix": "auth get", "entity": user})).await?;
        write_secret(&home.join(format!("ceph.{user}.keyring")), &keyring)?;
    }
    let hosts = monitors::config(cluster)?.str("mon_host");
    let text = format!("[global]\nmon host = {hosts}\nkeyring = {}/ceph.$name.keyring\n", home.display());
    write_secret(&conf(layout), &text)
}

/// Gives the cloud the key by which its web page changes the cluster, unless it has that file. So an empty
/// file withholds the key.
pub async fn make_operator_user(layout: &Layout, cluster: &Path) -> anyhow::Result<()> {
    let user = operator_user::NAME;
    let path = layout.home("cloud").join(format!("ceph.{user}.keyring"));
    if path.exists() {
        return Ok(());
    }

    let mon = monitors::connect(layout, cluster).await?;
    let get = json!({"prefix": "auth get", "entity": user});
    if mon_command(&mon, get.clone()).await.is_err() {
        let caps = operator_user::caps();
        mon_command(&mon, json!({"prefix": "auth get-or-create", "entity": user, "caps": caps})).await?;
    }
    write_secret(&path, &mon_command(&mon, get).await?)
}
