//! [`Vault`]: seals what goes into the log and the store, and opens it again.
//!
//! Every record is sealed whole, so nobody has to remember which of its fields are secret. The key is in a
//! file beside the store, never in it: a copied log or snapshot tells names of tables and ids, nothing else.
//! (Why: `docs/design/cloud.md`.)

use crate::secrets::Secrets;
use aws_lc_rs::aead::{AES_256_GCM_SIV, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use bytes::Bytes;
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use std::fmt;
use zeroize::Zeroizing;

pub struct Vault {
    /// The first one seals.
    keys: Vec<LessSafeKey>,
}

impl fmt::Debug for Vault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Vault")
    }
}

/// HMAC-SHA256.
pub fn mac(key: &[u8], parts: &[&[u8]]) -> [u8; 32] {
    let mut mac = Hmac::<Sha256>::new_from_slice(key).expect("any length is a key");
    for part in parts {
        // (With its length: two parts are never taken for two others.)
        mac.update(&(part.len() as u64).to_le_bytes());
        mac.update(part);
    }

    mac.finalize().into_bytes().into()
}

impl Vault {
    /// With the cloud's secret. Other keys are made of it under other names ([`mac`]).
    pub fn new(secrets: impl Into<Secrets>) -> Vault {
        let secrets = secrets.into();
        let key = |secret: &[u8; 32]| {
            let key = Zeroizing::new(mac(secret, &[b"vault"]));
            LessSafeKey::new(
                UnboundKey::new(&AES_256_GCM_SIV, &*key).expect("the key has the cipher's length"),
            )
        };

        let others = secrets.all().iter().rev().filter(|secret| *secret != secrets.current());
        Vault { keys: [secrets.current()].into_iter().chain(others).map(key).collect() }
    }

    /// Seals a value for one store key; nothing opens it under another one. The same value under the same
    /// store key gives the same bytes: this cipher (RFC 8452) needs no nonce that is new each time, and a
    /// core has no random number generator.
    pub fn seal(&self, store_key: &str, value: &[u8]) -> Bytes {
        let mut sealed = value.to_vec();
        self.keys[0]
            .seal_in_place_append_tag(nonce(), Aad::from(store_key.as_bytes()), &mut sealed)
            .expect("no value is as long as the cipher's bound");
        sealed.into()
    }

    /// Opens it; `None` for what was not sealed for this store key with this key.
    pub fn open(&self, store_key: &str, sealed: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
        self.keys.iter().find_map(|key| {
            let mut value = Zeroizing::new(sealed.to_vec());
            let len = key.open_in_place(nonce(), Aad::from(store_key.as_bytes()), &mut value).ok()?.len();
            value.truncate(len);
            Some(value)
        })
    }
}

fn nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; NONCE_LEN])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_opens_under_its_store_key_and_with_its_key_alone() {
        let v = Vault::new(&[1; 32]);
        let sealed = v.seal("a/1", b"secret");
        assert!(!sealed.windows(6).any(|w| w == b"secret"));
        assert_eq!(v.open("a/1", &sealed).unwrap().as_slice(), b"secret");
        assert!(v.open("a/2", &sealed).is_none() && Vault::new(&[2; 32]).open("a/1", &sealed).is_none());

        for n in 0..sealed.len() {
            assert!(v.open("a/1", &sealed[..n]).is_none());
        }
    }
}
