//! The entries that stock's `ceph fs snap-schedule` makes, and the schedules that they are.

use crate::{Entry, Job, Schedule, Selector};
use schedule::{Calendar, Retention, Span};
use serde::{Deserialize, Serialize};

/// The snapshots of one folder.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct FsPath {
    /// The file system's name.
    pub fs: String,
    pub path: String,
    pub repeats: Vec<Repeat>,
    /// For the snapshots of all of them.
    pub keep: Retention,
}

/// One schedule of a folder.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Repeat {
    /// As the user has written it, such as `1h`.
    pub text: String,
    /// The same.
    pub span: Span,
    /// Its first instant.
    pub start: i64,
    /// When it was added.
    pub created: i64,
    /// It runs.
    pub is_active: bool,
}

impl FsPath {
    /// Begins the name of each such schedule, which no other name can.
    pub const PREFIX: &str = "fs:";

    /// The name of its entry.
    pub fn name(fs: &str, path: &str) -> String {
        format!("{fs}:{path}")
    }

    /// The name under which a schedule's runs are kept.
    pub fn schedule_name(&self, repeat: &Repeat) -> String {
        format!("{}{}:{}:{}@{}", FsPath::PREFIX, self.fs, self.path, repeat.text, repeat.start)
    }

    pub(crate) fn schedules(&self) -> impl Iterator<Item = (String, Schedule)> {
        self.repeats.iter().filter(|repeat| repeat.is_active).map(|repeat| {
            let when = Calendar::Every(repeat.span, repeat.start);
            let select = Selector::Fs(self.fs.clone(), self.path.clone());
            let schedule = Schedule {
                job: Job::Snapshot,
                when,
                timezone: None,
                store: None,
                select: vec![select],
                keep: self.keep,
            };
            (self.schedule_name(repeat), schedule)
        })
    }
}

impl Entry for FsPath {
    const TABLE: &str = "fs";
}
