//! `cargo xtask clients`: the scripts of `tests/clients`, stock programs against a fresh cluster.
//!
//! A script has a fresh cluster for itself and its own time limit, and leaves nothing behind. `--stock` runs
//! the same scripts against stock Ceph, which tells whether a script is right. `--ci` takes the short forms.
//! A name that belongs to a file of `tests/integration` runs that.

use crate::build::{self, Profile};
use crate::cluster::{Cluster, Kind};
use crate::releases::{self, Release};
use crate::{client_lib, deploy, image, integration, packages, util, workspace};
use anyhow::{Context, ensure};
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

const USAGE: &str = "usage: cargo xtask clients [SCRIPT]... [--stock] [--ci] [--release N]
`cargo xtask test --long --list` names the scripts";

const LIMIT_SECONDS: u64 = 240;

/// Released scripts whose tests in `tests/integration` have another name.
const MOVED: [(&str, &str); 6] = [
    ("cloud/balancers/amphora", "balancers/amphora"),
    ("cloud/balancers/https", "balancers/https"),
    ("cloud/balancers/traffic", "balancers/traffic"),
    ("cloud/filters", "networks/filters"),
    ("cloud/networks", "networks/networks"),
    ("cloud/random_networks", "networks/random_networks"),
];

/// Makes something that scripts need, and answers where it is.
type Fetch = fn() -> anyhow::Result<PathBuf>;

/// A line of a script's head, and a variable that it gets for that.
const FETCHED: &[(&str, &str, Fetch)] = &[
    ("needs-kernel", "GUEST_KERNEL", packages::guest_kernel),
    ("needs-debian-13", "DEBIAN_13", packages::debian_13),
    ("needs-debian-13", "XTASK", || Ok(std::env::current_exe()?)),
    ("needs-ceph-14", "CEPH_14", || packages::unpacked_ceph(14, "bullseye", "ceph-common")),
    ("needs-ceph-18", "CEPH_18", || packages::unpacked_ceph(18, "trixie", packages::WHOLE_CEPH)),
    ("needs-ceph-20", "CEPH_20", || packages::unpacked_ceph(20, "forky", packages::WHOLE_CEPH)),
    ("needs-guest-disk", "GUEST_DISK", || crate::guest::build("guest")),
    ("needs-other-services", "OTHER_SERVICES", packages::other_services),
    ("needs-browser", "BROWSER_PYTHON", packages::browser_python),
    ("needs-secure-boot", "SECURE_BOOT", packages::secure_boot),
    ("needs-python-tools", "PYTHON_TOOLS", packages::python_tools),
];

/// The roots of Debian that scripts enter. A tier fetches each ahead: most scripts have no network.
pub const ROOTS: [&str; 5] = ["debian-13", "ceph-14", "ceph-18", "ceph-20", "other-services"];

/// Makes what the directive `needs-NAME` gives a script, and answers where it is.
pub fn fetch(name: &str) -> anyhow::Result<PathBuf> {
    let row = FETCHED.iter().find(|(directive, ..)| directive.strip_prefix("needs-") == Some(name));
    let (_, _, fetch) = row.with_context(|| format!("no script needs {name:?}"))?;
    fetch()
}

/// Short and long forms: what the scripts read from the environment, unless the caller has set it.
fn environment(short: bool) -> [(&'static str, &'static str); 3] {
    if short {
        [("SIZE_MIB", "64"), ("BENCH_SECONDS", "3"), ("PATIENCE", "6")]
    } else {
        [("SIZE_MIB", "512"), ("BENCH_SECONDS", "10"), ("PATIENCE", "1")]
    }
}

