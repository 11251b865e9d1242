//! `loligo up --nfs`: an NFS cluster at the folder's address, and its daemon. Every step is repeatable.

use crate::layout::{Layout, NFS};
use crate::monitors::{self, mon_command};
use crate::process::{self, TIMEOUT};
use anyhow::{Context, ensure};
use nfs_core::DEFAULT_CLUSTER;
use nfs_core::store::daemon_user;
use runtime::say::{self, Progress};
use runtime::write_secret;
use serde_json::json;
use std::fs::{self, DirBuilder};
use std::net::{SocketAddr, TcpListener};
use std::os::unix::fs::DirBuilderExt;
use std::time::{Duration, Instant};
use tokio::net::TcpStream;

/// True once an `up` has had `--nfs`.
pub fn is_enabled(layout: &Layout) -> bool {
    address(layout).is_some()
}

fn address(layout: &Layout) -> Option<SocketAddr> {
    fs::read_to_string(layout.home(NFS).join("address")).ok()?.trim().parse().ok()
}

/// A first start takes the usual port if that is free, and later ones keep theirs.
fn choose_address(layout: &Layout) -> anyhow::Result<SocketAddr> {
    if let Some(address) = address(layout) {
        return Ok(address);
    }

    let usual = SocketAddr::from((layout.address()?, nfs_core::store::PORT));
    let port = if TcpListener::bind(usual).is_ok() { usual.port() } else { crate::ports::free_ports(1)? };
    Ok((usual.ip(), port).into())
}

/// Starts the daemon unless it runs, and gives the address for clients.
pub async fn start(layout: &Layout, progress: &Progress, waits: bool) -> anyhow::Result<SocketAddr> {
    let home = layout.home(NFS);
    let address = choose_address(layout)?;
    if process::running(layout, NFS).is_none() {
        let mon = monitors::connect(layout, &layout.conf()).await?;
        let create = json!({
            "prefix": "nfs cluster create", "cluster_id": DEFAULT_CLUSTER, "ingress": true,
            "virtual_ip": address.ip(), "port": address.port(),
        });
        mon_command(&mon, create).await?;

        let user = format!("client.{}", daemon_user(DEFAULT_CLUSTER));
        let keyring = mon_command(&mon, json!({"prefix": "auth get", "entity": user})).await?;
        DirBuilder::new().recursive(true).mode(0o700).create(&home)?;
        write_secret(&home.join("keyring"), &keyring)?;
        write_secret(&home.join("address"), &format!("{address}\n"))?;

        process::wait_for_end(layout, NFS, TIMEOUT);
        let mut command = process::this_program()?;
        command.args([NFS, "serve", DEFAULT_CLUSTER, "--name", &user, "--conf"]).arg(layout.conf());
        command.arg("--keyring").arg(home.join("keyring")).arg("--state-dir").arg(&home);
        process::start_service(layout, progress, NFS, command)?;
    }

    let deadline = Instant::now() + TIMEOUT;
    while waits && let Err(e) = TcpStream::connect(address).await {
        ensure!(!process::gone(layout, NFS), "the NFS daemon died:\n{}", process::log_tail(layout, NFS));
        if Instant::now() > deadline {
            let log = process::log_tail(layout, NFS);
            return Err(e).with_context(|| format!("Ganesha does not answer after {TIMEOUT:?}:\n{log}"));
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Ok(address)
}

/// Says how to export and mount, if the folder serves NFS.
pub fn print_next_steps(layout: &Layout) -> anyhow::Result<()> {
    let Some(address) = address(layout) else { return Ok(()) };
    let ip = address.ip();
    say::line(&format!("  ceph nfs export create cephfs {DEFAULT_CLUSTER} /all cephfs --client_addr {ip}"))?;
    Ok(say::line(&format!("  mount -t nfs4 -o port={} {ip}:/all /mnt", address.port()))?)
}
