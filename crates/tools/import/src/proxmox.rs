//! `loligo import proxmox`: finds a guest's images, networks and project in this cloud.

use crate::source::encoded;
use crate::target::{Target, items};
use anyhow::{Context, bail, ensure};
use import_core::Pools;
use import_core::field;
use import_core::proxmox::{Card, Disk, Guest, Places};
use runtime::System;
use serde_json::{Value, json};
use std::path::PathBuf;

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
    /// The backend for a storage, if several have images of one name; may be repeated
    #[arg(long, value_name = "STORAGE=BACKEND", value_parser = pair)]
    storage: Vec<(String, String)>,
    /// Change nothing, and name what cannot come
    #[arg(long)]
    dry_run: bool,
}

fn pair(text: &str) -> Result<(String, String), &'static str> {
    text.split_once('=')
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .ok_or("expected two names and =")
}

fn mapped<'a>(pairs: &'a [(String, String)], key: &str) -> Option<&'a str> {
    pairs.iter().find(|(from, _)| from == key).map(|(_, to)| to.as_str())
}

/// The id of what has this name or id.
async fn find(target: &Target, path: &str, word: &str) -> anyhow::Result<String> {
    let key = path.rsplit('/').next().unwrap_or_default();
    let named = target.api.get(&format!("{path}?name={}", encoded(word))).await?;
    match items(&named, key).collect::<Vec<_>>()[..] {
        [one] => Ok(field(one, "id").to_owned()),
        [] => {
            let found = target.api.get(&format!("{path}/{}", encoded(word))).await;
            found.ok().map(|_| word.to_owned()).with_context(|| format!("none of the {key} is called {word}"))
        }
        _ => bail!("several {key} are called {word}: give an id"),
    }
}

async fn place_disk(
    target: &Target,
    args: &Args,
    pools: &Pools,
    disk: &Disk,
) -> anyhow::Result<(String, u64)> {
    let (Disk { image, storage, .. }, chosen) = (disk, mapped(&args.storage, &disk.storage));
    let holders = pools
        .iter()
        .filter(|(_, names)| names.contains(image))
        .filter_map(|(role, _)| role.strip_prefix("backend:"));
    let backend =
        match holders.filter(|name| chosen.is_none_or(|chosen| chosen == *name)).collect::<Vec<_>>()[..] {
            [backend] => backend,
            [] => bail!(
                "no backend has the image {image}: add the pool of {storage} with `loligo cloud backend add`"
            ),
            _ => bail!("several backends have an image {image}: give --storage {storage}=BACKEND"),
        };
    let bytes = target.image(&format!("backend:{backend}"), image).await?["bytes"].as_u64();
    Ok((
        backend.to_owned(),
        bytes.filter(|bytes| *bytes > 0).with_context(|| format!("{image} cannot be opened"))?,
    ))
}

/// An address that only the guest knows is none of its port's.
async fn place_card(target: &Target, args: &Args, card: &Card) -> anyhow::Result<(String, Value)> {
    let word = mapped(&args.network, &card.bridge)
        .with_context(|| format!("give --network {}=NETWORK", card.bridge))?;
    let network = find(target, "/network/v2.0/networks", word).await?;
    let subnets = target.api.get(&format!("/network/v2.0/subnets?network_id={}", encoded(&network))).await?;
    let fixed_ip = |address| {
        let has = |subnet: &&Value| {
            field(subnet, "cidr").parse::<ipnet::IpNet>().is_ok_and(|net| net.contains(address))
        };
        let subnet = items(&subnets, "subnets")
            .find(has)
            .with_context(|| format!("{word} has no subnet for {address}"))?;
        Ok(json!({"subnet_id": subnet["id"], "ip_address": address}))
    };
    let fixed_ips = card.addresses.iter().map(fixed_ip).collect::<anyhow::Result<_>>()?;
    Ok((network, fixed_ips))
}

pub async fn import(target: &Target, args: Args) -> anyhow::Result<()> {
    let (guest, pools) = (crate::files::read(&args.file, Guest::parse)?, target.pools().await?);
    let owner = [find(target, "/identity/v3/projects", &args.project).await?, target.api.user.clone()];
    let mut places =
        Places { owner, disks: Vec::new(), cards: Vec::new(), now: http_core::time::zulu(System::now()) };
    for disk in &guest.disks {
        ensure!(
            ["vm-", "base-"].iter().any(|own| disk.image.starts_with(own)),
            "{} is no name of Proxmox's",
            disk.image
        );
        places.disks.push(place_disk(target, &args, &pools, disk).await?);
    }
    for card in &guest.cards {
        places.cards.push(place_card(target, &args, card).await?);
    }
    target
        .import(
            guest
                .plan(places)
                .map_err(anyhow::Error::msg)
                .with_context(|| args.file.display().to_string())?,
            args.dry_run,
        )
        .await
}
