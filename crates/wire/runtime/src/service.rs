//! [`Service`]: signals, log and pid file of a daemon that is a client of the cluster.
//!
//! The gateways, the steward, the dashboard and the mirror daemon have command lines of their own, so they do
//! not start as a [`Program`](crate::Program). This gives them the same behaviour towards an operator.

use crate::config::{Config, Source};
use crate::daemon::{self, DaemonSignal, PidFile, Signals};
use crate::log::Log;
use anyhow::Context;
use std::path::Path;

/// A running daemon. Its pid file is removed when this is dropped.
pub struct Service {
    log: Log,
    signals: Signals,
    _pid_file: Option<PidFile>,
}

impl Service {
    /// Takes over the signals, starts the log and writes the pid file; inside a tokio runtime.
    ///
    /// The log goes to `log_file`, else to the file that `config` names, else to stderr.
    pub fn start(
        config: &Config,
        log_file: Option<&str>,
        pid_file: Option<&Path>,
    ) -> anyhow::Result<Service> {
        let signals = Signals::new()?;
        daemon::raise_file_limit();

        let mut config = config.clone();
        if let Some(path) = log_file {
            config.set(Source::Override, "log_file", path)?;
            config.set(Source::Override, "log_to_file", "true")?;
        }
        if config.str("log_file").is_empty() {
            config.set(Source::Override, "log_to_stderr", "true")?;
        }
        let log = Log::start(&config);

        let create = |path: &Path| PidFile::create(path).with_context(|| path.display().to_string());
        Ok(Service { log, signals, _pid_file: pid_file.map(create).transpose()? })
    }

    /// Waits for the next signal. After SIGHUP the log has been reopened.
    pub async fn next_signal(&mut self) -> DaemonSignal {
        let signal = self.signals.next().await;
        if signal == DaemonSignal::Reopen {
            self.log.reopen();
        }
        signal
    }

    /// Waits for SIGTERM or SIGINT, and reopens the log at each SIGHUP meanwhile.
    pub async fn stopped(&mut self) {
        while self.next_signal().await == DaemonSignal::Reopen {}
    }
}
