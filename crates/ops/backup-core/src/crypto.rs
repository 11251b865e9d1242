//! [`Key`]: AES-256 in counter mode with Poly1305-AES. [`KeyFile`]: the master key under a password.

use crate::{Damage, Id};
use aws_lc_rs::cipher::{AES_128, AES_256, Algorithm, EncryptingKey, EncryptionContext, UnboundCipherKey};
use aws_lc_rs::constant_time::verify_slices_are_equal;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use poly1305::Poly1305;
use poly1305::universal_hash::KeyInit;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use zeroize::Zeroizing;

/// Random, and used once.
pub type Nonce = [u8; 16];

const TAG_BYTES: usize = 16;
/// Of scrypt's `N * r * p`. A key file is not authenticated, so it must not choose any cost.
const WORK_MAX: u64 = 1 << 24;

/// 32 bytes for the cipher, then `k` and `r` of the authenticator.
#[derive(Clone)]
pub struct Key(Zeroizing<[u8; 64]>);

fn counter_mode(algorithm: &'static Algorithm, key: &[u8], nonce: Nonce, bytes: &mut [u8]) {
    let key = UnboundCipherKey::new(algorithm, key).and_then(EncryptingKey::ctr);
    let done = key.and_then(|key| key.less_safe_encrypt(bytes, EncryptionContext::Iv128(nonce.into())));
    done.expect("the key has the cipher's length");
}

impl Key {
    /// Out of random bytes.
    pub fn from_random(bytes: [u8; 64]) -> Key {
        Key(Zeroizing::new(bytes))
    }

    /// Out of a secret that cannot be guessed.
    pub fn derive(secret: &[u8]) -> Key {
        let half = |label: u8| Id::of(&Zeroizing::new([&[label], secret].concat())).0;
        Key::from_random([half(0), half(1)].as_flattened().try_into().expect("two halves"))
    }

    fn tag(&self, nonce: Nonce, ciphertext: &[u8]) -> [u8; TAG_BYTES] {
        let mut key = Zeroizing::new([0; 32]);
        key[..16].copy_from_slice(&self.0[48..]);
        // The first block of the key stream is the encrypted nonce.
        counter_mode(&AES_128, &self.0[32..48], nonce, &mut key[16..]);
        Poly1305::new((&*key).into()).compute_unpadded(ciphertext).into()
    }

    /// The nonce, the ciphertext and the tag.
    pub fn seal(&self, nonce: Nonce, bytes: Vec<u8>) -> Vec<u8> {
        let mut sealed = Vec::with_capacity(nonce.len() + bytes.len() + TAG_BYTES);
        self.seal_onto(&mut sealed, nonce, &bytes);
        sealed
    }

    /// Appends what [`Key::seal`] gives.
    pub(crate) fn seal_onto(&self, file: &mut Vec<u8>, nonce: Nonce, bytes: &[u8]) {
        file.extend_from_slice(&nonce);
        let start = file.len();
        file.extend_from_slice(bytes);

        counter_mode(&AES_256, &self.0[..32], nonce, &mut file[start..]);
        let tag = self.tag(nonce, &file[start..]);
        file.extend_from_slice(&tag);
    }

    /// The reverse of [`Key::seal`].
    pub fn open(&self, sealed: &[u8]) -> Result<Vec<u8>, Damage> {
        let (nonce, rest) = sealed.split_first_chunk::<16>().ok_or(Damage::Unauthentic)?;
        let (ciphertext, tag) = rest.split_last_chunk::<TAG_BYTES>().ok_or(Damage::Unauthentic)?;
        verify_slices_are_equal(&self.tag(*nonce, ciphertext), tag).map_err(|_| Damage::Unauthentic)?;
        let mut bytes = ciphertext.to_vec();
        counter_mode(&AES_256, &self.0[..32], *nonce, &mut bytes);
        Ok(bytes)
    }
}

/// True for a password of 256 random bits in hex, which needs no slow hash.
pub fn is_generated(password: &str) -> bool {
    password.parse::<Id>().is_ok()
}

