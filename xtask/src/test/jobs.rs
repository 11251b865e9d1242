//! The jobs of each tier, what each needs of the machine, and what its result depends on.

use super::changes::Input;
use super::schedule::Needs;
use super::scripts::{Row, Runs, SCRIPTS, STORIES};
use crate::clients::Script;
use crate::{releases, util, workspace};
use anyhow::{Context, ensure};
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

/// Folders of `crates`, or crates outside it, with the seconds and cores of their unit tests.
const UNIT: &[(&str, u32, f64)] = &[
    ("base", 25, 1.0),
    ("wire", 15, 1.0),
    ("consensus", 60, 1.0),
    ("mon", 40, 1.0),
    ("osd", 130, 1.0),
    ("client", 25, 1.0),
    ("fs", 5, 1.0),
    ("cloud", 30, 1.0),
    ("gateway", 5, 1.0),
    ("web", 2, 1.0),
    ("ops", 10, 1.0),
    ("host", 20, 1.0),
    ("tools", 2, 1.0),
    ("testing", 20, 1.0),
    ("fuzz", 15, 1.0),
    ("xtask", 10, 1.0),
];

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

fn story(&(name, seconds): &(&str, u32)) -> Job {
    let file = format!("tests/deploy/stories/{name}.py");
    let mut job = Job::new(&format!("deploy/{name}"), "tools", &format!("xtask deploy {name}"), seconds, 0.7);
    let text = std::fs::read_to_string(util::root().join(&file)).unwrap_or_default();
    job = job.sharing(!text.lines().any(|line| line == "# runs-alone"));
    if text.contains("RELEASED") {
        job = job.after(&["build-released"]);
    }
    job.running(PROGRAM).reading("tests/deploy/run.py").reading(&file).shipped().in_lab()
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
    Job::new(name, subject, line, seconds, 1.0).background().of_crates(&format!("crates/{folder}"))
}

fn torture(name: &str, subjects: &'static str, line: &str, seconds: u32, cores: f64) -> Job {
    let subject = subjects.split(' ').next().unwrap_or_default();
    Job::new(name, subject, line, seconds, cores).running(subjects).reading("tests/torture").isolated()
}

fn scale(name: &str, subjects: &'static str, line: &str, seconds: u32, cores: f64) -> Job {
    let subject = subjects.split(' ').next().unwrap_or_default();
    Job::new(name, subject, line, seconds, cores)
        .running(subjects)
        .of_crates("crates/testing/crowd")
        .built()
        .isolated()
}

fn short() -> anyhow::Result<Vec<Job>> {
    let mut jobs = vec![
        packages(),
        build_dev(),
        Job::new("lint", "", "xtask check --no-clippy", 15, 0.8).after(&["packages"]).of_tree(),
        build("clippy", "xtask check --clippy", 120).after(&["build"]).of_crates(""),
        // The unit tests follow it, and would wait for the lock that clippy holds.
        build("build-tests", "cargo test --workspace --locked --tests --no-run", 150)
            .after(&["build"])
            .behind("clippy"),
        Job::new("demo", "cloud", "xtask demo", 70, 0.7).running("cloud host").built().with_guests(),
        seeds("sim", "osd", "testing/sim", "xtask sim --seeds 8 --threads 1", 20).built(),
        seeds("sim-fs", "fs", "testing/fs-sim", "xtask sim --fs --seeds 15", 6).built(),
        seeds("sim-s3", "gateway", "testing/s3-sim", "xtask sim --s3 --seeds 15", 6).built(),
        Job::new("fuzz", "testing", "xtask fuzz --short --jobs 2", 20, 1.0).of_crates("fuzz").built(),
        torture("torture", "osd", "xtask torture --short", 55, 1.0).built(),
        torture("torture-cloud", "cloud host", "xtask torture --cloud --short", 50, 0.7).built(),
        Job::new("deploy", "tools", "xtask deploy --short cloud", 90, 0.6)
            .running(PROGRAM)
            .reading("tests/deploy/run.py")
            .built()
            .in_lab(),
    ];
    for &(folder, seconds, cores) in UNIT {
        let path =
            if util::root().join(folder).is_dir() { folder.to_owned() } else { format!("crates/{folder}") };
        let job =
            Job::new(&format!("unit/{folder}"), folder, &format!("xtask test {folder}"), seconds, cores);
        let job = job.of_crates(&path).after(&["packages", "build-tests"]);
        // The long tier has more seeds of each.
        let job = job.env("PG_SEEDS", "8").env("STORE_SEEDS", "0..4");
        jobs.push(job.env("QUORUM_SEEDS", "15").env("COUNTERS_SEEDS", "15"));
    }
    for row in rows_of(Tier::Short) {
        jobs.extend(script(row, Tier::Short)?.into_iter().map(|job| job.built().args(&["--ci"])));
    }
    Ok(jobs)
}

