//! [`Kdf`]: keys from passphrases, with bounds on the work that a header can ask for.
//!
//! A header comes from the disk, and whoever can write there chooses the numbers. So each of them has a limit
//! that no honest program comes near: about a minute, and 4 GiB, as cryptsetup has it.

use crate::error::LuksError;
use argon2::{Algorithm, Argon2, Block, Params, Version};
use sha1::Sha1;
use sha2::digest::Digest;
use sha2::{Sha256, Sha512};
use zeroize::{Zeroize, Zeroizing};

/// Rounds of PBKDF2.
const ROUNDS_MAX: u32 = 1 << 28;
/// Memory of Argon2, in KiB.
const MEMORY_MAX: u32 = 4 << 20;
/// The same, times the passes over it.
const WORK_MAX: u64 = 64 << 20;
/// Threads of Argon2.
const LANES_MAX: u32 = 4;
/// Longest salt.
const SALT_MAX: usize = 64;

/// A hash function that headers name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hash {
    /// Of old headers.
    Sha1,
    /// Of new ones.
    Sha256,
    /// Of some.
    Sha512,
}

impl Hash {
    /// By its name.
    pub fn named(name: &str) -> Result<Hash, LuksError> {
        let all = [Hash::Sha1, Hash::Sha256, Hash::Sha512];
        all.into_iter().find(|h| h.name() == name).ok_or(LuksError::Unsupported("the hash function"))
    }

    pub fn name(self) -> &'static str {
        match self {
            Hash::Sha1 => "sha1",
            Hash::Sha256 => "sha256",
            Hash::Sha512 => "sha512",
        }
    }

    /// Bytes of its outcome.
    pub fn size(self) -> usize {
        match self {
            Hash::Sha1 => 20,
            Hash::Sha256 => 32,
            Hash::Sha512 => 64,
        }
    }

    /// The hash of these parts, one behind the other.
    pub fn digest(self, parts: &[&[u8]]) -> Zeroizing<Vec<u8>> {
        fn run<D: Digest>(parts: &[&[u8]]) -> Zeroizing<Vec<u8>> {
            let mut hash = D::new();
            parts.iter().for_each(|p| hash.update(p));
            Zeroizing::new(hash.finalize().to_vec())
        }

        match self {
            Hash::Sha1 => run::<Sha1>(parts),
            Hash::Sha256 => run::<Sha256>(parts),
            Hash::Sha512 => run::<Sha512>(parts),
        }
    }
}

/// A way from a passphrase to a key, without its salt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cost {
    /// PBKDF2 with HMAC.
    Pbkdf2 {
        /// Of the HMAC.
        hash: Hash,
        /// How often.
        rounds: u32,
    },
    Argon2 {
        /// `argon2id`; otherwise `argon2i`.
        id: bool,
        /// Passes over the memory.
        passes: u32,
        /// Memory in KiB.
        memory: u32,
        /// Parts of it that threads can work on side by side.
        lanes: u32,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Kdf {
    cost: Cost,
    salt: Vec<u8>,
}

impl Kdf {
    /// Refuses what would take too long or too much memory.
    pub fn new(cost: Cost, salt: Vec<u8>) -> Result<Kdf, LuksError> {
        let is_fine = match cost {
            Cost::Pbkdf2 { rounds, .. } => (1..=ROUNDS_MAX).contains(&rounds),
            Cost::Argon2 { passes, memory, lanes, .. } => {
                (1..=LANES_MAX).contains(&lanes)
                    && (8 * lanes..=MEMORY_MAX).contains(&memory)
                    && passes > 0
                    && u64::from(passes) * u64::from(memory) <= WORK_MAX
            }
        };
        if !is_fine || salt.len() > SALT_MAX {
            return Err(LuksError::Unsupported("the cost of its keys"));
        }

        Ok(Kdf { cost, salt })
    }

    /// How expensive it is.
    pub fn cost(&self) -> Cost {
        self.cost
    }

    /// What makes equal passphrases differ.
    pub fn salt(&self) -> &[u8] {
        &self.salt
    }

    /// The key of a passphrase. Takes as long as its cost says.
    pub fn derive(&self, passphrase: &[u8], length: usize) -> Result<Zeroizing<Vec<u8>>, LuksError> {
        let mut key = Zeroizing::new(vec![0; length]);
        match self.cost {
            Cost::Pbkdf2 { hash, rounds } => match hash {
                Hash::Sha1 => pbkdf2::pbkdf2_hmac::<Sha1>(passphrase, &self.salt, rounds, &mut key),
                Hash::Sha256 => pbkdf2::pbkdf2_hmac::<Sha256>(passphrase, &self.salt, rounds, &mut key),
                Hash::Sha512 => pbkdf2::pbkdf2_hmac::<Sha512>(passphrase, &self.salt, rounds, &mut key),
            },
            Cost::Argon2 { id, passes, memory, lanes } => {
                let unsupported = |_| LuksError::Unsupported("the parameters of argon2");
                let params = Params::new(memory, passes, lanes, Some(length)).map_err(unsupported)?;
                let algorithm = if id { Algorithm::Argon2id } else { Algorithm::Argon2i };
                let mut blocks = Vec::new();
                blocks.try_reserve_exact(params.block_count()).map_err(|_| LuksError::Memory)?;
                blocks.resize(params.block_count(), Block::default());

                let argon2 = Argon2::new(algorithm, Version::V0x13, params);
                let done =
                    argon2.hash_password_into_with_memory(passphrase, &self.salt, &mut key, &mut blocks);
                blocks.iter_mut().for_each(Zeroize::zeroize);
                done.map_err(unsupported)?;
            }
        }

        Ok(key)
    }
}
