//! Encrypted images: from a passphrase to an open image, and new headers.
//!
//! A passphrase's key takes seconds and much memory to find, so that nobody finds it by trying. That work is
//! done on threads of its own, while the client's thread goes on.

use crate::LocalImage;
use crate::holders::{self, Command};
use luks::{Cost, Hash, Header, Kdf, LuksError, New, Volume, Work};
use rados::Errno;
use std::sync::Arc;
use std::time::{Duration, Instant};
use zeroize::Zeroizing;

pub use luks::Version;

/// A passphrase, or a key file's content. It is wiped when it is dropped.
pub type Passphrase = Zeroizing<Vec<u8>>;

/// Ciphers of new images.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cipher {
    /// AES-128 in mode XTS.
    Aes128,
    /// AES-256 in mode XTS.
    Aes256,
}

/// Bytes that hold most headers.
const HEADER: u64 = 32768;
/// What librbd 18 and later write in place of LUKS's magic when they encrypt a clone with a key of its own.
const CLONE_MAGIC: &[u8] = b"RBDL\xba\xbe";
/// Times that new keys take, memory in KiB, and threads, as cryptsetup has them.
const KEY_TIME: Duration = Duration::from_secs(2);
const DIGEST_TIME: Duration = Duration::from_millis(125);
const PASSES: u32 = 4;
const MEMORY: std::ops::RangeInclusive<u32> = 32 << 10..=1 << 20;
const THREADS: usize = 4;
const ROUNDS_MIN: u32 = 1000;

fn errno(e: LuksError) -> Errno {
    match e {
        LuksError::Short(_) | LuksError::Absent | LuksError::Damaged(_) => Errno::EINVAL,
        LuksError::Unsupported(_) => Errno::EOPNOTSUPP,
        LuksError::Memory => Errno::ENOMEM,
    }
}

/// Does work that takes long, on as many threads as it can use.
async fn heavy<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, LuksError> + Send + 'static,
) -> Result<T, Errno> {
    let run = || {
        let pool = rayon::ThreadPoolBuilder::new().num_threads(threads()).build();
        pool.map_err(|_| Errno::EAGAIN)?.install(work).map_err(errno)
    };
    tokio::task::spawn_blocking(run).await.unwrap_or(Err(Errno::EIO))
}

fn threads() -> usize {
    std::thread::available_parallelism().map_or(1, |n| n.get().min(THREADS))
}

async fn header(image: &LocalImage) -> Result<Header, Errno> {
    let mut length = HEADER;
    loop {
        let bytes = image.read(0, length).await?;
        if bytes.starts_with(CLONE_MAGIC) {
            return Err(Errno::EOPNOTSUPP);
        }
        match Header::decode(&bytes) {
            Err(LuksError::Short(more)) if more > length && bytes.len() as u64 == length => length = more,
            header => return header.map_err(errno),
        }
    }
}

/// Shows an image in clear text from now on. EPERM for a wrong passphrase, EINVAL without such a header,
/// EEXIST when it was done before, EOPNOTSUPP for a cipher that is not there.
pub async fn load(image: &LocalImage, version: Version, passphrase: Passphrase) -> Result<(), Errno> {
    load_layers(image, vec![Layer { version: Some(version), passphrase }]).await
}

/// What opens one image in a chain of clones.
pub struct Layer {
    /// The version that its header must have; `None` for either.
    pub version: Option<Version>,
    /// The passphrase that unlocks this layer.
    pub passphrase: Passphrase,
}

/// As [`load`], with a layer for the image, one for its parent, and so on; the last one holds for all further
/// ancestors. EINVAL for no layer, or more than there are images. EOPNOTSUPP for a clone whose key is not its
/// parent's: one cipher serves the whole chain here.
pub async fn load_layers(image: &LocalImage, layers: Vec<Layer>) -> Result<(), Errno> {
    image.check_no_volume()?;
    let chain: Vec<LocalImage> = std::iter::successors(Some(image.clone()), LocalImage::parent).collect();
    if layers.len() > chain.len() {
        return Err(Errno::EINVAL);
    }

    let mut layers = chain.iter().zip(layers);
    let (_, own) = layers.next().ok_or(Errno::EINVAL)?;
    let volume = unlock(image, own).await?;
    for (ancestor, layer) in layers {
        if !encrypt_alike(&volume, &unlock(ancestor, layer).await?) {
            return Err(Errno::EOPNOTSUPP);
        }
    }

    image.set_volume(volume).await
}

