//! `loligo cloud rebalance`: the command, and the member's side of it.

use crate::admin::{self, call};
use crate::requests::Requests;
use anyhow::{Context, anyhow, bail};
use clap::{Args, Subcommand};
use cloud_core::compute::RebalanceSettings;
use cloud_core::compute::rebalance::{
    self, MoveProgress, MoveReason, PlannedMove, Planner, RebalanceCommand, RebalancePlan, RebalanceResponse,
};
use cloud_core::members::{self, Command};
use cmdline::Output;
use runtime::{System, say};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::path::Path;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The member serves others between two such slices of planning.
const WORK_PER_SLICE: usize = 200;

#[derive(Subcommand)]
pub enum RebalanceCli {
    /// Show how full and how busy the hosts are, and the live migrations that would even them out
    Plan(PlanFlags),
    /// Make a plan, and migrate its servers one after another. Stops at the first that stays
    Apply(PlanFlags),
    /// Let the cloud rebalance by itself
    Enable(Threshold),
    /// Let the cloud rebalance only by `apply`, as it does at first
    Disable,
}

#[derive(Args)]
pub struct Threshold {
    /// Hosts are even if their used memory differs by no more percentage points [default: that of the last
    /// `enable`, or 10]
    #[arg(long, value_name = "PERCENT", value_parser = clap::value_parser!(u8).range(1..=100))]
    threshold: Option<u8>,
}

#[derive(Args)]
pub struct PlanFlags {
    #[command(flatten)]
    threshold: Threshold,
    #[command(flatten)]
    output: Output,
}

/// The command's requests to its member.
#[derive(Serialize, Deserialize, Debug)]
pub enum Operation {
    /// Gives a [`PlanReport`].
    Plan { threshold: Option<u8> },
    /// Gives its response.
    Command(RebalanceCommand),
    /// Gives the [`MoveProgress`] of the migration with this number.
    Progress(u32),
}

#[derive(Serialize, Deserialize)]
struct PlanReport {
    /// With the threshold of this plan.
    #[serde(flatten)]
    settings: RebalanceSettings,
    #[serde(flatten)]
    plan: RebalancePlan,
}

impl Operation {
    pub async fn run(self, requests: &Requests) -> anyhow::Result<Value> {
        match self {
            Operation::Plan { threshold } => Ok(json!(make_plan(requests, threshold).await?)),
            Operation::Command(command) => {
                let response = requests.command(&Command::Rebalance(command.clone())).await;
                let response = response.map_err(|fault| anyhow!(fault.message))?;
                tracing::info!("the operator's command is committed: {command:?}");
                Ok(json!(response.rebalance))
            }
            Operation::Progress(number) => {
                requests.catch_up().await?;
                Ok(json!(rebalance::progress(requests.raft_group.machine().state(), number)))
            }
        }
    }
}

async fn make_plan(requests: &Requests, threshold: Option<u8>) -> anyhow::Result<PlanReport> {
    let answer = requests.request(members::loads_request()).await;
    if answer.status != 200 {
        bail!("the leader does not tell the guests' loads: {}", answer.value()["error"]["message"]);
    }
    let loads = serde_json::from_slice(&answer.body)?;

    requests.catch_up().await?;
    let state = requests.raft_group.machine().state().clone();
    let mut settings = rebalance::settings(&state);
    settings.threshold = threshold.unwrap_or(settings.threshold);

    // An operator who asks knows that the hosts are back for good.
    let mut planner = Planner::new(&state, loads, System::now().into(), settings.threshold, Duration::ZERO);
    while !planner.advance(WORK_PER_SLICE) {
        tokio::task::yield_now().await;
    }

    Ok(PlanReport { settings, plan: planner.into_plan() })
}

fn ask<T: DeserializeOwned>(dir: &Path, operation: Operation) -> anyhow::Result<T> {
    call(dir, &admin::Operation::Rebalance(operation))
}

/// A tenant chooses the name, and must not reach the operator's terminal with it.
fn label(planned: &PlannedMove) -> String {
    format!("{} ({})", planned.server, planned.name.escape_debug())
}

fn change(before: u64, after: u64, unit: &str) -> String {
    if before == after { format!("{before}{unit}") } else { format!("{before}{unit} -> {after}{unit}") }
}

