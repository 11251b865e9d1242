//! The superblock: it names the newest checkpoint, and the position in the journal where replay begins.
//!
//! Units 0 and 1 of the data device hold two of them. Generation `g` is written to unit `g % 2`, when
//! everything that it refers to is durable. Mount takes the newest superblock that is whole, so a torn one
//! costs nothing. From format level 2 on, units 2 and 3 hold copies: the older superblock cannot stand in for
//! one that rots, since the units that it names have been reused.
//!
//! Every level keeps the offsets of magic, level and checksum. So a program tells a newer superblock from a
//! torn one.

use crate::device::{Dev, IoStep, UNIT_BYTES};
use crate::page::PageRef;
use crate::space_map::DirectoryRef;
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encoder, Features};
use levels::{Level, StorageLevel, Unsupported};
use thiserror::Error;
use types::Fsid;

/// Units at the start of the data device that are not allocated.
pub const FIXED_UNITS: u64 = 8;
const MAGIC: u64 = 0x6b6c_626f_6769_6c6f; // "oligoblk"
const BODY_MAX: usize = UNIT_BYTES as usize - 4;

/// Why a unit gives no superblock.
#[derive(Debug, PartialEq, Eq, Error)]
pub enum ParseError {
    /// It is torn, blank or damaged.
    #[error(transparent)]
    Broken(#[from] DencError),
    /// It is whole, and a later release wrote it.
    #[error(transparent)]
    Newer(#[from] Unsupported),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Superblock {
    /// Nothing in the store is of a newer level.
    pub level: StorageLevel,
    /// Name of the store; the journal's records bear it too.
    pub uuid: Fsid,
    /// One more than that of the superblock before it.
    pub generation: u64,
    /// Units of the data device.
    pub data_units: u64,
    /// Bytes of the journal ring.
    pub journal_bytes: u64,
    /// Where the first record behind this checkpoint is, or will be.
    pub journal_pos: u64,
    /// That record's sequence number.
    pub journal_seq: u64,
    /// First object number not given out.
    pub next_object_id: u64,
    /// Bytes of omap keys and values.
    pub omap_bytes: u64,
    pub index_units: u64,
    /// Root of the index.
    pub root: Option<PageRef>,
    /// Units of the index that are mirrors.
    pub mirror_units: u64,
    /// With it, the index has the references of shared units, too. Without, a mount walks the index.
    pub space_map: Option<DirectoryRef>,
    /// The db device, once a checkpoint has taken it in.
    pub db: Option<DbRef>,
}

/// What the superblock knows of the db device.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DbRef {
    pub units: u64,
    pub space_map: DirectoryRef,
}

impl Superblock {
    /// Unit it is written to.
    pub fn unit(&self) -> u64 {
        self.generation % 2
    }

    /// The steps that make it durable.
    pub fn write_steps(&self) -> Vec<IoStep> {
        let bytes = self.to_unit();
        let units =
            [self.unit(), self.unit() + 2].into_iter().take(1 + usize::from(self.space_map.is_some()));
        let write = |unit| IoStep::Write {
            dev: Dev::Data,
            off: unit * UNIT_BYTES,
            bufs: vec![bytes.clone()],
            read_soon: false,
        };
        units.map(write).chain([IoStep::Sync { dev: Dev::Data }]).collect()
    }

    /// One unit of bytes, its checksum last.
    ///
    /// # Panics
    /// When the root page is in more than 200 runs.
    pub fn to_unit(&self) -> Bytes {
        let mut e = Encoder::with_capacity(Features::ALL, UNIT_BYTES as usize);
        e.u64(MAGIC);
        e.u16(self.level.number());
        e.put(&self.uuid);

        for v in [
            self.generation,
            self.data_units,
            self.journal_bytes,
            self.journal_pos,
            self.journal_seq,
            self.next_object_id,
            self.omap_bytes,
            self.index_units,
        ] {
            e.u64(v);
        }

        e.bool(self.root.is_some());
        if let Some(root) = &self.root {
            e.put(root);
        }

        e.u64(self.mirror_units);
        e.bool(self.space_map.is_some());
        if let Some(directory) = &self.space_map {
            e.put(directory);
        }

        e.bool(self.db.is_some());
        if let Some(db) = &self.db {
            e.u64(db.units);
            e.put(&db.space_map);
        }
        assert!(e.len() <= BODY_MAX, "the root page is in too many pieces");

        let mut bytes = Vec::from(e.finish());
        bytes.resize(BODY_MAX, 0);
        let crc = crc32c::crc32c(&bytes);
        bytes.extend_from_slice(&crc.to_le_bytes());
        bytes.into()
    }

    /// Reads one unit.
    pub fn parse(bytes: &Bytes) -> Result<Superblock, ParseError> {
        if bytes.len() != UNIT_BYTES as usize {
            return Err(DencError::Short {
                what: "superblock",
                need: UNIT_BYTES as usize,
                have: bytes.len(),
            }
            .into());
        }

        let found = crc32c::crc32c(&bytes[..BODY_MAX]);
        let mut tail = [0; 4];
        tail.copy_from_slice(&bytes[BODY_MAX..]);

        let mut d = Decoder::new(bytes);
        let magic = d.u64()?;
        if magic != MAGIC {
            return Err(DencError::Invalid { what: "superblock magic", value: magic }.into());
        }

        let expected = u32::from_le_bytes(tail);
        if found != expected {
            return Err(DencError::Crc { what: "superblock", expected, found }.into());
        }

        let level = StorageLevel::from_number(d.u16()?)?;
        let uuid = Fsid::decode(&mut d)?;
        let mut v = [0u64; 8];
        for x in &mut v {
            *x = d.u64()?;
        }

        let root = if d.bool()? { Some(PageRef::decode(&mut d)?) } else { None };
        let mirror_units = d.u64()?;
        let space_map = if d.bool()? { Some(d.get()?) } else { None };
        let db = if d.bool()? { Some(DbRef { units: d.u64()?, space_map: d.get()? }) } else { None };
        Ok(Superblock {
            mirror_units,
            space_map,
            db,
            level,
            uuid,
            generation: v[0],
            data_units: v[1],
            journal_bytes: v[2],
            journal_pos: v[3],
            journal_seq: v[4],
            next_object_id: v[5],
            omap_bytes: v[6],
            index_units: v[7],
            root,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comes_back_and_every_flipped_byte_is_seen() {
        let s = Superblock {
            level: StorageLevel::NEWEST,
            uuid: Fsid([7; 16]),
            generation: 3,
            data_units: 1000,
            journal_bytes: 1 << 20,
            journal_pos: 4096,
            journal_seq: 77,
            next_object_id: 5,
            omap_bytes: 6,
            index_units: 7,
            root: Some(PageRef { crc: 1, runs: vec![(9, 1), (20, 2), (70, 3)], first_runs: 2 }),
            mirror_units: 3,
            space_map: Some(DirectoryRef { side: true, crc: 9 }),
            db: Some(DbRef { units: 2000, space_map: DirectoryRef { side: false, crc: 4 } }),
        };
        let b = s.to_unit();
        assert_eq!(Superblock::parse(&b).unwrap(), s);

        for i in 0..b.len() {
            let mut x = b.to_vec();
            x[i] ^= 0x10;
            assert!(matches!(Superblock::parse(&x.into()), Err(ParseError::Broken(_))), "byte {i}");
        }
    }
}
