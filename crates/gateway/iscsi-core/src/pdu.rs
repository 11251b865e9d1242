//! Protocol data units and their framing (RFC 7143, 11.1 and 11.2): headers, padding and digests.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use std::collections::VecDeque;
use std::io::IoSlice;
use thiserror::Error;

pub const HEADER: usize = 48;
/// The tag that names no task and no transfer.
pub const NO_TAG: u32 = u32::MAX;
/// The flag that ends a sequence; in a login, the request to go to the next stage.
pub const FINAL: u8 = 0x80;
/// The flag of a login or text PDU whose text goes on in the next one.
pub const CONTINUE: u8 = 0x40;
/// Data up to this length is copied behind its header: that is cheaper than a slice of its own.
const COPY_LIMIT: usize = 512;
const READ_SIZE: usize = 64 << 10;

pub mod opcode {
    pub const NOP_OUT: u8 = 0x00;
    pub const COMMAND: u8 = 0x01;
    pub const MANAGE: u8 = 0x02;
    pub const LOGIN: u8 = 0x03;
    pub const TEXT: u8 = 0x04;
    pub const DATA_OUT: u8 = 0x05;
    pub const LOGOUT: u8 = 0x06;
    pub const NOP_IN: u8 = 0x20;
    pub const RESPONSE: u8 = 0x21;
    pub const MANAGE_RESPONSE: u8 = 0x22;
    pub const LOGIN_RESPONSE: u8 = 0x23;
    pub const TEXT_RESPONSE: u8 = 0x24;
    pub const DATA_IN: u8 = 0x25;
    pub const LOGOUT_RESPONSE: u8 = 0x26;
    pub const R2T: u8 = 0x31;
    pub const REJECT: u8 = 0x3f;
}

/// Offsets of a header's fields of four bytes. Which of them a PDU has depends on its opcode.
pub mod field {
    pub const TAG: usize = 16;
    pub const TRANSFER_TAG: usize = 20;
    pub const EXPECTED_LENGTH: usize = 20;
    pub const REFERENCED_TAG: usize = 20;
    pub const CMD_SN: usize = 24;
    pub const STAT_SN: usize = 24;
    pub const EXP_STAT_SN: usize = 28;
    pub const EXP_CMD_SN: usize = 28;
    pub const MAX_CMD_SN: usize = 32;
    /// Also R2TSN and ExpDataSN.
    pub const DATA_SN: usize = 36;
    pub const OFFSET: usize = 40;
    pub const RESIDUAL: usize = 44;
    pub const DESIRED_LENGTH: usize = 44;
}

/// The basic header segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header(pub [u8; HEADER]);

impl Header {
    pub fn new(opcode: u8, flags: u8, tag: u32) -> Header {
        let mut header = Header([0; HEADER]);
        (header.0[0], header.0[1]) = (opcode, flags);
        header.with(field::TAG, tag)
    }

    pub fn opcode(&self) -> u8 {
        self.0[0] & 0x3f
    }

    pub fn is_immediate(&self) -> bool {
        self.0[0] & 0x40 != 0
    }

    pub fn flags(&self) -> u8 {
        self.0[1]
    }

    pub fn has(&self, flag: u8) -> bool {
        self.flags() & flag != 0
    }

    pub fn bytes<const N: usize>(&self, at: usize) -> [u8; N] {
        std::array::from_fn(|i| self.0[at + i])
    }

    pub fn get(&self, field: usize) -> u32 {
        u32::from_be_bytes(self.bytes(field))
    }

    pub fn tag(&self) -> u32 {
        self.get(field::TAG)
    }

    pub fn lun(&self) -> u64 {
        u64::from_be_bytes(self.bytes(8))
    }

    pub fn with_bytes(mut self, at: usize, bytes: &[u8]) -> Header {
        self.0[at..at + bytes.len()].copy_from_slice(bytes);
        self
    }

    pub fn with(self, field: usize, value: u32) -> Header {
        self.with_bytes(field, &value.to_be_bytes())
    }

    pub fn with_lun(self, lun: u64) -> Header {
        self.with_bytes(8, &lun.to_be_bytes())
    }
}

/// A PDU. Additional header segments are dropped: no command that the disk knows has one.
#[derive(Clone, Debug)]
pub struct Pdu {
    pub header: Header,
    pub data: Bytes,
    /// The data does not match its digest.
    pub is_damaged: bool,
}

