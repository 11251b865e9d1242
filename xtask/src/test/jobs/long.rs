//! The jobs of the long tier.

use super::job::{
    Job, PROGRAM, Tier, build, build_dev, build_dist, packages, rows_of, script, seeds, torture,
};
use crate::test::scripts::SCENARIOS;
use crate::util;

fn scenario(&(name, seconds): &(&str, u32)) -> Job {
    let file = format!("tests/deploy/stories/{name}.py");
    let mut job = Job::new(&format!("deploy/{name}"), "tools", &format!("xtask deploy {name}"), seconds, 0.7);
    let text = std::fs::read_to_string(util::root().join(&file)).unwrap_or_default();
    job = job.sharing(!text.lines().any(|line| line == "# runs-alone"));
    if text.contains("RELEASED") {
        job = job.after(&["build-released"]);
    }

    job.running(PROGRAM).reading("tests/deploy/run.py").reading(&file).shipped().in_lab()
}

/// The crates that call `testkit::stride`. The job `hostile-requests` runs what this one skips.
const SWEEPS: &str =
    "xtask test agent-core cloud-core cls crush rbd-core sim -- --skip routes:: --skip scoped_roles::";

fn scale(name: &str, subjects: &'static str, line: &str, seconds: u32, cores: f64) -> Job {
    Job::on_cluster(name, subjects, line, seconds, cores)
        .of_crates("crates/testing/crowd")
        .reading("xtask/src/scale.rs")
        .reading("xtask/src/scale")
        .built()
        .isolated()
}

pub fn jobs() -> anyhow::Result<Vec<Job>> {
    let root = util::root().to_string_lossy().into_owned();
    let install = build("cargo-install", "cargo install --locked --force --root target/install --git", 500);
    let installed = Job::new("cloud/installed-from-git", "tools", "xtask clients cloud/installed", 60, 0.8);
    let sim = |name, flags: &str, seconds| {
        seeds(name, "osd", "testing/sim", &format!("xtask sim {flags}"), seconds).built()
    };

    let tests = |name, subject, folder, line, seconds| {
        seeds(name, subject, folder, line, seconds).after(&["packages", "build"])
    };
    let mut jobs = vec![
        packages().args(&["--long"]),
        build_dev(),
        Job::new("python-tools", "", "xtask build --python-tools", 90, 0.8).after(&["packages"]),
        Job::new("horizon", "", "xtask build --horizon", 60, 0.8).after(&["packages"]),
        build_dist(),
        build("build-released", "xtask build --released 0.2..", 400),
        install.args(&[&format!("file://{root}"), "loligo"]),
        installed
            .running(PROGRAM)
            .reading("tests/clients/cloud/installed.sh")
            .shipped()
            .after(&["cargo-install"])
            .with_guests()
            .env("PROGRAM", &format!("{root}/target/install/bin/loligo")),
        torture("torture", "osd", "xtask torture", 180, 1.0).shipped(),
        torture("torture-cloud", "cloud host", "xtask torture --cloud", 245, 0.5).shipped(),
        scale("scale", "mon", "xtask scale --osds 50 --pgs 1500 --seconds 3", 40, 0.5),
        scale("scale-cloud", "cloud host", "xtask scale --cloud --hosts 200 --servers 1000", 55, 1.0)
            .reading("xtask/src/bench/cloud.rs")
            .reading("tests/bench/cloud.py"),
        Job::new("guest", "cloud", "xtask guest", 20, 1.0).running("").shipped().with_guests(),
        Job::new("fuzz", "testing", "xtask fuzz all 5 --jobs 2", 100, 1.7).of_crates("fuzz").built(),
        sim("sim", "--seeds 500", 400),
        sim("sim-erasure", "--erasure --seeds 500", 600),
        sim("sim-cruel", "--cruel --seeds 500", 500),
        sim("sim-cruel-erasure", "--cruel --erasure --seeds 300", 600),
        sim("sim-trimmed-maps", "--cruel --inject trim-without-primary", 20),
        sim("sim-peered", "--cruel --inject peered-counts-as-started", 100),
        sim("sim-lost-osd", "--cruel --inject lost-osd-vouches", 100),
        sim("sim-new-disk", "--cruel --inject new-disk-vouches", 20),
        sim("sim-map-gap", "--cruel --inject gap-counts-as-idle", 50),
        sim("sim-skipped-maps", "--cruel --inject skips-kept-maps", 50),
        sim("sim-last-copy", "--cruel --inject purges-while-unfound", 50),
        sim("sim-stand-in", "--cruel --inject waits-for-dead-stand-in", 20),
        sim("sim-held-messages", "--cruel --inject drops-held-messages", 100),
        sim("sim-forgetful-shard", "--cruel --erasure --inject shortest-shard-log-wins", 20),
        sim("sim-undo", "--inject undo-forgets-data", 60),
        sim("sim-shard-log", "--inject longest-shard-log-wins", 60),
        sim("sim-delta", "--inject delta-forgets-old-data", 20),
        sim("sim-split", "--inject split-forgets-requests", 10),
        sim("sim-merge", "--inject merge-forgets-requests", 60),
        sim("sim-old-copy", "--inject merge-trusts-old-copy", 40),
        tests("sim-planted", "osd", "testing/sim", "xtask test sim -- --ignored", 100),
        tests("sim-pg", "osd", "osd/pg", "xtask test pg -- --include-ignored", 100),
        tests("sim-store", "osd", "osd/store-core", "xtask test store-core", 60),
        seeds("sim-fs", "fs", "testing/fs-sim", "xtask sim --fs", 120).built(),
        seeds("sim-rbd", "client", "testing/rbd-sim", "xtask sim --rbd", 60).built(),
        seeds("sim-rbd-planted", "client", "testing/rbd-sim", "xtask sim --rbd --inject all", 60).built(),
        seeds("sim-s3", "gateway", "testing/s3-sim", "xtask sim --s3", 50).built(),
        seeds("sim-s3-planted", "gateway", "testing/s3-sim", "xtask sim --s3 --inject all", 30).built(),
        tests("sim-fs-planted", "fs", "testing/fs-sim", "xtask test fs-sim -- --ignored", 400),
        seeds("sim-quorum", "consensus", "consensus/quorum", "xtask sim --quorum", 100),
        tests("sim-counters", "consensus", "consensus/counters", "xtask test counters", 100)
            .env("COUNTERS_SEEDS", "300"),
        tests("sim-cloud", "host", "host/agent-core", "xtask sim --cloud --seeds 100", 400),
        tests("rbd-migration", "client", "client/rbd-core", "xtask test rbd-core -- migration::", 100)
            .env("MIGRATION_SEEDS", "8"),
        tests(
            "hostile-requests",
            "cloud",
            "cloud/cloud-core",
            "xtask test cloud-core -- routes:: scoped_roles::",
            180,
        )
        .env("LOLIGO_LONG", "1"),
        Job::new("sweeps", "testing", SWEEPS, 400, 2.0)
            .of_crates("crates")
            .after(&["packages", "build"])
            .env("LOLIGO_LONG", "1"),
    ];

    jobs.extend(SCENARIOS.iter().map(scenario));
    for row in rows_of(Tier::Long) {
        jobs.extend(script(row, Tier::Long)?.into_iter().map(|job| {
            let job = job.shipped().env("LOLIGO_LONG", "1");
            job.env("FULL_ROUNDS", "5").env("RELAY_ROUNDS", "6").env("RELAY_KILLS", "2")
        }));
    }

    Ok(jobs)
}
