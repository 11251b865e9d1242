//! [`Vault`]: a key that seals others. It is the cluster's master key, or a customer's.
//!
//! A master key that is replaced stays in the registry, sealed by its successor. So the newest key opens all
//! that any has sealed, and no race or interruption of a replacement can make something unreadable.

use crate::error::{Code, Error, Result};
use crate::request::hex;
use aws_lc_rs::aead::{AES_256_GCM_SIV, Aad, Algorithm, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use s3_store::records::Config;
use s3_store::{Io, LocalFuture, Store};
use std::cell::RefCell;

/// The purposes of an object's key, and of a replaced master key.
const DATA: &str = "data";
const FORMER: &str = "former master key";

pub fn random(io: &dyn Io, length: usize) -> Vec<u8> {
    std::iter::repeat_with(|| io.draw().to_le_bytes()).flatten().take(length).collect()
}

pub fn derive(key: &[u8], purpose: &[u8]) -> hmac::Tag {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), purpose)
}

pub fn aead(algorithm: &'static Algorithm, key: &hmac::Tag) -> LessSafeKey {
    LessSafeKey::new(UnboundKey::new(algorithm, key.as_ref()).expect("a key has 32 bytes"))
}

fn damaged() -> Error {
    s3_store::Error::Damaged("A sealed secret").into()
}

struct Key {
    bytes: Vec<u8>,
    cipher: LessSafeKey,
    fingerprint: String,
}

impl Key {
    fn new(bytes: &[u8]) -> Key {
        Key {
            bytes: bytes.to_vec(),
            cipher: aead(&AES_256_GCM_SIV, &derive(bytes, b"seal")),
            fingerprint: hex(&derive(bytes, b"name").as_ref()[..8]),
        }
    }

    fn seal(&self, io: &dyn Io, purpose: &str, secret: &[u8]) -> Vec<u8> {
        let nonce = random(io, NONCE_LEN);
        let mut sealed = secret.to_vec();
        let once = Nonce::try_assume_unique_for_key(&nonce).expect("it has the length");
        self.cipher
            .seal_in_place_append_tag(once, Aad::from(purpose), &mut sealed)
            .expect("a secret is short");
        [nonce, sealed].concat()
    }

    fn open(&self, purpose: &str, sealed: &[u8]) -> Option<Vec<u8>> {
        let (nonce, rest) = sealed.split_at_checked(NONCE_LEN)?;
        let nonce = Nonce::try_assume_unique_for_key(nonce).ok()?;
        Some(self.cipher.open_in_place(nonce, Aad::from(purpose), &mut rest.to_vec()).ok()?.to_vec())
    }
}

/// Where the master keys are kept.
pub trait KeySource {
    /// The key with this fingerprint.
    fn master_key<'a>(&'a self, fingerprint: &'a str) -> LocalFuture<'a, Result<Vec<u8>>>;
}

/// A key that seals others.
pub struct Vault {
    /// The one that seals, and then those that it has replaced.
    keys: RefCell<Vec<Key>>,
    source: Option<Box<dyn KeySource>>,
}

impl Vault {
    /// From random bytes.
    pub fn new(key: &[u8]) -> Vault {
        Vault { keys: vec![Key::new(key)].into(), source: None }
    }

    /// The master key of a store, with those that it has replaced.
    pub fn of_config(key: &[u8], config: &Config) -> Result<Vault> {
        let mut keys = vec![Key::new(key)];
        if keys[0].fingerprint != config.master_key {
            let message = format!("This is not the master key {}.", config.master_key);
            return Err(Error::new(Code::InternalError, message));
        }

        for sealed in &config.former_keys {
            let former = STANDARD.decode(sealed).ok().and_then(|sealed| keys[0].open(FORMER, &sealed));
            keys.push(Key::new(&former.ok_or_else(damaged)?));
        }
        Ok(Vault { keys: keys.into(), source: None })
    }

    /// Lets [`Vault::follow`] fetch the key's successors.
    #[must_use]
    pub fn with_source(self, source: Box<dyn KeySource>) -> Vault {
        Vault { source: Some(source), ..self }
    }

