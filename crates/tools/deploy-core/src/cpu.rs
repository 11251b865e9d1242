//! The guests' CPU model: its lists in `cluster.toml`, and what `apply` proposes.

pub use host_state::cpu::{CPU_KEYS, CpuChoice, CpuProposal, CpuReport};
use serde::{Deserialize, Deserializer};

/// Reads a list of names, or one text with commas as `nova.conf` has it. The result has the latter form.
pub(crate) fn names<'de, D: Deserializer<'de>>(from: D) -> Result<Option<String>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged, expecting = "expected a list of names in quotes, or one text with commas")]
    enum Names {
        Text(String),
        List(Vec<String>),
    }

    Ok(Some(match Names::deserialize(from)? {
        Names::Text(text) => text,
        Names::List(list) => list.join(","),
    }))
}

/// Lines for the operator, each with true if it is a warning. A model is proposed only until one is chosen.
pub fn advice(report: &CpuReport, is_in_file: bool) -> Vec<(bool, String)> {
    let mut lines: Vec<_> = report.warnings.iter().map(|warning| (true, warning.clone())).collect();
    if is_in_file || report.choice != CpuChoice::default() {
        return lines;
    }

    for CpuProposal { hosts, choice, hosts_differ } in &report.proposals {
        let hosts = hosts.join(", ");
        let why = match hosts_differ {
            true => format!("the processors of {hosts} differ, so not every guest can move live among them"),
            false => format!("guests on {hosts} get their host's CPU model, which a later host may lack"),
        };

        // No guest moves live between vendors, so each needs its own model.
        let (location, prefix) = match report.proposals.len() {
            1 => ("at the top of the file", ""),
            _ => ("for an aggregate of these hosts", "libvirt:"),
        };
        lines.push((*hosts_differ, format!("{why}. The best model that all have, {location}:")));
        let values = CPU_KEYS.into_iter().zip(choice.values()).filter(|(_, value)| !value.is_empty());
        lines.extend(values.map(|(key, value)| (*hosts_differ, format!("  {prefix}{key} = \"{value}\""))));
    }

    lines
}
