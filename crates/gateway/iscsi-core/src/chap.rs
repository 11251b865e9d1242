//! CHAP with MD5 (RFC 1994, and RFC 7143, 12.1.3).

use crate::records::{Credentials, Export, Login};
use md5::{Digest, Md5};
use subtle::ConstantTimeEq;

/// The number of CHAP with MD5 in `CHAP_A`.
pub const MD5: u32 = 5;
pub const MAX_CHALLENGE: usize = 1024;

#[derive(Clone, Debug)]
pub struct Challenge {
    pub id: u8,
    pub bytes: Vec<u8>,
}

impl Challenge {
    /// A challenge from a source of secret random numbers.
    pub fn new(mut random: impl FnMut() -> u64) -> Challenge {
        Challenge { id: random() as u8, bytes: [random().to_le_bytes(), random().to_le_bytes()].concat() }
    }

    pub fn response(&self, credentials: &Credentials) -> [u8; 16] {
        Md5::new()
            .chain_update([self.id])
            .chain_update(credentials.secret())
            .chain_update(&self.bytes)
            .finalize()
            .into()
    }
}

/// An initiator's response to our challenge.
#[derive(Clone, Debug)]
pub struct Proof {
    pub initiator: String,
    pub user: String,
    pub challenge: Challenge,
    pub response: Vec<u8>,
}

impl Proof {
    /// The login of an export that this proves.
    pub fn login<'a>(&self, export: &'a Export) -> Option<&'a Login> {
        export.logins.get(&self.user).filter(|login| {
            let knows_secret: bool = self.challenge.response(&login.chap)[..].ct_eq(&self.response).into();
            knows_secret && login.initiator.as_ref().is_none_or(|i| i.eq_ignore_ascii_case(&self.initiator))
        })
    }
}
