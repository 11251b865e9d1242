//! The first resources of a new cloud: flavors, networks, a security group and images. Flavors and networks
//! have DevStack's names. Each function leaves alone what an earlier run has made.

use crate::blocking::block_on;
use anyhow::{Context, ensure};
use cloud_api::IdOf;
use cloud_api::compute::flavors::Flavor;
use cloud_api::image::{Image, NewImage};
use cloud_api::network::groups::Rule;
use cloud_api::network::ports::Port;
use cloud_api::network::qos::Direction;
use cloud_client::{Api, Call, FlavorSpec, Openrc, RouterInterface, RuleSpec, SubnetSpec};
use deploy_core::initial::Resource;
pub use deploy_core::initial::{FirstNetworks, PUBLIC};
use deploy_core::{Failure, files};
use std::fs::File;
use std::io::Read;
use std::path::Path;

/// An image is uploaded from memory.
pub const IMAGE_BYTES_MAX: u64 = 2 << 30;

/// Name, processors, MiB of memory, GiB of disk.
const FLAVORS: [(&str, u32, u64, u64); 4] = [
    ("m1.tiny", 1, 512, 1),
    ("m1.small", 1, 2048, 20),
    ("m1.medium", 2, 4096, 40),
    ("m1.large", 4, 8192, 80),
];

/// Sends a call that creates a resource of the network service, unless the project has one that `is_it`.
/// Gives the id of either.
async fn have<R: cloud_client::Resource>(
    api: &Api,
    create: Call<'_, IdOf<R>>,
    is_it: impl Fn(&R) -> bool,
) -> anyhow::Result<IdOf<R>> {
    let all = api.list::<R>(&[("project_id", api.project.as_str())]).await?;
    match all.into_iter().find(is_it) {
        Some(old) => Ok(old.id()),
        None => Ok(create.await?),
    }
}

/// Makes the flavors whose names and ids are free.
pub async fn flavors(api: &Api) -> anyhow::Result<()> {
    let all = api.list::<Flavor>(&[("is_public", "None")]).await?;
    for (id, (name, vcpus, ram_mib, disk_gib)) in (1..).map(|id: u32| id.to_string()).zip(FLAVORS) {
        if !all.iter().any(|old| old.summary.id.as_str() == id || old.summary.name == name) {
            api.create_flavor(FlavorSpec { id: &id, name, vcpus, ram_mib, disk_gib }).await?;
        }
    }

    Ok(())
}

/// Makes the networks `public` and `private`, a router between them, and the security group.
pub async fn networks(api: &Api, desired: &FirstNetworks) -> anyhow::Result<()> {
    const PRIVATE: &str = "private";
    const ROUTER: &str = "router1";

    let public = have(api, api.create_external_network(PUBLIC, PUBLIC), |old| old.name == PUBLIC).await?;
    let subnet = SubnetSpec {
        name: "public-subnet",
        network: public.clone(),
        cidr: &desired.gateway.trunc().to_string(),
        gateway: Some(desired.gateway.addr().into()),
        allocation_pool: desired.floating.map(|(first, last)| first.into()..=last.into()),
        disable_dhcp: true,
        ..SubnetSpec::default()
    };
    have(api, api.create_subnet(&subnet), |old| old.name == subnet.name).await?;

    let private = have(api, api.create_network(PRIVATE), |old| old.name == PRIVATE).await?;
    let subnet = SubnetSpec {
        name: "private-subnet",
        network: private.clone(),
        cidr: &desired.private.to_string(),
        dns_nameservers: desired.dns.iter().map(ToString::to_string).collect(),
        ..SubnetSpec::default()
    };
    let subnet = have(api, api.create_subnet(&subnet), |old| old.name == subnet.name).await?;

    let router = have(api, api.create_router(ROUTER, Some(&public)), |old| old.name == ROUTER).await?;
    let interfaces = api.list::<Port>(&[("device_id", router.as_str()), ("network_id", private.as_str())]);
    if interfaces.await?.is_empty() {
        api.add_router_interface(&router, RouterInterface::Subnet(&subnet)).await?;
    }

    security_group(api).await
}

