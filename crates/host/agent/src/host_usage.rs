//! Samples the host's own processors, memory, disks and network cards.

use host_state::usage::Sample;
use std::fs;
use std::path::{Path, PathBuf};

/// `/proc/stat` counts in hundredths of a second.
const TICK_NS: u64 = 10_000_000;
/// `/sys/block` counts in these, whatever a disk's own sectors are.
const SECTOR: u64 = 512;

/// A line of `/proc/meminfo`, in MiB.
pub fn meminfo_mib(text: &str, name: &str) -> Option<u64> {
    let line = text.lines().find_map(|l| l.strip_prefix(name))?;
    Some(line.split_whitespace().next()?.parse::<u64>().ok()? / 1024)
}

/// The memory that programs could still get without swapping.
pub fn available_mib() -> Option<u64> {
    meminfo_mib(&std::fs::read_to_string("/proc/meminfo").ok()?, "MemAvailable:")
}

fn numbers(text: &str) -> Vec<u64> {
    text.split_whitespace().filter_map(|word| word.parse().ok()).collect()
}

/// The nanoseconds that a processor has been busy, in the mean. Guests' time is a part of `user` and `nice`.
fn busy_ns(stat: &str) -> Option<u64> {
    let [user, nice, system, _idle, _iowait, irq, softirq, ..] = numbers(stat.lines().next()?)[..] else {
        return None;
    };
    let processors = stat.lines().skip(1).filter(|line| line.starts_with("cpu")).count() as u64;
    Some((user + nice + system + irq + softirq) * TICK_NS.checked_div(processors)?)
}

/// Only hardware counts: a bridge, a bond or a logical volume would count its bytes again.
fn hardware(class: &Path) -> Vec<PathBuf> {
    let all = fs::read_dir(class).into_iter().flatten().flatten().map(|entry| entry.path());
    all.filter(|path| path.join("device").exists()).collect()
}

/// The sum of the number at one position in a file of each device.
fn total(devices: &[PathBuf], file: &str, position: usize) -> u64 {
    let of = |device: &PathBuf| numbers(&fs::read_to_string(device.join(file)).ok()?).get(position).copied();
    devices.iter().filter_map(of).sum()
}

/// `root` has the folders `proc` and `sys`.
pub fn sample(root: &Path, time: u64) -> Option<Sample> {
    let busy = busy_ns(&fs::read_to_string(root.join("proc/stat")).ok()?)?;
    let meminfo = fs::read_to_string(root.join("proc/meminfo")).ok()?;
    let used_mib =
        meminfo_mib(&meminfo, "MemTotal:")?.saturating_sub(meminfo_mib(&meminfo, "MemAvailable:")?);

    let disks = hardware(&root.join("sys/block"));
    let cards = hardware(&root.join("sys/class/net"));
    Some(Sample([
        time,
        busy,
        used_mib << 20,
        total(&disks, "stat", 2) * SECTOR,
        total(&disks, "stat", 6) * SECTOR,
        total(&cards, "statistics/rx_bytes", 0),
        total(&cards, "statistics/tx_bytes", 0),
    ]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sample_counts_busy_time_and_only_hardware() {
        let root = tempfile::tempdir().unwrap();
        for (path, text) in [
            ("proc/stat", "cpu  100 20 60 9000 500 10 10 7 90 0\ncpu0 1\ncpu1 1\nintr 5\n"),
            ("proc/meminfo", "MemTotal: 4096 kB\nMemFree: 1 kB\nMemAvailable: 1024 kB\n"),
            ("sys/block/sda/device", ""),
            ("sys/block/sda/stat", " 1 0 4 0 1 0 8 0\n"),
            ("sys/block/dm-0/stat", " 1 0 4 0 1 0 8 0\n"),
            ("sys/class/net/eth0/device", ""),
            ("sys/class/net/eth0/statistics/rx_bytes", "70\n"),
            ("sys/class/net/eth0/statistics/tx_bytes", "80\n"),
            ("sys/class/net/br0/statistics/rx_bytes", "70\n"),
        ] {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }

        assert_eq!(sample(root.path(), 9), Some(Sample([9, 1_000_000_000, 3 << 20, 2048, 4096, 70, 80])));
    }
}
