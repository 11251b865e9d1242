//! One command from its beginning to its end: gather facts, plan, confirm, execute.

use crate::args::{Args, Command};
use crate::fleet::Fleet;
use crate::folder::{self, Folder};
use crate::plan_request::{self, PlanRequest, Reach, Work};
use crate::report::{OWN, Report, harmless};
use crate::wire::{self, Level, Request};
use crate::{check, host, initial, show};
use anyhow::Context;
use cephx::{AuthName, KeyType, Keyring};
use clap::{CommandFactory, Parser};
use cloud_client::Openrc;
use cmdline::Output;
use data_encoding::HEXLOWER;
use deploy_core::conf::Conf;
use deploy_core::outlook::{self, Endpoint};
use deploy_core::{Failure, Plan, Planner, Stage, Target, World, facts, files};
use runtime::say;
use serde::Serialize;
use std::collections::BTreeMap;
use std::io::{IsTerminal, Write, stdin, stdout};
use std::path::Path;

/// Scripts choose their grammar by this answer of `--version`.
const CEPH_DEPLOY: &str = "2.1.0";

/// The exit code for wrong arguments, as clap has it. A faulty `cluster.toml` counts as such.
const BAD_INPUT: i32 = 2;

/// `loligo status` for a working folder.
pub fn status(dir: &Path, output: Output) -> anyhow::Result<()> {
    let mut args = Args::try_parse_from([Path::new("deploy"), Path::new("--dir"), dir])?;
    args.command = Some(Command::Status(output));
    anyhow::ensure!(main(args) == 0, "the status is incomplete");
    Ok(())
}

fn print_help() -> std::io::Result<()> {
    let program = std::env::args_os().next().unwrap_or_default();
    let is_link = Path::new(&program).ends_with("ceph-deploy");
    Args::command().bin_name(if is_link { "ceph-deploy" } else { "loligo deploy" }).print_help()
}

/// Makes the working folder the current one. The command's file stays the one that its caller has meant.
fn enter_folder(args: &Args, command: &mut Command) -> anyhow::Result<()> {
    let Some(dir) = folder::choose(&args.dir, matches!(command, Command::New { .. }))? else { return Ok(()) };
    if let Command::Apply { file } | Command::Check { file: Some(file), .. } = command {
        *file = std::path::absolute(&*file)?;
    }

    std::env::set_current_dir(&dir).with_context(|| format!("cannot enter {}", dir.display()))
}

fn refuse(problems: &str) -> i32 {
    say::aside(&format!("error: {}", problems.trim_end()));
    BAD_INPUT
}

/// Runs a command, and answers its exit code: 0, 1 after a failure, or 2 for bad input.
pub fn main(mut args: Args) -> i32 {
    let mut new_fsid = host::new_uuid();
    let mut names_release = false;
    let mut command = match args.command.take() {
        _ if args.version => return writeln!(stdout(), "{CEPH_DEPLOY}").is_err().into(),
        None => return print_help().is_err().into(),
        Some(Command::Serve) => return host::serve().is_err().into(),
        Some(command) => command,
    };

    if let Err(e) = enter_folder(&args, &mut command) {
        return refuse(&format!("{e:#}"));
    }

    match &command {
        Command::Check { file, output } => {
            let checked = check::run(file.as_deref().unwrap_or(Path::new(files::SPEC)), *output);
            return checked.map_or_else(|e| refuse(&format!("{e:#}")), |()| 0);
        }
        Command::New { fsid: Some(fsid), .. } => new_fsid = fsid.to_string(),
        Command::Install { release, .. } => names_release = !release.is_empty(),
        _ => {}
    }

    let plan_request = match plan_request::of(command) {
        Ok(plan_request) => plan_request,
        Err(problems) => return refuse(&problems),
    };
    let least = match (args.verbose, args.quiet) {
        (true, _) => Level::Debug,
        (_, true) => Level::Warning,
        _ => Level::Progress,
    };

    let report = Report::new(least, !args.dry_run);
    let line: Vec<String> = std::env::args_os().map(|a| a.to_string_lossy().into_owned()).collect();
    report.say("ceph_deploy.cli", Level::Debug, &format!("Invoked ({CEPH_DEPLOY}): {}", line.join(" ")));

    if names_release {
        report.say(
            OWN,
            Level::Warning,
            "releases and repositories are not used: hosts get this very program",
        );
    }

    let failures =
        plan_and_execute(&args, plan_request, new_fsid, &report).unwrap_or_else(|e| vec![wire::failure(e)]);
    failures.iter().for_each(|failure| report.failure(failure));

    let Some(first) = failures.first() else { return 0 };
    report.say(OWN, Level::Error, &format!("RuntimeError: {}", first.why.lines().next().unwrap_or_default()));
    1
}