fn encrypt_alike(a: &Volume, b: &Volume) -> bool {
    let sample = |volume: &Volume| {
        let mut sector = vec![0; volume.sectors.size()];
        volume.sectors.encrypt(0, &mut sector);
        (volume.data_offset, sector)
    };
    sample(a) == sample(b)
}

async fn unlock(image: &LocalImage, Layer { version, passphrase }: Layer) -> Result<Volume, Errno> {
    let header = Arc::new(header(image).await?);
    if version.is_some_and(|version| version != header.version) {
        return Err(Errno::EINVAL);
    }

    let passphrase = Arc::new(passphrase);
    for slot in header.slots.clone() {
        let area = header.area(&slot);
        let area = image.read(area.start, area.end - area.start).await?;
        let header = header.clone();
        let passphrase = passphrase.clone();
        if let Some(volume) = heavy(move || header.unlock(&slot, &passphrase, &area)).await? {
            return Ok(volume);
        }
    }

    Err(Errno::EPERM)
}

/// Encrypts an image with a new key, and shows it in clear text. What it held is lost. EOPNOTSUPP for a
/// clone, ENOSPC when there is no space behind the header.
pub async fn format(
    image: &LocalImage,
    version: Version,
    cipher: Cipher,
    passphrase: Passphrase,
) -> Result<(), Errno> {
    let key_size = match cipher {
        Cipher::Aes128 => 32,
        Cipher::Aes256 => 64,
    };
    let new = New { version, key_size, align: image.header().layout.object_size() };
    image.check_encryptable(new.data_offset())?;
    holders::check(image.pool(), image.id(), Command::Overwrite).await?;

    let made = heavy(move || {
        let mut random = |to: &mut [u8]| getrandom::fill(to).expect("the system has random bytes");
        new.make(work(version, key_size)?, &passphrase, &mut random)
    });
    let (header, volume) = made.await?;
    image.encrypt(header.into(), volume).await
}

// ---- how expensive a key is -------------------------------------------------------------------------------

/// The time that a key of this cost takes on this machine.
fn time(cost: Cost, key_size: usize) -> Result<Duration, LuksError> {
    let kdf = Kdf::new(cost, vec![0; 32])?;
    let start = Instant::now();
    kdf.derive(b"passphrase", key_size)?;
    Ok(start.elapsed())
}

/// So much work that a key takes the time that it should.
fn work(version: Version, key_size: usize) -> Result<Work, LuksError> {
    let pbkdf2 = |rounds| Cost::Pbkdf2 { hash: Hash::Sha256, rounds };

    // Enough rounds to be measured.
    let mut tried = ROUNDS_MIN;
    let mut took = Duration::ZERO;
    while took < DIGEST_TIME / 4 {
        tried *= 4;
        took = time(pbkdf2(tried), key_size)?;
    }

    let rounds = |wanted: Duration| {
        let rounds = f64::from(tried) * wanted.as_secs_f64() / took.as_secs_f64();
        (rounds as u32).max(ROUNDS_MIN)
    };
    let cost = match version {
        Version::One => pbkdf2(rounds(KEY_TIME)),
        Version::Two => argon2(key_size)?,
    };
    Ok(Work { cost, digest_rounds: rounds(DIGEST_TIME) })
}

/// Argon2 with as much memory as the time allows; then with more passes over it.
fn argon2(key_size: usize) -> Result<Cost, LuksError> {
    let cost = |memory, passes| Cost::Argon2 { id: true, passes, memory, lanes: threads() as u32 };
    let least = *MEMORY.start();
    let pass = time(cost(least, PASSES), key_size)? / PASSES;

    // Passes over the least memory that the time allows.
    let passes = KEY_TIME.as_secs_f64() / pass.as_secs_f64();
    let most = (rustix::system::sysinfo().totalram / 2 / 1024).min((*MEMORY.end()).into()) as u32;
    let memory = (f64::from(least) * passes / f64::from(PASSES)) as u32;
    let memory = memory.min(most).max(least);
    Ok(cost(memory, ((f64::from(least) * passes / f64::from(memory)) as u32).max(PASSES)))
}
