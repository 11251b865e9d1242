//! The plan of `deploy shutdown`. It disables nothing and sets no flag, so the next boot brings all back.

use super::planner::Planner;
use crate::failure::Failure;
use crate::step::{Daemon, Layer, Step};
use host_state::shutdown_order::{self, OrderedGuest};
use std::time::Duration;

impl Planner<'_> {
    /// `shutdown`. It may run on a UPS's battery, so it needs no quorum, and no host holds up the others.
    pub fn shut_down(&mut self, guest_seconds: u32) -> Result<(), Failure> {
        self.conf()?;
        let world = self.world;
        for (name, answer) in &world.hosts {
            if let Err(failure) = answer {
                self.warn(name, format!("it is left as it is: {}", failure.why));

                let why = format!("it cannot be shut down: {}", failure.why);
                self.plan.failures.push(Failure::new(why, "if it still runs, power it off").on(name));
            }
        }

        let hosts = Vec::from_iter(world.members().filter(|(_, host)| !host.daemons.is_empty()));
        if hosts.is_empty() {
            return Err(Failure::new("no host of the cluster answers", "ceph-deploy status"));
        }

        let names = Vec::from_iter(hosts.iter().map(|(name, _)| *name));
        self.plan.losses.push(format!("the power of {}, with all servers", names.join(", ")));
        self.plan.survives_failures = true;

        self.on_all(&names, &Step::Halt(Layer::Stewards))?;
        self.on_all(&names, &Step::Halt(Layer::Cloud))?;

        let ordered: Vec<OrderedGuest> =
            hosts.iter().flat_map(|(_, host)| &host.ordered_guests).cloned().collect();
        for stage in shutdown_order::early_stages(&ordered, Duration::from_secs(guest_seconds.into())) {
            for (name, host) in &hosts {
                let ids = host.ordered_guests.iter().map(|guest| &guest.id);
                let due: Vec<String> = ids.filter(|id| stage.guests.contains(*id)).cloned().collect();
                if !due.is_empty() {
                    self.step(name, Step::HaltFirst(due, stage.timeout.as_secs().max(1)))?;
                }
            }
            self.barrier();
        }

        for (name, _) in hosts.iter().filter(|(_, host)| host.state(&Daemon::Agent).is_some()) {
            self.step(name, Step::HaltGuests(guest_seconds))?;
        }
        self.barrier();

        self.on_all(&names, &Step::Halt(Layer::Gateways))?;
        self.on_all(&names, &Step::Halt(Layer::FileSystems))?;
        self.on_all(&names, &Step::PowerOff)
    }

    fn on_all(&mut self, hosts: &[&str], step: &Step) -> Result<(), Failure> {
        hosts.iter().try_for_each(|host| self.step(host, step.clone()))?;
        self.barrier();
        Ok(())
    }
}
