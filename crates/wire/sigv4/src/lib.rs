//! AWS's signature version 4, as the S3 gateway and the cloud's identity service check it.
//!
//! Ring 2. Not here, on purpose: finding the parts in a request, and the scopes and times that are accepted.
//! S3 and Keystone differ in those. `s3-core` tests this crate with Amazon's examples.

use aws_lc_rs::{digest, hmac};
use data_encoding::HEXLOWER;
use subtle::ConstantTimeEq;

pub const VERSION_4: &str = "AWS4-HMAC-SHA256";

/// The SHA-256 in hex, as signed texts have it.
pub fn sha256(bytes: &[u8]) -> String {
    HEXLOWER.encode(digest::digest(&digest::SHA256, bytes).as_ref())
}

fn mac(key: &[u8], text: &str) -> hmac::Tag {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes())
}

/// The parts of a request that a signature covers, each in its canonical form.
pub struct CanonicalRequest<'a> {
    pub method: &'a str,
    pub path: &'a str,
    pub query: &'a str,
    /// A line `name:value` for each signed header.
    pub headers: &'a str,
    /// Their names, joined by `;`.
    pub signed_headers: &'a str,
    pub payload_hash: &'a str,
}

impl CanonicalRequest<'_> {
    pub fn string_to_sign(&self, time: &str, scope: &str) -> String {
        let CanonicalRequest { method, path, query, headers, signed_headers, payload_hash } = self;
        let request = format!("{method}\n{path}\n{query}\n{headers}\n{signed_headers}\n{payload_hash}");
        format!("{VERSION_4}\n{time}\n{scope}\n{}", sha256(request.as_bytes()))
    }
}

/// The key of a day, region and service.
#[derive(Clone)]
pub struct SigningKey(pub Vec<u8>);

impl SigningKey {
    /// `scope` is `DATE/REGION/SERVICE/aws4_request`.
    pub fn derive(secret: &str, scope: &str) -> SigningKey {
        let mut key = format!("AWS4{secret}").into_bytes();
        for part in scope.split('/') {
            key = mac(&key, part).as_ref().to_vec();
        }
        SigningKey(key)
    }

    /// The signature of a text, in hex.
    pub fn sign(&self, text: &str) -> String {
        HEXLOWER.encode(mac(&self.0, text).as_ref())
    }

    /// Compares in constant time.
    pub fn has_signed(&self, text: &str, signature: &str) -> bool {
        self.sign(text).as_bytes().ct_eq(signature.as_bytes()).into()
    }
}
