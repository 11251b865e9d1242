//! How long work is shown.

use runtime::say::Meter;
use std::cell::Cell;

thread_local! {
    static IS_LINE_TAKEN: Cell<bool> = const { Cell::new(false) };
}

/// A [`Meter`] that may run beside others. One of them has the terminal's line until it ends.
pub struct Progress {
    meter: Meter,
    has_line: Cell<bool>,
    unshown_steps: Cell<usize>,
}

impl Progress {
    /// For `total` steps.
    pub fn new(what: impl Into<String>, total: usize) -> Progress {
        Progress { meter: Meter::new(what, total), has_line: Cell::new(false), unshown_steps: Cell::new(0) }
    }

    /// One step is done.
    pub fn step(&self) {
        self.unshown_steps.set(self.unshown_steps.get() + 1);
        if self.has_line.get() || !IS_LINE_TAKEN.replace(true) {
            self.has_line.set(true);
            (0..self.unshown_steps.take()).for_each(|_| self.meter.step());
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if self.has_line.get() {
            IS_LINE_TAKEN.set(false);
        }
    }
}

/// Bytes in a binary unit.
pub fn size(bytes: u64) -> String {
    let unit = (bytes.max(1).ilog2() / 10).min(4) as usize;
    let value = bytes as f64 / (1u64 << (10 * unit)) as f64;
    format!("{value:.*} {}", usize::from(unit > 0), ["B", "KiB", "MiB", "GiB", "TiB"][unit])
}
