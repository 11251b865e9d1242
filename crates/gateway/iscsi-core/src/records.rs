//! What is stored about exports, logins and gateways, and its encoding (`docs/design/formats/iscsi.md`).

use core::net::SocketAddr;
use denc::{Decode, Decoder, DencError, Encode, Encoder};
use std::collections::BTreeMap;
use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;
use thiserror::Error;
use types::{EntityAddr, PoolId};

/// The longest iSCSI name (RFC 7143, 4.2.7.1), and the longest CHAP user name here.
pub const MAX_NAME: usize = 223;
/// The lengths of a CHAP secret. RFC 7143, 9.2.1 forbids fewer than 96 bits without encryption.
const SECRET_LENGTHS: RangeInclusive<usize> = 12..=255;
const MAX_SERIAL: usize = 64;

/// Why a value cannot be used.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub enum Invalid {
    /// A target's name.
    #[error(
        "{0:?} is no iSCSI name: it must begin with `iqn.`, `eui.` or `naa.`, and have at most {MAX_NAME} \
         letters, digits, dots, dashes and colons"
    )]
    Iqn(String),
    /// A CHAP user's or an initiator's name.
    #[error("{0:?} is no name: it must have 1 to {MAX_NAME} printable ASCII characters, and no space")]
    Name(String),
    #[error("a CHAP secret must have 12 to 255 bytes, and no control character")]
    Secret,
    /// Both directions have one secret, which would let an initiator reflect a challenge.
    #[error("the target's secret must differ from the initiator's")]
    SameSecret,
    /// A serial number.
    #[error("{0:?} is no serial number: it must have 1 to {MAX_SERIAL} printable ASCII characters")]
    Serial(String),
}

fn is_printable(text: &str, max: usize) -> bool {
    (1..=max).contains(&text.len()) && text.bytes().all(|b| b.is_ascii_graphic())
}

/// Checks a CHAP user's or an initiator's name. Initiators' names often break the RFC's rules for targets.
pub(crate) fn check_name(name: &str) -> Result<(), Invalid> {
    if is_printable(name, MAX_NAME) { Ok(()) } else { Err(Invalid::Name(name.to_owned())) }
}

/// A target's name, in lower case.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Iqn(String);

impl Iqn {
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for Iqn {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Iqn, Invalid> {
        let name = text.to_ascii_lowercase();
        let rest = ["iqn.", "eui.", "naa."].iter().find_map(|kind| name.strip_prefix(kind));
        let is_allowed = |b: u8| b.is_ascii_alphanumeric() || b".-:".contains(&b);
        match rest {
            Some(rest) if !rest.is_empty() && name.len() <= MAX_NAME && rest.bytes().all(is_allowed) => {
                Ok(Iqn(name))
            }
            _ => Err(Invalid::Iqn(text.to_owned())),
        }
    }
}

impl fmt::Display for Iqn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A CHAP user with its secret. `Debug` does not show the secret.
#[derive(Clone, PartialEq, Eq)]
pub struct Credentials {
    user: String,
    secret: String,
}

impl Credentials {
    /// Checks both. Windows takes only secrets of 12 to 16 bytes.
    pub fn new(user: &str, secret: &str) -> Result<Credentials, Invalid> {
        check_name(user)?;
        if !SECRET_LENGTHS.contains(&secret.len()) || secret.chars().any(char::is_control) {
            return Err(Invalid::Secret);
        }
        Ok(Credentials { user: user.to_owned(), secret: secret.to_owned() })
    }

    /// A new secret: 16 characters, the most that Windows takes, with 96 bits. They are safe in an
    /// `iscsi://` URL.
    pub fn new_secret(random: [u8; 16]) -> String {
        const ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._";
        random.iter().map(|byte| char::from(ALPHABET[usize::from(byte % 64)])).collect()
    }

    /// The user's name.
    pub fn user(&self) -> &str {
        &self.user
    }

    pub fn secret(&self) -> &str {
        &self.secret
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").field("user", &self.user).finish_non_exhaustive()
    }
}

/// A right to use an export. Its CHAP user names it within the export.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Login {
    /// What the initiator must prove.
    pub chap: Credentials,
    /// What the target proves to an initiator that asks (mutual CHAP).
    pub mutual: Option<Credentials>,
    /// The only initiator name that may use it; `None` for any.
    pub initiator: Option<String>,
    /// Its sessions can change nothing.
    pub read_only: bool,
}

