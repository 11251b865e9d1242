//! [`Secrets`]: the keys that a new OSD gives to the monitors. A run that was cut off must find them again.

use super::luks::{Lockbox, Passphrase};
use super::records;
use super::system::{put, read_trimmed};
use anyhow::Context;
use cephx::{CryptoKey, KeyType};
use deploy_core::disks::Record;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

pub struct Secrets {
    /// The OSD's own key.
    pub cephx: String,
    /// Those of an encrypted OSD.
    pub luks: Option<(Lockbox, Passphrase)>,
}

/// The one key that lies on the host's own disk until the OSD is ready.
fn kept(record: &Record) -> &'static str {
    if record.requested.is_encrypted { "cephx_lockbox_secret" } else { "cephx_secret" }
}

/// The type of a new key, by the output of `mon dump`. Monitors of Ceph that name one may refuse all others.
pub fn key_type(mon_dump: &str) -> KeyType {
    let preferred = mon_dump.lines().find_map(|line| line.strip_prefix("auth_preferred_cipher "));
    preferred.and_then(KeyType::parse).filter(|kind| *kind != KeyType::None).unwrap_or(KeyType::Aes)
}

/// Makes that key.
pub fn begin(record: &Record, kind: KeyType) -> anyhow::Result<()> {
    let key = CryptoKey::generate(kind, &runtime::System).to_base64();
    put(&records::key_path(record), &json!({kept(record): key}).to_string(), 0o600, "root")
}

impl Secrets {
    /// An encrypted OSD's key follows from its passphrase, which a later run gets from the monitors. So
    /// neither ever lies on a plain disk.
    pub fn of(record: &Record, is_resumed: bool) -> anyhow::Result<Secrets> {
        let file: Value = serde_json::from_str(&read_trimmed(records::key_path(record))?)?;
        let secret = file[kept(record)].as_str().context("the OSD's key is damaged")?.to_owned();
        if !record.requested.is_encrypted {
            return Ok(Secrets { cephx: secret, luks: None });
        }
        let kind = CryptoKey::from_base64(&secret)?.kind();
        let lockbox = Lockbox { uuid: record.uuid.clone(), secret };

        // If the monitors have a passphrase and fail to give it, `osd new` refuses the key of a new one.
        let known = is_resumed.then(|| lockbox.passphrase().ok()).flatten();
        let passphrase = known.unwrap_or_else(Passphrase::generate);
        let digest = Sha256::new().chain_update("cephx ").chain_update(passphrase.expose()).finalize();
        let key = CryptoKey::from_secret(kind, runtime::System::now(), &digest[..kind.secret_len()])?;
        Ok(Secrets { cephx: key.to_base64(), luks: Some((lockbox, passphrase)) })
    }

    /// The input of `osd new`.
    pub fn to_json(&self) -> String {
        let mut all = json!({"cephx_secret": self.cephx});
        if let Some((lockbox, passphrase)) = &self.luks {
            all["cephx_lockbox_secret"] = lockbox.secret.as_str().into();
            all["dmcrypt_key"] = passphrase.expose().into();
        }
        all.to_string()
    }
}
