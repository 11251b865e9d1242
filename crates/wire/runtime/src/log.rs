//! Logging: `tracing` to the log file, to stderr, or both, with levels that follow `debug_*`.
//!
//! Level n of a subsystem: 0 warnings, 1 to 4 info, 5 to 14 debug, from 15 trace. Without a setting it is
//! info. `LOLIGO_LOG` (directives of `tracing-subscriber`) wins over all. The file is reopened on
//! [`Log::reopen`] (SIGHUP, logrotate).
//!
//! A daemon has one log ([`Log::start`]). Each client in a program has its own, for the thread that it runs
//! on ([`Log::on_this_thread`]): the program's other threads are not ours.

use crate::config::Config;
use crate::shared::SharedConfig;
use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use tracing::dispatcher::{self, DefaultGuard};
use tracing::subscriber::NoSubscriber;
use tracing::{Level, Metadata, Subscriber};
use tracing_subscriber::filter::{EnvFilter, LevelFilter};
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::reload;
use tracing_subscriber::util::SubscriberInitExt;

/// Stock subsystem to our crates.
const SUBSYSTEMS: &[(&str, &[&str])] = &[
    ("ms", &["net", "msgr", "messages"]),
    ("auth", &["cephx"]),
    ("mon", &["mon", "mon_core"]),
    ("paxos", &["quorum"]),
    ("osd", &["osd", "osd_core", "osd_ops", "pg"]),
    ("objclass", &["cls"]),
    ("journal", &["disk"]),
    ("filestore", &["store_core"]),
    ("bluestore", &["store_core", "disk"]),
    ("asok", &["runtime::asok"]),
    ("monc", &["monc"]),
    ("rados", &["rados"]),
    ("objecter", &["objecter"]),
    ("rbd", &["rbd"]),
];

/// True for an option that says what is logged, and where to ([`Log::configure`]).
pub fn is_of_log(name: &str) -> bool {
    matches!(name, "log_file" | "log_to_file" | "log_to_stderr" | "err_to_stderr")
        || name.strip_prefix("debug_").is_some_and(|n| SUBSYSTEMS.iter().any(|(s, _)| *s == n))
}

fn level(n: u8) -> &'static str {
    match n {
        0 => "warn",
        1..=4 => "info",
        5..=14 => "debug",
        _ => "trace",
    }
}

/// The file to log to.
fn file(config: &Config) -> Option<PathBuf> {
    let path = config.str("log_file");
    (config.bool("log_to_file") && !path.is_empty()).then(|| PathBuf::from(path))
}

fn filter(config: &Config) -> EnvFilter {
    if let Ok(s) = std::env::var("LOLIGO_LOG") {
        return EnvFilter::new(s);
    }
    if file(config).is_none() && !config.bool("log_to_stderr") {
        // What nobody reads costs nothing.
        let limit = if config.bool("err_to_stderr") { LevelFilter::ERROR } else { LevelFilter::OFF };
        return EnvFilter::default().add_directive(limit.into());
    }

    // (A client's messages are many.)
    let mut directives = vec!["info".to_owned(), "messages=warn".to_owned()];
    for (subsystem, crates) in SUBSYSTEMS {
        if config.get(&format!("debug_{subsystem}")).is_some() {
            let l = level(config.debug_level(subsystem, 1));
            directives.extend(crates.iter().map(|c| format!("{c}={l}")));
        }
    }

    EnvFilter::new(directives.join(","))
}

struct Stamp;

impl FormatTime for Stamp {
    fn format_time(&self, w: &mut Writer<'_>) -> std::fmt::Result {
        write!(w, "{}", crate::system::System::now())
    }
}

#[derive(Debug, Default)]
struct Sinks {
    path: Option<PathBuf>,
    file: Option<File>,
    stderr: bool,
    /// Errors go there in any case. (Those of a daemon are told when it ends.)
    errors: bool,
    /// The program is not ours: its stderr is no place for a whole log.
    is_guest: bool,
    /// Somebody has set a level.
    has_levels: bool,
}

impl Sinks {
    /// What matters less does not go to stderr: tools have their own words there.
    fn stderr_limit(&self) -> Level {
        if self.is_guest && !self.has_levels { Level::WARN } else { Level::TRACE }
    }
}

/// Where lines go.
#[derive(Clone, Debug, Default)]
struct Output(Arc<Mutex<Sinks>>);

impl Output {
    fn sinks(&self) -> std::sync::MutexGuard<'_, Sinks> {
        self.0.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }
}

/// One line on its way.
struct Line {
    output: Output,
    level: Level,
}

