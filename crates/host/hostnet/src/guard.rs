//! [`Guard`]: keeps an `nft` process alive that owns the guard's tables (`hostnet_core::guard`).
//!
//! The process ends when its input does, so it never outlives ours.

use std::io::{self, BufRead, BufReader, PipeReader, PipeWriter, Write};
use std::process::{Command, Stdio};
use std::sync::{Arc, Weak};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// The least time between two starts of the process.
const RESTART: Duration = Duration::from_millis(500);

/// The guard's tables are in force as long as this value lives.
#[derive(Debug)]
pub struct Guard {
    running: Option<(Arc<PipeWriter>, JoinHandle<()>)>,
}

impl Guard {
    /// Loads one line of text, and again whenever the process dies.
    pub fn start(text: String) -> io::Result<Guard> {
        let (reader, writer) = io::pipe()?;
        let writer = Arc::new(writer);
        let weak = Arc::downgrade(&writer);
        let thread = thread::Builder::new().name("guard".to_owned());
        let thread = thread.spawn(move || supervise(&text, &reader, &weak))?;
        Ok(Guard { running: Some((writer, thread)) })
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        if let Some((writer, thread)) = self.running.take() {
            drop(writer);
            let _ = thread.join();
        }
    }
}

/// Runs the process to its end, and gives its exit status in words.
fn run(text: &str, reader: &PipeReader, writer: &Weak<PipeWriter>) -> io::Result<String> {
    let mut nft = Command::new("nft");
    // It would keep a history of its lines in the home folder.
    nft.arg("-i").env("HOME", "/nonexistent");

    let mut nft = nft.stdin(reader.try_clone()?).stdout(Stdio::null()).stderr(Stdio::piped()).spawn()?;
    if let Some(writer) = writer.upgrade() {
        writeln!(&*writer, "{text}")?;
    }

    for line in
        nft.stderr.take().map(BufReader::new).into_iter().flat_map(BufRead::lines).map_while(Result::ok)
    {
        tracing::warn!("guests stay open while flushed filters are loaded again: nft: {line}");
    }

    Ok(nft.wait()?.to_string())
}

fn supervise(text: &str, reader: &PipeReader, writer: &Weak<PipeWriter>) {
    let mut logged = String::new();
    loop {
        let started = Instant::now();
        let end = run(text, reader, writer).unwrap_or_else(|e| e.to_string());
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
