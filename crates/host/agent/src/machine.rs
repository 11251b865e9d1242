//! Binds an agent's secret to the machine that has first used it.
//!
//! The cloud would take a cloned machine for its original, and both would run the same guests on the same
//! disks.

use crate::state_file::StateFile;
use anyhow::ensure;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::path::Path;

/// In the agent's folder.
pub const MACHINE_FILE: &str = "machine";

#[derive(Serialize, Deserialize)]
struct Binding {
    /// The SHA-256 of the secret.
    secret: [u8; 32],
    /// Tells a copy of the folder.
    machine_id: Option<String>,
    /// Tells a copy of the whole disk.
    product_uuid: Option<String>,
}

fn read_id(path: &str) -> Option<String> {
    let id = std::fs::read_to_string(path).ok()?.trim().to_ascii_lowercase();
    (!id.is_empty()).then_some(id)
}

impl Binding {
    fn is_of_other_machine(&self, other: &Binding) -> bool {
        let differ = |a: &Option<String>, b: &Option<String>| a.is_some() && b.is_some() && a != b;
        differ(&self.machine_id, &other.machine_id) || differ(&self.product_uuid, &other.product_uuid)
    }
}

/// Fails if another machine has used this secret with this folder.
pub fn bind(dir: &Path, secret: &str) -> anyhow::Result<()> {
    let path = dir.join(MACHINE_FILE);
    let own = Binding {
        secret: Sha256::digest(secret).into(),
        machine_id: read_id("/etc/machine-id"),
        product_uuid: read_id("/sys/class/dmi/id/product_uuid"),
    };

    let stored = std::fs::read(&path).ok().and_then(|text| serde_json::from_slice::<Binding>(&text).ok());
    ensure!(
        !stored.is_some_and(|stored| stored.secret == own.secret && stored.is_of_other_machine(&own)),
        "{} comes from another machine, whose guests would run twice. If this machine is a clone, empty that \
         folder, and add it as a new host. If it replaces the other one, which is off for good, remove {}",
        dir.display(),
        path.display()
    );

    // A full disk must not keep the agent from starting.
    StateFile::load(path).save(&serde_json::to_string(&own)?);
    Ok(())
}
