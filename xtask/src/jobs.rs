//! The jobs of both tiers, and what each needs.
//!
//! A row has the job's usual seconds and the cores that it keeps busy meanwhile. Both come from the table
//! that `cargo xtask test` prints. They decide the order, and how many jobs run at once; a wrong one costs
//! time, and fails nothing.

use crate::clients::Script;
use crate::schedule::Needs;
use crate::{util, workspace};
use anyhow::{Context, ensure};
use std::time::Duration;

/// Which tests.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Tier {
    /// All unit tests, and a short real run of each capability. CI runs this.
    Short,
    /// The shipped build, stock daemons, power cuts, many seeds, and the long forms.
    Long,
}

/// A command that the queue runs.
pub struct Job {
    /// Its name in the table, and for `--job`.
    pub name: String,
    /// The folder of `crates` that it tests. Empty for what only prepares.
    pub subject: &'static str,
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

/// Where a script of `tests/clients` runs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Runs {
    Short,
    Long,
    /// In the short tier, and its long form in the long one.
    Both,
}
use Runs::{Both, Long, Short};

/// Script, subject, tier, seconds, cores.
const SCRIPTS: &[(&str, &str, Runs, u32, f64)] = &[
    ("a_asok", "mon", Short, 30, 0.5),
    ("b_ours", "tools", Short, 30, 0.5),
    ("b_python", "client", Short, 30, 0.5),
    ("b_rbd", "osd", Both, 30, 0.5),
    ("b_steps", "tools", Short, 30, 0.5),
    ("c_commands", "mon", Short, 30, 0.5),
    ("cloud/installed", "tools", Long, 70, 0.8),
    ("mixed/released_interfaces", "tools", Short, 10, 0.8),
    ("mixed/saved_stores", "osd", Short, 20, 0.8),
    ("mixed/upgrade", "osd", Long, 150, 1.0),
    ("d_bench", "osd", Both, 30, 0.5),
    ("e_failures", "osd", Short, 30, 0.5),
    ("e_luks", "client", Short, 30, 0.5),
    ("f_stock_mds", "mon", Short, 30, 0.5),
    ("h_eye", "mon", Short, 30, 0.5),
    ("k_rights", "mon", Short, 30, 0.5),
    ("l_ceph", "tools", Short, 30, 0.5),
    ("m_mirror", "osd", Long, 200, 0.5),
    ("m_mixed", "osd", Long, 200, 0.5),
    ("m_onto_stock", "osd", Long, 200, 0.5),
    ("m_stock_mgr", "mon", Long, 200, 0.5),
    ("m_stock_osds", "mon", Long, 200, 0.5),
    ("n_hosts", "host", Short, 30, 0.5),
    ("n_partition", "mon", Short, 30, 0.5),
    ("n_quorum", "mon", Short, 30, 0.5),
    ("n_rebuild", "mon", Short, 30, 0.5),
    ("o_disks", "cloud", Short, 30, 0.5),
    ("o_full", "osd", Both, 30, 0.5),
    ("o_guest", "cloud", Short, 30, 0.5),
    ("o_identity", "cloud", Short, 30, 0.5),
    ("o_servers", "cloud", Short, 30, 0.5),
    ("p_placement", "osd", Short, 30, 0.5),
    ("q_options", "client", Short, 30, 0.5),
    ("q_qemu", "osd", Short, 30, 0.5),
    ("q_relay", "client", Both, 30, 0.5),
    ("r_client", "client", Short, 30, 0.5),
    ("r_dropin", "client", Short, 30, 0.5),
    ("r_ours", "tools", Short, 30, 0.5),
    ("r_rados", "osd", Short, 30, 0.5),
    ("s_status", "mon", Short, 30, 0.5),
    ("t_takeover", "mon", Short, 30, 0.5),
    ("t_tasks", "mon", Both, 30, 0.5),
    ("u_up", "tools", Short, 30, 0.5),
    ("v_hypervisor", "host", Short, 30, 0.5),
    ("v_libvirt", "client", Short, 30, 0.5),
    ("v_version", "osd", Short, 30, 0.5),
    ("w_dead_clients", "osd", Short, 30, 0.5),
    ("x_refusals", "mon", Short, 30, 0.5),
    ("z_words", "mon", Short, 30, 0.5),
];

/// Folders of `crates`, or crates outside it, with the seconds and cores of their unit tests.
const UNIT: &[(&str, u32, f64)] = &[
    ("base", 30, 1.0),
    ("wire", 30, 1.0),
    ("consensus", 60, 1.0),
    ("mon", 60, 1.0),
    ("osd", 90, 1.0),
    ("client", 60, 1.0),
    ("cloud", 60, 1.0),
    ("host", 60, 1.0),
    ("tools", 10, 1.0),
    ("testing", 60, 1.0),
    ("fuzz", 10, 1.0),
    ("xtask", 10, 1.0),
];

impl Job {
    fn new(name: &str, subject: &'static str, line: &str, seconds: u32, cores: f64) -> Job {
        let needs =
            Needs { seconds, cores, memory_mib: 600, is_background: false, exclusive: None, after: vec![] };
        let command = line.split(' ').map(str::to_owned).collect();
        let limit = Duration::from_secs(900 + 5 * u64::from(seconds));
        Job { name: name.to_owned(), subject, command, env: Vec::new(), needs, is_isolated: false, limit }
    }

