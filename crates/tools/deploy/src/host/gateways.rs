//! The gateways of iSCSI and S3. Each kind runs as a user of its own, which cannot read the cloud's keys.

use super::cloud::run_with;
use super::cluster::Ceph;
use super::system::{exists, give, in_memory, put, read_trimmed};
use super::{shared_address, units};
use crate::wire::Files;
use deploy_core::{Daemon, files};
use std::fs::DirBuilder;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::unix::fs::DirBuilderExt;

/// The pool of exports, as `loligo iscsi` has it by default. It holds one object, and one for each gateway.
const POOL: &str = "iscsi";
pub const ISCSI_USER: &str = "client.iscsi";
const S3_METRICS_PORT: u16 = 9284;

pub fn make_iscsi_user(image_pools: &[String]) -> anyhow::Result<Files> {
    let ceph = Ceph::admin()?;
    ceph.run(&["osd", "pool", "create", POOL, "8"])?;
    ceph.run(&["osd", "pool", "application", "enable", POOL, "rbd"])?;

    let pools = [POOL].into_iter().chain(image_pools.iter().map(String::as_str));
    let osd = pools.map(|pool| format!("profile rbd pool={pool}")).collect::<Vec<_>>().join(", ");
    let caps = ["mon", "profile rbd", "osd", &osd];
    ceph.keyring(ISCSI_USER, &caps)?;
    ceph.run(&[&["auth", "caps", ISCSI_USER], &caps[..]].concat())?;
    Ok([(files::ISCSI.to_owned(), ceph.keyring(ISCSI_USER, &caps)?)].into())
}

pub fn start(daemon: &Daemon, keyring: &str, flags: &str) -> anyhow::Result<()> {
    let home = units::home(daemon);
    let user = format!("loligo-{daemon}");
    DirBuilder::new().recursive(true).mode(0o700).create(&home)?;
    give(&home, &user)?;

    // The text has the rights, too. A running gateway would keep the old ones in its tickets.
    let path = format!("{home}/keyring");
    if !read_trimmed(&path).is_ok_and(|old| old == keyring.trim()) {
        if units::state(daemon)?.runs() {
            units::stop(daemon)?;
        }
        put(&path, keyring, 0o600, &user)?;
    }

    run_with(daemon, flags, None)
}

pub fn start_iscsi(at: IpAddr, shared: Option<Ipv4Addr>, keyring: &str) -> anyhow::Result<()> {
    let mut flags = format!("--listen={at}");
    match shared {
        Some(shared) => {
            shared_address::check_subnet(shared)?;
            shared_address::permit(&Daemon::Iscsi)?;
            flags += &format!(" --shared-address={shared}");
        }
        None => shared_address::forbid(&Daemon::Iscsi)?,
    }

    start(&Daemon::Iscsi, keyring, &flags)
}

pub fn prepare_s3(data_pool: Option<&str>) -> anyhow::Result<Files> {
    let ceph = Ceph::admin()?;
    let flag = data_pool.map(|pool| format!("--data-pool={pool}"));
    ceph.run_tool("s3", &Vec::from_iter(["init"].into_iter().chain(flag.as_deref())))?;

    let print = |what| anyhow::Ok(ceph.query_tool("s3", &[what])?.trim().to_owned() + "\n");
    let keyring = ceph.query(&["auth", "get", "client.s3"])?;
    let all =
        [(files::S3, keyring), (files::S3_MASTER_KEY, print("master-key")?), (files::S3_CA, print("ca")?)];
    Ok(all.map(|(name, text)| (name.to_owned(), text)).into())
}

pub fn start_s3(at: SocketAddr, flags: &[String], keyring: &str) -> anyhow::Result<()> {
    let certificate = Some(units::home(&Daemon::S3) + "/certificate.pem").filter(|path| exists(path));
    let flags = flags.iter().map(|flag| format!(" {flag}"));
    let more: String = flags.chain(certificate.map(|path| format!(" --certificate={path}"))).collect();
    start(
        &Daemon::S3,
        keyring,
        &format!("--listen={at} --metrics={}{more}", SocketAddr::new(at.ip(), S3_METRICS_PORT)),
    )
}

pub fn join_s3(endpoint: &str, openrc: &str) -> anyhow::Result<()> {
    let openrc = in_memory(openrc)?;
    let flags = [format!("--openrc={}", openrc.path().display()), format!("--endpoint={endpoint}")];
    Ceph::admin()?.run_tool("s3", &["join-cloud", &flags[0], &flags[1]]).map(drop)
}
