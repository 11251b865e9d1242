//! What a restore in place does beside replacing disks: their server gets its saved machine back, and each
//! setting that stays as it is now is named.
//!
//! The former disks may be sealed to the TPM's former state. So the former root disk takes that machine into
//! the trash with it, and `undo-restore` brings both back.

use super::audit::{ANY_FIELD, Audit, Counterparts, Successor};
use super::machine;
use super::plan::{Request, Target};
use crate::cloud::{items, text};
use crate::contents::is_generated;
use crate::saved;
use anyhow::Context;
use backup_api::saved::Machine;
use backup_core::Kind;
use cloud_client::Api;
use rados::{Errno, Local, Pool};
use rbd::{metadata, names};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use steward_core::differences::Relation;

/// The key of a [`FormerMachine`] in an image's metadata.
const FORMER_MACHINE: &str = "loligo.former_machine";

/// The machine that a server was while it had this root disk. Its secrets are sealed.
#[derive(Serialize, Deserialize)]
pub struct FormerMachine {
    /// Copies of an image inherit its metadata, so this names the image that the note is true of.
    image_id: String,
    pub server: String,
    pub machine: Machine,
}

impl FormerMachine {
    /// Notes a server's present machine on the image with this id, before that is replaced.
    pub async fn note(api: &Api, server: &str, pool: &Pool<Local>, image_id: &str) -> anyhow::Result<()> {
        let Some(machine) = saved::read_machine(api, &server.into()).await? else { return Ok(()) };
        let note = FormerMachine { image_id: image_id.to_owned(), server: server.to_owned(), machine };

        let noted =
            metadata::set(pool, &names::header(image_id), FORMER_MACHINE, &serde_json::to_vec(&note)?).await;
        noted.with_context(|| format!("cannot note the server's hardware on {image_id}"))
    }

    pub async fn find(pool: &Pool<Local>, image_id: &str) -> anyhow::Result<Option<FormerMachine>> {
        match metadata::get(pool, &names::header(image_id), FORMER_MACHINE).await {
            Ok(json) => {
                let note: FormerMachine = serde_json::from_slice(&json)?;
                Ok(Some(note).filter(|note| note.image_id == image_id))
            }
            Err(Errno::ENOENT) => Ok(None),
            Err(error) => Err(error).with_context(|| format!("cannot read {image_id}")),
        }
    }

    pub async fn forget(pool: &Pool<Local>, image_id: &str) -> anyhow::Result<()> {
        match metadata::remove(pool, &names::header(image_id), FORMER_MACHINE).await {
            Ok(()) | Err(Errno::ENOENT) => Ok(()),
            Err(error) => Err(error).with_context(|| format!("cannot change {image_id}")),
        }
    }
}

impl Request<'_> {
    /// The id of the server whose disks are all restored in place, if there is one.
    pub fn whole_server(&self) -> Option<&str> {
        let is_whole = self.backup.item.kind == Kind::Server && self.devices.is_empty();
        (is_whole && self.new_volumes.is_empty()).then_some(&self.backup.item.id)
    }

    pub fn is_root(&self, target: &Target<'_>) -> bool {
        self.files.manifest.settings["devices"][0] == target.node.name
    }

    /// Names the disks of a server that the backup lacks.
    pub fn name_missing_disks(&self) {
        let devices = items(&self.files.manifest.settings["devices"]).iter().map(text);
        for device in devices.filter(|_| self.whole_server().is_some()) {
            if !self.files.manifest.disks.contains_key(device) {
                self.observer
                    .leave_out(&format!("the disk {device}"), "it was in another cluster or project");
            }
        }
    }

    /// Follows the swap. `obstacle` says why the server must keep its present machine, if it must.
    pub async fn complete(
        &self,
        api: &Api,
        targets: &[Target<'_>],
        obstacle: Option<&str>,
    ) -> anyhow::Result<()> {
        let settings = &self.files.manifest.settings;
        let audit = Audit::new(api, self.observer);
        let same = |id: &str| Successor { id: id.to_owned(), relation: Relation::Same };

        if let Some(server) = self.whole_server() {
            let saved = saved::machine(settings)?;
            match (&saved, obstacle) {
                (Some(_), Some(obstacle)) => audit.explain(server, ANY_FIELD, obstacle),
                (Some(saved), None) => {
                    machine::explain(&audit, server, machine::set(api, &server.into(), saved).await?)
                }
                (None, _) => {}
            }

            let machine = saved.unwrap_or_else(|| machine::guess(self.files));
            let is_restored = |device: &str| {
                let disks = &self.files.manifest.disks;
                targets.iter().any(|target| target.node.name == device)
                    || disks.get(device).is_some_and(is_generated)
            };
            let drives = machine.disks.iter().filter(|drive| is_restored(&drive.device));
            let now = Counterparts {
                server: same(server),
                drives: drives.map(|drive| (drive.device.clone(), drive.source.clone())).collect(),
                ports: BTreeMap::from_iter(
                    machine.cards.iter().map(|card| (card.port.clone(), same(&card.port))),
                ),
            };
            audit.server(settings, &machine, &now).await?;
        }

        for target in targets {
            let saved = &settings["volumes"][&target.node.name];
            if let Some(id) = saved["id"].as_str() {
                audit.volume(saved, &same(id), None).await?;
            }
        }
        Ok(())
    }
}