fn long() -> anyhow::Result<Vec<Job>> {
    let root = util::root().to_string_lossy().into_owned();
    let install = build("cargo-install", "cargo install --locked --force --root target/install --git", 500);
    let installed = Job::new("cloud/installed-from-git", "tools", "xtask clients cloud/installed", 60, 0.8);
    let sim = |name, flags: &str, seconds| {
        seeds(name, "osd", "testing/sim", &format!("xtask sim {flags}"), seconds).built()
    };
    let tests = |name, subject, folder, line, seconds| {
        seeds(name, subject, folder, line, seconds).after(&["packages", "build"])
    };
    let mut jobs = vec![
        packages().args(&["--long"]),
        build_dev(),
        Job::new("python-tools", "", "xtask build --python-tools", 90, 0.8).after(&["packages"]),
        Job::new("horizon", "", "xtask build --horizon", 60, 0.8).after(&["packages"]),
        build_dist(),
        build("build-released", "xtask build --released 0.2..", 400),
        install.args(&[&format!("file://{root}"), "loligo"]),
        installed
            .running(PROGRAM)
            .reading("tests/clients/cloud/installed.sh")
            .shipped()
            .after(&["cargo-install"])
            .with_guests()
            .env("PROGRAM", &format!("{root}/target/install/bin/loligo")),
        torture("torture", "osd", "xtask torture", 180, 1.0).shipped(),
        torture("torture-cloud", "cloud host", "xtask torture --cloud", 245, 0.5).shipped(),
        scale("scale", "mon", "xtask scale --osds 50 --pgs 1500 --seconds 3", 40, 0.5),
        scale("scale-cloud", "cloud host", "xtask scale --cloud --hosts 200 --servers 1000", 55, 1.0),
        Job::new("guest", "cloud", "xtask guest", 20, 1.0).running("").shipped().with_guests(),
        Job::new("fuzz", "testing", "xtask fuzz all 5 --jobs 2", 100, 1.7).of_crates("fuzz").built(),
        sim("sim", "--seeds 500", 500),
        sim("sim-erasure", "--erasure --seeds 500", 900),
        sim("sim-undo", "--inject undo-forgets-data", 60),
        sim("sim-shard-log", "--inject longest-shard-log-wins", 60),
        sim("sim-delta", "--inject delta-forgets-old-data", 20),
        sim("sim-split", "--inject split-forgets-requests", 10),
        sim("sim-merge", "--inject merge-forgets-requests", 60),
        sim("sim-old-copy", "--inject merge-trusts-old-copy", 40),
        tests("sim-planted", "osd", "testing/sim", "xtask test sim -- --ignored", 100),
        tests("sim-pg", "osd", "osd/pg", "xtask test pg -- --include-ignored", 100),
        tests("sim-store", "osd", "osd/store-core", "xtask test store-core", 60),
        seeds("sim-fs", "fs", "testing/fs-sim", "xtask sim --fs", 400).built(),
        seeds("sim-s3", "gateway", "testing/s3-sim", "xtask sim --s3", 330).built(),
        seeds("sim-s3-planted", "gateway", "testing/s3-sim", "xtask sim --s3 --inject all", 30).built(),
        tests("sim-fs-planted", "fs", "testing/fs-sim", "xtask test fs-sim -- --ignored", 20),
        seeds("sim-quorum", "consensus", "consensus/quorum", "xtask sim --quorum", 100),
        tests("sim-counters", "consensus", "consensus/counters", "xtask test counters", 100)
            .env("COUNTERS_SEEDS", "300"),
        tests("sim-cloud", "host", "host/agent-core", "xtask sim --cloud --seeds 100", 400),
        tests("rbd-migration", "client", "client/rbd-core", "xtask test rbd-core -- migration::", 100)
            .env("MIGRATION_SEEDS", "8"),
        tests(
            "hostile-requests",
            "cloud",
            "cloud/cloud-core",
            "xtask test cloud-core -- routes:: scoped_roles::",
            180,
        )
        .env("LOLIGO_LONG", "1"),
    ];
    jobs.extend(STORIES.iter().map(story));
    for row in rows_of(Tier::Long) {
        jobs.extend(script(row, Tier::Long)?.into_iter().map(|job| {
            let job = job.shipped().env("LOLIGO_LONG", "1");
            job.env("FULL_ROUNDS", "5").env("RELAY_ROUNDS", "6").env("RELAY_KILLS", "2")
        }));
    }
    Ok(jobs)
}

