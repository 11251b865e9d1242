//! A whole image turned into its disk, one read after the other.
//!
//! It shows how a [`Reader`] is driven. A program that writes to a cluster keeps many
//! reads and writes in flight.

use crate::{Format, Need, Reader, Refusal, Refused, Source, Step};
use bytes::Bytes;

/// Reads a file of this length and gives the bytes of its disk with their positions. Zeroes are left out. The
/// result is the size of the disk.
pub fn convert(
    format: Format,
    length: u64,
    mut read: impl FnMut(Need) -> Bytes,
    mut write: impl FnMut(u64, &[u8]),
) -> Result<u64, Refused> {
    let mut reader = Reader::new(format, length);
    loop {
        let extent = match reader.next()? {
            Step::Need(need) => {
                reader.give(need, read(need));
                continue;
            }
            Step::Extent(extent) => extent,
            Step::End(size) => return Ok(size),
        };

        match extent.source {
            Source::Zeroes => {}
            Source::File(offset) => {
                let bytes = read(Need { offset, length: extent.length as usize });
                if bytes.len() as u64 != extent.length {
                    return Err(Refusal::CutOff.into());
                }
                write(extent.at, &bytes);
            }
            Source::Packed(packed) => {
                let bytes = read(Need { offset: packed.offset, length: packed.length });
                write(extent.at, &packed.unpack(&bytes)?);
            }
        }
    }
}
