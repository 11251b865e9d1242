//! The records of volumes.

use super::encryption::{BackupEncryption, EncryptionSpec, VolumeKey};
use super::exports::Export;
use super::found::is_reusable_name;
use super::groups::{Group, GroupSnapshot, GroupStatus, GroupType};
use super::moves::{Discard, Move, MoveResult, Swap};
use crate::identity::Grantor;
use crate::index::{Entries, IndexKey};
use crate::owned::{Target, owned};
use crate::storage::{Backend, DEFAULT_BACKEND, Location, Storage};
use crate::table::{Migration, Row};
use crate::timestamp::Timestamp;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::LazyLock;

/// Keys and values that users choose.
pub type Metadata = BTreeMap<String, String>;

crate::table::tables! {
    /// The tables of volumes.
    Tables {
        volumes: Volume,
        /// Their snapshots.
        snapshots: Snapshot,
        /// Their backups.
        backups: Backup,
        /// Servers and hosts that have them.
        attachments: Attachment,
        /// Their iSCSI targets.
        exports: Export,
        /// Transfers of volumes to another project.
        transfers: Transfer,
        /// Types of volumes.
        types: VolumeType,
        /// The encryption of those that have one.
        encryption_specs: EncryptionSpec,
        /// The types that projects default to.
        default_types: DefaultType,
        /// Groups of volumes.
        groups: Group,
        /// Their types.
        group_types: GroupType,
        /// Their snapshots.
        group_snapshots: GroupSnapshot,
        /// Limits of speed, which types have.
        qos: Qos,
        /// Limits of what projects use.
        quotas: Quota,
        /// Counters of projects.
        usage: Usage,
        /// Deletions that an earlier release meant to repeat.
        gone: Gone,
        /// The state of the RBD features of volumes that are shared, or were.
        sharing: Sharing,
        /// Moves of volumes to another pool.
        moves: Move,
        /// How the last move of each has ended.
        move_results: MoveResult,
        /// Images that those have left.
        discards: Discard,
        /// The moves that are swaps.
        swaps: Swap,
        /// Restores from the steward's stores, also of servers' own disks.
        restores: super::restores::DiskRestore,
        /// Snapshots of all disks of a server.
        server_snapshots: super::server_snapshots::ServerSnapshot,
        /// Volumes that were free in the backup of a restored cloud, until the storage has confirmed that.
        unchecked: UncheckedVolume,
        /// One or none: see [`Tables::storage`].
        settings: Storage,
    }
}

/// A volume that a guest may have open without the cloud's knowledge.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct UncheckedVolume {
    pub volume: String,
}

impl Row for UncheckedVolume {
    const PREFIX: &'static str = "volume/unchecked/";
    const SINCE: levels::CloudLevel = levels::CloudLevel::V5;

    fn key(&self) -> String {
        self.volume.clone()
    }
}

impl Tables {
    /// Backends, pools and Ceph's users.
    pub fn storage(&self) -> &Storage {
        static DEFAULT: LazyLock<Storage> = LazyLock::new(Storage::default);
        self.settings.iter().next().unwrap_or_else(|| &DEFAULT)
    }

    /// The backend that has a volume or had it. `None` if the scheduler found none.
    pub fn backend(&self, placement: &Placement) -> Option<&Backend> {
        self.storage().backends.get(placement.backend.as_ref()?)
    }

    /// The availability zone of a volume.
    pub fn zone(&self, placement: &Placement) -> &str {
        self.backend(placement).map_or(crate::storage::DEFAULT_ZONE, Backend::zone)
    }

    /// The image of the volume with this id and placement.
    pub fn locate(&self, volume: &str, placement: &Placement) -> Option<Location> {
        let image = placement.image.clone().unwrap_or_else(|| format!("volume-{volume}"));
        Some(self.backend(placement)?.pool.locate(image))
    }

    /// A volume's image.
    pub fn location(&self, volume: &str) -> Option<Location> {
        self.locate(volume, &self.volumes.get(volume)?.placement)
    }
}

