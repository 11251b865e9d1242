//! The jobs that build, install and fetch for the others, most of which have no network.

use super::job::{Job, Tier, shipped_profile};
use crate::build::Profile;
use crate::clients::ROOTS;
use crate::{releases, util};

/// The job that builds an earlier release's program.
pub(super) fn build_of(release: &str) -> String {
    format!("build@{release}")
}

pub fn jobs(tier: Tier) -> anyhow::Result<Vec<Job>> {
    let install = |name, line: &str, seconds| Job::new(name, "", line, seconds, 0.6).after(&["packages"]);
    let long = if tier == Tier::Short { "" } else { " --long" };
    let repository = format!("file://{}", util::root().display());

    // Not in the background: nearly all jobs wait for it.
    let build_dist = Job::new("build-dist", "", "xtask build", 1900, f64::INFINITY)
        .memory(3000)
        .env("LOLIGO_PROFILE", shipped_profile().name())
        .after(&["packages"]);

    // The benchmark compares two builds of the same profile.
    let dist = if shipped_profile() == Profile::Dev { "" } else { " --dist" };

    let mut jobs = vec![
        Job::new("packages", "", &format!("xtask build --packages{long}"), 90, 0.6),
        Job::compiling("build", "xtask build", 600).env("LOLIGO_PROFILE", "dev"),
        build_dist,
        Job::compiling("build-sims", "xtask build --sims", 1400),
        Job::compiling("build-baseline", &format!("xtask build --released last{dist}"), 1900),
        Job::compiling("cargo-install", "cargo install --locked --force --root target/install --git", 1800)
            .args(&[&repository, "loligo"]),
        install("guest-packages", "xtask build --guest-packages", 20),
        install("lab", "xtask build --lab", 60),
        install("python-tools", "xtask build --python-tools", 90),
        install("horizon", "xtask build --horizon", 60),
    ];

    for root in ROOTS {
        jobs.push(install(root, &format!("xtask build --root {root}"), 200));
    }

    for release in releases::all()? {
        let line = format!("xtask build --released {}", release.number);
        jobs.push(Job::compiling(&build_of(&release.number), &line, 500));
    }

    Ok(jobs)
}
