//! The part of `deploy apply` for the cloud: members, their shared address, backends, agents and consoles.

use super::line::Line;
use super::planner::{Planner, Stage};
use crate::backends::Backends;
use crate::directories::Directories;
use crate::facts::{Host, Package};
use crate::failure::Failure;
use crate::files;
use crate::outlook;
use crate::reserved::reservation;
use crate::spec::{CLIENT_LIB, Hypervisor, NOVNC, Role, Spec};
use crate::step::{Daemon, Step};
use core::net::{IpAddr, SocketAddr};

/// The port of the cloud's services. It is Keystone's.
const CLOUD_PORT: u16 = 5000;
/// The port of Nova's proxy for noVNC.
const CONSOLE_PORT: u16 = 6080;
/// The member that has made the cloud. Those that join are named as their hosts.
const FIRST_MEMBER: &str = "a";

fn member_name(host: &Host) -> &str {
    host.cloud_member.as_deref().unwrap_or(FIRST_MEMBER)
}

impl<'w> Planner<'w> {
    /// The hosts that say that they have a member's folder.
    pub(super) fn cloud_hosts(&self) -> Vec<(&'w str, &'w Host)> {
        self.world.members().filter(|(_, host)| host.state(&Daemon::Cloud).is_some()).collect()
    }

    /// Only hosts with the role get the cloud's secret or login, and have a say in who is a member.
    pub(super) fn cloud(&mut self, spec: &Spec) -> Result<(), Failure> {
        let mut desired = Vec::new();
        for (name, host) in spec.with(Role::Cloud) {
            desired.push((name, SocketAddr::new(self.address(name, host.address)?, CLOUD_PORT)));
        }
        let address = |name: &str| desired.iter().find(|(n, _)| *n == name).map(|(_, at)| *at);
        let (mut staying, leaving): (Vec<_>, Vec<_>) =
            self.cloud_hosts().into_iter().partition(|(name, _)| address(name).is_some());
        if let Some((name, _)) = leaving.first().filter(|_| staying.is_empty()) {
            let next = "keep its role \"cloud\" until another host has joined";
            return Err(Failure::new("it runs the cloud, and no member would stay", next).on(name));
        }
        staying.sort_by_key(|(_, host)| (member_name(host) != FIRST_MEMBER, member_name(host)));
        if let Some(pair) = staying.windows(2).find(|pair| member_name(pair[0].1) == member_name(pair[1].1)) {
            let why = format!("{} and {} have two clouds, or copies of one member", pair[0].0, pair[1].0);
            let next = "on the wrong one: systemctl disable --now loligo-cloud, and move its folder away";
            return Err(Failure::new(why, next));
        }
        let stays = |name: &str| staying.iter().any(|(n, _)| *n == name);
        let first = desired.iter().find(|(name, _)| staying.first().is_none_or(|(n, _)| n == name));
        let Some((first, at)) = first.copied() else { return Ok(()) };

        if staying.is_empty() && spec.restore_from.is_none() {
            self.check_no_former_cloud(spec)?;
        }

        self.at_monitor(Step::CloudPools)?;
        // A client learns its rights when it connects. So all are given before the cloud starts.
        let mut users = vec!["client.glance".to_owned(), "client.cinder".to_owned()];
        for (user, pools) in spec.backends.iter().flat_map(Backends::own_pools) {
            users.push(format!("client.{user}"));
            self.at_monitor(Step::BackendPools(user, pools))?;
        }
        self.data_pools(spec, users)?;
        if staying.is_empty() {
            self.restore(spec, first)?;
        }
        // After a power cut of all, each waits for a majority. So they start side by side.
        for (name, at) in desired.iter().filter(|(name, _)| *name == first || stays(name)) {
            self.step(name, Step::StartCloud(*at, spec.tls.filter(|_| *name == first)))?;
        }
        // Dead members go before new ones come: they would count against the majority.
        if staying.iter().any(|(_, host)| host.cloud_member.is_some()) || !leaving.is_empty() {
            let names = staying.iter().map(|(_, host)| member_name(host).to_owned()).collect();
            self.alone(first, Step::KeepMembers(names))?;
        }
        for (name, _) in &leaving {
            self.retire(name, &Daemon::Cloud)?;
            self.left_cloud.insert((*name).to_owned());
        }
        for (name, at) in desired.iter().filter(|(name, _)| *name != first && !stays(name)) {
            self.alone(first, Step::AddMember((*name).into(), *at))?;
            self.alone(name, Step::JoinCloud((*name).into()))?;
            self.local(Stage::Delete(files::join(name)));
            self.alone(name, Step::StartCloud(*at, None))?;
        }
        if spec.cloud_address.is_some() {
            desired.iter().try_for_each(|(name, _)| self.alone(name, Step::PermitAddress))?;
        }
        let shared = spec.cloud_address.map(|ip| SocketAddr::new(ip.into(), CLOUD_PORT));
        self.alone(first, Step::ShareAddress(shared))?;
        if let Some(backends) = &spec.backends {
            self.backends(spec, first, backends.clone())?;
        }
        self.designate(spec)?;
        self.sign_on(spec)?;
        self.directories(first, &spec.ldap)?;
        // An `openrc` that lies here may have a newer password than the host's.
        if staying.is_empty() || !self.files.contains(files::OPENRC) {
            self.alone(first, Step::FetchLogin)?;
        }
        for (agent, _) in spec.with(Role::Compute) {
            let is_known = !staying.is_empty() && self.world.host(agent)?.state(&Daemon::Agent).is_some();
            if !is_known || !self.files.contains(&files::agent_secret(agent)) {
                self.alone(first, Step::Admit(agent.into(), at))?;
            }
        }
        let urls: Vec<String> = desired.iter().map(|(_, at)| format!("http://{at}/compute")).collect();
        let has_tls = staying.first().map_or(spec.tls != Some(false), |(_, host)| host.cloud_has_tls);
        let computes: Vec<String> = spec.with(Role::Compute).map(|(name, _)| name.to_owned()).collect();
        if computes.is_empty() {
            return Ok(());
        }
        // Before a new host's agent runs, so that no server takes the reserved resources.
        self.reserve(spec, first)?;
        self.agents(spec, &urls.join(","), has_tls)?;
        let choice = spec.cpu().map_err(|e| Failure::new(e.to_string(), "correct the file"))?;
        self.alone(first, Step::ChooseCpu(choice, computes))
    }

