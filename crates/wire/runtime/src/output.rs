//! [`OutputFile`]: the file that a command writes its result to, or that replaces one of our own.
//!
//! Last night's export is often the only one. So a file that has content is not opened for writing over:
//! the result goes into a new file beside it, which takes its name when the result is whole.

use crate::System;
use anyhow::Context;
use std::fs::{self, File, Metadata};
use std::io::{self, BufWriter, ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

/// A file being written. Without [`OutputFile::finish`], what the path held before stays.
pub struct OutputFile {
    writer: BufWriter<File>,
    replacement: Option<Replacement>,
}

/// A file that is to take another's place.
struct Replacement {
    partial: PathBuf,
    target: PathBuf,
}

impl OutputFile {
    /// Opens `path` for writing. New and empty files, devices and pipes are written directly. So is a file
    /// that cannot be replaced by another, as in a folder that the user may not change.
    pub fn create(path: &Path) -> io::Result<OutputFile> {
        let file = File::options().write(true).create(true).truncate(false).open(path)?;
        let found = file.metadata()?;
        if !found.is_file() || found.len() == 0 {
            return Ok(OutputFile::direct(file));
        }

        // `/dev/stdout` names a file that the shell holds open, and a new file would not reach the shell.
        let is_descriptor =
            ["/dev/stdout", "/dev/stderr", "/dev/fd", "/proc"].iter().any(|p| path.starts_with(p));
        if !is_descriptor && found.nlink() == 1 {
            match OutputFile::beside(path, &found) {
                Err(e) if is_not_replaceable(&e) => {}
                opened => return opened,
            }
        }

        file.set_len(0)?;
        Ok(OutputFile::direct(file))
    }

    /// Writes to a file, device or pipe that is open already.
    pub fn direct(file: File) -> OutputFile {
        OutputFile { writer: BufWriter::new(file), replacement: None }
    }

    /// A new file that only its owner can read. It gets the absolute path `target` when it is whole and
    /// durable, whether or not a file is there.
    pub fn private(target: PathBuf) -> io::Result<OutputFile> {
        // A process in another container, or on another host, may have the same id and folder.
        let name = format!(".loligo-partial-{}-{:016x}", std::process::id(), System::random_u64());
        OutputFile::replacing(target.with_file_name(name), target, 0o600)
    }

    /// A new file with `mode`, less the umask, for a `target` that has one writer at a time. Its name is
    /// [`unfinished`], so that the next write clears away what a crash has left.
    pub fn staged(target: &Path, mode: u32) -> io::Result<OutputFile> {
        let partial = unfinished(target);
        let _ = fs::remove_file(&partial);
        OutputFile::replacing(partial, target.to_owned(), mode)
    }

    fn replacing(partial: PathBuf, target: PathBuf, mode: u32) -> io::Result<OutputFile> {
        let file = File::options().write(true).create_new(true).mode(mode).open(&partial)?;
        Ok(OutputFile { writer: BufWriter::new(file), replacement: Some(Replacement { partial, target }) })
    }

    /// A new file beside `path`, with its owner and mode.
    fn beside(path: &Path, found: &Metadata) -> io::Result<OutputFile> {
        let output = OutputFile::private(path.canonicalize()?)?;
        std::os::unix::fs::fchown(output.file(), Some(found.uid()), Some(found.gid()))?;
        output.file().set_permissions(found.permissions())?;
        Ok(output)
    }

    /// Whether the result gets its name only from [`OutputFile::finish`], which then makes it durable.
    pub fn is_atomic(&self) -> bool {
        self.replacement.is_some()
    }

    /// The file that is being written.
    pub fn file(&self) -> &File {
        self.writer.get_ref()
    }

    /// Declares the result whole. It now replaces the former content.
    pub fn finish(mut self) -> io::Result<()> {
        self.writer.flush()?;
        let Some(Replacement { partial, target }) = &self.replacement else { return Ok(()) };

        self.file().sync_all()?;
        match fs::rename(partial, target) {
            // A file that is mounted by itself, as in containers, keeps its name.
            Err(e) if e.kind() == ErrorKind::ResourceBusy => {
                fs::copy(partial, target)?;
                File::options().write(true).open(target)?.sync_all()
            }
            Err(e) => Err(e),
            Ok(()) => match sync_folder_of(target) {
                // The user may not read the folder, or its file system syncs no folders.
                Err(e) if matches!(e.kind(), ErrorKind::PermissionDenied | ErrorKind::InvalidInput) => {
                    self.file().sync_all()
                }
                synced => synced,
            },
        }
    }

    /// Like [`OutputFile::finish`], but fails where that settles for less than a rename and a synced folder.
    pub fn commit(mut self) -> io::Result<()> {
        self.writer.flush()?;
        self.file().sync_all()?;
        let Some(Replacement { partial, target }) = &self.replacement else { return Ok(()) };

        fs::rename(partial, target)?;
        let target = target.clone();
        // The partial file's name is free for the next writer, so `drop` must leave it alone.
        self.replacement = None;
        sync_folder_of(&target)
    }
}

/// The name that an [`OutputFile::staged`] has while it is written.
pub fn unfinished(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".new");
    name.into()
}

