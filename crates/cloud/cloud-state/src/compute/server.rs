//! [`Server`]: a virtual machine, with its [`DesiredState`], the state that its host reports, and the
//! [`Task`] that leads from one to the other.
//!
//! A client's `status` is derived from [`VmState`] and [`TaskState`].

use super::disks::DiskJob;
use super::hardware::{Medium, ServerHardware};
use crate::index::{Amounts, Entries, IndexKey, Totals};
use crate::owned::Owned;
use crate::owned::{Target, owned};
use crate::table::{Migration, Row};
use crate::timestamp::Timestamp;
use crate::volume::{Reimage, SnapshotStage};
use host_state::hardware::is_default;
use host_state::{Key, Power};
use levels::CloudLevel;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

types::string_enum! {
    /// Nova's `vm_state`: where a server stands when nothing is going on.
    VmState {
        Building = "building",
        Active = "active",
        Paused = "paused",
        Suspended = "suspended",
        Stopped = "stopped",
        Resized = "resized",
        Rescued = "rescued",
        Shelved = "shelved",
        ShelvedOffloaded = "shelved_offloaded",
        Error = "error",
        Deleted = "deleted",
    }
}

impl VmState {
    /// True when it says no more than the state of the processors.
    pub fn is_plain(self) -> bool {
        matches!(self, VmState::Active | VmState::Stopped | VmState::Paused | VmState::Suspended)
    }
}

types::string_enum! {
    /// Nova's `task_state`: what a server is busy with.
    TaskState {
        /// A step that clients do not see.
        Hidden = "",
        BlockDeviceMapping = "block_device_mapping",
        Spawning = "spawning",
        PoweringOn = "powering-on",
        PoweringOff = "powering-off",
        Rebooting = "rebooting",
        RebootingHard = "rebooting_hard",
        Pausing = "pausing",
        Unpausing = "unpausing",
        Suspending = "suspending",
        Resuming = "resuming",
        Rebuilding = "rebuilding",
        RebuildBlockDeviceMapping = "rebuild_block_device_mapping",
        RebuildSpawning = "rebuild_spawning",
        ResizePrep = "resize_prep",
        ResizeMigrating = "resize_migrating",
        ResizeMigrated = "resize_migrated",
        ResizeFinish = "resize_finish",
        ResizeReverting = "resize_reverting",
        Migrating = "migrating",
        Rescuing = "rescuing",
        Unrescuing = "unrescuing",
        Shelving = "shelving",
        ShelvingImageUploading = "shelving_image_uploading",
        ShelvingOffloading = "shelving_offloading",
        ImageUploading = "image_uploading",
        ImageSnapshot = "image_snapshot",
        ImageBackup = "image_backup",
        /// This and the next three are from format level 4 on. Nova has no such tasks.
        RestoringBackup = "restoring_backup",
        Snapshotting = "snapshotting",
        RollingBack = "rolling_back",
        DeletingSnapshot = "deleting_snapshot",
        /// From format level 5 on. Nova has no such task.
        ChangingCd = "changing_cd",
        Deleting = "deleting",
    }
}

/// The size of a server: its flavor as it was when it was taken.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct Size {
    pub flavor: String,
    pub name: String,
    pub vcpus: u32,
    pub ram_mib: u64,
    pub disk_gib: u64,
    pub ephemeral_gib: u64,
    pub swap_mib: u64,
    pub specs: BTreeMap<String, String>,
    /// What the specs have asked for when it was taken. From format level 5 on.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub pci: super::pci::PciRequests,
}

/// Capacity that servers take.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Used {
    pub vcpus: u32,
    pub ram_mib: u64,
    pub disk_gib: u64,
    pub servers: usize,
}

impl Used {
    fn amounts(self) -> Amounts {
        [self.vcpus.into(), self.ram_mib, self.disk_gib]
    }
}