    /// A new cloud would admit the agents of a lost one, and tell them that nothing is to run.
    fn check_no_former_cloud(&self, spec: &Spec) -> Result<(), Failure> {
        for (name, _) in spec.with(Role::Compute) {
            if self.world.host(name)?.state(&Daemon::Agent).is_some() {
                let why = "it has the agent of a cloud, and no host has that cloud's database";
                let next = "restore the database (docs/operate/cloud-records.md). For an empty cloud, stop \
                            loligo-agent and move /var/lib/loligo/agent away";
                return Err(Failure::new(why, next).on(name));
            }
        }

        Ok(())
    }

    /// One member at a time.
    fn designate(&mut self, spec: &Spec) -> Result<(), Failure> {
        if spec.designate.is_none() && !self.world.members().any(|(_, host)| host.cloud_has_designate) {
            return Ok(());
        }

        for (name, _) in spec.with(Role::Cloud) {
            if self.world.host(name)?.package == Package::Other {
                return Err(Failure::new("it has another build of loligo", "loligo deploy upgrade").on(name));
            }
            self.alone(name, Step::SetDesignate(spec.designate.clone().map(Box::new)))?;
        }

        Ok(())
    }

    /// One member at a time. A new one has got the section with its join file, and needs the CA.
    fn sign_on(&mut self, spec: &Spec) -> Result<(), Failure> {
        if let Some(file) =
            spec.openid.iter().flat_map(|openid| openid.files()).find(|file| !self.files.contains(file))
        {
            return Err(Failure::new(format!("{file} is missing"), "put it into the working folder"));
        }
        if spec.openid.is_none() && !self.world.members().any(|(_, host)| host.cloud_has_sign_on) {
            return Ok(());
        }

        for (name, _) in spec.with(Role::Cloud) {
            if self.world.host(name)?.package == Package::Other {
                return Err(Failure::new("it has another build of loligo", "loligo deploy upgrade").on(name));
            }
            self.alone(name, Step::SetSignOn(spec.openid.clone().map(Box::new)))?;
        }

        Ok(())
    }

    fn directories(&mut self, member: &str, directories: &Directories) -> Result<(), Failure> {
        if directories.0.is_empty() {
            return Ok(());
        }
        if let Some(file) = directories.files().iter().find(|file| !self.files.contains(*file)) {
            return Err(Failure::new(format!("{file} is missing"), "put it into the working folder"));
        }

        self.alone(member, Step::ApplyDirectories(directories.clone()))
    }

    fn reserve(&mut self, spec: &Spec, member: &str) -> Result<(), Failure> {
        let mut all = Vec::new();
        for (name, desired) in spec.with(Role::Compute) {
            let host = self.world.host(name)?;
            let osds: Vec<_> = desired.osds.iter().flat_map(|disks| Line::new(host, disks).ids()).collect();
            let (reserved, warnings) = reservation(name, desired, host, &osds, self.memory_config()?);

            let is_too_much = |key, has| {
                let next = format!("lower {key}");
                Err(Failure::new(format!("{key} is more than its {has}"), next).on(name))
            };
            if desired.runs_guests() && desired.reserved_host_memory_mb > Some(host.memory_mib) {
                return is_too_much("reserved_host_memory_mb", format!("{} MiB", host.memory_mib));
            }
            if desired.runs_guests() && desired.reserved_host_cpus > Some(host.cpus) {
                return is_too_much("reserved_host_cpus", format!("{} processors", host.cpus));
            }

            warnings.into_iter().for_each(|warning| self.warn(name, warning));
            all.push(reserved);
        }

        self.alone(member, Step::Reserve(all))
    }

