//! Running a load, and the median of its runs.

use crate::cluster::Cluster;
use crate::util;
use std::fs;
use std::path::Path;
use std::time::Duration;

/// Runs a script of `tests/bench` on a cluster, and answers what it printed.
pub fn run_script(
    cluster: &mut Cluster,
    script: &str,
    args: &[&str],
    client_lib: Option<&Path>,
    limit: Duration,
) -> anyhow::Result<String> {
    let (out, err) = (cluster.dir.join("load.out"), cluster.dir.join("load.err"));
    let mut load = cluster.command("bash");
    load.arg(util::root().join("tests/bench").join(script)).args(args).current_dir(&cluster.dir);
    load.env("CLIENT_LIB", client_lib.unwrap_or(Path::new("")));
    load.stdout(fs::File::create(&out)?).stderr(fs::File::create(&err)?);
    if let Err(e) = util::run_limited(&mut load, limit) {
        cluster.keep();
        let (name, said) = (cluster.kind.name(), util::tail(&err, 10));
        anyhow::bail!("{script} on {name}: {e:#}\n{said}{}", cluster.log_tails(15));
    }
    Ok(fs::read_to_string(&out)?)
}

pub fn median(mut v: Vec<f64>) -> f64 {
    v.sort_by(f64::total_cmp);
    match v.len() {
        0 => 0.0,
        n if n % 2 == 1 => v[n / 2],
        n => f64::midpoint(v[n / 2 - 1], v[n / 2]),
    }
}
