//! [`Report`]: the output, as lines or as one JSON document.

use crate::journal::Journal;
use anyhow::bail;
use cmdline::Output;
use serde::Serialize;
use takeover_core::{Finding, Goal, Plan, PoolKind, Severity, Step};

#[derive(Default, Serialize)]
struct Document {
    plan: Option<Plan>,
    findings: Vec<Finding>,
    #[serde(flatten)]
    status: Option<Status>,
}

#[derive(Serialize)]
struct Status {
    steps_left: Vec<Step>,
    next_command: Option<Goal>,
    clients_may_run: bool,
    can_roll_back: bool,
}

pub struct Report {
    output: Output,
    document: Document,
}

impl Report {
    pub fn new(output: Output) -> Report {
        Report { output, document: Document::default() }
    }

    pub fn line(&self, text: &str) -> anyhow::Result<()> {
        self.output.line(&runtime::escaped::display(text))
    }

    pub fn plan(&mut self, plan: &Plan) -> anyhow::Result<()> {
        self.document.plan = Some(plan.clone());
        for osd in &plan.osds {
            let class = osd.class.as_deref().unwrap_or("no class");
            let gib = osd.size as f64 / f64::from(1 << 30);
            self.line(&format!("new OSD: {}:{}, {gib:.1} GiB, {class}", osd.host, osd.device))?;
        }

        for pool in &plan.pools {
            let how = match pool.kind {
                PoolKind::Images => "its images move by live migration",
                PoolKind::Objects | PoolKind::FileSystem => "its objects are copied",
            };
            self.line(&format!("pool {}: {how}", pool.name))?;
        }

        for fs in &plan.file_systems {
            let pools = [&fs.metadata_pool].into_iter().chain(&fs.data_pools);
            let pools: Vec<_> = pools.map(|pool| pool.name.as_str()).collect();
            self.line(&format!("file system {}: its pools {} are copied", fs.name, pools.join(", ")))?;
        }
        Ok(())
    }

    /// Shows findings, and fails if one is a refusal.
    pub fn findings(&mut self, mut findings: Vec<Finding>) -> anyhow::Result<()> {
        // Refusals come last, where the reader's eye is.
        findings.sort_by_key(Finding::is_refusal);
        for Finding { severity, subject, text } in &findings {
            let label = match severity {
                Severity::Refusal => "refused",
                Severity::Note => "note",
            };
            self.line(&format!("{label}: {subject}: {text}"))?;
        }

        let refusals = findings.iter().filter(|finding| finding.is_refusal()).count();
        self.document.findings.extend(findings);
        match refusals {
            0 => Ok(()),
            1 => bail!("one finding stands in the way, and nothing was changed"),
            _ => bail!("{refusals} findings stand in the way, and nothing was changed"),
        }
    }

    /// Says what the operator can do now.
    pub fn status(&mut self, journal: &Journal) -> anyhow::Result<()> {
        let progress = &journal.progress;
        let next_command = progress.left().first().map(|step| step.goal());
        self.document.plan = Some(journal.plan.clone());
        self.document.status = Some(Status {
            steps_left: progress.left().to_vec(),
            next_command,
            clients_may_run: !progress.must_clients_stay_stopped(),
            can_roll_back: progress.has_way_back() && next_command.is_some(),
        });

        let Some(goal) = next_command else {
            let is_rolled_back = progress.has_way_back();
            return self.line(if is_rolled_back {
                "The cluster is Ceph alone again."
            } else {
                "The cluster is loligo."
            });
        };

        if let Some(step) = progress.interrupted() {
            self.line(&format!("This step is at work, or was interrupted: {}.", step.description()))?;
        }
        if progress.must_clients_stay_stopped() {
            self.line("Clients must stay stopped.")?;
        } else if progress.left()[0].needs_clients_stopped() {
            self.line("Stop all clients before you go on.")?;
        }

        self.line(&format!("`loligo takeover {goal}` has these steps left:"))?;
        for step in progress.left().iter().filter(|step| step.goal() == goal) {
            self.line(&format!("  {}", step.description()))?;
        }

        match goal {
            Goal::RollBack => Ok(()),
            _ if progress.has_way_back() => self.line("`loligo takeover roll-back` returns to Ceph."),
            _ => self.line("There is no way back any more."),
        }
    }

    /// Prints the JSON document, also after a refusal.
    pub fn finish(self) -> anyhow::Result<()> {
        let is_empty = self.document.plan.is_none() && self.document.findings.is_empty();
        if is_empty { Ok(()) } else { self.output.document(&self.document) }
    }
}
