//! The encryption of objects.
//!
//! Each object has a random data key, which is stored sealed by the master key or the customer's. Each part
//! has a key of its own from that and a random salt, so no nonce repeats when a part is sent again.

use crate::error::{Error, Result};
use crate::request::Request;
pub use crate::vault::{Vault, random};
use crate::vault::{aead, derive};
use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce};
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
    /// A key of SSE-S3 that is not sealed.
    pub fn of_bytes(key: Vec<u8>) -> DataKey {
        DataKey { key, is_customers: false }
    }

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