/// Where a volume is, with its snapshots. The default is that of all records of format level 1.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Placement {
    /// The backend's name. `None` if the scheduler found none: the volume is in error, and has no image.
    pub backend: Option<String>,
    /// The image's name, unless it is `volume-<id>`.
    pub image: Option<String>,
}

impl Default for Placement {
    fn default() -> Placement {
        Placement { backend: Some(DEFAULT_BACKEND.to_owned()), image: None }
    }
}

/// The fields that a volume, snapshot or backup may have from format level 2 on.
const LEVEL_2_FIELDS: Migration = Migration {
    level: CloudLevel::V2,
    up: |_| {},
    down: |row| {
        const FIELDS: [&str; 5] = ["placement", "found_as", "encryption", "group", "group_snapshot"];
        row.as_object_mut()
            .into_iter()
            .for_each(|row| row.retain(|name, _| !FIELDS.contains(&name.as_str())));
    },
};

types::string_enum! {
    /// A volume's status. Those that end by themselves have a [`Task`].
    Status {
        Creating = "creating",
        Available = "available",
        Reserved = "reserved",
        Attaching = "attaching",
        InUse = "in-use",
        Detaching = "detaching",
        Extending = "extending",
        Deleting = "deleting",
        Reverting = "reverting",
        Uploading = "uploading",
        BackingUp = "backing-up",
        Restoring = "restoring-backup",
        AwaitingTransfer = "awaiting-transfer",
        Maintenance = "maintenance",
        Retyping = "retyping",
        Error = "error",
        ErrorDeleting = "error_deleting",
        ErrorExtending = "error_extending",
        ErrorRestoring = "error_restoring",
        /// From format level 2 on.
        ErrorManaging = "error_managing",
        /// From format level 2 on.
        Downloading = "downloading",
    }
}

types::string_enum! {
    /// The status of a snapshot or a backup.
    CopyStatus {
        Creating = "creating",
        Available = "available",
        Deleting = "deleting",
        Restoring = "restoring",
        Error = "error",
        ErrorDeleting = "error_deleting",
    }
}

/// The beginning of a volume.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// Zeros.
    Nothing,
    /// An image, by its id.
    Image(String),
    /// An image whose file must be unpacked.
    Packed {
        image: String,
        /// The format of its file.
        format: String,
    },
    /// A snapshot, by its id, of a volume.
    Snapshot {
        snapshot: String,
        /// The volume that it is of.
        volume: String,
    },
    /// Another volume, as it is now.
    Volume(String),
}

impl Origin {
    /// The id of the resource.
    pub fn id(&self) -> Option<&str> {
        match self {
            Origin::Nothing => None,
            Origin::Image(id)
            | Origin::Packed { image: id, .. }
            | Origin::Volume(id)
            | Origin::Snapshot { snapshot: id, .. } => Some(id),
        }
    }
}

/// An image that has been found fit to replace what a volume holds.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Reimage {
    pub origin: Origin,
    pub image_metadata: Metadata,
}

/// The work that goes on with a volume.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub enum Task {
    /// It is made.
    Create(Origin),
    /// It grows to so many GiB.
    Extend(u64),
    /// It becomes as it was in this snapshot.
    Revert(String),
    /// It becomes what this backup has.
    Restore(String),
    /// The image with this name becomes its own. From format level 2 on.
    Manage(String),
    /// An image replaces what it holds. From format level 2 on.
    Reimage(Origin),
    /// It goes.
    Delete,
}

