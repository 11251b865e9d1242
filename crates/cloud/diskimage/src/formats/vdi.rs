//! VDI, version 1.1: a header, a map with the number of each block in the file, and the blocks.
//!
//! All numbers are little-endian.

use super::layout::{Layout, Run};
use crate::pieces::{Pieces, Stop, field};
use crate::{Format, Refusal};

const BLOCK: u64 = 1 << 20;
/// Numbers from here on stand for blocks that are not in the file.
const ABSENT: u32 = 0xffff_fffe;

/// An open image.
#[derive(Debug)]
pub(crate) struct Vdi {
    size: u64,
    /// Offsets of the map and of the first block.
    map: u64,
    blocks: u64,
}

impl Vdi {
    pub fn open(file: &mut Pieces) -> Result<Vdi, Stop> {
        let head: [u8; 512] = file.field(0)?;
        let number = |at| u32::from_le_bytes(field(&head, at));
        if number(0x44) != 0x1_0001 {
            return Err(Refusal::Version(Format::Vdi, number(0x44).into()).into());
        }

        // The ids of the image that this one goes on from, and of its parent.
        if head[0x1a8..0x1c8] != [0; 32] {
            return Err(Refusal::BackingFile.into());
        }

        let map = u64::from(number(0x154));
        let blocks = u64::from(number(0x158));
        if [map % 512, blocks % 512] != [0; 2] || number(0x168) != 512 || u64::from(number(0x178)) != BLOCK {
            return Err(Refusal::Malformed("the sizes of sectors and blocks").into());
        }

        // VirtualBox makes disks of odd sizes, too. QEMU rounds them up.
        let size = u64::from_le_bytes(field(&head, 0x170)).checked_next_multiple_of(512);
        let count = u64::from(number(0x180));
        let size = size.filter(|size| *size <= count * BLOCK);
        let size = size.ok_or(Refusal::Malformed("the size of the block map"))?;
        file.reaches(map, count * 4)?;
        Ok(Vdi { size, map, blocks })
    }
}

impl Layout for Vdi {
    fn size(&self) -> u64 {
        self.size
    }

    fn run(&self, at: u64, file: &mut Pieces) -> Result<Run, Stop> {
        let block = at / BLOCK;
        let within = at % BLOCK;
        Ok(match u32::from_le_bytes(file.field(self.map + block * 4)?) {
            ABSENT.. => Run::zeroes(BLOCK - within),
            number => Run::file(self.blocks + u64::from(number) * BLOCK + within, BLOCK - within),
        })
    }
}
