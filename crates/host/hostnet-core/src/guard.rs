//! [`guard`]: tables that close the guests while their filters are missing.
//!
//! They belong to the process that loads them. No other program can change or flush them, and they go with
//! that process (Linux 5.13 and later).

use crate::marks::{self, ANY_GUEST, HOOKS};
use crate::names;
use crate::nat_bridge::NatBridge;

/// The text for `nft -i`, on one line. It runs after the filters, and drops what these have not seen.
pub fn guard(table: &str, bridge: Option<&NatBridge>) -> String {
    let mut text = format!("add table bridge {table} {{ flags owner; ");
    for hook in HOOKS {
        text += &format!("chain {hook} {{ type filter hook {hook} priority 15; ");
        for side in marks::sides(hook) {
            for unfiltered in [marks::none(ANY_GUEST), marks::any(side.unfiltered)] {
                text += &format!("{} \"{}*\" {unfiltered} drop; ", side.device, names::tap(""));
            }
        }
        text += "}; ";
    }

    text += "}";
    if let Some(bridge) = bridge {
        text += &format!("; add table inet {table} {{ flags owner; {}; }}", bridge.input_chain());
    }

    text
}
