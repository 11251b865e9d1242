//! [`Manifest`]: which files of a RocksDB hold its data.

use super::cursor::Cursor;
use super::log;
use anyhow::bail;
use std::collections::BTreeSet;

const COMPARATOR: u64 = 1;
const LOG_NUMBER: u64 = 2;
const NEXT_FILE_NUMBER: u64 = 3;
const LAST_SEQUENCE: u64 = 4;
const DELETED_FILE: u64 = 6;
const PREVIOUS_LOG_NUMBER: u64 = 9;
const MIN_LOG_NUMBER_TO_KEEP: u64 = 10;
const NEW_FILE_2: u64 = 100;
const NEW_FILE_4: u64 = 103;
const MAX_COLUMN_FAMILY: u64 = 203;
/// A field with this bit in its tag is a string that a reader may skip.
const IGNORABLE: u64 = 1 << 13;
/// Ends the optional fields of a new file.
const TERMINATOR: u64 = 1;

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Manifest {
    /// The tables, by level and number.
    pub tables: BTreeSet<(u64, u64)>,
    /// The tables have all writes of the logs before this one.
    pub first_log: u64,
}

impl Manifest {
    pub fn parse(file: &[u8]) -> anyhow::Result<Manifest> {
        let mut manifest = Manifest::default();
        for edit in log::records(file)? {
            let mut rest = Cursor(&edit);
            while !rest.is_empty() {
                manifest.apply_field(&mut rest)?;
            }
        }
        Ok(manifest)
    }

    fn apply_field(&mut self, rest: &mut Cursor<'_>) -> anyhow::Result<()> {
        match rest.varint()? {
            LOG_NUMBER => self.first_log = self.first_log.max(rest.varint()?),
            DELETED_FILE => _ = self.tables.remove(&(rest.varint()?, rest.varint()?)),
            tag @ (NEW_FILE_2 | NEW_FILE_4) => {
                self.tables.insert((rest.varint()?, rest.varint()?));
                let _size = rest.varint()?;
                let _key_range = (rest.string()?, rest.string()?);
                let _sequence_range = (rest.varint()?, rest.varint()?);
                while tag == NEW_FILE_4 && rest.varint()? != TERMINATOR {
                    rest.string()?;
                }
            }
            NEXT_FILE_NUMBER
            | LAST_SEQUENCE
            | PREVIOUS_LOG_NUMBER
            | MIN_LOG_NUMBER_TO_KEEP
            | MAX_COLUMN_FAMILY => _ = rest.varint()?,
            tag if tag == COMPARATOR || tag & IGNORABLE != 0 => _ = rest.string()?,
            tag => bail!("it has the unknown field {tag}"),
        }
        Ok(())
    }
}
