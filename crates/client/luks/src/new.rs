//! [`New`]: headers for new disks, laid out as libcryptsetup does it for librbd.

use crate::error::LuksError;
use crate::header::{Header, Version, Volume};
use crate::kdf::{Cost, Hash, Kdf};
use crate::sectors::Sectors;
use crate::split::{STRIPES, split};
use crate::{v1, v2};
use types::Fsid;
use zeroize::Zeroizing;

/// Areas of slots begin at multiples of this.
const AREA_ALIGN: u64 = 4096;

/// How a new disk is encrypted.
#[derive(Clone, Copy, Debug)]
pub struct New {
    /// The header's version.
    pub version: Version,
    /// Bytes of the disk's key: 32 for AES-128, 64 for AES-256.
    pub key_size: usize,
    /// The data begins at a multiple of this, a power of two.
    pub align: u64,
}

/// How long it takes to find a new disk's key.
#[derive(Clone, Copy, Debug)]
pub struct Work {
    /// Of the way from the passphrase to the key. Version 1 has PBKDF2 with SHA-256 alone.
    pub cost: Cost,
    /// Rounds for the digest that the key is recognised by.
    pub digest_rounds: u32,
}

/// A random UUID as text.
fn uuid(random: &mut dyn FnMut(&mut [u8])) -> String {
    let mut b = [0; 16];
    random(&mut b);
    Fsid::from_random(b).to_string()
}

impl New {
    /// Space for one slot.
    pub(crate) fn area(&self) -> u64 {
        ((STRIPES * self.key_size) as u64).next_multiple_of(AREA_ALIGN)
    }

    /// Where the slots begin.
    pub(crate) fn areas(&self) -> u64 {
        match self.version {
            Version::One => AREA_ALIGN,
            Version::Two => 2 * v2::LENGTH,
        }
    }

    /// Where the data will begin.
    pub fn data_offset(&self) -> u64 {
        let end = match self.version {
            Version::One => self.areas() + v1::SLOTS as u64 * self.area(),
            Version::Two => v2::DATA,
        };
        end.next_multiple_of(self.align.max(AREA_ALIGN))
    }

    /// Bytes of a sector.
    pub fn sector_size(&self) -> usize {
        match self.version {
            Version::One => v1::SECTOR as usize,
            Version::Two => 4096,
        }
    }

    /// Makes a key for the disk, and the header with that key in its first slot. The header's bytes belong to
    /// the beginning of the disk; what follows them up to the data shall be zero. This takes long.
    pub fn make(
        &self,
        work: Work,
        passphrase: &[u8],
        random: &mut dyn FnMut(&mut [u8]),
    ) -> Result<(Vec<u8>, Volume), LuksError> {
        let mut bytes = |n: usize| {
            let mut b = Zeroizing::new(vec![0; n]);
            random(&mut b);
            b
        };

        let key = bytes(self.key_size);
        let slot_salt = bytes(32);
        let digest_salt = bytes(32);
        let sectors = Sectors::new(self.sector_size(), &key)?;

        let kdf = Kdf::new(work.cost, slot_salt.to_vec())?;
        let digest_cost = Cost::Pbkdf2 { hash: Hash::Sha256, rounds: work.digest_rounds };
        let digest = Kdf::new(digest_cost, digest_salt.to_vec())?;
        let parts = Parts {
            digest: digest.derive(&key, self.digest_size())?.to_vec(),
            digest_salt: digest_salt.to_vec(),
            slot_salt: slot_salt.to_vec(),
            uuid: uuid(random),
            work,
        };

        let mut head = match self.version {
            Version::One => v1::encode(self, &parts)?,
            Version::Two => v2::encode(self, &parts, random),
        };

        let mut pieces = split(Hash::Sha256, &key, random);
        Sectors::new(v1::SECTOR as usize, &kdf.derive(passphrase, self.key_size)?)?.encrypt(0, &mut pieces);
        head.extend_from_slice(&pieces);
        debug_assert!(Header::decode(&head).is_ok_and(|h| h.data_offset == self.data_offset()));
        Ok((head, Volume { data_offset: self.data_offset(), sectors }))
    }

    fn digest_size(&self) -> usize {
        match self.version {
            Version::One => v1::DIGEST,
            Version::Two => Hash::Sha256.size(),
        }
    }
}

/// What a header says beside the sizes. None of it is secret.
pub(crate) struct Parts {
    pub digest: Vec<u8>,
    pub digest_salt: Vec<u8>,
    pub slot_salt: Vec<u8>,
    pub uuid: String,
    pub work: Work,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fuzz::fuzz_header;

    /// Bytes that repeat from run to run.
    fn test_random() -> impl FnMut(&mut [u8]) {
        let mut state = 7u64;
        move |to: &mut [u8]| {
            to.fill_with(|| {
                state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                (state >> 56) as u8
            });
        }
    }

    const FAST: Cost = Cost::Pbkdf2 { hash: Hash::Sha256, rounds: 1000 };