fn plan_and_execute(
    args: &Args,
    plan_request: PlanRequest,
    new_fsid: String,
    report: &Report,
) -> anyhow::Result<Vec<Failure>> {
    let folder = Folder::open(&args.ceph_conf, !args.dry_run && matches!(plan_request.work, Work::Plan(_)))?;
    let mut fleet = Fleet::new(report, &folder, args.username.as_deref())?;
    let mut world = World {
        hosts: BTreeMap::new(),
        conf: folder.read(files::CONF)?.as_deref().map(Conf::parse).transpose()?,
        files: folder.names()?,
        listed: folder.hosts()?.into_iter().map(|target| target.name).collect(),
        named_mons: plan_request.mons.clone(),
        may_overwrite_conf: args.overwrite_conf,
        may_wipe_last_copies: args.yes_i_really_mean_it,
        new_fsid,
    };

    // The cluster's maps may name hosts that the folder does not know. They are asked in a second round.
    for _ in 0..2 {
        let requests = hosts_to_query(&plan_request, &world, &folder.hosts()?);
        world.hosts.extend(fleet.gather(requests));
    }

    let mut planner = Planner::new(&world);
    match plan_request.work {
        Work::Plan(plan) => plan(&mut planner)?,
        Work::Nothing(why) => report.say(OWN, Level::Warning, why),
        Work::Show(list, output) => {
            return print_listings(&world, |_, host| list(host), output);
        }
        Work::Status(output) => return print_status(&world, &planner.endpoints(), &mut fleet, output),
    }

    let plan = planner.finish();
    plan.warnings.iter().for_each(|(host, text)| report.say(host, Level::Warning, text));
    plan.losses.iter().for_each(|loss| report.say(OWN, Level::Warning, &format!("this goes: {loss}")));
    if plan.stages.is_empty() {
        report.say(OWN, Level::Info, "nothing is left to do");
    }

    if args.dry_run {
        print_plan(&plan)?;
        return Ok(vec![]);
    }

    if !plan.losses.is_empty() && !args.yes {
        confirm(plan_request.needs_yes)?;
    }

    let mut failures = execute(&plan, &mut fleet, &folder, report)?;
    failures.extend_from_slice(&plan.failures);
    folder.write_env()?;
    if failures.is_empty()
        && plan.runs_cloud()
        && let Ok(url) = Openrc::read(files::OPENRC.as_ref()).and_then(|login| login.dashboard())
    {
        report.say(OWN, Level::Info, &format!("the web page is at {url}; the login is in {}", files::OPENRC));
    }

    Ok(failures)
}

/// The hosts that a request needs, and that were not queried yet.
fn hosts_to_query(plan_request: &PlanRequest, world: &World, known: &[Target]) -> Vec<(Target, Request)> {
    let mut names: Vec<&str> = Vec::new();
    if plan_request.reach >= Reach::Monitors {
        names.extend(world.conf.iter().flat_map(|conf| conf.list("mon_initial_members")));
    }

    let lacks_quorum = !world.hosts.is_empty() && world.cluster().is_none();
    if plan_request.reach == Reach::All || (plan_request.reach == Reach::AllWithoutQuorum && lacks_quorum) {
        let mapped =
            world.cluster().into_iter().flat_map(|c| c.mons.iter().map(|(n, _)| n).chain(&c.buckets));
        names.extend(mapped.chain(known.iter().map(|t| &t.name)).map(String::as_str));
    }

    names.retain(|name| plan_request.old_name.as_deref() != Some(name));
    let others = names.into_iter().filter_map(|name| Some((name.parse::<Target>().ok()?, vec![])));
    let mut all: BTreeMap<String, (Target, Vec<String>)> = BTreeMap::new();
    for (target, paths) in plan_request.named.iter().cloned().chain(others) {
        // A bare name means the destination that it had before.
        let target =
            known.iter().find(|k| k.name == target.name && k.name == target.ssh).cloned().unwrap_or(target);
        all.entry(target.name.clone()).or_insert((target, vec![])).1.extend(paths);
    }

    all.retain(|name, _| !world.hosts.contains_key(name));
    let plans = matches!(plan_request.work, Work::Plan(_));
    all.into_values().map(|(target, paths)| (target, Request::GatherFacts(plans.then_some(paths)))).collect()
}

fn print(name: &str, line: &str) -> std::io::Result<()> {
    writeln!(stdout(), "[{name}] {}", harmless(line))
}

#[derive(Serialize)]
struct HostListing<'a> {
    host: &'a str,
    #[serde(flatten)]
    listing: Option<show::Listing>,
    /// Why it has no listing.
    error: Option<&'a str>,
}

