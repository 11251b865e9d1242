//! The operator's settings for compute hosts: `loligo cloud cpu`, `host reserve` and `host overcommit`.

use crate::admin::{Operation, call};
use anyhow::bail;
use clap::{Args, Subcommand};
use cloud_core::compute::{HostSettings, HostsReport};
use cmdline::Output;
use host_state::cpu::{CpuChoice, CpuReport};
use host_state::ratio::Ratio;
use runtime::say;
use serde_json::json;
use std::path::Path;

#[derive(Subcommand)]
pub enum CpuCommand {
    /// Show the model of each host, and the best one that the hosts have in common
    Show(Output),
    /// Choose the model for all hosts whose aggregates name none. A guest gets it at its next start
    Set {
        /// host-model or custom
        #[arg(long, required_unless_present_any = ["cpu_models", "cpu_model_extra_flags"])]
        cpu_mode: Option<String>,
        /// libvirt's names, with commas. A host takes the first that it can run
        #[arg(long)]
        cpu_models: Option<String>,
        /// Features to turn on or off, such as +pcid,-mpx
        #[arg(long, allow_hyphen_values = true)]
        cpu_model_extra_flags: Option<String>,
        #[command(flatten)]
        output: Output,
    },
}

fn cpu_report(dir: &Path, command: HostSettings) -> anyhow::Result<CpuReport> {
    match call(dir, &Operation::Hosts(command))? {
        HostsReport::Cpu(report) => Ok(report),
        other => bail!("the member answers {other:?}"),
    }
}

fn print(report: &CpuReport) -> anyhow::Result<()> {
    say::line(&format!("the cloud's CPU model: {}", report.choice))?;
    for (cpu, hosts) in &report.in_use {
        say::line(&format!("guests start with {cpu} on: {}", hosts.join(" ")))?;
    }

    if !report.unreported.is_empty() {
        say::line(&format!("no processor is reported by: {}", report.unreported.join(" ")))?;
    }

    for proposal in &report.proposals {
        say::line(&format!("the best model is {} for: {}", proposal.choice, proposal.hosts.join(" ")))?;
    }

    Ok(report.warnings.iter().try_for_each(|warning| say::line(&format!("warning: {warning}")))?)
}

impl CpuCommand {
    pub fn run(self, dir: &Path) -> anyhow::Result<()> {
        let (command, output) = match self {
            CpuCommand::Show(output) => (HostSettings::ShowCpu, output),
            CpuCommand::Set { cpu_mode, cpu_models, cpu_model_extra_flags, output } => {
                let values = [&cpu_mode, &cpu_models, &cpu_model_extra_flags];
                let choice = CpuChoice::parse(values.map(|value| value.as_deref().unwrap_or_default()))?;
                (HostSettings::ChooseCpu(choice), output)
            }
        };

        let report = cpu_report(dir, command)?;
        match output.json {
            // On one line, which is how scripts have always got it.
            true => Ok(say::line(&serde_json::to_string(&report)?)?),
            false => print(&report),
        }
    }
}

#[derive(Args)]
pub struct Reserve {
    /// The compute host
    name: String,
    /// MiB that no server gets (Nova's reserved_host_memory_mb); 512 at first
    #[arg(long)]
    memory_mb: Option<u64>,
    /// Processors that no server gets (Nova's reserved_host_cpus); none at first
    #[arg(long)]
    cpus: Option<u32>,
    #[command(flatten)]
    output: Output,
}

impl Reserve {
    pub fn run(self, dir: &Path) -> anyhow::Result<()> {
        let Reserve { name, memory_mb, cpus, output } = self;
        let command = HostSettings::Reserve { host: name.clone(), memory_mib: memory_mb, cpus };
        let report = call(dir, &Operation::Hosts(command))?;
        let HostsReport::Reserved { reserved, is_overcommitted } = report else {
            bail!("the member answers {report:?}");
        };

        output.line(&format!("{name} keeps {} MiB and {} processors", reserved.memory_mib, reserved.cpus))?;
        if is_overcommitted {
            output.line(&format!("warning: the servers of {name} take more than is left: move some away"))?;
        }

        output.document(&json!({"host": name, "reserved": reserved, "is_overcommitted": is_overcommitted}))
    }
}

#[derive(Args)]
pub struct Overcommit {
    /// The compute host
    name: String,
    /// vCPUs for each processor that is not reserved; 4 at first
    #[arg(long, value_name = "RATIO")]
    cpu_allocation_ratio: Option<Ratio>,
    /// The same for memory; 1 at first. Above 1, guests are killed if together they use more than there is
    #[arg(long, value_name = "RATIO")]
    ram_allocation_ratio: Option<Ratio>,
    #[command(flatten)]
    output: Output,
}

impl Overcommit {
    pub fn run(self, dir: &Path) -> anyhow::Result<()> {
        let Overcommit { name, cpu_allocation_ratio: cpu, ram_allocation_ratio: ram, output } = self;
        let report = call(dir, &Operation::Hosts(HostSettings::Overcommit { host: name.clone(), cpu, ram }))?;
        let HostsReport::Ratios { ratios, vcpus, memory_mib, is_overfull } = report else {
            bail!("the member answers {report:?}");
        };

        let cpu = ratios.cpu_allocation_ratio;
        let ram = ratios.ram_allocation_ratio;
        output
            .line(&format!("{name} offers {vcpus} vCPUs (ratio {cpu}) and {memory_mib} MiB (ratio {ram})"))?;
        if is_overfull {
            output
                .line(&format!("warning: the servers of {name} take more than it offers: move some away"))?;
        }

        output.document(&json!({
            "host": name, "cpu_allocation_ratio": cpu, "ram_allocation_ratio": ram, "vcpus": vcpus,
            "memory_mib": memory_mib, "is_overfull": is_overfull,
        }))
    }
}
