//! [`Step`]: one piece of work on one host.
//!
//! Each step can be repeated, also after a power cut in its middle. A step holds no secret, so a plan can be
//! printed. It names files of the working folder instead, and a host gets only those.

use crate::backends::Backends;
use crate::cpu::CpuChoice;
use crate::directories::Directories;
use crate::disks::Disks;
use crate::erasure::{ErasureCode, data_pool};
use crate::files;
use crate::openid::OpenId;
use crate::proxy::Proxy;
use crate::reserved::Reservation;
use core::net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV4};
use serde::{Deserialize, Serialize};
use std::fmt;
use steward_core::Described;

/// A daemon on a host. The order is that of an upgrade.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Daemon {
    /// A monitor, by name.
    Mon(String),
    /// An OSD, by number.
    Osd(u32),
    /// An MDS, by name.
    Mds(String),
    /// The iSCSI gateway.
    Iscsi,
    /// The daemon that runs Ganesha.
    Nfs,
    /// The S3 gateway.
    S3,
    /// The cloud's services.
    Cloud,
    /// The cloud's agent.
    Agent,
}

impl Daemon {
    /// The part of its unit that lets it hold a shared address.
    pub fn address_drop_in(&self) -> String {
        format!("/etc/systemd/system/loligo-{self}.service.d/shared-address.conf")
    }
}

impl fmt::Display for Daemon {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Daemon::Mon(name) => write!(f, "mon.{name}"),
            Daemon::Osd(id) => write!(f, "osd.{id}"),
            Daemon::Mds(name) => write!(f, "mds.{name}"),
            Daemon::Iscsi => f.write_str("iscsi"),
            Daemon::Nfs => f.write_str("nfs"),
            Daemon::S3 => f.write_str("s3"),
            Daemon::Cloud => f.write_str("cloud"),
            Daemon::Agent => f.write_str("agent"),
        }
    }
}

/// What an MDS runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MdsProgram {
    /// `loligo mds`.
    Loligo,
    /// Debian's `ceph-mds`.
    Stock,
}

/// The daemons that a shutdown stops together, in its order. Guests stop between the second and the third.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Layer {
    /// They would send an alert for each daemon that stops.
    Stewards,
    /// The cloud would restart servers elsewhere, and an agent would report its guests as shut down for good.
    Cloud,
    /// Guests may use them.
    Gateways,
    FileSystems,
}

