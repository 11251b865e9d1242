//! A journal's header and the frames of its entries (`osdc/Journaler.h`). The purge queue is a journal too.
//!
//! Positions are offsets in a file with the header's layout. Its first object holds only the header.

use crate::ids::Ino;
use crate::layout::Layout;
use crate::macros::{codes, open, record};
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder};

/// What each entry of the resilient format begins with.
const SENTINEL: u64 = 0x3141_5926_5358_9793;

record! {
    /// Which inode number the journal has.
    #[derive(Copy)]
    JournalPointer = "JournalPointer", 1/1 {
        /// The journal.
        front: Ino,
        /// What an unfinished rewrite left behind, or none.
        back: Ino,
    }
}

codes! {
    /// How entries are framed.
    StreamFormat(u8) {
        /// A length alone, before 0.81. We do not read it.
        Legacy = 0,
        /// A sentinel, a length, and the entry's position at its end.
        Resilient = 1,
    }
}

/// The first object of a journal.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JournalHeader {
    /// [`super::MAGIC`].
    pub magic: Bytes,
    /// The objects before this position are removed.
    pub trimmed_pos: u64,
    /// A replay begins here.
    pub expire_pos: u64,
    /// Stock writes `expire_pos` again.
    pub unused_field: u64,
    /// Entries reach at least this far; the objects say how far they really do.
    pub write_pos: u64,
    /// The journal's layout.
    pub layout: Layout,
    /// How entries are framed.
    pub stream_format: StreamFormat,
}

impl Encode for JournalHeader {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(2, 2, |e| {
            e.put(&self.magic);
            e.u64(self.trimmed_pos);
            e.u64(self.expire_pos);
            e.u64(self.unused_field);
            e.u64(self.write_pos);
            self.layout.encode_legacy(e);
            e.put(&self.stream_format);
        });
    }
}

impl Decode for JournalHeader {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = open(d, "Journaler::Header", 2, 2)?;
        Ok(JournalHeader {
            magic: d.get()?,
            trimmed_pos: d.u64()?,
            expire_pos: d.u64()?,
            unused_field: d.u64()?,
            write_pos: d.u64()?,
            layout: Layout::decode_legacy(&mut d)?,
            stream_format: d.get()?,
        })
    }
}

/// Appends an entry that will lie at `position` in the journal.
pub fn write_entry(e: &mut Encoder, position: u64, entry: &impl Encode) {
    e.u64(SENTINEL);
    e.length_prefixed(|e| e.put(entry));
    e.u64(position);
}

/// Reads the entry at `position`, which is where `d` stands. If the bytes end inside it, `d` stays there.
pub fn read_entry(d: &mut Decoder<'_>, position: u64) -> Result<Option<Bytes>, DencError> {
    let mut ahead = d.clone();
    match ahead.u64() {
        Ok(SENTINEL) => {}
        Ok(value) => return Err(DencError::Invalid { what: "journal entry's sentinel", value }),
        Err(_) => return Ok(None),
    }

    let Ok((entry, start)) = ahead.get::<(Bytes, u64)>() else { return Ok(None) };
    if start != position {
        return Err(DencError::Invalid { what: "journal entry's position", value: start });
    }

    *d = ahead;
    Ok(Some(entry))
}
