//! Running a load, and the median of its runs.

use crate::cluster::Cluster;
use crate::util::{self, median};
use anyhow::{Context, ensure};
use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::path::Path;
use std::time::Duration;

/// Runs a script of `tests/bench` on a cluster, and answers what it printed.
pub fn run_script(
    cluster: &mut Cluster,
    script: &str,
    args: &[impl AsRef<OsStr>],
    client_lib: Option<&Path>,
    limit: Duration,
) -> anyhow::Result<String> {
    let mut load = cluster.command(if script.ends_with(".py") { "/usr/bin/python3" } else { "bash" });
    load.arg(util::root().join("tests/bench").join(script)).args(args).current_dir(&cluster.dir);
    load.env("CLIENT_LIB", client_lib.unwrap_or(Path::new("")));

    cluster.output(load, limit).map_err(|e| {
        cluster.keep();
        anyhow::anyhow!("{script} on {}: {e:#}{}", cluster.kind.name(), cluster.log_tails(15))
    })
}

/// The runs of jobs, of all rounds. Each is a line of a script: a name and numbers.
#[derive(Debug, Default)]
pub struct Lines(pub Vec<(String, Vec<f64>)>);

impl Lines {
    pub fn read(text: &str) -> anyhow::Result<Lines> {
        let mut lines = Lines::default();
        lines.add(text)?;
        Ok(lines)
    }

    /// Reads lines that must each have so many numbers.
    pub fn parse(text: &str, columns: usize) -> anyhow::Result<Lines> {
        let lines = Lines::read(text)?;
        ensure!(lines.0.iter().all(|row| row.1.len() == columns), "the load printed {text:?}");
        Ok(lines)
    }

    pub fn add(&mut self, text: &str) -> anyhow::Result<()> {
        for line in text.lines() {
            let mut fields = line.split(' ');
            let name = fields.next().unwrap_or_default().to_owned();
            let numbers: Result<_, _> = fields.map(str::parse).collect();
            self.0.push((name, numbers.with_context(|| format!("the load printed {line:?}"))?));
        }

        Ok(())
    }

    /// Each name once, in the order of its first run.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        let mut seen = BTreeSet::new();
        self.0.iter().map(|row| row.0.as_str()).filter(move |name| seen.insert(*name))
    }

    /// One number of each run of a job.
    pub fn column(&self, name: &str, column: usize) -> Vec<f64> {
        self.0.iter().filter(|row| row.0 == name).filter_map(|row| row.1.get(column).copied()).collect()
    }

    /// That number of each run, divided by that of its neighbour in `other`.
    pub fn ratios(&self, other: &Lines, name: &str, column: usize) -> Vec<f64> {
        let pairs = self.column(name, column).into_iter().zip(other.column(name, column));
        pairs.map(|(own, other)| own / other).collect()
    }

    /// The medians of a name's numbers. What is absent is 0.
    pub fn of<const N: usize>(&self, name: &str) -> [f64; N] {
        std::array::from_fn(|column| median(self.column(name, column)))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn iops(&self, job: &str) -> f64 {
        self.of::<1>(job)[0]
    }
}
