//! [`Observer`]: whoever has asked for a restore. [`Declined`]: a refusal that any of them may read.

use super::report::Report;
use cloud_api::compute::operator::Requester;
use cloud_client::LocalFuture;
use std::fmt;
use steward_core::restores::Created;

/// The defaults are those of a command, which has the rights of its logins and keeps no record.
pub trait Observer {
    /// The user for whom the steward acts.
    fn requester(&self) -> Option<Requester> {
        None
    }

    /// The result differs from what was saved, without a loss.
    fn note(&self, text: &str);

    /// Something that was saved has not come back, so the restore is incomplete.
    fn leave_out(&self, item: &str, reason: &str);

    /// While this is true, the restore is incomplete even if its disks are replaced.
    fn set_unfinished(&self, _is_unfinished: bool) {}

    /// So many more bytes are written.
    fn filled(&self, _bytes: u64) {}

    /// The restore has created one more resource. An error ends it.
    fn created<'a>(&'a self, _all: &'a Created) -> LocalFuture<'a, anyhow::Result<()>> {
        Box::pin(async { Ok(()) })
    }

    /// The cloud holds the disks under this id, and none has changed yet. An error ends the restore.
    fn held<'a>(&'a self, _id: &'a str) -> LocalFuture<'a, anyhow::Result<()>> {
        Box::pin(async { Ok(()) })
    }
}

impl Observer for Report {
    fn note(&self, text: &str) {
        Report::note(self, text);
    }

    fn leave_out(&self, item: &str, reason: &str) {
        Report::leave_out(self, &item, reason);
    }
}

/// A restore cannot be done as it was asked for. Unlike other errors, this one names no store or pool.
#[derive(Debug)]
pub struct Declined {
    pub reason: String,
    /// The command's flags that help, if any do.
    pub advice: &'static str,
}

impl Declined {
    pub fn because(reason: impl Into<String>) -> Declined {
        Declined { reason: reason.into(), advice: "" }
    }
}

impl fmt::Display for Declined {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.advice {
            "" => f.write_str(&self.reason),
            advice => write!(f, "{}: {advice}", self.reason),
        }
    }
}

impl std::error::Error for Declined {}
