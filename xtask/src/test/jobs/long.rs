//! The long tier's jobs that run the program.

use super::job::{Job, PROGRAM};
use super::preparation::build_of;
use super::scripts::{Row, SCENARIOS, SCRIPTS};
use crate::clients::{ROOTS, Script};
use crate::{integration, releases, util};
use anyhow::Context;

/// Long forms that hold a promised time, and so need an idle machine.
const PROMISE_TIMES: [&str; 2] = ["balancers/traffic", "networks/filters"];

fn scenario(&(name, seconds): &(&str, u32), last_release: &str) -> Job {
    let file = format!("tests/deploy/stories/{name}.py");
    let text = std::fs::read_to_string(util::root().join(&file)).unwrap_or_default();
    let mut job = Job::new(&format!("deploy/{name}"), PROGRAM, &format!("xtask deploy {name}"), seconds, 0.7);
    if text.contains("LAST_RELEASED") {
        job = job.after(&[&build_of(last_release)]);
    } else if text.contains("RELEASED") {
        job = job.after(&[&build_of("0.2")]);
    }

    let runs_alone = text.lines().any(|line| line == "# runs-alone");
    job.sharing(!runs_alone)
        .reading("tests/deploy/run.py")
        .reading("tests/deploy/lab.py")
        .reading(&file)
        .shipped()
        .in_lab()
}

/// The long form of a file of `tests/integration`.
fn long_form(&(name, subjects, seconds, cores): &Row) -> Job {
    let file = integration::file_of(name);
    let job = Job::new(name, subjects, "xtask pytest", seconds, cores).args(&[&file]);
    let job = job.reading(&file).shipped().after(&["build"]).env("LOLIGO_LONG", "1");

    if name.starts_with("deploy/") {
        return job.after(&["lab"]).reading("tests/deploy/").in_lab();
    }
    if PROMISE_TIMES.contains(&name) { job.alone() } else { job }
}

fn script(name: &str, &(_, subjects, seconds, cores): &Row, script: &Script) -> Job {
    let mut job = Job::new(name, subjects, &format!("xtask clients {}", script.name), seconds, cores)
        .reading(&format!("tests/clients/{}.", script.name))
        .sharing(!script.has_directive("runs-alone"))
        .shipped()
        .env("LOLIGO_LONG", "1")
        .env("FULL_ROUNDS", "5")
        .env("RELAY_ROUNDS", "6")
        .env("RELAY_KILLS", "2");

    if let Some((folder, _)) = script.name.split_once('/') {
        job = job.reading(&format!("tests/clients/{folder}/lib.sh"));
        job = job.reading(&format!("tests/clients/{folder}/support/"));
    }

    if script.has_directive("needs-stock-daemons") {
        job = job.memory(3000);
    }

    if !script.values("needs-example").is_empty() {
        job = job.after(&["build"]);
    }

    for preparation in ["python-tools", "horizon"].into_iter().chain(ROOTS) {
        if script.has_directive(&format!("needs-{preparation}")) {
            job = job.after(&[preparation]);
        }
    }

    if script.has_directive("downloads") {
        return job;
    }

    if script.boots_guests() { job.with_guests() } else { job.isolated() }
}

/// A row's job, or one for each release that its script runs.
fn jobs_of(row: &Row) -> anyhow::Result<Vec<Job>> {
    let name = row.0;
    if integration::has_test(name) {
        return Ok(vec![long_form(row)]);
    }

    let file = Script::named(name)?;
    let releases = file.releases()?;
    if releases.is_empty() {
        return Ok(vec![script(name, row, &file)]);
    }

    let of_release = |number: &str| {
        script(&format!("{name}@{number}"), row, &file)
            .args(&["--release", number])
            .after(&[&build_of(number)])
    };
    Ok(releases.iter().map(|release| of_release(&release.number)).collect())
}

fn torture(name: &str, subjects: &'static str, line: &str, seconds: u32, cores: f64) -> Job {
    Job::new(name, subjects, line, seconds, cores).reading("tests/torture/").shipped().isolated()
}

fn scale(name: &str, subjects: &'static str, line: &str, seconds: u32, cores: f64) -> Job {
    Job::new(name, subjects, line, seconds, cores).reading("crates/testing/crowd/").built().isolated()
}

/// What a newcomer does. It runs in an overlay of the clone, below which nothing may change.
fn newcomer(name: &str, subjects: &'static str, line: &str, seconds: u32) -> Job {
    let job = Job::new(&format!("newcomer/{name}"), subjects, line, seconds, 1.0);
    job.reading("tests/newcomer/").after(&["packages", "guest-packages", "build"]).alone()
}

pub fn jobs(first_seed: u64) -> anyhow::Result<Vec<Job>> {
    let last = releases::find("last")?.context("there is no release")?;
    let soak = Job::new("soak", PROGRAM, &format!("xtask soak --minutes 30 --seed {first_seed}"), 2300, 2.0)
        .after(&[&build_of(&last.number)])
        .reading("tests/deploy/soak/")
        .reading("tests/deploy/stories/soak.py")
        .shipped()
        .in_lab()
        .alone();

    let installed = util::root().join("target/install/bin/loligo");
    let from_git = Job::new("cloud/installed-from-git", PROGRAM, "xtask clients cloud/installed", 60, 0.8)
        .reading("tests/clients/cloud/installed.sh")
        .shipped()
        .after(&["cargo-install"])
        .with_guests()
        .env("PROGRAM", &installed.to_string_lossy());

    let mut jobs = vec![
        soak,
        from_git,
        torture("torture", "osd", "xtask torture", 180, 1.0),
        torture("torture-cloud", "cloud host", "xtask torture --cloud", 245, 0.5),
        scale("scale", "mon", "xtask scale --osds 50 --pgs 1500 --seconds 3", 40, 0.5),
        scale("scale-cloud", "cloud host", "xtask scale --cloud --hosts 200 --servers 1000", 55, 1.0),
        Job::new("guest", "cloud tools", "xtask guest", 20, 1.0).shipped().with_guests(),
        Job::new("advisories", "", "xtask check --advisories", 300, 1.0).reading("Cargo.lock"),
        newcomer("demo", "tools cloud host", "tests/newcomer/as_user.sh --offline cargo xtask demo", 120),
        newcomer("tests", "testing", "tests/newcomer/test_command.sh", 500),
        newcomer("steady", "testing", "tests/newcomer/steady.sh", 5400).on_request(),
    ];

    jobs.extend(SCENARIOS.iter().map(|row| scenario(row, &last.number)));
    for row in SCRIPTS {
        if row.0 == "steward/round_trip" {
            let seeds = format!("{first_seed}..{}", first_seed + 200);
            jobs.push(long_form(row).reading("tests/round_trip/").env("LOLIGO_SEEDS", &seeds));
        } else if row.0 == "mixed/saved_level_5" {
            jobs.push(long_form(row).reading("tests/saved_level_5/").reading("tests/releases/"));
        } else {
            jobs.extend(jobs_of(row)?);
        }
    }

    Ok(jobs)
}
