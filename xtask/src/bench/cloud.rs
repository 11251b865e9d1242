//! `cargo xtask bench --cloud`: our cloud and stock OpenStack in turn, measured by `tests/bench/cloud.py`.
//!
//! Both keep their disks in a fresh loligo cluster, so the figures compare the clouds alone. Stock is started
//! by a script from outside the repository. It takes `install`, `up CEPH_CONF DIR PORT` and `down DIR`, and
//! writes `DIR/openrc` and `DIR/run/*.pid`.

use super::verdict::{self, Bound, Check};
use crate::build::Profile;
use crate::cluster::{Cluster, Kind};
use crate::page::{machine, output_of};
use crate::{page, util};
use anyhow::{Context, ensure};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

const SCRIPT: &str = "tests/bench/cloud.py";
const USAGE: &str = "usage: cargo xtask bench --cloud [--stock-script FILE] [--loligo BINARY]";
const LIMIT: Duration = Duration::from_secs(900);
/// The cost of bcrypt that stock's script sets.
const OPTIONS: &str = "[identity]\npassword_hash_rounds = 4\n";

/// Names with their units, and values. Less is better.
type Figures = Vec<(String, f64)>;

/// A cloud in a folder. Dropping it ends the cloud.
pub struct Cloud {
    pub dir: PathBuf,
    program: PathBuf,
    pub up: Vec<String>,
    down: Vec<String>,
}

impl Cloud {
    /// Clears the folder `target/<name>`. `DIR` among the arguments stands for it.
    pub fn new(name: &str, program: &Path, up: &[&str], down: &[&str]) -> anyhow::Result<Cloud> {
        let dir = util::root().join("target").join(name);
        let expand = |arg: &&str| if *arg == "DIR" { dir.display().to_string() } else { (*arg).to_owned() };
        let up = up.iter().map(expand).collect();
        let down = down.iter().map(expand).collect();
        let cloud = Cloud { dir, program: program.to_owned(), up, down };
        if cloud.dir.exists() {
            // (The last run may have ended before there was a cloud.)
            let _ = cloud.run(&cloud.down);
            fs::remove_dir_all(&cloud.dir)?;
        }

        Ok(cloud)
    }

    pub fn run(&self, args: &[String]) -> anyhow::Result<()> {
        let mut command = Command::new(&self.program);
        command.args(args).env(crate::cluster::NO_STEWARD, "1");
        util::run_logged(command, &self.dir.with_extension("log"), LIMIT)
    }

    /// Starts it for the first time, while a client requests a token.
    fn start(&self) -> anyhow::Result<Figures> {
        let mut client = Command::new(SCRIPT).arg("wait").arg(self.dir.join("openrc")).spawn()?;
        let pid = client.id();
        let start = Instant::now();
        let token = std::thread::spawn(move || client.wait().map(|status| (status, start.elapsed())));
        let up = self.run(&self.up);
        let all = start.elapsed();

        if up.is_err() && !token.is_finished() {
            util::signal(&[pid], util::Signal::TERM);
        }

        up?;
        let (status, token) = token.join().ok().context("the client's thread panicked")??;
        ensure!(status.success(), "the cloud gave no token");
        Ok(vec![
            ("from the command to the first token, s".to_owned(), token.as_secs_f64()),
            ("from the command to its end, s".to_owned(), all.as_secs_f64()),
        ])
    }

    fn measure(&self) -> anyhow::Result<Figures> {
        self.figures("measure", &self.dir.join("run").to_string_lossy())
    }

    /// Work that no cloud can avoid. Only for ours.
    fn bounds(&self) -> anyhow::Result<Figures> {
        let own = self.dir.join("libvirt/run/libvirt-sock");
        let socket = if own.exists() { format!("?socket={}", own.display()) } else { String::new() };
        self.figures("bounds", &format!("qemu+unix:///system{socket}"))
    }

    fn figures(&self, kind: &str, argument: &str) -> anyhow::Result<Figures> {
        let mut command = Command::new(SCRIPT);
        command.arg(kind).arg(self.dir.join("openrc")).arg(argument);
        let output =
            util::stdout(&mut command).with_context(|| format!("logs are in {}", self.dir.display()))?;

        let figure = |line: &str| {
            let (name, value) = line.split_once('\t')?;
            Some((name.to_owned(), value.parse().ok()?))
        };
        output.lines().map(|l| figure(l).with_context(|| format!("{SCRIPT} printed {l:?}"))).collect()
    }
}

impl Drop for Cloud {
    fn drop(&mut self) {
        if let Err(e) = self.run(&self.down) {
            eprintln!("the cloud in {} could not be stopped: {e:#}", self.dir.display());
        }
    }
}

fn ours(loligo: &Path) -> anyhow::Result<Figures> {
    let port = util::free_ports(2)?.to_string();
    let up = ["up", "--dir", "DIR", "--cloud", "--port", &port];
    let cloud = Cloud::new("bench-cloud", loligo, &up, &["down", "--dir", "DIR"])?;
    let start = cloud.start()?;

    // The first start had the options that users get.
    cloud.run(&cloud.down)?;
    fs::write(cloud.dir.join("cloud/cloud.conf"), OPTIONS)?;
    cloud.run(&cloud.up)?;
    Ok([start, cloud.measure()?, cloud.bounds()?].concat())
}

