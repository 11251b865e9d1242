//! [`Guard`]: keeps an `nft` process alive that owns the guard's tables (`hostnet_core::guard`).
//!
//! The process ends when its input does. A shell, the *keeper*, holds that open. With a saved copy of the
//! filters both outlive our process, until another guard is in force or the host has no guests' devices.

use crate::program::{self, Failure};
use std::io::{self, BufRead, BufReader, PipeReader, PipeWriter, Write};
use std::os::unix::process::CommandExt;
use std::path::{self, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Weak};
use std::thread;
use std::time::{Duration, Instant};

const KEEPER: &str = include_str!("keeper.sh");
/// The least time between two starts of the process.
const RESTART: Duration = Duration::from_millis(500);
/// A keeper looks once a second whether it is still needed.
const END_TIMEOUT: Duration = Duration::from_secs(10);
const END_POLL: Duration = Duration::from_millis(50);

/// What a guard protects.
#[derive(Debug)]
pub struct GuardSpec {
    /// The name of its tables.
    pub table: String,
    /// They, on one line.
    pub text: String,
    /// The name of the filters' table, and the alias of their devices.
    pub tag: String,
    /// The copy of the filters.
    pub saved: Option<PathBuf>,
}

/// The guard's tables are in force at least as long as this value lives.
#[derive(Debug)]
pub struct Guard {
    /// The keeper reads its end.
    _lifeline: Arc<PipeWriter>,
}

impl Guard {
    /// Loads the tables, and again whenever the process dies.
    pub fn start(mut spec: GuardSpec) -> io::Result<Guard> {
        spec.saved = spec.saved.map(path::absolute).transpose()?;
        let (reader, writer) = io::pipe()?;
        let writer = Arc::new(writer);
        let weak = Arc::downgrade(&writer);

        thread::Builder::new().name("guard".to_owned()).spawn(move || supervise(&spec, &reader, &weak))?;
        Ok(Guard { _lifeline: writer })
    }
}

/// Waits for the end of the guards whose devices have been removed.
///
/// # Errors
/// If `nft` cannot list the tables.
pub fn await_guards_end(tag: &str) -> Result<(), Failure> {
    let began = Instant::now();
    let name = format!(" {tag}-guard");
    while program::run("nft", &["list", "tables"], "", false)?.contains(&name) {
        if began.elapsed() > END_TIMEOUT {
            tracing::warn!("the guard of the guests' filters still runs");
            break;
        }
        thread::sleep(END_POLL);
    }

    Ok(())
}

/// A command that no signal to our process group ends, and that keeps none of our folders busy.
fn detached(program: &str) -> Command {
    let mut command = Command::new(program);
    command.process_group(0).current_dir("/");
    command
}

fn start_keeper(spec: &GuardSpec, lifeline: &PipeReader, input_of_nft: PipeWriter) -> io::Result<Child> {
    let mut keeper = detached("sh");
    keeper.args(["-c", KEEPER, "loligo-guard", &spec.table, &spec.tag]);
    keeper.arg(spec.saved.clone().unwrap_or_default());
    keeper.stdin(lifeline.try_clone()?).stdout(input_of_nft).stderr(Stdio::null()).spawn()
}

/// Runs the process to its end, and gives its exit status in words.
fn run(spec: &GuardSpec, lifeline: &PipeReader) -> io::Result<String> {
    let (reader, mut writer) = io::pipe()?;
    // It would keep a history of its lines in the home folder.
    let mut nft = detached("nft")
        .arg("-i")
        .env("HOME", "/nonexistent")
        .stdin(reader)
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()?;

    // Without a keeper, `nft` ends at once.
    let keeper = writeln!(writer, "{}", spec.text).and_then(move |()| start_keeper(spec, lifeline, writer));

    for line in
        nft.stderr.take().map(BufReader::new).into_iter().flat_map(BufRead::lines).map_while(Result::ok)
    {
        tracing::warn!("guests stay open while flushed filters are loaded again: nft: {line}");
    }
    let status = nft.wait()?;

    let mut keeper = keeper?;
    keeper.kill()?;
    keeper.wait()?;
    Ok(status.to_string())
}

fn supervise(spec: &GuardSpec, lifeline: &PipeReader, writer: &Weak<PipeWriter>) {
    let mut logged = String::new();
    loop {
        let started = Instant::now();
        let end = run(spec, lifeline).unwrap_or_else(|e| e.to_string());
        if writer.strong_count() == 0 {
            return;
        }

        if end != logged || started.elapsed() > RESTART {
            tracing::warn!("the guard of the guests' filters has ended, and starts again: nft: {end}");
        }
        logged = end;
        thread::sleep(RESTART.saturating_sub(started.elapsed()));
    }
}
