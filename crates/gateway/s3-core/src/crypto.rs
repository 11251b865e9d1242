//! Sealed secrets, and the encryption of objects.
//!
//! Each object has a random data key, which is stored sealed by the master key or the customer's. Each part
//! has a key of its own from that and a random salt, so no nonce repeats when a part is sent again.

use crate::error::{Error, Result};
use crate::request::{Request, hex};
use aws_lc_rs::aead::{
    AES_256_GCM, AES_256_GCM_SIV, Aad, Algorithm, LessSafeKey, NONCE_LEN, Nonce, UnboundKey,
};
use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use md5::{Digest, Md5};
use s3_store::{Encryption, Io};

/// Data is encrypted in blocks of so many bytes, each with its tag.
pub const BLOCK: u64 = 64 << 10;
pub const TAG: u64 = 16;
pub const SSE: &str = "x-amz-server-side-encryption";
pub const COPY_SOURCE_SSE: &str = "x-amz-copy-source-server-side-encryption";

pub fn random(io: &dyn Io, length: usize) -> Vec<u8> {
    std::iter::repeat_with(|| io.draw().to_le_bytes()).flatten().take(length).collect()
}

fn derive(key: &[u8], purpose: &[u8]) -> hmac::Tag {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), purpose)
}

fn aead(algorithm: &'static Algorithm, key: &hmac::Tag) -> LessSafeKey {
    LessSafeKey::new(UnboundKey::new(algorithm, key.as_ref()).expect("a key has 32 bytes"))
}

/// A key that seals others: the cluster's master key, or a customer's.
pub struct Vault {
    key: LessSafeKey,
    /// Names the key, and tells nothing of it.
    pub fingerprint: String,
}

impl Vault {
    /// From random bytes.
    pub fn new(key: &[u8]) -> Vault {
        Vault {
            key: aead(&AES_256_GCM_SIV, &derive(key, b"seal")),
            fingerprint: hex(&derive(key, b"name").as_ref()[..8]),
        }
    }

    fn seal_bytes(&self, io: &dyn Io, purpose: &str, secret: &[u8]) -> Vec<u8> {
        let nonce = random(io, NONCE_LEN);
        let mut sealed = secret.to_vec();
        let once = Nonce::try_assume_unique_for_key(&nonce).expect("it has the length");
        self.key.seal_in_place_append_tag(once, Aad::from(purpose), &mut sealed).expect("a secret is short");
        [nonce, sealed].concat()
    }

    fn open_bytes(&self, purpose: &str, sealed: &[u8]) -> Option<Vec<u8>> {
        let (nonce, rest) = sealed.split_at_checked(NONCE_LEN)?;
        let nonce = Nonce::try_assume_unique_for_key(nonce).ok()?;
        Some(self.key.open_in_place(nonce, Aad::from(purpose), &mut rest.to_vec()).ok()?.to_vec())
    }

    /// An object's key as [`Encryption::sealed_key`].
    pub fn seal_data_key(&self, io: &dyn Io, key: &[u8]) -> Bytes {
        self.seal_bytes(io, "data", key).into()
    }

    /// The reverse. `None` if another vault has sealed it.
    pub fn open_data_key(&self, sealed: &[u8]) -> Option<Vec<u8>> {
        self.open_bytes("data", sealed)
    }

    /// A secret as text that opens only for the same purpose.
    pub fn seal(&self, io: &dyn Io, purpose: &str, secret: &str) -> String {
        STANDARD.encode(self.seal_bytes(io, purpose, secret.as_bytes()))
    }

    /// The secret of [`Vault::seal`].
    pub fn open(&self, purpose: &str, sealed: &str) -> Result<String> {
        let secret = STANDARD
            .decode(sealed)
            .ok()
            .and_then(|sealed| String::from_utf8(self.open_bytes(purpose, &sealed)?).ok());
        secret.ok_or_else(|| s3_store::Error::Damaged("A sealed secret").into())
    }
}

