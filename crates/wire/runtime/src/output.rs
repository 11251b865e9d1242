//! [`OutputFile`]: the file that a command writes its result to, or that replaces one of our own.
//!
//! A part of an export must not pass for the whole, and last night's export is often the only one. So the
//! result is written to a separate file, which gets its name when it is whole and durable.

use crate::System;
use anyhow::Context;
use rustix::fs::{AtFlags, CWD, Mode, OFlags};
use rustix::io::Errno;
use std::fs::{self, File, Metadata};
use std::io::{self, BufWriter, ErrorKind, Seek, SeekFrom, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use tempfile::TempPath;

/// The mode that programs give a new file, before the umask.
pub const PUBLIC: u32 = 0o666;
/// The mode of a file with secrets.
pub const PRIVATE: u32 = 0o600;

/// The links through which a file without a name can be given one.
const DESCRIPTORS: &str = "/proc/self/fd";

/// A file being written. Without [`OutputFile::finish`], what the path held before stays.
pub struct OutputFile {
    writer: BufWriter<File>,
    destination: Destination,
}

/// How the written bytes reach their place.
enum Destination {
    /// They are there already: the file is a device or a pipe, or the caller has opened it.
    Direct,
    /// The written file gets the target's name.
    Rename(Rename),
    /// They are copied into this file, which must keep its inode.
    CopyInto(File),
}

struct Rename {
    /// `None` while the file has no name. The kernel then frees it if the process is killed.
    partial: Option<TempPath>,
    target: PathBuf,
    may_replace: bool,
}

impl OutputFile {
    /// Begins the next content of `path`. An existing file keeps its owner and mode.
    pub fn create(path: &Path) -> io::Result<OutputFile> {
        OutputFile::create_with_mode(path, PUBLIC)
    }

    /// Like [`OutputFile::create`], with the mode that the file gets if it is new.
    pub fn create_with_mode(path: &Path, mode: u32) -> io::Result<OutputFile> {
        let file = match File::options().write(true).open(path) {
            Ok(file) => file,
            Err(e) if e.kind() != ErrorKind::NotFound => return Err(e),
            // A dangling link says where the new file belongs.
            Err(_) if path.is_symlink() => {
                return OutputFile::create_with_mode(&folder_of(path).join(path.read_link()?), mode);
            }
            Err(_) => return OutputFile::renamed_to(std::path::absolute(path)?, mode, true),
        };

        let found = file.metadata()?;
        if !found.is_file() {
            return Ok(OutputFile::direct(file));
        }

        // `/dev/stdout` names a file that the shell holds open, and a new file would not reach the shell.
        if ["/dev/stdout", "/dev/stderr", "/dev/fd", "/proc"].iter().any(|p| path.starts_with(p)) {
            file.set_len(0)?;
            return Ok(OutputFile::direct(file));
        }

        // The caller that has made an empty file for the result may hold it open, too.
        let path = path.canonicalize()?;
        if found.len() > 0 && found.nlink() == 1 {
            match OutputFile::in_place_of(path.clone(), &found) {
                Err(e) if is_forbidden(&e) => {}
                opened => return opened,
            }
        }

        let spool = match tempfile::tempfile_in(folder_of(&path)) {
            Err(e) if is_forbidden(&e) => tempfile::tempfile()?,
            spool => spool?,
        };
        Ok(OutputFile { writer: BufWriter::new(spool), destination: Destination::CopyInto(file) })
    }

    /// Begins a file that must not exist, neither now nor when it is finished.
    pub fn create_new(path: &Path, mode: u32) -> io::Result<OutputFile> {
        match path.symlink_metadata() {
            Ok(_) => Err(Errno::EXIST.into()),
            Err(e) if e.kind() != ErrorKind::NotFound => Err(e),
            Err(_) => OutputFile::renamed_to(std::path::absolute(path)?, mode, false),
        }
    }

    /// Writes to a file, device or pipe that is open already.
    pub fn direct(file: File) -> OutputFile {
        OutputFile { writer: BufWriter::new(file), destination: Destination::Direct }
    }

    /// A new file that only its owner can read. It gets the absolute path `target` when it is whole and
    /// durable, whether or not a file is there.
    pub fn private(target: PathBuf) -> io::Result<OutputFile> {
        OutputFile::renamed_to(target, PRIVATE, true)
    }

    /// A new file with `mode`, less the umask, for a `target` that has one writer at a time. Its name is
    /// [`unfinished`], so that the next write clears away what a crash has left.
    pub fn staged(target: &Path, mode: u32) -> io::Result<OutputFile> {
        let partial = unfinished(target);
        let _ = fs::remove_file(&partial);

        let (file, partial) = create_named(partial, mode)?;
        let rename = Rename { partial: Some(partial), target: target.to_owned(), may_replace: true };
        Ok(OutputFile { writer: BufWriter::new(file), destination: Destination::Rename(rename) })
    }

    fn renamed_to(target: PathBuf, mode: u32, may_replace: bool) -> io::Result<OutputFile> {
        let (file, partial) = match create_unnamed(folder_of(&target), mode)? {
            Some(file) => (file, None),
            None => {
                let (file, partial) = create_named(partial_beside(&target), mode)?;
                (file, Some(partial))
            }
        };

        let rename = Rename { partial, target, may_replace };
        Ok(OutputFile { writer: BufWriter::new(file), destination: Destination::Rename(rename) })
    }

    /// A new file with the owner and mode of the one that it is to replace.
    fn in_place_of(target: PathBuf, found: &Metadata) -> io::Result<OutputFile> {
        let output = OutputFile::private(target)?;
        output.set_owner(Some(found.uid()), Some(found.gid()))?;
        output.file().set_permissions(found.permissions())?;
        Ok(output)
    }

    /// Whether the result gets its name only from [`OutputFile::finish`], which then makes it durable.
    pub fn is_atomic(&self) -> bool {
        matches!(self.destination, Destination::Rename(_))
    }

    /// The file that is being written.
    pub fn file(&self) -> &File {
        self.writer.get_ref()
    }

    /// Changes the owner or the group of the file that will have the result.
    pub fn set_owner(&self, user: Option<u32>, group: Option<u32>) -> io::Result<()> {
        let file = match &self.destination {
            Destination::CopyInto(target) => target,
            Destination::Direct | Destination::Rename(_) => self.file(),
        };
        std::os::unix::fs::fchown(file, user, group)
    }

    /// Declares the result whole. It now replaces the former content.
    pub fn finish(self) -> io::Result<()> {
        let mut file = self.writer.into_inner()?;
        let rename = match self.destination {
            Destination::Direct => return Ok(()),
            Destination::CopyInto(mut target) => return copy_over(&mut file, &mut target),
            Destination::Rename(rename) => rename,
        };

        let target = rename.target.clone();
        match rename.run(&file) {
            // A file that is mounted by itself, as in containers, cannot be replaced.
            Err(e) if e.kind() == ErrorKind::ResourceBusy => {
                copy_over(&mut file, &mut File::options().write(true).open(target)?)
            }
            Err(e) => Err(e),
            Ok(()) => match sync_folder_of(&target) {
                // The user may not read the folder, or its file system syncs no folders.
                Err(e) if matches!(e.kind(), ErrorKind::PermissionDenied | ErrorKind::InvalidInput) => {
                    file.sync_all()
                }
                synced => synced,
            },
        }
    }

    /// Like [`OutputFile::finish`], but fails where that settles for less than a rename and a synced folder.
    pub fn commit(self) -> io::Result<()> {
        let mut file = self.writer.into_inner()?;
        match self.destination {
            Destination::Direct => file.sync_all(),
            Destination::CopyInto(mut target) => copy_over(&mut file, &mut target),
            Destination::Rename(rename) => {
                let target = rename.target.clone();
                rename.run(&file)?;
                sync_folder_of(&target)
            }
        }
    }
}

impl Rename {
    /// Makes `file` durable, and gives it the target's name.
    fn run(self, file: &File) -> io::Result<()> {
        file.sync_all()?;

        let partial = match self.partial {
            Some(partial) => partial,
            None => {
                match link(file, &self.target) {
                    Err(e) if e.kind() == ErrorKind::AlreadyExists && self.may_replace => {}
                    linked => return linked,
                }

                // A link replaces nothing, so the file takes a detour.
                let partial = partial_beside(&self.target);
                link(file, &partial)?;
                TempPath::try_from_path(partial)?
            }
        };

        if self.may_replace {
            Ok(partial.persist(&self.target)?)
        } else {
            Ok(partial.persist_noclobber(&self.target)?)
        }
    }
}

/// A file without a name in `folder`. `None` if it could not be given one later, as on NFS.
fn create_unnamed(folder: &Path, mode: u32) -> io::Result<Option<File>> {
    if !Path::new(DESCRIPTORS).exists() {
        return Ok(None);
    }

    let flags = OFlags::TMPFILE | OFlags::RDWR | OFlags::CLOEXEC;
    match rustix::fs::open(folder, flags, Mode::from_raw_mode(mode)) {
        Ok(file) => Ok(Some(file.into())),
        Err(Errno::OPNOTSUPP) => Ok(None),
        Err(e) => Err(e.into()),
    }
}

fn create_named(path: PathBuf, mode: u32) -> io::Result<(File, TempPath)> {
    let file = File::options().read(true).write(true).create_new(true).mode(mode).open(&path)?;
    Ok((file, TempPath::try_from_path(path)?))
}

fn link(file: &File, name: &Path) -> io::Result<()> {
    let descriptor = format!("{DESCRIPTORS}/{}", file.as_raw_fd());
    Ok(rustix::fs::linkat(CWD, descriptor, CWD, name, AtFlags::SYMLINK_FOLLOW)?)
}

fn partial_beside(target: &Path) -> PathBuf {
    // A process in another container, or on another host, may have the same id and folder.
    target.with_file_name(format!(".loligo-partial-{}-{:016x}", std::process::id(), System::random_u64()))
}

fn copy_over(source: &mut File, target: &mut File) -> io::Result<()> {
    source.rewind()?;
    target.set_len(0)?;
    io::copy(source, target)?;
    target.sync_all()
}

/// Writes a small result at once.
pub fn write_file(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = OutputFile::create(path)?;
    file.write_all(bytes)?;
    file.finish()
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
        let mut file = OutputFile::staged(path, PRIVATE)?;
        file.write_all(text.as_bytes())?;
        file.commit()
    };
    write().with_context(|| format!("cannot write {}", path.display()))
}