/// A file of `keys`.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct KeyFile {
    created: Timestamp,
    kdf: String,
    #[serde(rename = "N")]
    n: u64,
    r: u32,
    p: u32,
    salt: String,
    data: String,
}

fn from_base64(text: &str) -> Result<Vec<u8>, Damage> {
    STANDARD.decode(text).map_err(|e| Damage::Malformed(e.to_string()))
}

impl KeyFile {
    /// Seals a master key.
    pub fn new(master: &Key, password: &str, created: Timestamp, salt: [u8; 64], nonce: Nonce) -> KeyFile {
        let n = if is_generated(password) { 1 << 6 } else { 1 << 16 };
        let kdf = "scrypt".to_owned();
        let salt = STANDARD.encode(salt);
        let file = KeyFile { created, kdf, n, r: 8, p: 1, salt, data: String::new() };
        let [encrypt, k, r] = [0..32, 32..48, 48..64].map(|part| STANDARD.encode(&master.0[part]));
        let master = json!({"mac": {"k": k, "r": r}, "encrypt": encrypt}).to_string();
        let key = file.user_key(password).expect("our own parameters are valid");
        KeyFile { data: STANDARD.encode(key.seal(nonce, master.into())), ..file }
    }

    fn user_key(&self, password: &str) -> Result<Key, Damage> {
        let work = self.n.saturating_mul(self.r.into()).saturating_mul(self.p.into());
        let is_known = self.kdf == "scrypt" && self.n.is_power_of_two() && work <= WORK_MAX;
        let unsupported = || Damage::Malformed("its kdf is not supported".into());
        // This comes first, since the library's own check lets `r * p` overflow.
        if !is_known {
            return Err(unsupported());
        }

        let log_n = self.n.trailing_zeros() as u8;
        let params = scrypt::Params::new(log_n, self.r, self.p).map_err(|_| unsupported())?;
        let mut key = Key::from_random([0; 64]);
        scrypt::scrypt(password.as_bytes(), &from_base64(&self.salt)?, &params, &mut *key.0)
            .expect("64 bytes");
        Ok(key)
    }

    /// The master key. A wrong password gives [`Damage::Unauthentic`].
    pub fn open(&self, password: &str) -> Result<Key, Damage> {
        let text = Zeroizing::new(self.user_key(password)?.open(&from_base64(&self.data)?)?);
        let master: Value = serde_json::from_slice(&text)?;
        let parts = [&master["encrypt"], &master["mac"]["k"], &master["mac"]["r"]];
        let parts = parts.map(|part| from_base64(part.as_str().unwrap_or_default()));
        let bytes = parts.into_iter().collect::<Result<Vec<_>, _>>()?.concat();
        bytes.try_into().map(Key::from_random).map_err(|_| Damage::Malformed("its key is cut short".into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_changed_or_cut_byte_passes() {
        let key = Key::derive(b"secret");
        let sealed = key.seal([7; 16], b"the content".to_vec());
        assert_eq!(key.open(&sealed).unwrap(), b"the content");
        assert!(Key::derive(b"other").open(&sealed).is_err());

        for at in 0..sealed.len() {
            let mut flipped = sealed.clone();
            flipped[at] ^= 1;
            assert!(key.open(&flipped).is_err() && key.open(&sealed[..at]).is_err(), "{at}");
        }
    }

    #[test]
    fn a_key_file_opens_with_its_password_alone_and_at_a_bounded_cost() {
        let master = Key::derive(b"master");
        let password = Id::of(b"password").to_string();
        let file = KeyFile::new(&master, &password, Timestamp::UNIX_EPOCH, [1; 64], [2; 16]);
        assert_eq!(file.open(&password).unwrap().0, master.0);
        assert!(matches!(file.open("wrong"), Err(Damage::Unauthentic)));
        let overflowing = KeyFile { r: 1 << 16, p: 1 << 16, ..file.clone() };
        assert!(matches!(overflowing.open(&password), Err(Damage::Malformed(_))));
        assert!(matches!(KeyFile { n: 1 << 40, ..file }.open(&password), Err(Damage::Malformed(_))));
    }
}
