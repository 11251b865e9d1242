//! Replicas in a cluster with few hosts.
//!
//! The default CRUSH rule wants a host for each replica. So a single host gets a rule of its own, which asks
//! only for different disks, and loses it when enough hosts have come.

use super::planner::Planner;
use crate::facts::Host;
use crate::failure::Failure;
use crate::spec::{HostSpec, Spec};
use crate::step::Step;
use std::collections::BTreeSet;

fn storage_hosts(spec: &Spec) -> Vec<(&String, &HostSpec)> {
    spec.hosts.iter().filter(|(_, host)| !host.osds.is_empty()).collect()
}

/// True unless each OSD is known to have drives of its own. An OSD is lost with its journal.
fn may_fail_together(host: &Host, desired: &HostSpec) -> bool {
    let mut taken = BTreeSet::new();
    desired.osds.iter().any(|disks| {
        let paths = [&disks.data].into_iter().chain(&disks.journal);
        let drives: BTreeSet<Option<String>> = paths.map(|path| host.path_info(path).drive).collect();
        drives.into_iter().any(|drive| !taken.insert(drive))
    })
}

impl Planner<'_> {
    /// A new pool's `size` and `min_size`, as far as `ceph.conf` sets them.
    fn default_sizes(&self) -> Result<(usize, usize), Failure> {
        let conf = self.conf()?;
        let number = |key: &str| conf.get("mon", key)?.parse::<usize>().ok();
        let size = number("osd_pool_default_size").unwrap_or(3);
        let min_size = number("osd_pool_default_min_size").filter(|min| *min > 0).unwrap_or(size - size / 2);
        Ok((size, min_size.min(size)))
    }

    pub(super) fn has_single_host_rule(&self) -> bool {
        self.world.cluster().is_some_and(|cluster| cluster.has_single_host_rule)
    }

    /// True if replicas may share a host already, by the operator's choice or by ours.
    fn is_by_osd(&self) -> Result<bool, Failure> {
        Ok(self.conf()?.get("mon", "osd_crush_chooseleaf_type") == Some("0")
            || self.has_single_host_rule()
            || self.world.cluster().is_some_and(|cluster| !cluster.osd_domain_pools.is_empty()))
    }

    fn needs_single_host_rule(&self, spec: &Spec) -> Result<bool, Failure> {
        let [(name, desired)] = storage_hosts(spec)[..] else { return Ok(false) };
        let (size, min_size) = self.default_sizes()?;
        let has_enough_disks = size > 1
            && desired.osds.len() >= min_size.max(2)
            && !self.shares_a_drive(self.world.host(name)?, desired);

        // A file that drops the other hosts must not take the protection of their replicas away.
        let mut osds = self.world.cluster().into_iter().flat_map(|cluster| &cluster.osds);
        let is_alone = osds.all(|osd| osd.host.as_ref().is_none_or(|host| host == name));
        Ok(has_enough_disks && is_alone && (self.has_single_host_rule() || !self.is_by_osd()?))
    }

    /// Names a file with which a pool takes no writes. It is refused only if the plan itself would wait for
    /// ever.
    pub(super) fn check_replica_hosts(&mut self, spec: &Spec, is_new: bool) -> Result<(), Failure> {
        let (_, needed) = self.default_sizes()?;
        let hosts = storage_hosts(spec);
        let Some((name, _)) = hosts.first().filter(|_| hosts.len() < needed) else { return Ok(()) };
        if self.is_by_osd()? || self.needs_single_host_rule(spec)? {
            return Ok(());
        }

        let why = format!(
            "a pool of the default size takes no writes until {needed} hosts have OSDs, and the file has {}",
            hosts.len()
        );
        if is_new && !spec.initial.images.is_empty() {
            return Err(Failure::new(why, "add hosts, or give a single host three disks with one OSD each"));
        }

        self.warn(name, format!("{why}: see \"Deploy on a single host\" in docs/operate/planning.md"));
        Ok(())
    }

    /// Comes before the first pool.
    pub(super) fn allow_single_host(&mut self, spec: &Spec) -> Result<(), Failure> {
        if !self.needs_single_host_rule(spec)? {
            return Ok(());
        }

        let (name, desired) = storage_hosts(spec)[0];
        if may_fail_together(self.world.host(name)?, desired) {
            let text = "one drive may take all replicas of an object with it: OSDs lie in folders, or share a \
                        drive for their journals";
            self.warn(name, text);
        }
        self.at_monitor(Step::AllowSingleHost)
    }

    /// Comes after the new hosts' OSDs are up.
    pub(super) fn spread_over_hosts(&mut self, spec: &Spec) -> Result<(), Failure> {
        let hosts = storage_hosts(spec);
        if !self.has_single_host_rule() || hosts.len() < 2 {
            return Ok(());
        }

        let (size, _) = self.default_sizes()?;
        if hosts.len() >= size {
            return self.at_monitor(Step::SpreadOverHosts(hosts.len()));
        }

        let text = format!("one host can have all replicas of an object until {size} hosts have OSDs");
        self.warn(hosts[0].0, text);
        Ok(())
    }
}
