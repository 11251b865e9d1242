//! [`Settings`]: the choices of a cloud's first start. `cloud.json` keeps them for all later ones.

use super::{bridge, tools};
use crate::layout::Layout;
use anyhow::{Context, ensure};
use deploy::data_pools::{ErasureCode, FailureDomain};
use ipnet::Ipv4Net;
use runtime::{System, write_secret};
use serde::{Deserialize, Serialize};
use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};

/// A socket's path has at most 107 bytes, and the longest one below the folder adds 26.
const DIR_BYTES_MAX: usize = 81;
const MEMBERS_MAX: i64 = 7;
const HOSTS_MAX: i64 = 100;

/// The flags of `up` for the cloud.
#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("has_cloud").args(["cloud", "url"]).multiple(true))]
pub struct CloudArgs {
    /// Also run OpenStack's services and virtual machines; missing packages are installed by apt-get
    #[arg(long, default_value_if("url", clap::builder::ArgPredicate::IsPresent, "true"))]
    cloud: bool,
    /// Address and port of a new cloud's services; by default a free port of 127.0.0.1
    #[arg(long, requires = "has_cloud")]
    listen: Option<SocketAddr>,
    /// A new cloud speaks only TLS, with a CA of its own
    #[arg(long, requires = "has_cloud")]
    tls: bool,
    /// Keep a new cloud's disks in this Ceph cluster, and start none; its administrator's key is needed once
    #[arg(long, requires = "has_cloud")]
    #[arg(conflicts_with_all = ["mons", "osds", "no_osds", "journal", "osd_size", "port"])]
    ceph_conf: Option<PathBuf>,
    /// A new cloud keeps images, volumes and backups in erasure coded pools, such as 2+1; needs K+M OSDs
    #[arg(long, requires = "has_cloud", conflicts_with = "ceph_conf", value_name = "K+M", value_parser = parse_code)]
    pub(crate) erasure_code: Option<ErasureCode>,
    /// A new cloud gets no flavors, networks or image: for `loligo import`
    #[arg(long, requires = "has_cloud")]
    empty: bool,
    /// Run no guests and make no networks: for tests of programs that use the cloud's API
    #[arg(long, requires = "has_cloud")]
    pub(crate) fake_hypervisor: bool,
    /// Members of the cloud, 1 to 7 [default: 1 in a new one]; more than there are adds new ones
    #[arg(long, requires = "has_cloud", value_parser = clap::value_parser!(u8).range(1..=MEMBERS_MAX))]
    members: Option<u8>,
    /// Compute hosts, 1 to 100 [default: 1 in a new cloud]; more than one need a fake hypervisor
    #[arg(long, requires = "has_cloud", value_parser = clap::value_parser!(u8).range(1..=HOSTS_MAX))]
    hosts: Option<u8>,
    /// Processors of each fake host; by default this machine's
    #[arg(long, requires = "has_cloud", value_name = "N", value_parser = agent::parse_fake_vcpus)]
    fake_vcpus: Option<u32>,
    /// Memory of each fake host, such as 256G; by default this machine's
    #[arg(long, requires = "has_cloud", value_name = "SIZE", value_parser = agent::parse_fake_memory)]
    fake_memory: Option<u64>,
    /// Guests that start from now on load loligo's librbd: the installed one, as in a new cloud, or that
    /// in FOLDER
    #[arg(long, requires = "has_cloud", value_name = "FOLDER")]
    client_lib: Option<Option<PathBuf>>,
    /// Guests that start from now on load Ceph's librbd
    #[arg(long, requires = "has_cloud", conflicts_with = "client_lib")]
    no_client_lib: bool,
}

fn parse_code(text: &str) -> Result<ErasureCode, &'static str> {
    let counts = text.split_once('+').and_then(|(k, m)| k.parse().ok().zip(m.parse().ok()));
    let (k, m) = counts.ok_or("expected data and parity shards, as 4+2")?;
    Ok(ErasureCode { k, m, failure_domain: FailureDomain::Osd, device_class: None })
}

/// The hypervisor that runs the servers.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Hypervisor {
    /// The libvirt that the machine runs anyway.
    System,
    /// A libvirt of the cloud's own, in its folder.
    Own,
    /// None: machines exist in the agent's memory.
    Fake,
}

/// The addresses of one of several members.
#[derive(Serialize, Deserialize, Clone, Copy, Debug)]
pub struct MemberAddresses {
    /// For clients and agents.
    pub api: SocketAddr,
    /// For the other members.
    pub peer: SocketAddr,
}

