//! [`Summary`]: the server that a VM becomes, for the operator.

use super::args::Args;
use super::vm::Vm;
use crate::names::mapped;
use serde::Serialize;
use std::fmt;
use vmware_core::Hardware;

#[derive(Serialize)]
struct DiskRow {
    disk: String,
    /// That of a refused disk is not known.
    size_gib: Option<u64>,
    bus: &'static str,
    file: Option<String>,
}

#[derive(Serialize)]
struct CardRow {
    card: String,
    mac_address: Option<String>,
    model: &'static str,
    port_group: String,
    network: Option<String>,
}

#[derive(Serialize)]
pub struct Summary {
    /// It has neither of these two before it exists.
    pub id: Option<String>,
    pub status: Option<&'static str>,
    name: String,
    vcpus: u32,
    ram_mib: u64,
    firmware: &'static str,
    has_tpm: bool,
    disks: Vec<DiskRow>,
    cards: Vec<CardRow>,
}

impl Summary {
    pub fn of(vm: &Vm, hardware: &Hardware, args: &Args) -> Summary {
        let guest = &vm.guest;

        let mut disks = Vec::new();
        for (index, disk) in guest.disks.iter().enumerate() {
            let file = vm.disks[index].spans().next().map(|span| span.name.clone());
            let is_known = file.is_some() || disk.capacity > 0 || vm.refusals.is_empty();
            disks.push(DiskRow {
                disk: disk.slot.to_string(),
                size_gib: is_known.then(|| vm.size_gib(index)),
                bus: hardware.buses[index],
                file,
            });
        }

        let mut cards = Vec::new();
        for card in &guest.cards {
            cards.push(CardRow {
                card: card.key.clone(),
                mac_address: card.mac.clone(),
                model: hardware.card_model,
                port_group: card.port_group.clone(),
                network: mapped(&args.network, &card.port_group).map(str::to_owned),
            });
        }

        Summary {
            id: None,
            status: None,
            name: guest.name.clone(),
            vcpus: guest.vcpus,
            ram_mib: guest.ram_mib,
            firmware: guest.firmware.as_str(),
            has_tpm: guest.has_tpm,
            disks,
            cards,
        }
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Summary { name, vcpus, ram_mib, firmware, .. } = self;
        let plural = if *vcpus == 1 { "" } else { "s" };
        let tpm = if self.has_tpm { ", TPM" } else { "" };
        writeln!(f, "server {name}: {vcpus} vCPU{plural}, {ram_mib} MiB, {firmware}{tpm}")?;

        for DiskRow { disk, size_gib, bus, file } in &self.disks {
            let size = size_gib.map_or("-".to_owned(), |gib| format!("{gib} GiB"));
            writeln!(f, "  {disk:<11}{bus:<9}{size:<19}{}", file.as_deref().unwrap_or("-"))?;
        }
        for CardRow { card, mac_address, model, port_group, network } in &self.cards {
            let mac = mac_address.as_deref().unwrap_or("-");
            writeln!(
                f,
                "  {card:<11}{model:<9}{mac:<19}{port_group} -> {}",
                network.as_deref().unwrap_or("?")
            )?;
        }

        match self.id.as_ref().zip(self.status) {
            Some((id, status)) => writeln!(f, "  It has the id {id}, and is {status}."),
            None => Ok(()),
        }
    }
}

/// The server that an earlier run has made.
#[derive(Serialize)]
pub struct Imported<'a> {
    pub id: &'a str,
    pub status: &'a str,
    pub name: &'a str,
}

impl fmt::Display for Imported<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Imported { id, status, name } = self;
        write!(
            f,
            "server {name} was imported before, and stays as it is. It has the id {id}, and is {status}."
        )
    }
}
