//! [`Sectors`]: AES-XTS over a disk's sectors, each by its position (`aes-xts-plain64`).
//!
//! The position counts pieces of 512 bytes, whatever the size of a sector is.
//!
//! A sector of zeros stays as it is when it is read: it was never written. No sector that was written looks
//! so (the chance is 2 to the power of -4096).

use crate::error::LuksError;
use aes::cipher::inout::InOutBuf;
use aes::cipher::{BlockCipherDecrypt, BlockCipherEncrypt, BlockSizeUser, KeyInit, consts::U16};
use aes::{Aes128, Aes256};

/// The unit of a sector's position, which is its IV.
const IV_UNIT_BYTES: u64 = 512;

/// Two ciphers: one for the bytes, one for what makes equal blocks differ.
struct Xts<C> {
    bytes: C,
    tweak: C,
}

/// The next block's tweak: doubled in the field of 2^128 elements.
fn doubled(tweak: u128) -> u128 {
    (tweak << 1) ^ if tweak >> 127 == 1 { 0x87 } else { 0 }
}

fn blend(sector: &mut [u8], mut tweak: u128) {
    for block in sector.as_chunks_mut::<16>().0 {
        *block = (u128::from_le_bytes(*block) ^ tweak).to_le_bytes();
        tweak = doubled(tweak);
    }
}

impl<C: BlockSizeUser<BlockSize = U16> + BlockCipherEncrypt + BlockCipherDecrypt + KeyInit> Xts<C> {
    fn new(key: &[u8]) -> Result<Xts<C>, LuksError> {
        let (bytes, tweak) = key.split_at(key.len() / 2);
        let cipher = |key| C::new_from_slice(key).map_err(|_| LuksError::Unsupported("the key's length"));
        Ok(Xts { bytes: cipher(bytes)?, tweak: cipher(tweak)? })
    }

    fn first_tweak(&self, number: u64) -> u128 {
        let mut block = aes::Block::from(u128::from(number).to_le_bytes());
        self.tweak.encrypt_block(&mut block);
        u128::from_le_bytes(block.into())
    }

    // (A whole sector at once: the processor then works on several blocks side by side.)
    fn encrypt(&self, number: u64, sector: &mut [u8]) {
        let tweak = self.first_tweak(number);
        blend(sector, tweak);
        self.bytes.encrypt_blocks_inout(InOutBuf::from(&mut *sector).into_chunks().0);
        blend(sector, tweak);
    }

    fn decrypt(&self, number: u64, sector: &mut [u8]) {
        let tweak = self.first_tweak(number);
        blend(sector, tweak);
        self.bytes.decrypt_blocks_inout(InOutBuf::from(&mut *sector).into_chunks().0);
        blend(sector, tweak);
    }
}

// (Both wipe their keys when they are dropped.)
enum Cipher {
    Aes128(Box<Xts<Aes128>>),
    Aes256(Box<Xts<Aes256>>),
}

pub struct Sectors {
    size: usize,
    cipher: Cipher,
}

impl std::fmt::Debug for Sectors {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Sectors of {} bytes", self.size)
    }
}

impl Sectors {
    /// Sectors of so many bytes, with a key of 32 bytes (AES-128) or 64 (AES-256).
    pub fn new(size: usize, key: &[u8]) -> Result<Sectors, LuksError> {
        if !matches!(size, 512 | 1024 | 2048 | 4096) {
            return Err(LuksError::Unsupported("the sectors' size"));
        }

        let cipher = match key.len() {
            32 => Cipher::Aes128(Box::new(Xts::new(key)?)),
            64 => Cipher::Aes256(Box::new(Xts::new(key)?)),
            _ => return Err(LuksError::Unsupported("the key's length")),
        };
        Ok(Sectors { size, cipher })
    }

    /// Bytes of a sector.
    pub fn size(&self) -> usize {
        self.size
    }