owned! {
    #[derive(Serialize, Deserialize, Debug)]
    pub struct Volume {
        pub id: String,
        pub project: String,
        pub user: String,
        pub name: Option<String>,
        pub description: Option<String>,
        /// GiB.
        pub size: u64,
        pub status: Status,
        pub task: Option<Task>,
        /// When the task began.
        pub since: Timestamp,
        /// Why it does not go on, or did not succeed.
        pub why: Option<String>,
        #[serde(rename = "kind")]
        pub volume_type_id: String,
        #[serde(default, skip_serializing_if = "host_state::hardware::is_default")]
        pub placement: Placement,
        pub snapshot: Option<String>,
        pub source: Option<String>,
        pub bootable: bool,
        pub multiattach: bool,
        pub metadata: Metadata,
        /// Shown with the others: `readonly`, `attached_mode`.
        pub own_metadata: Metadata,
        /// Of the image that it began with.
        pub image_metadata: Metadata,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub encryption: Option<VolumeKey>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub group: Option<String>,
        // Earlier releases drop the next three fields when they change the record, and may do so.
        /// Its imported or managed image must have its id as a tag.
        #[serde(default, skip_serializing_if = "host_state::hardware::is_default")]
        pub is_tagged: bool,
        /// While it is being managed: the RBD id of the image that the request has found.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub found_id: Option<String>,
        /// After a revert or rollback that has not ended: the RBD snapshot that settling returns it to.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub undo_snapshot: Option<String>,
        pub created: Timestamp,
        pub updated: Option<Timestamp>,
    }

    fn target(&self) -> Target {
        Target::project(&self.project)
    }
}

impl Volume {
    /// True while work that has failed, or that a reset of its status has broken off, is ended or undone. Its
    /// task is then to grow to the size that it has, since a volume has one job at a time.
    pub fn is_settling(&self) -> bool {
        self.task == Some(Task::Extend(self.size))
    }

    /// True when new attachments can only read it.
    pub fn is_read_only(&self) -> bool {
        self.own_metadata.get("readonly").is_some_and(|flag| flag == "True")
    }
}

impl Group {
    /// Why it cannot be used now.
    pub fn check_available(&self) -> Result<(), String> {
        match self.status {
            GroupStatus::Available => Ok(()),
            status => Err(format!("Group {} must be available, but is {}.", self.id, status.word())),
        }
    }

    /// Why a volume cannot be in it.
    pub fn check_member(&self, v: &Volume) -> Result<(), String> {
        self.check_available()?;
        let why = if v.project != self.project {
            "belongs to another project"
        } else if v.group.as_ref().is_some_and(|other| *other != self.id) {
            "is in another group"
        } else if !self.volume_types.contains(&v.volume_type_id) {
            "has none of the group's volume types"
        } else {
            return Ok(());
        };
        Err(format!("A volume that {why} cannot be added to group {}.", self.id))
    }
}

owned! {
    /// A snapshot of a volume.
    #[derive(Serialize, Deserialize, Debug)]
    pub struct Snapshot {
        pub id: String,
        pub volume: String,
        pub project: String,
        pub user: String,
        pub name: Option<String>,
        pub description: Option<String>,
        /// GiB.
        pub size: u64,
        #[serde(rename = "kind")]
        pub volume_type_id: String,
        pub status: CopyStatus,
        pub since: Timestamp,
        pub why: Option<String>,
        /// It is made or removed now (`status` says which), not only called so by an administrator.
        pub is_busy: bool,
        pub metadata: Metadata,
        pub progress: String,
        /// While one that was made in Ceph is taken in: its name there.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub found_as: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub group_snapshot: Option<String>,
        /// Those of its volume when it was taken, or when a transfer left it behind. From format level 5 on.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub former_boot: Option<BootSettings>,
        pub created: Timestamp,
        pub updated: Option<Timestamp>,
    }

    fn target(&self) -> Target {
        Target::project(&self.project)
    }
}

impl Snapshot {
    /// The record with which its deletion begins.
    pub fn into_deleting(self, now: Timestamp) -> Snapshot {
        let status = CopyStatus::Deleting;
        Snapshot { status, is_busy: true, since: now, why: None, updated: Some(now), ..self }
    }
}

/// How a server boots from a volume.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct BootSettings {
    pub bootable: bool,
    pub image_metadata: Metadata,
}

impl BootSettings {
    pub fn of(volume: &Volume) -> BootSettings {
        BootSettings { bootable: volume.bootable, image_metadata: volume.image_metadata.clone() }
    }
}