#[derive(Serialize, Deserialize, Debug)]
pub struct Settings {
    /// The address of the services.
    pub listen: SocketAddr,
    /// The Ceph cluster, if it is not the one in the same folder.
    pub ceph_conf: Option<PathBuf>,
    /// This machine's name in the cloud.
    pub host: String,
    /// Marks the cloud's devices and rules on this machine. It is the external bridge's name, too.
    pub tag: String,
    /// The external network, with this machine's address in it.
    pub public: Ipv4Net,
    pub hypervisor: Hypervisor,
    /// Guests run by KVM; else they are emulated.
    pub kvm: bool,
    /// The first flavors, networks and image were made.
    pub is_furnished: bool,
    /// The cloud gets none of those: it was made with `--empty`, or restored.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_empty: bool,
    /// The names that the other fake hosts had in a restored cloud.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub other_hosts: Vec<String>,
    /// The folder of the librbd that guests load in place of stock's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_lib: Option<PathBuf>,
    /// The cloud was made with TLS. One that has switched later knows that itself.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub tls: bool,
    /// The members, if there are several.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub members: Vec<MemberAddresses>,
    /// All members, if this `up` adds some.
    #[serde(skip)]
    pub more_members: Option<Vec<MemberAddresses>>,
    /// The number of compute hosts, if there are several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hosts: Option<usize>,
    /// The processors of a fake host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fake_vcpus: Option<u32>,
    /// The memory of a fake host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fake_memory_mib: Option<u64>,
}

/// A free port below those that the kernel hands out, so that no connection takes it while the cloud is down.
fn free_address(taken: &[SocketAddr]) -> anyhow::Result<SocketAddr> {
    let any = |_| SocketAddr::from(([127, 0, 0, 1], 15_000 + (System::random_u64() % 5_000) as u16));
    (0..100)
        .map(any)
        .find(|at| taken.iter().all(|t| t.port() != at.port()) && TcpListener::bind(at).is_ok())
        .context("no port is free: name one by --listen")
}

/// Returns the folder's canonical path, if the guests of this hypervisor can load the library from it.
fn check_client_lib(folder: &Path, hypervisor: Hypervisor) -> anyhow::Result<PathBuf> {
    let folder = agent::client_lib::check(folder)?;
    if hypervisor == Hypervisor::System {
        agent::client_lib::check_apparmor(&folder)?;
    }
    Ok(folder)
}

/// The installed library, for a new cloud whose flags choose none. Nobody has asked for it, so one that
/// guests cannot load is no error.
fn default_client_lib(args: &CloudArgs, hypervisor: Hypervisor) -> Option<PathBuf> {
    if hypervisor == Hypervisor::Fake || args.client_lib.is_some() || args.no_client_lib {
        return None;
    }

    check_client_lib(&deploy::client_lib::installed()?, hypervisor)
        .inspect_err(|e| runtime::say::aside(&format!("guests will use Ceph's librbd: {e:#}")))
        .ok()
}

impl Settings {
    /// The settings of the folder's cloud, if it has one.
    pub fn load(layout: &Layout) -> anyhow::Result<Option<Settings>> {
        let path = layout.cloud_settings();
        let named = || format!("cannot read {}", path.display());
        match std::fs::read(&path) {
            Err(e) if e.kind() == ErrorKind::NotFound => Ok(None),
            text => serde_json::from_slice(&text.with_context(named)?).with_context(named),
        }
    }

    /// Writes them whole or not at all.
    pub fn save(&self, layout: &Layout) -> anyhow::Result<()> {
        write_secret(&layout.cloud_settings(), &serde_json::to_string_pretty(self)?)
    }

    /// The cloud that `up` shall run: the folder's, a new one, or none. Nothing is written.
    pub fn desired(layout: &Layout, args: &CloudArgs) -> anyhow::Result<Option<Settings>> {
        let Some(mut settings) = Settings::saved_or_new(layout, args)? else { return Ok(None) };
        settings.grow(layout, args)?;
        settings.is_empty |= args.empty && !settings.is_furnished;
        if let Some(folder) = &args.client_lib {
            ensure!(
                settings.hypervisor != Hypervisor::Fake,
                "--client-lib: a fake hypervisor runs no guests"
            );
            let folder = folder.clone().or_else(deploy::client_lib::installed);
            let missing = "--client-lib: no client library is installed with this program; name its folder";
            settings.client_lib = Some(folder.context(missing)?);
        } else if args.no_client_lib {
            settings.client_lib = None;
        }

        if let Some(folder) = &mut settings.client_lib {
            *folder = check_client_lib(folder, settings.hypervisor)
                .context("--client-lib (--no-client-lib turns it off)")?;
        }

        Ok(Some(settings))
    }

    /// The number of members.
    pub fn member_count(&self) -> usize {
        self.members.len().max(1)
    }

    /// The number of compute hosts.
    pub fn host_count(&self) -> usize {
        self.hosts.unwrap_or(1)
    }