fn gate() -> anyhow::Result<Vec<Job>> {
    let last = releases::find("last")?.context("there is no release")?;
    let bench = |name: &str, subjects: &'static str, flags: &str, seconds| {
        let subject = subjects.split(' ').next().unwrap_or_default();
        let job = Job::new(&format!("bench/{name}"), subject, &format!("xtask bench {flags}"), seconds, 2.0);
        job.running(subjects).reading("tests/bench").shipped().memory(3000).alone()
    };
    let beside_last = format!("--parts paired,cold --only loligo --baseline {}", last.number);
    let mut advisories =
        Job::new("advisories", "", "xtask check --advisories", 300, 1.0).reading("Cargo.lock");
    advisories.verdict_lifetime = Some(Duration::from_secs(7 * 24 * 3600));
    // With the long tier's, these make 2,000 seeds.
    let more_seeds = |name, flags: &str, seconds| {
        seeds(name, "osd", "testing/sim", &format!("xtask sim {flags}--start 501 --seeds 1500"), seconds)
            .built()
    };
    Ok(vec![
        packages(),
        build_dev(),
        build_dist(),
        build("build-baseline", &format!("xtask build --released {} --dist", last.number), 700),
        advisories,
        more_seeds("sim", "", 1500),
        more_seeds("sim-erasure", "--erasure ", 2700),
        bench("last-release", "osd", &beside_last, 1200).after(&["build-baseline"]),
        bench("stock", "osd", "--parts clusters,libraries,cold", 1500),
        bench("hard-disk", "osd", "--parts hdd,hdd-ssd", 2200),
        bench("erasure", "osd", "--parts erasure", 1800),
        bench("fs", "fs", "--fs", 900),
        bench("filters", "host", "--filters", 40),
        bench("iscsi", "gateway", "--iscsi", 200),
        bench("s3", "gateway", "--s3", 420),
        bench("cloud", "cloud host", "--cloud", 120),
        bench("balancers", "host cloud", "--balancers", 150),
        bench("backups", "ops client", "--backups", 200),
        bench("import", "tools cloud", "--import", 120),
        Job::new("soak", "tools", "xtask soak", 4000, 2.0)
            .running(PROGRAM)
            .reading("tests/deploy")
            .shipped()
            .in_lab()
            .alone(),
    ])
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
        ensure!(UNIT.iter().any(|row| dir.starts_with(row.0)), "{} has no row in {}", dir.display(), file!());
    }
    Ok(())
}

/// The jobs of a tier. Each stands behind those that it comes after.
pub fn of(tier: Tier) -> anyhow::Result<Vec<Job>> {
    match tier {
        Tier::Short => short(),
        Tier::Long => long(),
        Tier::Gate => gate(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
