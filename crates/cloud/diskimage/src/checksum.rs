//! [`Checksum`]: the MD5 of an image's file.
//!
//! The library's rounds are compiled into the crate that calls them. So they are called here, in a small
//! crate that the dev profile optimizes too.

use md5::{Digest, Md5};

/// What Glance calls `checksum`.
#[derive(Default)]
pub struct Checksum(Md5);

impl Checksum {
    /// Takes the next bytes of the file.
    #[inline(never)]
    pub fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    /// The digest of all bytes.
    pub fn finish(self) -> [u8; 16] {
        self.0.finalize().into()
    }
}
