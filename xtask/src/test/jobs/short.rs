//! The jobs of the short tier.

use super::job::{Job, PROGRAM, Tier, build, build_dev, packages, rows_of, script, seeds, torture};
use crate::util;

/// Folders of `crates`, or crates outside it, with the seconds and cores of their unit tests.
pub const UNIT: &[(&str, u32, f64)] = &[
    ("base", 25, 1.0),
    ("wire", 15, 1.0),
    ("consensus", 60, 1.0),
    ("mon", 40, 1.0),
    ("osd", 130, 1.0),
    ("client", 25, 1.0),
    ("fs", 5, 1.0),
    ("cloud", 30, 1.0),
    ("gateway", 5, 1.0),
    ("web", 2, 1.0),
    ("ops", 10, 1.0),
    ("host", 20, 1.0),
    ("tools", 2, 1.0),
    ("testing", 20, 1.0),
    ("fuzz", 15, 1.0),
    ("xtask", 10, 1.0),
];

pub fn jobs() -> anyhow::Result<Vec<Job>> {
    let mut jobs = vec![
        packages(),
        build_dev(),
        // `cargo xtask check` is these two.
        Job::new("lint", "", "xtask check --no-clippy", 15, 0.8).after(&["packages"]).of_tree().on_request(),
        build("clippy", "xtask check --clippy", 120).after(&["build"]).of_crates("").on_request(),
        build("build-tests", "cargo test --workspace --locked --tests --no-run", 150).after(&["build"]),
        Job::new("demo", "cloud", "xtask demo", 70, 0.7).running("cloud host").built().with_guests(),
        seeds("sim", "osd", "testing/sim", "xtask sim --seeds 4 --threads 1", 10).built(),
        seeds("sim-cruel", "osd", "testing/sim", "xtask sim --cruel --seeds 4 --threads 1", 15).built(),
        seeds("sim-fs", "fs", "testing/fs-sim", "xtask sim --fs --seeds 8", 6).built(),
        seeds("sim-s3", "gateway", "testing/s3-sim", "xtask sim --s3 --seeds 15", 6).built(),
        seeds("sim-rbd", "client", "testing/rbd-sim", "xtask sim --rbd --seeds 30", 10).built(),
        torture("torture", "osd", "xtask torture --short", 55, 1.0).built(),
        Job::new("deploy", "tools", "xtask deploy --short cloud", 90, 0.6)
            .running(PROGRAM)
            .reading("tests/deploy/run.py")
            .built()
            .in_lab(),
    ];

    for &(folder, seconds, cores) in UNIT {
        let path =
            if util::root().join(folder).is_dir() { folder.to_owned() } else { format!("crates/{folder}") };
        let job =
            Job::new(&format!("unit/{folder}"), folder, &format!("xtask test {folder}"), seconds, cores);
        let job = job.of_crates(&path).after(&["packages", "build-tests"]);
        // The long tier has more seeds of each.
        let job = job.env("PG_SEEDS", "8").env("STORE_SEEDS", "0..2").env("CLOUD_SEEDS", "2");
        jobs.push(job.env("QUORUM_SEEDS", "15").env("COUNTERS_SEEDS", "8"));
    }

    for row in rows_of(Tier::Short) {
        jobs.extend(script(row, Tier::Short)?.into_iter().map(|job| job.built().args(&["--ci"])));
    }

    Ok(jobs)
}
