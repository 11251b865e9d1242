//! Plans for monitors: a new cluster, its first quorum, and later changes of members and addresses.

use super::planner::{Planner, Stage};
use crate::conf::Conf;
use crate::failure::Failure;
use crate::files;
use crate::step::{Daemon, Step};
use core::net::IpAddr;
use ipnet::IpNet;

/// The networks that the operator has named.
#[derive(Clone, Copy, Debug, Default)]
pub struct Networks {
    /// For monitors and clients.
    pub public: Option<IpNet>,
    /// Between OSDs.
    pub cluster: Option<IpNet>,
}

/// With these, Ceph's clients leave a dead monitor as soon as ours do.
const QUICK_STOCK_CLIENTS: [(&str, &str); 4] = [
    ("mon_client_ping_interval", "1"),
    ("mon_client_ping_timeout", "2"),
    ("objecter_tick_interval", "0.5"),
    ("objecter_timeout", "0.5"),
];

impl Networks {
    pub(super) fn write(self, conf: &mut Conf) {
        for (key, net) in [("public_network", self.public), ("cluster_network", self.cluster)] {
            net.iter().for_each(|net| conf.set(key, &net.to_string()));
        }
    }
}

impl Planner<'_> {
    pub(super) fn mon_address(&self, name: &str) -> Option<IpAddr> {
        self.mons.iter().find(|(n, _)| n == name).map(|(_, ip)| *ip)
    }

    /// A host's address in the public network: the given one, its monitor's, its name's, or its only one.
    pub(super) fn address(&self, name: &str, given: Option<IpAddr>) -> Result<IpAddr, Failure> {
        let host = self.world.host(name)?;
        let nets: Vec<IpNet> = self.conf()?.list("public_network").iter().flat_map(|n| n.parse()).collect();
        let is_public = |ip: &IpAddr| nets.is_empty() || nets.iter().any(|net| net.contains(ip));
        let own: Vec<IpAddr> = host.addresses.iter().copied().filter(is_public).collect();
        let only = own.first().copied().filter(|_| own.len() == 1 || !nets.is_empty());
        let mut usual = self.mon_address(name).into_iter().chain(host.resolved.iter().copied()).chain(only);
        let found = given.or_else(|| usual.find(|ip| own.contains(ip))).filter(|ip| own.contains(ip));
        found.ok_or_else(|| {
            let expected = given.map_or("a clear choice".into(), |ip| ip.to_string());
            let why =
                format!("none of its addresses {:?} is {expected} in the public network", host.addresses);
            Failure::new(why, "name its network: --public-network CIDR, or public_network in the file")
                .on(name)
        })
    }

    /// Refuses a host whose OSDs would find no address of their own to listen on.
    pub(super) fn check_networks(&self, name: &str) -> Result<(), Failure> {
        let addresses = &self.world.host(name)?.addresses;
        for key in ["public_network", "cluster_network"] {
            let text = self.conf()?.get("osd", key).unwrap_or_default();
            let nets: Vec<IpNet> = text.split([',', ';', ' ']).flat_map(str::parse).collect();
            if !nets.is_empty() && !addresses.iter().any(|ip| nets.iter().any(|net| net.contains(ip))) {
                let why = format!("none of its addresses {addresses:?} is in the {key} {text}");
                return Err(Failure::new(why, format!("give it an address there, or correct {key}")).on(name));
            }
        }

        Ok(())
    }

    /// `new --fsid`: refuses a folder whose cluster has another id.
    pub fn check_fsid(&self, wanted: &str) -> Result<(), Failure> {
        match self.conf().ok().filter(|_| self.files.contains(files::MON)).and_then(Conf::fsid) {
            Some(fsid) if fsid != wanted => Err(Failure::new(
                format!("this folder has the cluster {fsid}"),
                "take another folder; or, to start over: ceph-deploy forgetkeys",
            )),
            _ => Ok(()),
        }
    }

    /// `new`, with each monitor's address where that was given. A folder with a cluster keeps it.
    pub fn new_cluster(&mut self, mons: &[(&str, Option<IpAddr>)], nets: Networks) -> Result<(), Failure> {
        if let Some(mut conf) = self.conf().ok().filter(|_| self.files.contains(files::MON)).cloned() {
            if !mons.iter().map(|(name, _)| *name).eq(conf.list("mon_initial_members")) {
                let next = "ceph-deploy mon add HOST; or, to start over: ceph-deploy forgetkeys";
                return Err(Failure::new("this folder has a cluster with other monitors", next));
            }
            nets.write(&mut conf);
            self.write_conf(conf);
            return Ok(());
        }

        // The operator's options stay.
        let mut conf = self.conf.clone().unwrap_or_default();
        conf.set("fsid", &self.world.new_fsid);
        nets.write(&mut conf);
        self.conf = Some(conf.clone());
        self.mons.clear();

        for (name, given) in mons {
            self.check_not_foreign(name)?;
            self.check_hostname(name)?;
            let ip = self.address(name, *given)?;
            if self.mons.iter().any(|(_, other)| *other == ip) {
                return Err(Failure::new(format!("two monitors would be at {ip}"), Failure::AGAIN).on(name));
            }
            self.mons.push(((*name).into(), ip));
        }

        conf.set_monitors(&self.mons);
        for side in ["cluster", "service", "client"] {
            conf.set(&format!("auth_{side}_required"), "cephx");
        }
        for (option, seconds) in QUICK_STOCK_CLIENTS {
            conf.set(option, seconds);
        }

        if self.mons.iter().any(|(_, ip)| ip.is_ipv6()) {
            conf.set("ms_bind_ipv6", "true");
            conf.set("ms_bind_ipv4", "false");
        }

        self.conf = None;
        self.write_conf(conf);
        self.local(Stage::NewMonKey);

        // Keys that lie here are an older cluster's.
        self.files = [files::CONF, files::MON].map(String::from).into();
        Ok(())
    }

    /// `mon create`, by default of the initial members. In a cluster with a quorum the monitors join it.
    pub fn create_mons(&mut self, names: &[&str]) -> Result<(), Failure> {
        let conf = self.conf()?.clone();
        let initial = conf.list("mon_initial_members");
        for name in if names.is_empty() { &initial } else { names } {
            if !self.quorum.is_empty() {
                self.add_mon(name, None)?;
                continue;
            }

            self.equip(name)?;
            let mon = Daemon::Mon((*name).into());
            match self.world.host(name)?.state(&mon) {
                Some(state) if state.runs() => {}
                Some(_) => self.step(name, Step::Start(mon))?,
                None if self.world.members().any(|(_, host)| !host.osds.is_empty()) => {
                    let why = "the cluster has OSDs but no quorum, and new monitors would not know its data";
                    return Err(
                        Failure::new(why, "start the old monitors, or: loligo mon rebuild --help").on(name)
                    );
                }
                None if initial.contains(name) => self.step(name, Step::FoundMon((*name).into()))?,
                None => {
                    let why = "it is not in mon_initial_members, and there is no quorum to join";
                    return Err(Failure::new(why, "ceph-deploy mon create-initial").on(name));
                }
            }
        }

        self.publish_mons()
    }

    /// `mon create-initial`.
    pub fn create_initial(&mut self) -> Result<(), Failure> {
        self.create_mons(&[])?;
        if self.quorum.is_empty() {
            self.barrier();
            for name in self.conf()?.clone().list("mon_initial_members") {
                self.step(name, Step::Await(Daemon::Mon(name.into())))?;
                self.quorum.push(name.into());
            }
        }

        self.gather_keys()
    }

    /// `gatherkeys`.
    pub fn gather_keys(&mut self) -> Result<(), Failure> {
        self.conf()?;
        self.at_monitor(Step::GatherKeys)
    }

    /// `mon add` and `mon move`: the host has a monitor at its address afterwards.
    pub fn add_mon(&mut self, name: &str, given: Option<IpAddr>) -> Result<(), Failure> {
        self.cluster()?;
        self.equip(name)?;
        let address = self.address(name, given)?;
        if self.mon_address(name).is_some_and(|old| old != address) {
            self.drop_mon(name)?;
        }

        self.join_mon(name, address)
    }

    pub(super) fn join_mon(&mut self, name: &str, address: IpAddr) -> Result<(), Failure> {
        let mon = Daemon::Mon(name.into());
        if self.mon_address(name).is_none() {
            // A store that the map does not know is from an earlier incarnation.
            if self.world.host(name)?.state(&mon).is_some() {
                self.alone(name, Step::Retire(mon))?;
            }
            self.mons.push((name.into(), address));
        }

        if !self.quorum.iter().any(|q| q == name) {
            self.alone(name, Step::JoinMon(name.into(), address))?;
            self.quorum.push(name.into());
        }

        Ok(())
    }

    /// Takes a monitor out of the map, if the others are a majority without it.
    pub(super) fn drop_mon(&mut self, name: &str) -> Result<(), Failure> {
        if self.mon_address(name).is_none() {
            return Ok(());
        }

        self.mons.retain(|(n, _)| n != name);
        self.quorum.retain(|n| n != name);
        if self.quorum.len() * 2 <= self.mons.len() {
            let why = format!("the cluster has no quorum without mon.{name}");
            return Err(Failure::new(why, "bring the others back, or: ceph-deploy mon add OTHER").on(name));
        }

        self.at_monitor(Step::DropMon(name.into()))
    }

    /// `mon destroy`. A host that does not answer is not needed for it.
    pub fn destroy_mon(&mut self, name: &str) -> Result<(), Failure> {
        self.check_known(name)?;
        let mon = Daemon::Mon(name.into());
        if self.mon_address(name).is_some() {
            self.plan.losses.push(format!("{name}: {mon}"));
        }

        self.drop_mon(name)?;
        if self.world.members().any(|(n, host)| n == name && host.state(&mon).is_some()) {
            self.alone(name, Step::Retire(mon))?;
        }

        Ok(())
    }

    /// Writes the monitors' addresses into the `ceph.conf` of the working folder and of all known hosts.
    pub fn publish_mons(&mut self) -> Result<(), Failure> {
        let Some((host, cluster)) = self.world.quorum().next().zip(self.world.cluster()) else {
            return Ok(());
        };
        if cluster.has_own_ports {
            self.warn(host, "the monitors have ports of their own, so mon_host is yours to edit");
            return Ok(());
        }
        let mut conf = self.conf()?.clone();

        // The old order stays, so that an unchanged map changes no file.
        let old = conf.list("mon_initial_members");
        self.mons.sort_by_key(|(name, _)| old.iter().position(|o| o == name).unwrap_or(usize::MAX));
        conf.set_monitors(&self.mons);

        let mut hosts = self.pushed.clone();
        hosts.extend(self.world.members().map(|(name, _)| name.to_owned()));
        let is_changed = self.conf.as_ref() != Some(&conf);
        self.write_conf(conf);

        let stages = self.plan.stages.clone();
        let stays = |name: &&String| !stages.contains(&Stage::Forget((*name).clone()));
        for name in self.world.hosts.keys().filter(stays) {
            if hosts.contains(name) {
                self.push_conf(name)?;
            } else if is_changed && self.world.host(name).is_err() {
                self.warn(
                    name,
                    format!("it keeps the old mon_host; when it is back: ceph-deploy config push {name}"),
                );
            }
        }

        Ok(())
    }
}
