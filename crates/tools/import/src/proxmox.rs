//! `loligo import proxmox`: finds a guest's images, networks and project in this cloud.

use crate::names::{check_pairs, find, mapped, pair, unmatched_pairs};
use crate::target::Target;
use anyhow::{Context, bail, ensure};
use cloud_api::identity::Project;
use cloud_api::network::networks::Network;
use cloud_api::network::subnets::Subnet;
use import_core::Finding;
use import_core::proxmox::{Card, CloudResources, Disk, Firewall, FirewallFile, Guest};
use runtime::System;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};

#[derive(clap::Args)]
pub struct Args {
    /// The guest's file in /etc/pve/qemu-server
    file: PathBuf,
    /// The name or id of the project that gets it
    #[arg(long)]
    project: String,
    /// The network for a bridge, as vmbr0=public, or with a tag vmbr0.20=office; may be repeated
    #[arg(long, value_name = "BRIDGE=NETWORK", value_parser = pair)]
    network: Vec<(String, String)>,
    /// The backend for a storage, unless the backend or its pool has the storage's name; may be repeated
    #[arg(long, value_name = "STORAGE=BACKEND", value_parser = pair)]
    storage: Vec<(String, String)>,
    /// The guest's file in /etc/pve/firewall, whose rules become security groups; a cluster.fw beside it is
    /// read too
    #[arg(long, value_name = "FILE", conflicts_with = "unfiltered")]
    firewall: Option<PathBuf>,
    /// Import network cards with firewall=1 without a filter; otherwise they admit no traffic
    #[arg(long)]
    unfiltered: bool,
    /// Change nothing, and list what cannot be imported
    #[arg(long)]
    dry_run: bool,
}

/// A disk's backend, and the bytes of its image there.
async fn resolve_disk(target: &Target, disk: &Disk, backend: String) -> anyhow::Result<(String, u64)> {
    let Disk { image, storage, .. } = disk;
    let Some(found) = target.image(&format!("backend:{backend}"), image).await? else {
        bail!(
            "the backend {backend} lacks the image {image}: add the pool of {storage} with `loligo cloud backend add`, \
             and give --storage {storage}=BACKEND"
        );
    };

    let bytes = found.bytes;
    ensure!(bytes > 0, "{image} cannot be opened");
    disk.check_size(bytes).map_err(anyhow::Error::msg)?;
    Ok((backend, bytes))
}

/// A card's network and its `fixed_ips`. An address that only the guest knows is none of its port's.
async fn resolve_card(
    target: &Target,
    args: &Args,
    card: &Card,
    notes: &mut Vec<String>,
) -> anyhow::Result<(String, Value)> {
    let name = mapped(&args.network, &card.bridge)
        .with_context(|| format!("give --network {}=NETWORK", card.bridge))?;
    let network = find::<Network>(target, name).await?;
    let subnets = target.api.list::<Subnet>(&[("network_id", network.as_str())]).await?;

    let mut fixed_ips = Vec::new();
    for address in &card.addresses {
        let has =
            |subnet: &&Subnet| subnet.cidr.parse::<ipnet::IpNet>().is_ok_and(|net| net.contains(address));
        let subnet = subnets.iter().find(has);
        let subnet = subnet.with_context(|| format!("{name} has no subnet for {address}"))?;
        fixed_ips.push(json!({"subnet_id": subnet.id.as_str(), "ip_address": address}));
    }

    for gateway in &card.gateways {
        if !subnets.iter().any(|subnet| subnet.gateway_ip == Some(*gateway)) {
            notes.push(format!("Its {} has the gateway {gateway}, which no subnet of {name} has.", card.key));
        }
    }
    Ok((network.to_string(), fixed_ips.into()))
}

fn read_firewall(path: &Path) -> anyhow::Result<Firewall> {
    let shared = path.with_file_name("cluster.fw");
    ensure!(shared != path, "--firewall takes the guest's own file, such as 101.fw");

    let cluster = shared.try_exists()?.then(|| crate::files::read(&shared, FirewallFile::parse));
    Ok(Firewall { guest: crate::files::read(path, FirewallFile::parse)?, cluster: cluster.transpose()? })
}

pub async fn import(target: &Target, args: Args) -> anyhow::Result<()> {
    check_pairs("--network", &args.network)?;
    check_pairs("--storage", &args.storage)?;

    let mut guest = crate::files::read(&args.file, Guest::parse)?;
    if let Some(path) = &args.firewall {
        guest.apply(&read_firewall(path)?).map_err(anyhow::Error::msg)?;
    }

    let mut resources = CloudResources {
        project: find::<Project>(target, &args.project).await?.to_string(),
        user: target.api.user.to_string(),
        is_unfiltered: args.unfiltered,
        now: http_core::time::zulu(System::now()),
        ..CloudResources::default()
    };

    let pools = target.pool_names().await?.into_iter();
    let pools = pools.filter_map(|(role, pool)| Some((role.strip_prefix("backend:")?.to_owned(), pool)));
    let backends = guest.backends(&args.storage, &pools.collect()).map_err(anyhow::Error::msg)?;
    for (disk, backend) in guest.disks.iter().zip(backends) {
        resources.disks.push(resolve_disk(target, disk, backend).await?);
    }

    let bridges = Vec::from_iter(guest.cards.iter().map(|card| card.bridge.as_str()));
    let mut notes = unmatched_pairs("--network", &args.network, &bridges);
    notes.extend(unmatched_pairs("--storage", &args.storage, &guest.storages()));

    for card in &guest.cards {
        resources.cards.push(resolve_card(target, &args, card, &mut notes).await?);
    }

    let mut plan = guest.plan(&resources);
    let server = json!({"id": guest.id, "name": guest.name});
    plan.findings.extend(notes.into_iter().map(|note| Finding::new(false, "server", &server, note)));
    target.import_whole(plan, args.dry_run).await
}
