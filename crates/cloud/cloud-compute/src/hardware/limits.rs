//! Limits of disks and network cards, from flavor specs and QoS specs.
//!
//! libvirt and QEMU refuse some combinations. Each function gives limits that they take, and reports what
//! it left out: a new server or attachment is refused for that, and one that exists goes on without it.

use super::settings::{DISK_LIMIT_MAX, Settings};
use cloud_state::compute::hardware::Properties;
use host_state::hardware::{DISK_LIMITS, Limits, NIC_LIMITS};

/// The limits that have a burst rate (`_max`), and can follow a volume's size (`_per_gb`).
const RATES: [&str; 6] = [
    "total_bytes_sec",
    "read_bytes_sec",
    "write_bytes_sec",
    "total_iops_sec",
    "read_iops_sec",
    "write_iops_sec",
];

/// Valid limits, and a sentence for each one that was left out.
#[derive(Debug, Default)]
pub struct Checked {
    pub limits: Limits,
    pub problems: Vec<String>,
}

impl Checked {
    fn has(&self, name: &str) -> bool {
        self.limits.contains_key(name)
    }

    fn leave_out(&mut self, prefix: &str, name: &str, why: &str) {
        if self.limits.remove(name).is_some() {
            self.problems.push(format!("{prefix}{name} {why}"));
        }
    }

    fn for_disk(mut self, prefix: &str) -> Checked {
        for unit in ["bytes", "iops"] {
            let total = format!("total_{unit}_sec");
            if self.has(&total) {
                let why = format!("cannot be combined with {prefix}{total}");
                self.leave_out(prefix, &format!("read_{unit}_sec"), &why);
                self.leave_out(prefix, &format!("write_{unit}_sec"), &why);
            }
        }

        for rate in RATES {
            let burst = format!("{rate}_max");
            if !self.has(rate) || self.limits.get(rate) > self.limits.get(&burst) {
                self.leave_out(prefix, &burst, &format!("needs a {prefix}{rate} that is not larger"));
            }
        }

        if !RATES.iter().any(|rate| rate.contains("iops") && self.has(rate)) {
            self.leave_out(prefix, "size_iops_sec", "needs a limit of operations");
        }

        self
    }
}

/// The specs `<prefix><name>`. Zero is no limit.
pub fn of_flavor(settings: &Settings, prefix: &str, names: &[&str]) -> Limits {
    let limit = |name: &&str| Some(((*name).to_owned(), settings.number(&format!("{prefix}{name}"))?));
    names.iter().filter_map(limit).filter(|(_, n)| *n > 0).collect()
}

/// `quota:disk_*`.
pub fn local_disk(settings: &Settings) -> Checked {
    const PREFIX: &str = "quota:disk_";
    Checked { limits: of_flavor(settings, PREFIX, &RATES), problems: Vec::new() }.for_disk(PREFIX)
}

/// `quota:vif_inbound_*` or `quota:vif_outbound_*`.
pub fn nic(settings: &Settings, direction: &str) -> Checked {
    let prefix = format!("quota:vif_{direction}_");
    let mut checked = Checked { limits: of_flavor(settings, &prefix, &NIC_LIMITS), problems: Vec::new() };
    if !checked.has("average") {
        for name in ["peak", "burst"] {
            checked.leave_out(&prefix, name, &format!("needs {prefix}average"));
        }
    }

    checked
}

/// The QoS specs of a volume of this size.
pub fn volume(specs: &Properties, gib: u64) -> Checked {
    let mut checked = Checked::default();
    let mut numbers = Limits::new();
    for (key, value) in specs {
        let rate = key.strip_suffix("_per_gb").or_else(|| key.strip_suffix("_per_gb_min"));
        let is_known = DISK_LIMITS.contains(&key.as_str()) || rate.is_some_and(|r| RATES.contains(&r));
        match value.trim().parse::<u64>() {
            Ok(n) if is_known && n <= DISK_LIMIT_MAX => drop(numbers.insert(key.clone(), n)),
            _ => checked.problems.push(format!("{key}={value} is not supported")),
        }
    }

    // As in Cinder, `_max` beside `_per_gb` is a ceiling and no burst rate.
    for rate in RATES {
        let min = numbers.remove(&format!("{rate}_per_gb_min"));
        if let Some(per_gib) = numbers.remove(&format!("{rate}_per_gb")) {
            let max = numbers.remove(&format!("{rate}_max")).unwrap_or(DISK_LIMIT_MAX);
            numbers.insert(rate.to_owned(), per_gib.saturating_mul(gib).max(min.unwrap_or(0)).min(max));
        } else if min.is_some() {
            checked.problems.push(format!("{rate}_per_gb_min needs {rate}_per_gb"));
        }
    }

    checked.limits = numbers.into_iter().filter(|(_, n)| *n > 0).collect();
    checked.for_disk("")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(specs: &str, gib: u64) -> (String, String) {
        let pairs = specs.split(' ').filter_map(|pair| pair.split_once('='));
        let checked = volume(&pairs.map(|(k, v)| (k.into(), v.into())).collect(), gib);
        let limits: Vec<String> = checked.limits.iter().map(|(k, n)| format!("{k}={n}")).collect();
        (limits.join(" "), checked.problems.join("; "))
    }

    #[test]
    fn a_limit_can_follow_the_size_between_a_floor_and_a_ceiling() {
        let specs = "read_iops_sec_per_gb=10 read_iops_sec_per_gb_min=50 read_iops_sec_max=300";
        for (gib, limit) in [(1, 50), (7, 70), (u64::MAX, 300)] {
            assert_eq!(of(specs, gib), (format!("read_iops_sec={limit}"), String::new()));
        }
    }

    #[test]
    fn what_qemu_would_refuse_is_left_out_and_named() {
        for (specs, kept, named) in [
            ("total_iops_sec=5 read_iops_sec=3", "total_iops_sec=5", "read_iops_sec cannot"),
            ("total_iops_sec=5 total_iops_sec_max=4", "total_iops_sec=5", "total_iops_sec_max needs"),
            ("read_bytes_sec_max=4", "", "read_bytes_sec_max needs"),
            ("size_iops_sec=4096 total_bytes_sec=9", "total_bytes_sec=9", "size_iops_sec needs"),
            ("total_iops_sec_per_gb_min=1", "", "total_iops_sec_per_gb_min needs"),
            ("total_iops_sec=fast write_bytes_sec=0", "", "total_iops_sec=fast"),
            ("minIOPS=5", "", "minIOPS=5"),
        ] {
            let (limits, problems) = of(specs, 1);
            assert!(limits == kept && problems.starts_with(named), "{specs}: {limits}; {problems}");
        }
    }
}
