//! [`Blob`]: one of a VM's files, which may lie within an OVA, or in several chunks.

use anyhow::{Context, ensure};
use rustix::fs::{SeekFrom, seek};
use std::fs::{File, Metadata};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

/// Of a VM's file, a descriptor or a manifest. The largest appliances have an OVF of 2 MiB.
pub const TEXT_BYTES_MAX: u64 = 8 << 20;
/// A whole file is read in pieces of this size.
pub const PIECE: u64 = 4 << 20;

/// A file's length, and the time of its last change in seconds and nanoseconds.
type Stamp = (u64, i64, i64);

fn stamp(metadata: &Metadata) -> Stamp {
    (metadata.len(), metadata.mtime(), metadata.mtime_nsec())
}

/// A stretch of a file on this machine. It holds no descriptor, since a split disk can have thousands.
#[derive(Clone)]
pub struct Span {
    /// As the VM's files call it.
    pub name: String,
    pub path: PathBuf,
    pub offset: u64,
    pub length: u64,
    stamp: Stamp,
}

impl Span {
    /// All of a file.
    pub fn of_file(name: &str, path: &Path) -> anyhow::Result<Span> {
        let metadata = path.metadata().with_context(|| format!("cannot read {name}"))?;
        ensure!(metadata.is_file(), "{name} is no regular file");
        Ok(Span {
            name: name.to_owned(),
            path: path.to_owned(),
            offset: 0,
            length: metadata.len(),
            stamp: stamp(&metadata),
        })
    }

    /// A member of this archive.
    pub fn member(&self, name: &str, offset: u64, length: u64) -> anyhow::Result<Span> {
        ensure!(offset.saturating_add(length) <= self.length, "it is cut off within {name}: copy it again");
        Ok(Span { name: name.to_owned(), offset, length, ..self.clone() })
    }

    /// Fails if the file is not as it was found.
    pub fn open(&self) -> anyhow::Result<File> {
        let file = File::open(&self.path).with_context(|| format!("cannot read {}", self.name))?;
        ensure!(
            stamp(&file.metadata()?) == self.stamp,
            "{} has changed during the import: shut the VM down, or let the copy of its files end",
            self.name
        );
        Ok(file)
    }

    pub fn is_whole_file(&self) -> bool {
        self.length == self.stamp.0
    }

    /// It differs after each change of the file.
    pub fn version(&self) -> String {
        format!("{:?} {} {} {:?}", self.name, self.offset, self.length, self.stamp)
    }
}

#[derive(Clone)]
pub struct Blob {
    pub name: String,
    pub spans: Vec<Span>,
}

impl From<Span> for Blob {
    fn from(span: Span) -> Blob {
        Blob { name: span.name.clone(), spans: vec![span] }
    }
}

impl Blob {
    pub fn length(&self) -> u64 {
        self.spans.iter().map(|span| span.length).sum()
    }

    pub fn reader(&self) -> BlobReader<'_> {
        BlobReader { blob: self, open: None }
    }

    /// All bytes of a file of text.
    pub fn text(&self) -> anyhow::Result<Vec<u8>> {
        ensure!(self.length() <= TEXT_BYTES_MAX, "it has more than {} MiB", TEXT_BYTES_MAX >> 20);
        self.reader().read(0, self.length())
    }

    /// Hands all bytes over, piece by piece.
    pub fn scan(&self, mut take: impl FnMut(&[u8]) -> anyhow::Result<()>) -> anyhow::Result<()> {
        let mut reader = self.reader();
        for offset in (0..self.length()).step_by(PIECE as usize) {
            take(&reader.read(offset, PIECE)?)?;
        }
        Ok(())
    }
}

pub struct BlobReader<'b> {
    blob: &'b Blob,
    /// The span that was read last, by its index.
    open: Option<(usize, File)>,
}

impl BlobReader<'_> {
    fn file(&mut self, index: usize) -> anyhow::Result<&File> {
        let open = match self.open.take() {
            Some(open) if open.0 == index => open,
            _ => (index, self.blob.spans[index].open()?),
        };
        Ok(&self.open.insert(open).1)
    }

    /// The bytes there, or fewer where the blob ends.
    pub fn read(&mut self, offset: u64, length: u64) -> anyhow::Result<Vec<u8>> {
        let blob = self.blob;
        let end = blob.length().min(offset.saturating_add(length));
        let mut bytes = vec![0; end.saturating_sub(offset) as usize];

        let mut start = 0;
        for (index, span) in blob.spans.iter().enumerate() {
            let from = offset.max(start);
            let to = end.min(start + span.length);
            if from < to {
                let target = &mut bytes[(from - offset) as usize..(to - offset) as usize];
                let read = self.file(index)?.read_exact_at(target, span.offset + from - start);
                read.with_context(|| format!("cannot read {}", span.name))?;
            }
            start += span.length;
        }

        Ok(bytes)
    }

    /// True if the file system knows that these bytes were never written. Most of a thin disk is so.
    pub fn is_hole(&mut self, offset: u64, length: u64) -> anyhow::Result<bool> {
        let [span] = &self.blob.spans[..] else { return Ok(false) };
        let start = span.offset + offset;

        Ok(match seek(self.file(0)?, SeekFrom::Data(start)) {
            Ok(data) => data >= start + length,
            Err(errno) => errno == rustix::io::Errno::NXIO,
        })
    }
}