owned! {
    /// A backup of a volume.
    #[derive(Serialize, Deserialize, Debug)]
    pub struct Backup {
        pub id: String,
        pub volume: String,
        pub project: String,
        pub user: String,
        pub name: Option<String>,
        pub description: Option<String>,
        /// GiB.
        pub size: u64,
        pub status: CopyStatus,
        pub since: Timestamp,
        pub why: Option<String>,
        pub is_busy: bool,
        /// The backup that it has only the differences to.
        pub parent: Option<String>,
        /// The volume's snapshot that was backed up, instead of its present state.
        pub snapshot: Option<String>,
        /// The image in the pool of backups: one for a full backup and all that follow it.
        pub base: String,
        /// Its own snapshot of that image.
        pub mark: String,
        pub metadata: Metadata,
        /// Kept beside a backup by Cinder's driver, as JSON: the volume as it was.
        pub meta: String,
        /// Of the volume, for one that is made of this.
        pub image_metadata: Metadata,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub encryption: Option<BackupEncryption>,
        pub created: Timestamp,
        pub updated: Option<Timestamp>,
    }

    fn target(&self) -> Target {
        Target::project(&self.project)
    }
}

types::string_enum! {
    /// How far an attachment is.
    AttachmentStatus {
        Reserved = "reserved",
        Attaching = "attaching",
        Attached = "attached",
        Detaching = "detaching",
    }
}

owned! {
    /// A volume at a server or host.
    #[derive(Serialize, Deserialize, Debug)]
    pub struct Attachment {
        pub id: String,
        pub volume: String,
        pub project: String,
        pub server: Option<String>,
        pub host: Option<String>,
        pub device: Option<String>,
        pub status: AttachmentStatus,
        /// `rw` or `ro`.
        pub mode: Option<String>,
        pub attached: Option<Timestamp>,
        /// The compute service made it, ours or stock's. Users end it there: the server has the disk open.
        pub is_kept: bool,
        pub created: Timestamp,
    }

    fn target(&self) -> Target {
        Target::project(&self.project)
    }
}

owned! {
    /// A transfer of a volume to another project.
    #[derive(Serialize, Deserialize, Debug)]
    pub struct Transfer {
        pub id: String,
        pub volume: String,
        pub name: Option<String>,
        /// Whoever knows it gets the volume.
        pub key: String,
        pub from: String,
        /// The volume's snapshots stay behind.
        pub no_snapshots: bool,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub grantor: Option<Grantor>,
        pub created: Timestamp,
    }

    fn target(&self) -> Target {
        Target::project(&self.from)
    }
}

#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct VolumeType {
    pub id: String,
    pub name: String,
    pub description: Option<String>,
    pub is_public: bool,
    /// Projects that may use it although it is not public.
    pub projects: Vec<String>,
    pub specs: Metadata,
    pub qos: Option<String>,
    pub created: Timestamp,
}

/// The type of a project's volumes that name none.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct DefaultType {
    pub project: String,
    pub volume_type: String,
}

/// Limits of speed.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Qos {
    pub id: String,
    pub name: String,
    /// `front-end`, `back-end` or `both`.
    pub consumer: String,
    pub specs: Metadata,
}

/// Limits of a project, or (under the key `class/default`) of all that have none of their own.
#[derive(Serialize, Deserialize, Clone, Debug, Default)]
pub struct Quota {
    pub project: String,
    /// By the names that the API has; -1 is no limit.
    pub limits: BTreeMap<String, i64>,
}

/// The counters of a project.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    pub project: String,
    /// `volumes`, `gigabytes`, `snapshots`, `backups`, `backup_gigabytes`; `volumes/<type id>` and so on.
    pub counts: BTreeMap<String, u64>,
}

/// A deleted volume or backup that releases up to 0.5 remove once more, by a name that may be another image's
/// by then. This one only drops the record: former leaders are fenced, so nothing is made behind a deletion.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Gone {
    pub id: String,
    pub volume: String,
    /// Of a backup: its image and its mark.
    pub backup: Option<(String, String)>,
    /// Of a volume.
    #[serde(default, skip_serializing_if = "host_state::hardware::is_default")]
    pub placement: Placement,
    pub since: Timestamp,
}

/// A volume whose RBD image may lack the exclusive lock.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Sharing {
    pub volume: String,
    /// The volume is shared, and the lock is known to be off.
    pub is_applied: bool,
}

