//! [`Program`]: the start and the end that all daemons share.
//!
//! A daemon's `main` is three steps. [`Program::start`] reads flags and configuration. [`Start::run`] makes
//! the process a daemon (background, user, log, pid file, event loop) and calls the daemon's own `serve`.
//! When that listens, [`Daemon::open`] takes over signals, opens the admin socket and lets a waiting parent
//! go. `examples/minidaemon.rs` is the smallest one.

use crate::actions::{self, Action};
use crate::asok::{AdminSocket, BoundSocket};
use crate::common::{ConfigObserver, register_common};
use crate::config::{Config, SetError};
use crate::daemon::{self, PidFile, Ready, Role, Signals};
use crate::flags::DaemonArgs;
use crate::log::Log;
use crate::no_effect;
use crate::options::OPTIONS;
use crate::perf::PerfCounters;
use crate::shared::SharedConfig;
use anyhow::Context;
use messages::MCommandReply;
use std::collections::BTreeMap;
use std::future::Future;
use std::io::Write;
use std::path::Path;
use std::rc::Rc;
use tokio::signal::unix::Signal;
use types::Release;

/// Version text of `-v`, of all daemons and tools.
pub const VERSION: &str = Release::NEWEST.banner;

/// A daemon's program.
pub struct Program {
    /// Its type, as the sections of `ceph.conf` name it: `mon`.
    pub kind: &'static str,
    /// Text of `--help`.
    pub usage: &'static str,
}

impl Program {
    /// Reads the arguments behind the program's name. `None`: they asked for help, the version or the
    /// configuration only, which is printed. A flag that would not be obeyed is an error.
    pub fn start(&self, args: Vec<String>) -> anyhow::Result<Option<Start>> {
        self.start_with(args, &[])
    }

    /// The same for a program that has `actions` besides running as a daemon. The first one given counts.
    pub fn start_with(&self, args: Vec<String>, actions: &[Action]) -> anyhow::Result<Option<Start>> {
        let has = |flags: [&str; 2]| args.iter().any(|a| flags.contains(&a.as_str()));
        if has(["-h", "--help"]) {
            println!("{}", self.usage);
            return Ok(None);
        }
        if has(["-v", "--version"]) {
            println!("{VERSION}");
            return Ok(None);
        }

        let args = DaemonArgs::parse(args)?;
        actions::check(&args, self.kind, actions)?;
        let (config, refused) = args.config(self.kind).context(self.usage)?;
        if args.has(actions::SHOW_CONFIG.flag) {
            let lines: Vec<String> = config.show().iter().map(|(k, v)| format!("{k} = {v}\n")).collect();
            std::io::stdout().write_all(lines.concat().as_bytes())?;
            return Ok(None);
        }

        Ok(Some(Start { args, config, refused }))
    }
}

/// A program that knows its flags and configuration, and has done nothing yet.
pub struct Start {
    /// The flags.
    pub args: DaemonArgs,
    /// Flags, environment and file together.
    pub config: Config,
    refused: Vec<SetError>,
}

impl Start {
    /// Becomes a daemon and runs `serve` until that ends. An error is a failed start or a failed daemon.
    pub fn run<F>(self, serve: impl FnOnce(Daemon) -> F) -> anyhow::Result<()>
    where
        F: Future<Output = anyhow::Result<()>>,
    {
        let Start { config, refused, .. } = self;
        let ready = match daemon::daemonize(&config)? {
            Role::Parent(code) => std::process::exit(code),
            Role::Daemon(ready) => ready,
        };
        daemon::raise_file_limit();
        daemon::become_user(&config)?;

        let log = Log::start(&config);
        for e in refused {
            tracing::warn!("configuration: {e}");
        }
        no_effect::warn(&config, OPTIONS.iter().map(|o| o.name));

        // A `LocalSet` would poll `serve`, with its signals and timers, whenever any task wakes.
        let rt = tokio::runtime::Builder::new_current_thread().enable_all().build_local(Default::default())?;
        let result = rt.block_on(async {
            // Mounting a store can take minutes, and logrotate does not wait for that.
            let hangups = Some(daemon::hangups()?);
            let path = config.str("pid_file");
            let pid = if path.is_empty() { None } else { Some(PidFile::create(Path::new(&path))?) };
            serve(Daemon { process: Process::new(config, log), ready: Some(ready), hangups, _pid: pid }).await
        });

        if let Err(e) = &result {
            tracing::error!("{e:#}");
        }

        result
    }
}

/// The daemon that `serve` runs in. Its pid file goes when this goes.
pub struct Daemon {
    /// Options, log and admin socket.
    pub process: Process,
    ready: Option<Ready>,
    hangups: Option<Signal>,
    _pid: Option<PidFile>,
}

