//! The volumes of a restore as a new server or volume, while they are still empty.

use super::audit::{Audit, Successor, attempt};
use super::leftovers::{UNFINISHED, unless_gone};
use super::observer::{Declined, Observer};
use super::{GIB, obstacles};
use crate::cloud::{self, await_status, text};
use crate::saved::{self, texts};
use anyhow::{Context, bail, ensure};
use backup_api::saved::VolumeSettings;
use backup_core::Node;
use cloud_api::IdOf;
use cloud_api::compute::operator::{CheckRestore, PlannedVolume};
use cloud_api::volume::types::VolumeType;
use cloud_api::volume::volumes::Volume;
use cloud_client::{Api, VolumeAction, VolumeSpec};
use serde_json::Value;
use std::collections::BTreeMap;
use steward_core::differences::Relation;
use steward_core::restores::{Created, NewVolume};

/// The most image properties that one request can give a volume.
const PROPERTIES_MAX: usize = 128;
const TYPE_IS_GONE: &str = "the type is gone, or the project may no longer use it";
const ZONE_REFUSES: &str = "that zone did not take the volume";
const NO_BACKEND: &str = "no backend of its type took the volume";
const IN_NO_GROUP: &str = "a new volume is in no group";

/// How a server boots from a volume.
#[derive(Clone, Default)]
pub struct Boot {
    pub is_bootable: bool,
    pub image_metadata: BTreeMap<String, String>,
}

impl Boot {
    pub fn of(volume: &Value) -> Boot {
        Boot {
            is_bootable: volume["bootable"] == "true",
            image_metadata: texts(&volume["volume_image_metadata"]),
        }
    }
}

pub struct VolumePlan<'a> {
    pub node: &'a Node,
    /// What the cloud said of the volume. Null for a server's local disk.
    pub saved: &'a Value,
    pub settings: VolumeSettings,
    pub name: Option<String>,
    pub boot: Boot,
    /// The saved disk was in another cluster, which may be lost.
    pub was_elsewhere: bool,
}

impl VolumePlan<'_> {
    pub fn size_gib(&self) -> u64 {
        match self.saved["size"].as_u64() {
            // The image of an encrypted volume is larger by its header.
            Some(gib) if self.settings.key.is_some() => gib.max(self.node.size / GIB),
            _ => self.node.size.div_ceil(GIB).max(1),
        }
    }
}

/// The sealed key of an encrypted volume. Older backups lack it, but their volume may still have it.
pub async fn find_key(admin: &Api, saved: &Value) -> anyhow::Result<Option<String>> {
    let key = saved::volume_settings(saved).key;
    if saved["encrypted"] != true || key.is_some() {
        return Ok(key);
    }

    let id = text(&saved["id"]).into();
    let mut key = None;
    if let Some(present) = unless_gone(cloud::volume(admin, &id).await)?
        && saved.get("encryption_key_id").is_none_or(|id| id.as_str() == present.encryption_key_id.as_deref())
    {
        key = saved::volume_settings(&saved::read_volume(admin, &id).await?).key;
    }

    let reason = "this backup is too old to have the key of its encrypted volume: restore it with its cloud";
    key.map(Some).context(Declined::because(reason))
}

pub struct NewVolumes<'a> {
    pub user: &'a Api,
    pub admin: &'a Api,
    pub audit: &'a Audit<'a>,
    pub observer: &'a dyn Observer,
}

