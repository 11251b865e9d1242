//! Encrypted images.

use crate::ffi::{Handle, Input, List, answer};
use crate::rbd::image::Opened;
use ::rados::Errno;
use ::rbd::encryption::{self, Cipher, Layer, Passphrase, Version};
use std::ffi::{c_int, c_uint};

/// `rbd_encryption_luks1_format_options_t`, and the same for LUKS2.
#[repr(C)]
struct LuksOptions {
    cipher: c_uint,
    passphrase: Input,
    passphrase_size: usize,
}

/// `rbd_encryption_luks_format_options_t`: for loading either version.
#[repr(C)]
struct AnyLuksOptions {
    passphrase: Input,
    passphrase_size: usize,
}

/// `rbd_encryption_spec_t`. What `options` points to depends on the format.
#[repr(C)]
pub struct Spec {
    format: c_int,
    options: Input,
    size: usize,
}

impl Spec {
    fn options_as<T>(&self) -> Result<List<T>, Errno> {
        if self.size == size_of::<T>() { Ok(self.options.cast()) } else { Err(Errno::EINVAL) }
    }

    /// Version and passphrase, and the cipher where the format has one.
    fn read(&self) -> Result<(Layer, Option<c_uint>), Errno> {
        let version = match self.format {
            0 => Some(Version::One),
            1 => Some(Version::Two),
            2 => None,
            _ => return Err(Errno::EOPNOTSUPP),
        };

        let (passphrase, cipher) = if version.is_some() {
            let options = self.options_as::<LuksOptions>()?;
            let given = options.items(1)?.first().ok_or(Errno::EINVAL)?;
            (given.passphrase.bytes(given.passphrase_size)?.to_vec(), Some(given.cipher))
        } else {
            let options = self.options_as::<AnyLuksOptions>()?;
            let given = options.items(1)?.first().ok_or(Errno::EINVAL)?;
            (given.passphrase.bytes(given.passphrase_size)?.to_vec(), None)
        };
        Ok((Layer { version, passphrase: Passphrase::new(passphrase) }, cipher))
    }
}

/// The ciphers are those of the headers.
fn load(image: Handle<Opened>, specs: &[Spec]) -> Result<c_int, Errno> {
    let layers = specs.iter().map(|spec| Ok(spec.read()?.0)).collect::<Result<Vec<_>, Errno>>()?;
    image.get()?.wait(async move |i| encryption::load_layers(&i, layers).await).map(|()| 0)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_encryption_format(
    image: Handle<Opened>,
    format: c_int,
    options: Input,
    size: usize,
) -> c_int {
    answer(|| {
        let (Layer { version, passphrase }, cipher) = Spec { format, options, size }.read()?;
        let version = version.ok_or(Errno::EINVAL)?;
        let cipher = match cipher {
            Some(0) => Cipher::Aes128,
            Some(1) => Cipher::Aes256,
            _ => return Err(Errno::EINVAL),
        };
        let work = async move |i| encryption::format(&i, version, cipher, passphrase).await;
        image.get()?.wait(work).map(|()| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_encryption_load(
    image: Handle<Opened>,
    format: c_int,
    options: Input,
    size: usize,
) -> c_int {
    answer(|| load(image, &[Spec { format, options, size }]))
}

/// Of release 18. QEMU's module binds it when it is loaded.
#[unsafe(no_mangle)]
extern "C" fn rbd_encryption_load2(image: Handle<Opened>, specs: List<Spec>, count: usize) -> c_int {
    answer(|| load(image, specs.items(count)?))
}
