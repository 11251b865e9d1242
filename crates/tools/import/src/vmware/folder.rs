//! [`Folder`]: where a VM's files are. Nothing outside it is opened by a name that one of them gives.

use super::blob::{Blob, Span};
use anyhow::{Context, bail, ensure};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Take};
use std::path::{Path, PathBuf};
use vmware_core::paths;

/// Of all headers in an OVA. It bounds the memory for their names.
const HEADER_BYTES_MAX: u64 = 8 << 20;
/// The first bytes of gzip, xz, zstd and zip.
const COMPRESSED: [&[u8]; 4] = [b"\x1f\x8b", b"\xfd7zXZ", b"\x28\xb5\x2f\xfd", b"PK\x03\x04"];

pub enum Folder {
    /// Its path has no links.
    Directory(PathBuf),
    /// The regular files of an OVA, which is a tar archive. They are read where they lie.
    Archive(BTreeMap<String, Span>),
}

/// Reads an archive's headers up to a limit, and seeks over its files.
struct Headers(Take<File>);

impl Read for Headers {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.0.limit() == 0 {
            return Err(io::Error::other("its headers are too large"));
        }
        self.0.read(buffer)
    }
}

impl Seek for Headers {
    fn seek(&mut self, position: SeekFrom) -> io::Result<u64> {
        self.0.get_mut().seek(position)
    }
}

fn names_in(directory: &Path) -> anyhow::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in directory.read_dir().with_context(|| format!("cannot list {}", directory.display()))? {
        names.extend(entry?.file_name().into_string());
    }

    names.sort();
    Ok(names)
}

fn find_in_directory(root: &Path, name: &str) -> anyhow::Result<Option<Span>> {
    let mut path = root.to_owned();
    for part in name.split('/') {
        let names = names_in(&path)?;
        let names = Vec::from_iter(names.iter().map(String::as_str));
        let Some(found) = paths::best_match(&names, part) else { return Ok(None) };

        path = path.join(found).canonicalize().with_context(|| format!("cannot read {name}"))?;
        ensure!(path.starts_with(root), "{name} is a link to a place outside the VM's folder");
    }

    Span::of_file(name, &path).map(Some)
}

impl Folder {
    pub fn directory(path: &Path) -> anyhow::Result<Folder> {
        Ok(Folder::Directory(path.canonicalize()?))
    }

    /// The folder of a file, and the file's name in it.
    pub fn around(path: &Path) -> anyhow::Result<(Folder, String)> {
        let name = path.file_name().and_then(|name| name.to_str()).context("its name is no text in UTF-8")?;
        let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
        Ok((Folder::directory(parent.unwrap_or(Path::new(".")))?, name.to_owned()))
    }

    pub fn archive(whole: &Span) -> anyhow::Result<Folder> {
        let head = Blob::from(whole.clone()).reader().read(0, 8)?;
        ensure!(!COMPRESSED.iter().any(|sign| head.starts_with(sign)), "it is compressed: unpack it first");

        let mut archive = tar::Archive::new(Headers(whole.open()?.take(HEADER_BYTES_MAX)));
        let mut members = BTreeMap::new();
        for entry in archive.entries_with_seek()? {
            // The library's message would quote the file's bytes.
            let entry = entry.ok().context("it is no tar archive, as an OVA must be, or it is damaged")?;
            let name = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
            match entry.header().entry_type() {
                tar::EntryType::Regular | tar::EntryType::Continuous => {}
                tar::EntryType::Directory | tar::EntryType::XGlobalHeader => continue,
                tar::EntryType::GNUSparse => {
                    bail!("it has {name} as a sparse file: unpack it with tar first")
                }
                _ => bail!("its member {name} is no regular file"),
            }

            let name = paths::inside(&name).map_err(anyhow::Error::msg)?;
            let span = whole.member(&name, entry.raw_file_position(), entry.size())?;
            ensure!(members.insert(name.clone(), span).is_none(), "it has {name} twice");
        }

        Ok(Folder::Archive(members))
    }

    /// The files of a directory itself, or all of an archive.
    pub fn names(&self) -> anyhow::Result<Vec<String>> {
        match self {
            Folder::Directory(path) => names_in(path),
            Folder::Archive(members) => Ok(members.keys().cloned().collect()),
        }
    }

    /// The files with one of these extensions, without those that macOS adds.
    pub fn named_like(&self, extensions: &[&str]) -> anyhow::Result<Vec<String>> {
        let mut names = self.names()?;
        names.retain(|name| extensions.contains(&paths::extension(name).as_str()));
        names.retain(|name| !paths::is_of_macos(name));
        Ok(names)
    }

    pub fn find(&self, name: &str) -> anyhow::Result<Option<Span>> {
        let name = paths::inside(name).map_err(anyhow::Error::msg)?;
        match self {
            Folder::Directory(root) => find_in_directory(root, &name),
            Folder::Archive(members) => {
                let names = Vec::from_iter(members.keys().map(String::as_str));
                Ok(paths::best_match(&names, &name).map(|found| members[found].clone()))
            }
        }
    }

    pub fn open(&self, name: &str) -> anyhow::Result<Blob> {
        Ok(self.find(name)?.with_context(|| format!("its file {name} is missing"))?.into())
    }

    /// A disk's file, which an export may have cut into the chunks `NAME.000000000` and so on.
    pub fn open_whole_or_chunks(&self, name: &str) -> anyhow::Result<Blob> {
        let mut spans = Vec::new();
        while let Some(span) = self.find(&format!("{name}.{:09}", spans.len()))? {
            // Some exports number whole files so. The first of those would pass for the disk, with old data.
            let is_whole = Blob::from(span.clone()).reader().read(0, 4)? == b"KDMV";
            ensure!(spans.is_empty() || !is_whole, "{} is another VMDK, and no chunk of {name}", span.name);
            spans.push(span);
        }

        if spans.is_empty() {
            return self.open(name);
        }
        ensure!(self.find(name)?.is_none(), "{name} is there whole and in chunks");
        Ok(Blob { name: name.to_owned(), spans })
    }

    /// The names in a directory that show a running VM.
    pub fn locks(&self) -> anyhow::Result<Vec<String>> {
        let mut names = self.names()?;
        names.retain(|name| paths::shows_running_vm(name));
        Ok(names)
    }
}
