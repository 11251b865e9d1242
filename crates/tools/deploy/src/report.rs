//! [`Report`]: lines in ceph-deploy's form, on stderr and in the working folder's log.

use crate::wire::Level;
use deploy_core::Failure;
use std::fs::File;
use std::io::{IsTerminal, Write, stderr};

const LOG: &str = "ceph-deploy-ceph.log";
/// The name before lines that are of no host.
pub const OWN: &str = "ceph_deploy";

pub struct Report {
    least: Level,
    log: Option<File>,
}

/// A host's words cannot steer the operator's terminal.
pub fn harmless(line: &str) -> String {
    line.replace(char::is_control, " ")
}

impl Report {
    /// Shows lines from the level `least` on. A folder that cannot be written gets no log.
    pub fn new(least: Level, has_log: bool) -> Report {
        let least = if least == Level::Progress && !stderr().is_terminal() { Level::Info } else { least };
        Report {
            least,
            log: has_log.then(|| File::options().create(true).append(true).open(LOG).ok()).flatten(),
        }
    }

    /// A reader that is gone must not stop a deployment half way. So errors of writing are dropped.
    pub fn say(&self, name: &str, level: Level, text: &str) {
        let label = match level {
            Level::Debug => "DEBUG ",
            Level::Progress | Level::Info => "INFO  ",
            Level::Warning => "WARNING",
            Level::Error => "ERROR ",
        };

        let now = runtime::System::now().to_string().replace('T', " ").replace('.', ",");
        for line in text.lines() {
            let line = harmless(&format!("[{name}][{label}] {line}")) + "\n";
            if level >= self.least {
                let _ = stderr().write_all(line.as_bytes());
            }
            if let Some(mut log) = self.log.as_ref() {
                let _ = log.write_all(format!("[{now:.23}]{line}").as_bytes());
            }
        }
    }

    pub fn failure(&self, failure: &Failure) {
        let text = format!("{}\nnext: {}", failure.why.trim_end(), failure.next);
        self.say(failure.host.as_deref().unwrap_or(OWN), Level::Error, &text);
    }
}
