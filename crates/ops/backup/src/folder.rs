//! The files of a store in a folder, which may be on NFS. All functions block.

use bytes::Bytes;
use rustix::io::Errno;
use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, fchown};
use std::path::Path;

/// The folder of files that are being written. A crash leaves them there, until the next pruning.
pub const UNFINISHED: &str = "tmp";

pub fn unless_missing<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(e) if e.kind() == ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

/// Root's files go to the folder's owner, who must be able to go on. Others may not give files away.
/// Then it syncs the file.
fn give(file: &File, folder: &Path) -> io::Result<()> {
    let owner = folder.metadata()?;
    drop(fchown(file, Some(owner.uid()), Some(owner.gid())));
    file.sync_all()
}

pub fn make_folder(folder: &Path) -> io::Result<()> {
    let Some(parent) = folder.parent().filter(|_| !folder.is_dir()) else { return Ok(()) };
    make_folder(parent)?;
    DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
    give(&File::open(folder)?, parent)?;
    File::open(parent)?.sync_all()
}

pub fn put(root: &Path, path: &str, bytes: &[u8]) -> io::Result<()> {
    let target = root.join(path);
    let unfinished = root.join(UNFINISHED);
    let folder = target.parent().unwrap_or(root);
    [folder, &unfinished].into_iter().try_for_each(make_folder)?;

    let temporary = unfinished.join(format!("{:016x}", runtime::System::random_u64()));
    let write = || {
        let mut file = File::options().write(true).create_new(true).mode(0o600).open(&temporary)?;
        file.write_all(bytes)?;
        give(&file, root)?;
        fs::rename(&temporary, &target)
    };
    write().inspect_err(|_| drop(fs::remove_file(&temporary)))?;
    File::open(folder)?.sync_all()
}

/// [`ErrorKind::InvalidData`] if the file opens, but its disk does not give its bytes. So a bad sector shows,
/// and a wrong checksum on ZFS or Btrfs.
pub fn get(path: &Path, range: Range<u64>) -> io::Result<Option<Bytes>> {
    let Some(mut file) = unless_missing(File::open(path))? else { return Ok(None) };
    let length = range.end.min(file.metadata()?.len()).saturating_sub(range.start);
    let mut bytes = Vec::with_capacity(length as usize);
    file.seek(SeekFrom::Start(range.start))?;

    match file.take(length).read_to_end(&mut bytes) {
        Ok(_) => Ok(Some(bytes.into())),
        Err(e) if Errno::from_io_error(&e) == Some(Errno::IO) => {
            Err(io::Error::new(ErrorKind::InvalidData, e))
        }
        Err(e) => Err(e),
    }
}

/// The files below those entries of a folder whose names begin with `start`.
pub fn list(folder: &Path, start: &str) -> io::Result<Vec<(String, u64)>> {
    let mut all = Vec::new();
    for entry in unless_missing(fs::read_dir(folder))?.into_iter().flatten() {
        let entry = entry?;
        if !entry.file_name().as_encoded_bytes().starts_with(start.as_bytes()) {
            continue;
        }

        match unless_missing(entry.metadata())? {
            Some(found) if found.is_dir() => all.extend(list(&entry.path(), "")?),
            Some(found) => all.push((entry.file_name().to_string_lossy().into_owned(), found.len())),
            None => {}
        }
    }

    Ok(all)
}

/// It is durable: a file that came back after a power cut could name others that have gone since.
pub fn remove(path: &Path) -> io::Result<()> {
    match (unless_missing(fs::remove_file(path))?, path.parent()) {
        (Some(()), Some(folder)) => File::open(folder)?.sync_all(),
        _ => Ok(()),
    }
}
