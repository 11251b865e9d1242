//! A restore as a new server or volume.
//!
//! A [`Blueprint`] says what will be made. The user's own session creates it, so the cloud applies that
//! user's quotas and rights. The new volumes are then filled as in a restore in place.

use super::audit::Audit;
use super::leftovers::{Leftovers, UNFINISHED};
use super::new_server::ServerPlan;
use super::new_volumes::{Boot, NewVolumes, VolumePlan, find_key, name_volumes};
use super::observer::{Declined, Observer};
use super::plan::Request;
use super::report::{Report, Restored};
use super::{Restorer, disks, machine, quotas};
use crate::cloud::{self, await_status, items, text};
use crate::contents::is_generated;
use crate::saved;
use anyhow::{Context, ensure};
use backup::{Backup, Files, size};
use backup_api::saved::{Machine, VolumeSettings};
use backup_core::Kind;
use cloud_api::IdOf;
use cloud_api::compute::servers::Server;
use cloud_api::network::ports::Port;
use cloud_api::volume::volumes::Volume;
use cloud_client::{Api, ServerAction};
use runtime::say;
use std::collections::{BTreeMap, BTreeSet};
use steward_core::restores::{Created, NAME_CHARS_MAX, free_name};

/// What the user has chosen.
#[derive(Clone, Copy)]
pub struct NewOptions<'a> {
    /// The user's session. Its project gets the new one.
    pub api: &'a Api,
    /// Only the disk with this device, as a volume.
    pub device: Option<&'a str>,
    pub name: Option<&'a str>,
    pub is_stopped: bool,
    /// The id or name of the network for the cards whose saved network cannot be used.
    pub network: Option<&'a str>,
}

pub struct Blueprint<'a> {
    user: &'a Api,
    /// The steward's session, which outlasts the user's.
    admin: &'a Api,
    backup: &'a Backup,
    files: &'a Files,
    observer: &'a dyn Observer,
    audit: Audit<'a>,
    /// That of the backup's server, if it has one.
    machine: Machine,
    /// A server's root disk comes first.
    volumes: Vec<VolumePlan<'a>>,
    server: Option<ServerPlan<'a>>,
}

/// A volume gets its name last, so the cloud's refusal would come after all the work.
pub fn check_name(name: &str) -> Result<(), Declined> {
    let is_plain = name.trim() == name && !name.contains(char::is_control);
    if is_plain && (1..=NAME_CHARS_MAX).contains(&name.chars().count()) {
        return Ok(());
    }
    Err(Declined::because(format!(
        "a name has 1 to {NAME_CHARS_MAX} characters, no control character, and no blank at its ends"
    )))
}

impl<'a> Blueprint<'a> {
    /// Makes the checks that need no new resource. It changes nothing.
    pub async fn of(
        backup: &'a Backup,
        files: &'a Files,
        options: &NewOptions<'a>,
        admin: &'a Api,
        observer: &'a dyn Observer,
    ) -> anyhow::Result<Blueprint<'a>> {
        options.name.map(check_name).transpose()?;
        let settings = &files.manifest.settings;
        let mut blueprint = Blueprint {
            user: options.api,
            admin,
            backup,
            files,
            observer,
            audit: Audit::new(admin, observer),
            machine: saved::machine(settings)?.unwrap_or_else(|| machine::guess(files)),
            volumes: Vec::new(),
            server: None,
        };

        let devices = if backup.item.kind == Kind::Server && options.device.is_none() {
            let server = ServerPlan::of(files, options, admin).await?;
            server.check_networks(&blueprint.machine, &blueprint.audit, observer).await?;
            blueprint.server = Some(server);
            Vec::from_iter(items(&settings["devices"]).iter().map(text))
        } else {
            ensure!(
                !options.is_stopped,
                Declined::because("only a server can stay stopped, and this becomes a volume")
            );
            ensure!(
                options.network.is_none(),
                Declined::because("only a server has a network, and this becomes a volume")
            );
            let only = disks(files).next().map(|(node, _)| node.name.as_str());
            let device =
                options.device.or(only).context("it has no disk: `loligo backup dump` gives its files")?;
            ensure!(
                files.manifest.disks.contains_key(device),
                Declined::because("the backup has no such disk")
            );
            vec![device]
        };

        let present = options.api.list::<Volume>(&[]).await?;
        let mut taken = BTreeSet::from_iter(present.into_iter().filter_map(|volume| volume.name));
        for device in devices {
            let Some(mut volume) = blueprint.plan_volume(device).await? else { continue };
            let saved_name = volume.name.clone();
            volume.name = match options.name.filter(|_| blueprint.server.is_none()) {
                Some(chosen) => Some(chosen.to_owned()),
                None => {
                    volume.name.map(|saved| if saved.is_empty() { saved } else { free_name(&saved, &taken) })
                }
            };

            // Saved volumes may share a name.
            taken.extend(volume.name.clone().filter(|name| Some(name) != saved_name.as_ref()));
            blueprint.volumes.push(volume);
        }

