//! Closes the ports whose filters the kernel refuses, so that all others get theirs.
//!
//! A host's filters are one transaction. Without this, one port that `nft` does not take would keep every
//! project on the host from any change.

use crate::plan::{Plan, Port};

/// A port that is closed, with the kernel's reason.
#[derive(Debug, PartialEq, Eq)]
pub struct Refused<E> {
    /// The port's id.
    pub port: String,
    /// Why its filters are not taken.
    pub reason: E,
}

/// The plan with every port closed but these, and with no rule that only the closed ones use.
fn with_open(plan: &Plan, is_open: impl Fn(&Port) -> bool) -> Plan {
    let mut plan = plan.clone();
    for port in &mut plan.ports {
        port.up &= is_open(port);
    }
    for group in &mut plan.groups {
        if !plan.ports.iter().any(|port| port.up && port.groups.contains(&group.id)) {
            group.rules.clear();
        }
    }
    plan
}

/// Finds the refused ports of a plan by halving, and answers the plan with them closed.
///
/// # Errors
/// When `check` refuses even the plan with all ports closed: then no port is the cause.
pub fn quarantine<E>(
    plan: &Plan,
    mut check: impl FnMut(&Plan) -> Result<(), E>,
) -> Result<(Plan, Vec<Refused<E>>), E> {
    check(&with_open(plan, |_| false))?;
    let (mut suspects, mut refused) = (vec![&plan.ports[..]], Vec::new());
    while let Some(ports) = suspects.pop() {
        let Err(reason) = check(&with_open(plan, |port| ports.iter().any(|p| p.id == port.id))) else {
            continue;
        };
        match ports {
            [] => return Err(reason),
            [port] => refused.push(Refused { port: port.id.clone(), reason }),
            _ => suspects.extend(ports.rchunks(ports.len().div_ceil(2))),
        }
    }
    Ok((with_open(plan, |port| refused.iter().all(|r| r.port != port.id)), refused))
}