impl Daemon {
    /// The daemon serves: takes over signals, opens the admin socket, and lets a waiting parent go.
    pub fn open(&mut self) -> anyhow::Result<Open> {
        let signals = self.hangups.take().map_or_else(Signals::new, Signals::with_hangups)?;
        let socket = self.process.admin.open(&self.process.config.borrow())?;
        tracing::info!("{} starts: {VERSION}", self.process.config.borrow().identity().name());
        if let Some(ready) = self.ready.take() {
            ready.ready();
        }

        Ok(Open { signals, _socket: socket })
    }
}

/// A daemon that serves. Its admin socket closes when this goes.
pub struct Open {
    /// What the outside asks.
    pub signals: Signals,
    _socket: Option<BoundSocket>,
}

/// A process as its shell sees it. Clones are the same process.
#[derive(Clone)]
pub struct Process {
    /// Options, which change while it runs.
    pub config: SharedConfig,
    pub log: Log,
    /// Commands of the admin socket, which `ceph tell` reaches too.
    pub admin: AdminSocket,
}

impl Process {
    fn new(config: Config, log: Log) -> Process {
        Process { config: SharedConfig::new(config), log, admin: AdminSocket::new(Release::NEWEST.version) }
    }

    /// Registers the admin commands that every daemon has.
    pub fn register_common(&self, perf: Rc<dyn Fn() -> PerfCounters>, observer: ConfigObserver) {
        register_common(&self.admin, &self.config, perf, Some(self.log.clone()), observer);
    }

    /// Takes over what the monitors' configuration says to this process.
    pub fn follow(&self, central: &BTreeMap<String, String>) {
        self.log.follow(&self.config, central);
    }
}

/// Answers a command that came by `ceph tell` and is for the process, not for its core. `process` is missing
/// while the daemon starts.
pub fn answer_tell(process: Option<&Process>, command: &str) -> MCommandReply {
    let (errno, text) = match process {
        Some(p) => p.admin.answer(command),
        None => (11, "not ready yet".to_owned()),
    };
    match errno {
        0 => MCommandReply { r: 0, rs: String::new(), data: text.into() },
        e => MCommandReply { r: -e, rs: text, data: Default::default() },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PROGRAM: Program = Program { kind: "osd", usage: "usage: as you like" };

    fn args(line: &str) -> Vec<String> {
        line.split(' ').map(str::to_owned).collect()
    }

    #[test]
    fn help_and_version_need_no_configuration_and_a_wrong_flag_shows_the_usage() {
        assert!(PROGRAM.start(args("--help --no-such-flag")).unwrap().is_none());
        assert!(PROGRAM.start(args("-i 1 -v")).unwrap().is_none());
        let error = PROGRAM.start(args("-f")).err().expect("an id is missing");
        assert!(format!("{error:#}").starts_with(PROGRAM.usage), "{error:#}");
    }

    #[test]
    fn a_daemon_serves_by_its_admin_socket_and_leaves_nothing_behind() {
        let dir = tempfile::tempdir().unwrap();
        let conf = dir.path().join("conf");
        let pid = dir.path().join("pid");
        let asok = dir.path().join("asok");
        std::fs::write(&conf, "[osd]\nosd_max_backfills = 3\nlog_to_file = false\n").unwrap();

        let line = format!("-f -i 1 -c {} --pid-file {}", conf.display(), pid.display());
        let mut start = PROGRAM.start(args(&line)).unwrap().unwrap();
        let socket = asok.to_str().unwrap();
        start.config.set(crate::Source::CmdLine, "admin_socket", socket).unwrap();

        let serve = async |mut daemon: Daemon| -> anyhow::Result<()> {
            assert!(pid.exists());
            assert_eq!(answer_tell(None, "help").r, -11, "it is not ready yet");

            let process = daemon.process.clone();
            process.register_common(Rc::new(PerfCounters::new), ConfigObserver::of_table());
            rustix::process::kill_process(rustix::process::getpid(), rustix::process::Signal::HUP)?;

            let mut open = daemon.open()?;
            assert_eq!(
                open.signals.next().await,
                daemon::DaemonSignal::Reopen,
                "a SIGHUP during the start counts"
            );
            assert!(asok.exists());

            let output = answer_tell(Some(&process), r#"{"prefix":"config get","var":"osd_max_backfills"}"#);
            assert!(output.r == 0 && output.data.windows(3).any(|w| w == b"\"3\""), "{output:?}");
            assert_eq!(answer_tell(Some(&process), "no such command").r, -22);
            drop(open);
            assert!(!asok.exists() && pid.exists(), "the pid file stays until the daemon has ended");
            anyhow::bail!("as planned")
        };
        assert_eq!(start.run(serve).unwrap_err().to_string(), "as planned");
        assert!(!pid.exists());
    }
}
