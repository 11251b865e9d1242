//! Images and their disks in memory.

use bytes::Bytes;
use diskimage::fuzz::Sparse;
use diskimage::{Format, Image, Inspector, Refused, convert};
use std::path::PathBuf;

/// The disk in a file.
pub fn disk(format: Format, file: &[u8]) -> Result<Vec<u8>, Refused> {
    let file = Bytes::copy_from_slice(file);
    let mut out = Vec::new();
    let read = |need: diskimage::Need| {
        let end = file.len().min(need.offset as usize + need.length);
        file.slice(need.offset as usize..end)
    };
    let size = convert(format, file.len() as u64, read, |at, bytes| {
        out.resize(at as usize, 0);
        out.extend_from_slice(bytes);
    })?;
    out.resize(size as usize, 0);
    Ok(out)
}

/// The verdict on an upload that comes in pieces.
pub fn upload(declared: Option<Format>, file: &[u8], pieces: usize) -> Result<Image, Refused> {
    let mut inspector = Inspector::new(declared);
    file.chunks(pieces).try_for_each(|piece| inspector.feed(piece))?;
    inspector.finish()
}

pub fn golden() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/golden")
}

/// A recorded image.
pub fn recorded(name: &str) -> (Format, Vec<u8>) {
    let path = golden().join("files").join(name);
    let file =
        Sparse::from_bytes(&std::fs::read(&path).unwrap_or_else(|e| panic!("{}: {e}", path.display())));
    (file.format, file.file())
}
