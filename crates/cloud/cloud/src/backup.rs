//! The backup file: a cloud's secret, options and stored keys (`docs/design/formats/cloud-store.md`).

use crate::folder::CommonFiles;
use anyhow::{Context, ensure};
use bytes::Bytes;
use replica::Stored;
use sha2::{Digest, Sha256};
use std::fs::File;
use std::io::{self, Read, Write};
use std::path::Path;

const MAGIC: &[u8] = b"loligo cloud backup 1\n";
const DIGEST_BYTES: usize = 32;
/// A restore holds the file in memory, as a member holds all records.
const BYTES_MAX: u64 = 4 << 30;

/// Takes a key with its value.
type Sink<'a> = &'a mut dyn FnMut(&str, &[u8]) -> io::Result<()>;

/// Writes a backup of the keys that `for_each` gives, and returns their number.
pub fn write(
    mut to: impl Write,
    files: &CommonFiles,
    for_each: impl FnOnce(Sink<'_>) -> anyhow::Result<()>,
) -> anyhow::Result<u64> {
    let mut digest = Sha256::new_with_prefix(MAGIC);
    let mut keys = 0;
    to.write_all(MAGIC)?;

    let mut size = (MAGIC.len() + DIGEST_BYTES) as u64;
    let mut field = |bytes: &[u8]| {
        // Nobody shall rely on a file that `read` refuses.
        size += 4 + bytes.len() as u64;
        check_size(size).map_err(io::Error::other)?;
        let length = u32::try_from(bytes.len()).map_err(io::Error::other)?.to_le_bytes();
        [&length, bytes].into_iter().try_for_each(|part: &[u8]| {
            digest.update(part);
            to.write_all(part)
        })
    };

    field(&serde_json::to_vec(files)?)?;
    for_each(&mut |key, value| {
        keys += 1;
        field(key.as_bytes())?;
        field(value)
    })?;

    to.write_all(&digest.finalize())?;
    to.flush()?;
    Ok(keys)
}

fn field(rest: &mut Bytes) -> anyhow::Result<Bytes> {
    let length = rest.first_chunk().map(|length| u32::from_le_bytes(*length) as usize);
    let length =
        length.filter(|length| *length <= rest.len() - 4).context("a record passes the file's end")?;
    Ok(rest.split_to(4 + length).split_off(4))
}

fn check_size(bytes: u64) -> anyhow::Result<()> {
    ensure!(bytes <= BYTES_MAX, "it has more than {} GiB, the limit of a backup", BYTES_MAX >> 30);
    Ok(())
}

/// Reads a backup's file. One that is too large is refused unread.
pub fn load(path: &Path) -> anyhow::Result<(CommonFiles, Stored)> {
    let file = File::open(path)?;
    check_size(file.metadata()?.len())?;
    read(file)
}

/// Reads a backup, and checks that it is whole.
pub fn read(mut from: impl Read) -> anyhow::Result<(CommonFiles, Stored)> {
    let mut all = Vec::new();
    from.by_ref().take(MAGIC.len() as u64).read_to_end(&mut all)?;
    ensure!(all == MAGIC, "it is no backup of a cloud that this program reads");

    // A pipe has no size to ask for.
    from.take(BYTES_MAX).read_to_end(&mut all)?;
    check_size(all.len() as u64)?;
    let digest = all.split_off(all.len().saturating_sub(DIGEST_BYTES).max(MAGIC.len()));
    ensure!(Sha256::digest(&all)[..] == digest[..], "it is cut short or damaged");

    let mut rest = Bytes::from(all).split_off(MAGIC.len());
    let files = serde_json::from_slice(&field(&mut rest)?)?;
    let mut keys = Stored::new();
    while !rest.is_empty() {
        keys.insert(String::from_utf8(field(&mut rest)?.into())?, field(&mut rest)?);
    }

    Ok((files, keys))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_past_the_limit_is_refused() {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        file.write_all(MAGIC).unwrap();
        file.as_file().set_len(BYTES_MAX + 1).unwrap();
        assert!(load(file.path()).is_err_and(|e| e.to_string().contains("more than 4 GiB")));
    }

    #[test]
    fn a_backup_is_read_whole_or_not_at_all() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("secret"), "s").unwrap();
        let keys = Stored::from([("a/1".into(), Bytes::from_static(b"one")), ("b".into(), Bytes::new())]);
        let files = CommonFiles::read(dir.path()).unwrap();
        let mut bytes = Vec::new();
        let written = write(&mut bytes, &files, |sink| Ok(keys.iter().try_for_each(|(k, v)| sink(k, v))?));
        assert_eq!(written.unwrap(), 2);

        let format_1 = b"loligo cloud backup 1\n\x1d\0\0\0{\"secret\":\"s\",\"options\":null}\
            \x03\0\0\0a/1\x03\0\0\0one\x01\0\0\0b\0\0\0\0";
        assert_eq!(bytes, [&format_1[..], &Sha256::digest(format_1)].concat());
        assert!(read(&bytes[..]).unwrap() == (files, keys));

        for at in 0..bytes.len() {
            let mut flipped = bytes.clone();
            flipped[at] ^= 1;
            assert!(read(&bytes[..at]).is_err() && read(&flipped[..]).is_err(), "{at}");
        }
    }
}
