//! `rbd encryption format`.

use super::call::Call;
use super::fail::{Done, Fail, Tried, io_errno};
use super::holders;
use super::spec::{IMAGE, Names, Snap, Strict};
use rbd::encryption::{self, Cipher, Passphrase, Version};
use rbd::holders::Command;
use std::io::Read;
use types::Errno;

/// Longest passphrase, or key file.
const PASSPHRASE_MAX: u64 = 8 << 20;

pub async fn format(call: &Call) -> Done {
    let mut arg_index = 0;
    let names = Names::read(&call.args, IMAGE, &mut arg_index, Snap::None, Strict::No)?;
    let Some(kind) = call.args.positional(arg_index) else {
        return Err(Fail::wrong("must specify format."));
    };
    let Some(file) = call.args.positional(arg_index + 1) else {
        return Err(Fail::wrong("must specify passphrase-file."));
    };

    let version = match kind {
        "luks1" => Version::One,
        "luks2" => Version::Two,
        _ => return Err(Fail::new(Errno::EOPNOTSUPP, "rbd: unsupported encryption format")),
    };

    let cipher = if call.args.number("cipher-alg") == Some(0) { Cipher::Aes128 } else { Cipher::Aes256 };
    let passphrase = read(file)?;
    call.with_image(&names, false, async |image| {
        let failed = "rbd: encryption format error";
        holders::check(image.pool(), image.id(), Command::Overwrite, failed).await?;
        encryption::format(image, version, cipher, passphrase).await.tried(failed)
    })
    .await
}

/// A file's content, without the end of its last line.
fn read(path: &str) -> Result<Passphrase, Fail> {
    let failed =
        |e: std::io::Error| Fail::at(&format!("rbd: unable to open passphrase file {path}"), io_errno(&e));
    let file = std::fs::File::open(runtime::escaped::to_path(path)).map_err(failed)?;

    // (A buffer that grew would leave copies behind.)
    let size = file.metadata().map_or(0, |m| m.len()).clamp(4096, PASSPHRASE_MAX);
    let mut passphrase = Passphrase::new(Vec::with_capacity(size as usize + 1));
    file.take(PASSPHRASE_MAX).read_to_end(&mut passphrase).map_err(failed)?;
    if passphrase.last() == Some(&b'\n') {
        passphrase.pop();
    }

    Ok(passphrase)
}
