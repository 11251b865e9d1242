//! What compute hosts offer to servers: `loligo cloud host` and `loligo cloud cpu`, at a member.

use super::members::{query, run_at_member};
use super::system::{TIMEOUT, say, wait};
use crate::wire::Level;
use anyhow::ensure;
use deploy_core::Failure;
use deploy_core::cpu::{CPU_KEYS, CpuChoice, CpuReport, advice};
use deploy_core::reserved::Reservation;

const FINALIZE: &str = "loligo deploy upgrade; loligo deploy finalize; then apply the file again";

/// True if the cloud has refused for its format level, or runs a release that lacks the command.
fn needs_upgrade(error: &anyhow::Error) -> bool {
    // Release 0.3 does not know the operation, and 0.2 takes none.
    let signs = ["needs format level", "unknown variant", "run this program", "no member of a cloud answers"];
    let text = format!("{error:#}");
    signs.iter().any(|sign| text.contains(sign))
}

fn upgrade_first(what: &str) -> anyhow::Error {
    Failure::new(format!("{what} need the cloud's format level 3"), FINALIZE).into()
}

fn set_ratios(reservation: &Reservation) -> anyhow::Result<()> {
    let flags = reservation.ratio_flags();
    if flags.is_empty() {
        return Ok(());
    }

    let mut words = vec!["host", "overcommit", &reservation.host];
    words.extend(flags.iter().map(String::as_str));
    match run_at_member(&words) {
        Err(e) if needs_upgrade(&e) => {
            Err(Failure::new("allocation ratios need the cloud's format level 5", FINALIZE).into())
        }
        result => result.map(drop),
    }
}

pub fn reserve(all: &[Reservation]) -> anyhow::Result<()> {
    for reservation in all {
        // First, so that the reserve's warning is about the capacity that results.
        set_ratios(reservation)?;

        let Reservation { host, memory_mib, cpus, is_explicit, .. } = reservation;
        let memory = format!("--memory-mb={memory_mib}");
        let processors = format!("--cpus={cpus}");
        match run_at_member(&["host", "reserve", host, &memory, &processors]) {
            Ok(output) => {
                let warnings = output.lines().filter_map(|line| line.strip_prefix("warning: "));
                warnings.for_each(|warning| say(Level::Warning, warning));
            }
            Err(e) if !needs_upgrade(&e) => return Err(e),
            Err(_) if *is_explicit => return Err(upgrade_first("reserved memory and processors")),
            Err(_) => {
                say(Level::Warning, &format!("{host} keeps no room for its daemons before: {FINALIZE}"))
            }
        }
    }

    Ok(())
}

pub fn cpu_report() -> anyhow::Result<CpuReport> {
    Ok(serde_json::from_str(&query(&["cpu", "show", "--json"])?)?)
}

/// Sets the file's model, if it has one, and tells what the processors of these hosts call for.
pub fn choose_cpu(choice: Option<&CpuChoice>, hosts: &[String]) -> anyhow::Result<()> {
    match cpu_report() {
        Err(e) if needs_upgrade(&e) => return choice.map_or(Ok(()), |_| Err(upgrade_first("CPU models"))),
        other => drop(other?),
    }

    let reported = wait(TIMEOUT, || {
        let late: Vec<String> = cpu_report()?.unreported.into_iter().filter(|h| hosts.contains(h)).collect();
        ensure!(late.is_empty(), "no processor is reported by {}", late.join(", "));
        Ok(())
    });

    if let Err(e) = reported {
        say(Level::Warning, &format!("{e:#}; the agent's log has the cause"));
    }

    if let Some(choice) = choice {
        let flag = |(key, value): (&str, String)| format!("--{}={value}", key.replace('_', "-"));
        let flags: Vec<String> = CPU_KEYS.into_iter().zip(choice.values()).map(flag).collect();
        let words: Vec<&str> = ["cpu", "set"].into_iter().chain(flags.iter().map(String::as_str)).collect();
        run_at_member(&words)?;
    }

    for (is_warning, line) in advice(&cpu_report()?, choice.is_some()) {
        say(if is_warning { Level::Warning } else { Level::Info }, &line);
    }

    Ok(())
}