/// The key in the headers that begin with `prefix`.
pub fn customer_key(request: &Request, prefix: &str) -> Result<Option<Vault>> {
    match ["algorithm", "key", "key-md5"].map(|name| request.header(&format!("{prefix}-customer-{name}"))) {
        [None, None, None] => Ok(None),
        [Some("AES256"), Some(key), Some(md5)] => {
            let key = STANDARD
                .decode(key)
                .ok()
                .filter(|key| key.len() == 32 && STANDARD.encode(Md5::digest(key)) == md5);
            Ok(Some(Vault::new(
                &key.ok_or_else(|| Error::invalid("The customer's key is not 32 bytes with the given MD5."))?,
            )))
        }
        _ => Err(Error::invalid("SSE-C needs the algorithm AES256, a key and its MD5.")),
    }
}

/// An object's key.
#[derive(Clone)]
pub struct DataKey {
    key: Vec<u8>,
    is_customers: bool,
}

impl DataKey {
    /// The encryption that a new object gets.
    pub fn create(
        io: &dyn Io,
        master: &Vault,
        request: &Request,
        by_default: bool,
    ) -> Result<Option<(Encryption, DataKey)>> {
        let has_kms_key = request.header(&format!("{SSE}-aws-kms-key-id")).is_some();
        let customers = customer_key(request, SSE)?;
        match (request.header(SSE), &customers, has_kms_key) {
            (None, None, false) if !by_default => return Ok(None),
            (None, _, false) | (Some("AES256"), None, false) => {}
            (Some("aws:kms" | "aws:kms:dsse"), None, _) => return Err(Error::not_implemented("SSE-KMS")),
            _ => {
                return Err(Error::invalid(
                    "A request names one kind of encryption: AES256, or a customer's key.",
                ));
            }
        }

        let key = random(io, 32);
        let is_customers = customers.is_some();
        let sealed_key = customers.as_ref().unwrap_or(master).seal_data_key(io, &key);
        Ok(Some((Encryption { is_customers, sealed_key }, DataKey { key, is_customers })))
    }

    /// The key of an object or an upload. A customer's is in the headers that begin with `prefix`.
    pub fn open(
        encryption: Option<&Encryption>,
        master: &Vault,
        request: &Request,
        prefix: &str,
    ) -> Result<Option<DataKey>> {
        let customers = customer_key(request, prefix)?;
        let is_customers = encryption.is_some_and(|e| e.is_customers);
        if customers.is_some() != is_customers {
            let needs = if is_customers { "needs its" } else { "has no" };
            return Err(Error::bad_request(format!("The object {needs} key of SSE-C.")));
        }

        let Some(encryption) = encryption else { return Ok(None) };
        match customers.as_ref().unwrap_or(master).open_data_key(&encryption.sealed_key) {
            Some(key) => Ok(Some(DataKey { key, is_customers })),
            None if is_customers => Err(Error::invalid("The key of SSE-C is not the object's.")),
            None => Err(s3_store::Error::Damaged("An object's key").into()),
        }
    }

    pub fn cipher(&self, salt: &[u8], block: u64) -> Cipher {
        Cipher { key: aead(&AES_256_GCM, &derive(&self.key, &[b"part", salt].concat())), block }
    }

    /// Without the customer's key, an entity tag must not tell whether the object is a known file.
    pub fn mask_etag(&self, mut md5: [u8; 16]) -> [u8; 16] {
        if self.is_customers {
            let masked = derive(&self.key, &[&b"etag"[..], &md5].concat());
            md5.copy_from_slice(&masked.as_ref()[..16]);
        }
        md5
    }
}

/// Encrypts or decrypts the blocks of a part, one after the other.
pub struct Cipher {
    key: LessSafeKey,
    block: u64,
}

impl Cipher {
    fn nonce(&mut self) -> Nonce {
        let mut nonce = [0; NONCE_LEN];
        nonce[4..].copy_from_slice(&self.block.to_be_bytes());
        self.block += 1;
        Nonce::assume_unique_for_key(nonce)
    }

    pub fn seal(&mut self, block: &mut Vec<u8>) {
        let nonce = self.nonce();
        self.key.seal_in_place_append_tag(nonce, Aad::empty(), block).expect("a block is short");
    }

    pub fn open(&mut self, mut block: bytes::BytesMut) -> Result<Bytes> {
        let nonce = self.nonce();
        let opened = self.key.open_in_place(nonce, Aad::empty(), &mut block).map(|plain| plain.len());
        block.truncate(opened.map_err(|_| s3_store::Error::Damaged("An encrypted block"))?);
        Ok(block.freeze())
    }
}