/// Writes a file that only its owner may read. An older file stays until the new one is whole and durable.
pub fn write_secret(path: &Path, text: &str) -> anyhow::Result<()> {
    let write = || {
        let mut file = OutputFile::staged(path, 0o600)?;
        file.write_all(text.as_bytes())?;
        file.commit()
    };
    write().with_context(|| format!("cannot write {}", path.display()))
}

/// Makes the name `path` durable.
fn sync_folder_of(path: &Path) -> io::Result<()> {
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
    File::open(folder.unwrap_or(Path::new(".")))?.sync_all()
}

fn is_not_replaceable(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem)
}

impl Write for OutputFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.writer.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.writer.flush()
    }
}

impl Drop for OutputFile {
    fn drop(&mut self) {
        if let Some(replacement) = &self.replacement {
            let _ = fs::remove_file(&replacement.partial);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    fn written(path: &Path, text: &str) -> OutputFile {
        let mut output = OutputFile::create(path).unwrap();
        output.write_all(text.as_bytes()).unwrap();
        output.flush().unwrap();
        output
    }

    #[test]
    fn the_former_content_stays_until_the_new_is_finished() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("export");
        fs::write(&path, "last night").unwrap();

        drop(written(&path, "half"));
        assert_eq!(fs::read_to_string(&path).unwrap(), "last night");
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);

        written(&path, "today").finish().unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "today");
    }

    /// Commands in two containers have one process id, as these two writers do.
    #[test]
    fn writers_with_one_process_id_share_a_folder() {
        let folder = tempfile::tempdir().unwrap();
        let [images, volumes] = ["images", "volumes"].map(|name| folder.path().join(name));
        fs::write(&images, "last night").unwrap();
        fs::write(&volumes, "last night").unwrap();

        let first = written(&images, "all images");
        let second = written(&volumes, "all volumes");
        first.finish().unwrap();
        assert_eq!(fs::read_to_string(&images).unwrap(), "all images");

        second.finish().unwrap();
        assert_eq!(fs::read_to_string(&volumes).unwrap(), "all volumes");
    }

    #[test]
    fn a_secret_replaces_a_readable_file_and_what_a_crash_has_left() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("keyring");
        fs::write(&path, "old").unwrap();
        fs::write(unfinished(&path), "half").unwrap();

        write_secret(&path, "new").unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "new");
        assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, 0o600);
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
    }

    #[test]
    fn links_and_the_mode_stay() {
        let folder = tempfile::tempdir().unwrap();
        let [file, symbolic, hard] = ["file", "symbolic", "hard"].map(|name| folder.path().join(name));
        fs::write(&file, "the first").unwrap();
        fs::set_permissions(&file, fs::Permissions::from_mode(0o640)).unwrap();

        std::os::unix::fs::symlink(&file, &symbolic).unwrap();
        written(&symbolic, "second").finish().unwrap();
        assert_eq!(fs::read_to_string(&file).unwrap(), "second");
        assert_eq!(fs::metadata(&file).unwrap().mode() & 0o777, 0o640);

        fs::hard_link(&file, &hard).unwrap();
        written(&hard, "third").finish().unwrap();
        assert_eq!(fs::read_to_string(&file).unwrap(), "third");
    }
}
