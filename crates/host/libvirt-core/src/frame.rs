//! Frames: a length, six numbers, and the bytes of a call, an answer or an event.

use crate::calls::Procedure;
use crate::xdr::{self, BadBytes, Writer, Xdr, record};
use bytes::{Bytes, BytesMut};
use zeroize::Zeroizing;

/// The program with nearly all procedures.
pub const REMOTE: u32 = 0x2000_8086;
/// The program with what only QEMU has.
pub const QEMU: u32 = 0x2000_8087;
/// The program that asks whether the other side lives.
pub const KEEPALIVE: u32 = 0x6b65_6570;

pub const CALL: u32 = 0;
/// Its answer.
pub const REPLY: u32 = 1;
/// Something that no one asked for, and that has no answer.
pub const MESSAGE: u32 = 2;

/// The length and the head.
const HEAD_BYTES: usize = 28;
const SERIAL_AT: usize = 20;
/// The longest frame that libvirt sends or takes.
const FRAME_BYTES_MAX: u32 = (32 << 20) + 4;

record! {
    /// The six numbers.
    Head {
        /// The program that knows the procedure.
        program: u32,
        /// The program's version; all have 1.
        version: u32,
        procedure: u32,
        /// [`CALL`], [`REPLY`], [`MESSAGE`], or something with streams and files, which we have not.
        kind: u32,
        /// An answer has its call's.
        serial: u32,
        /// 0: well. 1: an error follows.
        status: u32,
    }
}

/// A whole frame for a procedure.
fn frame(head: &Head, payload: &impl Xdr) -> Zeroizing<Vec<u8>> {
    let mut out = Writer::default();
    0u32.put(&mut out);
    head.put(&mut out);
    payload.put(&mut out);

    let length = u32::try_from(out.0.len()).unwrap_or(u32::MAX);
    out.0[..4].copy_from_slice(&length.to_be_bytes());
    out.0
}

/// A frame that says or answers that we live (procedures 1 and 2).
pub fn keepalive(procedure: u32) -> Zeroizing<Vec<u8>> {
    frame(&Head { program: KEEPALIVE, version: 1, procedure, kind: MESSAGE, serial: 0, status: 0 }, &())
}

/// A call, ready to be sent.
#[derive(Debug)]
pub struct Request(Zeroizing<Vec<u8>>);

impl Request {
    /// Of a procedure.
    pub fn of<P: Procedure>(call: &P) -> Request {
        let program = P::PROGRAM;
        let procedure = P::NUMBER;
        Request(frame(&Head { program, version: 1, procedure, kind: CALL, serial: 0, status: 0 }, call))
    }

    /// Program and procedure.
    pub fn procedure(&self) -> (u32, u32) {
        let number =
            |at: usize| u32::from_be_bytes([self.0[at], self.0[at + 1], self.0[at + 2], self.0[at + 3]]);
        (number(4), number(12))
    }

    pub fn arguments(&self) -> &[u8] {
        &self.0[HEAD_BYTES..]
    }

    /// The bytes to send.
    pub fn numbered(mut self, serial: u32) -> Zeroizing<Vec<u8>> {
        self.0[SERIAL_AT..SERIAL_AT + 4].copy_from_slice(&serial.to_be_bytes());
        self.0
    }
}

/// Cuts what comes into frames. It never holds more than what came.
#[derive(Debug, Default)]
pub struct Frames(BytesMut);

impl Frames {
    /// Takes bytes as they come.
    pub fn push(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    /// The next whole frame.
    pub fn cut(&mut self) -> Result<Option<(Head, Bytes)>, BadBytes> {
        let Some(length) = self.0.first_chunk().map(|b| u32::from_be_bytes(*b)) else { return Ok(None) };
        if length > FRAME_BYTES_MAX {
            return Err(BadBytes::Long(length));
        }

        let length = length as usize;
        if length < HEAD_BYTES {
            return Err(BadBytes::Short);
        }
        if self.0.len() < length {
            return Ok(None);
        }

        let mut bytes = self.0.split_to(length).freeze();
        let payload = bytes.split_off(HEAD_BYTES);
        Ok(Some((xdr::decode(&bytes[4..])?, payload)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::calls::Supports;

    #[test]
    fn frames_are_cut_wherever_the_socket_cuts() {
        let sent = Request::of(&Supports { feature: 14 }).numbered(3);
        let mut frames = Frames::default();
        for byte in sent.iter() {
            assert_eq!(frames.cut(), Ok(None));
            frames.push(&[*byte]);
        }

        let (head, payload) = frames.cut().ok().flatten().expect("a frame");
        assert_eq!(
            (head.program, head.procedure, head.serial, &payload[..]),
            (REMOTE, 60, 3, &[0, 0, 0, 14][..])
        );
        assert_eq!(frames.cut(), Ok(None));
    }

    #[test]
    fn a_length_that_cannot_be_is_refused_at_once() {
        for (length, error) in [(27u32, BadBytes::Short), (1 << 30, BadBytes::Long(1 << 30))] {
            let mut frames = Frames::default();
            frames.push(&length.to_be_bytes());
            assert_eq!(frames.cut(), Err(error));
        }
    }
}
