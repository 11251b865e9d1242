//! [`Inspector`]: looks at an upload while it passes by.
//!
//! It keeps the first bytes, the last ones, and the headers that these point to, at most 300 KiB. Headers are
//! read by the same code that [`Reader`](crate::Reader) has. A reader checks more: the tables and the data.

use crate::pieces::{Need, Pieces, Stop};
use crate::{Format, Refusal, Refused, formats};

/// Bytes that are kept from the beginning. All formats show themselves there.
const HEAD: usize = 68 << 10;
/// Bytes that are kept from the end, where some formats have a footer.
const TAIL: usize = 3 * 512;

/// A file that can be taken.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Image {
    /// The format to read it by.
    pub format: Format,
    /// Size of the disk in it.
    pub virtual_size: u64,
}

#[derive(Debug)]
pub struct Inspector {
    declared: Option<Format>,
    file: Pieces,
    /// Bytes that have passed by.
    bytes_seen: u64,
    /// The part of the file that is being kept, not over yet.
    needed: Option<Need>,
    kept: Vec<u8>,
    tail: Vec<u8>,
    refused: Option<Refused>,
}

impl Inspector {
    /// An inspector for a file whose owner says that it has this format. Without a format, any will do.
    pub fn new(declared: Option<Format>) -> Inspector {
        Inspector {
            declared,
            file: Pieces::new(None),
            bytes_seen: 0,
            needed: Some(Need { offset: 0, length: HEAD }),
            kept: Vec::new(),
            tail: Vec::new(),
            refused: None,
        }
    }

    /// Takes the next bytes. An error comes as soon as it is clear that the file will be refused.
    pub fn feed(&mut self, mut bytes: &[u8]) -> Result<(), Refused> {
        self.tail.extend_from_slice(&bytes[bytes.len().saturating_sub(TAIL)..]);
        self.tail.drain(..self.tail.len().saturating_sub(TAIL));
        while let Some(need) = self.needed {
            // Bytes before the needed ones pass by.
            let before = need.offset.saturating_sub(self.bytes_seen).min(bytes.len() as u64);
            let (_, rest) = bytes.split_at(before as usize);
            let (keep, rest) = rest.split_at(rest.len().min(need.length - self.kept.len()));
            self.kept.extend_from_slice(keep);
            self.bytes_seen += before + keep.len() as u64;
            bytes = rest;

            if self.kept.len() < need.length {
                break;
            }

            self.put_kept();
            match self.judge() {
                Ok(_) | Err(Stop::Length) => {}
                Err(Stop::Need(need)) if need.offset >= self.bytes_seen => self.needed = Some(need),
                Err(Stop::Need(_)) => self.refused = Some(Refusal::Malformed("the order of headers").into()),
                Err(Stop::Refused(refused)) => self.refused = Some(refused),
            }
        }

        self.bytes_seen += bytes.len() as u64;
        self.refused.clone().map_or(Ok(()), Err)
    }

    /// The verdict, when the whole file has passed by.
    pub fn finish(mut self) -> Result<Image, Refused> {
        if let Some(refused) = self.refused {
            return Err(refused);
        }

        self.put_kept();
        self.file.put(self.bytes_seen - self.tail.len() as u64, std::mem::take(&mut self.tail).into());
        self.file.length = Some(self.bytes_seen);
        self.judge().map_err(|stop| match stop {
            Stop::Refused(refused) => refused,
            Stop::Need(_) | Stop::Length => Refusal::Malformed("the order of headers").into(),
        })
    }

    fn put_kept(&mut self) {
        if let Some(need) = self.needed.take() {
            self.file.put(need.offset, std::mem::take(&mut self.kept).into());
        }
    }

    fn judge(&mut self) -> Result<Image, Stop> {
        let found = Format::of(self.file.head())?;
        let format = self.declared.unwrap_or(found);
        if !format.can_look_like(found) {
            return Err(Refusal::Mismatch { declared: format, found }.into());
        }

        let virtual_size = formats::open(format, formats::Scope::Whole, &mut self.file)?.size();
        Ok(Image { format, virtual_size })
    }
}
