//! `/servers/{server_id}/snapshots`: loligo's own calls about snapshots of all disks of a server.

use super::servers::Server;
use crate::volume::snapshots::Snapshot;
use crate::volume::volumes::Volume;
use crate::{Defaulted, Enveloped, Flag, IdOf, List, Text, choice, request, response};

/// The RBD snapshot that a disk has while a rollback may be rewriting it.
pub const UNDO_SNAPSHOT: &str = "loligo-server.undo";

choice! {
    pub enum ServerSnapshotStatus {
        Creating = "creating",
        Available = "available",
        RollingBack = "rolling_back",
        Deleting = "deleting",
        Error = "error",
    }
}

request! {
    /// `POST /servers/{server_id}/snapshots`.
    pub struct NewServerSnapshot: Closed {
        /// No other snapshot of the server may have it.
        name: Text<1, 255>,
        description: Option<Text<0, 255>>,
    }

    /// `POST /servers/{server_id}/snapshots/{snapshot_id}/rollback`.
    #[derive(Default)]
    pub struct Rollback: Closed {
        /// Stop the server first, and discard the memory of a suspended one.
        stop: Defaulted<Flag>,
        /// Start the server if the rollback succeeds.
        start: Defaulted<Flag>,
        /// The devices of the snapshot's disks that stay as they are.
        exclude: Defaulted<List<Text<1, 255>, 1024>>,
    }
}

impl Enveloped for NewServerSnapshot {
    const KEY: &str = "snapshot";
}

response! {
    pub struct ServerSnapshotResponse {
        snapshot: ServerSnapshot,
    }

    /// The oldest comes first.
    pub struct ServerSnapshots {
        snapshots: Vec<ServerSnapshot>,
    }

    /// All disks of a server at one instant.
    pub struct ServerSnapshot: Decode {
        id: IdOf<ServerSnapshot>,
        server_id: IdOf<Server>,
        name: String,
        description: Option<String>,
        status: ServerSnapshotStatus,
        /// Why the last work on it has failed, or the present work does not go on.
        reason: Option<String>,
        created_at: String,
        /// When the last rollback to it succeeded.
        rolled_back_at: Option<String>,
        /// The guest's file systems were frozen while it was taken.
        frozen: bool,
        disks: Vec<SnapshotDisk>,
        /// The server's present disks that it does not have. A rollback leaves them as they are.
        other_devices: Vec<String>,
    }

    /// One disk of a server's snapshot.
    pub struct SnapshotDisk: Decode {
        /// Its present one, such as `vda`. A volume that has left the server keeps its former one, or has its
        /// id here if another disk of the snapshot has taken that.
        device: String,
        /// A local disk has neither id.
        volume_id: Option<IdOf<Volume>>,
        volume_snapshot_id: Option<IdOf<Snapshot>>,
        /// Why a rollback must exclude it, such as "it is no longer attached to this server".
        obstacle: Option<String>,
    }
}
