//! Running a load, and the median of its runs.

use crate::cluster::Cluster;
use crate::util;
use anyhow::Context;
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

/// A script's lines, of all rounds: a name and numbers.
#[derive(Default)]
pub struct Lines(Vec<(String, Vec<f64>)>);

impl Lines {
    pub fn add(&mut self, text: &str) -> anyhow::Result<()> {
        for line in text.lines() {
            let mut words = line.split(' ');
            let name = words.next().unwrap_or_default().to_owned();
            let numbers: Result<_, _> = words.map(str::parse).collect();
            self.0.push((name, numbers.with_context(|| format!("the load printed {line:?}"))?));
        }

        Ok(())
    }

    /// The medians of a name's numbers. What is absent is 0.
    pub fn of<const N: usize>(&self, name: &str) -> [f64; N] {
        let rows = || self.0.iter().filter(|row| row.0 == name);
        std::array::from_fn(|i| median(rows().filter_map(|row| row.1.get(i).copied()).collect()))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn iops(&self, job: &str) -> f64 {
        self.of::<1>(job)[0]
    }
}

pub fn median(mut v: Vec<f64>) -> f64 {
    v.sort_by(f64::total_cmp);
    match v.len() {
        0 => 0.0,
        n if n % 2 == 1 => v[n / 2],
        n => f64::midpoint(v[n / 2 - 1], v[n / 2]),
    }
}
