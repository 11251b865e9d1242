//! The filters on resource providers, which their list and the allocation candidates share.

use crate::resources::{capacity, fits, of, parse_resources};
use cloud_compute as compute;
use cloud_state::compute::{AggregatesBy, Host, Used};
use cloud_state::{Ctx, State};
use http_core::Fault;
use http_core::query::invalid;
use std::collections::{BTreeMap, BTreeSet};

/// Refuses a key of the query that is not known, or not yet in this microversion. `name` gives the name by
/// which a key is in `known`.
pub fn only_keys(ctx: &Ctx<'_>, known: &[(u16, &str)], name: impl Fn(&str) -> &str) -> Result<(), Fault> {
    let is_known = |key: &str| known.iter().any(|(from, known)| *known == name(key) && ctx.is_from(*from));
    match ctx.request.queries().find(|(key, _)| !is_known(key)) {
        None => Ok(()),
        Some((key, _)) => {
            let why = format!("Additional properties are not allowed ('{key}' was unexpected)");
            Err(Fault::bad_request(format!("Invalid query string parameters: {why}")))
        }
    }
}

fn uuid(key: &str, text: &str) -> Result<String, Fault> {
    let digits = text.trim().replace('-', "");
    let is_uuid = digits.len() == 32 && digits.bytes().all(|b| b.is_ascii_hexdigit());
    is_uuid.then(|| text.trim().to_ascii_lowercase()).ok_or_else(|| invalid(key, text, "a UUID"))
}

/// Ids of the aggregates that a host is in.
pub fn aggregates(state: &State, h: &Host) -> BTreeSet<String> {
    let all = state.compute.aggregates.by(AggregatesBy::Host(&h.name));
    all.map(|a| a.uuid.clone()).collect()
}

/// True when there is capacity for all of this.
pub fn has_capacity(h: &Host, used: &Used, requested: &BTreeMap<String, u64>) -> bool {
    requested.iter().all(|(class, n)| of(used, class).saturating_add(*n) <= capacity(h, class))
}

/// Keeps the hosts that pass one filter. Other keys change nothing.
pub fn retain(state: &State, hosts: &mut Vec<&Host>, key: &str, text: &str) -> Result<(), Fault> {
    match key {
        "name" => hosts.retain(|h| h.name == text),
        // Each host is a tree of its own.
        "uuid" | "in_tree" => {
            let uuid = uuid(key, text)?;
            hosts.retain(|h| h.uuid == uuid);
        }
        // `a`, `in:a,b`, or the opposite of either behind `!`.
        "member_of" => {
            let (text, is_forbidden) = text.strip_prefix('!').map_or((text, false), |text| (text, true));
            let any = text.strip_prefix("in:").map_or_else(|| vec![text], |list| list.split(',').collect());
            let any = any.into_iter().map(|id| uuid(key, id)).collect::<Result<BTreeSet<_>, _>>()?;
            hosts.retain(|h| aggregates(state, h).is_disjoint(&any) == is_forbidden);
        }
        "required" | "root_required" => {
            let traits: Vec<&str> = text.split(',').map(str::trim).collect();
            if traits.iter().any(|t| t.trim_start_matches('!').is_empty() || t.contains(':')) {
                return Err(invalid(key, text, "traits as in HW_CPU_X86_VMX,!CUSTOM_MAGIC"));
            }
            let traits = traits.join(",");
            hosts.retain(|h| fits(h, &traits));
        }
        "resources" => {
            let requested = parse_resources(text)?;
            hosts.retain(|h| has_capacity(h, &compute::used(&state.compute, &h.name), &requested));
        }
        _ => {}
    }

    Ok(())
}
