//! The header of version 1: 592 bytes of fixed fields, all numbers with their highest byte first.
//!
//! | at | field |
//! |---|---|
//! | 0 | `LUKS\xba\xbe`, version (u16) |
//! | 8, 40, 72 | names of cipher, mode and hash, 32 bytes each |
//! | 104 | sector where the data begins, bytes of the key (u32 each) |
//! | 112 | the key's digest (20 bytes), its salt (32), its rounds (u32) |
//! | 168 | UUID as text, 40 bytes |
//! | 208 | 8 slots of 48 bytes: state, rounds (u32), salt (32 bytes), first sector, stripes (u32) |

use crate::error::LuksError;
use crate::header::{Digest, Header, Slot, Version};
use crate::kdf::{Cost, Hash, Kdf};
use crate::new::{New, Parts};
use crate::split::STRIPES;

/// How every header begins.
pub const MAGIC: &[u8; 6] = b"LUKS\xba\xbe";
/// Bytes of the header.
pub const LENGTH: usize = 592;
/// Sectors that offsets are counted in.
pub const SECTOR: u64 = 512;
pub const SLOTS: usize = 8;
pub const SLOT_ON: u32 = 0x00ac_71f3;
pub const SLOT_OFF: u32 = 0x0000_dead;
/// Bytes of the digest.
pub const DIGEST: usize = 20;

/// The version of a header.
pub fn version(disk: &[u8]) -> Result<u16, LuksError> {
    let Some(head) = disk.first_chunk::<8>() else { return Err(LuksError::Short(LENGTH as u64)) };
    match (head.strip_prefix(MAGIC), u16::from_be_bytes([head[6], head[7]])) {
        (Some(_), version @ (1 | 2)) => Ok(version),
        (Some(_), _) => Err(LuksError::Unsupported("its version")),
        // (The second header of version 2 may still be there.)
        (None, _) => Ok(2),
    }
}

/// Fields, one after the other.
struct Fields<'a>(&'a [u8]);

impl<'a> Fields<'a> {
    fn bytes(&mut self, n: usize) -> &'a [u8] {
        let (taken, rest) = self.0.split_at(n);
        self.0 = rest;
        taken
    }

    fn u32(&mut self) -> u32 {
        self.bytes(4).iter().fold(0, |n, b| n << 8 | u32::from(*b))
    }

    fn text(&mut self, n: usize) -> &'a str {
        text(self.bytes(n))
    }
}

/// A text that ends at its first zero. One that is none is empty.
pub fn text(field: &[u8]) -> &str {
    std::str::from_utf8(field.split(|b| *b == 0).next().unwrap_or_default()).unwrap_or_default()
}

pub fn decode(disk: &[u8]) -> Result<Header, LuksError> {
    let head = disk.get(8..LENGTH).ok_or(LuksError::Short(LENGTH as u64))?;
    let mut f = Fields(head);
    if (f.text(32), f.text(32)) != ("aes", "xts-plain64") {
        return Err(LuksError::Unsupported("its cipher"));
    }

    let hash = Hash::named(f.text(32))?;
    let data = f.u32();
    let key_size = f.u32() as usize;
    if !matches!(key_size, 32 | 64) {
        return Err(LuksError::Unsupported("the key's length"));
    }

    let value = f.bytes(DIGEST).to_vec();
    let salt = f.bytes(32).to_vec();
    let kdf = |rounds, salt| Kdf::new(Cost::Pbkdf2 { hash, rounds }, salt);
    let digest = Digest { kdf: kdf(f.u32(), salt)?, value };
    f.bytes(40);

    let mut slots = Vec::new();
    for _ in 0..SLOTS {
        let state = f.u32();
        let rounds = f.u32();
        let salt = f.bytes(32).to_vec();
        let first = f.u32();

        let stripes = f.u32();
        if state != SLOT_ON {
            continue;
        }
        if stripes as usize != STRIPES {
            return Err(LuksError::Damaged("the number of a key's pieces"));
        }

        slots.push(Slot {
            kdf: kdf(rounds, salt)?,
            area_key: key_size,
            hash,
            offset: u64::from(first) * SECTOR,
        });
    }

    let data_offset = u64::from(data) * SECTOR;
    Ok(Header { version: Version::One, data_offset, sector_size: SECTOR as usize, slots, key_size, digest })
}

/// The header of a new disk, up to its first slot's area.
pub fn encode(new: &New, parts: &Parts) -> Result<Vec<u8>, LuksError> {
    let Cost::Pbkdf2 { hash: Hash::Sha256, rounds } = parts.work.cost else {
        return Err(LuksError::Unsupported("the way to its key"));
    };

    let sector = |offset: u64| ((offset / SECTOR) as u32).to_be_bytes();
    let mut out = Vec::with_capacity(new.areas() as usize);
    let mut field = |bytes: &[u8], length: usize| {
        out.extend_from_slice(bytes);
        out.resize(out.len() + length - bytes.len(), 0);
    };
    field(MAGIC, 6);

    field(&1u16.to_be_bytes(), 2);
    field(b"aes", 32);
    field(b"xts-plain64", 32);

    field(b"sha256", 32);
    field(&sector(new.data_offset()), 4);
    field(&(new.key_size as u32).to_be_bytes(), 4);
    field(&parts.digest, DIGEST);
    field(&parts.digest_salt, 32);
    field(&parts.work.digest_rounds.to_be_bytes(), 4);
    field(parts.uuid.as_bytes(), 40);

    for slot in 0..SLOTS as u64 {
        let (state, rounds, salt): (_, _, &[u8]) =
            if slot == 0 { (SLOT_ON, rounds, &parts.slot_salt) } else { (SLOT_OFF, 0, &[]) };
        field(&state.to_be_bytes(), 4);
        field(&rounds.to_be_bytes(), 4);
        field(salt, 32);
        field(&sector(new.areas() + slot * new.area()), 4);
        field(&(STRIPES as u32).to_be_bytes(), 4);
    }

    out.resize(new.areas() as usize, 0);
    Ok(out)
}
