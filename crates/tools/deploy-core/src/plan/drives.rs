//! Several OSDs on one drive: how many a host can keep busy, and when they would endanger data.
//!
//! CRUSH knows hosts and OSDs, but no drives. So the copies of an object lie on different drives only if the
//! failure domain is at least the host, or if each drive has one OSD.

use super::line::Line;
use super::planner::Planner;
use crate::disks::Disks;
use crate::erasure::{FailureDomain, data_pool};
use crate::facts::{Host, SINGLE_HOST_RULE};
use crate::failure::Failure;
use crate::path_info::{OsdPaths, PathKind};
use crate::reserved::of_daemons;
use crate::spec::{HostSpec, Spec};
use std::collections::{BTreeMap, BTreeSet};

/// Each further OSD costs memory, PGs and connections, and gets smaller batches.
const PROPOSED_MAX: usize = 4;
/// A smaller share is not worth an OSD's memory.
const SHARE_BYTES_MIN: u64 = 200 << 30;
/// Fewer hosts can keep three replicas only with the failure domain `osd`.
const HOSTS_MIN: usize = 3;

/// A pool or setting with the failure domain `osd`.
struct OsdDomain {
    /// Its name in a message.
    what: String,
    device_class: Option<String>,
    /// This plan creates it.
    is_new: bool,
}

impl OsdDomain {
    fn covers(&self, class: &str) -> bool {
        self.device_class.as_deref().is_none_or(|own| own == class)
    }

    fn danger(&self, drive: &str) -> String {
        format!(
            "{drive} could hold several copies of an object: it has several OSDs, and {} has \
             the failure domain osd",
            self.what
        )
    }
}

/// The OSDs that have their data on one drive after the plan.
#[derive(Default)]
struct Drive<'w> {
    /// The device class of each.
    classes: Vec<&'w str>,
    /// One comes from an item that has no OSD yet. A successor in a divided disk does not count.
    is_new: bool,
}

/// True for an item with one OSD on a blank NVMe drive, which could have several.
fn is_divisible(host: &Host, disks: &Disks) -> bool {
    let paths = OsdPaths::of(disks, |path| host.path_info(path));
    let data = &paths.data;
    let is_fast = data.real.starts_with("/dev/nvme") && !data.is_rotational;
    let is_new = data.osds.is_empty() && Line::new(host, disks).ids() == [None];
    let are_whole = paths.beside_data().chain([data]).all(|path| path.kind == PathKind::Disk);
    is_fast && is_new && are_whole && data.bytes >= 2 * SHARE_BYTES_MIN
}

impl<'w> Planner<'w> {
    /// The cluster's pools, those that `ceph.conf` will shape, and those that the file adds.
    fn osd_domains(&self, spec: Option<&Spec>) -> Result<Vec<OsdDomain>, Failure> {
        let pools = self.world.cluster().map_or(&[][..], |cluster| &cluster.osd_domain_pools);
        let mut all = Vec::new();
        for pool in pools {
            let what = format!("the pool {}", pool.name);
            all.push(OsdDomain { what, device_class: pool.device_class.clone(), is_new: false });
        }

        if self.has_single_host_rule() {
            let what = format!("the CRUSH rule {SINGLE_HOST_RULE}");
            all.push(OsdDomain { what, device_class: None, is_new: false });
        }

        let conf = self.conf()?;
        let has_copies = conf.get("mon", "osd_pool_default_size") != Some("1");
        if has_copies && conf.get("mon", "osd_crush_chooseleaf_type") == Some("0") {
            let what = "ceph.conf's osd_crush_chooseleaf_type".to_owned();
            all.push(OsdDomain { what, device_class: None, is_new: false });
        }

        for (name, code) in spec.iter().flat_map(|spec| &spec.erasure_codes) {
            let exists = pools.iter().any(|pool| pool.name == data_pool(name));
            if code.failure_domain == FailureDomain::Osd && !exists {
                let what = format!("erasure_codes.{name}");
                // A cluster that is down cannot tell its pools, and `apply` must still start it.
                let is_new = self.world.cluster().is_some();
                all.push(OsdDomain { what, device_class: code.device_class.clone(), is_new });
            }
        }

        Ok(all)
    }

    /// A host's drives by their nodes.
    fn drives(&self, host: &Host, desired: &HostSpec) -> BTreeMap<String, Drive<'w>> {
        let mapped = self.world.cluster().map_or(&[][..], |cluster| &cluster.osds);
        let class_of = |id: u32| mapped.iter().find(|osd| osd.id == id)?.device_class.as_deref();

