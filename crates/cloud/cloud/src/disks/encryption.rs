//! The LUKS header of an encrypted volume: version 1, which QEMU opens by itself, with AES-256 in mode XTS.

use super::{At, Fail};
use cloud_core::volume::{HEADER_BYTES, VolumeKey};
use luks::{Cost, Hash, New, Version, Work};
use rados_core::Host;
use rbd_core::Image;
use tokio::task::spawn_blocking;

/// The least that cryptsetup takes. More would only slow down each start: the passphrase has 256 random bits.
const ROUNDS: u32 = 1000;

/// Gives an image of zeros a header with a new master key. From then on this handle encrypts all that it
/// writes, and shows what is behind the header.
pub async fn format<R: Host>(image: &Image<R>, key: &VolumeKey) -> Result<(), Fail> {
    const WHAT: &str = "encrypting the volume";
    let passphrase = key.passphrase.clone();
    let made = spawn_blocking(move || {
        let work = Work { cost: Cost::Pbkdf2 { hash: Hash::Sha256, rounds: ROUNDS }, digest_rounds: ROUNDS };
        let mut random = |to: &mut [u8]| aws_lc_rs::rand::fill(to).expect("the system has random bytes");
        let new = New { version: Version::One, key_size: 64, align: HEADER_BYTES };
        new.make(work, passphrase.0.as_bytes(), &mut random)
    });

    let (header, volume) = made.await?.map_err(|e| Fail::never(format!("{WHAT}: {e}")))?;
    image.write(0, header.into()).await.at(WHAT)?;
    image.set_volume(volume).await.at(WHAT)
}
