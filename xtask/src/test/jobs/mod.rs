//! What a job is, what it needs of the machine, and what its result depends on.

mod gate;
mod long;
mod short;

use super::changes::Input;
use super::schedule::Needs;
use super::scripts::{Row, Runs, SCRIPTS, STORIES};
use crate::clients::Script;
use crate::{util, workspace};
use anyhow::ensure;
use std::time::Duration;

/// Which tests.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Tier {
    /// All unit tests, and a short real run of each capability. CI runs this.
    Short,
    /// The shipped build, stock daemons, power cuts, many seeds, and the long forms.
    Long,
    /// What else a release needs: benchmarks, the soak, more seeds, and the advisories, from the internet.
    Gate,
}

impl Tier {
    /// A release needs them all.
    pub const ALL: [Tier; 3] = [Tier::Short, Tier::Long, Tier::Gate];

    /// Its name in flags and verdicts.
    pub fn name(self) -> &'static str {
        ["short", "long", "gate"][self as usize]
    }

    /// The file that has its jobs' commands.
    fn source(self) -> String {
        format!("xtask/src/test/jobs/{}.rs", self.name())
    }
}

/// A command that the queue runs.
pub struct Job {
    /// Its name in the table, and for `--job`.
    pub name: String,
    /// The folder of `crates` that it is about, if there is one.
    pub subject: &'static str,
    /// All that its result depends on. Nothing for a job that only prepares.
    pub inputs: Vec<Input>,
    /// How long a pass counts, if the result depends on the world outside.
    pub verdict_lifetime: Option<Duration>,
    /// Program and arguments. `xtask` is this program.
    pub command: Vec<String>,
    /// Its environment beside ours.
    pub env: Vec<(&'static str, String)>,
    /// What it needs of the machine.
    pub needs: Needs,
    /// Whether it runs in namespaces of its own for network and mounts.
    pub is_isolated: bool,
    /// When it is stopped. The tasks have closer limits of their own, and say more when one is passed.
    pub limit: Duration,
}

/// The subjects of a cluster of `loligo up`, and of the command lines that scripts use on it.
const CLUSTER: &str =
    "consensus mon osd client tools/loligo tools/up tools/ceph-cli tools/rados-cli tools/rbd-cli";
/// All others of the program.
const PROGRAM: &str = "cloud host fs gateway web ops tools";

impl Job {
    fn new(name: &str, subject: &'static str, line: &str, seconds: u32, cores: f64) -> Job {
        let needs = Needs {
            seconds,
            cores,
            memory_mib: 600,
            is_background: false,
            is_alone: false,
            exclusive: None,
            after: vec![],
            behind: None,
        };
        let command = line.split(' ').map(str::to_owned).collect();
        let limit = Duration::from_secs(900 + 5 * u64::from(seconds));
        Job {
            name: name.to_owned(),
            subject,
            inputs: Vec::new(),
            verdict_lifetime: None,
            command,
            env: Vec::new(),
            needs,
            is_isolated: false,
            limit,
        }
    }

    /// Whether it only installs or builds for others.
    pub fn is_preparation(&self) -> bool {
        self.inputs.is_empty()
    }

    /// Whether it has this name, or is of this family: `deploy/power` of `deploy`, `mixed/upgrade@0.3` of
    /// `mixed/upgrade`.
    pub fn is_called(&self, name: &str) -> bool {
        self.name.strip_prefix(name).is_some_and(|rest| rest.is_empty() || rest.starts_with(['/', '@']))
    }

    /// The seconds of a two-core machine that it takes up.
    pub fn cost(&self) -> u32 {
        let Needs { seconds, cores, is_alone, exclusive, .. } = self.needs;
        let share = if is_alone {
            1.0
        } else {
            (cores / 2.0).clamp(if exclusive.is_some() { 0.5 } else { 0.0 }, 1.0)
        };
        (f64::from(seconds) * share) as u32
    }

    /// What it shows: the first sentence of its script, or else its command.
    pub fn about(&self) -> String {
        let script = self.command.get(2).filter(|_| self.command[1] == "clients");
        script
            .and_then(|name| Some(Script::named(name).ok()?.summary()))
            .unwrap_or_else(|| self.command.join(" "))
    }

    /// It runs a cluster, its command lines, and these subjects.
    fn running(mut self, subjects: &'static str) -> Job {
        self.inputs.extend(CLUSTER.split(' ').chain(subjects.split_whitespace()).map(Input::Subject));
        self
    }

