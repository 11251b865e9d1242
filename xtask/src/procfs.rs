//! Memory and CPU time of this machine and its processes, from `/proc`.

use anyhow::Context;
use std::fs;
use std::path::Path;

/// The unit of CPU times.
pub const TICKS_PER_SECOND: u64 = 100;

/// The value of a line such as `MemTotal: 16 kB`, in a file below `/proc`.
pub fn field(file: &str, name: &str) -> anyhow::Result<String> {
    let text = fs::read_to_string(format!("/proc/{file}")).with_context(|| format!("/proc/{file}"))?;
    let value = text.lines().find_map(|line| line.strip_prefix(name)?.trim_start().strip_prefix(':'));
    Ok(value.with_context(|| format!("/proc/{file} has no {name}"))?.trim().to_owned())
}

/// The same for a size.
pub fn bytes(file: &str, name: &str) -> anyhow::Result<u64> {
    Ok(field(file, name)?.trim_end_matches(" kB").parse::<u64>()? * 1024)
}

/// Resident memory of a process.
pub fn rss_bytes(pid: u32) -> anyhow::Result<u64> {
    bytes(&format!("{pid}/status"), "VmRSS")
}

/// With this variable our processes count their live bytes.
pub const COUNT_HEAP: &str = "LOLIGO_COUNT_HEAP";

/// The bytes that such a process has allocated and not freed.
pub fn live_bytes(pid: u32) -> anyhow::Result<i64> {
    let is_counter = |path: &Path| {
        fs::read_link(path).is_ok_and(|file| file.to_string_lossy().starts_with("/memfd:loligo-heap"))
    };
    let mut files = fs::read_dir(format!("/proc/{pid}/fd"))?.flatten().map(|entry| entry.path());
    let counters = files.find(|path| is_counter(path)).context("the process does not count its heap")?;

    let bytes = fs::read(counters)?;
    Ok(i64::from_ne_bytes(*bytes.first_chunk().context("its counters are cut off")?))
}

/// User and system time in ticks: of a process, and of the children that it has waited for.
pub fn process_ticks(pid: u32) -> anyhow::Result<(u64, u64)> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat"))?;

    // Fields 14 to 17. They are counted behind the program's name, which may hold anything.
    let fields = stat.rsplit_once(')').context("a process has no name")?.1.split_whitespace();
    let ticks: Vec<u64> = fields.skip(11).take(4).map(str::parse).collect::<Result<_, _>>()?;
    Ok((ticks[0] + ticks[1], ticks[2] + ticks[3]))
}

/// The ticks of all processors in the text of `/proc/stat`: user, nice, system, idle, iowait, irq, softirq
/// and steal.
pub fn machine_ticks(stat: &str) -> anyhow::Result<[f64; 8]> {
    let ticks: Vec<f64> =
        stat.split_whitespace().skip(1).take(8).map(str::parse).collect::<Result<_, _>>()?;
    ticks.try_into().ok().context("/proc/stat has too few fields")
}