/// A script of `tests/clients`, or of a folder there. Lines of its head say what it needs:
///
/// | `# ...` | the script |
/// |---|---|
/// | `limit-seconds: N` | is stopped after so long |
/// | `loligo-only` | uses `loligo` itself |
/// | `needs-stock-daemons`, `needs-stock-mds` | starts stock's daemons; mounts file systems of its MDS |
/// | `needs-libvirt`, `needs-openstack` | starts libvirt's daemon; runs the command `openstack` |
/// | `needs-tempest`, `needs-horizon` | runs tempest; OpenStack's dashboard |
/// | `needs-octavia` | runs `openstack loadbalancer`, or Octavia's tempest plugin |
/// | `needs-python-tools` | runs tools of PyPI from `$PYTHON_TOOLS` |
/// | `needs-browser` | drives Chromium with `$BROWSER_PYTHON` |
/// | `needs-kernel` | boots Debian's kernel, which lies unpacked in `$GUEST_KERNEL` |
/// | `needs-secure-boot` | finds signed loaders, a kernel and `virt-fw-vars` in `$SECURE_BOOT` |
/// | `needs-iscsi` | runs libiscsi's tools and `tgtd` |
/// | `needs-s3-client` | runs Debian's boto3 |
/// | `needs-slow-disk` | builds a FUSE server, and puts a loop device on it |
/// | `needs-power-cuts` | kills processes at a system call, and shuts XFS down under them |
/// | `needs-client-lib` | loads our librados from `$CLIENT_LIB` |
/// | `needs-example: CRATE EXAMPLE` | runs it from `$EXAMPLES` |
/// | `needs-release: 0.2` | runs that release's program, `$RELEASED`; with `0.2..` each later one, too |
/// | `runs-alone` | holds a promised time: the long tier runs it on an idle machine, with `PATIENCE=1` |
/// | `boots-guests` | runs `up --cloud`, which needs a kernel; so does one with libvirt and OpenStack |
/// | `downloads` | fetches tools, and so has no network of its own |
/// | `needs-debian: PACKAGE...` | runs what these packages bring |
/// | `needs-debian-13` | enters `$DEBIAN_13`, a root with its Ceph; `$XTASK` is this program |
/// | `needs-ceph-14` | enters `$CEPH_14`, with its clients |
/// | `needs-ceph-18`, `needs-ceph-20` | enters `$CEPH_18` or `$CEPH_20`, with its daemons and test suites |
/// | `needs-other-services` | boots `$OTHER_SERVICES`, a root with Heat, Designate and Manila |
/// | `needs-guest-disk` | boots the demo's disk, `$GUEST_DISK` |
/// | `needs-package` | unpacks the Debian package `$PACKAGE` |
/// | `needs-image` | runs the container image `$IMAGE` |
pub struct Script {
    /// Its path below `tests/clients`, without the ending.
    pub name: String,
    text: String,
}

impl Script {
    fn path(name: &str) -> PathBuf {
        util::root().join(format!("tests/clients/{name}.sh"))
    }

    pub fn named(name: &str) -> anyhow::Result<Script> {
        let text = fs::read_to_string(Script::path(name)).with_context(|| format!("the script {name}"))?;
        Ok(Script { name: name.to_owned(), text })
    }

    /// All scripts, by name. A `lib.sh` is none, nor is a file in a folder `support`.
    pub fn all() -> anyhow::Result<Vec<Script>> {
        let top = util::root().join("tests/clients");
        let mut names = Vec::new();
        let is_part = |path: &Path| {
            path.ends_with("lib.sh") || path.parent().is_some_and(|folder| folder.ends_with("support"))
        };
        for path in workspace::files_below(&top, "sh").iter().filter(|path| !is_part(path)) {
            names.push(path.strip_prefix(&top)?.with_extension("").to_string_lossy().into_owned());
        }

        names.sort();
        names.iter().map(|name| Script::named(name)).collect()
    }

    /// Whether its head has the line `# DIRECTIVE`.
    pub fn has_directive(&self, name: &str) -> bool {
        self.text.lines().any(|line| line.strip_prefix("# ") == Some(name))
    }

    pub fn boots_guests(&self) -> bool {
        let has_cloud = self.has_directive("needs-libvirt") && self.has_directive("needs-openstack");
        has_cloud || self.has_directive("boots-guests")
    }

    /// What stands behind each `# KEY: `.
    pub fn values(&self, key: &str) -> Vec<&str> {
        self.text
            .lines()
            .filter_map(|l| l.strip_prefix("# ")?.strip_prefix(key)?.strip_prefix(": "))
            .collect()
    }

    /// The first sentence of its first comment.
    pub fn summary(&self) -> String {
        let is_prose = |line: &&str| !line.starts_with("shellcheck ");
        let line =
            self.text.lines().filter_map(|line| line.strip_prefix("# ")).find(is_prose).unwrap_or_default();
        line.split_inclusive(". ").next().unwrap_or_default().trim_end().to_owned()
    }

    /// The releases whose programs it runs, one in each run.
    pub fn releases(&self) -> anyhow::Result<Vec<Release>> {
        self.values("needs-release").first().map_or(Ok(Vec::new()), |range| releases::select(range))
    }

    fn limit(&self) -> anyhow::Result<Duration> {
        let seconds = self.values("limit-seconds").first().map_or(Ok(LIMIT_SECONDS), |s| s.trim().parse());
        Ok(Duration::from_secs(seconds.with_context(|| format!("{}: limit-seconds", self.name))?))
    }

