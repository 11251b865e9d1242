//! [`Report`]: what a restore has done, as lines for a person and as a document for `--json`.
//!
//! "Restored" means whole. Whatever has not come back goes to [`Report::leave_out`], and fails the command.

use anyhow::ensure;
use cmdline::Output;
use runtime::say;
use serde::Serialize;
use std::cell::RefCell;
use std::fmt::Display;
use steward_core::text;

/// One thing that is restored, or would be in a dry run.
#[derive(Serialize)]
pub(crate) struct Restored {
    pub kind: &'static str,
    pub name: String,
    /// Of a new server or volume.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// The replaced image in RBD's trash, for `undo-restore`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub former_id: Option<String>,
    /// The snapshot with the former content of an image that was overwritten.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub former_snapshot: Option<String>,
}

impl Restored {
    pub fn new(kind: &'static str, name: &str) -> Restored {
        Restored { kind, name: name.to_owned(), id: None, former_id: None, former_snapshot: None }
    }
}

/// Something that was saved, and has not come back.
#[derive(Serialize)]
struct NotRestored {
    item: String,
    reason: String,
}

#[derive(Default, Serialize)]
pub struct Report {
    #[serde(skip)]
    output: Output,
    restored: RefCell<Vec<Restored>>,
    not_restored: RefCell<Vec<NotRestored>>,
    notes: RefCell<Vec<String>>,
    /// The FSID of another cluster in which the restored cloud has disks.
    #[serde(skip)]
    pub(crate) other_cluster: RefCell<Option<String>>,
}

#[derive(Serialize)]
struct Document<'a> {
    is_ok: bool,
    is_dry_run: bool,
    #[serde(flatten)]
    report: &'a Report,
}

impl Report {
    /// A sentence for each part that was left out.
    pub(crate) fn omissions(&self) -> Vec<String> {
        let describe = |entry: &NotRestored| format!("{} is not restored: {}", entry.item, entry.reason);
        self.not_restored.borrow().iter().map(describe).collect()
    }

    pub fn new(output: Output) -> Report {
        Report { output, ..Report::default() }
    }

    /// Prints a step. With `--json` it is progress, and goes to stderr.
    pub fn say(&self, text: &str) -> anyhow::Result<()> {
        if self.output.json {
            say::aside(text);
        }
        self.output.line(text)
    }

    pub(crate) fn add(&self, restored: Restored, line: &str) -> anyhow::Result<()> {
        self.restored.borrow_mut().push(restored);
        self.say(line)
    }

    /// Names a difference from the backup that loses nothing, such as the new address of a copy.
    pub(crate) fn note(&self, text: &str) {
        say::aside(text);
        self.notes.borrow_mut().push(text.to_owned());
    }

    /// Names something that was saved, and has not come back.
    pub(crate) fn leave_out(&self, item: &dyn Display, reason: &str) {
        say::aside(&format!("{item} is NOT restored: {reason}"));
        self.not_restored.borrow_mut().push(NotRestored { item: item.to_string(), reason: reason.into() });
    }

    pub(crate) fn has_left_out(&self, item: &str) -> bool {
        self.not_restored.borrow().iter().any(|entry| entry.item == item)
    }

    /// Names the parts that were left out once more. Their lines may lie far above, among those of a success.
    pub fn repeat_omissions(&self) -> anyhow::Result<()> {
        const NAMED_MAX: usize = 10;

        let omitted = self.not_restored.borrow();
        if omitted.is_empty() {
            return Ok(());
        }

        let items = Vec::from_iter(omitted.iter().take(NAMED_MAX).map(|entry| entry.item.as_str()));
        let more = if omitted.len() > NAMED_MAX { ", ..." } else { "" };
        self.say(&format!("NOT restored: {}{more}", items.join(", ").replace(char::is_control, " ")))
    }

    /// Fails if anything was left out.
    pub fn ensure_whole(&self) -> anyhow::Result<()> {
        let count = self.not_restored.borrow().len();
        ensure!(count == 0, "the restore is incomplete: it lacks {}", text::count(count as u64, "part"));
        Ok(())
    }

    /// Ends a command with this result. One that has failed halfway prints its document, too.
    pub(crate) fn finish(&self, is_dry_run: bool, result: anyhow::Result<()>) -> anyhow::Result<()> {
        let result = result.and_then(|()| self.ensure_whole());
        let has_begun = !self.restored.borrow().is_empty() || !self.not_restored.borrow().is_empty();
        if result.is_ok() || has_begun {
            self.output.document(&Document { is_ok: result.is_ok(), is_dry_run, report: self })?;
        }
        result
    }
}
