//! `cargo xtask fuzz`: the fuzz targets of `fuzz/`, each in a process of its own so that an abort is a
//! finding as well.
//!
//! `--short` is the quick form: a fixed seed, and only the least count of inputs. The long form is
//! `cargo xtask fuzz all 600`; without a seed it takes one from the clock and prints it.

use crate::build::Profile;
use crate::util;
use anyhow::{Context, ensure};
use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::Mutex;
use std::time::{Duration, SystemTime};

const USAGE: &str = "usage: cargo xtask fuzz [TARGET|all] [SECONDS] [--seed N] [--jobs N] | TARGET --replay FILE | --short | --list";

/// Runs one target; answers what it printed and whether all was well.
fn run_one(
    binary: &Path,
    target: &str,
    seconds: u64,
    seed: u64,
    dir: &Path,
) -> anyhow::Result<(String, bool)> {
    let log = dir.join(format!("{target}.log"));
    let file = fs::File::create(&log)?;
    let mut command = Command::new(binary);
    command.args(["run", target, &seconds.to_string(), &seed.to_string()]).arg(dir);
    command.stdout(file.try_clone()?).stderr(file);

    // A target runs all its samples, which is slow on a busy machine. It ends an endless input itself.
    let result = util::run_limited(&mut command, Duration::from_secs(seconds * 2 + 900));
    let mut output = fs::read_to_string(&log).unwrap_or_default();
    let current_input = dir.join(format!("{target}.current"));
    if let Err(e) = &result
        && current_input.exists()
        && !output.contains("FOUND")
    {
        output += &format!(
            "FOUND in {target}: {e:#}\nreplay: cargo xtask fuzz {target} --replay {}\n",
            current_input.display()
        );
    }

    Ok((output, result.is_ok()))
}

pub fn task(mut args: Vec<String>) -> anyhow::Result<()> {
    let short = util::take_flag(&mut args, "--short");
    let list = util::take_flag(&mut args, "--list");
    let seed = util::take_number(&mut args, "--seed")?;
    let jobs: usize = util::take_number(&mut args, "--jobs")?.unwrap_or(2);
    let replay = util::take_value(&mut args, "--replay")?;
    ensure!(args.len() <= 2 && args.iter().all(|arg| !arg.starts_with('-')), USAGE);
    Profile::Dev.build(&["fuzz"])?;

    let binary = Profile::Dev.dir().join("fuzz");
    let listed = util::stdout(Command::new(&binary).arg("list"))?;
    let all: Vec<String> = listed.lines().map(str::to_owned).collect();
    ensure!(!all.is_empty(), "the fuzz runner lists no targets");
    if list {
        all.iter().for_each(|t| println!("{t}"));
        return Ok(());
    }

    let wanted = args.first().map_or("all", String::as_str);
    let targets: Vec<String> = all.iter().filter(|t| wanted == "all" || *t == wanted).cloned().collect();
    ensure!(!targets.is_empty(), "no target named {wanted:?}; there are: {}", all.join(" "));
    if let Some(file) = replay {
        return util::run(&binary.to_string_lossy(), &["replay", wanted, &file]);
    }

    let seconds = match args.get(1) {
        Some(s) => s.parse().context(USAGE)?,
        None if short => 0,
        None => 10,
    };

    let clock = || SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).map_or(1, |d| d.as_secs());
    let seed = seed.unwrap_or_else(|| if short { 1 } else { clock() });
    println!("{} targets, {seconds} s each, --seed {seed}", targets.len());
    let dir = util::root().join("target/fuzz");
    fs::create_dir_all(&dir)?;

    let queue = Mutex::new(targets.iter());
    let next_target = || queue.lock().ok()?.next();
    let fails = |target: &&String| {
        let (output, good) = run_one(&binary, target, seconds, seed, &dir)
            .unwrap_or_else(|e| (format!("{target}: {e:#}\n"), false));
        print!("{output}");
        !good
    };

    let worker = || std::iter::from_fn(next_target).filter(fails).cloned().collect::<Vec<String>>();
    let failed: Vec<String> = std::thread::scope(|scope| {
        let workers: Vec<_> = (0..jobs.max(1)).map(|_| scope.spawn(worker)).collect();
        workers.into_iter().flat_map(|worker| worker.join().expect("a worker panicked")).collect()
    });
    ensure!(failed.is_empty(), "{} of {} targets failed: {}", failed.len(), targets.len(), failed.join(" "));
    Ok(())
}
