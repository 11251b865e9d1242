//! What a job is, and what it needs of the machine.

use crate::build::Profile;
use crate::clients::Script;
use crate::guest_packages;
use crate::test::schedule::Needs;
use std::time::Duration;

/// Which tests.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Tier {
    /// What CI runs: the Rust tests, the lints, and each capability once with stock's clients.
    Short,
    /// All other jobs. They run between releases, oldest first, and when their subject changes.
    Long,
    /// The jobs of the long tier that a release runs.
    Gate,
}

impl Tier {
    /// Its name in flags and verdicts.
    pub fn name(self) -> &'static str {
        ["short", "long", "gate"][self as usize]
    }
}

/// A command that the queue runs.
pub struct Job {
    /// Its name in the table, and for `--job`.
    pub name: String,
    /// The folder of `crates` that it is about, if there is one.
    pub subject: &'static str,
    /// The beginnings of the paths of its subjects and scripts. Nothing for a job that only prepares.
    pub paths: Vec<String>,
    /// Whether it runs only when `--job` names it.
    pub is_on_request: bool,
    /// Whether it runs again on a candidate when its subject is mended.
    pub is_simulation: bool,
    /// Program and arguments. `xtask` is this program.
    pub command: Vec<String>,
    /// Its environment beside ours.
    pub env: Vec<(&'static str, String)>,
    /// What it needs of the machine.
    pub needs: Needs,
    /// Whether the queue gives it a network and mounts of its own. pytest and the lab make their own.
    pub is_isolated: bool,
    /// When it is stopped. The tasks have closer limits of their own, and say more when one is passed.
    pub limit: Duration,
}

/// All subjects of the program that a plain cluster does not run.
pub(super) const PROGRAM: &str = "tools cloud host fs gateway web ops";

impl Job {
    /// A job about the first of some folders of `crates`.
    pub(super) fn new(name: &str, subjects: &'static str, line: &str, seconds: u32, cores: f64) -> Job {
        Job {
            name: name.to_owned(),
            subject: subjects.split(' ').next().unwrap_or_default(),
            paths: subjects.split_whitespace().map(|subject| format!("crates/{subject}/")).collect(),
            is_on_request: false,
            is_simulation: false,
            command: line.split(' ').map(str::to_owned).collect(),
            env: Vec::new(),
            needs: Needs { seconds, cores, memory_mib: 600, ..Needs::default() },
            is_isolated: false,
            limit: Duration::from_secs(900 + 5 * u64::from(seconds)),
        }
    }

    /// A job that runs cargo, which takes all cores.
    pub(super) fn compiling(name: &str, line: &str, seconds: u32) -> Job {
        Job::new(name, "", line, seconds, f64::INFINITY).memory(3000).background()
    }

    /// Whether it only installs or builds for others.
    pub fn is_preparation(&self) -> bool {
        self.paths.is_empty()
    }

    /// Whether a run of its whole tier takes it for its own sake.
    pub fn is_regular(&self) -> bool {
        !self.is_preparation() && !self.is_on_request
    }

    /// Whether it has this name, or is of this family: `deploy/power` of `deploy`, `mixed/upgrade@0.3` of
    /// `mixed/upgrade`.
    pub fn is_called(&self, name: &str) -> bool {
        self.name.strip_prefix(name).is_some_and(|rest| rest.is_empty() || rest.starts_with(['/', '@']))
    }

    /// The seconds of a two-core machine that it takes up.
    pub fn cost(&self) -> u32 {
        let Needs { seconds, cores, is_alone, exclusive, .. } = self.needs;
        let least = if exclusive.is_some() { 0.5 } else { 0.0 };
        let share = if is_alone { 1.0 } else { (cores / 2.0).clamp(least, 1.0) };
        (f64::from(seconds) * share) as u32
    }

    /// What it shows: the first sentence of its script, or else its command.
    pub fn about(&self) -> String {
        let script = self.command.get(2).filter(|_| self.command[1] == "clients");
        script
            .and_then(|name| Some(Script::named(name).ok()?.summary()))
            .unwrap_or_else(|| self.command.join(" "))
    }

    /// It runs the files whose paths begin so.
    pub(super) fn reading(mut self, start: &str) -> Job {
        self.paths.push(start.to_owned());
        self
    }

    /// Any change may concern it.
    pub(super) fn of_tree(self) -> Job {
        self.reading("")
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

    pub(super) fn after(mut self, names: &[&str]) -> Job {
        self.needs.after.extend(names.iter().map(|name| name.to_string()));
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

    /// It runs what the job `build` has built.
    pub(super) fn built(self) -> Job {
        self.after(&["packages", "build"]).env("LOLIGO_BUILT", "1").env("LOLIGO_PROFILE", "dev")
    }

    /// It runs the program and the library that are packaged, or those that `LOLIGO_PROFILE` names.
    pub(super) fn shipped(self) -> Job {
        match shipped_profile() {
            Profile::Dev => self.built(),
            profile => {
                let job = self.after(&["packages", "build-dist"]);
                job.env("LOLIGO_BUILT", "1").env("LOLIGO_PROFILE", profile.name())
            }
        }
    }

    pub(super) fn isolated(mut self) -> Job {
        self.is_isolated = true;
        self
    }

    /// It is isolated, so its cloud makes the first image of packages that were fetched ahead.
    pub(super) fn with_guests(self) -> Job {
        let config = guest_packages::apt_config_path();
        self.isolated().after(&["guest-packages"]).env("APT_CONFIG", &config.to_string_lossy()).memory(1200)
    }

    /// Beside another such job, it would use up its time limit waiting for the lock of cargo's folder.
    pub(super) fn with_cargos_lock(mut self) -> Job {
        self.needs.exclusive = Some("cargo");
        self
    }

    /// Its hosts have their disks in memory, and udev's events are the whole machine's.
    pub(super) fn in_lab(mut self) -> Job {
        self.needs.exclusive = Some("lab");
        self.memory(3000)
    }
}

/// A wrong name is refused before any job runs.
pub(super) fn shipped_profile() -> Profile {
    Profile::Dist.unless_chosen().unwrap_or(Profile::Dist)
}