fn print_status(
    world: &World,
    endpoints: &[Endpoint],
    fleet: &mut Fleet,
    output: Output,
) -> anyhow::Result<Vec<Failure>> {
    let mut answers = BTreeMap::new();
    let mut failures = Vec::new();
    for result in fleet.inspect(endpoints) {
        match result {
            Ok((host, answer)) => _ = answers.insert(host, answer),
            Err(failure) => failures.push(failure),
        }
    }

    let list =
        |name: &str, host: &facts::Host| show::status(host, outlook::warnings(name, endpoints, &answers));
    failures.extend(print_listings(world, list, output)?);
    Ok(failures)
}

/// Answers the failures of the hosts that have no listing.
fn print_listings(
    world: &World,
    list: impl Fn(&str, &facts::Host) -> show::Listing,
    output: Output,
) -> anyhow::Result<Vec<Failure>> {
    anyhow::ensure!(!world.hosts.is_empty(), "this folder knows no hosts");

    let mut all = Vec::new();
    for (host, facts) in &world.hosts {
        let error = facts.as_ref().err().map(|failure| failure.why.as_str());
        all.push(HostListing { host, listing: facts.as_ref().ok().map(|facts| list(host, facts)), error });
    }

    output.print(&all, || {
        for HostListing { host, listing, .. } in &all {
            listing.iter().flat_map(show::Listing::lines).try_for_each(|line| print(host, &line))?;
        }
        Ok(())
    })?;
    Ok(world.hosts.values().filter_map(|facts| facts.as_ref().err().cloned()).collect())
}

/// Each step of a stage: where it runs, and its description.
fn describe_steps(stage: &Stage) -> Vec<(&str, String)> {
    let description = match stage {
        Stage::Hosts(all) => {
            return all
                .iter()
                .flat_map(|(host, steps)| steps.iter().map(|s| (host.as_str(), s.to_string())))
                .collect();
        }
        Stage::WriteConf(_) => format!("write {}", files::CONF),
        Stage::WriteSpec(_) => format!("write {}", files::SPEC),
        Stage::NewMonKey => format!("write {}", files::MON),
        Stage::NewBackupKey(file) => {
            format!("write {file}; keep a copy elsewhere, since no backup opens without it")
        }
        Stage::Delete(file) => format!("delete {file}"),
        Stage::Forget(host) => format!("forget the host {host}"),
        Stage::SetVlanRanges(ranges) => format!("set the VLAN ranges: {ranges}"),
        Stage::Create(resource) => format!("create {resource}, unless present"),
    };
    vec![(OWN, description)]
}

fn print_plan(plan: &Plan) -> std::io::Result<()> {
    plan.stages.iter().flat_map(describe_steps).try_for_each(|(name, step)| print(name, &step))
}

fn confirm(needs_yes: bool) -> anyhow::Result<()> {
    let mut is_agreed = !needs_yes;
    if stdin().is_terminal() {
        eprint!("Type the cluster's name, ceph, to go on: ");
        is_agreed = stdin().lines().next().transpose()?.is_some_and(|answer| answer.trim() == "ceph");
    }

    let refusal = Failure::new("nothing was changed", "if these things may go, run the command with --yes");
    if is_agreed { Ok(()) } else { Err(refusal.into()) }
}

fn execute(plan: &Plan, fleet: &mut Fleet, folder: &Folder, report: &Report) -> anyhow::Result<Vec<Failure>> {
    let mut failures = Vec::new();
    for stage in &plan.stages {
        match stage {
            Stage::Hosts(steps) => {
                failures.extend(fleet.take(steps)?);
                if failures.is_empty() || plan.survives_failures {
                    continue;
                }
                break;
            }
            Stage::WriteConf(text) => _ = folder.store(files::CONF, text)?,
            Stage::WriteSpec(text) => {
                folder.store(files::SPEC, text)?;

                // The cluster's maps lack the hosts without a monitor or an OSD.
                let targets = deploy_core::spec::Spec::parse(text).ok().and_then(|spec| spec.targets().ok());
                for target in targets.unwrap_or_default() {
                    folder.note_host(&target.name, Some(&target))?;
                }
            }
            Stage::NewMonKey => {
                let name = AuthName::parse("mon.").context("the monitors' name")?;
                let keyring = Keyring::generate(name, KeyType::Aes, &[("mon", "allow *")], &runtime::System);
                folder.store(files::MON, &keyring.to_string())?;
            }
            Stage::NewBackupKey(file) => {
                let mut key = [0; 32];
                runtime::System::random(&mut key);
                folder.store(file, &(HEXLOWER.encode(&key) + "\n"))?;
            }
            Stage::Delete(file) => std::fs::remove_file(file).with_context(|| file.clone())?,
            Stage::Forget(host) => folder.note_host(host, None)?,
            Stage::SetVlanRanges(ranges) => crate::vlans::apply(ranges)?,
            Stage::Create(resource) => initial::create(resource)?,
        }

        describe_steps(stage).iter().for_each(|(name, step)| report.say(name, Level::Info, step));
    }

    Ok(failures)
}
