//! The facts that a host tells. Looking changes nothing.

use super::cluster::{Ceph, own_mon};
use super::system::{entries, exists, name_of, wait};
use super::{cloud, devices, members, path_info, records, setup, units};
use anyhow::{Context, ensure};
use deploy_core::Daemon;
use deploy_core::disks::Record;
use deploy_core::facts::{Cluster, Host};
use std::time::Duration;

/// A monitor that runs gets so long for an election.
const ELECTION: Duration = Duration::from_secs(4);

fn cluster() -> anyhow::Result<Option<Cluster>> {
    let is_in_quorum = own_mon().is_ok_and(|mon| wait(ELECTION, || units::check_serving(&mon)).is_ok());
    is_in_quorum.then(|| Ceph::monitor()?.facts()).transpose()
}

fn memory_mib() -> anyhow::Result<u64> {
    let text = std::fs::read_to_string("/proc/meminfo")?;
    let total = text.lines().find_map(|line| line.strip_prefix("MemTotal:")?.split_whitespace().next());
    Ok(total.context("/proc/meminfo has no MemTotal")?.parse::<u64>()? / 1024)
}

/// Gathers facts about this host, and about some paths. `None` means all disks and partitions.
pub fn gather(paths: Option<Vec<String>>) -> anyhow::Result<Host> {
    let is_supported = exists("/run/systemd/system") && exists("/var/lib/dpkg");
    ensure!(is_supported, "Platform is not supported: a host needs systemd and dpkg");
    let osds = records::all()?;
    let daemons = units::all()?;

    let paths = paths.unwrap_or_else(devices::all);
    let package = setup::package()?;
    Ok(Host {
        cluster: cluster()?,
        hostname: runtime::short_host(),
        addresses: runtime::listen::own_addresses()?.into_iter().filter(|ip| !ip.is_loopback()).collect(),
        devices: entries("/sys/class/net").iter().map(|device| name_of(device)).collect(),
        resolved: vec![],
        memory_mib: memory_mib()?,
        cpus: std::thread::available_parallelism()?.get().try_into()?,
        package,
        has_client_lib: setup::will_have_client_lib(package),
        uses_client_lib: cloud::uses_client_lib().filter(|_| daemons.contains(&Daemon::Agent)),
        tunnel_address: cloud::agent_flag("tunnel-address").first().and_then(|text| text.parse().ok()),
        ordered_guests: super::shutdown::ordered_guests(),
        conf: setup::conf_text()?,
        pushed: setup::pushed(),
        stock_mds: daemons.iter().filter(|d| units::is_stock_mds(d)).cloned().collect(),
        daemons: daemons
            .into_iter()
            .map(|d| units::state(&d).map(|s| (d, s)))
            .collect::<anyhow::Result<_>>()?,
        cloud_member: members::own_name(),
        cloud_has_tls: cloud::has_tls(),
        cloud_has_sign_on: cloud::has_sign_on(),
        cloud_has_designate: cloud::has_designate(),
        has_mirror: exists(super::steward::MIRROR_HOME),
        has_dns_hook: exists(&super::steward::dns_hook_path()),
        has_proxy: exists(super::system::PROXY_FILE),
        serves_disks: exists(&format!("{}/keyring", super::disk_jobs::HOME)),
        is_rebooting: super::reboot::is_pending(),
        lost: osds.iter().filter(|r| !r.parts().all(|p| exists(p))).filter_map(Record::ready).collect(),
        paths: paths.iter().map(|path| path_info::inspect(path, &osds)).collect(),
        osds,
    })
}
