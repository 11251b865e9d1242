//! Debian packages that tasks need, installed by `apt-get` when they are missing (as root, as CI runs).

use anyhow::Context;
use std::process::{Command, Stdio};

/// The stock clients that the demo and the client tests drive.
pub const CLIENTS: &[&str] = &[
    "ceph-common",
    "python3-rados",
    "python3-rbd",
    "cryptsetup-bin",
    "fio",
    "qemu-system-x86=1:7.2*",
    "qemu-utils=1:7.2*",
    "qemu-block-extra=1:7.2*",
];

/// The stock daemons and offline tools: peers of the benchmark, oracles of the tests.
pub const STOCK: &[&str] = &["ceph-mon", "ceph-osd", "ceph-mgr", "ceph-base", "rbd-mirror"];

/// Stock's MDS and its client in user space.
pub const FILE_SYSTEM: &[&str] = &["ceph-mds", "ceph-fuse"];

/// libvirt, with machines of QEMU and storage pools.
pub const LIBVIRT: &[&str] =
    &["libvirt-daemon", "libvirt-daemon-driver-qemu", "libvirt-daemon-driver-storage-rbd", "libvirt-clients"];

/// The stock client of the cloud's services, and the tools that reach its servers.
pub const OPENSTACK: &[&str] = &["python3-openstackclient", "openssh-client", "iputils-ping"];

/// Hosts with systemd and disks, on this machine.
pub const LAB: &[&str] = &["mmdebstrap", "dpkg-dev", "systemd-container", "xfsprogs", "iproute2", "procps"];

fn name(spec: &str) -> &str {
    spec.split('=').next().unwrap_or(spec)
}

fn installed(spec: &str) -> bool {
    let out = Command::new("dpkg-query").args(["-W", "-f", "${Status} ${Version}", name(spec)]).output();
    let Ok(out) = out else { return false };
    let text = String::from_utf8_lossy(&out.stdout).into_owned();
    let Some(version) = text.strip_prefix("install ok installed ") else { return false };
    match spec.split_once('=') {
        Some((_, wanted)) => version.starts_with(wanted.trim_end_matches('*')),
        None => true,
    }
}

/// Installs what is missing of `packages`. Does nothing, and asks for no rights, when all are there.
pub fn ensure(packages: &[&str]) -> anyhow::Result<()> {
    let missing: Vec<&str> = packages.iter().copied().filter(|p| !installed(p)).collect();
    if missing.is_empty() {
        return Ok(());
    }
    eprintln!("installing {}", missing.join(" "));
    let quiet = |args: &[&str]| -> anyhow::Result<bool> {
        let status = Command::new("apt-get")
            // Another program may be installing: its turn is waited for.
            .args(["-o", "DPkg::Lock::Timeout=600"])
            .args(args)
            .env("DEBIAN_FRONTEND", "noninteractive")
            .stdout(Stdio::null())
            .status()
            .context("apt-get does not run: install the packages above by hand")?;
        Ok(status.success())
    };
    anyhow::ensure!(quiet(&["update", "-qq"])?, "apt-get update failed");
    let mut args = vec!["install", "-y", "-qq", "--no-install-recommends", "--allow-downgrades"];
    args.extend(&missing);
    anyhow::ensure!(quiet(&args)?, "apt-get could not install {} (root is needed)", missing.join(" "));
    Ok(())
}
