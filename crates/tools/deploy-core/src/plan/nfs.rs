//! The plan of the NFS cluster and its daemons.

use super::planner::Planner;
use crate::failure::Failure;
use crate::nfs::MONITOR_PORT;
use crate::spec::{Role, Spec};
use crate::step::Step;
use core::net::{IpAddr, SocketAddr, SocketAddrV4};

impl Planner<'_> {
    /// Where clients mount; `None` without the role.
    fn nfs_address(&self, spec: &Spec) -> Result<Option<SocketAddrV4>, Failure> {
        let Some((name, host)) = spec.with(Role::Nfs).next() else { return Ok(None) };
        let nfs = spec.nfs.clone().unwrap_or_default();
        match nfs.address.map_or_else(|| self.address(name, host.address), |ip| Ok(ip.into()))? {
            IpAddr::V4(ip) => Ok(Some(SocketAddrV4::new(ip, nfs.port()))),
            IpAddr::V6(_) => Err(Failure::new("NFS needs an IPv4 address", "set address in [nfs]").on(name)),
        }
    }

    /// One host at a time, since new flags restart a daemon.
    pub(super) fn nfs(&mut self, spec: &Spec) -> Result<(), Failure> {
        let Some(address) = self.nfs_address(spec)? else { return Ok(()) };
        let id = spec.nfs.clone().unwrap_or_default().cluster_id().to_owned();
        self.at_monitor(Step::PrepareNfs(id.clone(), address))?;

        let has_standbys = spec.with(Role::Nfs).count() > 1;
        for (name, host) in spec.with(Role::Nfs) {
            let own = self.address(name, host.address)?;
            if has_standbys && own == *address.ip() {
                let why = format!("{own} is its own address, and cannot move to another host");
                return Err(Failure::new(why, "set a free address in [nfs]").on(name));
            }
            self.alone(name, Step::StartNfs(id.clone(), (own, MONITOR_PORT).into()))?;
        }
        Ok(())
    }

    /// What the steward probes, by name: the cluster's address, and each daemon.
    pub(super) fn nfs_probes(&self, spec: &Spec) -> Result<Vec<(String, SocketAddr)>, Failure> {
        let mut probes =
            Vec::from_iter(self.nfs_address(spec)?.map(|address| ("nfs".into(), address.into())));
        for (name, host) in spec.with(Role::Nfs) {
            probes.push((format!("nfs.{name}"), (self.address(name, host.address)?, MONITOR_PORT).into()));
        }
        Ok(probes)
    }
}