/// One piece of work on one host. Steps that ask the cluster run on a host in the quorum.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    /// Installs the deploying program as a package. No daemon restarts.
    Install,
    /// Removes the package. Its daemons stop.
    Uninstall,
    /// Removes the package with its settings and logs.
    Purge,
    /// Deletes the monitors' stores, keys and configuration. No disk is wiped.
    PurgeData,
    /// Writes `/etc/ceph/ceph.conf`.
    PushConf,
    /// Writes the administrator's keyring.
    PushAdminKey,
    /// Gives the host a new name.
    SetHostname(String),

    /// Makes and starts a monitor of a new cluster.
    FoundMon(String),
    /// Makes a monitor at an address, lets it into the cluster, and waits until it is in the quorum.
    JoinMon(String, IpAddr),
    /// Takes a monitor out of the cluster's map.
    DropMon(String),
    /// Fetches the keys of the administrator and of the deployer, and the passphrases of encrypted OSDs.
    GatherKeys,

    /// Fails unless the cluster has all its data without this OSD, a part of which is about to be deleted.
    RequireSafeToDestroy(u32),
    /// Wipes a device.
    Zap(String),
    /// Installs cryptsetup if it is missing. It fails on a host that cannot encrypt.
    RequireLuks,
    /// Installs libvirt and QEMU if they are missing. It fails on a host that cannot get them.
    RequireHypervisor,
    /// Makes an OSD.
    Prepare {
        /// Its paths.
        disks: Disks,
        /// Its share of the data's disk.
        #[serde(default)]
        share: u32,
        /// The number of a destroyed OSD that it takes over.
        id: Option<u32>,
        /// `--fs-type`.
        fs_type: Option<String>,
    },
    /// Gives an OSD that is stopped a blank partition for its index, at a path.
    ReplaceDb(u32, String),
    /// Starts the OSDs that lie at a path, now and at each boot.
    Activate(String),
    /// Moves all data away from OSDs. For one that is down, it checks that the others serve all data.
    Drain(Vec<u32>),
    /// Waits until the map shows an OSD as down.
    AwaitDown(u32),
    /// Takes an OSD's key away. Its number and its location in CRUSH stay.
    Destroy(u32),
    /// Takes an OSD out of the cluster's maps.
    DropOsd(u32),
    /// Gives an OSD the weight of its size, and marks it in.
    Weigh(u32),
    /// Lets pools with the default rule keep their replicas on different OSDs of one host.
    AllowSingleHost,
    /// Takes that back for the pools whose replicas fit on so many hosts.
    SpreadOverHosts(usize),
    /// Takes an empty host out of CRUSH.
    DropBucket(String),
    /// Renames a host in CRUSH.
    RenameBucket(String, String),

    /// Makes and starts an MDS.
    CreateMds(String),
    /// Restarts an MDS with this program.
    SwitchMds(String, MdsProgram),
    /// Fails if our MDS could not serve one of the file systems.
    CheckFileSystems,
    /// Makes the pool of iSCSI exports, and gives the gateways' user the rights to it and to these pools.
    IscsiUser(Vec<String>),
    /// Starts the iSCSI gateway at an address.
    StartIscsi(IpAddr),
    /// The same, and lets it hold the gateways' shared address.
    StartSharingIscsi(IpAddr, Ipv4Addr),
    /// Makes the NFS cluster with this id at an address, and fetches the key of its daemons.
    PrepareNfs(String, SocketAddrV4),
    /// Installs Ganesha, and starts that cluster's daemon. It accepts probes at an address.
    StartNfs(String, SocketAddr),
    /// Makes S3's pools, unless one for the data is named, and fetches its keys and its CA.
    PrepareS3(Option<String>),
    /// Starts the S3 gateway at an address, with these further flags of `s3 serve`.
    StartS3(SocketAddr, Vec<String>),
    /// Lets the cloud's users into S3, and puts this endpoint into its catalog.
    JoinS3(String),
    /// Runs `s3 limits set` with these flags.
    LimitS3(Vec<String>),
    /// Serves the storage's web page beside the monitor of this name.
    StartDashboard(String, SocketAddr),
    /// Ends that, if it was begun.
    StopDashboard(String),
    /// Runs a steward beside the monitor of this name.
    StartSteward(String),
    /// Gives this host's steward the file with the hook for ACME's DNS challenges, or takes it away.
    SetDnsHook(Option<String>),
    /// Runs the mirror daemon beside this monitor, or stops it.
    SetMirror(String, bool),
    /// Makes the user by which this host takes the web page's jobs for its disks.
    DiskUser(String),
    /// Starts the service that takes them on this host, or stops it.
    ServeDisks(String, bool),
    /// Gives the stewards these settings, in place of those that an earlier file had.
    ConfigureSteward(Described),
    /// Fetches a backup store's key into a file of the working folder.
    FetchBackupKey {
        store: String,
        file: String,
    },
    /// Fetches the key for the cloud's records.
    FetchRecordsKey,
    /// Gives the stewards a login at the cloud.
    LinkSteward,
    /// Restores a cloud's disks from `STORE[:BACKUP]`.
    RestoreDisks(Described, String),
    /// Makes the first member's folder from the same backup.
    RestoreCloud(Described, String),
    /// Fails while the last restore lacks something.
    CheckRestore,
    /// Makes the cloud's pools and users.
    CloudPools,
    /// Makes the user by which the cloud's web page changes the cluster, or removes it.
    OperatorUser(bool),
    /// Gives this node of the cloud that user's key, or takes it away.
    OperatorKey(bool),
    /// Starts the cloud's services at an address, with `tls` of the file.
    StartCloud(SocketAddr, Option<bool>),
    /// Removes all members of the cloud but those with these names.
    KeepMembers(Vec<String>),
    /// Lets a host join the cloud as a member at an address, and fetches its join file.
    AddMember(String, SocketAddr),
    /// Makes a new member's folder from the join file of this host.
    JoinCloud(String),
    /// Writes the member's section `[openid]`, or removes it. A change restarts the member.
    SetSignOn(Option<Box<OpenId>>),
    /// The same for its section `[designate]`.
    SetDesignate(Option<Box<crate::designate::Designate>>),
    /// Gives the steward and the cloud an HTTP proxy, or takes it away. A change restarts them.
    SetProxy(Option<Proxy>),
    /// Gives the member the capabilities for the shared address.
    PermitAddress,
    /// Sets the address that moves with the cloud's leader, or removes it.
    ShareAddress(Option<SocketAddr>),
    /// Makes pools for backends, and the user with this name for them.
    BackendPools(String, Vec<String>),
    /// Gives the cloud these backends, in place of those that an earlier file had.
    ApplyBackends(Backends),
    /// Gives domains their LDAP directories.
    ApplyDirectories(Directories),
    /// Gives a pool's new images an erasure coded data pool, and these users their rights to it.
    DataPool(String, ErasureCode, Vec<String>),
    /// Fetches the login of the cloud's administrator.
    FetchLogin,
    /// Lets a host into the cloud at an address.
    Admit(String, SocketAddr),
    /// Tells the cloud what compute hosts keep from their servers.
    Reserve(Vec<Reservation>),
    /// Waits for the processors of these hosts. Then it sets the cloud's CPU model, or proposes one.
    ChooseCpu(Option<CpuChoice>, Vec<String>),
    /// Fetches noVNC's pages for the consoles at this address.
    PrepareConsoles(SocketAddr),
    /// Starts a host's agent with these flags.
    StartAgent(String, Vec<String>),

    /// Starts a daemon, now and at each boot.
    Start(Daemon),
    /// Stops a daemon. No boot starts it again.
    Stop(Daemon),
    /// Waits until a daemon serves.
    Await(Daemon),
    /// Waits until the cluster can do without a daemon.
    AwaitSpare(Daemon),
    /// Restarts a daemon, and waits until it serves.
    Restart(Daemon),
    /// Stops a daemon for good. Its data is put aside, or stays on its disk.
    Retire(Daemon),
    /// Disables a compute host, and moves its servers and balancers away.
    DrainHost(String),
    /// Enables a host that [`Step::DrainHost`] has disabled, once its agent is up.
    ReturnHost(String),
    /// Waits until the cluster can do without all these OSDs at once, and keeps them in while they are down.
    SpareOsds(Vec<u32>),
    /// They may be marked out again.
    ReleaseOsds(Vec<u32>),
    /// Reboots the host. The deployer waits until it is back.
    Reboot,
    /// Stops daemons until the next boot.
    Halt(Layer),
    /// Asks these guests to shut down, and waits for them at most so many seconds. It cuts no power.
    HaltFirst(Vec<String>, u64),
    /// Asks all guests to shut down, and cuts the power of those that run after so many seconds.
    HaltGuests(u32),
    PowerOff,
    /// Stores the text of `cluster.toml` at the monitors.
    KeepFile(String),
    /// Waits until all data has all its copies.
    AwaitClean,
    /// Tells the cluster's health.
    Health,
    /// Tells the storage's format level, and how to finalize the upgrade or roll it back.
    TellLevel,
    /// Finalizes the storage's upgrade.
    FinalizeStorage,
    /// Finalizes the upgrade of the cloud that runs on this host.
    FinalizeCloud,
}