impl From<Totals> for Used {
    fn from(Totals { count, amounts: [vcpus, ram_mib, disk_gib] }: Totals) -> Used {
        Used { vcpus: u32::try_from(vcpus).unwrap_or(u32::MAX), ram_mib, disk_gib, servers: count }
    }
}

/// The state that the host should reach. The API owns it; a newer one takes the place of an older one.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct DesiredState {
    /// Rises with each change. No host has received one with 0.
    pub number: u64,
    pub power: Power,
    /// Rises when the guest must begin anew.
    pub start: u64,
    pub hard: bool,
    /// As [`host_state::Server::is_suspended`].
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_suspended: bool,
}

/// One step of a task. Each has one owner.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// The host reaches this power state.
    Host(Power),
    /// The host starts the guest anew.
    Restart { hard: bool },
    /// The cloud works on disks.
    Disks(DiskJob),
    /// The volume service makes the volumes ready.
    Volumes,
    /// The image service makes this image of a disk.
    Image(String),
    /// The server belongs to the host that was chosen for it. That takes no time.
    Move,
    /// It has this size now. That takes no time.
    Size(Size),
    /// It has a disk to start from, besides its own, or has it no more. That takes no time.
    Rescue(Option<String>),
    /// It belongs to no host. That takes no time.
    Leave,
    /// Its live migration ends. This and the following are from format level 2 on.
    Migration,
    /// The host saves the guest's memory to its disk.
    Save,
    /// The host has the guest in memory again, paused. It runs only when the cloud has committed that this
    /// memory is used up: restored twice, it would not fit the disks.
    Restore,
    /// The volume service begins to write an image to the root volume. That takes no time.
    Reimage(Reimage),
    /// Of this project's backups of this type, only the newest stay. That takes no time.
    Rotate { project: String, backup_type: String, keep: u64 },
    /// The restore that holds its disks ends. From format level 4 on.
    AwaitRestore,
    /// Work on one of its snapshots. From format level 4 on.
    Snapshot { id: String, stage: SnapshotStage },
    /// The host gives this CD drive this medium. This and the next two are from format level 5 on.
    Medium { disk: String, medium: Medium },
    /// An empty CD drive lets its volume go, and becomes the own disk `name`. That takes no time.
    ReleaseCd { disk: String, name: String },
    /// The snapshot of its source is taken, of which a clone's disks are made.
    AwaitSnapshot,
    /// Work around an image whose guest is frozen for it. From format level 5 on.
    FrozenImage(FrozenImage),
}

/// One stage of an image of a server whose guest has an agent: `Freeze`, `Take`, `Thaw` or `Remove`.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct FrozenImage {
    pub image: String,
    /// The root disk that is copied. Without one, the image consists of snapshots of volumes.
    pub disk: Option<String>,
    pub stage: SnapshotStage,
    /// In the stage `Thaw`: how many the agent has frozen.
    pub file_systems: u64,
}

impl FrozenImage {
    /// True if the stage is a job on the root disk.
    pub fn is_disk_work(&self) -> bool {
        self.disk.is_some() && matches!(self.stage, SnapshotStage::Take | SnapshotStage::Remove)
    }
}

/// A transition from one state to another.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Task {
    /// The steps that are left, each with Nova's `task_state` for it. The first is being done.
    pub steps: Vec<(TaskState, Step)>,
    /// The server's state at its end. Without one, the host's report decides.
    pub then: Option<VmState>,
    /// When the step began.
    pub since: Timestamp,
    /// The row of the history that it belongs to.
    pub action: String,
    /// The reason why the step has not ended yet.
    #[serde(rename = "trouble")]
    pub last_error: Option<String>,
    /// It took too long or failed. The server shows an error, and the step goes on.
    pub late: bool,
}

impl Task {
    /// True if it only ends what an action had begun when the server's state was reset.
    pub fn is_cleanup(&self) -> bool {
        self.action.is_empty() && self.steps.iter().all(|(state, _)| *state == TaskState::Hidden)
    }
}

