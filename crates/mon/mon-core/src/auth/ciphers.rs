//! [`Ciphers`]: which cipher a service's rotating secrets get.
//!
//! Tickets of `aes` can be forged (CVE-2025-30156), but most of Ceph's daemons know no other cipher. So from
//! format level 5 on, a service has `aes256k` unless such a daemon asks for its rotating secrets. That
//! request needs a daemon's key, whose holder gets the secrets anyway.

use cephx::crypto::{CryptoKey, KeyType};
use cephx::keyserver::{ROTATING_SERVICES, RotatingSecrets};
use denc::{Decode, Decoder, DencError, Encode, Encoder};
use levels::StorageLevel;
use replica::{Stored, encoded};
use std::collections::BTreeMap;
use types::EntityType;

/// What decides the ciphers. It is stored from format level 5 on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ciphers {
    /// `auth_service_cipher`; `None` is `auto`.
    pub(super) chosen: Option<KeyType>,
    /// Rises when secrets are dropped whose tickets may be in use.
    pub(super) epoch: u64,
    /// The last stock daemon that has asked for a service's secrets, by the service's bit.
    pub(super) stock_daemons: BTreeMap<u32, StockDaemon>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct StockDaemon {
    pub(super) name: String,
    /// The id of the service's newest secret at that time.
    pub(super) secret_id: u64,
}

impl Ciphers {
    /// A daemon asks once after each rotation. One that has missed two has left.
    pub(super) fn stock_daemon(
        &self,
        service: EntityType,
        secrets: &RotatingSecrets,
    ) -> Option<&StockDaemon> {
        self.stock_daemons.get(&service.0.into()).filter(|daemon| daemon.secret_id + 1 >= secrets.max_ver)
    }

    /// The cipher of a service's next secret.
    pub(super) fn next(
        &self,
        level: StorageLevel,
        service: EntityType,
        secrets: &RotatingSecrets,
    ) -> KeyType {
        if service == EntityType::AUTH {
            return KeyType::Aes256k;
        }

        // A cluster that came from Ceph with the stronger cipher keeps it.
        if level < StorageLevel::V5 {
            return newest_cipher(secrets);
        }

        let has_stock_daemon = self.stock_daemon(service, secrets).is_some();
        self.chosen.unwrap_or(if has_stock_daemon { KeyType::Aes } else { KeyType::Aes256k })
    }
}

impl Encode for Ciphers {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.u16(self.chosen.unwrap_or(KeyType::None).code());
            e.u64(self.epoch);
            e.put(&self.stock_daemons);
        });
    }
}

impl Decode for Ciphers {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("service ciphers", 1)?;
        let code = d.u16()?;
        let kind =
            KeyType::from_code(code).ok_or(DencError::Invalid { what: "cipher", value: code.into() })?;
        let chosen = Some(kind).filter(|kind| *kind != KeyType::None);
        Ok(Ciphers { chosen, epoch: d.u64()?, stock_daemons: d.get()? })
    }
}

impl Encode for StockDaemon {
    fn encode(&self, e: &mut Encoder) {
        e.put(&self.name);
        e.u64(self.secret_id);
    }
}

impl Decode for StockDaemon {
    const MIN_SIZE: usize = 12;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        Ok(StockDaemon { name: d.get()?, secret_id: d.u64()? })
    }
}

pub(super) fn newest_cipher(secrets: &RotatingSecrets) -> KeyType {
    secrets.secrets.values().next_back().map_or(KeyType::Aes, |secret| secret.key.kind())
}

/// Gives a new store, whose secrets nobody has yet, the cipher of the format levels before 5.
pub(crate) fn begin_with_aes(keys: &mut Stored) {
    for service in ROTATING_SERVICES.into_iter().filter(|service| *service != EntityType::AUTH) {
        let record = keys.get_mut(&format!("auth/rotating/{}", service.0)).expect("mkfs makes all secrets");
        let mut secrets: RotatingSecrets = denc::from_bytes(record).expect("mkfs has encoded them");

        for secret in secrets.secrets.values_mut() {
            let random = &secret.key.secret()[..KeyType::Aes.secret_len()];
            secret.key = CryptoKey::from_secret(KeyType::Aes, secret.key.created(), random).expect("it fits");
        }
        *record = encoded(&secrets);
    }
}
