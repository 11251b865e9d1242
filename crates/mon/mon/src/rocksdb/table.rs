//! RocksDB's block-based tables, of the format versions 2 to 5, without compression.

use super::cursor::Cursor;
use super::log::{self, Write, masked_crc};
use anyhow::{Context, bail, ensure};
use twox_hash::XxHash3_64;

const MAGIC: u64 = 0x88e2_41b7_85f4_cff7;
const FOOTER_BYTES: usize = 53;
/// Behind each block are its compression and its checksum.
const TRAILER_BYTES: u64 = 5;
/// From this version on, an index has only the difference to the size of the block before.
const DELTA_VERSION: u32 = 4;

const CRC32C: u8 = 1;
const XXH3: u8 = 4;

/// Where a block lies.
#[derive(Clone, Copy, Default)]
struct Handle {
    offset: u64,
    size: u64,
}

impl Handle {
    fn parse(rest: &mut Cursor<'_>) -> anyhow::Result<Handle> {
        Ok(Handle { offset: rest.varint()?, size: rest.varint()? })
    }
}

struct Table<'a> {
    file: &'a [u8],
    checksum_type: u8,
    version: u32,
}

/// Calls `add` with the sequence number, the key and the effect of each entry.
pub fn read(file: &[u8], add: &mut impl FnMut(u64, &[u8], Write<'_>)) -> anyhow::Result<()> {
    let footer = file.last_chunk::<FOOTER_BYTES>().context("it is too short for a table")?;
    let mut footer = Cursor(footer);
    let checksum_type = footer.u8()?;
    let mut handles = Cursor(footer.take(40)?);
    let version = footer.u32()?;
    ensure!(footer.u64()? == MAGIC, "it is no block-based table");
    ensure!((2..=5).contains(&version), "it has the unknown format version {version}");

    let table = Table { file, checksum_type, version };
    let meta_index = Handle::parse(&mut handles)?;
    let mut blocks = table.data_blocks(Handle::parse(&mut handles)?)?;
    table.each_entry(meta_index, |name, handle| {
        if name == b"rocksdb.range_del" {
            blocks.push(Handle::parse(&mut Cursor(handle))?);
        }
        Ok(())
    })?;

    for block in blocks {
        table.each_entry(block, |key, value| {
            let (key, tail) = key.split_last_chunk().context("a key has no sequence number")?;
            add(u64::from_le_bytes(*tail) >> 8, key, log::write_of(tail[0], value)?);
            Ok(())
        })?;
    }
    Ok(())
}

impl<'a> Table<'a> {
    /// A block's entries, after a check of its checksum.
    fn entries(&self, handle: Handle) -> anyhow::Result<Cursor<'a>> {
        let mut rest = Cursor(self.file);
        rest.take(handle.offset)?;
        let typed = rest.take(handle.size.saturating_add(1))?;
        let (compression, block) = typed.split_last().context("a block is empty")?;
        ensure!(*compression == 0, "it is compressed, as mon_rocksdb_options may ask");

        let checksum = match self.checksum_type {
            CRC32C => masked_crc(typed),
            XXH3 => XxHash3_64::oneshot(block) as u32,
            other => bail!("it has the unknown type of checksum {other}"),
        };
        ensure!(rest.u32()? == checksum, "the block at {} has a wrong checksum", handle.offset);

        // A block ends with the offsets of its restart points, and their count.
        let (block, count) = block.split_last_chunk().context("a block is too short")?;
        let length = (block.len() as u64).checked_sub(4 * u64::from(u32::from_le_bytes(*count)));
        Cursor(block).take(length.context("a block has an unknown layout")?).map(Cursor)
    }

    fn each_entry(
        &self,
        handle: Handle,
        mut visit: impl FnMut(&[u8], &[u8]) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let mut rest = self.entries(handle)?;
        let mut key = Vec::new();
        while !rest.is_empty() {
            let shared = usize::try_from(rest.varint()?)?;
            let unshared = rest.varint()?;
            let value_length = rest.varint()?;
            ensure!(shared <= key.len(), "a key shares more than the one before it has");

            key.truncate(shared);
            key.extend_from_slice(rest.take(unshared)?);
            visit(&key, rest.take(value_length)?)?;
        }
        Ok(())
    }

    fn data_blocks(&self, index: Handle) -> anyhow::Result<Vec<Handle>> {
        let has_deltas = self.version >= DELTA_VERSION;
        let mut rest = self.entries(index)?;
        let mut blocks: Vec<Handle> = Vec::new();
        let mut offset = 0;
        while !rest.is_empty() {
            let shared = rest.varint()?;
            let unshared = rest.varint()?;
            if !has_deltas {
                let _value_length = rest.varint()?;
            }
            rest.take(unshared)?;

            let handle = match blocks.last() {
                Some(previous) if has_deltas && shared > 0 => {
                    Handle { offset, size: previous.size.saturating_add_signed(rest.signed_varint()?) }
                }
                _ => Handle::parse(&mut rest)?,
            };
            // So no block is missed, whatever kind of index this is.
            ensure!(handle.offset == offset, "its index does not name all blocks in their order");
            offset = offset.saturating_add(handle.size).saturating_add(TRAILER_BYTES);
            blocks.push(handle);
        }
        Ok(blocks)
    }
}
