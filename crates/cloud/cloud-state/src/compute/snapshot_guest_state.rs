//! [`SnapshotGuestState`]: the part of a server's snapshot or image that is on no disk.

use crate::table::Row;
use host_state::hardware::Firmware;
use host_state::source::Credential;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};

/// A server's TPM and UEFI variables, as they were when a snapshot or an image of the server was taken.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct SnapshotGuestState {
    /// The id of the server's snapshot, or `image/` and the id of the image.
    pub snapshot: String,
    /// As [`TpmState::state`](super::TpmState::state).
    pub tpm_state: Option<Credential>,
    /// As [`UefiVariables::variables`](super::UefiVariables::variables).
    pub uefi_variables: Option<Credential>,
    /// The firmware that the variables belong to.
    pub firmware: Firmware,
}

impl Row for SnapshotGuestState {
    const PREFIX: &'static str = "compute/snapshot-guest-state/";
    const SINCE: CloudLevel = CloudLevel::V6;

    fn key(&self) -> String {
        self.snapshot.clone()
    }
}
