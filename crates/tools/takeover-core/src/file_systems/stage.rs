//! [`Progress`]: how far a file system has come on its way to the new pools, or back.

use super::settings::Settings;
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Side {
    Old,
    New,
}

impl Side {
    pub fn other(self) -> Side {
        match self {
            Side::Old => Side::New,
            Side::New => Side::Old,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    /// Only the other side has all changes. The file system is on its pools, and may be down.
    Copying,
    /// Both sides are equal. The file system is down on either side, or is not in the monitors' map.
    Copied {
        /// The epoch of its map on the other side, if it was served there. Another epoch means that somebody
        /// has brought it up again, and that the copy may be outdated.
        stopped_at: Option<u64>,
    },
    /// The file system is on this side's pools, and clients may have written to them.
    Arrived,
}

/// It is stored before each step that the previous stage would not describe.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    pub to: Side,
    pub stage: Stage,
    /// As they were when the file system was stopped.
    pub settings: Settings,
    /// The manager had mounted the file system. It was fenced, and must start again.
    pub restarts_manager: bool,
}

impl Default for Progress {
    fn default() -> Self {
        Progress {
            to: Side::Old,
            stage: Stage::Arrived,
            settings: Settings::default(),
            restarts_manager: false,
        }
    }
}

impl Progress {
    /// The same state of the cluster, seen on the way to `side`.
    pub fn towards(self, side: Side) -> Progress {
        if self.to == side {
            return self;
        }

        let stage = match self.stage {
            Stage::Copying => Stage::Arrived,
            Stage::Copied { .. } => Stage::Copied { stopped_at: None },
            Stage::Arrived => Stage::Copying,
        };
        Progress { to: side, stage, ..self }
    }
}
