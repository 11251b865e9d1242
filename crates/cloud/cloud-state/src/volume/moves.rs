//! The records of volumes that move to another pool, by a retype or a migration, or that are swapped.
//!
//! Invariant: the image that a volume's placement names has every write. A move works on another image, and
//! the change that completes it swaps the two. So an attempt can be dropped at any time, unless it has a
//! [`MarkState`]: its host may then have left a mark in the storage, and only the new image may have every
//! write.

use crate::index::{Entries, IndexKey};
use crate::table::Row;
use crate::timestamp::Timestamp;
use host_state::disk_copy;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};

/// A move that is in progress.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Move {
    pub volume: String,
    /// The volume's project and GiB. They count for a retype's new type, too.
    pub project: String,
    pub size: u64,
    /// The backend that it goes to.
    pub backend: String,
    /// Of a retype: the id of the new type.
    pub volume_type: Option<String>,
    /// The image of this attempt: `volume-<a new UUID>`.
    pub image: String,
    pub phase: MovePhase,
    /// Attempts that have failed on a host.
    pub failures: u32,
    /// Since when the cloud's own work for it fails.
    pub failing_since: Option<Timestamp>,
    /// From the attempt's pivot on, and from format level 5 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mark: Option<MarkState>,
}

/// What the cloud does about the mark by which a host lets its guest write to the new image.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub enum MarkState {
    /// The host may store it, and the cloud looks for it.
    Awaited,
    /// The attempt has broken off, with this reason if it has failed. It completes all the same if the host's
    /// mark comes before the cloud's refusal.
    Refusing(Option<String>),
}

/// How far an attempt is. A number is that of the desired state of the volume's server: each start of its
/// guest raises it.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub enum MovePhase {
    /// The server has a task.
    Pending,
    /// Its host must confirm that the guest is off.
    Quiescing(u64),
    /// The cloud copies. Without a number the volume is free.
    Copying(Option<u64>),
    /// The guest runs on this host, and the cloud makes an empty image. A fake hypervisor neither writes nor
    /// copies a byte, so for one the cloud fills the image.
    Preparing { host: String, is_fake: bool },
    /// This host's QEMU copies.
    OnHost(String, disk_copy::Phase),
}

/// Makes the [`Move`] of a volume a swap: its image becomes that of another volume, which the server gets.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Swap {
    /// The volume that the server has so far.
    pub volume: String,
    pub new_volume: String,
    /// Reserves the new volume for the server.
    pub attachment: String,
    /// The key of its row in the server's history.
    pub action: String,
}

/// The indexes of [`Swap`].
#[derive(Hash)]
pub enum SwapsBy<'a> {
    NewVolume(&'a str),
}

impl IndexKey<Swap> for SwapsBy<'_> {}

/// The end of a volume's last move.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct MoveResult {
    pub volume: String,
    pub is_success: bool,
}

/// An image that a move has left, until it is in the trash.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Discard {
    pub backend: String,
    pub image: String,
    /// The id of the volume that the image is tagged with. Earlier releases ignore it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tag: Option<String>,
}

impl Row for Move {
    const PREFIX: &'static str = "volume/move/";
    const SINCE: CloudLevel = CloudLevel::V2;

    fn key(&self) -> String {
        self.volume.clone()
    }
}

impl Row for Swap {
    const PREFIX: &'static str = "volume/swap/";
    const SINCE: CloudLevel = CloudLevel::V3;

    fn key(&self) -> String {
        self.volume.clone()
    }

    fn index(&self, entries: &mut Entries<Swap>) {
        entries.add(SwapsBy::NewVolume(&self.new_volume));
    }
}

impl Row for MoveResult {
    const PREFIX: &'static str = "volume/moved/";
    const SINCE: CloudLevel = CloudLevel::V2;

    fn key(&self) -> String {
        self.volume.clone()
    }
}

impl Row for Discard {
    const PREFIX: &'static str = "volume/discard/";
    const SINCE: CloudLevel = CloudLevel::V2;

    fn key(&self) -> String {
        self.image.clone()
    }
}
