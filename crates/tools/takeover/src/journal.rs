//! [`Journal`]: the record from which a killed command goes on.

use crate::cluster::Cluster;
use crate::folder::Folder;
use crate::hosts::HostArgs;
use anyhow::{Context, ensure};
use rados::Rados;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use takeover_core::images::ImageId;
use takeover_core::{Plan, Progress};

pub const NAME: &str = "journal";
const VERSION: u32 = 1;

#[derive(Serialize, Deserialize)]
pub struct Journal {
    version: u32,
    /// Tells this takeover from another one of the same cluster.
    pub token: String,
    pub plan: Plan,
    pub hosts: HostArgs,
    pub progress: Progress,
    /// The ids of loligo's OSDs.
    pub osds: Vec<i32>,
    /// The address of a command that has not ended well. Its watches and requests may still be alive.
    pub unfenced: Option<String>,
    /// The images that were whole in their new pools before clients ran again.
    pub copied_in_stop: BTreeSet<ImageId>,
    /// The clients, by their global ids, that may still read a clone's ancestor from an old pool.
    pub stale_readers: Vec<(ImageId, u64)>,
}

impl Journal {
    pub fn new(cluster: &Cluster, plan: Plan, hosts: HostArgs) -> Journal {
        Journal {
            version: VERSION,
            token: format!("{:016x}", cluster.rados.random()),
            plan,
            hosts,
            progress: Progress::default(),
            osds: Vec::new(),
            unfenced: None,
            copied_in_stop: BTreeSet::new(),
            stale_readers: Vec::new(),
        }
    }

    pub fn load(folder: &Folder) -> anyhow::Result<Option<Journal>> {
        let journal: Option<Journal> = folder.load(NAME)?;
        let is_known = journal.as_ref().is_none_or(|journal| journal.version == VERSION);
        ensure!(is_known, "another release of loligo has begun this takeover: go on with that one");
        Ok(journal)
    }

    pub fn expect(folder: &Folder) -> anyhow::Result<Journal> {
        let path = folder.path().display();
        Journal::load(folder)?
            .with_context(|| format!("no takeover has begun in {path}: see `loligo takeover start`"))
    }

    pub fn save(&self, folder: &Folder) -> anyhow::Result<()> {
        folder.save(NAME, self)
    }
}