        ensure!(!blueprint.volumes.is_empty(), Declined::because("the backup has no such disk"));
        Ok(blueprint)
    }

    /// `None` for a disk that the backup lacks, or that the cloud makes anew.
    async fn plan_volume(&self, device: &str) -> anyhow::Result<Option<VolumePlan<'a>>> {
        let files: &'a Files = self.files;
        let settings = &files.manifest.settings;
        let Some((node, disk)) = files.nodes.get(device).zip(files.manifest.disks.get(device)) else {
            self.observer.leave_out(&format!("the disk {device}"), "it was in another cluster or project");
            return Ok(None);
        };
        if self.server.is_some() && is_generated(disk) {
            return Ok(None);
        }

        let saved = &settings["volumes"][device];
        let mut plan = VolumePlan {
            node,
            saved,
            settings: VolumeSettings {
                key: find_key(self.admin, saved).await?,
                ..saved::volume_settings(saved)
            },
            name: saved["name"].as_str().map(str::to_owned),
            boot: Boot::of(saved),
            was_elsewhere: disk.cluster.is_some(),
        };
        if !saved.is_null() || self.backup.item.kind != Kind::Server {
            return Ok(Some(plan));
        }

        // It was one of the server's local disks.
        let server = self.server.as_ref().map_or(self.backup.name(), |server| &server.name);
        let stem = String::from_iter(server.chars().take(NAME_CHARS_MAX - 1 - device.len()));
        plan.name = Some(format!("{stem} {device}"));

        if settings["devices"][0] == device {
            let mut image_metadata = self.machine.image.clone().unwrap_or_default().properties;
            image_metadata.extend(self.machine.hardware.clone());
            plan.boot = Boot { is_bootable: true, image_metadata };
        }
        if self.server.is_some() {
            self.observer
                .note(&format!("the local disk {device} is a volume now, which outlives the server"));
        }
        Ok(Some(plan))
    }

    /// Of the new server, or else of the new volume.
    pub fn name(&self) -> Option<&str> {
        match &self.server {
            Some(server) => Some(&server.name),
            None => self.volumes.first()?.name.as_deref(),
        }
    }

    async fn check_quotas(&self) -> anyhow::Result<()> {
        let mut volume_gib = BTreeMap::<String, Vec<u64>>::new();
        for plan in &self.volumes {
            let volume_type = match self.new_volumes().find_type(plan.saved).await? {
                Some(volume_type) => volume_type,
                None => self.user.default_volume_type().await?,
            };
            volume_gib.entry(volume_type.name).or_default().push(plan.size_gib());
        }

        quotas::check(self.user, self.server.as_ref().map(|server| &server.flavor), volume_gib).await
    }

    /// For a dry run: names what the real one would leave out.
    async fn foresee_losses(&self) -> anyhow::Result<()> {
        for plan in &self.volumes {
            self.new_volumes().foresee_losses(plan).await?;
        }
        if let Some(server) = &self.server {
            server.foresee_losses(&self.machine, &self.audit, self.observer).await?;
        }
        Ok(())
    }

    fn announce(&self, report: &Report) -> anyhow::Result<()> {
        for VolumePlan { node, name, .. } in &self.volumes {
            let project = &self.user.project;
            let line =
                format!("a new volume in project {project} would get {}: {}", node.name, size(node.size));
            report.add(Restored::new("volume", name.as_deref().unwrap_or_default()), &line)?;
        }
        if let Some(ServerPlan { name, .. }) = &self.server {
            report.add(
                Restored::new("server", name),
                &format!("a new server {name:?} would start from them"),
            )?;
        }
        Ok(())
    }

    fn new_volumes(&self) -> NewVolumes<'_> {
        NewVolumes { user: self.user, admin: self.admin, audit: &self.audit, observer: self.observer }
    }

    /// A new server takes its hardware from its root volume, whose own settings may have changed since the
    /// saved server did that. So that volume gets those only when the server is there.
    fn boot_of_root(&self) -> Option<Boot> {
        self.server
            .as_ref()
            .map(|_| Boot { is_bootable: true, image_metadata: self.machine.hardware.clone() })
    }

    /// Creates the volumes, still empty.
    pub async fn create_volumes(&self, created: &mut Created) -> anyhow::Result<()> {
        let mut boot_of_root = self.boot_of_root();
        for plan in &self.volumes {
            let boot = boot_of_root.take().unwrap_or_else(|| plan.boot.clone());
            self.new_volumes().create(plan, &boot, created).await?;
        }
        Ok(())
    }

    /// Creates the server if there is one, and names in what all new records differ from the saved ones.
    pub async fn complete(&self, created: &mut Created) -> anyhow::Result<()> {
        let volumes = self.new_volumes();
        if let Some((server, boot)) = self.server.as_ref().zip(self.boot_of_root()) {
            server.create(&self.machine, &self.audit, self.observer, created).await?;

            let root = &self.volumes[0];
            volumes.change_boot(root, &created.volumes[0].id.as_str().into(), &boot, &root.boot).await?;
        }

        for (plan, new) in self.volumes.iter().zip(&created.volumes) {
            volumes.audit(plan, new).await?;
        }
        Ok(())
    }

    /// Gives all new volumes their data, or none.
    pub async fn fill(&self, restorer: &Restorer<'_>, created: &Created) -> anyhow::Result<()> {
        let devices = Vec::from_iter(created.volumes.iter().map(|volume| volume.device.clone()));
        let request = Request {
            backup: self.backup,
            files: self.files,
            devices: &devices,
            new_volumes: &created.volumes,
            observer: self.observer,
        };
        restorer.replace(&request).await
    }
}