/// Makes the group `ssh`, which lets ssh and ping in. The group `default` stays closed.
async fn security_group(api: &Api) -> anyhow::Result<()> {
    const NAME: &str = "ssh";
    let group =
        have(api, api.create_security_group(NAME, "Lets ssh and ping in"), |old| old.name == NAME).await?;

    for (description, protocol, ports) in [("ssh", "tcp", Some(("22", "22"))), ("ping", "icmp", None)] {
        let rule = RuleSpec {
            group: &group,
            description: Some(description),
            direction: Direction::Ingress,
            protocol: Some(protocol),
            ports,
            remote: None,
        };
        let is_it = |old: &Rule| {
            old.security_group_id == group && old.selector.description.as_deref() == rule.description
        };
        have(api, api.create_rule(&rule), is_it).await?;
    }

    Ok(())
}

/// Makes a public image, unless the project has one of this name. Only then is its file read.
pub async fn image(
    api: &Api,
    name: &str,
    file: &str,
    read: impl FnOnce() -> anyhow::Result<Vec<u8>>,
) -> anyhow::Result<()> {
    let all = api.list::<Image>(&[("name", name), ("owner", api.project.as_str())]).await?;
    let is_unfinished = |old: &Image| matches!(old.status.as_str(), "queued" | "saving" | "killed");
    if !all.iter().all(is_unfinished) {
        return Ok(());
    }
    for old in &all {
        api.delete(&old.id).await?;
    }

    let disk = read()?;
    let format = disk_format(file, &disk);
    let new = NewImage {
        name: Some(name.to_owned()),
        visibility: Some("public".to_owned()),
        ..NewImage::bare(format)
    };
    let id = api.create_image(new).await?.id;
    Ok(api.upload_image(&id, disk.into()).await?)
}

/// The format to declare; the cloud checks it. Distributions also ship qcow2 as `.img`.
pub fn disk_format(file: &str, disk: &[u8]) -> &'static str {
    if disk.starts_with(b"QFI\xfb") {
        return "qcow2";
    }
    let ending = Path::new(file).extension().unwrap_or_default();
    let known = ["qcow2", "iso", "vmdk", "vdi", "vhd", "vhdx"];
    known.into_iter().find(|format| ending.eq_ignore_ascii_case(format)).unwrap_or("raw")
}

/// Opens an image's file, if `apply` can upload it.
pub fn open_image(path: &str) -> anyhow::Result<File> {
    let found = std::fs::metadata(path).with_context(|| format!("cannot read {path}"))?;
    ensure!(found.is_file() && found.len() > 0, "{path} is empty, or no file");
    let limit = IMAGE_BYTES_MAX >> 30;
    ensure!(found.len() <= IMAGE_BYTES_MAX, "{path} has more than {limit} GiB: use `openstack image create`");
    File::open(path).with_context(|| format!("cannot read {path}"))
}

fn read_image(path: &str) -> anyhow::Result<Vec<u8>> {
    let mut disk = Vec::new();
    open_image(path)?.read_to_end(&mut disk).with_context(|| format!("cannot read {path}"))?;
    Ok(disk)
}

/// Creates a resource of `[initial]`, with the working folder's login.
pub(crate) fn create(resource: &Resource) -> anyhow::Result<()> {
    let work = async {
        let api = Openrc::read(Path::new(files::OPENRC))?.open().await?;
        match resource {
            Resource::Flavors => flavors(&api).await,
            Resource::Networks(desired) => networks(&api, desired).await,
            Resource::Image { name, file } => image(&api, name, file, || read_image(file)).await,
        }
    };

    block_on(work).map_err(|e| {
        let next = "mend that and apply again, or take it out of [initial]; the hosts are ready";
        Failure::new(format!("cannot create {resource}: {e:#}"), next).into()
    })
}
