//! The guards of `disk zap`, `purgedata` and `forgetkeys`.
//!
//! Scripts call these commands without a question. So without `--yes-i-really-mean-it` they delete nothing
//! that a cluster in service has only once, and wipe no content that is not this cluster's.

use super::planner::{Planner, Stage};
use crate::facts::{Cluster, Host, Package};
use crate::failure::Failure;
use crate::files;
use crate::path_info::PathInfo;
use crate::step::{Daemon, Step};
use std::collections::BTreeSet;

/// `purgedata` deletes these, and so the OSDs whose folders or journals lie there.
const PURGED: [&str; 2] = ["/var/lib/ceph/", "/var/lib/loligo/"];

fn has_monitor(host: &Host) -> bool {
    host.daemons.iter().any(|(daemon, _)| matches!(daemon, Daemon::Mon(_)))
}

fn has_cloud_node(host: &Host) -> bool {
    host.state(&Daemon::Cloud).is_some()
}

/// It has daemons, and the package that runs them.
fn is_in_service(host: &Host) -> bool {
    host.package != Package::Missing && !host.daemons.is_empty()
}

impl<'w> Planner<'w> {
    /// A host that keeps the cluster in service.
    fn host_in_service(&self) -> Option<&'w str> {
        self.world.members().find(|(_, host)| is_in_service(host)).map(|(name, _)| name)
    }

    /// Why the cluster may still be in service, unless `--yes-i-really-mean-it` makes that irrelevant.
    fn sign_of_life(&self) -> Option<String> {
        if self.world.may_wipe_last_copies {
            return None;
        }
        if let Some(name) = self.host_in_service() {
            return Some(format!("{name} is still in service"));
        }

        let (name, _) = self.world.hosts.iter().find(|(_, answer)| answer.is_err())?;
        Some(format!("{name} does not answer, and may still be in service"))
    }

    /// True if the cluster was made, and a monitor's host does not tell whether it still runs.
    fn has_silent_monitor(&self) -> bool {
        let monitors = self.conf.as_ref().map(|conf| conf.list("mon_initial_members")).unwrap_or_default();
        self.files.contains(files::ADMIN) && monitors.iter().any(|name| self.world.host(name).is_err())
    }

    /// The check comes before all other steps, so that a refused command has changed nothing.
    fn require_safe_to_destroy(&mut self, id: u32) -> Result<(), Failure> {
        let check = Stage::Hosts([(self.monitor_host()?, vec![Step::RequireSafeToDestroy(id)])].into());
        if !self.plan.stages.contains(&check) {
            self.plan.stages.insert(0, check);
        }
        Ok(())
    }

    /// Refuses content that neither the host's records nor the map attribute to an OSD of this cluster.
    pub(super) fn guard_foreign_content(&self, host: &str, path_info: &PathInfo) -> Result<(), Failure> {
        if self.world.may_wipe_last_copies {
            return Ok(());
        }

        let mut mapped = BTreeSet::new();
        if let Some(cluster) = self.world.cluster() {
            mapped.extend(cluster.osds.iter().map(|osd| osd.uuid.clone()));
        }
        path_info.check_not_foreign(&mapped).map_err(|failure| failure.on(host))
    }

    pub(super) fn guard_zap(&mut self, host: &str, path_info: &PathInfo) -> Result<(), Failure> {
        if self.world.may_wipe_last_copies {
            return Ok(());
        }

        // The map of one cluster says nothing about the OSDs of another.
        let fsid = self.world.host(host)?.fsid();
        let knows = |cluster: &&Cluster| !path_info.has_ceph_volumes || fsid.as_ref() == Some(&cluster.fsid);
        if let Some(cluster) = self.world.cluster().filter(knows) {
            let mut held = cluster.osds.iter().filter(|osd| path_info.has_unrecorded(&osd.uuid));
            return held.try_for_each(|osd| self.require_safe_to_destroy(osd.id));
        }

        let may_be_live =
            path_info.has_ceph_volumes || self.host_in_service().is_some() || self.has_silent_monitor();
        // Only the map could tell an OSD's file system from any other.
        let may_hold_osd = path_info.has_osd_marks || !path_info.uuids.is_empty();
        if may_be_live && may_hold_osd && path_info.owners.is_empty() {
            let why =
                format!("{} may hold an OSD, and no monitor can tell whether it is needed", path_info.path);
            return Err(Failure::last_copy(why, "bring the monitors back").on(host));
        }

        // The folder does not know this host's cluster, so none of its monitors was asked.
        if is_in_service(self.world.host(host)?) && path_info.has_osd_marks && path_info.owners.is_empty() {
            let why = format!("{} holds an OSD, and its host serves a cluster", path_info.path);
            return Err(Failure::last_copy(why, "run this in that cluster's working folder").on(host));
        }
        Ok(())
    }

    /// `names` are all hosts of the command.
    pub(super) fn guard_purge(&mut self, names: &[&str]) -> Result<(), Failure> {
        let world = self.world;
        let Some(live) = self.sign_of_life() else { return Ok(()) };

        let (going, staying): (Vec<_>, Vec<_>) = world.members().partition(|(name, _)| names.contains(name));

        let last = |has: fn(&Host) -> bool| {
            let has_other = staying.iter().any(|(_, host)| has(host));
            going.iter().find(|(_, host)| has(host) && !has_other).map(|(name, _)| *name)
        };
        for (name, what) in [(last(has_monitor), "monitor's store"), (last(has_cloud_node), "cloud node")] {
            if let Some(name) = name {
                let why = format!("it has the last {what} that can be found, and {live}");
                return Err(
                    Failure::last_copy(why, "to remove the whole cluster, purge all hosts first").on(name)
                );
            }
        }

        for (name, host) in going {
            let is_purged = |part: &String| PURGED.iter().any(|folder| part.starts_with(folder));
            for record in host.osds.iter().filter(|record| record.parts().any(is_purged)) {
                let Some(id) = record.ready() else { continue };
                let Some(cluster) = world.cluster() else {
                    let why =
                        format!("osd.{id} lies in /var/lib, and no monitor can tell whether it is needed");
                    return Err(Failure::last_copy(why, "bring the monitors back").on(name));
                };
                if cluster.osds.iter().any(|osd| osd.uuid == record.uuid) {
                    self.require_safe_to_destroy(id)?;
                }
            }
        }
        Ok(())
    }

    /// `gatherkeys` gets the keys back from any monitor. Without one, `mon rebuild` needs the folder's.
    pub(super) fn guard_keys(&self) -> Result<(), Failure> {
        let is_last =
            self.files.contains(files::ADMIN) && !self.world.members().any(|(_, host)| has_monitor(host));

        match self.sign_of_life() {
            Some(live) if is_last => {
                let why = format!("no monitor with a copy of the keys can be found, and {live}");
                Err(Failure::last_copy(why, "bring the monitors back"))
            }
            _ => Ok(()),
        }
    }
}
