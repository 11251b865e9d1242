//! [`Token`]: who somebody is and what it is for, sealed, so that no member has to remember it.
//!
//! The outside is a Fernet token (a version, the time, an IV, AES-128-CBC, HMAC-SHA256, all in base64), as
//! stock's; the inside is ours. Whether it still counts is decided by the records of its user and project
//! each time it is used ([`super::caller`]).

use super::rows::Key;
use crate::table::Table;
use aes::Aes128;
use aes::cipher::block_padding::Pkcs7;
use aes::cipher::{BlockModeDecrypt, BlockModeEncrypt, KeyIvInit};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use denc::{Decode, Decoder, DencError, Encode, Encoder, Features};
use hmac::{Hmac, KeyInit, Mac};
use serde::{Deserialize, Serialize};
use sha2::Sha256;
use types::Utime;

const VERSION: u8 = 0x80;
/// Version, time and IV.
const HEAD: usize = 1 + 8 + 16;
const MAC: usize = 32;
/// Longest token that is looked at.
const TEXT_MAX: usize = 4096;
/// A key seals only after this time, when every member has it (microseconds).
pub const KEY_SETTLES_US: u64 = 60_000_000;

/// For how long after its end a token may still be looked at with `allow_expired`: a service finishes with it
/// what began before (`[token] allow_expired_window`, two days).
pub const GRACE_US: u64 = 2 * 86_400 * 1_000_000;

/// The method of a token that a signature with EC2 keys has got.
pub const BY_SIGNATURE: &str = "ec2credential";

/// The scope that a token is for.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Nothing: its holder can learn what there is, and log in further.
    None,
    Project(String),
    Domain(String),
    /// The whole cloud.
    System,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Token {
    /// Whose it is.
    pub user: String,
    /// The scope that it is for.
    pub scope: Scope,
    /// How its holder logged in.
    pub methods: Vec<String>,
    /// Microseconds.
    pub issued: u64,
    /// Microseconds.
    pub expires: u64,
    /// Its own name in logs and revocations, and that of the token that it was got with.
    pub audit: Vec<String>,
    /// The application credential that it was got with.
    pub credential: Option<String>,
    /// The trust that it was got with.
    pub trust: Option<String>,
    /// Until then it can be exchanged for a token that lasts longer. From format level 5 on, and never with a
    /// trust.
    pub session_end: Option<u64>,
}

/// Microseconds since 1970.
pub fn micros(t: Utime) -> u64 {
    u64::from(t.sec) * 1_000_000 + u64::from(t.nsec / 1000)
}

/// The time again.
pub fn time(micros: u64) -> Utime {
    let sec = u32::try_from(micros / 1_000_000).unwrap_or(u32::MAX);
    Utime { sec, nsec: (micros % 1_000_000) as u32 * 1000 }
}

impl Encode for Token {
    fn encode(&self, e: &mut Encoder) {
        // A program that knows no trusts must not take such a token for one with all of the user's roles.
        let version = match (&self.trust, self.session_end) {
            (Some(_), _) => 2,
            (None, Some(_)) => 3,
            (None, None) => 1,
        };
        e.versioned(version, version, |e| {
            e.put(&self.user);
            let (kind, id) = match &self.scope {
                Scope::None => (0, ""),
                Scope::Project(id) => (1, id.as_str()),
                Scope::Domain(id) => (2, id.as_str()),
                Scope::System => (3, ""),
            };

            e.u8(kind);
            e.put(&id.to_owned());
            e.put(&self.methods);
            e.u64(self.issued);
            e.u64(self.expires);
            e.put(&self.audit);
            e.put(&self.credential);
            self.trust.iter().for_each(|trust| e.put(trust));
            self.session_end.filter(|_| version == 3).into_iter().for_each(|end| e.u64(end));
        });
    }
}

impl Decode for Token {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (version, mut d) = d.open("token", 3)?;
        let user = d.get()?;
        let kind = d.u8()?;
        let id = d.get::<String>()?;
        let scope = match kind {
            0 => Scope::None,
            1 => Scope::Project(id),
            2 => Scope::Domain(id),
            3 => Scope::System,
            n => return Err(DencError::Invalid { what: "scope of a token", value: n.into() }),
        };

        let methods = d.get()?;
        let issued = d.u64()?;
        let expires = d.u64()?;
        let audit = d.get()?;
        let credential = d.get()?;
        let trust = if version == 2 { Some(d.get()?) } else { None };
        let session_end = if version >= 3 { Some(d.u64()?) } else { None };
        Ok(Token { user, scope, methods, issued, expires, audit, credential, trust, session_end })
    }
}