impl Restorer<'_> {
    /// As a new volume or server, for a command.
    pub async fn as_new(&self, backup: &Backup, options: &NewOptions<'_>) -> anyhow::Result<()> {
        let files = self.repository.files(backup).await?;
        let admin = cloud::log_in(self.cluster.settings().await?.0.cloud.as_ref()).await?;
        let deputy = Box::pin(self.appoint_deputy(&files, options, &admin, self.report)).await?;

        let api = deputy.as_ref().map_or(options.api, |deputy| &deputy.api);
        let restored = Box::pin(self.create(backup, &files, &NewOptions { api, ..*options }, &admin)).await;
        if let Some(deputy) = deputy {
            deputy.dismiss(self.report).await;
        }
        restored
    }

    /// A command's login can be renewed, so the server comes last. One that is killed leaves no empty server.
    async fn create(
        &self,
        backup: &Backup,
        files: &Files,
        options: &NewOptions<'_>,
        admin: &Api,
    ) -> anyhow::Result<()> {
        let blueprint = Blueprint::of(backup, files, options, admin, self.report).await?;
        blueprint.volumes.iter().try_for_each(|volume| self.repository.check_disk(volume.node))?;
        blueprint.check_quotas().await?;
        self.name_snapshots_left_behind(backup, files);
        if self.is_dry_run {
            Box::pin(blueprint.foresee_losses()).await?;
            return blueprint.announce(self.report);
        }

        let mut created = Created::default();
        let fill = async {
            blueprint.create_volumes(&mut created).await?;
            blueprint.fill(self, &created).await
        };
        if let Err(error) = fill.await {
            // Half a volume must not pass for a whole one.
            let project = options.api.project.as_str();
            let leftovers = Leftovers { cluster: self.cluster, api: admin, project, created: &created };
            match leftovers.remove().await {
                Ok(true) => {}
                Ok(false) => say::aside(&format!("the volumes named {UNFINISHED:?} may be in use, and stay")),
                Err(error) => say::aside(&format!("the volumes named {UNFINISHED:?} stay: {error:#}")),
            }
            return Err(error);
        }

        let report = |kind, name: Option<&str>, id: &String| {
            let restored = Restored { id: Some(id.clone()), ..Restored::new(kind, name.unwrap_or_default()) };
            self.report.add(restored, &format!("{kind} {id} is restored"))
        };
        name_volumes(options.api, &created).await?;
        created.volumes.iter().try_for_each(|volume| report("volume", volume.name.as_deref(), &volume.id))?;

        if let Err(error) = blueprint.complete(&mut created).await {
            // They would keep the saved addresses from the next attempt.
            for port in created.ports.iter().filter(|_| created.server.is_none()) {
                if let Err(error) = admin.delete(&IdOf::<Port>::from(port)).await {
                    say::aside(&format!("the port {port} stays: {error}"));
                }
            }
            return Err(error);
        }
        let Some((id, plan)) = created.server.as_ref().zip(blueprint.server.as_ref()) else { return Ok(()) };
        report("server", blueprint.name(), id)?;

        if plan.is_level_4 && !options.is_stopped {
            let id = IdOf::<Server>::from(id);
            options
                .api
                .act_on_server(&id, ServerAction::Start)
                .await
                .context("the new server was not started")?;
            await_status(admin, &id, |server| server.status.as_str(), "active").await?;
        }
        Ok(())
    }
}
