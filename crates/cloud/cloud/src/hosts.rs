//! `loligo cloud host drain` and `enable`: a compute host goes into maintenance, and comes back.

use crate::admin::{Operation, call};
use anyhow::{Context, ensure};
use cloud_core::compute::{DrainProgress, DrainReport};
use cmdline::Output;
use runtime::say;
use serde::Serialize;
use std::path::Path;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The end of a drain.
#[derive(Serialize)]
struct Drained<'a> {
    servers: Vec<DrainedServer<'a>>,
    routers_left: usize,
    balancers_left: usize,
}

#[derive(Serialize)]
struct DrainedServer<'a> {
    id: &'a str,
    name: &'a str,
    moved_to: Option<&'a str>,
    /// Why it stays.
    reason: Option<&'a str>,
}

impl<'a> Drained<'a> {
    fn of(report: &'a DrainReport) -> Drained<'a> {
        let mut servers = Vec::new();
        for (id, (name, progress)) in &report.servers {
            let (moved_to, reason) = match progress {
                DrainProgress::Moved(target) => (Some(target.as_str()), None),
                DrainProgress::Pending(why) | DrainProgress::Stuck(why) => (None, Some(why.as_str())),
            };
            servers.push(DrainedServer { id, name, moved_to, reason });
        }

        let [_, balancers_left] = report.balancers;
        Drained { servers, routers_left: report.routers, balancers_left }
    }
}

/// Moves all servers, routers and balancers away, and prints each change. It fails if a server or a balancer
/// stays.
pub fn drain(dir: &Path, host: &str, output: Output) -> anyhow::Result<()> {
    let mut last: Option<DrainReport> = None;
    let report = loop {
        let since = last.as_ref().map(|report| report.since);
        let report = call::<DrainReport>(dir, &Operation::Drain { host: host.to_owned(), since });
        let report = match since {
            Some(_) => report.context("the drain was interrupted; run it again")?,
            None => report?,
        };

        for (id, server) in &report.servers {
            if last.as_ref().and_then(|last| last.servers.get(id)) != Some(server) {
                let progress = match &server.1 {
                    DrainProgress::Moved(target) => format!("moved to {target}"),
                    DrainProgress::Pending(what) => what.clone(),
                    DrainProgress::Stuck(why) => format!("CANNOT MOVE. {why}"),
                };
                // A tenant chooses the name, and must not reach the operator's terminal with it.
                output.line(&format!("{id} ({}): {progress}", server.0.escape_debug()))?;
            }
        }

        let [leaving, _] = report.balancers;
        if leaving > 0 && last.is_none() {
            output.line(&format!("load balancers that move away: {leaving}"))?;
        }

        if report.leaving_routers > 0 && last.is_none() {
            output.line(&format!("routers that move away: {}", report.leaving_routers))?;
        }

        if leaving + report.leaving_routers == 0
            && !report.servers.values().any(|(_, progress)| matches!(progress, DrainProgress::Pending(_)))
        {
            break report;
        }
        last = Some(report);
        std::thread::sleep(POLL_INTERVAL);
    };

    if report.routers > 0 {
        output.line(&format!("routers that stay on {host} until it is down: {}", report.routers))?;
    }

    let drained = Drained::of(&report);
    output.document(&drained)?;

    let stuck = drained.servers.iter().filter(|server| server.moved_to.is_none());
    let stuck: Vec<&str> = stuck.map(|server| server.id).collect();
    ensure!(stuck.is_empty(), "{host} is disabled, but these servers could not move: {}", stuck.join(", "));

    let staying = drained.balancers_left;
    ensure!(staying == 0, "{host} is disabled, but no other host can take {staying} of its load balancers");
    output.line(&format!("{host} is disabled, and has no servers"))
}

/// Lets a host take servers again.
pub fn enable(dir: &Path, host: &str, only_drained: bool) -> anyhow::Result<()> {
    if !only_drained {
        call::<serde::de::IgnoredAny>(dir, &Operation::EnableHost(host.to_owned()))?;
    } else if !call::<bool>(dir, &Operation::EndDrain(host.to_owned()))? {
        return Ok(say::line(&format!("{host} was not drained, and stays as it is"))?);
    }
    Ok(say::line(&format!("{host} takes servers again"))?)
}