    fn after(mut self, names: &[&'static str]) -> Job {
        self.needs.after.extend(names);
        self
    }

    fn env(mut self, name: &'static str, value: &str) -> Job {
        self.env.push((name, value.to_owned()));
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

    /// It runs cargo, which takes all cores and locks its folder.
    fn compiles(mut self) -> Job {
        self.needs.exclusive = Some("cargo");
        self.background().memory(3000)
    }

    /// It runs what the job `build` has built.
    fn built(self) -> Job {
        self.after(&["packages", "build"]).env("LOLIGO_BUILT", "1")
    }

    /// It runs the program and the library that are packaged.
    fn shipped(self) -> Job {
        self.built().after(&["build-dist"]).env("LOLIGO_PROFILE", "dist")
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

fn script(&(name, subject, _, seconds, cores): &(&str, &'static str, Runs, u32, f64)) -> anyhow::Result<Job> {
    let script = Script::named(name)?;
    let mut job = Job::new(name, subject, &format!("xtask clients {name}"), seconds, cores);
    if script.says("needs-stock-daemons") {
        job = job.memory(3000);
    }
    let has_guests =
        script.says("needs-libvirt") && script.says("needs-openstack") || script.says("needs-package");
    Ok(if has_guests { job.with_guests() } else { job.isolated() })
}

fn preparations() -> Vec<Job> {
    vec![
        Job::new("packages", "", "xtask build --packages", 90, 0.6),
        Job::new("build", "", "xtask build", 240, 2.0).compiles().env("LOLIGO_PROFILE", "dev"),
    ]
}

fn build_tests() -> Job {
    let line = "cargo test --workspace --locked --tests --no-run";
    Job::new("build-tests", "", line, 200, 2.0).compiles().after(&["build"])
}

fn unit(name: &str, subject: &'static str, line: &str, seconds: u32, cores: f64) -> Job {
    Job::new(name, subject, line, seconds, cores).after(&["packages", "build-tests"])
}

fn short() -> anyhow::Result<Vec<Job>> {
    let mut jobs = preparations();
    jobs.extend([
        Job::new("lint", "", "xtask check --no-clippy", 20, 1.0).after(&["packages"]),
        // (Before the unit tests, which would wait for its lock.)
        Job::new("clippy", "", "xtask check --clippy", 250, 2.0).compiles().after(&["build"]),
        build_tests(),
        Job::new("demo", "cloud", "xtask demo", 100, 0.8).built().with_guests(),
        Job::new("sim", "osd", "xtask sim --seeds 50 --threads 1", 60, 1.0).built().background(),
        Job::new("fuzz", "testing", "xtask fuzz --short --jobs 1", 60, 1.0).built(),
        Job::new("scale", "mon", "xtask scale --osds 50 --pgs 1500 --seconds 3", 30, 0.5).built().isolated(),
        Job::new("torture", "osd", "xtask torture --short", 60, 1.0).built().isolated(),
        Job::new("torture-cloud", "cloud", "xtask torture --cloud --short", 60, 0.5).built().isolated(),
        Job::new("deploy", "tools", "xtask deploy --short", 300, 0.6).built().in_lab(),
    ]);
    for &(folder, seconds, cores) in UNIT {
        jobs.push(unit(&format!("unit/{folder}"), folder, &format!("xtask test {folder}"), seconds, cores));
    }
    for row in SCRIPTS.iter().filter(|row| row.2 != Long) {
        let mut job = script(row)?.built();
        job.command.push("--ci".to_owned());
        jobs.push(job);
    }
    Ok(jobs)
}

fn long() -> anyhow::Result<Vec<Job>> {
    let root = util::root().to_string_lossy().into_owned();
    let mut install =
        Job::new("cargo-install", "tools", "cargo install --locked --root target/install", 400, 2.0);
    install.command.extend(["--git".to_owned(), format!("file://{root}"), "loligo".to_owned()]);
    let mut jobs = preparations();
    jobs.extend([
        Job::new("build-dist", "", "xtask build", 700, 2.0).compiles().env("LOLIGO_PROFILE", "dist"),
        install.compiles(),
    ]);
    for row in SCRIPTS.iter().filter(|row| row.2 != Short) {
        jobs.push(script(row)?.shipped());
    }
    Ok(jobs)
}

/// The jobs of a tier. Each stands behind those that it comes after.
pub fn of(tier: Tier) -> anyhow::Result<Vec<Job>> {
    for script in Script::all()? {
        let name = &script.name;
        SCRIPTS
            .iter()
            .find(|row| row.0 == name)
            .with_context(|| format!("{name} has no row in {}", file!()))?;
    }
    for package in workspace::packages()? {
        let dir = package.dir.strip_prefix("crates").unwrap_or(&package.dir);
        ensure!(UNIT.iter().any(|row| dir.starts_with(row.0)), "{} has no row in {}", dir.display(), file!());
    }
    if tier == Tier::Short { short() } else { long() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_unique_and_each_job_stands_behind_those_that_it_comes_after() {
        for tier in [Tier::Short, Tier::Long] {
            let mut seen = Vec::new();
            for job in of(tier).unwrap() {
                assert!(job.needs.after.iter().all(|name| seen.contains(&name.to_string())), "{}", job.name);
                assert!(!seen.contains(&job.name), "{}", job.name);
                seen.push(job.name);
            }
        }
    }
}