/// Why a server is in error, or was.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct ServerFault {
    pub code: u16,
    pub message: String,
    pub at: Timestamp,
}

/// How far a device is.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum Plug {
    /// It shall be there.
    Coming,
    /// The host says that it is.
    There,
    /// It shall go. The number is that of the first desired state without it.
    Leaving(u64),
}

/// Where a disk's bytes are.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// An image of the pool `vms` that goes with the server.
    Own(String),
    Volume {
        volume: String,
        attachment: String,
        /// It goes with the server.
        dies: bool,
    },
}

/// A disk of a server.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Disk {
    pub id: String,
    pub target: String,
    pub source: Source,
    pub tag: Option<String>,
    pub plug: Plug,
    /// Its bytes, if it has grown since the server got it.
    #[serde(default)]
    pub grown: Option<u64>,
}

impl Disk {
    pub fn volume(&self) -> Option<&str> {
        match &self.source {
            Source::Volume { volume, .. } => Some(volume),
            Source::Own(_) => None,
        }
    }
}

/// A port of a server.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Nic {
    pub port: String,
    pub tag: Option<String>,
    pub plug: Plug,
}

owned! {
    #[derive(Serialize, Deserialize, Debug, PartialEq, Eq)]
    pub struct Server {
        pub id: String,
        pub number: u32,
        pub name: String,
        pub description: Option<String>,
        pub hostname: String,
        pub project: String,
        pub user: String,
        pub created: Timestamp,
        pub updated: Timestamp,
        pub launched: Option<Timestamp>,
        /// When it was deleted. Its record stays for a while: clients ask what has changed.
        pub ended: Option<Timestamp>,
        pub size: Size,
        /// Its size before a resize that nobody has confirmed.
        pub old_size: Option<Size>,
        pub image: Option<String>,
        pub key: Option<Key>,
        pub user_data: Option<String>,
        pub metadata: BTreeMap<String, String>,
        pub tags: Vec<String>,
        pub access_v4: String,
        pub access_v6: String,
        pub admin_pass: Option<String>,
        pub config_drive: bool,
        /// `OS-DCF:diskConfig` is `AUTO`.
        pub auto_disk: bool,
        /// The zone that its user wants.
        pub zone: Option<String>,
        pub group: Option<String>,
        pub reservation: String,
        pub launch_index: u32,
        pub host: Option<String>,
        /// The host that it moves to, or would go back to.
        pub next_host: Option<String>,
        #[serde(rename = "life")]
        pub vm_state: VmState,
        /// As the host says.
        pub power: Power,
        /// The last start that the host reported.
        pub started: u64,
        #[serde(rename = "wish")]
        pub desired: DesiredState,
        pub task: Option<Task>,
        #[serde(rename = "trouble")]
        pub fault: Option<ServerFault>,
        pub locked: bool,
        /// The lock is an administrator's: the owner cannot open it.
        #[serde(default)]
        pub locked_by_admin: bool,
        pub locked_reason: Option<String>,
        pub disks: Vec<Disk>,
        /// An image of `vms` that it starts from instead of its own first disk.
        pub rescue: Option<String>,
        pub nics: Vec<Nic>,
        #[serde(default, skip_serializing_if = "is_default")]
        pub hardware: ServerHardware,
    }

    fn target(&self) -> Target {
        Target::project(&self.project)
    }
}

impl Server {
    /// Nova's `task_state`.
    pub fn task_state(&self) -> Option<TaskState> {
        let task = self.task.as_ref().filter(|t| !t.late)?;
        task.steps.first().map(|(state, _)| *state).filter(|state| *state != TaskState::Hidden)
    }

    /// Nova's `power_state`.
    pub fn power_state(&self) -> u8 {
        match self.power {
            Power::Running => 1,
            Power::Paused if self.vm_state == VmState::Suspended => 4,
            Power::Paused => 3,
            Power::Off => 4,
            Power::Gone => 0,
        }
    }

