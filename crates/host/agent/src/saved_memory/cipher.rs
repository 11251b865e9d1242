//! The file of a guest's memory: [`MAGIC`], a salt, and chunks of AES-256-GCM.
//!
//! Each file has its own key, made of the cloud's and the salt. A chunk's nonce is its number. All chunks but
//! the last are full, and that one never is. So no chunk can be changed, moved or cut off unnoticed.

use anyhow::{Context, anyhow, ensure};
use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use aws_lc_rs::hmac;
use host_state::source::Credential;
use std::io::Read;

const MAGIC: [u8; 16] = *b"loligo memory 1\n";
/// A full chunk has so many bytes of memory.
pub const CHUNK_BYTES: usize = 1 << 20;
const TAG_BYTES: usize = 16;

pub type Salt = [u8; 32];

fn derive(key: &Credential, purpose: &[u8]) -> hmac::Tag {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key.0.as_bytes()), purpose)
}

/// Tells the files of two keys apart, and nothing of either key.
pub fn key_id(key: &Credential) -> u64 {
    u64::from_le_bytes(*derive(key, b"id").as_ref().first_chunk().expect("a hash has 32 bytes"))
}

/// Seals or opens the chunks of one file, in their order.
pub struct Cipher {
    key: LessSafeKey,
    chunks: u64,
}

impl Cipher {
    fn new(key: &Credential, salt: &Salt) -> Cipher {
        let key = UnboundKey::new(&AES_256_GCM, derive(key, salt).as_ref()).expect("a hash has 32 bytes");
        Cipher { key: LessSafeKey::new(key), chunks: 0 }
    }

    /// For a new file, with the bytes that it begins with. The salt is random.
    pub fn begin(key: &Credential, salt: &Salt) -> (Cipher, Vec<u8>) {
        (Cipher::new(key, salt), [&MAGIC[..], salt].concat())
    }

    /// Reads the beginning of a file.
    pub fn read_header(key: &Credential, file: &mut impl Read) -> anyhow::Result<Cipher> {
        let mut magic = [0; MAGIC.len()];
        let mut salt = Salt::default();
        file.read_exact(&mut magic).and_then(|()| file.read_exact(&mut salt)).context("it has no header")?;

        ensure!(magic == MAGIC, "its header is damaged");
        Ok(Cipher::new(key, &salt))
    }

    fn next_nonce(&mut self) -> Nonce {
        let mut nonce = [0; 12];
        nonce[..8].copy_from_slice(&self.chunks.to_le_bytes());
        self.chunks += 1;
        Nonce::assume_unique_for_key(nonce)
    }

    /// Encrypts the next chunk in place. True if it is the last.
    pub fn seal(&mut self, chunk: &mut Vec<u8>) -> bool {
        let is_last = chunk.len() < CHUNK_BYTES;
        let nonce = self.next_nonce();
        self.key.seal_in_place_append_tag(nonce, Aad::empty(), chunk).expect("a chunk is not too long");
        is_last
    }

    /// Reads the next chunk into `chunk`, and decrypts it. True if it is the last.
    pub fn read_chunk(&mut self, file: &mut impl Read, chunk: &mut Vec<u8>) -> anyhow::Result<bool> {
        chunk.clear();
        file.take((CHUNK_BYTES + TAG_BYTES) as u64).read_to_end(chunk)?;

        let nonce = self.next_nonce();
        let plain = self.key.open_in_place(nonce, Aad::empty(), chunk);
        let bytes = plain.map_err(|_| anyhow!("it is damaged in its MiB number {}", self.chunks))?.len();
        chunk.truncate(bytes);
        Ok(bytes < CHUNK_BYTES)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(text: &str) -> Credential {
        Credential(text.to_owned())
    }

    fn open(key: &Credential, mut file: &[u8]) -> anyhow::Result<usize> {
        let mut cipher = Cipher::read_header(key, &mut file)?;
        let mut chunk = Vec::new();
        let mut bytes = 0;
        while !cipher.read_chunk(&mut file, &mut chunk)? {
            bytes += chunk.len();
        }
        Ok(bytes + chunk.len())
    }

    #[test]
    fn a_file_opens_only_whole_and_with_its_key() {
        let (mut cipher, header) = Cipher::begin(&key("right"), &[7; 32]);
        let [first, second, last] = [CHUNK_BYTES, CHUNK_BYTES, 0].map(|bytes| {
            let mut chunk = vec![0; bytes];
            assert_eq!(cipher.seal(&mut chunk), bytes == 0);
            chunk
        });
        let file = [&header[..], &first, &second, &last].concat();
        assert_eq!(open(&key("right"), &file).unwrap(), 2 * CHUNK_BYTES);
        assert!(open(&key("wrong"), &file).is_err());

        let swapped = [&header[..], &second, &first, &last].concat();
        let without_last = [&header[..], &first, &second].concat();
        let without_second = [&header[..], &first, &last].concat();
        for damaged in [swapped, without_last, without_second] {
            assert!(open(&key("right"), &damaged).is_err());
        }

        for at in [0, 20, 5000, file.len() - 1] {
            let mut flipped = file.clone();
            flipped[at] ^= 1;
            assert!(open(&key("right"), &flipped).is_err(), "byte {at}");
        }
    }
}