    #[test]
    fn a_new_disk_opens_with_its_passphrase_only() {
        let argon2 = Cost::Argon2 { id: true, passes: 1, memory: 64, lanes: 2 };
        for (version, key_size, cost) in [
            (Version::One, 32, FAST),
            (Version::One, 64, FAST),
            (Version::Two, 64, argon2),
            (Version::Two, 32, FAST),
        ] {
            let new = New { version, key_size, align: 4 << 20 };
            let work = Work { cost, digest_rounds: 1000 };
            let (disk, made) = new.make(work, b"pass", &mut test_random()).unwrap();
            let header = Header::decode(&disk).unwrap();
            assert_eq!((header.version, header.slots.len()), (version, 1));
            assert_eq!(header.data_offset, if version == Version::One { 4 << 20 } else { 16 << 20 });

            let area = header.area(&header.slots[0]);
            let area = &disk[area.start as usize..area.end as usize];
            assert!(header.unlock(&header.slots[0], b"past", area).unwrap().is_none());

            let volume = header.unlock(&header.slots[0], b"pass", area).unwrap().unwrap();
            let mut sector = vec![1; volume.sectors.size()];
            made.sectors.encrypt(1 << 20, &mut sector);
            volume.sectors.decrypt(1 << 20, &mut sector);
            assert_eq!(sector, vec![1; volume.sectors.size()]);
        }
    }

    #[test]
    fn a_changed_passphrase_opens_the_same_data_and_the_old_one_does_not() {
        let new = New { version: Version::One, key_size: 64, align: 4 << 20 };
        let work = Work { cost: FAST, digest_rounds: 1000 };
        let (disk, made) = new.make(work, b"old", &mut test_random()).unwrap();
        let header = Header::decode(&disk).unwrap();
        let slot = &header.slots[0];
        let area = &disk[header.area(slot).start as usize..];

        assert_eq!(header.change_passphrase(slot, b"wrong", b"new", area), Ok(None));
        let area = header.change_passphrase(slot, b"old", b"new", area).unwrap().unwrap();
        assert!(header.unlock(slot, b"old", &area).unwrap().is_none());

        let volume = header.unlock(slot, b"new", &area).unwrap().unwrap();
        let mut sector = [1; 512];
        made.sectors.encrypt(0, &mut sector);
        volume.sectors.decrypt(0, &mut sector);
        assert_eq!(sector, [1; 512]);
    }

    /// What a header of cryptsetup says.
    fn parts(golden: &[u8]) -> Parts {
        let header = Header::decode(golden).unwrap();
        let kdf = &header.slots[0].kdf;
        Parts {
            digest: header.digest.value.clone(),
            digest_salt: header.digest.kdf.salt().to_vec(),
            slot_salt: kdf.salt().to_vec(),
            uuid: v1::text(&golden[168..208]).to_owned(),
            work: Work { cost: kdf.cost(), digest_rounds: 1000 },
        }
    }

    #[test]
    fn headers_are_those_of_cryptsetup() {
        let golden = include_bytes!("../tests/golden/luks1");
        let new = New { version: Version::One, key_size: 32, align: 4 << 20 };
        assert_eq!(v1::encode(&new, &parts(golden)).unwrap()[..golden.len()], golden[..]);

        let golden = include_bytes!("../tests/golden/luks2");
        let new = New { version: Version::Two, key_size: 64, align: 4 << 20 };
        let parts = parts(golden);
        let made = v2::encode(&new, &parts, &mut test_random());
        let json = v2::FIELDS..v2::LENGTH as usize;
        assert_eq!(v1::text(&made[json.clone()]), v1::text(&golden[json]));
        // Without the number of changes, the salt and the checksum that comes of them.
        for same in [0..16, 24..104, 168..448, 16384..16400, 16408..16488, 16552..16832] {
            assert_eq!(made[same.clone()], golden[same]);
        }
    }

    #[test]
    fn the_second_header_helps_when_the_first_is_damaged_or_older() {
        let whole = include_bytes!("../tests/golden/luks2");
        let expected = Header::decode(whole);
        assert!(expected.is_ok());

        for at in [0, 300, 5000] {
            let mut disk = whole.to_vec();
            disk[at] ^= 1;
            assert_eq!(Header::decode(&disk), expected, "byte {at}");
            disk[at + v2::LENGTH as usize] ^= 1;
            assert!(Header::decode(&disk).is_err());
        }

        assert_eq!(Header::decode(&whole[..5000]), Err(LuksError::Short(32768)));
        assert_eq!(Header::decode(&[0; 32768]), Err(LuksError::Absent));
    }

    #[test]
    fn damaged_headers_are_errors() {
        for whole in [&include_bytes!("../tests/golden/luks1")[..], include_bytes!("../tests/golden/luks2")] {
            for at in (0..600).chain(4096..4900).filter(|at| *at < whole.len()) {
                for flip in [1, 0x80, 0xff] {
                    let mut disk = whole.to_vec();
                    disk[at] ^= flip;
                    fuzz_header(&disk);
                }
            }
        }
    }

    #[test]
    fn headers_cannot_ask_for_endless_work() {
        let golden = include_bytes!("../tests/golden/luks1");
        let mut disk = golden.to_vec();
        disk[212..216].fill(0xff);
        assert_eq!(Header::decode(&disk), Err(LuksError::Unsupported("the cost of its keys")));

        for (passes, memory, lanes) in [(4, 5 << 20, 4), (u32::MAX, 1 << 20, 4), (4, 1 << 20, 64), (0, 64, 1)]
        {
            let cost = Cost::Argon2 { id: true, passes, memory, lanes };
            assert!(Kdf::new(cost, Vec::new()).is_err(), "{cost:?}");
        }

        assert!(
            Kdf::new(Cost::Argon2 { id: true, passes: 12, memory: 1 << 20, lanes: 4 }, Vec::new()).is_ok()
        );
    }
}
