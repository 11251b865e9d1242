//! What a daemon tells of the machine that it runs on.

use std::collections::BTreeMap;
use types::Release;

/// This host's name as the kernel has it, with or without a domain.
pub fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

/// This host's name without its domain, as daemons and clients give it to the monitors.
pub fn short_host() -> String {
    host_name().split('.').next().unwrap_or_default().to_owned()
}

/// The value behind `key` in a file of `key=value` or `key: value` lines.
fn value_in(path: &str, key: &str) -> String {
    let text = std::fs::read_to_string(path).unwrap_or_default();
    let value = text.lines().find_map(|l| l.strip_prefix(key)?.trim_start().strip_prefix(['=', ':']));
    value.unwrap_or_default().trim().trim_matches('"').to_owned()
}

/// What `ceph mon metadata` and `ceph osd metadata` show of every daemon, by stock's keys.
pub fn metadata() -> BTreeMap<String, String> {
    let uname = rustix::system::uname();
    let text = |c: &std::ffi::CStr| c.to_string_lossy().into_owned();
    let os = |key| value_in("/etc/os-release", key);
    let kb = |key| value_in("/proc/meminfo", key).replace(" kB", "");
    [
        ("arch", text(uname.machine())),
        ("cpu", value_in("/proc/cpuinfo", "model name")),
        ("distro", os("ID")),
        ("distro_description", os("PRETTY_NAME")),
        ("distro_version", os("VERSION_ID")),
        ("hostname", short_host()),
        ("kernel_description", text(uname.version())),
        ("kernel_version", text(uname.release())),
        ("mem_swap_kb", kb("SwapTotal")),
        ("mem_total_kb", kb("MemTotal")),
        ("os", text(uname.sysname())),
    ]
    .map(|(k, v)| (k.to_owned(), v))
    .into_iter()
    .chain(Release::NEWEST.metadata())
    .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_found_by_its_whole_key() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "VERSION_ID=\"12\"\nID=debian\nMemTotal:   8 kB\nmodel name\t: Fast\n")
            .unwrap();
        let path = file.path().to_str().unwrap();
        let found = ["ID", "VERSION_ID", "MemTotal", "model name", "Mem"].map(|k| value_in(path, k));
        assert_eq!(found, ["debian", "12", "8 kB", "Fast", ""]);
    }
}
