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
    ("a_asok", "mon", Short, 10, 0.7),
    ("b_ours", "tools", Long, 40, 0.8),
    ("b_python", "client", Short, 10, 0.7),
    ("b_rbd", "osd", Both, 35, 0.6),
    ("b_steps", "tools", Short, 30, 0.6),
    ("c_commands", "mon", Long, 45, 0.6),
    ("cloud/api/ansible", "cloud", Long, 240, 0.7),
    ("cloud/api/horizon", "cloud", Long, 90, 0.9),
    ("cloud/api/schemathesis", "cloud", Long, 400, 1.0),
    ("cloud/api/sdk", "cloud", Long, 300, 0.8),
    ("cloud/backends", "cloud", Long, 240, 0.4),
    ("cloud/filters", "host", Both, 20, 0.8),
    ("cloud/cloud_init", "cloud", Long, 420, 1.0),
    ("cloud/firewall", "host", Short, 10, 0.5),
    ("cloud/full_storage", "cloud", Short, 20, 0.5),
    ("cloud/guest_life", "host", Long, 180, 1.0),
    ("cloud/hardware", "host", Long, 120, 0.8),
    ("cloud/imports", "cloud", Long, 20, 0.4),
    ("cloud/installed", "tools", Long, 215, 0.5),
    ("cloud/members", "cloud", Both, 20, 0.4),
    ("cloud/migration", "cloud", Long, 35, 0.8),
    ("cloud/monitoring", "cloud", Short, 5, 0.7),
    ("cloud/moves", "cloud", Long, 70, 0.8),
    ("cloud/moves_guest", "cloud", Long, 240, 1.0),
    ("cloud/network_features", "host", Long, 40, 0.3),
    ("cloud/network_guest", "cloud", Long, 120, 1.0),
    ("cloud/networks", "host", Short, 20, 0.3),
    ("cloud/random_networks", "host", Both, 15, 0.9),
    ("cloud/settings", "cloud", Long, 75, 0.7),
    ("cloud/tempest", "cloud", Both, 40, 0.7),
    ("cloud/tls", "cloud", Short, 15, 0.7),
    ("cloud/tls_renewal", "cloud", Long, 10, 0.2),
    ("cloud/volume_data", "cloud", Long, 40, 0.8),
    ("cloud/up_members", "cloud", Long, 25, 0.6),
    ("d_bench", "osd", Long, 35, 1.2),
    ("e_failures", "osd", Long, 175, 0.5),
    ("e_luks", "client", Long, 55, 0.9),
    ("f_stock_mds", "mon", Long, 45, 0.6),
    ("fs/cases/cache_limit", "fs", Long, 300, 1.2),
    ("fs/cases/fixed_oldest_tid", "fs", Long, 300, 1.2),
    ("fs/cases/journal_bound", "fs", Long, 320, 1.2),
    ("fs/cases/many_caps", "fs", Long, 180, 1.2),
    ("fs/cases/silent_client", "fs", Long, 410, 0.1),
    ("fs/cases/snapshot_space", "fs", Long, 45, 1.0),
    ("fs/cases/stalled_writer", "fs", Long, 40, 0.1),
    ("fs/cases/stray_links", "fs", Long, 80, 1.0),
    ("fs/daemon", "fs", Short, 20, 0.3),
    ("fs/failures", "fs", Long, 60, 0.3),
    ("fs/handover", "fs", Long, 130, 0.6),
    ("fs/offline_tools", "fs", Long, 70, 0.4),
    ("fs/load", "fs", Long, 100, 1.5),
    ("fs/namespace", "fs", Long, 20, 0.4),
    ("fs/posix", "fs", Long, 150, 0.7),
    ("fs/releases", "fs", Long, 90, 0.5),
    ("fs/sessions", "fs", Long, 6, 0.8),
    ("h_eye", "mon", Long, 95, 0.3),
    ("iscsi/conformance", "gateway", Long, 130, 0.8),
    ("iscsi/gateway", "gateway", Short, 20, 0.3),
    ("iscsi/linux", "gateway", Long, 60, 0.8),
    ("iscsi/takeover", "gateway", Long, 50, 0.2),
    ("k_rights", "mon", Short, 20, 0.7),
    ("kernel/cephfs", "wire", Long, 25, 0.7),
    ("kernel/mds", "fs", Long, 65, 0.6),
    ("kernel/rbd", "wire", Short, 25, 0.8),
    ("kernel/tickets", "wire", Long, 120, 0.4),
    ("l_ceph", "tools", Short, 30, 0.7),
    ("librbd/release_18", "client", Short, 5, 0.7),
    ("rbd/migration", "client", Long, 90, 0.7),
    ("m_mirror", "osd", Long, 125, 0.3),
    ("m_mixed", "osd", Long, 150, 0.4),
    ("m_onto_stock", "osd", Long, 145, 0.5),
    ("m_stock_mgr", "mon", Long, 165, 0.5),
    ("m_stock_osds", "mon", Long, 95, 0.4),
    ("mixed/released_interfaces", "tools", Short, 10, 0.6),
    ("fs/volumes", "fs", Long, 45, 0.6),
    ("fs/volumes_stock", "fs", Long, 60, 0.5),
    ("mixed/saved_stores", "osd", Short, 5, 0.7),
    ("mixed/upgrade", "osd", Long, 60, 0.9),
    ("mon/autoscaler", "mon", Long, 60, 0.8),
    ("mixed/upgrade_power_cuts", "osd", Long, 180, 0.5),
    ("mon/clock_jumps", "mon", Long, 30, 0.3),
    ("mon/daemon_options", "mon", Short, 10, 0.4),
    ("mon/lost_majority", "mon", Short, 25, 0.3),
    ("n_hosts", "host", Short, 30, 0.4),
    ("n_partition", "mon", Long, 100, 0.6),
    ("n_quorum", "mon", Short, 115, 0.7),
    ("n_rebuild", "mon", Long, 60, 0.5),
    ("o_disks", "cloud", Both, 40, 0.7),
    ("o_full", "osd", Both, 110, 0.2),
    ("o_guest", "cloud", Long, 110, 0.6),
    ("o_identity", "cloud", Short, 15, 0.8),
    ("o_servers", "cloud", Short, 25, 0.5),
    ("osd/large_store", "osd", Long, 90, 1.2),
    ("osd/recovery_pace", "osd", Short, 15, 0.4),
    ("osd/lost_data", "osd", Both, 20, 0.4),
    ("osd/split_merge", "osd", Both, 15, 0.6),
    ("osd/rot", "osd", Both, 15, 0.4),
    ("osd/slow_disk", "osd", Both, 20, 0.4),
    ("p_placement", "osd", Short, 130, 0.2),
    ("q_options", "client", Short, 10, 0.5),
    ("q_qemu", "osd", Short, 10, 0.6),
    ("q_relay", "client", Both, 10, 0.8),
    ("r_client", "client", Short, 10, 0.8),
    ("r_dropin", "client", Short, 10, 0.5),
    ("r_ours", "tools", Short, 30, 0.8),
    ("r_rados", "osd", Short, 25, 0.5),
    ("rados/client_behaviour", "client", Short, 15, 0.4),
    ("s_status", "mon", Short, 25, 0.7),
    ("t_takeover", "mon", Short, 20, 0.6),
    ("t_tasks", "mon", Long, 65, 0.2),
    ("tools/package", "tools", Short, 15, 0.9),
    ("u_up", "tools", Short, 5, 0.6),
    ("v_hypervisor", "host", Short, 15, 0.5),
    ("v_libvirt", "client", Long, 15, 0.5),
    ("v_version", "osd", Long, 30, 0.7),
    ("w_dead_clients", "osd", Long, 40, 0.2),
    ("web/console", "web", Long, 100, 0.9),
    ("web/lists", "web", Long, 80, 0.9),
    ("web/member", "web", Both, 30, 0.8),
    ("web/operators", "web", Both, 40, 0.7),
    ("web/storage", "web", Long, 90, 0.3),
    ("x_refusals", "mon", Short, 10, 0.6),
    ("z_words", "mon", Long, 10, 0.5),
];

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
            exclusive: None,
            after: vec![],
            behind: None,
        };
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