fn folder_of(path: &Path) -> &Path {
    match path.parent() {
        Some(folder) if !folder.as_os_str().is_empty() => folder,
        _ => Path::new("."),
    }
}

/// Makes the name `path` durable.
fn sync_folder_of(path: &Path) -> io::Result<()> {
    File::open(folder_of(path))?.sync_all()
}

fn is_forbidden(error: &io::Error) -> bool {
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

impl Seek for OutputFile {
    fn seek(&mut self, position: SeekFrom) -> io::Result<u64> {
        self.writer.seek(position)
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

    #[test]
    fn a_new_file_has_no_name_until_it_is_finished() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("export");

        let output = written(&path, "all");
        assert!(!path.exists());

        output.finish().unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "all");
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
    }

    #[test]
    fn a_file_that_must_be_new_replaces_none_that_came_meanwhile() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("export");

        let output = OutputFile::create_new(&path, PUBLIC).unwrap();
        fs::write(&path, "another's").unwrap();
        assert_eq!(output.finish().unwrap_err().kind(), ErrorKind::AlreadyExists);
        assert_eq!(fs::read_to_string(&path).unwrap(), "another's");

        let refusal = OutputFile::create_new(&path, PUBLIC).err().unwrap();
        assert_eq!(refusal.kind(), ErrorKind::AlreadyExists);
    }

    #[test]
    fn an_empty_file_that_the_caller_holds_open_gets_all_or_nothing() {
        let held = tempfile::NamedTempFile::new().unwrap();

        drop(written(held.path(), "half"));
        assert_eq!(io::read_to_string(held.as_file()).unwrap(), "");

        written(held.path(), "all").finish().unwrap();
        assert_eq!(io::read_to_string(held.as_file()).unwrap(), "all");
    }

    #[test]
    fn a_dangling_link_leads_to_the_new_file() {
        let folder = tempfile::tempdir().unwrap();
        let link = folder.path().join("link");
        std::os::unix::fs::symlink("file", &link).unwrap();

        written(&link, "all").finish().unwrap();
        assert_eq!(fs::read_to_string(folder.path().join("file")).unwrap(), "all");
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
        drop(written(&hard, "half"));
        assert_eq!(fs::read_to_string(&file).unwrap(), "second");

        written(&hard, "third").finish().unwrap();
        assert_eq!(fs::read_to_string(&file).unwrap(), "third");
    }
}
