//! [`Progress`]: one line on a terminal that follows long work.

use std::cell::Cell;
use std::io::{IsTerminal, Write, stderr};
use std::time::{Duration, Instant};

const PERIOD: Duration = Duration::from_millis(200);

/// Bytes in a binary unit.
pub fn size(bytes: u64) -> String {
    let unit = (bytes.max(1).ilog2() / 10).min(4) as usize;
    let value = bytes as f64 / (1u64 << (10 * unit)) as f64;
    format!("{value:.*} {}", usize::from(unit > 0), ["B", "KiB", "MiB", "GiB", "TiB"][unit])
}

/// It prints nothing unless stderr is a terminal, and clears its line at the end.
pub struct Progress {
    what: String,
    total: u64,
    done: Cell<u64>,
    shown: Cell<Option<Instant>>,
}

impl Progress {
    /// For `total` steps.
    pub fn new(what: impl Into<String>, total: usize) -> Progress {
        let shown = Cell::new(stderr().is_terminal().then(Instant::now));
        Progress {
            what: what.into().escape_debug().to_string(),
            total: total as u64,
            done: Cell::new(0),
            shown,
        }
    }

    /// One step is done.
    pub fn step(&self) {
        self.done.set(self.done.get() + 1);
        if self.shown.get().is_some_and(|shown| shown.elapsed() >= PERIOD) {
            self.shown.set(Some(Instant::now()));
            let _ =
                write!(stderr(), "\r\x1b[K{}: {} %", self.what, self.done.get() * 100 / self.total.max(1));
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if self.shown.get().is_some() {
            let _ = write!(stderr(), "\r\x1b[K");
        }
    }
}