impl Step {
    /// The working folder's files that the host gets for this step.
    pub fn takes(&self) -> Vec<String> {
        match self {
            Step::PushConf => vec![files::CONF.into()],
            Step::PushAdminKey => vec![files::ADMIN.into()],
            Step::FoundMon(_) | Step::JoinMon(..) => vec![files::MON.into()],
            Step::Prepare { .. } => vec![files::BOOTSTRAP_OSD.into()],
            Step::CreateMds(_) => vec![files::BOOTSTRAP_MDS.into()],
            Step::StartIscsi(_) | Step::StartSharingIscsi(..) => vec![files::ISCSI.into()],
            Step::StartNfs(..) => vec![files::NFS.into()],
            Step::StartS3(..) => vec![files::S3.into()],
            Step::ServeDisks(host, true) => vec![files::disk_keyring(host)],
            Step::SetSignOn(Some(openid)) => openid.files(),
            Step::SetDnsHook(Some(file)) => vec![file.clone()],
            Step::SetProxy(Some(proxy)) => Vec::from_iter(proxy.password_file.clone()),
            Step::JoinS3(_) => vec![files::OPENRC.into()],
            Step::StartCloud(..) => vec![files::GLANCE.into(), files::CINDER.into()],
            Step::OperatorKey(true) => vec![files::OPERATOR.into()],
            Step::JoinCloud(host) => vec![files::join(host)],
            Step::ApplyBackends(backends) => backends.files(),
            Step::ApplyDirectories(directories) => directories.files(),
            Step::ConfigureSteward(all) | Step::RestoreDisks(all, _) | Step::RestoreCloud(all, _) => {
                all.files()
            }
            Step::LinkSteward => vec![files::OPENRC.into(), files::RECORDS_KEY.into()],
            Step::Admit(..) => vec![files::OPENRC.into()],
            Step::StartAgent(host, _) => vec![files::CINDER.into(), files::agent_secret(host)],
            _ => vec![],
        }
    }