impl Login {
    /// A login for reading and writing, from any initiator.
    pub fn new(chap: Credentials) -> Login {
        Login { chap, mutual: None, initiator: None, read_only: false }
    }

    pub(crate) fn check(&self) -> Result<(), Invalid> {
        if self.mutual.as_ref().is_some_and(|m| m.secret == self.chap.secret) {
            return Err(Invalid::SameSecret);
        }
        self.initiator.as_deref().map_or(Ok(()), check_name)
    }
}

/// The image of an export. It is held by its id: a later image of the same name is not exported.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImageRef {
    pub pool: PoolId,
    /// Its namespace; empty for the default one.
    pub namespace: String,
    pub id: String,
    /// Its name when it was exported, for people.
    pub name: String,
}

/// A target with one disk, LUN 0.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Export {
    /// The target's name.
    pub iqn: Iqn,
    /// The disk's bytes.
    pub image: ImageRef,
    /// The disk's serial number, from which its WWN follows.
    pub serial: String,
    /// Who may use it, by CHAP user.
    pub logins: BTreeMap<String, Login>,
}

pub(crate) fn check_serial(serial: &str) -> Result<(), Invalid> {
    if is_printable(serial, MAX_SERIAL) { Ok(()) } else { Err(Invalid::Serial(serial.to_owned())) }
}

/// A gateway for as long as it is one client of the cluster: after a restart or a fence it is another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Instance {
    /// Where initiators reach it.
    pub portal: SocketAddr,
    /// Its global id in the cluster.
    pub client: u64,
    /// The address that a fence puts on the blocklist.
    pub addr: EntityAddr,
}

fn parsed<T: FromStr>(d: &mut Decoder<'_>, what: &'static str) -> Result<T, DencError> {
    let text = d.string()?;
    text.parse().map_err(|_| DencError::Invalid { what, value: text.len() as u64 })
}

impl Encode for Credentials {
    fn encode(&self, e: &mut Encoder) {
        e.put(&self.user);
        e.put(&self.secret);
    }
}

impl Decode for Credentials {
    const MIN_SIZE: usize = 8;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let user = d.string()?;
        let secret = d.string()?;
        Credentials::new(&user, &secret).map_err(|_| DencError::Invalid { what: "credentials", value: 0 })
    }
}

impl Encode for Login {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.put(&self.chap);
            e.put(&self.mutual);
            e.put(&self.initiator);
            e.bool(self.read_only);
        });
    }
}

impl Decode for Login {
    const MIN_SIZE: usize = 17;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("iSCSI login", 1)?;
        Ok(Login { chap: d.get()?, mutual: d.get()?, initiator: d.get()?, read_only: d.bool()? })
    }
}

impl Encode for Export {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.put(self.iqn.as_str());
            e.i64(self.image.pool.0);
            e.put(&self.image.namespace);
            e.put(&self.image.id);
            e.put(&self.image.name);
            e.put(&self.serial);
            e.put(&self.logins.values().collect::<Vec<_>>());
        });
    }
}

impl Decode for Export {
    const MIN_SIZE: usize = 38;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("iSCSI export", 1)?;
        let iqn = parsed(&mut d, "iSCSI name")?;
        let image = ImageRef { pool: PoolId(d.i64()?), namespace: d.get()?, id: d.get()?, name: d.get()? };
        let serial: String = d.get()?;
        let logins: Vec<Login> = d.get()?;
        let logins = logins.into_iter().map(|login| (login.chap.user.clone(), login)).collect();
        Ok(Export { iqn, image, serial, logins })
    }
}

impl Encode for Instance {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.put(&self.portal.to_string());
            e.u64(self.client);
            e.put(&self.addr);
        });
    }
}

impl Decode for Instance {
    const MIN_SIZE: usize = 18;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("iSCSI gateway", 1)?;
        Ok(Instance { portal: parsed(&mut d, "portal")?, client: d.u64()?, addr: d.get()? })
    }
}
