//! Names in a fragment's omap, and the inodes that have no name.

use super::MAGIC;
use crate::ids::Ino;
use crate::inode::InodeRecord;
use crate::macros::{copied, slice};
use crate::mode::FileType;
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder};
use types::SnapId;

/// The omap key of a name that snapshots up to `last` see: `NAME_head`, or `NAME_` and the id in hex.
pub fn dentry_key(name: &[u8], last: SnapId) -> Vec<u8> {
    match last {
        SnapId::HEAD => [name, b"_head"].concat(),
        _ => [name, format!("_{:x}", last.0).as_bytes()].concat(),
    }
}

/// The name and the last snapshot in an omap key.
pub fn parse_dentry_key(key: &[u8]) -> Option<(&[u8], SnapId)> {
    let at = key.iter().rposition(|b| *b == b'_')?;
    let last = match &key[at + 1..] {
        b"head" => SnapId::HEAD,
        hex => SnapId(u64::from_str_radix(str::from_utf8(hex).ok()?, 16).ok()?),
    };
    Some((&key[..at], last))
}

/// What a name leads to. `R` is the record, or a reference to one for encoding.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Linkage<R = InodeRecord> {
    /// The inode lives in this name.
    Primary(R),
    /// A hard link to an inode that lives in another name.
    Remote(Ino, FileType),
}

/// The omap value of a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dentry<R = InodeRecord> {
    /// The first snapshot that sees it.
    pub first: SnapId,
    /// What it leads to.
    pub linkage: Linkage<R>,
    /// The name's second form, for encryption.
    pub alternate_name: Bytes,
}

impl<R: Encode> Encode for Dentry<R> {
    fn encode(&self, e: &mut Encoder) {
        e.put(&self.first);
        match &self.linkage {
            Linkage::Primary(record) => {
                e.u8(b'i');
                e.versioned(2, 1, |e| e.put(&(&self.alternate_name, record)));
            }
            Linkage::Remote(ino, file_type) => {
                e.u8(b'l');
                e.versioned(2, 1, |e| e.put(&((ino, file_type), &self.alternate_name)));
            }
        }
    }
}

impl Decode for Dentry {
    const MIN_SIZE: usize = 18;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let alternate =
            |version: u8, d: &mut Decoder<'_>| if version >= 2 { copied(d) } else { Ok(Bytes::new()) };
        let first = d.get()?;

        // Capital letters mark the forms without a version, from before 16.2.
        let (alternate_name, linkage) = match d.u8()? {
            b'I' => (Bytes::new(), Linkage::Primary(InodeRecord::decode_bare(d)?)),
            b'L' => (Bytes::new(), Linkage::Remote(d.get()?, d.get()?)),
            b'i' => {
                let (version, mut d) = d.open("primary dentry", 2)?;
                (alternate(version, &mut d)?, Linkage::Primary(d.get()?))
            }
            b'l' => {
                let (version, mut d) = d.open("remote dentry", 2)?;
                let linkage = Linkage::Remote(d.get()?, d.get()?);
                (alternate(version, &mut d)?, linkage)
            }
            other => return Err(DencError::Invalid { what: "dentry type", value: other.into() }),
        };
        Ok(Dentry { first, linkage, alternate_name })
    }
}

/// The object of an inode that no directory holds. `R` is as in [`Linkage`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BaseInode<R = InodeRecord>(pub R);

impl<R: Encode> Encode for BaseInode<R> {
    fn encode(&self, e: &mut Encoder) {
        e.put(&(MAGIC, &self.0));
    }
}

impl Decode for BaseInode {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        match slice(d)? {
            magic if magic == MAGIC.as_bytes() => d.get().map(BaseInode),
            magic => {
                Err(DencError::Invalid { what: "base inode's magic of length", value: magic.len() as u64 })
            }
        }
    }
}
