//! `loligo import vmware`: copies a VM's disks into new volumes, and makes a server of them.
//!
//! It uses the cloud's ordinary calls, and writes the volumes' images itself. Each step finds what an earlier
//! run has made, so the command can be repeated. `docs/operate/coming-from-vmware.md` is its manual.
//! - `vm`: the VM's files, by `folder`, `blob`, `disk` and `checksums`. `v2v`: their conversion.
//! - `survey`: what the cloud has. `ports`, `volumes`, `server`: what it gets. `copy`: the disks' bytes.

mod args;
mod blob;
mod checksums;
mod copy;
mod disk;
mod folder;
mod ports;
mod server;
mod summary;
mod survey;
mod v2v;
mod vm;
mod volumes;

pub use args::Args;

use crate::names::{check_pairs, find, unmatched_pairs};
use crate::target::Target;
use anyhow::{Context, anyhow, ensure};
use args::Drivers;
use cloud_api::IdOf;
use cloud_api::compute::servers::Server;
use cloud_api::identity::Project;
use cloud_client::Error;
use disk::DiskFiles;
use import_core::Finding;
use rados::Local;
use serde_json::json;
use server::NewServer;
use std::time::Duration;
use summary::Summary;
use survey::Survey;
use vm::Vm;
use vmware_core::{Hardware, Virtio};

/// Monitors that need longer have no quorum.
const MONITOR_TIMEOUT: Duration = Duration::from_secs(15);

/// One run of the command.
struct Import<'a> {
    args: &'a Args,
    admin: &'a Target,
    /// The same login in the project that gets the server.
    user: &'a Target,
    vm: Vm,
}

fn choose_drivers(args: &Args) -> anyhow::Result<Drivers> {
    match args.drivers {
        Some(Drivers::VirtV2v) => ensure!(v2v::is_installed(), "virt-v2v is not installed on this machine"),
        Some(drivers) => return Ok(drivers),
        None if !v2v::is_installed() => return Ok(Drivers::Emulated),
        None => {}
    }
    Ok(Drivers::VirtV2v)
}

/// A session in the project that the operator has named, unless the login has it already.
async fn project_session(admin: &Target, name: Option<&str>) -> anyhow::Result<Option<Target>> {
    let Some(name) = name else { return Ok(None) };
    let project = find::<Project>(admin, name).await?;
    if project == admin.api.project {
        return Ok(None);
    }

    let api = admin.api.in_project(&project).await.map_err(|error| match error {
        Error::LoginRefused(_) => anyhow!(
            "this login cannot work in the project {name}. It needs a password, and a role there: run `openstack \
             role add --user {} --project {} member`",
            admin.api.user.as_str(),
            project.as_str()
        ),
        other => other.into(),
    })?;
    Ok(Some(Target { api, report: admin.report.clone() }))
}

async fn connect(args: &Args) -> anyhow::Result<Local> {
    let (conf, _) = args.ceph.load()?;
    // Else each image that is opened would be logged.
    conf.set("debug_rbd", "0")?;
    Ok(tokio::time::timeout(MONITOR_TIMEOUT, Local::connect(&conf))
        .await
        .context("the monitors do not answer")??)
}

