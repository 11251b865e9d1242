//! Extents of a virtual disk, and how compressed ones are unpacked.

use crate::Refusal;
use miniz_oxide::inflate::TINFLStatus;
use miniz_oxide::inflate::core::{DecompressorOxide, decompress, inflate_flags};
use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};
use std::io::Read;

/// A part of the disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Extent {
    /// Where it begins on the disk.
    pub at: u64,
    /// Its length. Only zeroes are ever longer than [`Extent::DATA_MAX`].
    pub length: u64,
    /// Where its bytes come from.
    pub source: Source,
}

impl Extent {
    /// Most bytes of an extent with data. None crosses a multiple of this, the size of RBD's objects.
    pub const DATA_MAX: u64 = 4 << 20;
}

/// Where the bytes of an extent come from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    /// They are zero.
    Zeroes,
    /// They stand in the file, from this offset on.
    File(u64),
    /// They are compressed.
    Packed(Packed),
}

/// Compressed bytes in the file, which give one extent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Packed {
    /// Where they begin in the file.
    pub offset: u64,
    /// Bytes to read from there. The last ones may belong to something else.
    pub length: usize,
    pub(crate) codec: Codec,
    /// Size of the whole cluster.
    pub(crate) cluster: usize,
    /// Length of the extent. The disk may end within the cluster.
    pub(crate) extent_length: usize,
}

/// How a cluster is compressed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Codec {
    /// qcow2: deflate without a header.
    Deflate,
    /// qcow2: frames of zstd.
    Zstd,
    /// VMDK: zlib's stream.
    Zlib,
    /// VMDK: a marker with the length, then zlib's stream.
    Marked,
}

impl Packed {
    /// The extent's bytes, from those in the file. It takes no more memory than a cluster and one block of
    /// zstd (128 KiB) need.
    pub fn unpack(&self, packed: &[u8]) -> Result<Vec<u8>, Refusal> {
        let mut out = vec![0; self.cluster];
        let length = match self.codec {
            Codec::Deflate => unpack_deflate(packed, &mut out),
            Codec::Zlib => unpack_zlib(packed, &mut out),
            Codec::Marked => {
                // The number of a sector (8 bytes), then the length.
                let (_, rest) = packed.split_at_checked(8).ok_or(Refusal::Damaged)?;
                let (length, rest) = rest.split_first_chunk().ok_or(Refusal::Damaged)?;
                let stream = rest.get(..u32::from_le_bytes(*length) as usize).ok_or(Refusal::Damaged)?;
                unpack_zlib(stream, &mut out)
            }
            Codec::Zstd => unpack_zstd(packed, &mut out),
        };

        if length.is_none_or(|length| length < self.extent_length) {
            return Err(Refusal::Damaged);
        }

        out.truncate(self.extent_length);
        Ok(out)
    }
}

fn inflate(packed: &[u8], out: &mut [u8], flags: u32) -> (TINFLStatus, usize) {
    let flags = flags | inflate_flags::TINFL_FLAG_USING_NON_WRAPPING_OUTPUT_BUF;
    let (status, _, length) = decompress(&mut DecompressorOxide::new(), packed, out, 0, flags);
    (status, length)
}

/// How many bytes zlib's stream gives. It must end within the room, since only its end has the checksum.
fn unpack_zlib(packed: &[u8], out: &mut [u8]) -> Option<usize> {
    let (status, length) = inflate(packed, out, inflate_flags::TINFL_FLAG_PARSE_ZLIB_HEADER);
    (status == TINFLStatus::Done).then_some(length)
}

/// How many bytes a stream of deflate gives, at most as many as there is room for.
fn unpack_deflate(packed: &[u8], out: &mut [u8]) -> Option<usize> {
    let (status, length) = inflate(packed, out, 0);
    // qcow2 knows the length of its streams by sectors only, so bytes behind the end are no fault.
    matches!(status, TINFLStatus::Done | TINFLStatus::HasMoreOutput).then_some(length)
}

/// How many bytes frames of zstd give until there is no more room. A frame that goes on then is damaged.
fn unpack_zstd(mut packed: &[u8], out: &mut [u8]) -> Option<usize> {
    let mut length = 0;
    while length < out.len() {
        let remaining = out.len() - length;

        // (A decoder that is used again takes memory for the window that the frame claims to have.)
        let mut frame = FrameDecoder::new();
        frame.reset(&mut packed).ok()?;

        // One byte more than there is room for: otherwise a last block without bytes would be left.
        let ended = frame.decode_blocks(&mut packed, BlockDecodingStrategy::UptoBytes(remaining + 1)).ok()?;
        if !ended || frame.can_collect() > remaining {
            return None;
        }

        length += frame.read(&mut out[length..]).ok()?;
    }

    Some(length)
}

