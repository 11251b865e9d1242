//! [`DiskChecks`]: what must hold before QEMU opens an RBD image, be it for a start, a resume, a hot attach
//! or a live migration.
//!
//! - The image is the volume's own. The name of an imported or managed volume may have gone to another image.
//! - If the guest loads Ceph's librbd, the cloud has the address at which the image's cluster sees this host.
//!   A fence by address would otherwise miss it behind NAT. Our librbd goes by the host's own address.
//!
//! Neither check needs the cloud unless the address is new.

use crate::addresses::CephAddresses;
use crate::{guest_login, seen_address};
use agent_core::Storage;
use anyhow::{Context, bail};
use futures_util::future::try_join_all;
use host_state::source::DiskSource;
use host_state::{DesiredHostState, Disk, volume_tag};
use libvirt::core::xml::Device;
use libvirt::core::{Fault, MigrationStep, Outcome, Ticket, VirtCommand};
use rados::{Errno, Local};
use rbd_core::{directory, metadata, names};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::timeout;
use uuid::Uuid;

/// For all checks of one image.
const TIMEOUT: Duration = Duration::from_secs(40);

/// A command that has waited for the checks, and their result.
struct Checked {
    ticket: Ticket,
    command: VirtCommand,
    result: anyhow::Result<()>,
}

/// What follows from the checks of a command.
pub enum Verdict {
    Submit(Ticket, VirtCommand),
    Refuse(Ticket, Fault),
}

/// An image that a guest is about to open.
struct Image {
    /// `POOL/IMAGE`.
    name: String,
    source: Option<DiskSource>,
    volume_tag: Option<String>,
}

/// All that a check needs to reach the storage and the cloud.
#[derive(Clone)]
struct Checker {
    ceph_conf: PathBuf,
    own_monitors: Vec<(String, u16)>,
    addresses: Rc<CephAddresses>,
    guests_use_cephs_librbd: bool,
}

pub struct DiskChecks {
    /// A host without real guests has none.
    checker: Option<Checker>,
    disks: BTreeMap<Uuid, Vec<Disk>>,
    /// The new images of the disks that move. Each has been checked once.
    copies: BTreeSet<String>,
    /// Why each attach was refused, while libvirt is asked whether the guest has that disk already.
    refused_attaches: BTreeMap<Ticket, Fault>,
    tasks: JoinSet<Option<Checked>>,
}

async fn check_tag(client: Local, image: &str, volume: &str) -> anyhow::Result<()> {
    let (pool, name) = guest_login::open_pool(client, image).await?;
    let header = match directory::id_of(&pool, name).await {
        Err(Errno::ENOENT) => bail!("the image is not there"),
        id => names::header(&id?),
    };

    match metadata::get(&pool, &header, volume_tag::KEY).await {
        Ok(tag) if tag == volume.as_bytes() => return Ok(()),
        Ok(_) | Err(Errno::ENOENT) => {}
        Err(e) => return Err(e.into()),
    }
    match metadata::get(&pool, &header, &volume_tag::further_key(volume)).await {
        Ok(_) => Ok(()),
        Err(Errno::ENOENT) => bail!(volume_tag::mismatch(name, volume)),
        Err(e) => Err(e.into()),
    }
}

impl Checker {
    fn is_needed(&self, disk: &Disk) -> bool {
        // A gateway opens the image of a disk that goes by iSCSI.
        if disk.leaves || disk.options.is_empty || matches!(disk.source, Some(DiskSource::Iscsi(_))) {
            return false;
        }

        disk.volume_tag.is_some() || self.guests_use_cephs_librbd
    }

    fn monitors<'a>(&'a self, source: Option<&'a DiskSource>) -> &'a [(String, u16)] {
        match source.map(DiskSource::monitors) {
            None | Some([]) => &self.own_monitors,
            Some(monitors) => monitors,
        }
    }

    async fn check(&self, image: &Image) -> anyhow::Result<()> {
        let source = image.source.as_ref();
        let check = async {
            if self.guests_use_cephs_librbd {
                let seen = seen_address::ask_all(self.monitors(source)).await?;
                self.addresses.report_seen(seen).await?;
            }
            if let Some(volume) = &image.volume_tag {
                let client = guest_login::connect(&self.ceph_conf, &self.own_monitors, source).await?;
                check_tag(client, &image.name, volume).await?;
            }
            anyhow::Ok(())
        };

        let result = timeout(TIMEOUT, check).await.context("its check has timed out").flatten();
        result.with_context(|| format!("{} is not opened", image.name))
    }
}