    /// Takes up the store's master key, if it was replaced before the last refresh of the registry.
    pub async fn follow(&self, store: &Store) -> Result<()> {
        let Some(source) = &self.source else { return Ok(()) };
        let config = store.config().await?;
        let is_behind = || config.former_keys.len() >= self.keys.borrow().len();

        if is_behind() {
            let newer = Vault::of_config(&source.master_key(&config.master_key).await?, &config)?;
            // Another request may have fetched a still newer one meanwhile.
            if is_behind() {
                self.keys.swap(&newer.keys);
            }
        }
        Ok(())
    }

    /// Names the key, and tells nothing of it.
    pub fn fingerprint(&self) -> String {
        self.keys.borrow()[0].fingerprint.clone()
    }

    /// Makes `key` the successor of this master key in a store's configuration, unless it is that already.
    pub(crate) fn hand_over(&self, io: &dyn Io, key: &[u8], config: &mut Config) -> Result<()> {
        let new = Key::new(key);
        let keys = self.keys.borrow();
        if config.master_key == new.fingerprint {
            return Ok(());
        } else if config.master_key != keys[0].fingerprint {
            return Err(Error::invalid("Somebody else has just replaced the master key."));
        } else if keys.iter().any(|former| former.fingerprint == new.fingerprint) {
            return Err(Error::invalid("This key was the master key before, and cannot be it again."));
        }

        config.former_keys =
            keys.iter().map(|former| STANDARD.encode(new.seal(io, FORMER, &former.bytes))).collect();
        config.master_key = new.fingerprint;
        Ok(())
    }

    fn seal_bytes(&self, io: &dyn Io, purpose: &str, secret: &[u8]) -> Vec<u8> {
        self.keys.borrow()[0].seal(io, purpose, secret)
    }

    fn open_bytes(&self, purpose: &str, sealed: &[u8]) -> Option<Vec<u8>> {
        self.keys.borrow().iter().find_map(|key| key.open(purpose, sealed))
    }

    /// `None` unless a replaced key has sealed it.
    fn reseal_bytes(&self, io: &dyn Io, purpose: &str, sealed: &[u8]) -> Option<Vec<u8>> {
        let secret = self.keys.borrow()[1..].iter().find_map(|key| key.open(purpose, sealed))?;
        Some(self.seal_bytes(io, purpose, &secret))
    }

    /// An object's key as [`s3_store::Encryption::sealed_key`].
    pub fn seal_data_key(&self, io: &dyn Io, key: &[u8]) -> Bytes {
        self.seal_bytes(io, DATA, key).into()
    }

    /// The reverse. `None` if another vault has sealed it.
    pub fn open_data_key(&self, sealed: &[u8]) -> Option<Vec<u8>> {
        self.open_bytes(DATA, sealed)
    }

    /// An object's key under the newest key, if a replaced one has sealed it.
    pub(crate) fn reseal_data_key(&self, io: &dyn Io, sealed: &[u8]) -> Option<Bytes> {
        self.reseal_bytes(io, DATA, sealed).map(Bytes::from)
    }

    /// A secret as text that opens only for the same purpose. A record that keeps one needs a step in
    /// `admin/master_key.rs`.
    pub fn seal(&self, io: &dyn Io, purpose: &str, secret: &str) -> String {
        STANDARD.encode(self.seal_bytes(io, purpose, secret.as_bytes()))
    }

    /// The secret of [`Vault::seal`].
    pub fn open(&self, purpose: &str, sealed: &str) -> Result<String> {
        let secret = STANDARD.decode(sealed).ok().and_then(|sealed| self.open_bytes(purpose, &sealed));
        secret.and_then(|secret| String::from_utf8(secret).ok()).ok_or_else(damaged)
    }

    /// The same for what a client presents. Only the newest key counts, since a replaced one may have leaked.
    pub(crate) fn open_token(&self, purpose: &str, sealed: &str) -> Option<String> {
        let secret = self.keys.borrow()[0].open(purpose, &STANDARD.decode(sealed).ok()?)?;
        String::from_utf8(secret).ok()
    }

    /// Puts a secret under the newest key, if a replaced one has sealed it.
    pub(crate) fn reseal(&self, io: &dyn Io, purpose: &str, sealed: &mut String) {
        if let Some(new) = STANDARD.decode(&*sealed).ok().and_then(|old| self.reseal_bytes(io, purpose, &old))
        {
            *sealed = STANDARD.encode(new);
        }
    }
}
