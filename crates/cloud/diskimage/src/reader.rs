//! [`Reader`]: which bytes of a file are the disk's, in the order of the disk.

use crate::extent::{Extent, Source};
use crate::formats::{self, Layout, Run, Scope};
use crate::pieces::{Need, Pieces, Stop};
use crate::{Format, Refusal, Refused};
use bytes::Bytes;

/// Tables are read in pieces of this size.
const PIECE: u64 = 64 << 10;

/// The next thing to do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Read this part of the file and hand it in by [`Reader::give`]. The extents that came before can be
    /// copied meanwhile.
    Need(Need),
    /// The next part of the disk.
    Extent(Extent),
    /// The disk ends here: its size.
    End(u64),
}

/// See the module's documentation.
///
/// The file may be anything. A reader holds less than 2 MiB of it. It takes at most one step for each cluster
/// of the disk, so look at [`Reader::size`] first. Tables and data that the disk uses are counted: together
/// they cannot be longer than the file. So a small file cannot pass the same table off as a huge disk.
#[derive(Debug)]
pub struct Reader {
    format: Format,
    scope: Scope,
    file: Pieces,
    layout: Option<Box<dyn Layout>>,
    /// The disk is known up to here.
    at: u64,
    /// Bytes of the file that are in use up to there.
    used: u64,
    /// The last extent, which may go on.
    last: Option<Extent>,
}

impl Reader {
    /// A reader of a file that has this length. The [`Inspector`](crate::Inspector) found the format.
    pub fn new(format: Format, length: u64) -> Reader {
        let file = Pieces::new(Some(length.min(i64::MAX as u64)));
        Reader { format, scope: Scope::Whole, file, layout: None, at: 0, used: 0, last: None }
    }

    /// A reader of one sparse file of a split VMDK. Its caller has read the descriptor that names the file.
    pub fn of_vmdk_part(length: u64) -> Reader {
        Reader { scope: Scope::Part, ..Reader::new(Format::Vmdk, length) }
    }

    /// The size of the disk. It is known before the first extent comes.
    pub fn size(&self) -> Option<u64> {
        self.layout.as_ref().map(|layout| layout.size())
    }

    /// Takes the bytes in that were needed. If they are fewer, the file ends there.
    pub fn give(&mut self, need: Need, bytes: Bytes) {
        if bytes.len() < need.length {
            self.file.length = Some(need.offset + bytes.len() as u64);
        }
        self.file.put(need.offset, bytes);
    }

    /// The next thing to do.
    #[expect(clippy::should_implement_trait, reason = "an iterator could not ask for bytes")]
    pub fn next(&mut self) -> Result<Step, Refused> {
        loop {
            let stop = match self.run() {
                Ok(Some(extent)) => match self.join(extent) {
                    Some(done) => return Ok(Step::Extent(done)),
                    None => continue,
                },
                Ok(None) => None,
                Err(Stop::Need(need)) => Some(need),
                Err(Stop::Length) => return Err(Refusal::CutOff.into()),
                Err(Stop::Refused(refused)) => return Err(refused),
            };

            // Whatever is known can be read while a table is on its way.
            if let Some(last) = self.last.take() {
                return Ok(Step::Extent(last));
            }

            return Ok(stop.map_or(Step::End(self.at), |need| Step::Need(self.whole_pieces(need))));
        }
    }

    /// Whole pieces round a need, as far as the file goes.
    fn whole_pieces(&self, need: Need) -> Need {
        let offset = need.offset / PIECE * PIECE;
        let end = (need.offset + need.length as u64).next_multiple_of(PIECE);
        let end = self.file.length.map_or(end, |length| length.min(end));
        Need { offset, length: (end - offset) as usize }
    }

    /// The extent that begins where the last one ended.
    fn run(&mut self) -> Result<Option<Extent>, Stop> {
        let layout = match &self.layout {
            Some(layout) => layout,
            None => self.layout.insert(formats::open(self.format, self.scope, &mut self.file)?),
        };
        let left = layout.size() - self.at;
        if left == 0 {
            return Ok(None);
        }

        let Run { mut length, mut source, mut uses } = layout.run(self.at, &mut self.file)?;
        length = length.min(left);
        let file_length = self.file.length()?;
        match &mut source {
            Source::Zeroes => {}
            Source::File(offset) => {
                length = length.min(Extent::DATA_MAX - self.at % Extent::DATA_MAX);
                self.file.reaches(*offset, length)?;
                uses += length;
            }
            Source::Packed(packed) => {
                let behind = file_length.checked_sub(packed.offset).filter(|behind| *behind > 0);
                packed.length = packed.length.min(behind.ok_or(Refusal::CutOff)? as usize);
            }
        }

        self.used += uses;
        if self.used > file_length {
            return Err(Refusal::UsedTwice.into());
        }

        let extent = Extent { at: self.at, length, source };
        self.at += length;
        Ok(Some(extent))
    }

    /// Adds an extent to the last one, or answers the last one, which is complete then.
    fn join(&mut self, next: Extent) -> Option<Extent> {
        if let Some(last) = &mut self.last {
            let goes_on = match (&last.source, &next.source) {
                (Source::Zeroes, Source::Zeroes) => true,
                (Source::File(from), Source::File(to)) => {
                    from + last.length == *to && !next.at.is_multiple_of(Extent::DATA_MAX)
                }
                _ => false,
            };
            if goes_on {
                last.length += next.length;
                return None;
            }
        }

        self.last.replace(next)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_raw_disk_comes_in_pieces_of_objects() {
        let mut reader = Reader::new(Format::Iso, (4 << 20) + 7);
        let file = |at, length| Ok(Step::Extent(Extent { at, length, source: Source::File(at) }));
        assert_eq!(reader.next(), file(0, 4 << 20));
        assert_eq!(reader.next(), file(4 << 20, 7));
        assert_eq!(reader.next(), Ok(Step::End((4 << 20) + 7)));
        assert_eq!(reader.next(), Ok(Step::End((4 << 20) + 7)));
        assert_eq!(Reader::new(Format::Raw, 0).next(), Ok(Step::End(0)));
    }

    #[test]
    fn a_file_that_ends_too_early_is_refused() {
        let mut reader = Reader::new(Format::Qcow2, 1 << 20);
        let Ok(Step::Need(need)) = reader.next() else { panic!("no table is wanted") };
        assert_eq!(need, Need { offset: 0, length: 64 << 10 });
        reader.give(need, Bytes::from_static(b"QFI\xfb"));
        assert_eq!(reader.next(), Err(Refusal::CutOff.into()));
    }
}