impl NewVolumes<'_> {
    /// The saved type, or one that has its name now. `None` leaves it to the project's default.
    pub async fn find_type(&self, saved: &Value) -> anyhow::Result<Option<VolumeType>> {
        let Some(name) = saved["volume_type"].as_str() else { return Ok(None) };

        let mut types = self.user.list::<VolumeType>(&[("is_public", "None")]).await?;
        let same = types.iter().position(|kind| saved["volume_type_id"] == kind.id.as_str());
        let found = same.or_else(|| types.iter().position(|kind| kind.name == name));
        if found.is_none() {
            self.audit.explain(text(&saved["id"]), "volume_type_id", TYPE_IS_GONE);
        }
        Ok(found.map(|position| types.swap_remove(position)))
    }

    async fn obstacle(
        &self,
        plan: &VolumePlan<'_>,
        volume_type: &VolumeType,
        zone: Option<&str>,
    ) -> anyhow::Result<Option<String>> {
        let volume = PlannedVolume {
            volume_type_id: volume_type.id.to_string(),
            size_gib: plan.size_gib(),
            availability_zone: zone.map(str::to_owned),
            sealed_key: plan.settings.key.clone(),
        };
        let project_id = self.user.project.to_string();
        let parts = CheckRestore { project_id, volume: Some(volume), ..CheckRestore::default() };
        obstacles::find(self.admin, self.observer, &parts).await
    }

    /// For a dry run: names what the new volume would lack, and fails if [`NewVolumes::create`] would.
    pub async fn foresee_losses(&self, plan: &VolumePlan<'_>) -> anyhow::Result<()> {
        let saved = plan.saved;
        let label = match saved {
            Value::Null => format!("the disk {}", plan.node.name),
            _ => saved::volume_label(saved),
        };
        let lose =
            |field: &str, reason: &str| self.observer.leave_out(&format!("the {field} of {label}"), reason);

        let volume_type = match self.find_type(saved).await? {
            Some(volume_type) => volume_type,
            None => {
                if saved["volume_type"].is_string() {
                    lose("volume_type_id", TYPE_IS_GONE);
                }
                self.user.default_volume_type().await?
            }
        };

        let zone = saved["availability_zone"].as_str();
        let mut obstacle = self.obstacle(plan, &volume_type, zone).await?;
        if obstacle.is_some() && zone.is_some() {
            obstacle = self.obstacle(plan, &volume_type, None).await?;
            if obstacle.is_none() {
                lose("availability_zone", ZONE_REFUSES);
            }
        }
        if obstacle.is_some() && plan.was_elsewhere && plan.settings.key.is_none() {
            lose("volume_type_id", NO_BACKEND);
            obstacle = self.obstacle(plan, &self.user.default_volume_type().await?, None).await?;
        }
        if let Some(obstacle) = obstacle {
            bail!(Declined::because(format!("the cloud would not make {label}: {obstacle}")));
        }

        if saved["group_id"].is_string()
            && unless_gone(self.admin.show::<Volume>(&text(&saved["id"]).into()).await)?.is_none()
        {
            lose("group_id", IN_NO_GROUP);
        }
        Ok(())
    }

    async fn try_create(
        &self,
        plan: &VolumePlan<'_>,
        spec: &VolumeSpec<'_>,
        created: &mut Created,
    ) -> anyhow::Result<IdOf<Volume>> {
        let id = self.user.create_volume(spec).await?;
        let device = plan.node.name.clone();
        created.volumes.push(NewVolume { device, id: id.to_string(), name: plan.name.clone() });
        self.observer.created(created).await?;

        await_status(self.admin, &id, |volume| &volume.status, "available").await?;
        Ok(id)
    }

    /// Deletes the volume that an attempt has added to the first `count`, if it has got that far.
    async fn forget_failed(&self, created: &mut Created, count: usize) -> anyhow::Result<()> {
        if let Some(failed) = created.volumes.get(count) {
            self.admin.delete(&IdOf::<Volume>::from(&failed.id)).await?;
            created.volumes.truncate(count);
        }
        Ok(())
    }

    /// Makes a volume like the saved one, which boots as `boot` says.
    pub async fn create(
        &self,
        plan: &VolumePlan<'_>,
        boot: &Boot,
        created: &mut Created,
    ) -> anyhow::Result<()> {
        let VolumePlan { saved, settings, .. } = plan;
        let volume_type = self.find_type(saved).await?;
        let mut spec = VolumeSpec {
            name: UNFINISHED,
            description: saved["description"].as_str(),
            size_gib: plan.size_gib(),
            volume_type: volume_type.as_ref().map(|kind| kind.id.as_str()),
            metadata: settings.metadata.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect(),
            availability_zone: saved["availability_zone"].as_str(),
            sealed_key: settings.key.as_deref(),
            source: None,
        };

        let count = created.volumes.len();
        let mut made = self.try_create(plan, &spec, created).await;

        // The zone may be gone, or may have no backend for the type any more.
        if made.is_err() && spec.availability_zone.take().is_some() {
            self.forget_failed(created, count).await?;
            self.audit.explain(text(&saved["id"]), "availability_zone", ZONE_REFUSES);
            made = self.try_create(plan, &spec, created).await;
        }

        // The cloud has accepted the request, so neither a quota nor a right stands against the type.
        let has_no_backend = made.is_err() && created.volumes.len() > count;
        if has_no_backend && plan.was_elsewhere && settings.key.is_none() {
            self.forget_failed(created, count).await?;
            for field in ["volume_type", "volume_type_id"] {
                self.audit.explain(text(&saved["id"]), field, NO_BACKEND);
            }
            spec.volume_type = None;
            made = self.try_create(plan, &spec, created).await;
        }
        let id = made?;

        // A node of release 0.5 ignores the key.
        let key_id = cloud::volume(self.admin, &id).await?.encryption_key_id;
        let has_saved_key = match settings.key {
            Some(_) => saved.get("encryption_key_id").is_none_or(|saved| saved.as_str() == key_id.as_deref()),
            None => key_id.is_none(),
        };
        ensure!(has_saved_key, Declined::because("its volume type is encrypted in another way now"));

        if let Some(flag) = settings.readonly {
            self.user.act_on_volume(&id, VolumeAction::SetReadOnly(flag)).await?;
        }
        self.change_boot(plan, &id, &Boot::default(), boot).await
    }

    pub async fn change_boot(
        &self,
        plan: &VolumePlan<'_>,
        id: &IdOf<Volume>,
        from: &Boot,
        to: &Boot,
    ) -> anyhow::Result<()> {
        if from.is_bootable != to.is_bootable {
            self.user.act_on_volume(id, VolumeAction::SetBootable(to.is_bootable)).await?;
        }
        for key in from.image_metadata.keys().filter(|key| !to.image_metadata.contains_key(*key)) {
            self.user.act_on_volume(id, VolumeAction::UnsetImageMetadata(key)).await?;
        }

        let changed =
            to.image_metadata.iter().filter(|(key, value)| from.image_metadata.get(*key) != Some(value));
        let changed = Vec::from_iter(changed.map(|(key, value)| (key.as_str(), value.as_str())));
        for part in changed.chunks(PROPERTIES_MAX) {
            let together = part.iter().copied().collect();
            if attempt(self.user.act_on_volume(id, VolumeAction::SetImageMetadata(&together))).await?.is_ok()
            {
                continue;
            }

            // An image may have given a volume a longer value than a request can.
            for (key, value) in part {
                let alone = [(*key, *value)].into();
                let set =
                    attempt(self.user.act_on_volume(id, VolumeAction::SetImageMetadata(&alone))).await?;
                match (set, plan.saved["id"].as_str()) {
                    (Ok(()), _) => {}
                    (Err(refusal), Some(saved)) => {
                        self.audit.explain(saved, "volume_image_metadata", &refusal.message)
                    }
                    (Err(refusal), None) => {
                        self.observer.leave_out(&format!("the image's {key}"), &refusal.message)
                    }
                }
            }
        }
        Ok(())
    }

    /// Names in what the new volume differs from the saved disk.
    pub async fn audit(&self, plan: &VolumePlan<'_>, new: &NewVolume) -> anyhow::Result<()> {
        let Some(saved_id) = plan.saved["id"].as_str() else { return Ok(()) };

        let original = unless_gone(self.admin.show::<Volume>(&saved_id.into()).await)?;
        let relation = if original.is_some() { Relation::Copy } else { Relation::Replacement };
        self.audit.explain(saved_id, "group_id", IN_NO_GROUP);
        self.audit.volume(plan.saved, &Successor { id: new.id.clone(), relation }, new.name.as_deref()).await
    }
}

/// Gives filled volumes their names, unless their owner has renamed or deleted them meanwhile.
pub async fn name_volumes(api: &Api, created: &Created) -> anyhow::Result<()> {
    for NewVolume { id, name, .. } in &created.volumes {
        let id = IdOf::<Volume>::from(id);
        match api.show(&id).await {
            Ok(volume) if volume.name.as_deref() == Some(UNFINISHED) => {
                api.rename(&id, name.as_deref()).await?
            }
            Err(error) if error.status() != Some(404) => return Err(error.into()),
            _ => {}
        }
    }

    Ok(())
}
