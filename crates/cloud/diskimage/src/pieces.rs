//! The pieces of a file that are in memory.
//!
//! Code that reads a format is written as if it had the whole file. When a piece is missing, it ends with
//! [`Stop::Need`], and begins again when the piece is there. So the same code serves an upload that passes
//! by and a file that can be read anywhere.

use crate::{Refusal, Refused};
use bytes::Bytes;

/// A part of the file that is needed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Need {
    /// Where it begins.
    pub offset: u64,
    /// Its length in bytes.
    pub length: usize,
}

/// Reasons why a step does not come to its end.
#[derive(Debug)]
pub(crate) enum Stop {
    /// This part must come into memory first.
    Need(Need),
    /// The file's length must be known first.
    Length,
    /// The file is refused.
    Refused(Refused),
}

impl From<Refusal> for Stop {
    fn from(reason: Refusal) -> Stop {
        Stop::Refused(reason.into())
    }
}

#[derive(Debug)]
pub(crate) struct Pieces {
    /// The file's length, once it is known.
    pub length: Option<u64>,
    /// Pieces with their offsets, the one that was used last in front.
    held: Vec<(u64, Bytes)>,
}

/// More pieces than any format needs at the same time (VHDX: seven).
const PIECES_MAX: usize = 10;

impl Pieces {
    pub fn new(length: Option<u64>) -> Pieces {
        Pieces { length, held: Vec::new() }
    }

    /// Takes a piece in. The one that was not used for longest has to go.
    pub fn put(&mut self, offset: u64, bytes: Bytes) {
        self.held.truncate(PIECES_MAX - 1);
        self.held.insert(0, (offset, bytes));
    }

    /// The first piece of the file.
    pub fn head(&self) -> &[u8] {
        self.held.iter().find(|(offset, _)| *offset == 0).map_or(&[], |(_, bytes)| bytes)
    }

    /// The file's length.
    pub fn length(&self) -> Result<u64, Stop> {
        self.length.ok_or(Stop::Length)
    }

    /// Checks that the file has these bytes, as far as that is known yet.
    pub fn reaches(&self, offset: u64, length: u64) -> Result<(), Refusal> {
        let end = self.length.unwrap_or(i64::MAX as u64);
        match offset.checked_add(length) {
            Some(to) if to <= end => Ok(()),
            _ => Err(Refusal::CutOff),
        }
    }

    /// The bytes there.
    pub fn get(&mut self, offset: u64, length: usize) -> Result<&[u8], Stop> {
        self.reaches(offset, length as u64)?;
        let end = offset + length as u64;
        let has = |(from, bytes): &(u64, Bytes)| *from <= offset && end <= from + bytes.len() as u64;
        let position = self.held.iter().position(has).ok_or(Stop::Need(Need { offset, length }))?;
        self.held[..=position].rotate_right(1);

        let (from, bytes) = &self.held[0];
        let skip = (offset - from) as usize;
        Ok(&bytes[skip..skip + length])
    }

    /// The bytes of one field.
    pub fn field<const N: usize>(&mut self, offset: u64) -> Result<[u8; N], Stop> {
        Ok(field(self.get(offset, N)?, 0))
    }
}

/// A field of a header, which must be long enough.
pub(crate) fn field<const N: usize>(header: &[u8], at: usize) -> [u8; N] {
    let mut out = [0; N];
    out.copy_from_slice(&header[at..at + N]);
    out
}

/// Where a sector begins.
pub(crate) fn sector(number: u64) -> Result<u64, Refusal> {
    number.checked_mul(512).filter(|at| *at <= i64::MAX as u64).ok_or(Refusal::CutOff)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_used_last_stays() {
        let mut file = Pieces::new(Some(10_000));
        for i in 0..30 {
            file.put(i * 100, Bytes::from(vec![i as u8; 100]));
            assert_eq!(file.field::<4>(0).unwrap(), [0; 4]);
        }

        assert_eq!(file.get(2900, 100).unwrap(), [29; 100]);
        assert!(matches!(file.get(100, 100), Err(Stop::Need(Need { offset: 100, length: 100 }))));
        assert!(matches!(file.get(9_999, 2), Err(Stop::Refused(_))));
        assert!(matches!(file.get(u64::MAX, 2), Err(Stop::Refused(_))));
    }
}
