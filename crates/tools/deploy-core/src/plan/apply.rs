//! The plan of `deploy apply`: the cluster becomes as its file says. All that is new comes before all that
//! goes.

use super::line::Line;
use super::monitors::Networks;
use super::planner::{Planner, Stage};
use crate::conf::Conf;
use crate::disks::Record;
use crate::doubts;
use crate::erasure::data_pool;
use crate::facts::{Host, Osd, Package};
use crate::failure::Failure;
use crate::files;
use crate::spec::{HostSpec, Hypervisor, Role, Spec};
use crate::step::{Daemon, Step};
use core::net::SocketAddr;
use std::collections::BTreeSet;

/// As that of stock's dashboard.
const DASHBOARD_PORT: u16 = 8443;

/// A host's OSDs that no line means.
fn unwanted<'h>(host: &'h Host, desired: &'h HostSpec) -> impl Iterator<Item = &'h Record> {
    let lines: Vec<Line> = desired.osds.iter().map(|disks| Line::new(host, disks)).collect();
    host.osds.iter().filter(move |r| !lines.iter().any(|line| line.keeps(r)))
}

impl Planner<'_> {
    /// `apply`.
    pub fn apply(&mut self, spec: &Spec) -> Result<(), Failure> {
        let mons: Vec<_> = spec.with(Role::Mon).map(|(name, host)| (name, host.address)).collect();
        let nets = Networks { public: spec.public_network, cluster: spec.cluster_network };
        let has_daemons = self.world.members().any(|(_, host)| !host.daemons.is_empty());
        if self.conf().is_err() || !(has_daemons || self.files.contains(files::MON)) {
            self.new_cluster(&mons, nets)?;
            // A former cluster's keys are void, but not the files that the operator has brought.
            let named =
                spec.steward().files().into_iter().chain(spec.backends.iter().flat_map(|all| all.files()));
            let named = named.chain(spec.openid.iter().flat_map(|openid| openid.files()));
            let named = named.chain(spec.ldap.files());
            let named = named.chain(spec.proxy.iter().filter_map(|proxy| proxy.password_file.clone()));
            self.files.extend(named.filter(|file| self.world.files.contains(file)));
        }

        let mut conf = self.conf()?.clone();
        nets.write(&mut conf);
        self.write_conf(conf);
        self.check_replica_hosts(spec, !has_daemons)?;
        for doubt in doubts::of(spec) {
            self.warn(files::SPEC, doubt);
        }
        self.warn_of_drift(spec);

        for name in spec.hosts.keys() {
            match self.world.host(name)?.package {
                Package::Other => {
                    self.warn(name, "it has another build of loligo: see `loligo deploy upgrade`")
                }
                _ => self.install(name)?,
            }
            self.equip(name)?;
        }

        // A package that cannot be had shall be named before any daemon starts.
        for (name, _) in spec.with(Role::Compute).filter(|(_, host)| host.hypervisor != Hypervisor::Fake) {
            if self.world.host(name)?.daemons.iter().all(|(daemon, _)| *daemon != Daemon::Agent) {
                self.step(name, Step::RequireHypervisor)?;
            }
        }

        if self.world.cluster().is_some() {
            self.gather_keys()?;
            mons.iter().try_for_each(|(name, address)| self.add_mon(name, *address))?;
        } else {
            let desired: BTreeSet<&str> = mons.iter().map(|(name, _)| *name).collect();
            if desired != self.conf()?.list("mon_initial_members").into_iter().collect() {
                let why =
                    "the file names other monitors than ceph.conf, and there is no quorum to change them";
                return Err(Failure::new(
                    why,
                    "ceph-deploy mon create-initial; to start over: ceph-deploy forgetkeys",
                ));
            }

            self.create_initial()?;
        }

        spec.hosts.iter().try_for_each(|(name, host)| self.grow(name, host))?;
        self.check_shared_drives(spec)?;
        self.allow_single_host(spec)?;
        self.propose_osds(spec)?;
        self.gateways(spec)?;

        // A cloud makes them between its users and its start.
        if spec.with(Role::Cloud).next().is_none() {
            self.data_pools(spec, Vec::new())?;
        }

        // A cloud may be restored from a store behind it.
        self.proxy(spec)?;
        self.cloud(spec)?;
        self.s3(spec)?;
        // A restore brings the NFS cluster back with its former address, so the file's comes after that.
        self.nfs(spec)?;
        self.shrink(spec)?;
        self.spread_over_hosts(spec)?;
        self.publish_mons()?;
        spec.vlan_ranges.iter().for_each(|ranges| self.local(Stage::SetVlanRanges(ranges.clone())));
        spec.initial.resources().into_iter().for_each(|resource| self.local(Stage::Create(resource)));

        self.operator_tab(spec)?;
        let dashboards = self.dashboards(spec)?;
        self.disk_services(spec)?;
        self.stewards(spec, dashboards)?;

        self.keep_file(spec)?;
        self.at_monitor(Step::Health)?;

        // It comes last, since the cloud must run with what has come back.
        if spec.restore_from.is_some() {
            self.at_monitor(Step::CheckRestore)?;
        }
        Ok(())
    }

    /// Returns each host that serves the page, with its address.
    fn dashboards(&mut self, spec: &Spec) -> Result<Vec<(String, SocketAddr)>, Failure> {
        let mut serving = Vec::new();
        let has_cloud = spec.with(Role::Cloud).next().is_some();
        let Some(is_desired) = spec.dashboard.or((!has_cloud).then_some(true)) else { return Ok(serving) };
        let port = spec.dashboard_port.map_or(DASHBOARD_PORT, u16::from);
        self.barrier();

        for (name, host) in spec.with(Role::Mon) {
            if !is_desired {
                self.step(name, Step::StopDashboard(name.into()))?;
            } else if self.world.host(name)?.package != Package::Other {
                // Another build may lack the unit.
                let ip = self.mon_address(name).map_or_else(|| self.address(name, host.address), Ok)?;
                self.step(name, Step::StartDashboard(name.into(), (ip, port).into()))?;
                serving.push((name.to_owned(), (ip, port).into()));
            }
        }

        Ok(serving)
    }

    /// Hosts take disk jobs if one of the web pages can give them some.
    fn disk_services(&mut self, spec: &Spec) -> Result<(), Failure> {
        let has_cloud = spec.with(Role::Cloud).next().is_some();
        let is_desired = spec.is_managed_from_cloud() || spec.dashboard.unwrap_or(!has_cloud);

        // The page of a cluster that has got its cloud later runs on, and still gives jobs.
        if !is_desired && spec.dashboard.is_none() {
            return Ok(());
        }

        for (name, desired) in &spec.hosts {
            let host = self.world.host(name)?;
            if !is_desired && host.serves_disks {
                self.step(name, Step::ServeDisks(name.clone(), false))?;
            } else if is_desired
                && !host.serves_disks
                && !desired.osds.is_empty()
                && host.package != Package::Other
            {
                self.at_monitor(Step::DiskUser(name.clone()))?;
                self.alone(name, Step::ServeDisks(name.clone(), true))?;
                self.local(Stage::Delete(files::disk_keyring(name)));
            }
        }

        Ok(())
    }

    fn grow(&mut self, name: &str, desired: &HostSpec) -> Result<(), Failure> {
        let host = self.world.host(name)?;
        if desired.roles.contains(&Role::Admin) {
            self.admin(name)?;
        }

        // OSDs that exist would fail at their next start.
        let nets = |conf: &Conf| ["public_network", "cluster_network"].map(|key| conf.list(key).join(","));
        if !desired.osds.is_empty() && self.world.conf.as_ref().map(nets) != Some(nets(self.conf()?)) {
            self.check_networks(name)?;
        }

        desired.osds.iter().try_for_each(|disks| self.grow_line(name, disks))?;
        let has_mds = host.daemons.iter().any(|(d, state)| matches!(d, Daemon::Mds(_)) && state.runs());
        if desired.roles.contains(&Role::Mds) && !has_mds {
            self.create_mds(name, name)?;
        }

        Ok(())
    }

    pub(super) fn data_pools(&mut self, spec: &Spec, users: Vec<String>) -> Result<(), Failure> {
        for (pool, code) in &spec.erasure_codes {
            self.at_monitor(Step::DataPool(pool.clone(), code.clone(), users.clone()))?;
        }
        Ok(())
    }

    /// One at a time, since new rights restart a gateway.
    fn gateways(&mut self, spec: &Spec) -> Result<(), Failure> {
        if !spec.iscsi_pools.is_empty() {
            let coded = spec.iscsi_pools.iter().filter(|pool| spec.erasure_codes.contains_key(*pool));
            let pools = spec.iscsi_pools.iter().cloned().chain(coded.map(|pool| data_pool(pool)));
            self.at_monitor(Step::IscsiUser(pools.collect()))?;
        }

        for (name, host) in spec.with(Role::Iscsi) {
            let address = self.address(name, host.address)?;
            let Some(shared) = spec.iscsi_address else {
                self.alone(name, Step::StartIscsi(address))?;
                continue;
            };

            if self.world.host(name)?.package == Package::Other {
                return Err(Failure::new("it has another build of loligo", "loligo deploy upgrade").on(name));
            }
            if address == shared {
                let why = format!("{shared} is its own address, and cannot move to another host");
                return Err(Failure::new(why, "set a free iscsi_address").on(name));
            }
            self.alone(name, Step::StartSharingIscsi(address, shared))?;
        }

        Ok(())
    }

    /// One at a time, since new flags restart a gateway.
    fn s3(&mut self, spec: &Spec) -> Result<(), Failure> {
        let s3 = spec.s3.clone().unwrap_or_default();
        let mut first = None;
        for (name, host) in spec.with(Role::S3) {
            let at = s3.listener(self.address(name, host.address)?);
            if *first.get_or_insert(at) == at {
                self.at_monitor(Step::PrepareS3(s3.data_pool.clone()))?;
            }
            self.alone(name, Step::StartS3(at, s3.flags()))?;
        }

        if let Some(flags) = s3.limit_flags() {
            self.at_monitor(Step::LimitS3(flags))?;
        }

        let endpoint = first.filter(|_| spec.with(Role::Cloud).next().is_some()).map(|at| s3.endpoint(at));
        endpoint.map_or(Ok(()), |endpoint| self.at_monitor(Step::JoinS3(endpoint)))
    }

    /// All OSDs that go are emptied at once. So no data moves to one of them, and a dead one holds none up.
    fn shed_osds(&mut self, spec: &Spec) -> Result<(), Failure> {
        let Some(cluster) = self.world.cluster() else { return Ok(()) };
        let mut uuids = BTreeSet::new();
        for (name, desired) in &spec.hosts {
            let records = &self.world.host(name)?.osds;
            let own = cluster.osds.iter().filter(|o| records.iter().any(|r| r.uuid == o.uuid));
            if let Some(old) = own.filter_map(|o| o.host.as_ref()).find(|h| !spec.hosts.contains_key(*h)) {
                let why = format!("CRUSH has its OSDs under the host {old}, which the file does not name");
                return Err(Failure::new(why, format!("ceph-deploy host rename {old} {name}")).on(name));
            }
            let unwanted = unwanted(self.world.host(name)?, desired);
            uuids.extend(unwanted.filter(|r| !self.runs_elsewhere(name, r)).map(|r| &r.uuid));
        }

        // An orphan is an OSD that no host has a record of. A removal that was cut off leaves one.
        let records = || self.world.hosts.values().flatten().flat_map(|host| &host.osds);
        let is_orphan = |o: &Osd| !o.is_up && !records().any(|r| r.uuid == o.uuid);
        let goes = |o: &&Osd| {
            uuids.contains(&o.uuid)
                || o.host.as_ref().is_some_and(|h| !spec.hosts.contains_key(h) || is_orphan(o))
        };
        self.remove_osds(&cluster.osds.iter().filter(goes).map(|o| o.id).collect::<Vec<_>>())
    }

    fn shrink(&mut self, spec: &Spec) -> Result<(), Failure> {
        self.barrier();
        self.shed_osds(spec)?;
        for (name, desired) in &spec.hosts {
            let host = self.world.host(name)?;
            let ids: Vec<u32> = unwanted(host, desired).filter_map(|r| r.id).collect();
            if !ids.is_empty() {
                self.remove_osds_of(name, &ids)?;
            }

            let has_mon =
                self.mon_address(name).is_some() || host.state(&Daemon::Mon(name.clone())).is_some();
            if has_mon && !desired.roles.contains(&Role::Mon) {
                self.destroy_mon(name)?;
            }

            for (daemon, _) in &host.daemons {
                match daemon {
                    Daemon::Mds(_) if !desired.roles.contains(&Role::Mds) => self.retire(name, daemon)?,
                    Daemon::Iscsi if !desired.roles.contains(&Role::Iscsi) => self.retire(name, daemon)?,
                    Daemon::Nfs if !desired.roles.contains(&Role::Nfs) => self.retire(name, daemon)?,
                    Daemon::S3 if !desired.roles.contains(&Role::S3) => self.retire(name, daemon)?,
                    Daemon::Agent if !desired.roles.contains(&Role::Compute) => self.retire(name, daemon)?,
                    _ => {}
                }
            }
        }

        let Some(cluster) = self.world.cluster() else { return Ok(()) };
        let mapped = cluster.buckets.iter().chain(cluster.mons.iter().map(|(name, _)| name));
        let working = self.world.members().filter(|(_, h)| !h.daemons.is_empty()).map(|(name, _)| name);
        let all: BTreeSet<&str> = mapped.map(String::as_str).chain(working).collect();
        all.into_iter()
            .filter(|name| !spec.hosts.contains_key(*name))
            .try_for_each(|name| self.remove_host(name))
    }
}