    /// Nova's `locked_by`.
    pub fn locked_by(&self) -> Option<&'static str> {
        self.locked.then_some(if self.locked_by_admin { "admin" } else { "owner" })
    }

    /// The present step.
    pub fn step(&self) -> Option<&Step> {
        self.task.as_ref()?.steps.first().map(|(_, s)| s)
    }

    /// When the present step shows as an error, unless it does already.
    pub fn deadline(&self) -> Option<Timestamp> {
        let task = self.task.as_ref().filter(|t| !t.late)?;
        let seconds = match self.step()? {
            Step::Host(_) | Step::Restart { .. } => 240 + self.hardware.profile.machine.shutdown_seconds,
            // A slow disk takes 20 MiB a second.
            Step::Save | Step::Restore => 240 + self.size.ram_mib / 20,
            Step::Medium { .. } => 120,
            Step::Volumes | Step::Image(_) => 6 * 3600,
            // It has timeouts of its own.
            Step::Migration | Step::AwaitRestore | Step::Snapshot { .. } | Step::FrozenImage(_) => {
                return None;
            }
            // It waits for the operator.
            Step::Disks(DiskJob::AwaitClosed { .. }) => return None,
            _ => 600,
        };
        Some((task.since.utime() + Duration::from_secs(seconds)).into())
    }

    /// The capacity that it takes on each of its hosts. Until a resize is confirmed, both sizes must fit.
    pub fn used(&self) -> Used {
        let new = &self.size;
        let old = self.old_size.as_ref().unwrap_or(&self.size);
        let has_disk = self.disks.first().is_none_or(|d| d.volume().is_none());
        let root = |z: &Size| if has_disk { z.disk_gib } else { 0 };
        let disk = |z: &Size| root(z) + z.ephemeral_gib + z.swap_mib.div_ceil(1024);
        Used {
            vcpus: new.vcpus.max(old.vcpus),
            ram_mib: new.ram_mib.max(old.ram_mib),
            disk_gib: disk(new).max(disk(old)),
            servers: 1,
        }
    }

    /// It has the size and hardware from before its resize again, and capacity on one host.
    pub fn go_back_to(&mut self, size: Size) {
        (self.size, self.old_size, self.next_host) = (size, None, None);
        self.hardware.revert_resize();
    }

    /// True while it has no QEMU, and its host keeps its memory on a disk.
    pub fn is_saved(&self) -> bool {
        self.desired.is_suspended && self.vm_state == VmState::Suspended && self.task.is_none()
    }

    /// True from the moment when its user wants it gone.
    pub fn is_going(&self) -> bool {
        self.task.as_ref().is_some_and(|t| t.then == Some(VmState::Deleted)) || self.ended.is_some()
    }

    /// `instance-0000000f`.
    pub fn domain(&self) -> String {
        format!("instance-{:08x}", self.number)
    }

    /// Hosts that have it, or keep capacity for it.
    pub fn hosts(&self) -> impl Iterator<Item = &String> {
        let next = self.next_host.iter().filter(move |n| Some(*n) != self.host.as_ref());
        self.host.iter().chain(next)
    }

    pub fn volumes(&self) -> impl Iterator<Item = &str> {
        self.disks.iter().filter_map(Disk::volume)
    }

    /// True when one host has to learn of this change.
    pub fn differs_for_host(&self, old: &Server) -> bool {
        let quiet = |s: &Server| Server {
            updated: Timestamp::default(),
            launched: None,
            old_size: None,
            tags: Vec::new(),
            vm_state: VmState::Active,
            power: Power::Off,
            task: None,
            fault: None,
            locked: false,
            locked_by_admin: false,
            locked_reason: None,
            description: None,
            ..s.for_cloud()
        };
        quiet(self) != quiet(old)
    }
}