impl Row for Volume {
    const PREFIX: &'static str = "volume/volume/";
    const MIGRATIONS: &'static [Migration] = &[LEVEL_2_FIELDS];

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<Volume>) {
        entries.add(VolumesBy::All).rank(self.created.as_micros());
        entries.add(VolumesBy::Project(&self.project)).rank(self.created.as_micros());
        entries.add(VolumesBy::Type(&self.volume_type_id));
        entries.extend(self.group.as_deref().map(VolumesBy::Group));
        if let Some(backend) = &self.placement.backend {
            entries.add(VolumesBy::Backend(backend)).sum([self.size, 0, 0]);
        }

        if let Some(image) = &self.placement.image {
            entries.add(VolumesBy::Image(image));
            entries.extend((is_reusable_name(image) && !self.is_tagged).then_some(VolumesBy::Untagged));
        }

        entries.extend(self.task.is_some().then_some(VolumesBy::Busy));
        entries.extend(self.why.is_some().then_some(VolumesBy::Failed));
        entries.extend(self.multiattach.then_some(VolumesBy::Multiattach));

        match &self.task {
            Some(Task::Create(from) | Task::Reimage(from)) => {
                entries.extend(from.id().map(VolumesBy::Source))
            }
            Some(Task::Revert(id) | Task::Restore(id)) => entries.extend([VolumesBy::Source(id)]),
            _ => {}
        }

        // A snapshot needs its volume.
        if let Some(Task::Create(Origin::Snapshot { volume, .. })) = &self.task {
            entries.add(VolumesBy::Source(volume));
        }
    }
}

