//! Closes the ports whose filters the kernel refuses, so that all others get theirs.
//!
//! A host's filters are one transaction. Without this, one port that `nft` does not take would keep every
//! project on the host from any change.

use crate::faults::Faults;
use crate::plan::{Plan, Port, Rule};
use std::collections::{BTreeMap, BTreeSet};

/// The refused ports of a host. Each stays closed, without another search, until it or its rules change.
#[derive(Debug, Default)]
pub struct Quarantine {
    /// By the port's id.
    refused: BTreeMap<String, Refused>,
}

#[derive(Debug)]
struct Refused {
    port: Port,
    rules: Vec<Rule>,
    reason: String,
}

fn rules_of(plan: &Plan, port: &Port) -> Vec<Rule> {
    plan.groups.iter().filter(|g| port.groups.contains(&g.id)).flat_map(|g| g.rules.clone()).collect()
}

/// The plan with every port closed but these, and with no rule that only the closed ones use.
fn with_open(plan: &Plan, is_open: impl Fn(&Port) -> bool) -> Plan {
    let mut plan = plan.clone();
    for port in &mut plan.ports {
        port.up &= is_open(port);
    }

    let used: BTreeSet<&String> =
        plan.ports.iter().filter(|port| port.up).flat_map(|port| &port.groups).collect();
    plan.groups.iter_mut().filter(|group| !used.contains(&group.id)).for_each(|group| group.rules.clear());
    plan
}

impl Quarantine {
    /// The plan with the refused ports closed. Ports that have changed since their refusal are released.
    pub fn apply(&mut self, plan: &Plan) -> Plan {
        self.refused.retain(|_, r| plan.ports.contains(&r.port) && rules_of(plan, &r.port) == r.rules);
        with_open(plan, |port| !self.refused.contains_key(&port.id))
    }

    /// Finds more refused ports by halving. `check` gives the reason why a plan is refused, if it is.
    ///
    /// # Errors
    /// When `check` itself fails. If it refuses even the plan with all ports closed, no port is blamed.
    pub fn search<E>(
        &mut self,
        plan: &Plan,
        mut check: impl FnMut(&Plan) -> Result<Option<String>, E>,
    ) -> Result<(), E> {
        if check(&with_open(plan, |_| false))?.is_some() {
            return Ok(());
        }

        let open: Vec<&Port> =
            plan.ports.iter().filter(|p| p.up && !self.refused.contains_key(&p.id)).collect();
        let mut suspects = vec![&open[..]];
        while let Some(ports) = suspects.pop() {
            let Some(reason) = check(&with_open(plan, |port| ports.iter().any(|p| p.id == port.id)))? else {
                continue;
            };

            match *ports {
                [] => {}
                [port] => {
                    let refused = Refused { port: port.clone(), rules: rules_of(plan, port), reason };
                    self.refused.insert(port.id.clone(), refused);
                }
                _ => suspects.extend(ports.rchunks(ports.len().div_ceil(2))),
            }
        }

        Ok(())
    }

    /// The refused ports, with their reasons.
    pub fn faults(&self) -> Faults {
        self.refused.iter().map(|(id, refused)| (id.clone(), refused.reason.clone())).collect()
    }
}
