//! Reads the remembered connections of a guest that leaves, and adds those of one that comes. Both block.

use crate::firewall::load;
use crate::program::{Failure, run};
use hostnet_core::connections::{Connection, addition, read};
use hostnet_core::flows;

/// The connections of these taps, which must be tracked.
///
/// # Errors
/// When `nft` fails.
pub fn export(tag: &str, taps: &[String]) -> Result<Vec<Connection>, Failure> {
    let mut all = Vec::new();
    for family in flows::FAMILIES {
        let table = family.table(tag);

        // One run for each: nftables 1.0.6 finds no set if a batch lists several.
        for set in taps.iter().flat_map(|tap| flows::connection_sets(family, tap)) {
            let listing =
                run("nft", &["--json", "--numeric", "list", "set", "bridge", &table, &set], "", false)?;
            let listing = serde_json::from_str(&listing).map_err(|e| Failure::Refused {
                program: "nft",
                message: format!("its JSON is unreadable: {e}"),
            })?;
            all.extend(read(&set, &listing));
        }
    }

    Ok(all)
}

/// Adds those of the connections that belong to these taps.
///
/// # Errors
/// When `nft` fails, as for a full set. None is added then.
pub fn import(tag: &str, taps: &[String], connections: &[Connection]) -> Result<(), Failure> {
    let text = addition(tag, taps, connections);
    if text.is_empty() { Ok(()) } else { load(tag, &text) }
}
