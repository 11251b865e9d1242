//! Reads of compressed units. A blob is always read, verified and decompressed as a whole.

use crate::bitmap::Run;
use crate::blob::Blob;
use crate::codec;
use crate::device::UNIT_BYTES;
use crate::reader::{ReadError, Source, with_retries};
use crate::state::State;
use bytes::Bytes;
use objstore::StoreError;
use std::ops::Range;

/// Blobs that stay decompressed after a part of them was read. Short reads in a row then decompress each blob
/// once, and `queue` finds what `prepare` has read.
const DECOMPRESSED_MAX: usize = 32;

/// Why a blob gave no bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BlobError {
    /// The caller has to request [`State::runs_to_fetch`].
    NotCached,
    Damaged,
}

impl State {
    /// Appends some of a blob's original units to `out`. After a failure, `out` may have grown.
    pub fn read_blob(
        &mut self,
        blob: &Blob,
        units: Range<u8>,
        source: Source,
        out: &mut Vec<u8>,
    ) -> Result<(), BlobError> {
        if units.len() == usize::from(blob.header.original_units) {
            return self.decompress_into(blob, source, out);
        }

        let cached_at = self.decompressed.iter().position(|(id, _)| *id == blob.id());
        let original = match cached_at.and_then(|at| self.decompressed.remove(at)) {
            // A scrub must see the device.
            Some((_, original)) if source == Source::Any => original,
            _ => {
                let mut original = Vec::new();
                self.decompress_into(blob, source, &mut original)?;
                original
            }
        };

        let offset = |unit: u8| usize::from(unit) * UNIT_BYTES as usize;
        out.extend_from_slice(&original[offset(units.start)..offset(units.end)]);
        self.decompressed.push_front((blob.id(), original));
        self.decompressed.truncate(DECOMPRESSED_MAX);
        Ok(())
    }

    /// One original unit, or `None` if the blob is damaged. A miss fetches the blob.
    pub fn read_blob_unit(&mut self, blob: &Blob, position: u8) -> Result<Option<Bytes>, StoreError> {
        let mut unit = Vec::new();
        match self.read_blob(blob, position..position + 1, Source::Any, &mut unit) {
            Ok(()) => Ok(Some(unit.into())),
            Err(BlobError::Damaged) => Ok(None),
            Err(BlobError::NotCached) => {
                self.io.request(self.runs_to_fetch(blob).collect(), Source::Any);
                Err(StoreError::NotCached)
            }
        }
    }

    /// Runs whose write has not ended must not be read from the device.
    pub fn runs_to_fetch(&self, blob: &Blob) -> impl Iterator<Item = Run> {
        blob.runs.iter().copied().filter(|run| !self.unwritten.contains_key(&run.0))
    }

    fn decompress_into(&mut self, blob: &Blob, source: Source, out: &mut Vec<u8>) -> Result<(), BlobError> {
        let start = out.len();
        let read = |source| {
            out.truncate(start);
            self.try_decompress(blob, source, out)
        };
        with_retries(source, read, |read| *read == Err(BlobError::Damaged))
    }

    fn try_decompress(&mut self, blob: &Blob, source: Source, out: &mut Vec<u8>) -> Result<(), BlobError> {
        let mut stored = Vec::with_capacity(blob.header.stored_units() as usize * UNIT_BYTES as usize);
        for run in &blob.runs {
            if let Some(bytes) = self.unwritten.get(&run.0) {
                stored.extend_from_slice(bytes);
                continue;
            }
            self.io.read(*run, source, &mut stored, &mut |_, _| true).map_err(|error| match error {
                ReadError::NotCached => BlobError::NotCached,
                ReadError::Device(_) => BlobError::Damaged,
            })?;
        }

        let start = out.len();
        out.resize(start + blob.header.original_bytes(), 0);
        if codec::decompress(&blob.header, &stored, &mut out[start..]) {
            Ok(())
        } else {
            Err(BlobError::Damaged)
        }
    }
}