impl DiskChecks {
    pub fn new(ceph_conf: Option<PathBuf>, storage: &Storage, addresses: Rc<CephAddresses>) -> DiskChecks {
        let guests_use_cephs_librbd = storage.client_lib.is_none();
        let checker =
            |ceph_conf| Checker { ceph_conf, own_monitors: Vec::new(), addresses, guests_use_cephs_librbd };

        DiskChecks {
            checker: ceph_conf.map(checker),
            disks: BTreeMap::new(),
            copies: BTreeSet::new(),
            refused_attaches: BTreeMap::new(),
            tasks: JoinSet::new(),
        }
    }

    pub fn set_desired(&mut self, desired: &DesiredHostState) {
        let Some(checker) = &mut self.checker else { return };
        if let Some(storage) = &desired.storage {
            checker.own_monitors.clone_from(&storage.monitors);
        }

        self.disks.clear();
        for server in &desired.servers {
            if let Ok(id) = server.id.parse() {
                self.disks.insert(id, server.disks.clone());
            }
        }

        // The steps of a copy wait for no check, because its cancellation must work without that cluster.
        let checked = std::mem::take(&mut self.copies);
        for copy in self.disks.values().flatten().filter_map(|disk| disk.copy.as_ref()) {
            self.copies.insert(copy.image.clone());
            if checked.contains(&copy.image) {
                continue;
            }

            let image = Image { name: copy.image.clone(), source: copy.source.clone(), volume_tag: None };
            let checker = checker.clone();
            self.tasks.spawn_local(async move {
                if let Err(e) = checker.check(&image).await {
                    tracing::warn!("the host's address in a move's new cluster is not known: {e:#}");
                }
                None
            });
        }
    }

    /// The disks that QEMU opens for a command.
    fn opened_by(&self, command: &VirtCommand) -> Vec<&Disk> {
        let disks_of = |server: &Uuid| self.disks.get(server).into_iter().flatten();

        match command {
            VirtCommand::Start(server)
            | VirtCommand::Restore(server)
            | VirtCommand::Migrate(server, MigrationStep::Prepare { .. }) => disks_of(server).collect(),
            VirtCommand::Attach(server, device) => match &**device {
                Device::Disk(new) => disks_of(server).filter(|disk| disk.target == new.target).collect(),
                Device::Interface(_) => Vec::new(),
            },
            _ => Vec::new(),
        }
    }

    /// Takes a command that needs checks, which comes back from [`DiskChecks::next`]. Returns any other.
    pub fn intercept(&mut self, ticket: Ticket, command: VirtCommand) -> Option<VirtCommand> {
        let Some(checker) = &self.checker else { return Some(command) };

        let mut images = Vec::new();
        for disk in self.opened_by(&command).into_iter().filter(|disk| checker.is_needed(disk)) {
            let Disk { image, source, volume_tag, .. } = disk.clone();
            images.push(Image { name: image, source, volume_tag });
        }
        if images.is_empty() {
            return Some(command);
        }

        let checker = checker.clone();
        self.tasks.spawn_local(async move {
            let result = try_join_all(images.iter().map(|image| checker.check(image))).await;
            Some(Checked { ticket, command, result: result.map(drop) })
        });
        None
    }

    /// The verdict on the next command whose checks have ended. `None` at once if none is being checked.
    pub async fn next(&mut self) -> Option<Verdict> {
        loop {
            if let Some(checked) = self.tasks.join_next().await?.expect("no task is cancelled or panics") {
                return Some(self.judge(checked));
            }
        }
    }

    fn judge(&mut self, Checked { ticket, command, result }: Checked) -> Verdict {
        let Err(error) = result else { return Verdict::Submit(ticket, command) };
        let fault = Fault::Precondition(format!("{error:#}"));

        // A new agent attaches all disks again. A guest that has the disk keeps the image that it has opened.
        if let VirtCommand::Attach(server, device) = command {
            self.refused_attaches.insert(ticket, fault);
            return Verdict::Submit(ticket, VirtCommand::FindDevice(server, device));
        }
        Verdict::Refuse(ticket, fault)
    }

    /// Gives a refused attach its fault, unless the guest has that disk.
    pub fn after(&mut self, ticket: Ticket, result: &mut Result<Outcome, Fault>) {
        if let Some(fault) = self.refused_attaches.remove(&ticket)
            && !matches!(result, Ok(Outcome::HasDevice(true)))
        {
            *result = Err(fault);
        }
    }
}
