//! The long tier's simulations, model tests and fuzzers.
//!
//! Each commit has seeds of its own, so that every round tries new histories, and a failure can be repeated.

use super::job::Job;

/// Name, subjects, flags of `cargo xtask sim`, seeds, seconds.
const SIMULATIONS: &[(&str, &str, &str, u64, u32)] = &[
    ("sim", "osd mon client", "", 300, 150),
    ("sim-erasure", "osd mon client", " --erasure", 150, 150),
    ("sim-cruel", "osd mon consensus client", " --cruel", 300, 150),
    ("sim-cruel-erasure", "osd mon consensus client", " --cruel --erasure", 150, 180),
    ("sim-outages", "osd mon client", " --outages", 200, 100),
    ("sim-outages-erasure", "osd mon client", " --outages --erasure", 50, 100),
    ("sim-limping", "osd mon", " --limping", 100, 100),
    ("sim-fs", "fs", " --fs", 2000, 150),
    ("sim-rbd", "client", " --rbd", 2000, 150),
    ("sim-s3", "gateway", " --s3", 2000, 150),
    ("sim-quorum", "consensus", " --quorum", 1000, 200),
    ("sim-cloud", "host cloud", " --cloud", 100, 600),
];

/// Tests that draw from `testkit::seeds`: name, subject, arguments of `cargo xtask test`, seeds, seconds.
const MODELS: &[(&str, &str, &str, u64, u32)] = &[
    ("model/pg", "osd", "pg -- --include-ignored", 30, 150),
    ("model/store", "osd", "store-core", 10, 100),
    ("model/counters", "consensus", "counters", 300, 120),
    ("model/mds", "fs", "mds-core mds-store", 30, 60),
    ("model/takeover", "tools", "takeover-core -- copies::", 300, 40),
    ("model/rbd", "client", "rbd-core -- migration:: mirror:: failover::", 25, 100),
];

/// Bugs that `cargo xtask sim` must find: subject, flags, the bug, seconds.
const PLANTED: &[(&str, &str, &str, u32)] = &[
    ("osd", "--cruel ", "trim-without-primary", 20),
    ("osd", "--cruel ", "peered-counts-as-started", 100),
    ("osd", "--cruel ", "lost-osd-vouches", 100),
    ("osd", "--cruel ", "new-disk-vouches", 20),
    ("osd", "--cruel ", "gap-counts-as-idle", 50),
    ("osd", "--cruel ", "skips-kept-maps", 50),
    ("osd", "--cruel ", "purges-while-unfound", 50),
    ("osd", "--cruel ", "waits-for-dead-stand-in", 20),
    ("osd", "--cruel ", "drops-held-messages", 100),
    ("osd", "--cruel ", "trusts-any-store", 10),
    ("osd", "--cruel ", "ignores-map-crc", 10),
    ("osd", "--cruel ", "displaces-living-osd", 10),
    ("osd", "--cruel --erasure ", "shortest-shard-log-wins", 20),
    ("osd", "--outages ", "lease-outlasts-detector", 10),
    ("mon", "--limping ", "limp-ignores-place", 10),
    ("osd", "", "undo-forgets-data", 60),
    ("osd", "", "longest-shard-log-wins", 60),
    ("osd", "", "delta-forgets-old-data", 20),
    ("osd", "", "split-forgets-requests", 10),
    ("osd", "", "merge-forgets-requests", 60),
    ("osd", "", "merge-trusts-old-copy", 40),
    ("osd", "", "ranges-forget-truncation", 40),
    ("osd", "", "ranges-of-newest-entry", 20),
];

/// The crates that call `testkit::stride`. The job `hostile-requests` runs what this one skips.
const SWEEPS: &str = "agent-core cloud-core cls crush rbd-core sim -- --skip routes:: --skip scoped_roles::";

/// The first of a commit's seeds. It lies behind those that tests have as fixed cases.
pub fn first_seed(commit: &str) -> u64 {
    let digits = commit.get(..6).and_then(|hex| u64::from_str_radix(hex, 16).ok());
    1_000_000 + digits.unwrap_or_default() * 10_000
}

fn optimized(name: &str, subjects: &'static str, flags: &str, seconds: u32) -> Job {
    let job = Job::new(name, subjects, &format!("xtask sim{flags}"), seconds, 1.0).background();

    // Each of these crates is built into its own program alone.
    let own = [(" --fs", "fs-sim"), (" --s3", "s3-sim"), (" --rbd", "rbd-sim")];
    let own = own.into_iter().filter(|(flag, _)| flags.starts_with(flag)).map(|(_, name)| name);
    let crates = ["sim", "testkit", "workspace-hack"].into_iter().chain(own);

    let job = crates.fold(job, |job, name| job.reading(&format!("crates/testing/{name}/")));
    job.after(&["build-sims"]).env("LOLIGO_PROFILE", "dev")
}

fn rust_tests(name: &str, subjects: &'static str, arguments: &str, seconds: u32) -> Job {
    let job = Job::new(name, subjects, &format!("xtask test {arguments}"), seconds, 1.0).background();
    job.after(&["packages", "build"])
}

pub fn jobs(first_seed: u64) -> Vec<Job> {
    let mut jobs = Vec::new();
    for &(name, subjects, flags, seeds, seconds) in SIMULATIONS {
        let flags = format!("{flags} --start {first_seed} --seeds {seeds}");
        jobs.push(Job { is_simulation: true, ..optimized(name, subjects, &flags, seconds) });
    }

    for &(name, subject, arguments, seeds, seconds) in MODELS {
        let range = format!("{first_seed}..{}", first_seed + seeds);
        jobs.push(rust_tests(name, subject, arguments, seconds).env("LOLIGO_SEEDS", &range));
    }

    for &(subject, flags, bug, seconds) in PLANTED {
        jobs.push(optimized(&format!("planted/{bug}"), subject, &format!(" {flags}--inject {bug}"), seconds));
    }

    let fuzz = format!("xtask fuzz all 5 --jobs 2 --seed {first_seed}");
    let hostile = "cloud-core -- routes:: scoped_roles::";
    jobs.extend([
        optimized("planted/rbd", "client", " --rbd --inject all", 80),
        optimized("planted/s3", "gateway", " --s3 --inject all", 30),
        rust_tests("planted/osd", "osd", "sim -- --ignored", 130),
        rust_tests("planted/fs", "fs", "fs-sim -- --ignored", 400),
        rust_tests("hostile-requests", "cloud", hostile, 460).env("LOLIGO_LONG", "1"),
        rust_tests("sweeps", "testing host cloud osd client", SWEEPS, 450).env("LOLIGO_LONG", "1"),
        Job::new("fuzz", "testing", &fuzz, 160, 1.7).reading("fuzz/").built(),
    ]);

    jobs
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neighbouring_commits_share_no_seed() {
        let most = SIMULATIONS.iter().map(|row| row.3).max().unwrap();
        assert!(first_seed("0000020000") >= first_seed("0000010000") + most);
        assert_eq!(first_seed(""), 1_000_000);
    }
}
