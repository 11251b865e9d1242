//! [`DiskSaver`]: stores one disk's content, and in a whole backup its snapshots, too.

use super::RunSummary;
use crate::cloud::Disk;
use crate::other_clusters::Location;
use anyhow::{Context, bail};
use backup::disks::{NewState, Role, SNAPSHOT_PREFIX, SavedState, check_one_key, versions_file};
use backup::{Files, Repository};
use backup_core::{Item, Kind, Node};
use rados::{Local, Pool};
use rbd::{Header, LocalImage, Open, directory};
use serde::Deserialize;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use types::SnapId;
use types::rbd::snap_ns;

/// The cloud has such snapshots only while it works on a server's snapshot.
const CLOUD_WORK_PREFIX: &str = "loligo-server.";
/// The attempts to read an image between two of its changes. Each reads only what the one before has missed.
const ATTEMPTS_MAX: usize = 5;

/// The part of a backup's settings that describes the snapshots of its disks, or of a template.
#[derive(Deserialize, Default)]
#[serde(default)]
pub struct SavedSnapshots {
    /// By the names of their files.
    pub snapshots: BTreeMap<String, backup_core::Disk>,
    /// Each is `POOL/IMAGE@NAME`.
    pub unsaved_snapshots: Vec<String>,
}

impl SavedSnapshots {
    pub fn of(files: &Files) -> SavedSnapshots {
        SavedSnapshots::deserialize(&files.manifest.settings).unwrap_or_default()
    }

    /// Adds a snapshot to a backup.
    pub fn add(files: &mut Files, name: String, node: Node, description: &backup_core::Disk) {
        files.manifest.settings["snapshots"][&name] = json!(description);
        files.nodes.insert(name, node);
    }

    fn add_unsaved(files: &mut Files, spec: &str) {
        let list = &mut files.manifest.settings["unsaved_snapshots"];
        match list.as_array_mut() {
            Some(specs) => specs.push(spec.into()),
            None => *list = json!([spec]),
        }
    }
}

pub(super) struct DiskSaver<'a> {
    pub repository: &'a Repository,
    pub item: &'a Item,
    pub disk: &'a Disk,
    pub pool: Pool<Local>,
    /// The run's instant.
    pub time: i64,
    /// The item's newest earlier backup.
    pub earlier: &'a Files,
    /// Its snapshots.
    pub earlier_snapshots: SavedSnapshots,
    /// The state that this run has stored last.
    pub previous: Option<NewState>,
    pub bytes_read: u64,
}

