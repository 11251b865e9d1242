//! The plan of `deploy reboot`: one host after another, each only when the cluster can spare it.

use super::planner::Planner;
use crate::facts::Host;
use crate::failure::Failure;
use crate::step::{Daemon, Step};

impl Planner<'_> {
    fn reboot_host(&mut self, name: &str, host: &Host) -> Result<(), Failure> {
        let running: Vec<&Daemon> =
            host.daemons.iter().filter(|(_, state)| state.runs()).map(|(d, _)| d).collect();
        let osds: Vec<u32> =
            running.iter().filter_map(|d| if let Daemon::Osd(id) = d { Some(*id) } else { None }).collect();
        let mut members = self.cloud_hosts();
        members.retain(|(_, member)| member.state(&Daemon::Cloud).is_some_and(|state| state.runs()));

        let member = match running.contains(&&Daemon::Agent) {
            true => {
                let none = || {
                    Failure::new("no node of the cloud runs, so it cannot be drained", "start one").on(name)
                };
                Some(members.first().ok_or_else(none)?.0)
            }
            false => None,
        };

        member.iter().try_for_each(|member| self.alone(member, Step::DrainHost(name.into())))?;
        self.at_monitor(Step::AwaitClean)?;
        for daemon in &running {
            match daemon {
                Daemon::Mon(_) if self.mons.len() < 3 => {
                    self.warn(name, "the cluster has no quorum while it reboots")
                }
                Daemon::Mon(_) | Daemon::Mds(_) => self.at_monitor(Step::AwaitSpare((*daemon).clone()))?,
                Daemon::Cloud if members.len() < 3 => {
                    self.warn(name, "the cloud's API is down while it reboots")
                }
                Daemon::Cloud => self.alone(name, Step::AwaitSpare(Daemon::Cloud))?,
                _ => {}
            }
        }

        if !osds.is_empty() {
            self.at_monitor(Step::SpareOsds(osds.clone()))?;
        }

        self.alone(name, Step::Reboot)?;
        running.iter().try_for_each(|daemon| self.step(name, Step::Await((*daemon).clone())))?;
        if !osds.is_empty() {
            self.at_monitor(Step::ReleaseOsds(osds))?;
        }

        member.iter().try_for_each(|member| self.alone(member, Step::ReturnHost(name.into())))
    }

    /// `reboot`: these hosts, or all that run a daemon. `own` is the name of the deployer's machine.
    pub fn reboot(&mut self, names: &[&str], own: &str) -> Result<(), Failure> {
        self.cluster()?;
        self.world.hosts.keys().try_for_each(|name| self.world.host(name).map(drop))?;

        let world = self.world;
        let all = world.members().filter(|(_, host)| !host.daemons.is_empty()).map(|(name, _)| name);
        for name in if names.is_empty() { all.collect() } else { names.to_vec() } {
            if world.host(name)?.hostname == own {
                let next = "run the command on another machine, or name the other hosts";
                return Err(
                    Failure::new("this command runs on it, and would end with its reboot", next).on(name)
                );
            }
            self.reboot_host(name, world.host(name)?)?;
        }

        self.at_monitor(Step::AwaitClean)?;
        self.at_monitor(Step::Health)
    }
}
