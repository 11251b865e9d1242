//! `cargo xtask bench --s3`: our gateway on our cluster beside stock's radosgw on stock's, with three copies.

use super::runs::{Lines, run_script};
use super::verdict::{self, Bound, Check};
use crate::build::Profile;
use crate::cluster::{Cluster, Kind};
use crate::page::ROUNDS;
use crate::{packages, page, util};
use anyhow::ensure;
use std::path::PathBuf;
use std::time::Duration;

const USAGE: &str = "usage: cargo xtask bench --s3 [--rounds N]";
/// Each job, and its aim in times radosgw's rate.
const JOBS: [(&str, f64); 5] =
    [("put-4k", 5.0), ("get-4k", 5.0), ("put-64m", 1.0), ("get-64m", 1.0), ("list", 2.0)];
const LIMIT: Duration = Duration::from_secs(1800);

fn report(lines: &Lines) -> String {
    let mut text = String::from("| requests a second | radosgw | loligo |\n|---|---|---|\n");
    let mut checks = Vec::new();

    for (job, aim) in JOBS {
        let [stock, ours] = ["stock", "loligo"].map(|kind| lines.iops(&format!("{job}+{kind}")));
        text += &format!("| {job} | {stock:.1} | {ours:.1} |\n");
        checks.push(Check::new(format!("{job}, times radosgw's"), ours / stock, Bound::AtLeast(aim)));
    }

    for job in ["put-4k", "list"] {
        let [fewer, more] = ["100000", "1000000"].map(|objects| lines.iops(&format!("{job}+{objects}")));
        text += &format!("| {job} at 100,000 and at a million objects | | {fewer:.1}, {more:.1} |\n");
        let name = format!("{job}: cost at a million objects, times that at 100,000");
        checks.push(Check::new(name, fewer / more, Bound::AtMost(1.5)));
    }

    checks.push(Check::new("MiB during an upload of 5 GiB", lines.iops("memory"), Bound::AtMost(256.0)));
    format!("{text}\n{}", verdict::table(&checks))
}

/// Builds the program that makes the load.
pub fn load_program(profile: Profile) -> anyhow::Result<PathBuf> {
    let program = profile.dir().join("examples/s3_load");
    if !crate::build::is_built() || !program.exists() {
        let mut args = profile.cargo_args();
        args.extend(["-p", "loligo", "-p", "s3", "--example", "s3_load"]);
        util::run("cargo", &args)?;
    }
    Ok(program)
}

/// Installs MinIO and Garage from conda-forge, and answers the folder of their programs.
pub fn peers() -> anyhow::Result<PathBuf> {
    let prefix = util::root().join("target/tools/s3-peers");
    if !prefix.join("bin/garage").exists() {
        let prefix = prefix.to_string_lossy();
        util::run(
            "micromamba",
            &["create", "-qy", "-p", &prefix, "-c", "conda-forge", "minio-server", "garage"],
        )?;
    }
    Ok(prefix.join("bin"))
}

pub fn task(mut args: Vec<String>) -> anyhow::Result<()> {
    let rounds = util::take_number(&mut args, "--rounds")?.unwrap_or(ROUNDS);
    ensure!(args.is_empty() && rounds > 0, USAGE);
    packages::ensure(&[packages::CLIENTS, packages::STOCK, packages::RADOSGW].concat())?;

    let profile = Profile::Dist.unless_chosen()?;
    let loligo = profile.loligo()?;
    let load = load_program(profile)?;

    let stock = Cluster::fresh(Kind::Stock, "bench-stock", 3)?;
    let mut ours = Cluster::fresh_of(Kind::Loligo, loligo.clone(), "bench", 0)?;
    let paths = [loligo, load, stock.conf()].map(|path| path.display().to_string());

    let numbers = [rounds.to_string(), util::free_ports(2)?.to_string()];
    let printed = run_script(&mut ours, "s3.sh", &[&paths[..], &numbers].concat(), None, LIMIT)?;
    print!("{printed}");
    let lines = Lines::read(&printed)?;

    let text = page::conditions("", profile, &format!("--rounds {rounds}")) + &report(&lines);
    page::publish("bench --s3", &text, rounds)
}