fn script(&(name, subject, _, seconds, cores): &(&str, &'static str, Runs, u32, f64)) -> anyhow::Result<Job> {
    let script = Script::named(name)?;
    // Other jobs share the processors, so what is promised within some seconds may take longer.
    let mut job =
        Job::new(name, subject, &format!("xtask clients {name}"), seconds, cores).env("PATIENCE", "6");
    if script.says("needs-stock-daemons") {
        job = job.memory(3000);
    }
    if !script.values("needs-example").is_empty() {
        job = job.after(&["build"]);
    }
    if !script.values("needs-release").is_empty() {
        job = job.after(&["build-released"]);
    }
    if script.says("needs-python-tools") {
        job = job.after(&["python-tools"]);
    }
    if script.says("downloads") {
        return Ok(job);
    }
    let has_guests = script.says("needs-libvirt") && script.says("needs-openstack");
    Ok(if has_guests { job.with_guests() } else { job.isolated() })
}

fn build(name: &str, line: &str, seconds: u32) -> Job {
    Job::new(name, "", line, seconds, 0.0).compiles().background()
}

fn preparations() -> Vec<Job> {
    vec![
        Job::new("packages", "", "xtask build --packages", 90, 0.6),
        build("build", "xtask build", 240).env("LOLIGO_PROFILE", "dev"),
    ]
}

fn short() -> anyhow::Result<Vec<Job>> {
    let mut jobs = preparations();
    jobs.extend([
        Job::new("lint", "", "xtask check --no-clippy", 15, 0.8).after(&["packages"]),
        build("clippy", "xtask check --clippy", 120).after(&["build"]),
        // The unit tests follow it, and would wait for the lock that clippy holds.
        build("build-tests", "cargo test --workspace --locked --tests --no-run", 150)
            .after(&["build"])
            .behind("clippy"),
        Job::new("demo", "cloud", "xtask demo", 70, 0.7).built().with_guests(),
        Job::new("sim", "osd", "xtask sim --seeds 20 --threads 1", 20, 1.0).built().background(),
        Job::new("sim-fs", "fs", "xtask sim --fs --seeds 15", 6, 1.0).built().background(),
        Job::new("fuzz", "testing", "xtask fuzz --short --jobs 2", 45, 1.0).built(),
        Job::new("scale", "mon", "xtask scale --osds 50 --pgs 1500 --seconds 3", 40, 0.5).built().isolated(),
        Job::new("torture", "osd", "xtask torture --short", 55, 1.0).built().isolated(),
        Job::new("torture-cloud", "cloud", "xtask torture --cloud --short", 50, 0.7).built().isolated(),
        Job::new("deploy", "tools", "xtask deploy --short power cloud", 165, 0.6).built().in_lab(),
    ]);
    for &(folder, seconds, cores) in UNIT {
        let job =
            Job::new(&format!("unit/{folder}"), folder, &format!("xtask test {folder}"), seconds, cores);
        jobs.push(job.after(&["packages", "build-tests"]).env("PG_SEEDS", "20"));
    }
    for row in SCRIPTS.iter().filter(|row| row.2 != Long) {
        jobs.push(script(row)?.built().args(&["--ci"]));
    }
    Ok(jobs)
}

fn long() -> anyhow::Result<Vec<Job>> {
    let root = util::root().to_string_lossy().into_owned();
    let install = build("cargo-install", "cargo install --locked --root target/install --git", 500);
    let installed = Job::new("cloud/installed-from-git", "tools", "xtask clients cloud/installed", 60, 0.8);
    let seeds = |name, subject, line, seconds| Job::new(name, subject, line, seconds, 1.0).background();
    let mut jobs = preparations();
    jobs.extend([
        Job::new("python-tools", "", "xtask build --python-tools", 90, 0.8).after(&["packages"]),
        // Not in the background: nearly all jobs wait for it.
        Job::new("build-dist", "", "xtask build", 700, 0.0)
            .compiles()
            .env("LOLIGO_PROFILE", "dist")
            .after(&["packages"]),
        build("build-released", "xtask build --released adac8ea", 200),
        install.args(&[&format!("file://{root}"), "loligo"]),
        installed
            .shipped()
            .after(&["cargo-install"])
            .with_guests()
            .env("PROGRAM", &format!("{root}/target/install/bin/loligo")),
        Job::new("deploy", "tools", "xtask deploy", 2600, 0.7)
            .shipped()
            .after(&["build-released"])
            .in_lab()
            .env("PATIENCE", "6"),
        Job::new("torture", "osd", "xtask torture", 180, 1.0).shipped().isolated(),
        Job::new("torture-cloud", "cloud", "xtask torture --cloud", 245, 0.5).shipped().isolated(),
        Job::new("scale-cloud", "cloud", "xtask scale --cloud --hosts 200 --servers 1000", 55, 1.0)
            .built()
            .isolated(),
        Job::new("guest", "cloud", "xtask guest", 20, 1.0).after(&["packages"]).with_guests(),
        Job::new("fuzz", "testing", "xtask fuzz all 5 --jobs 2", 100, 1.7).built(),
        seeds("sim", "osd", "xtask sim --seeds 500", 500).built(),
        seeds("sim-split", "osd", "xtask sim --inject split-forgets-requests", 10).built(),
        seeds("sim-merge", "osd", "xtask sim --inject merge-forgets-requests", 60).built(),
        seeds("sim-old-copy", "osd", "xtask sim --inject merge-trusts-old-copy", 40).built(),
        seeds("sim-planted", "osd", "xtask test sim -- --ignored", 100).after(&["packages", "build"]),
        seeds("sim-pg", "osd", "xtask test pg", 100).after(&["packages", "build"]),
        seeds("sim-fs", "fs", "xtask sim --fs", 400).built(),
        seeds("sim-fs-planted", "fs", "xtask test fs-sim -- --ignored", 20).after(&["packages", "build"]),
        seeds("sim-quorum", "consensus", "xtask sim --quorum", 100),
        seeds("sim-cloud", "host", "xtask sim --cloud --seeds 100", 400).after(&["build"]),
        seeds("rbd-migration", "client", "xtask test rbd-core -- migration::", 100)
            .after(&["packages", "build"])
            .env("MIGRATION_SEEDS", "8"),
        seeds("hostile-requests", "cloud", "xtask test cloud-core -- routes:: scoped_roles::", 180)
            .after(&["packages", "build"])
            .env("LOLIGO_LONG", "1"),
    ]);
    for row in SCRIPTS.iter().filter(|row| row.2 != Short) {
        let job = script(row)?.shipped().env("LOLIGO_LONG", "1");
        jobs.push(job.env("FULL_ROUNDS", "5").env("RELAY_ROUNDS", "6").env("RELAY_KILLS", "2"));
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
