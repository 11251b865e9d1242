//! [`PlanRequest`]: a command as the hosts to query, and a call of the planner.

use crate::args::{
    Command, Config, Create, Disk, Host, HostPaths, Hosts, ListArgs, Mds, Mon, MonAt, NewOsds, Osd, OsdFlags,
};
use crate::{check, show};
use cmdline::Output;
use deploy_core::disks::{self, Disks};
use deploy_core::spec::{Role, Spec};
use deploy_core::{Failure, MdsProgram, Networks, Planner, Step, Target, facts, files};
use std::collections::BTreeSet;
use std::path::Path;

type Planned = Result<(), Failure>;

/// The use that a command makes of the facts.
pub enum Work {
    Plan(Box<dyn FnOnce(&mut Planner) -> Planned>),
    /// A listing for each host.
    Show(fn(&facts::Host) -> show::Listing, Output),
    /// Each host's daemons, and what will break later.
    Status(Output),
    /// There is nothing to do, for this reason.
    Nothing(&'static str),
}

/// The hosts that a command needs beside those that it names.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reach {
    Named,
    Monitors,
    /// The monitors, and all others if those have no quorum.
    AllWithoutQuorum,
    All,
}

pub struct PlanRequest {
    /// Hosts, each with paths to inspect. A host may come more than once.
    pub named: Vec<(Target, Vec<String>)>,
    /// Those of them that it takes for monitors.
    pub mons: BTreeSet<String>,
    pub reach: Reach,
    /// A name that leads to no host of its own.
    pub old_name: Option<String>,
    /// Scripts expect that ceph-deploy's commands never ask. Our own commands need `--yes` in a script.
    pub needs_yes: bool,
    pub work: Work,
}

impl PlanRequest {
    fn new(hosts: &[Target], reach: Reach, work: Work) -> PlanRequest {
        let named = hosts.iter().map(|t| (t.clone(), vec![])).collect();
        PlanRequest { named, mons: BTreeSet::new(), reach, old_name: None, needs_yes: false, work }
    }

    fn at_monitors(self) -> PlanRequest {
        PlanRequest { mons: self.named.iter().map(|(target, _)| target.name.clone()).collect(), ..self }
    }

    fn with_yes(self) -> PlanRequest {
        PlanRequest { needs_yes: true, ..self }
    }
}

/// One call of the planner, with the names of all hosts.
fn once(
    hosts: Vec<Target>,
    reach: Reach,
    plan: impl FnOnce(&mut Planner, &[&str]) -> Planned + 'static,
) -> PlanRequest {
    let named = hosts.clone();
    let call = move |p: &mut Planner| plan(p, &hosts.iter().map(|t| t.name.as_str()).collect::<Vec<_>>());
    PlanRequest::new(&named, reach, Work::Plan(Box::new(call)))
}

/// One call for each host.
fn each(hosts: Hosts, plan: fn(&mut Planner, &str) -> Planned) -> PlanRequest {
    once(hosts.hosts, Reach::Named, move |p, names| names.iter().try_for_each(|name| plan(p, name)))
}

/// One call for each path.
fn at(
    host_paths: Vec<(Target, Disks)>,
    plan: impl Fn(&mut Planner, &str, &Disks) -> Planned + 'static,
) -> PlanRequest {
    let named = host_paths.iter().map(|(t, d)| (t.clone(), d.paths().cloned().collect())).collect();
    let call = move |p: &mut Planner| host_paths.iter().try_for_each(|(t, disks)| plan(p, &t.name, disks));
    PlanRequest { named, ..PlanRequest::new(&[], Reach::Monitors, Work::Plan(Box::new(call))) }
}

/// The grammar of 1.5: `HOST:DATA[:JOURNAL]...`.
fn parse_host_paths(words: &[String]) -> Result<Vec<(Target, Disks)>, String> {
    let one = |word: &String| {
        let (host, disks) =
            word.split_once(':').ok_or(format!("{word:?} must be in form HOST:DISK[:JOURNAL]"))?;
        Ok((host.parse()?, disks.parse()?))
    };
    words.iter().map(one).collect()
}

/// The grammar of 2.x: host and paths are words of their own.
fn parse_host_path(host: &str, data: &str, journal: Option<&str>) -> Result<(Target, Disks), String> {
    Ok((
        host.parse()?,
        Disks { journal: journal.map(disks::path).transpose()?, ..Disks::on(disks::path(data)?) },
    ))
}

fn with_flags(mut host_paths: Vec<(Target, Disks)>, flags: &OsdFlags) -> Vec<(Target, Disks)> {
    for (_, disks) in &mut host_paths {
        disks.db.clone_from(&flags.block_db);
        disks.is_encrypted = flags.dmcrypt;
        disks.osds_per_device = flags.osds_per_device;
    }
    host_paths
}

