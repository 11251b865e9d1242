//! `loligo cloud pci`: the hosts' PCI devices, and which of them servers may get.

use crate::admin::{Operation, call};
use anyhow::bail;
use clap::{Args, Subcommand};
use cloud_core::compute::{HostSettings, HostsReport, PciCommand, PciListing, PciStatus, PciTerms};
use cmdline::Output;
use host_state::pci::PciAddress;
use runtime::say;
use std::path::Path;

#[derive(Subcommand)]
pub enum PciCli {
    /// List the devices of all hosts, and who has them
    List(Output),
    /// Let servers get a device, whose flavor has the extra spec pci_passthrough:alias=ALIAS:COUNT
    Offer {
        #[command(flatten)]
        place: Place,
        /// The name by which flavors ask for it. Devices of the same kind share one
        #[arg(long)]
        alias: String,
        /// Also if its drives are not blank. A server can then read and overwrite their data
        #[arg(long)]
        with_data: bool,
        /// You have erased its drives after their last server
        #[arg(long)]
        cleaned: bool,
        /// Give it to the server with this id, in place of a device that was withdrawn as missing
        #[arg(long, value_name = "ID")]
        server: Option<String>,
    },
    /// Let no server get a device any more
    Withdraw(Place),
}

#[derive(Args)]
pub struct Place {
    /// The compute host
    host: String,
    /// The address of one of the device's functions, such as 0000:3b:00.0
    address: PciAddress,
    #[command(flatten)]
    output: Output,
}

fn status_text(listing: &PciListing) -> String {
    let alias = listing.alias.as_deref().unwrap_or_default();
    let server = listing.server.as_deref().unwrap_or("none");

    match listing.status {
        PciStatus::NotOffered if listing.device.has_data => "not offered, and not blank".to_owned(),
        PciStatus::NotOffered => "not offered".to_owned(),
        PciStatus::Free => format!("offered as {alias}, and free"),
        PciStatus::InUse => format!("offered as {alias}, and in use by server {server}"),
        PciStatus::NeedsCleaning => {
            format!("offered as {alias}, but has data: erase it, and offer it again with --cleaned")
        }
        PciStatus::Unavailable => {
            format!("the host needs it: {}", listing.device.obstacle.as_deref().unwrap_or_default())
        }
        PciStatus::Missing => format!("offered as {alias}, but missing; its server: {server}"),
    }
}

fn print(listing: &PciListing) -> anyhow::Result<()> {
    let device = &listing.device;
    say::line(&format!("{} {} {}: {}", listing.host, device.address, device.name, status_text(listing)))?;

    for function in &device.functions {
        let serial = function.serial.as_ref().map(|serial| format!(", serial {serial}")).unwrap_or_default();
        say::line(&format!(
            "  {} {:04x}:{:04x}{serial}",
            function.address, function.vendor_id, function.product_id
        ))?;
    }
    Ok(())
}

impl PciCli {
    pub fn run(self, dir: &Path) -> anyhow::Result<()> {
        let (command, output) = match self {
            PciCli::List(output) => (PciCommand::List, output),
            PciCli::Offer { place: Place { host, address, output }, alias, with_data, cleaned, server } => {
                let terms = PciTerms { alias, allows_data: with_data, is_cleaned: cleaned, server };
                (PciCommand::Offer { host, address, terms }, output)
            }
            PciCli::Withdraw(Place { host, address, output }) => {
                (PciCommand::Withdraw { host, address }, output)
            }
        };

        let is_list = command == PciCommand::List;
        let report = call(dir, &Operation::Hosts(HostSettings::Pci(command)))?;
        let HostsReport::Pci(listings) = report else { bail!("the member answers {report:?}") };

        if is_list && listings.is_empty() {
            output.line("no host reports a PCI device; a host needs its IOMMU for that")?;
        }
        output.print(&listings, || listings.iter().try_for_each(print))
    }
}