impl Import<'_> {
    fn hardware(&self, virtio: Virtio) -> anyhow::Result<Hardware> {
        Hardware::of(&self.vm.guest, virtio).map_err(anyhow::Error::msg)
    }

    /// Prints the notes and the refusals, and fails if there is a refusal.
    fn report_findings(&self, hardware: &Hardware, refusals: &[String]) -> anyhow::Result<()> {
        let guest = &self.vm.guest;
        let server = json!({"name": guest.name});

        let port_groups = Vec::from_iter(guest.cards.iter().map(|card| card.port_group.as_str()));
        let of_flags = unmatched_pairs("--network", &self.args.network, &port_groups);

        let of_cards = guest.cards.iter().flat_map(|card| card.notes(self.args.unfiltered));
        let notes = guest.notes.iter().chain(&hardware.notes).cloned().chain(of_cards).chain(of_flags);
        let notes = notes.map(|note| Finding::new(false, "server", &server, note));
        let refusals = refusals.iter().map(|why| Finding::new(true, "server", &server, why));
        self.admin.report.findings(notes.chain(refusals).collect())
    }

    /// Makes the flavor, ports, volumes and server. What may be refused comes before the long copy.
    async fn create(
        &self,
        survey: &Survey,
        rados: &Local,
        files: &[DiskFiles],
        hardware: &Hardware,
    ) -> anyhow::Result<IdOf<Server>> {
        let Import { args, admin, user, vm } = self;
        let flavor = server::provide_flavor(admin, user, &vm.guest).await?;

        let mut ports = Vec::new();
        for port in &survey.ports {
            ports.push(port.create(admin).await?);
        }

        let plans = survey.volumes(vm, files);
        let mut volumes = Vec::new();
        for plan in &plans {
            volumes.push(
                plan.prepare(user, &survey.unfinished)
                    .await
                    .with_context(|| format!("disk {}", plan.slot))?,
            );
        }
        for (plan, id) in plans.iter().zip(&volumes) {
            plan.fill(admin, rados, id).await.with_context(|| format!("disk {}", plan.slot))?;
        }

        // A VM that was started meanwhile would have disks of different ages.
        files.iter().try_for_each(DiskFiles::check_unchanged)?;
        vm.check_not_started(args.ignore_locks)?;

        let version = &vm.version();
        let server = NewServer {
            guest: &vm.guest,
            hardware,
            version,
            flavor,
            volumes,
            ports,
            is_stopped: !args.start,
        };
        server.create(user).await
    }

    /// The steps after the server's creation. Returns its status.
    async fn finish(&self, id: &IdOf<Server>) -> anyhow::Result<&'static str> {
        let status = server::await_built(self.user, id).await?;
        volumes::finish(self.user, &self.vm.guest.name).await?;
        v2v::remove_staging(&self.args.staging, &self.vm.version())?;
        Ok(status.as_str())
    }

    /// A repeated run after the server's creation changes nothing of it.
    async fn confirm(&self, id: &IdOf<Server>) -> anyhow::Result<()> {
        let name = &self.vm.guest.name;
        let is_unfinished = !volumes::unfinished(self.user, name).await?.is_empty();
        let status = match is_unfinished && !self.args.dry_run {
            true => self.finish(id).await?,
            false => self.user.call(self.user.api.show(id)).await?.status.as_str(),
        };

        self.admin.report.server(&summary::Imported { id: id.as_str(), status, name })
    }

    async fn run(mut self) -> anyhow::Result<()> {
        let Import { args, admin, user, .. } = self;
        let report = &admin.report;
        let drivers = choose_drivers(args)?;
        let mut hardware =
            self.hardware(if drivers == Drivers::Emulated { Virtio::NONE } else { Virtio::ALL })?;

        let survey = Survey::of(admin, user, &self.vm, drivers, args).await?;
        let refusals = [&self.vm.refusals[..], &survey.refusals].concat();
        if !refusals.is_empty() {
            report.server(&Summary::of(&self.vm, &hardware, args))?;
            return self.report_findings(&hardware, &refusals).context("nothing was imported");
        }

        let rados = connect(args)
            .await
            .context("the import writes to Ceph itself, so it needs --dir, or --conf and a key")?;
        self.vm.verify()?;
        if drivers == Drivers::VirtV2v {
            let note = "virt-v2v installs the virtio drivers in its copy. With --drivers emulated it comes unchanged.";
            self.vm.guest.notes.push(note.to_owned());
        }

        let mut files = self.vm.disks.clone();
        let mut locked_staging = None;
        if drivers == Drivers::VirtV2v && !args.dry_run {
            let staging = locked_staging.insert(v2v::Staging::open(&args.staging, &self.vm.version())?);
            let (converted, virtio) = staging.convert(&self.vm)?;
            files = converted;
            hardware = self.hardware(virtio)?;
            if !virtio.for_disks {
                hardware.notes.push("virt-v2v has found no virtio drivers for it.".to_owned());
            }
        }

        let mut summary = Summary::of(&self.vm, &hardware, args);
        if !args.dry_run {
            let id = self.create(&survey, &rados, &files, &hardware).await?;
            summary.status = Some(self.finish(&id).await?);
            summary.id = Some(id.to_string());
        }

        report.server(&summary)?;
        report.counts(survey.counts(&self.vm), args.dry_run)?;
        self.report_findings(&hardware, &[])
    }
}

async fn try_import(admin: &Target, args: &Args) -> anyhow::Result<()> {
    check_pairs("--network", &args.network)?;
    admin.call(admin.api.check_operator()).await.context("only an administrator imports")?;
    let session = project_session(admin, args.project.as_deref()).await?;
    let user = session.as_ref().unwrap_or(admin);

    let vm = Vm::open(args).with_context(|| args.file.display().to_string())?;
    let import = Import { args, admin, user, vm };
    if import.vm.refusals.is_empty()
        && let Some(id) = server::find(user, &import.vm.guest.name, &import.vm.version()).await?
    {
        return import.confirm(&id).await;
    }
    import.run().await
}

pub async fn import(admin: &Target, args: &Args) -> anyhow::Result<()> {
    // Its messages quote names from a stranger's files, and this is an operator's terminal.
    try_import(admin, args)
        .await
        .map_err(|error| anyhow!(format!("{error:#}").replace(char::is_control, "?")))
}
