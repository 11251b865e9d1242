//! Secrets that leave the cloud for a backup, such as a volume's key.
//!
//! The cloud keeps each secret of its own that it has replaced, and so does a cloud that is restored from its
//! records. So it opens what it has sealed at any time, and nobody else does.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cloud_state::Ctx;
use cloud_state::vault::{Vault, mac};
use cloud_state::volume::VolumeKey;
use data_encoding::HEXLOWER;
use http_core::Fault;

const VOLUME_KEY: &str = "volume-key";

/// No record has such a key, so a sealed record cannot pass for one of these.
fn label(purpose: &str) -> String {
    format!("sealed-for-backup/{purpose}")
}

pub fn seal(ctx: &Ctx<'_>, purpose: &str, secret: &[u8]) -> String {
    STANDARD.encode(Vault::new(&ctx.local.secrets).seal(&label(purpose), secret))
}

/// `None` if another cloud has sealed it, or if it was sealed for another purpose.
pub fn open(ctx: &Ctx<'_>, purpose: &str, sealed: &str) -> Option<Vec<u8>> {
    let opened = Vault::new(&ctx.local.secrets).open(&label(purpose), &STANDARD.decode(sealed).ok()?)?;
    Some(opened.to_vec())
}

/// It is keyed, since a password could be guessed from its plain hash.
pub fn digest(ctx: &Ctx<'_>, purpose: &str, secret: &[u8]) -> String {
    HEXLOWER.encode(&mac(ctx.local.secrets.first(), &[label(purpose).as_bytes(), secret]))
}

pub fn seal_key(ctx: &Ctx<'_>, key: &VolumeKey) -> String {
    seal(ctx, VOLUME_KEY, &serde_json::to_vec(key).expect("a key is JSON"))
}

pub(crate) fn open_key(ctx: &Ctx<'_>, sealed: &str) -> Result<VolumeKey, Fault> {
    let key = open(ctx, VOLUME_KEY, sealed).and_then(|json| serde_json::from_slice(&json).ok());
    key.ok_or_else(|| Fault::bad_request("The volume's key was not sealed by this cloud."))
}