#[cfg(test)]
mod tests {
    use super::*;
    use miniz_oxide::deflate::{compress_to_vec, compress_to_vec_zlib};
    use ruzstd::encoding::{CompressionLevel, compress_to_vec as zstd};

    fn packed(codec: Codec, cluster: usize, extent_length: usize) -> Packed {
        Packed { offset: 0, length: 0, codec, cluster, extent_length }
    }

    fn cluster() -> Vec<u8> {
        (0..65536u32).map(|i| ((i * i) >> 7) as u8).collect()
    }

    fn marked(stream: &[u8]) -> Vec<u8> {
        [&7u64.to_le_bytes()[..], &(stream.len() as u32).to_le_bytes(), stream, b"the next grain"].concat()
    }

    #[test]
    fn each_codec_gives_the_cluster_back_and_ignores_what_follows() {
        let all = cluster();
        let raw = compress_to_vec(&all, 6);
        let zlib = compress_to_vec_zlib(&all, 6);

        let frames =
            [zstd(&all[..9000], CompressionLevel::Fastest), zstd(&all[9000..], CompressionLevel::Fastest)];
        let behind = |bytes: &[u8]| [bytes, &[0x5a; 300]].concat();
        for (codec, bytes) in [
            (Codec::Deflate, behind(&raw)),
            (Codec::Zlib, behind(&zlib)),
            (Codec::Marked, marked(&zlib)),
            (Codec::Zstd, behind(&frames.concat())),
        ] {
            assert_eq!(packed(codec, 65536, 65536).unpack(&bytes).as_ref(), Ok(&all), "{codec:?}");
            // The disk ends within this cluster.
            assert_eq!(packed(codec, 65536, 512).unpack(&bytes).unwrap(), all[..512], "{codec:?}");
            for cut in [0, 1, 11, 12, 13, bytes.len() / 2] {
                assert_eq!(packed(codec, 65536, 65536).unpack(&bytes[..cut]), Err(Refusal::Damaged));
            }
        }
    }

    #[test]
    fn a_stream_that_is_too_long_stays_within_its_cluster() {
        let zeroes = vec![0; 50 << 20];
        let bomb = compress_to_vec(&zeroes, 9);
        assert_eq!(packed(Codec::Deflate, 4096, 4096).unpack(&bomb).unwrap().capacity(), 4096);
        let bomb = zstd(&zeroes[..1 << 20], CompressionLevel::Fastest);
        assert_eq!(packed(Codec::Zstd, 4096, 4096).unpack(&bomb), Err(Refusal::Damaged));
    }

    #[test]
    fn a_grain_may_end_with_an_empty_block_as_go_writes_it() {
        let grain = &cluster()[..512];
        let usual = compress_to_vec_zlib(grain, 6);
        let (_, checksum) = usual.split_last_chunk::<4>().unwrap();

        let stream = [b"\x78\x01\x00\x00\x02\xff\xfd", grain, b"\x01\x00\x00\xff\xff", checksum].concat();
        assert_eq!(packed(Codec::Marked, 512, 512).unpack(&marked(&stream)).unwrap(), grain);
    }

    #[test]
    fn no_flipped_bit_gives_a_grain_other_bytes() {
        let grain: String = (0..256).map(|number| format!("{number:>15}\n")).collect();
        let stream = compress_to_vec_zlib(grain.as_bytes(), 6);

        for at in 0..stream.len() {
            let mut damaged = stream.clone();
            damaged[at] ^= 1;
            for (codec, bytes) in [(Codec::Marked, marked(&damaged)), (Codec::Zlib, damaged)] {
                let unpacked = packed(codec, grain.len(), grain.len()).unpack(&bytes);
                assert!(unpacked.ok().is_none_or(|bytes| bytes == grain.as_bytes()), "{codec:?} at {at}");
            }
        }
    }

    #[test]
    fn a_wrong_checksum_is_detected() {
        let mut stream = compress_to_vec_zlib(&cluster(), 6);
        *stream.last_mut().unwrap() ^= 1;
        assert_eq!(packed(Codec::Marked, 65536, 65536).unpack(&marked(&stream)), Err(Refusal::Damaged));
    }
}