    /// Cargo builds it from the crates at this path.
    fn of_crates(mut self, folder: &str) -> Job {
        self.inputs.push(Input::Crates(folder.to_owned()));
        self
    }

    fn reading(mut self, path: &str) -> Job {
        self.inputs.push(Input::Files(path.to_owned()));
        self
    }

    fn of_tree(mut self) -> Job {
        self.inputs.push(Input::Tree);
        self
    }

    /// On shared processors a script waits longer. One that holds a promised time gets the machine in place
    /// of that.
    fn sharing(self, may_share: bool) -> Job {
        if may_share { self.env("PATIENCE", "6") } else { self.alone() }
    }

    fn alone(mut self) -> Job {
        self.needs.is_alone = true;
        self
    }

    fn after(mut self, names: &[&'static str]) -> Job {
        self.needs.after.extend(names);
        self
    }

    fn env(mut self, name: &'static str, value: &str) -> Job {
        self.env.push((name, value.to_owned()));
        self
    }

    fn behind(mut self, name: &'static str) -> Job {
        self.needs.behind = Some(name);
        self
    }

    fn args(mut self, args: &[&str]) -> Job {
        self.command.extend(args.iter().map(|arg| arg.to_string()));
        self
    }

    fn memory(mut self, mib: u64) -> Job {
        self.needs.memory_mib = mib;
        self
    }

    /// It only computes, and gives way to all that wait for something.
    fn background(mut self) -> Job {
        self.needs.is_background = true;
        self.limit += Duration::from_secs(3600);
        self
    }

    /// It runs cargo, which takes all cores.
    fn compiles(mut self) -> Job {
        self.needs.cores = f64::INFINITY;
        self.memory(3000)
    }

    /// It runs what the job `build` has built.
    fn built(self) -> Job {
        self.after(&["packages", "build"]).env("LOLIGO_BUILT", "1")
    }

    /// It runs the program and the library that are packaged.
    fn shipped(self) -> Job {
        self.after(&["packages", "build-dist"]).env("LOLIGO_BUILT", "1").env("LOLIGO_PROFILE", "dist")
    }

    fn isolated(mut self) -> Job {
        self.is_isolated = true;
        self
    }

    /// Its cloud fetches a kernel by apt, and has a bridge on this machine.
    fn with_guests(mut self) -> Job {
        self.needs.exclusive = Some("guests");
        self.memory(1200)
    }

    /// Its hosts have their disks in memory, and udev's events are the whole machine's.
    fn in_lab(mut self) -> Job {
        self.needs.exclusive = Some("lab");
        self.memory(3000)
    }
}

fn rows_of(tier: Tier) -> impl Iterator<Item = &'static Row> {
    let other = if tier == Tier::Short { Runs::Long } else { Runs::Short };
    SCRIPTS.iter().filter(move |row| row.2 != other)
}

/// The scripts of the short or the long tier.
pub fn scripts_of(tier: Tier) -> anyhow::Result<Vec<Script>> {
    rows_of(tier).map(|row| Script::named(row.0)).collect()
}

/// A script's job, or one for each release that it runs.
fn script(&(name, subjects, _, seconds, cores): &Row, tier: Tier) -> anyhow::Result<Vec<Job>> {
    let script = Script::named(name)?;
    let subject = subjects.split(' ').next().unwrap_or_default();
    let job = |job_name: &str| {
        let mut job = Job::new(job_name, subject, &format!("xtask clients {name}"), seconds, cores)
            .running(subjects)
            .reading(&format!("tests/clients/{name}.sh"))
            .sharing(tier == Tier::Short || !script.says("runs-alone"));
        if script.says("needs-stock-daemons") {
            job = job.memory(3000);
        }
        if !script.values("needs-example").is_empty() {
            job = job.after(&["build"]);
        }
        if script.says("needs-python-tools") {
            job = job.after(&["python-tools"]);
        }
        if script.says("needs-horizon") {
            job = job.after(&["horizon"]);
        }
        if script.says("downloads") {
            return job;
        }
        let has_guests =
            script.says("boots-guests") || (script.says("needs-libvirt") && script.says("needs-openstack"));
        if has_guests { job.with_guests() } else { job.isolated() }
    };
    let of_release = |number: &str| job(&format!("{name}@{number}")).args(&["--release", number]);
    let releases = script.releases()?;
    let jobs: Vec<Job> = releases.iter().map(|r| of_release(&r.number).after(&["build-released"])).collect();
    Ok(if jobs.is_empty() { vec![job(name)] } else { jobs })
}

fn build(name: &str, line: &str, seconds: u32) -> Job {
    Job::new(name, "", line, seconds, 0.0).compiles().background()
}

fn packages() -> Job {
    Job::new("packages", "", "xtask build --packages", 90, 0.6)
}

fn build_dev() -> Job {
    build("build", "xtask build", 240).env("LOLIGO_PROFILE", "dev")
}

/// Not in the background: nearly all jobs wait for it.
fn build_dist() -> Job {
    Job::new("build-dist", "", "xtask build", 700, 0.0)
        .compiles()
        .env("LOLIGO_PROFILE", "dist")
        .after(&["packages"])
}

/// A simulation, or tests with many seeds, of the crates at a path below `crates`.
fn seeds(name: &str, subject: &'static str, folder: &str, line: &str, seconds: u32) -> Job {
    Job::new(name, subject, line, seconds, 1.0)
        .background()
        .of_crates(&format!("crates/{folder}"))
        .reading("xtask/src/sim.rs")
}

fn torture(name: &str, subjects: &'static str, line: &str, seconds: u32, cores: f64) -> Job {
    let subject = subjects.split(' ').next().unwrap_or_default();
    Job::new(name, subject, line, seconds, cores)
        .running(subjects)
        .reading("tests/torture")
        .reading("xtask/src/torture.rs")
        .isolated()
}

/// Fails if a script, a story or a crate would run in no tier.
pub fn ensure_all_have_rows() -> anyhow::Result<()> {
    const TABLE: &str = "xtask/src/test/scripts.rs";
    for Script { name, .. } in Script::all()? {
        ensure!(SCRIPTS.iter().any(|row| row.0 == name), "{name} has no row in {TABLE}");
    }
    for file in std::fs::read_dir(util::root().join("tests/deploy/stories"))? {
        let file = file?.file_name().to_string_lossy().into_owned();
        let has_row = file.strip_suffix(".py").is_none_or(|name| STORIES.iter().any(|row| row.0 == name));
        ensure!(has_row, "the story {file} has no row in {TABLE}");
    }
    for package in workspace::packages()? {
        let dir = package.dir.strip_prefix("crates").unwrap_or(&package.dir);
        let has_row = short::UNIT.iter().any(|row| dir.starts_with(row.0));
        ensure!(has_row, "{} has no row in {}", dir.display(), Tier::Short.source());
    }
    Ok(())
}

/// The jobs of a tier. Each stands behind those that it comes after.
pub fn of(tier: Tier) -> anyhow::Result<Vec<Job>> {
    let jobs = match tier {
        Tier::Short => short::jobs(),
        Tier::Long => long::jobs(),
        Tier::Gate => gate::jobs(),
    };
    let with_source = |job: Job| if job.is_preparation() { job } else { job.reading(&tier.source()) };
    Ok(jobs?.into_iter().map(with_source).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::releases;

    #[test]
    fn names_are_unique_and_each_job_stands_behind_those_that_it_comes_after() {
        for tier in Tier::ALL {
            let mut seen = Vec::new();
            for job in of(tier).unwrap() {
                assert!(job.needs.after.iter().all(|name| seen.contains(&name.to_string())), "{}", job.name);
                assert!(!seen.contains(&job.name), "{}", job.name);
                seen.push(job.name);
            }
        }
    }

    #[test]
    fn a_job_has_inputs_that_exist_or_prepares_another() {
        for jobs in Tier::ALL.map(|tier| of(tier).unwrap()) {
            for job in &jobs {
                let is_awaited = jobs.iter().any(|other| other.needs.after.contains(&job.name.as_str()));
                assert_eq!(job.is_preparation(), is_awaited, "{}", job.name);
                let exists = |input: &&Input| match input {
                    Input::Subject(name) => util::root().join("crates").join(name).is_dir(),
                    Input::Crates(path) => util::root().join(path).is_dir(),
                    // (Some stories are functions of run.py.)
                    Input::Files(path) => util::root().join(path).exists() || path.contains("/stories/"),
                    Input::Tree => true,
                };
                assert_eq!(job.inputs.iter().find(|input| !exists(input)), None, "{}", job.name);
            }
        }
    }

    #[test]
    fn a_name_calls_its_family() {
        let all = of(Tier::Long).unwrap();
        let called = |name| all.iter().filter(|job| job.is_called(name)).count();
        assert_eq!([called("deploy"), called("sim"), called("mixed/upgrade@0.2")], [STORIES.len(), 1, 1]);
        assert_eq!(called("mixed/upgrade"), releases::select("0.2..").unwrap().len());
    }
}
