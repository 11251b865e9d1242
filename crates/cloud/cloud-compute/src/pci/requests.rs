//! Nova's extra spec `pci_passthrough:alias=NAME:COUNT,NAME:COUNT`.

use cloud_state::State;
use cloud_state::compute::hardware::Properties;
use cloud_state::compute::{PciOffersBy, PciRequest, PciRequests};
use http_core::Fault;
use levels::CloudLevel;
use std::collections::BTreeMap;

pub const SPEC: &str = "pci_passthrough:alias";
pub const FEATURE: &str = "PCI passthrough";
/// Of all aliases together.
const DEVICES_MAX: usize = 16;
const ALIAS_BYTES_MAX: usize = 64;

pub fn is_alias(name: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
    (1..=ALIAS_BYTES_MAX).contains(&name.len()) && name.chars().all(is_plain)
}

/// The count of each alias in the spec's value.
pub fn parse(value: &str) -> Option<BTreeMap<&str, usize>> {
    let mut counts = BTreeMap::<&str, usize>::new();
    for part in value.split(',') {
        let (alias, count) = part.split_once(':')?;
        let alias = Some(alias.trim()).filter(|alias| is_alias(alias))?;
        let count: usize = count.trim().parse().ok().filter(|count| (1..=DEVICES_MAX).contains(count))?;
        *counts.entry(alias).or_default() += count;
    }

    (counts.values().sum::<usize>() <= DEVICES_MAX).then_some(counts)
}

/// What a server gets that takes a flavor with these specs now.
pub fn of_flavor(state: &State, specs: &Properties) -> Result<PciRequests, Fault> {
    let value = specs.get(SPEC).filter(|value| !value.trim().is_empty());
    // At format level 1 no spec has an effect.
    let Some(value) = value.filter(|_| state.level() >= CloudLevel::V2) else {
        return Ok(PciRequests::new());
    };
    state.check_level(CloudLevel::V5, FEATURE)?;

    let counts = parse(value).ok_or_else(|| {
        Fault::bad_request(format!(
            "The flavor's extra spec {SPEC}={value:.255} must be NAME:COUNT, or several with commas, for at \
             most {DEVICES_MAX} devices."
        ))
    })?;

    let request = |(alias, count): (&str, usize)| {
        let offer = state.compute.pci_offers.by(PciOffersBy::Alias(alias)).next();
        let offer = offer.ok_or_else(|| Fault::bad_request(format!("PCI alias {alias} is not defined")))?;
        Ok((alias.to_owned(), PciRequest { count, is_storage: offer.is_storage() }))
    };
    counts.into_iter().map(request).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_spec_is_read_as_nova_reads_it() {
        assert_eq!(parse("T4:1, nvme : 2,T4:1"), Some([("T4", 2), ("nvme", 2)].into()));

        for value in ["gpu", "gpu:", "gpu:0", "gpu:-1", ":1", "gpu:1,", "gpu:1:1", "a b:1", "a:9,b:9"] {
            assert_eq!(parse(value), None, "{value}");
        }
    }
}