/// Why no more PDUs can be found in a stream.
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
pub enum FrameError {
    #[error("a header does not match its digest")]
    HeaderDigest,
    #[error("a PDU has {length} bytes of data, and {max} are allowed")]
    TooLong { length: usize, max: usize },
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Digests {
    pub header: bool,
    pub data: bool,
}

#[derive(Debug)]
pub enum Frame {
    Whole(Pdu),
    /// At least so many more bytes must come.
    Missing(usize),
}

fn padding(length: usize) -> usize {
    length.next_multiple_of(4) - length
}

fn digest_length(is_on: bool) -> usize {
    if is_on { 4 } else { 0 }
}

/// Whether bytes end with their own CRC32C.
fn matches_digest(bytes: &[u8]) -> bool {
    let (covered, digest) = bytes.split_at(bytes.len() - 4);
    crc32c::crc32c(covered).to_le_bytes() == digest
}

/// Takes the first PDU off a buffer. Its data is a slice of the buffer, not a copy.
pub fn decode(buffer: &mut BytesMut, digests: Digests, max_data: usize) -> Result<Frame, FrameError> {
    let Some(header) = buffer.first_chunk().copied().map(Header) else {
        return Ok(Frame::Missing(HEADER - buffer.len()));
    };

    let head = HEADER + 4 * usize::from(header.0[4]) + digest_length(digests.header);
    if buffer.len() < head {
        return Ok(Frame::Missing(head - buffer.len()));
    }
    if digests.header && !matches_digest(&buffer[..head]) {
        return Err(FrameError::HeaderDigest);
    }

    let length = (header.get(4) & 0xff_ffff) as usize;
    if length > max_data {
        return Err(FrameError::TooLong { length, max: max_data });
    }

    let has_digest = digests.data && length > 0;
    let trailer = padding(length) + digest_length(has_digest);
    let end = head + length + trailer;
    if buffer.len() < end {
        return Ok(Frame::Missing(end - buffer.len()));
    }

    let is_damaged = has_digest && !matches_digest(&buffer[head..end]);
    buffer.advance(head);
    let data = if length == 0 { Bytes::new() } else { buffer.split_to(length).freeze() };
    buffer.advance(trailer);
    Ok(Frame::Whole(Pdu { header, data, is_damaged }))
}

/// Reserves space in an input buffer for the rest of a PDU, and for many small ones at a time.
pub fn reserve(buffer: &mut BytesMut, missing: usize) {
    if buffer.capacity() - buffer.len() < missing {
        // Not `reserve`, which would double a large buffer that slices still share.
        let mut larger = BytesMut::with_capacity(buffer.len() + missing.max(READ_SIZE) + HEADER);
        larger.put_slice(buffer);
        *buffer = larger;
    }
}

/// The bytes that wait for a socket. Large data is queued as it came from the OSD, without a copy.
#[derive(Debug, Default)]
pub struct Outbox {
    chunks: VecDeque<Bytes>,
    /// What follows the chunks.
    tail: BytesMut,
    length: usize,
}

impl Outbox {
    pub fn push(&mut self, header: Header, data: Bytes, digests: Digests) {
        let header = header.with(4, data.len() as u32);
        self.copy(&header.0);
        if digests.header {
            self.copy(&crc32c::crc32c(&header.0).to_le_bytes());
        }

        if data.is_empty() {
            return;
        }

        let padding = &[0; 3][..padding(data.len())];
        let digest = digests.data.then(|| crc32c::crc32c_append(crc32c::crc32c(&data), padding));
        if data.len() <= COPY_LIMIT {
            self.copy(&data);
        } else {
            self.length += data.len();
            self.chunks.extend([self.tail.split().freeze(), data]);
        }

        self.copy(padding);
        if let Some(digest) = digest {
            self.copy(&digest.to_le_bytes());
        }
    }

    fn copy(&mut self, bytes: &[u8]) {
        if self.tail.capacity() - self.tail.len() < bytes.len() {
            self.tail.reserve(4096);
        }
        self.tail.put_slice(bytes);
        self.length += bytes.len();
    }

    pub fn len(&self) -> usize {
        self.length
    }

    pub fn is_empty(&self) -> bool {
        self.length == 0
    }