fn new_osds(new: NewOsds, activates: bool) -> Result<PlanRequest, String> {
    let host_paths = match (&new.data, &new.places[..]) {
        (None, words) => parse_host_paths(words)?,
        (Some(data), [host]) => vec![parse_host_path(host, data, new.journal.as_deref())?],
        _ => return Err("--data takes one HOST".into()),
    };

    let reach = if new.zap_disk { Reach::AllWithoutQuorum } else { Reach::Monitors };
    let plan_request = at(with_flags(host_paths, &new.flags), move |p, host, disks| {
        if new.zap_disk {
            p.zap_for(host, disks)?;
        }
        p.prepare(host, disks, new.fs_type.as_deref())?;
        if activates { p.activate(host, &disks.data) } else { Ok(()) }
    });
    Ok(PlanRequest { reach, ..plan_request })
}

fn zap(HostPaths { places: words }: HostPaths) -> Result<PlanRequest, String> {
    let host_paths = match &words[..] {
        [host, paths @ ..] if !host.contains(':') && !paths.is_empty() => {
            paths.iter().map(|path| parse_host_path(host, path, None)).collect::<Result<_, _>>()?
        }
        _ => parse_host_paths(&words)?,
    };
    let plan_request = at(host_paths, |p, host, disks| p.zap(host, &disks.data));
    Ok(PlanRequest { reach: Reach::AllWithoutQuorum, ..plan_request })
}

fn apply(file: &Path) -> Result<PlanRequest, String> {
    let spec = check::load(file).map_err(|problems| problems.join("\n"))?;
    let paths = spec.hosts.values().map(|h| h.osds.iter().flat_map(Disks::paths).cloned().collect());
    let named = spec.targets()?.into_iter().zip(paths).collect();
    let mons = spec.with(Role::Mon).map(|(name, _)| name.to_owned()).collect();
    Ok(PlanRequest { named, mons, ..once(vec![], Reach::All, move |p, _| p.apply(&spec)).with_yes() })
}

/// The cluster's maps lack the hosts that only run guests, and so does the list of a new working folder.
fn hosts_of_file() -> Vec<Target> {
    let spec = std::fs::read(files::SPEC).ok().and_then(|bytes| Spec::read(&bytes).ok());
    spec.and_then(|spec| spec.targets().ok()).unwrap_or_default()
}

fn mds(command: Mds) -> Result<PlanRequest, String> {
    let (words, to) = match command {
        Mds::Create(Create::Create { daemons }) => (daemons, None),
        Mds::Switch { daemons, stock: true } => (daemons, Some(MdsProgram::Stock)),
        Mds::Switch { daemons, stock: false } => (daemons, Some(MdsProgram::Loligo)),
    };

    let both = |word: &String| {
        let (host, name) = word.split_once(':').unwrap_or((word, word));
        Ok((host.parse()?, name.parse::<Target>()?.name))
    };
    let (hosts, names): (Vec<Target>, Vec<String>) = words.iter().map(both).collect::<Result<_, String>>()?;
    Ok(once(hosts, if to.is_some() { Reach::All } else { Reach::Named }, move |p, hosts| {
        hosts.iter().zip(names).try_for_each(|(host, name)| match to {
            Some(to) => p.switch_mds(host, &name, to),
            None => p.create_mds(host, &name),
        })
    }))
}

fn mon(command: Mon) -> PlanRequest {
    let moves = matches!(command, Mon::Move(_));
    match command {
        Mon::Create { hosts } => once(hosts, Reach::All, |p, names| p.create_mons(names)),
        Mon::CreateInitial => once(vec![], Reach::All, |p, _| p.create_initial()),
        Mon::Add(MonAt { host, address }) | Mon::Move(MonAt { host, address }) => {
            once(vec![host], Reach::All, move |p, names| {
                p.add_mon(names[0], address)?;
                p.publish_mons()?;
                if moves { p.restart_osds(names[0]) } else { Ok(()) }
            })
        }
        Mon::Destroy(hosts) => once(hosts.hosts, Reach::All, |p, names| {
            names.iter().try_for_each(|name| p.destroy_mon(name))?;
            p.publish_mons()
        }),
    }
}