/// The indexes of [`Volume`].
#[derive(Hash)]
pub enum VolumesBy<'a> {
    /// Ranked by creation.
    All,
    /// Ranked by creation.
    Project(&'a str),
    Type(&'a str),
    Group(&'a str),
    /// With the sum of their GiB.
    Backend(&'a str),
    /// By [`Placement::image`].
    Image(&'a str),
    /// Those whose images need a tag, and lack it.
    Untagged,
    /// Those that want work.
    Busy,
    /// Those that have the reason of a failure.
    Failed,
    Multiattach,
    /// Those that are being made of this.
    Source(&'a str),
}

impl IndexKey<Volume> for VolumesBy<'_> {}

impl Row for Snapshot {
    const PREFIX: &'static str = "volume/snapshot/";
    const MIGRATIONS: &'static [Migration] = &[LEVEL_2_FIELDS];

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<Snapshot>) {
        entries.add(SnapshotsBy::All).rank(self.created.as_micros());
        entries.add(SnapshotsBy::Project(&self.project)).rank(self.created.as_micros());
        entries.add(SnapshotsBy::Volume(&self.volume));
        entries.extend(self.group_snapshot.as_deref().map(SnapshotsBy::GroupSnapshot));
        entries.extend(self.is_busy.then_some(SnapshotsBy::Busy));
        entries.extend(self.why.is_some().then_some(SnapshotsBy::Failed));
    }
}

/// The indexes of [`Snapshot`].
#[derive(Hash)]
pub enum SnapshotsBy<'a> {
    /// Ranked by creation.
    All,
    /// Ranked by creation.
    Project(&'a str),
    Volume(&'a str),
    GroupSnapshot(&'a str),
    /// Those that want work.
    Busy,
    /// Those that have the reason of a failure.
    Failed,
}

impl IndexKey<Snapshot> for SnapshotsBy<'_> {}

impl Row for Backup {
    const PREFIX: &'static str = "volume/backup/";
    const MIGRATIONS: &'static [Migration] = &[LEVEL_2_FIELDS];

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<Backup>) {
        entries.add(BackupsBy::All).rank(self.created.as_micros());
        entries.add(BackupsBy::Project(&self.project)).rank(self.created.as_micros());
        entries.add(BackupsBy::Volume(&self.volume));
        entries.add(BackupsBy::Data(&self.base, &self.mark));
        entries.extend(self.parent.as_deref().map(BackupsBy::Parent));
        entries.extend(self.is_busy.then_some(BackupsBy::Busy));
        entries.extend(self.why.is_some().then_some(BackupsBy::Failed));

        if self.is_busy && self.status == CopyStatus::Creating {
            entries.add(BackupsBy::Source(&self.volume));
            entries.extend(self.snapshot.as_deref().map(BackupsBy::Source));
        }
    }
}

/// The indexes of [`Backup`].
#[derive(Hash)]
pub enum BackupsBy<'a> {
    /// Ranked by creation.
    All,
    /// Ranked by creation.
    Project(&'a str),
    Volume(&'a str),
    Parent(&'a str),
    /// By image and snapshot. An imported record may share them with another one.
    Data(&'a str, &'a str),
    /// Those that want work.
    Busy,
    /// Those that have the reason of a failure.
    Failed,
    /// Those that are being made of this.
    Source(&'a str),
}

impl IndexKey<Backup> for BackupsBy<'_> {}

impl Row for Attachment {
    const PREFIX: &'static str = "volume/attachment/";

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<Attachment>) {
        entries.add(AttachmentsBy::All).rank(self.created.as_micros());
        entries.add(AttachmentsBy::Project(&self.project)).rank(self.created.as_micros());
        entries.add(AttachmentsBy::Volume(&self.volume));
        entries.extend(self.server.as_deref().map(AttachmentsBy::Server));
    }
}

/// The indexes of [`Attachment`].
#[derive(Hash)]
pub enum AttachmentsBy<'a> {
    /// Ranked by creation.
    All,
    /// Ranked by creation.
    Project(&'a str),
    Volume(&'a str),
    Server(&'a str),
}

impl IndexKey<Attachment> for AttachmentsBy<'_> {}

impl Row for Transfer {
    const PREFIX: &'static str = "volume/transfer/";
    const MIGRATIONS: &'static [Migration] = &[Grantor::MIGRATION];

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<Transfer>) {
        entries.add(TransfersBy::All).rank(self.created.as_micros());
        entries.add(TransfersBy::Project(&self.from)).rank(self.created.as_micros());
        entries.add(TransfersBy::Volume(&self.volume));
    }
}

/// The indexes of [`Transfer`].
#[derive(Hash)]
pub enum TransfersBy<'a> {
    /// Ranked by creation.
    All,
    /// Ranked by creation.
    Project(&'a str),
    Volume(&'a str),
}

impl IndexKey<Transfer> for TransfersBy<'_> {}

impl VolumeType {
    /// Several servers may have a volume at a time.
    pub fn is_multiattach(&self) -> bool {
        self.specs.get("multiattach").is_some_and(|s| s.eq_ignore_ascii_case("<is> true"))
    }
}

impl Row for VolumeType {
    const PREFIX: &'static str = "volume/type/";

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<VolumeType>) {
        entries.add(TypesBy::Name(&self.name));
    }
}

/// The indexes of [`VolumeType`].
#[derive(Hash)]
pub enum TypesBy<'a> {
    Name(&'a str),
}

impl IndexKey<VolumeType> for TypesBy<'_> {}

impl Row for DefaultType {
    const PREFIX: &'static str = "volume/default-type/";
    const SINCE: CloudLevel = CloudLevel::V2;

    fn key(&self) -> String {
        self.project.clone()
    }
}

impl Row for Qos {
    const PREFIX: &'static str = "volume/qos/";

    fn key(&self) -> String {
        self.id.clone()
    }
}

impl Row for Quota {
    const PREFIX: &'static str = "volume/quota/";

    fn key(&self) -> String {
        self.project.clone()
    }
}

impl Row for Gone {
    const PREFIX: &'static str = "volume/gone/";
    const MIGRATIONS: &'static [Migration] = &[LEVEL_2_FIELDS];

    fn key(&self) -> String {
        self.id.clone()
    }
}

impl Row for Sharing {
    const PREFIX: &'static str = "volume/sharing/";
    const SINCE: CloudLevel = CloudLevel::V2;

    fn key(&self) -> String {
        self.volume.clone()
    }
}

impl Row for Usage {
    const PREFIX: &'static str = "volume/usage/";

    fn key(&self) -> String {
        self.project.clone()
    }
}