    /// Takes the flags for members and hosts.
    fn grow(&mut self, layout: &Layout, args: &CloudArgs) -> anyhow::Result<()> {
        let desired = |flag: &str, given: Option<u8>, there: usize| {
            let n = given.map_or(there, usize::from);
            ensure!(n >= there, "{flag} {n}: the cloud has {there}, and `up` takes none away");
            Ok(n)
        };

        let members = desired("--members", args.members, self.member_count())?;
        let hosts = desired("--hosts", args.hosts, self.host_count())?;
        let is_fake = self.hypervisor == Hypervisor::Fake;
        ensure!(
            is_fake || hosts == 1,
            "--hosts {hosts}: one machine runs one real host; try --fake-hypervisor"
        );

        let has_size = args.fake_vcpus.is_some() || args.fake_memory.is_some();
        ensure!(is_fake || !has_size, "--fake-vcpus and --fake-memory need --fake-hypervisor");
        self.hosts = Some(hosts).filter(|hosts| *hosts > 1);
        self.fake_vcpus = args.fake_vcpus.or(self.fake_vcpus);
        self.fake_memory_mib = args.fake_memory.or(self.fake_memory_mib);

        if members > self.member_count() {
            let mut all: Vec<SocketAddr> = self.members.iter().flat_map(|m| [m.api, m.peer]).collect();
            while all.len() < 2 * members {
                all.push(free_address(&[&all[..], &[self.listen]].concat())?);
            }
            let all = all.chunks(2).map(|pair| MemberAddresses { api: pair[0], peer: pair[1] }).collect();
            match layout.cloud_settings().exists() {
                true => self.more_members = Some(all),
                false => self.members = all,
            }
        }

        Ok(())
    }

    fn saved_or_new(layout: &Layout, args: &CloudArgs) -> anyhow::Result<Option<Settings>> {
        let whole = |p: &Path| p.canonicalize().with_context(|| format!("--ceph-conf {}", p.display()));
        let ceph_conf = args.ceph_conf.as_deref().map(whole).transpose()?;
        let Some(old) = Settings::load(layout)? else {
            // New choices would not fit the old cloud's records.
            ensure!(
                !layout.home("agent").join("secret").exists(),
                "{} is missing",
                layout.cloud_settings().display()
            );
            return args.cloud.then(|| Settings::choose(layout, args, ceph_conf)).transpose();
        };

        ensure!(
            args.listen.is_none_or(|at| at == old.listen),
            "--listen: the cloud is at {} already",
            old.listen
        );

        ensure!(
            ceph_conf.is_none() || ceph_conf == old.ceph_conf,
            "--ceph-conf: the cloud has its disks in another cluster already"
        );
        ensure!(
            !args.fake_hypervisor || old.hypervisor == Hypervisor::Fake,
            "--fake-hypervisor: the cloud has a real one already"
        );

        ensure!(
            !args.tls || old.tls || layout.home("cloud").join(tls::client_files::CA).exists(),
            "--tls is for a new cloud. To switch this one: loligo tls enable --openrc {}",
            crate::shell::quote(layout.dir.join("openrc"))
        );
        Ok(Some(old))
    }

    fn choose(layout: &Layout, args: &CloudArgs, ceph_conf: Option<PathBuf>) -> anyhow::Result<Settings> {
        let hypervisor = match args.fake_hypervisor {
            true => Hypervisor::Fake,
            false if tools::listens(Path::new("/run/libvirt/libvirt-sock")) => Hypervisor::System,
            false => Hypervisor::Own,
        };

        ensure!(
            args.fake_hypervisor || rustix::process::geteuid().is_root(),
            "--cloud needs root: it makes bridges and runs virtual machines"
        );

        ensure!(
            layout.dir.as_os_str().len() <= DIR_BYTES_MAX,
            "--dir {}: the path may have {DIR_BYTES_MAX} bytes, because sockets lie below it",
            layout.dir.display()
        );
        ensure!(layout.is_new()? || ceph_conf.is_none(), "--ceph-conf: the folder has a cluster of its own");

        let listen = match args.listen {
            Some(at) => TcpListener::bind(at)
                .and_then(|l| l.local_addr())
                .with_context(|| format!("--listen {at}"))?,
            None => free_address(&[])?,
        };

        Ok(Settings {
            listen,
            ceph_conf,
            host: runtime::short_host(),
            tag: format!("loligo{:06x}", System::random_u64() >> 40),
            public: bridge::free_network()?,
            hypervisor,
            kvm: false,
            is_furnished: false,
            is_empty: false,
            other_hosts: Vec::new(),
            client_lib: default_client_lib(args, hypervisor),
            tls: args.tls,
            members: Vec::new(),
            more_members: None,
            hosts: None,
            fake_vcpus: None,
            fake_memory_mib: None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_a_client_library_the_file_keeps_its_first_form() {
        let file = serde_json::json!({
            "listen": "127.0.0.1:15000", "ceph_conf": null, "host": "h", "tag": "loligo000001",
            "public": "172.24.4.1/24", "hypervisor": "own", "kvm": false, "is_furnished": true,
        });
        let settings: Settings = serde_json::from_value(file.clone()).unwrap();
        assert_eq!(settings.client_lib, None);
        assert_eq!(serde_json::to_value(settings).unwrap(), file);
    }
}
