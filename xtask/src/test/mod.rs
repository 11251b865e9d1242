//! `cargo xtask test`: the tiers, and the edit loop.
//!
//! The jobs of a tier ([`jobs`]) run from one queue. All run even when one has failed, and the end tells of
//! each failure, and of each job that was left out.

mod changes;
pub mod jobs;
mod queue;
mod report;
mod schedule;
mod selection;
pub mod supervise;
mod unit;
pub mod verdicts;

use crate::build::Profile;
use crate::{util, workspace};
use anyhow::ensure;
use changes::Changes;
use jobs::{Job, Tier};
use std::time::Instant;
use verdicts::{Recorder, Verdicts};

const USAGE: &str = "usage: cargo xtask test [FLAG]...                      all that CI runs
       cargo xtask test --gate [FLAG]...               the release's list
       cargo xtask test --long [FOLDER]... [FLAG]...   the long tier, or its jobs of these subjects
       cargo xtask test FOLDER|CRATE... [-- TEST...]   their Rust tests
       cargo xtask test --ignored                      the Rust tests that are slow, or need stock's tools

  --job NAME         only this job, or this family of jobs; may be repeated
  --except NAME      not this job or family; may be repeated
  --since REV        only the jobs whose subjects or scripts differ from that commit
  --resume           only the jobs that have not passed on this candidate
  --oldest MINUTES   only the jobs that passed longest ago, for about so long
  --part N/M         only one of M parts of equal length
  --list             names the jobs, and runs none";

/// The flags that choose among a tier's jobs.
#[derive(Default, PartialEq)]
struct Flags {
    names: Vec<String>,
    except: Vec<String>,
    since: Option<String>,
    oldest_minutes: Option<u32>,
    part: Option<String>,
    is_resume: bool,
    is_list: bool,
}

impl Flags {
    fn take(args: &mut Vec<String>) -> anyhow::Result<Flags> {
        Ok(Flags {
            names: util::take_values(args, "--job")?,
            except: util::take_values(args, "--except")?,
            since: util::take_value(args, "--since")?,
            oldest_minutes: util::take_number(args, "--oldest")?,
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

/// The jobs that the command line names, or else all.
fn named<'a>(all: &'a [Job], flags: &Flags, subjects: &[String]) -> anyhow::Result<Vec<&'a Job>> {
    let is_about = |job: &Job, folder: &String| job.subject == workspace::bare(folder);
    for name in flags.names.iter().chain(&flags.except) {
        ensure!(
            all.iter().any(|job| job.is_called(name)),
            "no job {name:?} in this tier: see --list, also with --long"
        );
    }
    for folder in subjects {
        ensure!(
            all.iter().any(|job| is_about(job, folder)),
            "no job has the subject {folder:?}: see the second column of --list"
        );
    }

    let is_named = |job: &&Job| {
        if flags.names.is_empty() && subjects.is_empty() {
            return job.is_regular() || (flags.is_list && job.is_on_request);
        }

        let is_of_subject = job.is_regular() && subjects.iter().any(|folder| is_about(job, folder));
        is_of_subject || flags.names.iter().any(|name| job.is_called(name))
    };
    Ok(all.iter().filter(is_named).collect())
}

/// The names of the jobs that run, without those that prepare them.
fn choose(tier: Tier, all: &[Job], flags: &Flags, subjects: &[String]) -> anyhow::Result<Vec<String>> {
    let mut wanted = named(all, flags, subjects)?;
    leave_out(&mut wanted, "by --except", |job| !flags.except.iter().any(|name| job.is_called(name)));

    if let Some(part) = &flags.part {
        let names = selection::part(all, part)?;
        wanted.retain(|job| names.contains(&job.name));
    }

    if let Some(revision) = &flags.since {
        let changes = Changes::since(revision)?;
        leave_out(&mut wanted, "since no change touches them", |job| changes.touch(job));
    }

    let mut verdicts = Verdicts::read()?;
    if flags.is_resume {
        leave_out(&mut wanted, "since they have passed", |job| verdicts.holds(tier, job).is_err());
    }

    if let Some(minutes) = flags.oldest_minutes {
        selection::keep_oldest(&mut wanted, minutes, |job| verdicts.passed_at(job));
    }

    Ok(wanted.iter().map(|job| job.name.clone()).collect())
}

fn run_tier(tier: Tier, flags: &Flags, subjects: &[String]) -> anyhow::Result<()> {
    let is_dist = Profile::Dist.unless_chosen()? == Profile::Dist;
    ensure!(tier != Tier::Gate || is_dist, "a release tests the dist build: unset LOLIGO_PROFILE");

    let all = jobs::of(tier)?;
    let wanted = choose(tier, &all, flags, subjects)?;
    let jobs = selection::with_prerequisites(all, |job| wanted.contains(&job.name));

    if flags.is_list {
        for job in &jobs {
            let note = if job.is_on_request { " (only with --job)" } else { "" };
            println!("{:<28} {:<9} {}{note}", job.name, job.subject, job.about());
        }
        return Ok(());
    }

    let start = Instant::now();
    let mut recorder = Recorder::new(tier)?;
    recorder.look_for_edits()?;
    let outcomes = queue::run(&jobs, |job, outcome| recorder.record(job, outcome))?;
    report::report(outcomes, start.elapsed())
}

pub fn task(args: Vec<String>) -> anyhow::Result<()> {
    let mut parts = args.splitn(2, |arg| arg == "--");
    let mut args = parts.next().unwrap_or_default().to_vec();
    let filters = parts.next().unwrap_or_default();

    if args.iter().any(|arg| arg == "--help" || arg == "-h") {
        println!("{USAGE}");
        return Ok(());
    }

    // Without a terminal the output is what this flag selects.
    util::take_flag(&mut args, "--ci");

    if args == ["--ignored"] {
        return unit::run_ignored();
    }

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
