//! [`Job`]: work with images that takes requests to OSDs. A worker does it and says how it ended ([`Done`]).
//!
//! Jobs are values: the machine that requests them knows no client, and the worker knows no queue.

use super::action::Action;
use std::collections::BTreeMap;
use types::PoolId;

/// The object with a namespace's tasks: key, and the task as JSON.
pub const TASKS: &str = "rbd_task";
/// The object with a pool's schedules for its trash: level, and the schedule as JSON.
pub const TRASH_SCHEDULES: &str = "rbd_trash_purge_schedule";
/// The same for mirror snapshots.
pub const MIRROR_SCHEDULES: &str = "rbd_mirror_snapshot_schedule";

/// A number that no other job of this process has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct JobId(pub u64);

/// A pool's namespace; the default one is empty.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PoolNamespace {
    pub pool: PoolId,
    pub namespace: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Job {
    /// Reads what is kept in a pool: [`Done::Pool`].
    ReadPool(PoolId),
    /// Looks at an image by its name: [`Done::Image`], or ENOENT.
    StatImage(PoolNamespace, String),
    /// ENOENT unless an image with this id is in the trash.
    FindInTrash(PoolNamespace, String),
    /// Sets a key of an object, or removes it.
    Keep {
        /// Where the object is.
        at: PoolNamespace,
        object: &'static str,
        key: String,
        /// `None` removes it.
        value: Option<String>,
    },
    /// The work of a task. It says how far it is.
    Work {
        /// Where the image is.
        at: PoolNamespace,
        /// The work.
        action: Action,
        /// The image's name; empty for one in the trash.
        name: String,
        /// Its id. An image of that name with another id is another image: ENOENT.
        id: String,
    },
    /// Removes all from the trash whose time has come.
    Purge(PoolNamespace),
    /// Takes a mirror snapshot of the image with this id, if it is primary.
    MirrorSnapshot(PoolNamespace, String),
    /// Names of a namespace's images by id: [`Done::Names`].
    Names(PoolNamespace),
}

/// How a job ended well.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Done {
    /// It is done.
    Nothing,
    /// Answers [`Job::ReadPool`].
    Pool(PoolContents),
    /// Answers [`Job::StatImage`].
    Image(ImageInfo),
    /// Answers [`Job::Names`].
    Names(BTreeMap<String, String>),
}

/// The contents of a pool that the manager keeps there.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PoolContents {
    /// Its namespaces, but for the default one.
    pub namespaces: Vec<String>,
    /// Tasks as JSON, each with its namespace.
    pub tasks: Vec<(String, String)>,
    /// Schedules for the trash as JSON, by level.
    pub schedules: BTreeMap<String, String>,
    /// The same for mirror snapshots.
    pub mirror_schedules: BTreeMap<String, String>,
    /// The images that are mirrored by snapshots.
    pub mirrored: Vec<Mirrored>,
}

/// An image that is mirrored by snapshots.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Mirrored {
    pub namespace: String,
    pub id: String,
    pub name: String,
    pub is_primary: bool,
}

/// An image as it was found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ImageInfo {
    pub id: String,
    /// It is a clone.
    pub has_parent: bool,
    /// It has snapshots of any kind.
    pub has_snaps: bool,
    /// It is being migrated.
    pub migrates: bool,
}

/// A request to the worker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WorkerRequest {
    /// Begin a job.
    Begin(JobId, Job),
    /// End a job soon; it answers ECANCELED, unless it is done before.
    End(JobId),
    /// A request to the other worker, which has the volumes of CephFS.
    Volumes(Box<crate::volumes::VolumeRequest>),
    /// Drop all jobs and the connection: the role is somebody else's, or begins anew.
    Stop,
}
