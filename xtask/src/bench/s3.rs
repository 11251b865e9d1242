//! `cargo xtask bench --s3`: our gateway on our cluster beside stock's radosgw on stock's, with three copies.

use super::floors;
use super::runs::{Lines, run_script};
use super::verdict::{self, Bound, Check};
use crate::build::Profile;
use crate::cluster::{Cluster, Kind};
use crate::page::{ROUNDS, machine, write_page};
use crate::{packages, util};
use anyhow::{Context, ensure};
use std::time::Duration;

const USAGE: &str = "usage: cargo xtask bench --s3 [--rounds N]";
const JOBS: [&str; 5] = ["put-4k", "get-4k", "put-64m", "get-64m", "list"];
const LIMIT: Duration = Duration::from_secs(1800);

fn report(lines: &Lines) -> (String, Vec<Check>) {
    let (mut text, mut checks) =
        (String::from("| requests a second | radosgw | loligo |\n|---|---|---|\n"), Vec::new());
    let mut check = |name: String, measured, floor: &str, aim| {
        checks.push(Check {
            name,
            measured: Some(measured),
            floor: Some(floors::of(&format!("s3: {floor}"))),
            aim,
        });
    };
    for job in JOBS {
        let [stock, ours] = ["stock", "loligo"].map(|kind| lines.iops(&format!("{job}+{kind}")));
        text += &format!("| {job} | {stock:.1} | {ours:.1} |\n");
        check(
            format!("{job}, times radosgw's"),
            ours / stock,
            job,
            job.ends_with("4k").then_some(Bound::AtLeast(5.0)),
        );
    }
    for job in ["put-4k", "list"] {
        let [fewer, more] = ["100000", "1000000"].map(|objects| lines.iops(&format!("{job}+{objects}")));
        text += &format!("| {job} at 100,000 and at a million objects | | {fewer:.1}, {more:.1} |\n");
        check(
            format!("{job}: cost at a million objects, times that at 100,000"),
            fewer / more,
            "cost at a million objects",
            None,
        );
    }
    let memory = "MiB during an upload of 5 GiB";
    check(memory.to_owned(), lines.iops("memory"), memory, None);
    (format!("{text}\n{}", verdict::table(&checks)), checks)
}

/// The task.
pub fn task(mut args: Vec<String>) -> anyhow::Result<()> {
    let rounds: usize =
        util::take_value(&mut args, "--rounds")?.map_or(Ok(ROUNDS), |n| n.parse()).context(USAGE)?;
    ensure!(args.is_empty() && rounds > 0, USAGE);
    packages::ensure(&[packages::CLIENTS, packages::STOCK, packages::RADOSGW].concat())?;
    let profile = Profile::Dist.unless_chosen()?;
    let loligo = profile.loligo()?;
    if !crate::build::is_built() || !profile.dir().join("examples/s3_load").exists() {
        util::run(
            "cargo",
            &[
                "build",
                "--locked",
                "--profile",
                profile.name(),
                "-p",
                "loligo",
                "-p",
                "s3",
                "--example",
                "s3_load",
            ],
        )?;
    }
    let stock = Cluster::fresh(Kind::Stock, "bench-stock", 3)?;
    let mut ours = Cluster::fresh_of(Kind::Loligo, loligo.clone(), "bench", 0)?;
    let paths =
        [loligo, profile.dir().join("examples/s3_load"), stock.conf()].map(|path| path.display().to_string());
    let numbers = [rounds.to_string(), util::free_ports(2)?.to_string()];
    let words: Vec<&str> = paths.iter().chain(&numbers).map(String::as_str).collect();
    let (printed, mut lines) = (run_script(&mut ours, "s3.sh", &words, None, LIMIT)?, Lines::default());
    print!("{printed}");
    lines.add(&printed)?;
    let (tables, checks) = report(&lines);
    let text = format!(
        "Measured on {}. loligo's `{}` build, `--rounds {rounds}`.\n\n{tables}",
        machine(),
        profile.name()
    );
    println!("\n{text}");
    write_page("bench --s3", &text, rounds)?;
    verdict::ensure_floors(&checks)
}
