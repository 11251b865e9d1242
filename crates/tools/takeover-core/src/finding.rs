//! [`Finding`]: something that the operator must know before anything changes.

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// The takeover does not begin.
    Refusal,
    /// The takeover goes on, but this is left behind or works differently afterwards.
    Note,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Finding {
    pub severity: Severity,
    /// What it is about, such as `pool vms` or `mon.a`.
    pub subject: String,
    /// Whole sentences: the cause, and then what to do.
    pub text: String,
}

impl Finding {
    pub fn refusal(subject: impl Into<String>, text: impl Into<String>) -> Finding {
        Finding { severity: Severity::Refusal, subject: subject.into(), text: text.into() }
    }

    pub fn note(subject: impl Into<String>, text: impl Into<String>) -> Finding {
        Finding { severity: Severity::Note, subject: subject.into(), text: text.into() }
    }

    pub fn is_refusal(&self) -> bool {
        self.severity == Severity::Refusal
    }
}
