//! What `loligo import` sends to the cloud, made of what a source has.
//!
//! Ring 2. The cloud's side is `cloud-import`.
//! - [`clouds`], [`hashes`], [`proxmox`]: the files that an operator gives. [`text`]: their encodings.
//!   VMware's files are in `vmware-core`.
//! - [`Plan`]: the records, in their order. [`openstack`]: joins a source's lists with the pools' images.
//! - `default_domain`: what comes of a source whose Default domain is disabled.
//! - [`handover`]: finds the servers that a handover would cut off.

pub mod clouds;
mod default_domain;
pub mod handover;
pub mod hashes;
pub mod openstack;
mod plan;
pub mod proxmox;

pub use plan::{Finding, Plan, Pools, batches};
pub use vmware_core::text;

use sha2::{Digest, Sha256};

fn check(holds: bool, otherwise: &str) -> Result<(), String> {
    holds.then_some(()).ok_or_else(|| otherwise.to_owned())
}

/// An id that is the same in each run, for a part of a record that has none at the source.
pub fn derived_id(owner: &str, what: &str) -> String {
    let digest = Sha256::digest(format!("{owner} {what}"));
    uuid::Builder::from_random_bytes(std::array::from_fn(|n| digest[n])).into_uuid().to_string()
}

/// A field's text; empty if it has none.
pub fn field<'v>(record: &'v serde_json::Value, key: &str) -> &'v str {
    record[key].as_str().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    const WORDS: &str = "(smbios1: uuid=0f9a2b64-1d6c-4c0e-9f0a-3d1f0c1b2a3e\n|scsi0|net0|cores|boot|clouds|auth|\\$2b|\
        bridge=|c:vm-1|[0-9A-F:]{17}|[:,=/;|\"\\[{&*# \né-]|: |4294967295){0,40}";

    proptest! {
        #[test]
        fn no_file_makes_a_parser_panic(text in WORDS) {
            let _ = (crate::hashes::parse(&text), crate::clouds::parse(&text, None, None));
            if let Ok(guest) = crate::proxmox::Guest::parse(&text) {
                let disks = vec![Default::default(); guest.disks.len()];
                guest.plan(&crate::proxmox::CloudResources { disks, ..Default::default() });
            }
        }
    }
}