    fn numbered<'a>(&self, start: u64, bytes: &'a mut [u8]) -> impl Iterator<Item = (u64, &'a mut [u8])> {
        let size = self.size as u64;
        assert!(start.is_multiple_of(size) && bytes.len().is_multiple_of(self.size));
        (start / IV_UNIT_BYTES..)
            .step_by((size / IV_UNIT_BYTES) as usize)
            .zip(bytes.chunks_exact_mut(self.size))
    }

    /// Encrypts whole sectors; the first one begins at this byte of the data.
    ///
    /// # Panics
    /// When `bytes` begins or ends inside of a sector.
    pub fn encrypt(&self, start: u64, bytes: &mut [u8]) {
        for (number, sector) in self.numbered(start, bytes) {
            match &self.cipher {
                Cipher::Aes128(c) => c.encrypt(number, sector),
                Cipher::Aes256(c) => c.encrypt(number, sector),
            }
        }
    }

    /// Decrypts whole sectors. Those that were never written stay zero.
    ///
    /// # Panics
    /// When `bytes` begins or ends inside of a sector.
    pub fn decrypt(&self, start: u64, bytes: &mut [u8]) {
        for (number, sector) in self.numbered(start, bytes) {
            if sector.iter().all(|b| *b == 0) {
                continue;
            }
            match &self.cipher {
                Cipher::Aes128(c) => c.decrypt(number, sector),
                Cipher::Aes256(c) => c.decrypt(number, sector),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hex(text: &str) -> Vec<u8> {
        (0..text.len()).step_by(2).map(|i| u8::from_str_radix(&text[i..i + 2], 16).unwrap()).collect()
    }

    #[test]
    fn sectors_are_those_of_ieee_1619() {
        // Vector 4 of the standard: AES-128, sector 0, 512 bytes that count up.
        let key = hex("2718281828459045235360287471352631415926535897932384626433832795");
        let mut sector: Vec<u8> = (0..512).map(|i| i as u8).collect();
        let sectors = Sectors::new(512, &key).unwrap();
        sectors.encrypt(0, &mut sector);
        assert_eq!(sector[..32], hex("27a7479befa1d476489f308cd4cfa6e2a96e4bbe3208ff25287dd3819616e89c"));

        // Vector 5: the result again, in sector 1.
        sectors.encrypt(512, &mut sector);
        assert_eq!(sector[..16], hex("264d3ca8512194fec312c8c9891f279f"));

        // Vector 10: AES-256, sector 0xff.
        let key = [
            "2718281828459045235360287471352662497757247093699959574966967627",
            "3141592653589793238462643383279502884197169399375105820974944592",
        ];
        let mut sector: Vec<u8> = (0..512).map(|i| i as u8).collect();
        Sectors::new(512, &hex(&key.concat())).unwrap().encrypt(0xff * 512, &mut sector);
        assert_eq!(sector[..16], hex("1c3b3a102f770386e4836c99e370cf9b"));
    }

    #[test]
    fn large_sectors_count_as_several() {
        // Each sector alone, and as part of two.
        let small = Sectors::new(512, &[3; 64]).unwrap();
        let large = Sectors::new(4096, &[3; 64]).unwrap();
        let mut one = vec![0; 512];
        let mut two = vec![0; 8192];
        small.encrypt(4096, &mut one);
        large.encrypt(0, &mut two);
        assert_eq!(one, two[4096..4608]);
    }

    #[test]
    fn what_was_written_comes_back_and_holes_stay_zero() {
        for (size, key) in [(512, 32), (4096, 64)] {
            let sectors = Sectors::new(size, &vec![5; key]).unwrap();
            let plain: Vec<u8> = (0..3 * size).map(|i| (i * i) as u8).collect();
            let mut bytes = plain.clone();
            sectors.encrypt(1 << 40, &mut bytes);
            assert_ne!(bytes, plain);
            bytes[size..2 * size].fill(0);
            sectors.decrypt(1 << 40, &mut bytes);
            assert_eq!((&bytes[..size], &bytes[2 * size..]), (&plain[..size], &plain[2 * size..]));
            assert!(bytes[size..2 * size].iter().all(|b| *b == 0));
        }

        assert!(Sectors::new(512, &[1; 16]).is_err() && Sectors::new(100, &[1; 64]).is_err());
    }
}