fn print_plan(PlanReport { settings, plan }: &PlanReport, output: Output) -> anyhow::Result<()> {
    let width = plan.hosts.iter().map(|row| row.host.len()).fold(4, usize::max);
    output.line(&format!("{:width$}  {:12}  {:12}  CPU", "HOST", "SERVERS", "MEMORY"))?;
    for row in &plan.hosts {
        let servers = change(row.before.servers as u64, row.after.servers as u64, "");
        let memory = change(row.before.memory_percent, row.after.memory_percent, "%");
        let cpu = change(row.before.cpu_percent, row.after.cpu_percent, "%");
        output.line(&format!("{:width$}  {servers:12}  {memory:12}  {cpu}", row.host))?;
    }

    for (host, why) in &plan.hosts_left_out {
        output.line(&format!("{host} is left out: {why}"))?;
    }

    for planned in &plan.moves {
        let PlannedMove { source, target, .. } = planned;
        let why = match planned.reason {
            MoveReason::Cpu => "less busy",
            MoveReason::Memory => "emptier",
        };
        output.line(&format!("move {} from {source} to {target}, which is {why}", label(planned)))?;
    }

    for (obstacle, count) in &plan.staying {
        output.line(&format!("{count} server(s) stay on a fuller or busy host: {}", obstacle.as_str()))?;
    }

    if plan.moves.is_empty() {
        output.line("nothing to move")?;
    }
    output.line(&describe(*settings))
}

fn describe(settings: RebalanceSettings) -> String {
    let switch = if settings.is_automatic { "on" } else { "off" };
    format!("the threshold is {} points, and automatic rebalancing is {switch}", settings.threshold)
}

/// Migrates one server, and prints each change.
fn carry_out(dir: &Path, planned: &PlannedMove, prefix: &str, output: Output) -> anyhow::Result<()> {
    let response = ask(dir, Operation::Command(RebalanceCommand::Begin(planned.clone())))?;
    let RebalanceResponse::Begun(number) = response else { bail!("the member answers {response:?}") };

    let mut shown = String::new();
    loop {
        match ask(dir, Operation::Progress(number)).context("its migration may still be under way")? {
            MoveProgress::Moved => return output.line(&format!("{prefix}: moved to {}", planned.target)),
            MoveProgress::Failed(why) => bail!(why),
            MoveProgress::Pending(text) if text == shown => {}
            MoveProgress::Pending(text) => {
                output.line(&format!("{prefix}: {text}"))?;
                shown = text;
            }
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

fn apply(dir: &Path, report: &PlanReport, output: Output) -> anyhow::Result<()> {
    let count = report.plan.moves.len();
    let mut moved = 0;
    let mut result = Ok(());
    for planned in &report.plan.moves {
        let prefix = format!("{}/{count} {}", moved + 1, label(planned));
        result = carry_out(dir, planned, &prefix, output)
            .with_context(|| format!("stopped after {moved} of {count} moves, at {}", label(planned)));
        if result.is_err() {
            break;
        }
        moved += 1;
    }

    let mut document = json!(report);
    document["moved"] = moved.into();
    output.document(&document)?;
    result
}

fn switch(dir: &Path, is_automatic: bool, threshold: Option<u8>) -> anyhow::Result<()> {
    match ask(dir, Operation::Command(RebalanceCommand::Set { is_automatic, threshold }))? {
        RebalanceResponse::Settings(settings) => Ok(say::line(&describe(settings))?),
        other => bail!("the member answers {other:?}"),
    }
}

impl RebalanceCli {
    pub fn run(self, dir: &Path) -> anyhow::Result<()> {
        let show_plan = |flags: &PlanFlags| {
            let report = ask(dir, Operation::Plan { threshold: flags.threshold.threshold })?;
            print_plan(&report, flags.output)?;
            anyhow::Ok(report)
        };

        match self {
            RebalanceCli::Plan(flags) => flags.output.document(&show_plan(&flags)?),
            RebalanceCli::Apply(flags) => apply(dir, &show_plan(&flags)?, flags.output),
            RebalanceCli::Enable(Threshold { threshold }) => switch(dir, true, threshold),
            RebalanceCli::Disable => switch(dir, false, None),
        }
    }
}
