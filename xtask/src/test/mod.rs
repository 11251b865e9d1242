//! `cargo xtask test`: the tiers, and the edit loop.
//!
//! The jobs of a tier ([`jobs`]) run from one queue. All run even when one has failed, and the end tells of
//! each failure, and of each job that was left out.

mod changes;
pub mod jobs;
mod queue;
mod report;
mod schedule;
mod scripts;
mod selection;
pub mod supervise;
mod unit;
pub mod verdicts;

use crate::build::NOT_INCREMENTAL;
use crate::{util, workspace};
use anyhow::ensure;
use changes::Dependencies;
use jobs::{Job, Tier};
use std::time::Instant;
use verdicts::{Recorder, Verdicts};

const USAGE: &str = "usage: cargo xtask test [--long | --gate] [FLAG]...     a tier
       cargo xtask test --long FOLDER... [FLAG]...     the long tier's jobs of these subjects
       cargo xtask test FOLDER|CRATE... [-- TEST...]   their unit tests

  --job NAME    only this job, or this family of jobs; may be repeated
  --since REV   only what differs from that commit, and what depends on it
  --resume      only the jobs that a release still waits for
  --part N/M    only one of M parts of equal length
  --list        names the jobs, and runs none";

/// The flags that choose among a tier's jobs.
#[derive(Default, PartialEq)]
struct Flags {
    names: Vec<String>,
    since: Option<String>,
    part: Option<String>,
    is_resume: bool,
    is_list: bool,
}

impl Flags {
    fn take(args: &mut Vec<String>) -> anyhow::Result<Flags> {
        let names = std::iter::from_fn(|| util::take_value(args, "--job").transpose());
        Ok(Flags {
            names: names.collect::<anyhow::Result<_>>()?,
            since: util::take_value(args, "--since")?,
            part: util::take_value(args, "--part")?,
            is_resume: util::take_flag(args, "--resume"),
            is_list: util::take_flag(args, "--list"),
        })
    }
}

/// Takes the jobs out of `wanted` that `keeps` does not keep, and says so.
fn leave_out(wanted: &mut Vec<&Job>, why: &str, mut keeps: impl FnMut(&Job) -> bool) {
    let left: Vec<&str> = wanted.extract_if(.., |job| !keeps(job)).map(|job| job.name.as_str()).collect();
    if !left.is_empty() {
        println!("{} jobs are left out, {why}: {}\n", left.len(), left.join(" "));
    }
}

fn run_tier(tier: Tier, flags: &Flags, subjects: &[String]) -> anyhow::Result<()> {
    jobs::ensure_all_have_rows()?;
    let all = jobs::of(tier)?;
    for name in &flags.names {
        ensure!(all.iter().any(|job| job.is_called(name)), "no job {name:?} in this tier: see --list");
    }

    let is_about = |job: &Job, folder: &String| job.subject == workspace::bare(folder);
    for folder in subjects {
        ensure!(
            all.iter().any(|job| is_about(job, folder)),
            "this tier has no job of {folder:?}: see --list"
        );
    }

    let is_named = |job: &&Job| match (&flags.names[..], subjects) {
        ([], []) => !job.is_preparation() && (flags.is_list || !job.is_on_request),
        (names, _) => {
            names.iter().any(|n| job.is_called(n))
                || (!job.is_on_request && subjects.iter().any(|f| is_about(job, f)))
        }
    };

    let mut wanted: Vec<&Job> = all.iter().filter(is_named).collect();
    if let Some(part) = &flags.part {
        let names = selection::part(&all, part)?;
        wanted.retain(|job| names.contains(&job.name));
    }

    let changes = flags.since.as_ref().map(|revision| Dependencies::read()?.since(revision)).transpose()?;
    if let Some(changes) = &changes {
        changes.everything.iter().for_each(|path| println!("{path} touches everything"));
        leave_out(&mut wanted, "since no change touches them", |job| changes.touch(&job.inputs));
    }

    if flags.is_resume {
        let mut verdicts = Verdicts::read()?;
        leave_out(&mut wanted, "since they have passed on this code", |job| {
            verdicts.holding(tier, job).is_err()
        });
    }

    let wanted: Vec<String> = wanted.iter().map(|job| job.name.clone()).collect();
    let mut jobs = selection::with_prerequisites(all, |job| wanted.contains(&job.name));
    let packages = workspace::packages()?;
    let mut narrowed = Vec::new();
    for job in &mut jobs {
        match &changes {
            // One who edits builds again and again.
            Some(changes) => {
                narrowed.extend(selection::narrow(job, changes, &packages).then(|| job.name.clone()))
            }
            None => job.env.push((NOT_INCREMENTAL.0, NOT_INCREMENTAL.1.to_owned())),
        }
    }

    if flags.is_list {
        for job in &jobs {
            let note = if job.is_on_request { " (only with --job)" } else { "" };
            println!("{:<28} {:<9} {}{note}", job.name, job.subject, job.about());
        }
        return Ok(());
    }

    let start = Instant::now();
    let mut recorder = Recorder::new(tier)?;
    let outcomes = queue::run(&jobs, |job, outcome| match narrowed.contains(&job.name) {
        true => Ok(()),
        false => recorder.record(job, outcome),
    })?;
    report::report(outcomes, start.elapsed())
}

pub fn task(args: Vec<String>) -> anyhow::Result<()> {
    let mut parts = args.splitn(2, |arg| arg == "--");
    let mut args = parts.next().unwrap_or_default().to_vec();
    let filters = parts.next().unwrap_or_default();

    // Without a terminal the output is what this flag selects.
    util::take_flag(&mut args, "--ci");

    let mut named = [Tier::Long, Tier::Gate].into_iter();
    let tier = named.find(|tier| util::take_flag(&mut args, &format!("--{}", tier.name())));
    let flags = Flags::take(&mut args)?;
    ensure!(args.iter().all(|arg| !arg.starts_with('-')), USAGE);
    if tier.is_none() && !args.is_empty() {
        ensure!(flags == Flags::default(), USAGE);
        return unit::run(&args, filters);
    }

    ensure!(filters.is_empty(), USAGE);
    run_tier(tier.unwrap_or(Tier::Short), &flags, &args)
}
