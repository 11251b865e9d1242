//! The OSD's lines for the cluster log.

use crate::core::OsdCore;
use crate::event::LogLevel;
use messages::MLog;
use types::logentry::{AuthName, LogEntry, LogPrio};
use types::{EntityName, EntityType};

impl OsdCore {
    /// A line for the cluster log and for the daemon's own.
    pub(crate) fn cluster_log(&mut self, level: LogLevel, text: String) {
        let prio = match level {
            LogLevel::Error => LogPrio::ERROR,
            LogLevel::Warn => LogPrio::WARN,
            LogLevel::Info => LogPrio::INFO,
            LogLevel::Debug => LogPrio::DEBUG,
        };

        self.clog.push(LogEntry {
            name: AuthName::new(EntityType::OSD, self.cfg.whoami.0.to_string()),
            rank: EntityName::osd(self.cfg.whoami),
            addrs: self.cfg.addrs.public.clone(),
            stamp: self.now,
            seq: 0,
            prio,
            msg: text.clone(),
            channel: "cluster".to_owned(),
        });
        self.log(level.min(LogLevel::Info), text);
    }

    /// Once a second, since each message costs the monitors a commit.
    pub(crate) fn send_cluster_log(&mut self) {
        if self.mon.open
            && let Some(entries) = self.clog.next_batch(self.mono)
        {
            self.send_mon(&MLog { fsid: self.sb.cluster_fsid, entries, ..MLog::default() });
        }
    }
}
