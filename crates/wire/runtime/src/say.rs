//! Output that may be cut off: `loligo up | head -1` ends the reader early, which is no error of ours and
//! must stop nothing half way.

use std::cell::Cell;
use std::io::{self, ErrorKind, IsTerminal, Write};
use std::time::{Duration, Instant};

/// Writes a line; a reader that is gone is no error.
pub fn line_to(out: &mut dyn Write, text: &str) -> io::Result<()> {
    match out.write_all(format!("{text}\n").as_bytes()).and_then(|()| out.flush()) {
        Err(e) if e.kind() == ErrorKind::BrokenPipe => Ok(()),
        other => other,
    }
}

/// Writes a line of output. Other errors than a gone reader (a full disk) are the caller's.
pub fn line(text: &str) -> io::Result<()> {
    line_to(&mut io::stdout().lock(), text)
}

/// Says on stderr what happens. That nobody can hear it changes nothing.
pub fn aside(text: &str) {
    let _ = line_to(&mut io::stderr().lock(), &crate::escaped::display(text));
}

/// Says what happens, on a terminal; quiet when piped.
pub struct Progress {
    terminal: bool,
    /// When it began.
    pub start: Instant,
}

impl Progress {
    /// From now on.
    pub fn start() -> Progress {
        Progress { terminal: io::stderr().is_terminal(), start: Instant::now() }
    }

    /// One step is done.
    pub fn step(&self, text: &str) {
        if self.terminal {
            aside(&format!("[{:5.2}s] {text}", self.start.elapsed().as_secs_f64()));
        }
    }
}

/// One line on a terminal that follows long work, and is cleared at its end.
pub struct Meter {
    what: String,
    total: u64,
    done: Cell<u64>,
    shown: Cell<Option<Instant>>,
}

impl Meter {
    const PERIOD: Duration = Duration::from_millis(200);

    /// For `total` steps.
    pub fn new(what: impl Into<String>, total: usize) -> Meter {
        let shown = Cell::new(io::stderr().is_terminal().then(Instant::now));
        Meter { what: what.into().escape_debug().to_string(), total: total as u64, done: Cell::new(0), shown }
    }

    /// One step is done.
    pub fn step(&self) {
        self.done.set(self.done.get() + 1);
        if self.shown.get().is_some_and(|shown| shown.elapsed() >= Meter::PERIOD) {
            self.shown.set(Some(Instant::now()));
            let _ = write!(
                io::stderr(),
                "\r\x1b[K{}: {} %",
                self.what,
                self.done.get() * 100 / self.total.max(1)
            );
        }
    }
}

impl Drop for Meter {
    fn drop(&mut self) {
        if self.shown.get().is_some() {
            let _ = write!(io::stderr(), "\r\x1b[K");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Failing(ErrorKind);

    impl Write for Failing {
        fn write(&mut self, _: &[u8]) -> io::Result<usize> {
            Err(self.0.into())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn only_a_reader_that_is_gone_is_no_error() {
        assert!(line_to(&mut Failing(ErrorKind::BrokenPipe), "x").is_ok());
        assert!(line_to(&mut Failing(ErrorKind::StorageFull), "x").is_err());
    }
}
