//! Plans that restart daemons while clients work.

use super::planner::Planner;
use crate::facts::{Package, State};
use crate::failure::Failure;
use crate::step::{Daemon, Step};

impl Planner<'_> {
    fn serves(&self, host: &str, daemon: &Daemon, state: State) -> bool {
        let is_up = |id| self.world.cluster().is_some_and(|c| c.osds.iter().any(|o| o.id == id && o.is_up));
        match daemon {
            Daemon::Mon(_) => self.quorum.iter().any(|q| q == host),
            Daemon::Osd(id) => state.runs() && is_up(*id),
            _ => state.runs(),
        }
    }

    /// Restarts a host's OSDs, so that they take its new name or address.
    pub fn restart_osds(&mut self, name: &str) -> Result<(), Failure> {
        let mut osds = self.world.host(name)?.daemons.clone();
        osds.retain(|(daemon, state)| matches!(daemon, Daemon::Osd(_)) && state.runs());
        osds.sort_by_key(|(osd, state)| self.serves(name, osd, *state));

        for (osd, state) in osds {
            if self.serves(name, &osd, state) {
                self.at_monitor(Step::AwaitSpare(osd.clone()))?;
            }
            self.alone(name, Step::Restart(osd))?;
        }

        Ok(())
    }

    /// `upgrade`: one daemon at a time, monitors first, and each only when the cluster can spare it.
    ///
    /// Daemons that have failed come before all others. So the old program can undo a bad upgrade.
    pub fn upgrade(&mut self) -> Result<(), Failure> {
        self.cluster()?;
        self.world.hosts.keys().try_for_each(|name| self.world.host(name).map(drop))?;

        let hosts =
            || self.world.members().filter(|(_, h)| h.package != Package::Missing || !h.daemons.is_empty());
        let mut turns = Vec::new();
        for (name, host) in hosts() {
            for (daemon, state) in &host.daemons {
                let kind = match daemon {
                    Daemon::Mon(_) => 0,
                    Daemon::Osd(id) if !host.lost.contains(id) => 1,
                    Daemon::Mds(_) if !host.stock_mds.contains(daemon) => 2,
                    Daemon::Iscsi | Daemon::Nfs | Daemon::S3 => 3,
                    Daemon::Cloud => 4,
                    Daemon::Agent => 5,
                    Daemon::Osd(_) | Daemon::Mds(_) => continue,
                };

                if host.package != Package::Same || *state != State::Running {
                    turns.push((self.serves(name, daemon, *state), kind, name, daemon));
                }
            }
        }

        turns.sort();
        for (serves, _, name, daemon) in turns {
            match daemon {
                Daemon::Mon(_) if self.mons.len() < 3 => {
                    self.warn(name, format!("the cluster has no quorum while {daemon} restarts"));
                }
                Daemon::Mon(_) | Daemon::Osd(_) if serves => {
                    self.at_monitor(Step::AwaitClean)?;
                    self.at_monitor(Step::AwaitSpare(daemon.clone()))?;
                }
                Daemon::Mds(_) if serves => self.at_monitor(Step::AwaitSpare(daemon.clone()))?,
                Daemon::Cloud if self.cloud_hosts().len() < 3 => {
                    self.warn(name, "the cloud's API is down while its member restarts; guests run on");
                }
                Daemon::Cloud if serves => self.alone(name, Step::AwaitSpare(Daemon::Cloud))?,
                _ => {}
            }

            self.install(name)?;
            self.alone(name, Step::Restart(daemon.clone()))?;
        }

        hosts().try_for_each(|(name, _)| self.install(name))?;
        self.at_monitor(Step::AwaitClean)?;
        self.at_monitor(Step::Health)?;
        self.at_monitor(Step::TellLevel)
    }

    /// `finalize`: the storage, then the cloud. Each refuses while one of its daemons lags.
    pub fn finalize(&mut self) -> Result<(), Failure> {
        self.cluster()?;
        for (name, host) in self.world.members().filter(|(_, h)| !h.daemons.is_empty()) {
            if host.package != Package::Same || host.daemons.iter().any(|(_, s)| *s == State::Outdated) {
                return Err(Failure::new("it runs another program", "loligo deploy upgrade").on(name));
            }
        }

        self.plan.losses.push("the way back to an earlier release".into());
        self.at_monitor(Step::FinalizeStorage)?;
        self.cloud_hosts().into_iter().try_for_each(|(name, _)| self.alone(name, Step::FinalizeCloud))
    }
}