    fn backends(&mut self, spec: &Spec, member: &str, mut backends: Backends) -> Result<(), Failure> {
        if let Some(shared) = spec.iscsi_address {
            let gateways = spec.with(Role::Iscsi).map(|(name, host)| self.address(name, host.address));
            let gateways = gateways.collect::<Result<Vec<_>, _>>()?;
            for name in backends.use_shared_address(shared, &gateways) {
                let text = format!(
                    "backend {name} names one gateway, so its servers wait while that is down. Remove its \
                     target_ip_address, or set it to {shared}"
                );
                self.warn(member, text);
            }
        }

        if let Some(file) = backends.files().iter().find(|file| !self.files.contains(*file)) {
            let next = "copy it from the other cluster into the working folder";
            return Err(Failure::new(format!("a backend names {file}, which is not here"), next));
        }
        self.alone(member, Step::ApplyBackends(backends))
    }

    fn check_address(&self, host: &str, key: &str, address: IpAddr) -> Result<(), Failure> {
        if self.world.host(host)?.addresses.contains(&address) {
            return Ok(());
        }
        let next = format!("give it that address, or correct {key}");
        Err(Failure::new(format!("it has no address {address}"), next).on(host))
    }

    /// Where a compute host serves consoles, if it does.
    fn console_address(
        &mut self,
        spec: &Spec,
        name: &str,
        has_tls: bool,
    ) -> Result<Option<SocketAddr>, Failure> {
        let host = &spec.hosts[name];
        if let Some(at) = host.console_address {
            return self.check_address(name, "console_address", at.ip()).map(|()| Some(at));
        }
        if !host.runs_guests() || !spec.consoles.unwrap_or(has_tls) {
            return Ok(None);
        }

        match self.address(name, host.address) {
            Err(failure) if spec.consoles.is_none() => {
                self.warn(name, format!("it serves no consoles without console_address: {}", failure.why));
                Ok(None)
            }
            found => Ok(Some(SocketAddr::new(found?, CONSOLE_PORT))),
        }
    }

    /// Whether a host's guests load loligo's librbd. Only the file changes that for a host that has an agent.
    fn gets_client_lib(&self, spec: &Spec, name: &str) -> Result<bool, Failure> {
        let desired = &spec.hosts[name];
        let host = self.world.host(name)?;
        if !desired.runs_guests() {
            return Ok(false);
        }
        if let Some(chosen) = desired.client_lib.or(host.uses_client_lib) {
            return Ok(chosen);
        }

        // A new host follows the others, of which a new cloud has none. Those with the key count as
        // exceptions, unless all have it.
        let (with_key, without_key): (Vec<_>, Vec<_>) = self
            .world
            .members()
            .filter_map(|(name, other)| Some((name, other.uses_client_lib?)))
            .partition(|(name, _)| spec.hosts.get(*name).is_some_and(|other| other.client_lib.is_some()));
        let others = if without_key.is_empty() { with_key } else { without_key };
        Ok(host.has_client_lib && others.iter().all(|(_, uses_it)| *uses_it))
    }

    fn agents(&mut self, spec: &Spec, urls: &str, has_tls: bool) -> Result<(), Failure> {
        for (agent, host) in spec.with(Role::Compute) {
            let hypervisor = match host.hypervisor {
                Hypervisor::Kvm => "--virt-type=kvm",
                Hypervisor::Qemu => "--virt-type=qemu",
                Hypervisor::Fake => "--fake",
            };

            let mut flags = vec![format!("--cloud={urls}"), format!("--host={agent}"), hypervisor.into()];
            flags.extend(host.bridges.iter().map(|(net, bridge)| format!("--bridge={net}:{bridge}")));
            for (network, bridge) in &host.bridges {
                if !self.world.host(agent)?.devices.contains(bridge) {
                    self.warn(agent, outlook::missing_bridge(network, bridge));
                }
            }

            if self.gets_client_lib(spec, agent)? {
                flags.push(format!("--client-lib={CLIENT_LIB}"));
            }
            if let Some(address) = host.tunnel_address {
                self.check_address(agent, "tunnel_address", address)?;
                flags.push(format!("--tunnel-address={address}"));
            }

            if let Some(at) = self.console_address(spec, agent, has_tls)? {
                flags.extend([format!("--screens={at}"), format!("--novnc={NOVNC}/usr/share/novnc")]);
                self.step(agent, Step::PrepareConsoles(at))?;
            }
            self.step(agent, Step::StartAgent(agent.into(), flags))?;
        }

        Ok(())
    }
}