fn stock(loligo: &Path, script: &Path) -> anyhow::Result<Figures> {
    util::run(&script.to_string_lossy(), &["install"])?;
    let cluster = Cluster::fresh_of(Kind::Loligo, loligo.to_owned(), "bench-zed-storage", 3)?;
    let conf = cluster.conf().display().to_string();
    let port = util::free_ports(12)?.to_string();
    let cloud = Cloud::new("bench-zed", script, &["up", &conf, "DIR", &port], &["down", "DIR"])?;
    Ok([cloud.start()?, cloud.measure()?].concat())
}

fn table(stock: &Figures, ours: &Figures) -> String {
    let mut text = "| figure | stock | loligo | times better |\n|---|---|---|---|\n".to_owned();
    for ((name, stock), (_, ours)) in stock.iter().zip(ours) {
        text += &format!("| {name} | {stock:.1} | {ours:.1} | {:.1} |\n", stock / ours);
    }

    text += "\n| work that no cloud can avoid | |\n|---|---|\n";
    for (name, value) in ours.iter().skip(stock.len()) {
        text += &format!("| {name} | {value:.1} |\n");
    }

    text
}

/// The beginnings of figures' names, and their aims in times better than stock.
const AIMS: [(&str, f64); 7] = [
    ("token issue", 10.0),
    ("server list", 10.0),
    ("volume create, until available", 10.0),
    ("volume create from an image", 10.0),
    // Work that no cloud can avoid takes most of these times.
    ("image upload, 1 MiB", 3.5),
    ("image upload, 128 MiB", 1.3),
    ("boot from volume", 3.5),
];
/// The aims of our cloud alone.
const LIMITS: [(&str, f64); 2] = [
    ("from the command to the first token, s", 10.0),
    ("memory of the cloud (PSS) after all this, MiB", 100.0),
];

fn checks(stock: &Figures, ours: &Figures) -> Vec<Check> {
    let find = |all: &Figures, name| all.iter().find(|(n, _)| n.starts_with(name)).map(|(_, value)| *value);

    let mut checks = Vec::new();
    for (name, limit) in LIMITS {
        checks.push(Check::new(name, find(ours, name), Bound::AtMost(limit)));
    }
    for (name, aim) in AIMS {
        let measured = find(stock, name).zip(find(ours, name)).map(|(stock, ours)| stock / ours);
        checks.push(Check::new(format!("{name}, times better"), measured, Bound::AtLeast(aim)));
    }
    checks
}

/// The task. Without stock's script it measures our cloud alone, and writes no page.
pub fn task(mut args: Vec<String>) -> anyhow::Result<()> {
    let script = util::take_path(&mut args, "--stock-script")?;
    let loligo = util::take_path(&mut args, "--loligo")?;
    ensure!(args.is_empty(), USAGE);

    let loligo = loligo.map_or_else(|| Profile::Dist.loligo(), Ok)?;
    let ours = ours(&loligo)?;
    for (name, value) in &ours {
        println!("loligo {value:9.2}  {name}");
    }

    let Some(script) = script else { return Ok(()) };
    // (This installs Nova, so it comes before the question for its version.)
    let stock = stock(&loligo, &script)?;
    let checks = checks(&stock, &ours);
    let text = format!(
        "Measured on {}. Stock: Debian's Nova {}.\n\n{}",
        machine(),
        output_of("dpkg-query", &["-W", "-f", "${source:Upstream-Version}", "nova-api"]),
        table(&stock, &ours) + &verdict::table(&checks)
    );

    println!("\n{text}");
    page::write("bench --cloud", &text)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A recorded run: name, stock, loligo.
    const RECORDED: [(&str, f64, f64); 9] = [
        ("from the command to the first token, s", 35.5, 3.1),
        ("token issue, ms", 22.4, 0.5),
        ("image upload, 1 MiB, ms", 137.8, 27.1),
        ("image upload, 128 MiB, ms", 1736.2, 965.2),
        ("volume create, until available, ms", 354.0, 11.1),
        ("volume create from an image, until available, ms", 653.1, 28.9),
        ("boot from volume, until ACTIVE, ms", 3025.0, 617.7),
        ("server list, 4 servers in detail, ms", 147.5, 0.6),
        ("memory of the cloud (PSS) after all this, MiB", 2317.5, 34.1),
    ];

    #[test]
    fn the_recorded_run_reaches_each_aim() {
        let stock: Figures = RECORDED.iter().map(|(name, stock, _)| (name.to_string(), *stock)).collect();
        let ours: Figures = RECORDED.iter().map(|(name, _, ours)| (name.to_string(), *ours)).collect();
        assert_eq!(verdict::missed(&checks(&stock, &ours)), [""; 0]);
    }
}
