//! What a job is, what it needs of the machine, and what its result depends on.

use crate::clients::{ROOTS, Script};
use crate::test::changes::Input;
use crate::test::schedule::Needs;
use crate::test::scripts::{Row, Runs, SCRIPTS};
use std::time::Duration;

/// Which tests.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Tier {
    /// All unit tests, and a short real run of each capability. CI runs this.
    Short,
    /// The shipped build, stock daemons, power cuts, many seeds, and the long forms.
    Long,
    /// What else a release needs: the soak, the advisories, and a benchmark beside the last release.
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
    pub(super) fn source(self) -> String {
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
    /// Whether it runs only when `--job` names it. A release does not wait for it.
    pub is_on_request: bool,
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
pub(super) const PROGRAM: &str = "cloud host fs gateway web ops tools";

impl Job {
    pub(super) fn new(name: &str, subject: &'static str, line: &str, seconds: u32, cores: f64) -> Job {
        let command = line.split(' ').map(str::to_owned).collect();
        let limit = Duration::from_secs(900 + 5 * u64::from(seconds));
        Job {
            name: name.to_owned(),
            subject,
            inputs: Vec::new(),
            is_on_request: false,
            command,
            env: Vec::new(),
            needs: Needs { seconds, cores, memory_mib: 600, ..Needs::default() },
            is_isolated: false,
            limit,
        }
    }

    /// A job that runs a cluster and these subjects. It is about the first of them.
    pub(super) fn on_cluster(
        name: &str,
        subjects: &'static str,
        line: &str,
        seconds: u32,
        cores: f64,
    ) -> Job {
        let subject = subjects.split(' ').next().unwrap_or_default();
        Job::new(name, subject, line, seconds, cores).running(subjects)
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
    pub(super) fn running(mut self, subjects: &'static str) -> Job {
        self.inputs.extend(CLUSTER.split(' ').chain(subjects.split_whitespace()).map(Input::Subject));
        self
    }

    /// Cargo builds it from the crates at this path.
    pub(super) fn of_crates(mut self, folder: &str) -> Job {
        self.inputs.push(Input::Crates(folder.to_owned()));
        self
    }

    pub(super) fn reading(mut self, path: &str) -> Job {
        self.inputs.push(Input::Files(path.to_owned()));
        self
    }

    pub(super) fn of_tree(mut self) -> Job {
        self.inputs.push(Input::Tree);
        self
    }

    /// On shared processors a script waits longer. One that holds a promised time gets the machine in place
    /// of that.
    pub(super) fn sharing(self, may_share: bool) -> Job {
        if may_share { self.env("PATIENCE", "6") } else { self.alone() }
    }

    pub(super) fn alone(mut self) -> Job {
        self.needs.is_alone = true;
        self
    }

    pub(super) fn after(mut self, names: &[&'static str]) -> Job {
        self.needs.after.extend(names);
        self
    }

    pub(super) fn env(mut self, name: &'static str, value: &str) -> Job {
        self.env.push((name, value.to_owned()));
        self
    }

    pub(super) fn on_request(mut self) -> Job {
        self.is_on_request = true;
        self
    }

    pub(super) fn args(mut self, args: &[&str]) -> Job {
        self.command.extend(args.iter().map(|arg| arg.to_string()));
        self
    }

    pub(super) fn memory(mut self, mib: u64) -> Job {
        self.needs.memory_mib = mib;
        self
    }

    /// It only computes, and gives way to all that wait for something.
    pub(super) fn background(mut self) -> Job {
        self.needs.is_background = true;
        self.limit += Duration::from_secs(3600);
        self
    }

    /// It runs cargo, which takes all cores.
    pub(super) fn compiles(mut self) -> Job {
        self.needs.cores = f64::INFINITY;
        self.memory(3000)
    }

    /// It runs what the job `build` has built.
    pub(super) fn built(self) -> Job {
        self.after(&["packages", "build"]).env("LOLIGO_BUILT", "1")
    }

    /// It runs the program and the library that are packaged.
    pub(super) fn shipped(self) -> Job {
        self.after(&["packages", "build-dist"]).env("LOLIGO_BUILT", "1").env("LOLIGO_PROFILE", "dist")
    }

    pub(super) fn isolated(mut self) -> Job {
        self.is_isolated = true;
        self
    }

    /// Its cloud fetches a kernel by apt, and has a bridge on this machine.
    pub(super) fn with_guests(mut self) -> Job {
        self.needs.exclusive = Some("guests");
        self.memory(1200)
    }

    /// Its hosts have their disks in memory, and udev's events are the whole machine's.
    pub(super) fn in_lab(mut self) -> Job {
        self.needs.exclusive = Some("lab");
        self.memory(3000)
    }
}

pub(super) fn rows_of(tier: Tier) -> impl Iterator<Item = &'static Row> {
    let other = if tier == Tier::Short { Runs::Long } else { Runs::Short };
    SCRIPTS.iter().filter(move |row| row.2 != other)
}

/// The scripts of the short or the long tier.
pub fn scripts_of(tier: Tier) -> anyhow::Result<Vec<Script>> {
    rows_of(tier).map(|row| Script::named(row.0)).collect()
}

/// A script's job, or one for each release that it runs.
pub(super) fn script(&(name, subjects, _, seconds, cores): &Row, tier: Tier) -> anyhow::Result<Vec<Job>> {
    let script = Script::named(name)?;
    let job = |job_name: &str| {
        let mut job = Job::on_cluster(job_name, subjects, &format!("xtask clients {name}"), seconds, cores)
            .reading(&format!("tests/clients/{name}.sh"))
            .sharing(tier == Tier::Short || !script.has_directive("runs-alone"));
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

        let has_guests = script.has_directive("boots-guests")
            || (script.has_directive("needs-libvirt") && script.has_directive("needs-openstack"));
        if has_guests { job.with_guests() } else { job.isolated() }
    };

    let of_release = |number: &str| job(&format!("{name}@{number}")).args(&["--release", number]);
    let releases = script.releases()?;
    let jobs: Vec<Job> = releases.iter().map(|r| of_release(&r.number).after(&["build-released"])).collect();
    Ok(if jobs.is_empty() { vec![job(name)] } else { jobs })
}

pub(super) fn build(name: &str, line: &str, seconds: u32) -> Job {
    Job::new(name, "", line, seconds, 0.0).compiles().background()
}

pub(super) fn packages() -> Job {
    Job::new("packages", "", "xtask build --packages", 90, 0.6)
}

pub(super) fn build_dev() -> Job {
    build("build", "xtask build", 240).env("LOLIGO_PROFILE", "dev")
}

/// Not in the background: nearly all jobs wait for it.
pub(super) fn build_dist() -> Job {
    Job::new("build-dist", "", "xtask build", 700, 0.0)
        .compiles()
        .env("LOLIGO_PROFILE", "dist")
        .after(&["packages"])
}

/// A simulation, or tests with many seeds, of the crates at a path below `crates`.
pub(super) fn seeds(name: &str, subject: &'static str, folder: &str, line: &str, seconds: u32) -> Job {
    Job::new(name, subject, line, seconds, 1.0)
        .background()
        .of_crates(&format!("crates/{folder}"))
        .reading("xtask/src/sim.rs")
}

pub(super) fn torture(name: &str, subjects: &'static str, line: &str, seconds: u32, cores: f64) -> Job {
    Job::on_cluster(name, subjects, line, seconds, cores)
        .reading("tests/torture")
        .reading("xtask/src/torture.rs")
        .isolated()
}