    /// Fills `slices` with the first bytes, and answers how many it used.
    pub fn slices<'a>(&'a self, slices: &mut [IoSlice<'a>]) -> usize {
        let tail = Some(&self.tail[..]).filter(|tail| !tail.is_empty());
        let chunks = self.chunks.iter().map(|chunk| &chunk[..]).chain(tail);
        slices.iter_mut().zip(chunks).map(|(slice, chunk)| *slice = IoSlice::new(chunk)).count()
    }

    /// Forgets bytes that were written.
    pub fn advance(&mut self, mut count: usize) {
        self.length -= count;
        while let Some(chunk) = self.chunks.front_mut() {
            if count < chunk.len() {
                return chunk.advance(count);
            }
            count -= chunk.len();
            self.chunks.pop_front();
        }

        self.tail.advance(count);
    }

    /// Takes all bytes out, as a socket would.
    pub fn drain(&mut self) -> BytesMut {
        let mut all = BytesMut::with_capacity(self.length);
        self.chunks.iter().for_each(|chunk| all.put_slice(chunk));
        all.put_slice(&self.tail);
        self.advance(self.length);
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BOTH: Digests = Digests { header: true, data: true };

    fn framed(data: &[u8], digests: Digests) -> BytesMut {
        let mut outbox = Outbox::default();
        outbox.push(Header::new(opcode::NOP_OUT, FINAL, 7), Bytes::copy_from_slice(data), digests);
        outbox.drain()
    }

    #[test]
    fn digests_are_those_of_the_rfc() {
        // RFC 7143, appendix A.4.
        assert!(framed(&[0; 32], BOTH).ends_with(&[0xaa, 0x36, 0x91, 0x8a]));
        assert!(framed(&[0xff; 32], BOTH).ends_with(&[0x43, 0xab, 0xa8, 0x62]));
    }

    #[test]
    fn a_pdu_is_found_only_when_its_last_byte_is_there() {
        for (length, digests) in [(0, BOTH), (5, BOTH), (1001, BOTH), (1001, Digests::default())] {
            let data = vec![9; length];
            let mut whole = framed(&data, digests);
            for cut in 0..whole.len() {
                let frame = decode(&mut BytesMut::from(&whole[..cut]), digests, 8192);
                assert!(matches!(frame, Ok(Frame::Missing(n)) if n > 0 && cut + n <= whole.len()));
            }
            let Ok(Frame::Whole(pdu)) = decode(&mut whole, digests, 8192) else { panic!("it is whole") };
            assert!(pdu.header.tag() == 7 && pdu.data == data && !pdu.is_damaged && whole.is_empty());
        }
    }

    #[test]
    fn every_flipped_byte_is_noticed() {
        let whole = framed(b"hello", BOTH);
        for at in 0..whole.len() {
            let mut bytes = whole.clone();
            bytes[at] ^= 1;
            match decode(&mut bytes, BOTH, 8192) {
                Ok(Frame::Whole(pdu)) => assert!(pdu.is_damaged && at >= HEADER + 4),
                other => assert!(matches!(other, Err(FrameError::HeaderDigest)), "{at}: {other:?}"),
            }
        }
    }

    #[test]
    fn too_much_data_is_refused_by_its_header() {
        let mut header = BytesMut::from(&framed(&[0; 8196], Digests::default())[..HEADER]);
        let error = decode(&mut header, Digests::default(), 8192).unwrap_err();
        assert_eq!(error, FrameError::TooLong { length: 8196, max: 8192 });
    }

    #[test]
    fn short_writes_lose_no_byte_and_large_data_is_not_copied() {
        let data = Bytes::from(vec![3; 2001]);
        let filled = || {
            let mut outbox = Outbox::default();
            (0..3).for_each(|tag| outbox.push(Header::new(opcode::DATA_IN, 0, tag), data.clone(), BOTH));
            outbox
        };

        let mut outbox = filled();
        let mut written = Vec::new();
        assert_eq!(outbox.chunks[1].as_ptr(), data.as_ptr());

        while !outbox.is_empty() {
            let mut slices = [IoSlice::new(&[]); 2];
            let count = outbox.slices(&mut slices);
            let bytes: Vec<u8> = slices[..count].iter().flat_map(|s| s.to_vec()).take(777).collect();
            outbox.advance(bytes.len());
            written.extend(bytes);
        }

        assert_eq!(written, filled().drain());
    }
}
