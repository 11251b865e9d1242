//! [`Report`]: what an import tells the operator. Text is printed as it comes, and JSON at the end.

use anyhow::ensure;
use cloud_api::import::Unit;
use cmdline::Output;
use import_core::Finding;
use serde::Serialize;
use std::cell::RefCell;
use std::fmt;

/// What became of the records of one kind.
#[derive(Serialize, PartialEq)]
pub struct Count {
    pub kind: &'static str,
    pub found: usize,
    pub new: u64,
    pub refused: usize,
}

/// An imported router, load balancer or server.
#[derive(Serialize, PartialEq)]
pub struct UnitRow {
    kind: &'static str,
    id: String,
    name: String,
    state: &'static str,
    reason: Option<String>,
}

impl From<&Unit> for UnitRow {
    fn from(unit: &Unit) -> UnitRow {
        let state = match (unit.is_waiting, unit.is_busy) {
            (true, false) => "waiting",
            (true, true) => "stopping",
            (false, true) => "starting",
            (false, false) => "here",
        };
        let kind = unit.kind.as_str();
        UnitRow { kind, id: unit.id.clone(), name: unit.name.clone(), state, reason: unit.reason.clone() }
    }
}

impl fmt::Display for UnitRow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let UnitRow { kind, id, name, state, reason } = self;
        let line = format!("{kind:<14}{id}  {state:<9} {name}  {}", reason.as_deref().unwrap_or_default());
        f.write_str(&line.trim_end().replace(char::is_control, "?"))
    }
}

#[derive(Serialize, PartialEq)]
struct FindingRow {
    is_refusal: bool,
    subject: String,
    message: String,
}

#[derive(Default, Serialize, PartialEq)]
struct Document {
    records: Vec<Count>,
    units: Vec<UnitRow>,
    findings: Vec<FindingRow>,
    /// The imported records that are not committed, if the command has counted them.
    uncommitted: Option<u64>,
    /// What a VM of VMware becomes.
    #[serde(skip_serializing_if = "Option::is_none")]
    server: Option<serde_json::Value>,
}

pub struct Report {
    output: Output,
    document: RefCell<Document>,
}

impl Report {
    pub fn new(output: Output) -> Report {
        Report { output, document: RefCell::default() }
    }

    pub fn counts(&self, counts: Vec<Count>, is_dry: bool) -> anyhow::Result<()> {
        let title = if is_dry { "dry run" } else { "" };
        self.output.line(&format!("{title:<24}{:>8}{:>8}{:>8}", "found", "new", "refused"))?;
        for Count { kind, found, new, refused } in &counts {
            self.output.line(&format!("{kind:<24}{found:>8}{new:>8}{refused:>8}"))?;
        }

        self.document.borrow_mut().records = counts;
        Ok(())
    }

    pub fn units(&self, units: &[Unit]) -> anyhow::Result<()> {
        let rows: Vec<UnitRow> = units.iter().map(UnitRow::from).collect();
        rows.iter().try_for_each(|row| self.output.line(&row.to_string()))?;
        self.document.borrow_mut().units = rows;
        Ok(())
    }

    /// Reports them, the worst last. Refusals make it fail.
    pub fn findings(&self, mut findings: Vec<Finding>) -> anyhow::Result<()> {
        findings.sort_by_key(|finding| finding.is_refusal);
        findings.iter().try_for_each(|finding| self.output.line(&finding.to_string()))?;

        let refused = findings.iter().filter(|finding| finding.is_refusal).count();
        let row = |Finding { is_refusal, subject, message }| FindingRow { is_refusal, subject, message };
        self.document.borrow_mut().findings.extend(findings.into_iter().map(row));
        ensure!(refused == 0, "{refused} cannot come as they are. Mend them, and run this again");
        Ok(())
    }

    pub fn server(&self, server: &(impl Serialize + fmt::Display)) -> anyhow::Result<()> {
        self.document.borrow_mut().server = Some(serde_json::to_value(server)?);

        // Its names come from a stranger's file.
        server.to_string().lines().try_for_each(|line| self.output.line(&line.replace(char::is_control, "?")))
    }

    /// `text` says the same for people.
    pub fn uncommitted(&self, count: u64, text: &str) -> anyhow::Result<()> {
        self.document.borrow_mut().uncommitted = Some(count);
        self.output.line(text)
    }

    /// Prints the JSON, and passes the command's result on. A command that has failed before it found
    /// anything prints none, since empty lists would read as "no findings".
    pub fn finish(&self, result: anyhow::Result<()>) -> anyhow::Result<()> {
        let document = self.document.take();
        if result.is_ok() || document != Document::default() {
            self.output.document(&document)?;
        }
        result
    }
}