impl Write for Line {
    fn write(&mut self, buf: &[u8]) -> io::Result<usize> {
        let mut s = self.output.sinks();
        if (s.stderr && self.level <= s.stderr_limit()) || (s.errors && self.level == Level::ERROR) {
            // A log that cannot be written must not stop the process.
            let _ = io::stderr().write_all(buf);
        }

        if let Some(f) = &mut s.file {
            let _ = f.write_all(buf);
        }

        Ok(buf.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl<'a> MakeWriter<'a> for Output {
    type Writer = Line;

    fn make_writer(&'a self) -> Line {
        Line { output: self.clone(), level: Level::INFO }
    }

    fn make_writer_for(&'a self, meta: &Metadata<'_>) -> Line {
        Line { output: self.clone(), level: *meta.level() }
    }
}

fn open(path: &Path) -> io::Result<File> {
    if let Some(dir) = path.parent() {
        std::fs::create_dir_all(dir)?;
    }
    OpenOptions::new().create(true).append(true).open(path)
}

/// The log of a thread, until this goes.
pub struct Logging {
    pub log: Log,
    _thread_guard: DefaultGuard,
}

/// A handle on the process's log.
#[derive(Clone)]
pub struct Log {
    output: Output,
    filter: reload::Handle<EnvFilter, tracing_subscriber::Registry>,
}

impl Log {
    /// Takes over what the monitors' configuration says, and what it says of the log.
    pub fn follow(&self, config: &SharedConfig, central: &BTreeMap<String, String>) {
        let changed = config.borrow_mut().set_mon_values(central);
        if config.borrow().identity().kind != "client" {
            crate::no_effect::warn(&config.borrow(), changed.iter().map(String::as_str));
        }

        if changed.iter().any(|n| is_of_log(n)) {
            self.configure(&config.borrow());
        }
    }

    /// Installs the process's logger as configured. A file that cannot be opened is reported, and stderr used
    /// in its place.
    pub fn start(config: &Config) -> Log {
        let (log, to) = Log::make(config, false);
        // A second start in one process (tests) keeps the first logger.
        let _ = to.try_init();
        log
    }

    /// A log for this thread alone, in a program that is not ours. `None` when the program has a log: ours is
    /// in it then. A file that cannot be opened is reported once.
    pub fn on_this_thread(config: &Config) -> Option<Logging> {
        let has_none = dispatcher::get_default(|d| d.is::<NoSubscriber>());
        has_none.then(|| Log::of_guest(config))
    }

    fn of_guest(config: &Config) -> Logging {
        let (log, to) = Log::make(config, true);
        Logging { log, _thread_guard: dispatcher::set_default(&to.into()) }
    }

    fn make(config: &Config, is_guest: bool) -> (Log, impl Subscriber + Send + Sync + 'static) {
        let output = Output::default();
        output.sinks().is_guest = is_guest;

        let (layer, handle) = reload::Layer::new(filter(config));
        let fmt =
            tracing_subscriber::fmt::layer().with_writer(output.clone()).with_ansi(false).with_timer(Stamp);
        let log = Log { output, filter: handle };
        log.configure(config);
        (log, tracing_subscriber::registry().with(layer).with(fmt))
    }

    /// Follows a changed configuration.
    pub fn configure(&self, config: &Config) {
        let _ = self.filter.reload(filter(config));
        let path = file(config);
        let mut s = self.output.sinks();
        (s.stderr, s.errors) = (config.bool("log_to_stderr"), s.is_guest && config.bool("err_to_stderr"));
        s.has_levels = SUBSYSTEMS.iter().any(|(name, _)| config.get(&format!("debug_{name}")).is_some());

        if s.path != path || (s.file.is_none() && !s.is_guest) {
            s.path = path;
            drop(s);
            self.reopen();
        }
    }

    /// Opens the file anew, under its name.
    pub fn reopen(&self) {
        let mut s = self.output.sinks();
        s.file = None;
        if let Some(p) = s.path.clone() {
            match open(&p) {
                Ok(f) => s.file = Some(f),
                Err(e) => {
                    s.stderr |= !s.is_guest;
                    let instead = if s.is_guest { "" } else { "; logging to stderr" };
                    let _ = writeln!(io::stderr(), "cannot open log file {}: {e}{instead}", p.display());
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Identity, Source};

    #[test]
    fn a_guest_logs_on_its_own_thread_and_goes_on_without_a_file() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("guest.log");
        let client = |file: &str| {
            let mut c = Config::new(Identity::new("client", "x"));
            c.set(Source::File, "log_file", file).unwrap();
            c
        };

        let guest = |config: Config, after: &'static str| {
            let run = move || {
                let logging = Log::of_guest(&config);
                assert!(Log::on_this_thread(&config).is_none(), "one is enough");
                tracing::info!(target: "rbd", "before {after}");
                let mut quiet = config.clone();
                quiet.set(Source::Override, "debug_rbd", "0").unwrap();
                logging.log.configure(&quiet);
                tracing::info!(target: "rbd", "after {after}");
            };
            std::thread::spawn(run).join().expect("it goes on");
        };

        guest(client(path.to_str().unwrap()), "a");
        guest(client("/proc/none/x.log"), "b");
        let text = std::fs::read_to_string(&path).unwrap();
        assert!(text.ends_with(" INFO rbd: before a\n") && text.lines().count() == 1, "{text}");
    }

    #[test]
    fn lines_go_to_the_file_and_follow_a_rename_after_reopen() {
        let folder = tempfile::tempdir().unwrap();
        let dir = folder.path();
        let path = dir.join("a.log");
        let mut c = Config::new(Identity::new("osd", "1"));
        c.set(Source::CmdLine, "log_file", path.to_str().unwrap()).unwrap();
        c.set(Source::CmdLine, "debug_osd", "20").unwrap();

        let log = Log::start(&c);
        tracing::trace!(target: "osd_core", "first");
        std::fs::rename(&path, dir.join("a.log.1")).unwrap();
        log.reopen();
        tracing::info!("second");
        tracing::debug!("silent");

        let old = std::fs::read_to_string(dir.join("a.log.1")).unwrap();
        let new = std::fs::read_to_string(&path).unwrap();
        assert!(old.contains("first") && old.contains("TRACE"), "{old}");
        assert!(new.contains("second") && !new.contains("silent"), "{new}");
    }
}