    /// The step may also write the files of [encrypted OSDs](files::of_encrypted_osd), whose ids no plan
    /// knows.
    pub fn gives_passphrases(&self) -> bool {
        match self {
            Step::Prepare { disks, .. } => disks.is_encrypted,
            other => *other == Step::GatherKeys,
        }
    }

    /// The working folder's files that this step writes. A host can write no others.
    pub fn gives(&self) -> Vec<String> {
        match self {
            Step::GatherKeys => files::GATHERED.map(String::from).into(),
            Step::IscsiUser(_) => vec![files::ISCSI.into()],
            Step::PrepareNfs(..) => vec![files::NFS.into()],
            Step::PrepareS3(_) => [files::S3, files::S3_MASTER_KEY, files::S3_CA].map(String::from).into(),
            Step::CloudPools => vec![files::GLANCE.into(), files::CINDER.into()],
            Step::OperatorUser(true) => vec![files::OPERATOR.into()],
            Step::AddMember(host, _) => vec![files::join(host)],
            Step::BackendPools(user, _) => vec![files::keyring(user)],
            Step::DiskUser(host) => vec![files::disk_keyring(host)],
            Step::FetchBackupKey { file, .. } => vec![file.clone()],
            Step::FetchRecordsKey => vec![files::RECORDS_KEY.into()],
            Step::FetchLogin => vec![files::CLOUDS.into(), files::OPENRC.into()],
            Step::Admit(host, _) => vec![files::agent_secret(host)],
            _ => vec![],
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::Install => write!(f, "install loligo"),
            Step::Uninstall => write!(f, "uninstall loligo"),
            Step::Purge => write!(f, "purge loligo"),
            Step::PurgeData => write!(f, "delete /var/lib/ceph, /var/lib/loligo and /etc/ceph"),
            Step::PushConf => write!(f, "write /etc/ceph/ceph.conf"),
            Step::PushAdminKey => write!(f, "write the administrator's keyring"),
            Step::SetHostname(name) => write!(f, "set the host name to {name}"),
            Step::FoundMon(name) => write!(f, "create mon.{name}"),
            Step::JoinMon(name, ip) => write!(f, "add mon.{name} at {ip}"),
            Step::DropMon(name) => write!(f, "remove mon.{name} from the cluster"),
            Step::GatherKeys => write!(f, "gather keys"),
            Step::RequireSafeToDestroy(id) => write!(f, "check that osd.{id} has no last copy of data"),
            Step::AllowSingleHost => write!(f, "keep replicas on different disks of the single host"),
            Step::SpreadOverHosts(_) => write!(f, "spread the replicas over the hosts"),
            Step::Zap(path) => write!(f, "wipe {path}"),
            Step::RequireHypervisor => write!(f, "install libvirt and QEMU"),
            Step::RequireLuks => write!(f, "see to cryptsetup and dm-crypt"),
            Step::Prepare { disks, share, id, .. } => {
                let osd = id.map_or("an OSD".into(), |id| format!("osd.{id}"));
                match disks.osds_per_device {
                    1 => write!(f, "prepare {osd} on {disks}"),
                    _ => write!(f, "prepare {osd} on share {} of {disks}", share + 1),
                }
            }
            Step::ReplaceDb(id, path) => write!(f, "give osd.{id} a new index on {path}"),
            Step::Activate(path) => write!(f, "activate the OSD on {path}"),
            Step::Drain(ids) => write!(f, "move all data away from the OSDs {ids:?}"),
            Step::AwaitDown(id) => write!(f, "wait until osd.{id} is down"),
            Step::Destroy(id) => write!(f, "destroy osd.{id}"),
            Step::DropOsd(id) => write!(f, "remove osd.{id} from the cluster"),
            Step::Weigh(id) => write!(f, "give osd.{id} its weight"),
            Step::DropBucket(name) => write!(f, "remove {name} from CRUSH"),
            Step::RenameBucket(old, new) => write!(f, "rename {old} to {new} in CRUSH"),
            Step::CreateMds(name) => write!(f, "create mds.{name}"),
            Step::SwitchMds(name, MdsProgram::Loligo) => write!(f, "switch mds.{name} to loligo's MDS"),
            Step::SwitchMds(name, MdsProgram::Stock) => write!(f, "switch mds.{name} to Debian's ceph-mds"),
            Step::CheckFileSystems => write!(f, "check that each file system has one rank"),
            Step::IscsiUser(pools) => write!(f, "let iSCSI gateways use the pools {}", pools.join(", ")),
            Step::PrepareNfs(id, at) => write!(f, "make the NFS cluster {id} at {at}"),
            Step::StartNfs(id, _) => write!(f, "install Ganesha, and run the daemon of the NFS cluster {id}"),
            Step::PrepareS3(_) => write!(f, "prepare the pools and keys of S3"),
            Step::StartS3(at, _) => write!(f, "run the S3 gateway at {at}"),
            Step::LimitS3(flags) => write!(f, "set S3's limits: {}", flags.join(" ")),
            Step::JoinS3(endpoint) => write!(f, "put {endpoint} into the cloud's catalog"),
            Step::StartIscsi(at) => write!(f, "run the iSCSI gateway at {at}"),
            Step::StartSharingIscsi(at, shared) => {
                write!(f, "run the iSCSI gateway at {at}, with the shared address {shared}")
            }
            Step::StartDashboard(_, at) => write!(f, "serve the web page at {at}"),
            Step::StopDashboard(_) => write!(f, "serve no web page"),
            Step::StartSteward(_) => write!(f, "run the steward"),
            Step::DiskUser(host) => write!(f, "make the user for the disk jobs of {host}"),
            Step::ServeDisks(_, true) => write!(f, "take the web page's disk jobs"),
            Step::ServeDisks(_, false) => write!(f, "take no more disk jobs"),
            Step::SetSignOn(Some(_)) => write!(f, "set up single sign-on"),
            Step::SetSignOn(None) => write!(f, "end single sign-on"),
            Step::SetDesignate(Some(_)) => write!(f, "publish names in Designate"),
            Step::SetDesignate(None) => write!(f, "stop publishing names in Designate"),
            Step::SetProxy(proxy) => {
                write!(f, "{} the HTTP proxy", if proxy.is_some() { "set" } else { "remove" })
            }
            Step::SetDnsHook(Some(file)) => write!(f, "install {file} as the DNS hook"),
            Step::SetDnsHook(None) => write!(f, "remove the DNS hook"),
            Step::SetMirror(_, runs) => write!(f, "{} the mirror daemon", if *runs { "run" } else { "stop" }),
            Step::ConfigureSteward(_) => write!(f, "set targets, stores and schedules"),
            Step::FetchBackupKey { store, .. } => write!(f, "fetch the key of the store {store}"),
            Step::FetchRecordsKey => write!(f, "fetch the key for the cloud's records"),
            Step::LinkSteward => write!(f, "give the steward its login to the cloud"),
            Step::RestoreDisks(_, from) => write!(f, "restore the cloud's disks from {from}"),
            Step::RestoreCloud(_, from) => write!(f, "restore the cloud's records from {from}"),
            Step::DrainHost(host) => write!(f, "drain {host}"),
            Step::ReturnHost(host) => write!(f, "give {host} back to the cloud"),
            Step::SpareOsds(ids) => write!(f, "wait until the OSDs {ids:?} may stop"),
            Step::ReleaseOsds(ids) => write!(f, "end the maintenance of the OSDs {ids:?}"),
            Step::Reboot => write!(f, "reboot"),
            Step::Halt(Layer::Stewards) => write!(f, "stop alerts and schedules"),
            Step::Halt(Layer::Cloud) => write!(f, "stop the cloud and its agents"),
            Step::Halt(Layer::Gateways) => write!(f, "stop the gateways"),
            Step::Halt(Layer::FileSystems) => write!(f, "stop the file systems"),
            Step::HaltFirst(guests, seconds) => {
                write!(f, "give {} {seconds} s to shut down first", guests.join(", "))
            }
            Step::HaltGuests(seconds) => write!(f, "give the guests {seconds} s to shut down"),
            Step::PowerOff => write!(f, "power off"),
            Step::KeepFile(_) => write!(f, "keep a copy of the file in the cluster"),
            Step::CloudPools => write!(f, "make the cloud's pools and users"),
            Step::OperatorUser(true) => write!(f, "make the Operator tab's user"),
            Step::OperatorUser(false) => write!(f, "remove the Operator tab's user"),
            Step::OperatorKey(true) => write!(f, "write the Operator tab's key"),
            Step::OperatorKey(false) => write!(f, "remove the Operator tab's key"),
            Step::StartCloud(at, _) => write!(f, "run the cloud at {at}"),
            Step::KeepMembers(names) => write!(f, "remove the cloud's members but {}", names.join(", ")),
            Step::AddMember(host, at) => write!(f, "add {host} to the cloud's members at {at}"),
            Step::JoinCloud(_) => write!(f, "join the cloud"),
            Step::PermitAddress => write!(f, "permit the cloud to hold its shared address"),
            Step::ShareAddress(Some(at)) => write!(f, "share the address {at}"),
            Step::ShareAddress(None) => write!(f, "share no address"),
            Step::BackendPools(user, pools) => {
                write!(f, "make client.{user} and its pools {}", pools.join(", "))
            }
            Step::ApplyBackends(backends) => write!(f, "configure the backends {:?}", backends.names()),
            Step::ApplyDirectories(all) => write!(f, "connect the domains {:?} to LDAP", all.0.keys()),
            Step::DataPool(pool, code, _) => {
                write!(f, "keep the data of new images in {pool} in the {code} pool {}", data_pool(pool))
            }
            Step::FetchLogin => write!(f, "fetch the cloud's login"),
            Step::Admit(host, _) => write!(f, "let {host} into the cloud"),
            Step::Reserve(all) => {
                let one = |r: &Reservation| {
                    let text = format!("{} MiB and {} processors of {}", r.memory_mib, r.cpus, r.host);
                    let flags = r.ratio_flags();
                    if flags.is_empty() { text } else { format!("{text} ({})", flags.join(" ")) }
                };
                write!(f, "reserve {}", all.iter().map(one).collect::<Vec<_>>().join(", "))
            }
            Step::ChooseCpu(Some(choice), _) => write!(f, "give guests the CPU model {choice}"),
            Step::ChooseCpu(None, _) => write!(f, "compare the compute hosts' processors"),
            Step::PrepareConsoles(at) => write!(f, "prepare the consoles at {at}"),
            Step::StartAgent(..) => write!(f, "run the cloud's agent"),
            Step::Start(daemon) => write!(f, "start {daemon}"),
            Step::Stop(daemon) => write!(f, "stop {daemon}"),
            Step::Await(daemon) => write!(f, "wait for {daemon}"),
            Step::AwaitSpare(daemon) => write!(f, "wait until {daemon} may stop"),
            Step::Restart(daemon) => write!(f, "restart {daemon}"),
            Step::Retire(daemon) => write!(f, "retire {daemon}"),
            Step::AwaitClean => write!(f, "wait until all PGs are clean"),
            Step::CheckRestore => write!(f, "check that the restore is complete"),
            Step::Health => write!(f, "check the cluster's health"),
            Step::TellLevel => write!(f, "check the format level"),
            Step::FinalizeStorage => write!(f, "finalize the storage's upgrade"),
            Step::FinalizeCloud => write!(f, "finalize the cloud's upgrade"),
        }
    }
}