impl Row for Server {
    const PREFIX: &'static str = "compute/server/";
    const MIGRATIONS: &'static [Migration] = &[Migration {
        level: CloudLevel::V2,
        // A record without `hardware` has the default.
        up: |_| {},
        down: |server| drop(server.as_object_mut().and_then(|fields| fields.shift_remove("hardware"))),
    }];

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<Server>) {
        let created = self.created.as_micros();
        if let Some(ended) = self.ended {
            entries.add(ServersBy::AllDeleted).rank(created);
            entries.add(ServersBy::Deleted(&self.project)).rank(created);
            entries.add(ServersBy::Expiry).rank(ended.as_micros());
            return;
        }

        let used = self.used().amounts();
        entries.add(ServersBy::All).rank(created);
        entries.add(ServersBy::Project(&self.project)).rank(created).sum(used);
        if self.task_state().is_some() {
            entries.add(ServersBy::Busy(&self.project)).rank(created);
        }

        if self.vm_state == VmState::Error {
            entries.add(ServersBy::Failed(&self.project)).rank(created);
        }

        entries.add(ServersBy::User(&self.project, &self.user)).sum(used);
        for host in self.hosts() {
            entries.add(ServersBy::Host(host)).sum(used);
        }

        entries.extend(self.group.as_deref().map(ServersBy::Group));
        entries.extend(self.nics.iter().map(|n| ServersBy::Port(&n.port)));
        entries.extend(self.volumes().map(ServersBy::Volume));

        for (_, step) in self.task.iter().flat_map(|t| &t.steps) {
            if let Step::Disks(DiskJob::Make(disks)) = step {
                entries.extend(disks.iter().filter_map(|d| d.from.as_deref()).map(ServersBy::SourceImage));
            }
        }

        entries.extend(match self.step() {
            Some(Step::Snapshot { stage: SnapshotStage::Freeze | SnapshotStage::Thaw, .. }) => {
                Some(ServersBy::GuestAgent)
            }
            Some(Step::FrozenImage(step)) if step.is_disk_work() => Some(ServersBy::Work),
            Some(Step::FrozenImage(_)) => Some(ServersBy::GuestAgent),
            Some(Step::Disks(_) | Step::Volumes | Step::Image(_) | Step::Snapshot { .. }) => {
                Some(ServersBy::Work)
            }
            _ => None,
        });

        for (n, (_, step)) in self.task.iter().flat_map(|t| &t.steps).enumerate() {
            if let Step::Image(image) = step {
                entries.add(if n == 0 { ServersBy::NewImage(image) } else { ServersBy::LaterImage(image) });
            }
        }

        if let Some(deadline) = self.deadline() {
            entries.add(ServersBy::Deadline).rank(deadline.as_micros());
        }
    }
}

/// The indexes of [`Server`].
#[derive(Hash)]
pub enum ServersBy<'a> {
    /// Ranked by creation. A deleted server is only under the last three keys.
    All,
    /// Ranked by creation, with [`Used`].
    Project(&'a str),
    /// Those of a project that show a task. Ranked by creation.
    Busy(&'a str),
    /// Those of a project that have failed. Ranked by creation.
    Failed(&'a str),
    /// Project and user, with [`Used`].
    User(&'a str, &'a str),
    /// With [`Used`].
    Host(&'a str),
    Group(&'a str),
    Port(&'a str),
    Volume(&'a str),
    /// Those that have a disk still to be made of this image.
    SourceImage(&'a str),
    /// The one that waits for this image of its disk.
    NewImage(&'a str),
    /// The one whose guest must stop or be frozen before this image is made.
    LaterImage(&'a str),
    /// Those whose present step is work on disks, volumes or an image.
    Work,
    /// Those whose present step waits for the guest's agent, or for the volumes of a frozen guest.
    GuestAgent,
    /// Ranked by [`Server::deadline`].
    Deadline,
    /// Ranked by creation.
    AllDeleted,
    /// Of a project, ranked by creation.
    Deleted(&'a str),
    /// Ranked by the time of their deletion.
    Expiry,
}

impl IndexKey<Server> for ServersBy<'_> {}