impl DiskSaver<'_> {
    pub async fn header(&self) -> anyhow::Result<Header> {
        let id = directory::id_of(&self.pool, &self.disk.image).await?;
        Ok(Header::load(&self.pool, &id, true).await?)
    }

    async fn open(&self, snap_id: Option<SnapId>) -> anyhow::Result<LocalImage> {
        let how = Open { snap_id, read_only: true, ..Open::default() };
        Ok(LocalImage::open(&self.pool, &self.disk.image, &how).await?)
    }

    /// The stored states of an image. They are found by its id, since its device's name may have changed.
    fn known_states(&self, image: &LocalImage) -> Vec<SavedState<'_>> {
        let mut states = Vec::new();
        for (name, old) in self.earlier.manifest.disks.iter().chain(&self.earlier_snapshots.snapshots) {
            if old.image_id == image.id()
                && old.cluster == self.disk.cluster
                && let Some(file) = self.earlier.nodes.get(name)
            {
                let versions = self.earlier.nodes.get(&versions_file(name));
                states.push(SavedState { file, disk: old, versions });
            }
        }

        states.extend(self.previous.as_ref().map(NewState::as_saved));
        states
    }

    /// Stores the state at a snapshot as the file `name`.
    async fn save_state(&mut self, name: &str, snap: SnapId, role: Role) -> anyhow::Result<NewState> {
        let image = self.open(Some(snap)).await?;
        let save = async {
            // The cloud makes no such clones, and its guests may write any bytes.
            if self.item.kind == Kind::Rbd {
                check_one_key(&image).await?;
            }
            let known = self.known_states(&image);
            self.repository.save_disk(name, self.time, &self.disk.pool, &image, role, &known).await
        };
        let saved = Box::pin(save).await;
        image.close().await?;

        let mut saved = saved.with_context(|| Location::from(self.disk).to_string())?;
        saved.disk.cluster.clone_from(&self.disk.cluster);
        self.bytes_read += saved.bytes_read;
        Ok(saved)
    }

    /// Stores the disk's content at a snapshot.
    pub async fn save_content(&mut self, snap: SnapId, role: Role) -> anyhow::Result<NewState> {
        let device = &self.disk.device;
        self.save_state(device, snap, role).await
    }

    /// Stores the disk's present bytes, and says whether it was idle meanwhile.
    async fn save_head(&mut self) -> anyhow::Result<(NewState, bool)> {
        let image = self.open(None).await?;
        let save = async {
            check_one_key(&image).await?;
            let known = self.known_states(&image);
            self.repository.save_head(&self.disk.device, self.time, &self.disk.pool, &image, &known).await
        };
        let saved = Box::pin(save).await;
        image.close().await?;

        let (saved, was_idle) = saved?;
        self.bytes_read += saved.bytes_read;
        Ok((saved, was_idle))
    }

    /// Stores the present content of a disk that takes no snapshot. It fails if the disk is being written.
    pub async fn save_idle(&mut self) -> anyhow::Result<NewState> {
        for _ in 0..ATTEMPTS_MAX {
            let (saved, was_idle) = self.save_head().await?;
            if was_idle {
                return Ok(saved);
            }
            self.previous = Some(saved);
        }
        bail!("it was written each time that it was read")
    }

    /// Whether a snapshot is data that no other part of the run saves.
    fn is_wanted(&self, name: &str, of_templates: &BTreeSet<String>) -> bool {
        // On a volume it only marks where the next Cinder backup begins.
        let is_mark = self.item.kind != Kind::Rbd && name.starts_with("backup.") && name.contains(".snap.");
        let is_temporary = name.starts_with(SNAPSHOT_PREFIX) || name.starts_with(CLOUD_WORK_PREFIX);
        !is_mark && !is_temporary && !of_templates.contains(name)
    }

    /// Adds the disk's snapshots up to `last` to `files`. One that cannot be read is left out, and named.
    /// `of_templates` are the names of those that templates consist of.
    pub async fn save_snapshots(
        &mut self,
        last: SnapId,
        of_templates: &BTreeSet<String>,
        files: &mut Files,
        summary: &mut RunSummary,
    ) -> anyhow::Result<()> {
        let header = self.header().await?;

        for (id, snap) in header.snaps.range(..=last) {
            let name = &snap.info.name;
            let spec = format!("{}@{name}", Location::from(self.disk));
            if snap.info.namespace.kind == snap_ns::GROUP {
                summary.notes.push(format!("the group snapshot {spec} is not saved"));
                SavedSnapshots::add_unsaved(files, &spec);
            }
            if snap.info.namespace.kind != snap_ns::USER || !self.is_wanted(name, of_templates) {
                continue;
            }

            let file = format!("{}@{}", self.disk.device, id.0);
            match self.save_state(&file, *id, Role::Snapshot).await {
                Ok(saved) => {
                    SavedSnapshots::add(files, file, saved.file.clone(), &saved.disk);
                    self.previous = Some(saved);
                }
                Err(error) => {
                    let now = self.header().await?;
                    let is_removed = !now.snap(*id).is_ok_and(|now| now.info.namespace.kind == snap_ns::USER);
                    if !is_removed {
                        summary.leave_out(format!("the snapshot {spec} is left out: {error:#}"));
                        summary.partly_unreadable.insert(self.item.clone());
                        SavedSnapshots::add_unsaved(files, &spec);
                    }
                }
            }
        }
        Ok(())
    }

    async fn last_mirror_snap(&self) -> anyhow::Result<SnapId> {
        self.header().await?.last_complete_mirror_snap().context("it has lost its mirror snapshots")
    }

    /// Stores a non-primary copy as of its last complete mirror snapshot, and writes nothing to it.
    ///
    /// The mirror daemon removes that snapshot once a newer one is complete, which may be before a large disk
    /// is read. The bulk is then read from the changing image, and only the rest from the newest snapshot.
    pub async fn save_mirrored_copy(&mut self) -> anyhow::Result<NewState> {
        for _ in 0..ATTEMPTS_MAX {
            let snap = self.last_mirror_snap().await?;
            let saved = self.save_content(snap, Role::DiskWithoutBase).await;

            // A mirror snapshot loses its bytes before it leaves the header, so only the newest is trusted.
            if self.last_mirror_snap().await? == snap {
                return saved;
            }
            self.previous = Some(self.save_head().await?.0);
        }
        bail!("its mirror snapshots are replaced faster than their changes can be read")
    }
}