    pub fn packages(&self, kind: Kind) -> Vec<&str> {
        let needed = [
            (true, packages::CLIENTS),
            (true, packages::TOOLS),
            (kind == Kind::Stock || self.has_directive("needs-stock-daemons"), packages::STOCK),
            (self.has_directive("needs-stock-mds"), packages::FILE_SYSTEM),
            (self.has_directive("needs-libvirt"), packages::LIBVIRT),
            (self.has_directive("needs-openstack"), packages::OPENSTACK),
            (self.has_directive("needs-tempest"), packages::TEMPEST),
            (self.has_directive("needs-octavia"), packages::OCTAVIA),
            (self.has_directive("needs-horizon"), packages::HORIZON),
            (self.has_directive("needs-browser"), packages::BROWSER),
            (self.has_directive("needs-iscsi"), packages::ISCSI),
            (self.has_directive("needs-s3-client"), packages::S3_CLIENT),
            (self.has_directive("needs-slow-disk"), packages::SLOW_DISK),
            (self.has_directive("needs-power-cuts"), packages::POWER_CUTS),
        ];

        let named = self.values("needs-debian").into_iter().flat_map(str::split_whitespace);
        needed.iter().filter(|n| n.0).flat_map(|n| n.1).copied().chain(named).collect()
    }

    /// Installs and builds what it needs, and answers the variables that lead there.
    fn prepare(
        &self,
        kind: Kind,
        release: Option<&Release>,
    ) -> anyhow::Result<Vec<(&'static str, OsString)>> {
        packages::ensure(&self.packages(kind))?;
        let profile = Profile::Dev.unless_chosen()?;

        // (The cloud is ours, also on a stock cluster.)
        let loligo = profile.loligo()?;
        let mut variables = vec![("LOLIGO", loligo.clone()), ("PYTHONPATH", util::root().join("tests"))];
        if self.has_directive("needs-client-lib") {
            variables.push(("CLIENT_LIB", client_lib::build(profile)?));
        }

        for (_, name, fetch) in FETCHED.iter().filter(|(directive, ..)| self.has_directive(directive)) {
            variables.push((name, fetch()?));
        }

        let examples = self.values("needs-example");
        if !examples.is_empty() {
            Profile::Dev.build(&examples.iter().filter_map(|e| e.split(' ').next()).collect::<Vec<_>>())?;
            variables.push(("EXAMPLES", Profile::Dev.dir().join("examples")));
        }

        if let Some(release) = release {
            variables.push(("RELEASED", build::released(&release.commit, Profile::Dev)?));
        }

        if self.has_directive("needs-package") && std::env::var_os("PROGRAM").is_none() {
            let library = client_lib::build(profile)?;
            variables.push(("PACKAGE", deploy::build_package(&loligo, &library, None)?));
        }

        if self.has_directive("needs-image") {
            variables.push(("IMAGE", image::build(&loligo)?));
        }

        let code = ("UNOPTIMIZED_CODE_MIB", profile.unoptimized_code_mib().to_string().into());
        Ok(variables.into_iter().map(|(name, path)| (name, path.into())).chain([code]).collect())
    }

    /// Runs it on a fresh cluster. Returns why it failed, if it did.
    fn run(&self, kind: Kind, short: bool, release: Option<&Release>) -> anyhow::Result<Option<String>> {
        let name = release.map_or(self.name.clone(), |release| format!("{}@{}", self.name, release.number));
        let variables = self.prepare(kind, release)?;

        // Sockets lie below this folder, so its path is short.
        let mut cluster = Cluster::fresh(kind, &format!("c/{}", name.replace('/', "-")), 3)?;
        let start = Instant::now();

        // In a folder of its own: fio and others drop files where they run.
        let dir = cluster.dir.join("w");
        fs::create_dir_all(&dir)?;

        let mut command = cluster.command("bash");
        command
            .arg(Script::path(&self.name))
            .current_dir(&dir)
            .envs(environment(short).into_iter().filter(|(name, _)| std::env::var_os(name).is_none()))
            .envs(variables)
            .env("TMPDIR", &dir)
            .env("RUN_DIR", cluster.dir.join("run"));

        // (Other jobs share the processors.)
        let limit = self.limit()? * if short || build::is_built() { 4 } else { 1 };
        let mut result = util::with_heartbeat("running", || cluster.logged(command, LOG, limit));
        let _ = fs::remove_dir_all(&dir);
        let dead = cluster.dead();
        if result.is_ok() && !dead.is_empty() {
            result = Err(anyhow::anyhow!("{} died meanwhile", dead.join(" ")));
        }

        let seconds = start.elapsed().as_secs_f64();
        let output = read_lossy(&cluster.dir.join(LOG));
        let Err(e) = result else {
            // Its steps with their times, for whoever wants to make it faster.
            output
                .lines()
                .filter(|l| build::is_built() && l.starts_with("-- "))
                .for_each(|l| println!("{l}"));
            println!("ok     {name:<16} {seconds:6.1} s");
            return Ok(None);
        };

        println!("FAILED {name:<16} {seconds:6.1} s\n{e:#}\n{}", cluster.log_tails(15));
        cluster.keep();
        Ok(Some(format!("{name}: {}", reason(&output))))
    }
}

