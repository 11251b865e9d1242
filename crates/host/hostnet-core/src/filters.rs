//! All tables that a plan needs on the host itself.

use crate::plan::Plan;
use crate::table::Table;
use crate::{bandwidth, flows, isolation, rules, tunnels};

fn filters(tag: &str, plan: &Plan) -> Table {
    let mut table = Table::new(tag);
    for add in [rules::rules, bandwidth::limits, isolation::rules, tunnels::senders] {
        add(&mut table, plan);
    }
    table
}

/// The tables that [`crate::delta`] can change in place: those of connections, and that of the filters.
pub fn tables(tag: &str, plan: &Plan) -> [Table; 3] {
    let [v4, v6] = flows::FAMILIES.map(|family| flows::tracking(family, tag, plan));
    [v4, v6, filters(tag, plan)]
}

/// The text for `nft` that replaces all tables but those of connections, in one step.
pub fn text(tag: &str, plan: &Plan) -> String {
    replacement(tag, plan, &filters(tag, plan))
}

/// The same with [`rules::remove_rewrites`].
pub fn text_without_rewrites(tag: &str, plan: &Plan) -> String {
    let mut filters = filters(tag, plan);
    rules::remove_rewrites(&mut filters);
    replacement(tag, plan, &filters)
}

fn replacement(tag: &str, plan: &Plan, filters: &Table) -> String {
    let receiver = tunnels::receiver(tag, plan);
    format!("table bridge {tag}\ndelete table bridge {tag}\n{filters}{receiver}")
}
