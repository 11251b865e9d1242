//! The jobs of the short tier.

use super::job::Job;
use std::time::Duration;

/// A run of pytest, whose tests share a cluster: its name, its folders of `tests/integration`, its subjects,
/// and its seconds and cores.
pub type Group = (&'static str, &'static str, &'static str, u32, f64);

pub const GROUPS: &[Group] = &[
    ("storage", "rados rbd librbd erasure osd mon", "osd mon consensus client", 120, 0.6),
    ("files", "fs nfs iscsi kernel", "fs gateway osd mon client", 120, 0.5),
    ("s3", "s3", "gateway cloud osd client", 100, 0.6),
    ("cloud", "cloud directory import web", "cloud host web tools client", 240, 0.7),
    ("network", "networks balancers", "host cloud", 200, 0.3),
    ("steward", "steward", "ops cloud host fs gateway client", 240, 0.5),
    ("program", "tools mixed", "tools osd mon client cloud host fs gateway web ops", 120, 0.7),
    ("deploy", "deploy", "tools cloud host", 120, 0.6),
];

fn integration(&(name, folders, subjects, seconds, cores): &Group) -> Job {
    let mut job = Job::new(&format!("integration/{name}"), subjects, "xtask pytest", seconds, cores).built();
    // pytest's own limit comes first, and says where a test hangs.
    job.limit += Duration::from_secs(1800);

    for folder in folders.split(' ') {
        let path = format!("tests/integration/{folder}/");
        job = job.args(&[&path]).reading(&path);
    }

    if name == "deploy" { job.after(&["lab"]).reading("tests/deploy/").in_lab() } else { job }
}

pub fn jobs() -> Vec<Job> {
    let mut jobs = vec![
        // Its daemons would starve at the priority of a build.
        Job::compiling("rust", "cargo test --workspace --locked", 500).after(&["build"]).of_tree().alone(),
        Job::new("rust-ignored", "", "xtask test --ignored", 300, 1.5)
            .after(&["packages", "build"])
            .with_cargos_lock()
            .reading("crates/"),
        // `cargo xtask check` is these two.
        Job::new("lint", "", "xtask check --no-clippy", 200, 1.0).after(&["packages"]).of_tree(),
        Job::compiling("clippy", "xtask check --clippy", 400)
            .after(&["build"])
            .with_cargos_lock()
            .reading("crates/"),
        Job::new("demo", "cloud host tools", "xtask demo", 120, 0.8).built().with_guests(),
    ];

    jobs.extend(GROUPS.iter().map(integration));
    jobs
}
