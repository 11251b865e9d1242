//! [`Failure`]: an error that says the host, the reason and the next command.

use serde::{Deserialize, Serialize};

/// A refusal of the planner, or a step that failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{why}")]
pub struct Failure {
    /// The host, unless the fault lies in the working folder or the command.
    pub host: Option<String>,
    pub why: String,
    /// What to do next. [`Failure::HOST`] in it stands for the host's name until that is known.
    pub next: String,
}

impl Failure {
    /// Refuses to delete what may be the last copy of live data.
    pub fn last_copy(why: impl Into<String>, remedy: &str) -> Failure {
        Failure::new(why, format!("{remedy}; or, if its loss is intended, add --yes-i-really-mean-it"))
    }

    /// See [`Failure::next`].
    pub const HOST: &str = "<host>";
    /// The advice where none better is known.
    pub const AGAIN: &str = "mend that, and run the same command again";

    /// A failure without a host. [`Failure::on`] adds one.
    pub fn new(why: impl Into<String>, next: impl Into<String>) -> Failure {
        Failure { host: None, why: why.into(), next: next.into() }
    }

    /// The same failure, on a host.
    pub fn on(self, host: &str) -> Failure {
        Failure { host: Some(host.into()), why: self.why, next: self.next.replace(Failure::HOST, host) }
    }
}