/// A script's output, in its cluster's folder.
const LOG: &str = "script.log";

fn read_lossy(path: &Path) -> String {
    String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned()
}

/// The scripts that these arguments name: one by its name, or else all whose names start so. Without
/// arguments, all.
fn select(all: Vec<Script>, args: &[String]) -> anyhow::Result<Vec<Script>> {
    let exact: Vec<&String> = args.iter().filter(|w| all.iter().any(|s| s.name == **w)).collect();
    let names =
        |w: &String, s: &Script| if exact.contains(&w) { s.name == *w } else { s.name.starts_with(w) };
    for name in args {
        ensure!(all.iter().any(|s| names(name, s)), "no script named {name:?} in tests/clients");
    }

    Ok(all.into_iter().filter(|s| args.is_empty() || args.iter().any(|w| names(w, s))).collect())
}

/// Why a script failed, in one line, from what it wrote: the step that it was at, and its message. The
/// daemons' logs that follow in its output would push it out of a short report.
fn reason(output: &str) -> String {
    const CHARS_MAX: usize = 800;
    let lines = || output.lines();

    // An exception of Python ends with a line such as `AssertionError: ...`.
    let is_failure =
        |l: &str| l.starts_with("FAILED: ") || l.split(':').next().is_some_and(|w| w.ends_with("Error"));
    let Some(at) = lines().position(is_failure) else {
        return lines().last().unwrap_or_default().chars().take(CHARS_MAX).collect();
    };

    let step = lines().take(at).filter(|l| l.starts_with("-- ")).last().unwrap_or("-- (the beginning)");
    let before = lines().take(at).last().filter(|l| *l != step).unwrap_or_default();
    let rest = lines().skip(at).take(6).collect::<Vec<_>>().join(" | ");
    [step, before, &rest]
        .into_iter()
        .filter(|l| !l.is_empty())
        .collect::<Vec<_>>()
        .join(": ")
        .chars()
        .take(CHARS_MAX)
        .collect()
}

pub fn task(mut args: Vec<String>) -> anyhow::Result<()> {
    let kind = if util::take_flag(&mut args, "--stock") { Kind::Stock } else { Kind::Loligo };
    let short = util::take_flag(&mut args, "--ci");

    let only = util::take_value(&mut args, "--release")?.map(|name| releases::select(&name)).transpose()?;
    ensure!(args.iter().all(|arg| !arg.starts_with('-')), USAGE);

    for name in &mut args {
        if let Some((_, test)) = MOVED.iter().find(|(script, _)| script == name) {
            *name = test.to_string();
        }
    }

    let tests: Vec<String> = args.extract_if(.., |name| integration::has_test(name)).collect();
    if !tests.is_empty() {
        ensure!(kind == Kind::Loligo, "--stock runs only scripts, and {} is a test of pytest", tests[0]);
        integration::task(tests.iter().map(|name| integration::file_of(name)).collect())?;
        if args.is_empty() {
            return Ok(());
        }
    }

    let scripts = select(Script::all()?, &args)?;
    let mut failed = Vec::new();
    for script in &scripts {
        if kind == Kind::Stock && script.has_directive("loligo-only") {
            println!("-      {:<16} uses loligo itself", script.name);
            continue;
        }

        let mut runs: Vec<Option<Release>> = script.releases()?.into_iter().map(Some).collect();
        if runs.is_empty() {
            runs.push(None);
        }

        runs.retain(|run| {
            run.as_ref().zip(only.as_ref()).is_none_or(|(release, only)| only.contains(release))
        });
        ensure!(!runs.is_empty(), "{} does not run that release", script.name);
        for release in &runs {
            failed.extend(script.run(kind, short, release.as_ref())?);
        }
    }

    // The reasons come last, since a log is often cut to its end.
    ensure!(failed.is_empty(), "client scripts failed:\n{}", failed.join("\n"));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_is_told_in_one_line() {
        let output = "-- one\n-- two\nsh: no such file\nFAILED: 'a' is not 'b'\n==> log <==\nx\nFAILED: /n.sh (exit 1)\n";
        assert!(
            reason("-- one\nsame(a)\nAssertionError: b\nx\nFAILED: c").starts_with("-- one: same(a): Assert")
        );
        assert!(reason(output).starts_with("-- two: sh: no such file: FAILED: 'a' is not 'b' | ==> log"));
        assert_eq!(reason("-- one\nkilled"), "killed");
        assert_eq!(reason(""), "");
    }
}
