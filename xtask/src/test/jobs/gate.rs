//! The jobs of the gate.

use super::job::{Job, PROGRAM, Tier, build, build_dev, build_dist, packages, seeds};
use crate::{releases, util};
use anyhow::Context;

/// Name, subjects, flags, seconds, and the stems of the files in [`BENCH_FOLDERS`] that no other one runs.
type Bench = (&'static str, &'static str, &'static str, u32, &'static [&'static str]);

const BENCH_FOLDERS: [&str; 2] = ["xtask/src/bench", "tests/bench"];
const BESIDE_LAST: Bench = ("last-release", "osd", "--parts paired,cold --only loligo", 1200, &["paired"]);
const SHORT_TIER: Bench = ("short-tier", "tools", "--short-tier", 3400, &["short_tier"]);
const BENCHES: &[Bench] = &[
    ("stock", "osd", "--parts clusters", 450, &[]),
    ("libraries", "osd client", "--parts libraries", 750, &[]),
    ("cold", "osd", "--parts cold", 450, &[]),
    ("hard-disk", "osd", "--parts hdd,hdd-ssd", 2200, &["hard_disk"]),
    ("erasure", "osd", "--parts erasure", 1800, &["erasure", "isal_speed"]),
    ("fs", "fs", "--fs", 900, &["file_system", "fs_load"]),
    ("filters", "host", "--filters", 40, &["filters"]),
    ("iscsi", "gateway", "--iscsi", 200, &["iscsi", "iscsi_load"]),
    ("s3", "gateway", "--s3", 420, &["s3"]),
    ("cloud", "cloud host", "--cloud", 120, &["cloud"]),
    ("balancers", "host cloud", "--balancers", 150, &["balancers"]),
    ("backups", "ops client", "--backups", 200, &["backups"]),
    ("import", "tools cloud", "--import", 120, &["import"]),
];

fn bench(&(name, subjects, flags, seconds, _): &Bench) -> anyhow::Result<Job> {
    let subject = subjects.split(' ').next().unwrap_or_default();
    let mut job = Job::new(&format!("bench/{name}"), subject, &format!("xtask bench {flags}"), seconds, 2.0);
    let others = BENCHES.iter().chain([&BESIDE_LAST, &SHORT_TIER]).filter(|other| other.0 != name);
    let foreign: Vec<&str> = others.flat_map(|other| other.4).copied().collect();
    for folder in BENCH_FOLDERS {
        for entry in std::fs::read_dir(util::root().join(folder))? {
            let file = entry?.file_name().to_string_lossy().into_owned();
            if !file.split_once('.').is_some_and(|(stem, _)| foreign.contains(&stem)) {
                job = job.reading(&format!("{folder}/{file}"));
            }
        }
    }

    Ok(job.running(subjects).shipped().memory(3000).alone())
}

pub fn jobs() -> anyhow::Result<Vec<Job>> {
    let last = releases::find("last")?.context("there is no release")?;
    let advisories = Job::new("advisories", "", "xtask check --advisories", 300, 1.0)
        .reading("Cargo.lock")
        .reading("xtask/src/check/advisories.rs");

    // With the long tier's, these make 2,000 seeds.
    let more_seeds = |name, flags: &str, seconds| {
        seeds(name, "osd", "testing/sim", &format!("xtask sim {flags}--start 501 --seeds 1500"), seconds)
            .built()
            .on_request()
    };

    let mut jobs = vec![
        packages(),
        build_dev(),
        build_dist(),
        build("build-baseline", &format!("xtask build --released {} --dist", last.number), 700),
        advisories,
        more_seeds("sim", "", 1500),
        more_seeds("sim-erasure", "--erasure ", 2700),
        bench(&BESIDE_LAST)?.args(&["--baseline", &last.number]).after(&["build-baseline"]),
        bench(&SHORT_TIER)?
            .of_crates("")
            .reading("tests/clients")
            .reading(&Tier::Short.source())
            .on_request(),
        Job::new("soak", "tools", "xtask soak", 4000, 2.0)
            .running(PROGRAM)
            .reading("tests/deploy/stories/soak.py")
            .reading("tests/deploy/run.py")
            .shipped()
            .in_lab()
            .alone(),
    ];

    for row in BENCHES {
        jobs.push(bench(row)?.on_request());
    }

    Ok(jobs)
}
