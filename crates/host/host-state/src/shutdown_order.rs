//! The order in which guests shut down with their site, which is the reverse of their start order.
//!
//! Each agent keeps its [`OrderedGuest`]s in a file, because a shutdown cannot rely on the cloud.

use crate::restart::RestartPolicy;
use crate::{Power, Server};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The file in an agent's folder. It has a JSON list.
pub const FILE: &str = "start-orders.json";

/// All early stages together get the timeout of one guest at most so often. A battery may be running down.
const TIMEOUTS_MAX: u32 = 3;

/// A guest that should run, and has a start order.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct OrderedGuest {
    /// Its server's id, which is also its domain's UUID.
    pub id: String,
    /// Orders count only within a project.
    pub project: String,
    pub order: u16,
}

/// Guests that shut down together, before those that they may depend on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stage {
    pub guests: BTreeSet<String>,
    /// The next stage begins after this time at the latest.
    pub timeout: Duration,
}

impl OrderedGuest {
    pub fn of(server: &Server) -> Option<OrderedGuest> {
        if server.power != Power::Running {
            return None;
        }

        let order = RestartPolicy::of(&server.guest.metadata).start_order?;
        Some(OrderedGuest { id: server.id.clone(), project: server.guest.project.0.clone(), order })
    }
}

/// The stages before the last one. That has all other guests: those with their project's lowest order, and
/// those without an order.
pub fn early_stages(guests: &[OrderedGuest], guest_timeout: Duration) -> Vec<Stage> {
    let mut orders: BTreeMap<&str, BTreeSet<u16>> = BTreeMap::new();
    for guest in guests {
        orders.entry(&guest.project).or_default().insert(guest.order);
    }

    let mut by_rank: BTreeMap<usize, BTreeSet<String>> = BTreeMap::new();
    for guest in guests {
        let rank = orders[guest.project.as_str()].range(..guest.order).count();
        if rank > 0 {
            by_rank.entry(rank).or_default().insert(guest.id.clone());
        }
    }

    let count = u32::try_from(by_rank.len()).expect("an order has 16 bits");
    let timeout = guest_timeout * TIMEOUTS_MAX / count.max(TIMEOUTS_MAX);
    by_rank.into_values().rev().map(|guests| Stage { guests, timeout }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(120);

    fn guest(project: &str, order: u16) -> OrderedGuest {
        OrderedGuest { id: format!("{project}{order}"), project: project.to_owned(), order }
    }

    #[test]
    fn projects_shut_down_side_by_side_in_the_reverse_of_their_orders() {
        let guests =
            [guest("a", 1), guest("a", 30), guest("a", 2), guest("b", 7), guest("b", 9), guest("c", 99)];

        let stage =
            |ids: &[&str]| Stage { guests: ids.iter().map(|&id| id.into()).collect(), timeout: TIMEOUT };
        assert_eq!(early_stages(&guests, TIMEOUT), [stage(&["a30"]), stage(&["a2", "b9"])]);
    }

    #[test]
    fn many_orders_do_not_prolong_the_shutdown() {
        let guests: Vec<OrderedGuest> = (0..=10).map(|order| guest("a", order)).collect();

        let total: Duration = early_stages(&guests, TIMEOUT).iter().map(|stage| stage.timeout).sum();
        assert_eq!(total, 3 * TIMEOUT);
    }
}