fn mac(key: &Key, bytes: &[u8]) -> Hmac<Sha256> {
    let mut mac = Hmac::<Sha256>::new_from_slice(&key.secret[..16]).expect("any length is a key");
    mac.update(bytes);
    mac
}

impl Token {
    pub fn is_by_signature(&self) -> bool {
        self.methods.iter().any(|method| method == BY_SIGNATURE)
    }

    /// Seals it with the newest key that every member has.
    ///
    /// # Panics
    /// Without any key: a cloud is made with one.
    pub fn seal(&self, keys: &Table<Key>, iv: [u8; 16]) -> String {
        let settled = keys.iter().filter(|k| k.since + KEY_SETTLES_US <= self.issued).last();
        let key = settled.or(keys.iter().next()).expect("a cloud has a key for tokens");
        let mut bytes = vec![VERSION];
        bytes.extend((self.issued / 1_000_000).to_be_bytes());
        bytes.extend(iv);

        let cipher =
            cbc::Encryptor::<Aes128>::new_from_slices(&key.secret[16..], &iv).expect("16 bytes each");
        bytes.extend(cipher.encrypt_padded_vec::<Pkcs7>(&denc::to_bytes(self, Features::ALL)));

        let tag = mac(key, &bytes).finalize().into_bytes();
        bytes.extend(tag);
        URL_SAFE_NO_PAD.encode(bytes)
    }

    /// Opens it; `None` for whatever none of our keys has sealed.
    pub fn open(keys: &Table<Key>, text: &str) -> Option<Token> {
        let text = text.trim_end_matches('=');
        if text.len() > TEXT_MAX {
            return None;
        }

        let bytes = URL_SAFE_NO_PAD.decode(text).ok()?;
        if bytes.len() < HEAD + 16 + MAC || bytes[0] != VERSION {
            return None;
        }
        let (sealed, tag) = bytes.split_at(bytes.len() - MAC);

        // (The comparison takes the same time for all tags.)
        let key = keys.iter().find(|k| mac(k, sealed).verify_slice(tag).is_ok())?;
        let (head, cipher) = sealed.split_at(HEAD);
        let open = cbc::Decryptor::<Aes128>::new_from_slices(&key.secret[16..], &head[9..]).ok()?;
        let plain = open.decrypt_padded_vec::<Pkcs7>(cipher).ok()?;
        denc::from_bytes_exact(&plain.into()).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(numbers: &[u64]) -> Table<Key> {
        let mut keys = Table::default();
        for n in numbers {
            keys.put(Key { number: *n, secret: [*n as u8; 32], since: *n * 1_000_000_000 });
        }
        keys
    }

    fn token(issued: u64) -> Token {
        Token {
            user: "u".repeat(32),
            scope: Scope::Project("p".repeat(32)),
            methods: vec!["password".into()],
            issued,
            expires: issued + 1,
            audit: vec!["a".repeat(22)],
            credential: None,
            trust: None,
            session_end: None,
        }
    }

    #[test]
    fn a_token_opens_with_its_key_alone_and_no_bit_of_it_can_change() {
        let t = token(1_500_000_000);
        let text = t.seal(&keys(&[1]), [9; 16]);
        assert!(text.starts_with("gAAAAA") && text.len() < 320, "{text}");
        assert_eq!(Token::open(&keys(&[1, 2]), &text), Some(t.clone()));
        assert_eq!(Token::open(&keys(&[1]), &format!("{text}==")), Some(t));
        assert_eq!(Token::open(&keys(&[2]), &text), None);

        let bytes = URL_SAFE_NO_PAD.decode(&text).unwrap();
        for bit in 0..bytes.len() * 8 {
            let mut other = bytes.clone();
            other[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(Token::open(&keys(&[1]), &URL_SAFE_NO_PAD.encode(other)), None);
        }

        for n in 0..bytes.len() {
            assert_eq!(Token::open(&keys(&[1]), &URL_SAFE_NO_PAD.encode(&bytes[..n])), None);
        }
    }

    #[test]
    fn a_new_key_seals_when_every_member_has_it() {
        let young = token(2_000_000_000 + KEY_SETTLES_US - 1).seal(&keys(&[1, 2]), [0; 16]);
        assert!(Token::open(&keys(&[1]), &young).is_some());
        let old = token(2_000_000_000 + KEY_SETTLES_US).seal(&keys(&[1, 2]), [0; 16]);
        assert!(Token::open(&keys(&[1]), &old).is_none() && Token::open(&keys(&[2]), &old).is_some());
    }
}