        let mut drives = BTreeMap::<String, Drive>::new();
        let mut seen = BTreeSet::new();
        for disks in &desired.osds {
            let data = host.path_info(&disks.data);
            // After a boot, the name that an OSD was made with may lead to the disk of another item.
            let node = data.drive.clone().filter(|_| seen.insert(data.real.clone()));
            let Some(node) = node else { continue };

            let ids = Line::new(host, disks).ids();
            let drive = drives.entry(node).or_default();
            drive.is_new |= ids.iter().all(Option::is_none);
            drive.classes.extend(ids.iter().map(|id| id.and_then(class_of).unwrap_or(data.device_class())));
        }

        drives
    }

    /// True if several OSDs of a host will have their data on one drive.
    pub(super) fn shares_a_drive(&self, host: &Host, desired: &HostSpec) -> bool {
        self.drives(host, desired).values().any(|drive| drive.classes.len() > 1)
    }

    /// Refuses a file that would let copies share a drive. Where they can already, it only warns.
    pub(super) fn check_shared_drives(&mut self, spec: &Spec) -> Result<(), Failure> {
        let domains = self.osd_domains(Some(spec))?;
        for (name, desired) in &spec.hosts {
            for (node, drive) in self.drives(self.world.host(name)?, desired) {
                let shares_it =
                    |domain: &&OsdDomain| drive.classes.iter().filter(|c| domain.covers(c)).count() > 1;
                let worst = domains.iter().filter(shares_it).min_by_key(|domain| !domain.is_new);
                let Some(domain) = worst else { continue };

                if drive.is_new || domain.is_new {
                    let next = "give the drive one OSD, or choose the failure domain host";
                    return Err(Failure::new(domain.danger(&node), next).on(name));
                }
                self.warn(name, domain.danger(&node));
            }
        }

        Ok(())
    }

    /// The commands for single OSDs do as they are told, like those of ceph-deploy.
    pub(super) fn warn_of_division(&mut self, host: &str, disks: &Disks) -> Result<(), Failure> {
        if disks.osds_per_device == 1 {
            return Ok(());
        }

        let class = self.world.host(host)?.path_info(&disks.data).device_class();
        if let Some(domain) = self.osd_domains(None)?.iter().find(|domain| domain.covers(class)) {
            self.warn(host, domain.danger(&disks.data));
        }
        Ok(())
    }

    /// The most OSDs that a host can afford on each of so many drives, where the file has one.
    fn affordable_osds(&self, name: &str, desired: &HostSpec, drives: usize) -> Result<usize, Failure> {
        let host = self.world.host(name)?;
        // The rest is for servers, or else for the page cache.
        let cpus_max = if desired.runs_guests() { host.cpus / 4 } else { host.cpus };
        let memory_max = if desired.runs_guests() { host.memory_mib / 4 } else { host.memory_mib / 4 * 3 };

        let mut osds: Vec<_> = desired.osds.iter().flat_map(|disks| Line::new(host, disks).ids()).collect();
        for count in 2..=PROPOSED_MAX {
            osds.resize(osds.len() + drives, None);
            let (memory_mib, cpus) = of_daemons(name, desired, host, &osds, self.memory_config()?);

            // A busy OSD needs a second processor, for its journal and for the kernel's network code.
            let busy_cpus = cpus as usize + osds.len();
            if memory_mib > memory_max || busy_cpus > cpus_max as usize {
                return Ok(count - 1);
            }
        }

        Ok(PROPOSED_MAX)
    }

    /// Proposes `osds_per_device` for blank NVMe drives. The plan itself follows the file.
    pub(super) fn propose_osds(&mut self, spec: &Spec) -> Result<(), Failure> {
        let osd_hosts = spec.hosts.values().filter(|host| !host.osds.is_empty()).count();
        if osd_hosts < HOSTS_MIN || self.osd_domains(Some(spec))?.iter().any(|domain| domain.covers("ssd")) {
            return Ok(());
        }

        for (name, desired) in &spec.hosts {
            let host = self.world.host(name)?;
            let divisible: Vec<&Disks> =
                desired.osds.iter().filter(|disks| is_divisible(host, disks)).collect();
            let affordable = self.affordable_osds(name, desired, divisible.len())?;
            if affordable == 1 {
                continue;
            }

            for Disks { data, .. } in divisible {
                let count = (host.path_info(data).bytes / SHARE_BYTES_MIN).min(affordable as u64);
                self.warn(
                    name,
                    format!("proposed for the blank NVMe drive {data}: osds_per_device = {count}"),
                );
            }
        }

        Ok(())
    }
}
