//! `cargo xtask release` refuses until CI's jobs and the release's list have passed on the candidate, and no
//! other job has an open failure. Then it records the release in `tests/releases`: verdicts, interfaces and
//! stores.

use crate::build::{self, Profile};
use crate::releases::{self, Release};
use crate::test::jobs::{self, Job, Tier};
use crate::test::verdicts::Verdicts;
use crate::{check, client_lib, git, packages, util};
use anyhow::{Context, bail, ensure};
use std::fs;

const USAGE: &str = "usage: cargo xtask release [--dry-run | --save]";

/// A version of cargo as the number of a release: `0.4.0` is `0.4`.
fn number(version: &str) -> &str {
    version.strip_suffix(".0").unwrap_or(version)
}

/// A line for each job that the release waits for.
fn open_jobs(verdicts: &mut Verdicts) -> anyhow::Result<Vec<String>> {
    let line = |tier: Tier, job: &Job, why| format!("{:<6} {:<28} {why}", tier.name(), job.name);
    let mut open = Vec::new();
    let mut required = Vec::new();

    for tier in [Tier::Short, Tier::Gate] {
        for job in jobs::of(tier)?.into_iter().filter(Job::is_regular) {
            if let Err(why) = verdicts.holds(tier, &job) {
                open.push(line(tier, &job, why));
            }
            required.push(job.name);
        }
    }

    for job in jobs::of(Tier::Long)?.iter().filter(|job| job.is_regular() && !required.contains(&job.name)) {
        if let Some(why) = verdicts.failure(job) {
            open.push(line(Tier::Long, job, why));
        }
    }

    Ok(open)
}

fn record(release: &Release, verdicts: &Verdicts) -> anyhow::Result<()> {
    let advisories = fs::read(util::root().join(check::advisories::DATE))
        .context("the advisories were not checked here: run `cargo xtask check --advisories`")?;

    let program = build::loligo()?.to_string_lossy().into_owned();
    let library = client_lib::build(Profile::Dev.unless_chosen()?)?.join(client_lib::FILE);
    let library = library.to_string_lossy();
    util::run("tests/releases/record.py", &[&release.number, &release.commit, &program, &library])?;

    // The recorders use the tests' clients and peers. The encrypted OSD is made in an emulated host.
    packages::ensure(&packages::SHORT_TIER.concat())?;
    packages::guest_kernel()?;
    util::run("tests/releases/record-stores.sh", &[&release.number, &program])?;

    verdicts.write(&release.folder().join("verdicts.tsv"))?;
    fs::write(release.folder().join("advisories.txt"), advisories)?;
    if util::root().join(releases::SAVED_VERDICTS).exists() {
        fs::remove_file(util::root().join(releases::SAVED_VERDICTS))?;
    }
    release.append()
}

pub fn task(args: Vec<String>) -> anyhow::Result<()> {
    let flag = args.join(" ");
    ensure!(matches!(flag.as_str(), "" | "--dry-run" | "--save"), USAGE);

    let mut verdicts = Verdicts::read()?;
    let open = open_jobs(&mut verdicts)?;
    if flag == "--save" {
        verdicts.write(&util::root().join(releases::SAVED_VERDICTS))?;
        println!("the verdicts are in {}; {} jobs are open", releases::SAVED_VERDICTS, open.len());
        return Ok(());
    }

    if !open.is_empty() {
        open.iter().for_each(|line| println!("{line}"));
        bail!("{} jobs are open: run `cargo xtask test --resume`, also with --gate", open.len());
    }

    let uncommitted = git::changed_since("HEAD")?;
    ensure!(uncommitted.is_empty(), "commit these first: {}", uncommitted.join(" "));
    let release = Release { number: number(env!("CARGO_PKG_VERSION")).to_owned(), commit: git::head()? };
    let is_new = releases::find(&release.number)?.is_none();
    ensure!(is_new, "{} is released: raise the version in Cargo.toml", release.number);

    if flag == "--dry-run" {
        println!("all jobs have passed: {} can be release {}", release.commit, release.number);
        return Ok(());
    }

    record(&release, &verdicts)?;
    println!("{} is release {}. Commit what is recorded.", release.commit, release.number);
    Ok(())
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_number_has_no_patch_level_of_zero() {
        assert_eq!(["0.4.0", "0.4.1", "1.0.0"].map(super::number), ["0.4", "0.4.1", "1.0"]);
    }
}
