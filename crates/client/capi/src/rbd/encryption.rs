//! Encrypted images.

use crate::border::{Handle, Input, List, answer};
use crate::rbd::image::Opened;
use ::rados::Errno;
use ::rbd::encryption::{self, Cipher, Passphrase, Version};
use std::ffi::{c_int, c_uint};

/// `rbd_encryption_luks1_format_options_t`, and the same for LUKS2.
#[repr(C)]
pub struct LuksOptions {
    cipher: c_uint,
    passphrase: Input,
    passphrase_size: usize,
}

/// The options of both functions, whatever the format.
fn options(
    format: c_int,
    options: List<LuksOptions>,
    size: usize,
) -> Result<(Version, c_uint, Passphrase), Errno> {
    let version = match format {
        0 => Version::One,
        1 => Version::Two,
        _ => return Err(Errno::EOPNOTSUPP),
    };
    if size != size_of::<LuksOptions>() {
        return Err(Errno::EINVAL);
    }
    let given = options.items(1)?.first().ok_or(Errno::EINVAL)?;
    let passphrase = given.passphrase.bytes(given.passphrase_size)?;
    Ok((version, given.cipher, Passphrase::new(passphrase.to_vec())))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_encryption_format(
    image: Handle<Opened>,
    format: c_int,
    with: List<LuksOptions>,
    size: usize,
) -> c_int {
    answer(|| {
        let (version, cipher, passphrase) = options(format, with, size)?;
        let cipher = match cipher {
            0 => Cipher::Aes128,
            1 => Cipher::Aes256,
            _ => return Err(Errno::EINVAL),
        };
        let work = async move |i| encryption::format(&i, version, cipher, passphrase).await;
        image.get()?.wait(work).map(|()| 0)
    })
}
/// The cipher is that of the header.
#[unsafe(no_mangle)]
extern "C" fn rbd_encryption_load(
    image: Handle<Opened>,
    format: c_int,
    with: List<LuksOptions>,
    size: usize,
) -> c_int {
    answer(|| {
        let (version, _, passphrase) = options(format, with, size)?;
        image.get()?.wait(async move |i| encryption::load(&i, version, passphrase).await).map(|()| 0)
    })
}