fn osd(command: Osd) -> Result<PlanRequest, String> {
    Ok(match command {
        Osd::Create(new) => new_osds(new, true)?,
        Osd::Prepare(new) => new_osds(new, false)?,
        Osd::Activate(words) => {
            at(parse_host_paths(&words.places)?, |p, host, disks| p.activate(host, &disks.data))
        }
        Osd::List(ListArgs { hosts, output }) => {
            PlanRequest::new(&hosts.hosts, Reach::Named, Work::Show(show::osds, output))
        }
        Osd::Replace { id, place: host_path, flags, zap_journal } => {
            let host_paths = with_flags(parse_host_paths(&[host_path])?, &flags);
            let plan_request =
                at(host_paths, move |p, host, disks| p.replace_osd(id, host, disks, zap_journal));
            PlanRequest { reach: Reach::All, ..plan_request.with_yes() }
        }
        Osd::ReplaceDb { id, place: word } => {
            let (host, path) = word.split_once(':').ok_or(format!("{word:?} must be in form HOST:DEVICE"))?;
            at(vec![parse_host_path(host, path, None)?], move |p, host, disks| {
                p.replace_db(id, host, &disks.data)
            })
        }
        Osd::Remove { ids, host: None } => {
            once(vec![], Reach::All, move |p, _| p.remove_osds(&ids)).with_yes()
        }
        Osd::Remove { ids, host: Some(host) } => {
            once(vec![host], Reach::Monitors, move |p, names| p.remove_osds_of(names[0], &ids)).with_yes()
        }
    })
}

/// The plan request of a command. An error is one of its arguments.
pub fn of(command: Command) -> Result<PlanRequest, String> {
    Ok(match command {
        Command::Apply { file } => apply(&file)?,
        Command::Upgrade => once(vec![], Reach::All, |p, _| p.upgrade()),
        Command::Finalize => once(vec![], Reach::All, |p, _| p.finalize()).with_yes(),
        Command::Reboot { hosts } => {
            once(hosts, Reach::All, |p, names| p.reboot(names, &runtime::short_host()))
        }
        Command::Shutdown { guest_timeout } => {
            once(hosts_of_file(), Reach::All, move |p, _| p.shut_down(guest_timeout)).with_yes()
        }
        Command::Status(output) => PlanRequest::new(&[], Reach::All, Work::Status(output)),
        Command::New { mons, public_network: public, cluster_network: cluster, fsid, .. } => {
            once(mons.hosts, Reach::Named, move |p, names| {
                fsid.iter().try_for_each(|fsid| p.check_fsid(&fsid.to_string()))?;
                let mons: Vec<_> = names.iter().map(|name| (*name, None)).collect();
                p.new_cluster(&mons, Networks { public, cluster })
            })
        }
        Command::Install { hosts, .. } => each(hosts, |p, host| p.install(host)),
        Command::Mon(command) => mon(command).at_monitors(),
        Command::Gatherkeys(hosts) => once(hosts.hosts, Reach::Named, |p, _| p.gather_keys()).at_monitors(),
        Command::Osd(command) => osd(command)?,
        Command::Disk(Disk::Prepare(new)) => osd(Osd::Prepare(new))?,
        Command::Disk(Disk::Activate(words)) => osd(Osd::Activate(words))?,
        Command::Disk(Disk::List(ListArgs { hosts, output })) => {
            PlanRequest::new(&hosts.hosts, Reach::Named, Work::Show(show::disks, output))
        }
        Command::Disk(Disk::Zap(words)) => zap(words)?,
        Command::Admin(hosts) => each(hosts, |p, host| p.admin(host)),
        Command::Config(Config::Push(hosts)) => each(hosts, |p, host| p.push_conf(host)),
        Command::Config(Config::Pull(hosts)) => {
            once(hosts.hosts, Reach::Named, |p, names| p.pull_conf(names))
        }
        Command::Mds(command) => mds(command)?,
        Command::Mgr(_) => PlanRequest::new(
            &[],
            Reach::Named,
            Work::Nothing("no manager is made: loligo's monitors do its work"),
        ),
        Command::Host(Host::Remove { host }) => {
            once(vec![host], Reach::All, |p, names| p.remove_host(names[0]).and_then(|()| p.publish_mons()))
                .with_yes()
        }
        Command::Host(Host::Rename { old, new }) => PlanRequest {
            old_name: Some(old.name.clone()),
            ..once(vec![new], Reach::All, move |p, names| p.rename_host(&old.name, names[0]))
        },
        Command::Uninstall(hosts) => each(hosts, |p, host| p.uninstall(host, Step::Uninstall)),
        Command::Purge(hosts) => each(hosts, |p, host| p.uninstall(host, Step::Purge)),
        Command::Purgedata(hosts) => once(hosts.hosts, Reach::All, |p, names| p.purge_data(names)),
        Command::Forgetkeys => once(vec![], Reach::All, |p, _| p.forget_keys()),
        Command::Rgw { .. } => return Err("loligo has no rgw, repo, pkg and calamari".into()),
        Command::Serve | Command::Check { .. } => unreachable!("these reach no host"),
    })
}
