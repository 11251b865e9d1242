//! What the disk tells about itself: INQUIRY and its pages of vital product data, capacity, LUNs and ports.

use crate::blocks::{MAX_COMPARE_AND_WRITE, MAX_UNMAP, MAX_UNMAP_DESCRIPTORS, MAX_WRITE_SAME};
use crate::fields::{padded, set};
use crate::interface::{BLOCK, Config, MAX_TRANSFER};
use crate::sense::Sense;
use sha2::{Digest, Sha256};

/// The first byte of INQUIRY's data for a LUN without a unit.
pub(crate) const NO_UNIT: u8 = 0x7f;

/// The number of the one target port, and of its group. Every portal leads to it.
pub(crate) const PORT: u8 = 1;

const PAGES: [u8; 7] = [0x00, 0x80, 0x83, 0x86, 0xb0, 0xb1, 0xb2];

/// Standard INQUIRY data, or a page of vital product data.
pub(crate) fn inquiry(config: &Config, page: Option<u8>) -> Result<Vec<u8>, Sense> {
    let Some(page) = page else { return Ok(standard()) };
    let mut data = match page {
        0x00 => [&[0; 4][..], &PAGES].concat(),
        0x80 => [&[0; 4][..], &config.serial.as_bytes()[..config.serial.len().min(251)]].concat(),
        0x83 => identification(config),
        0x86 => {
            let mut data = vec![0; 64];
            // Simple, ordered and head-of-queue tasks.
            data[5] = 0x07;
            data
        }
        0xb0 => block_limits(config),
        0xb1 => {
            let mut data = vec![0; 64];
            // It does not rotate.
            data[5] = 0x01;
            data
        }
        // LBPU, LBPWS and LBPRZ; thin.
        0xb2 => vec![0, 0, 0, 0, 0, 0xc4, 0x02, 0],
        _ => return Err(Sense::invalid_field(2)),
    };
    data[1] = page;

    let length = data.len() as u64 - 4;
    set(&mut data[2..4], length);
    Ok(data)
}

fn standard() -> Vec<u8> {
    // A disk; SPC-4; HISUP and format 2; the length; implicit ALUA; CMDQUE.
    let mut data = vec![0x00, 0, 0x06, 0x12, 91, 0x10, 0, 0x02];
    data.extend(b"LOLIGO  RBD             0001");
    data.resize(58, 0);

    // SAM-5, iSCSI, SPC-4 and SBC-3.
    data.extend([0x00a0_u16, 0x0960, 0x0460, 0x04c0].into_iter().flat_map(u16::to_be_bytes));
    data.resize(96, 0);
    data
}

fn identification(config: &Config) -> Vec<u8> {
    // NAA 3 is the form that needs no company's number from the IEEE.
    let mut wwn = Sha256::digest(config.serial.as_bytes())[..8].to_vec();
    wwn[0] = 0x30 | wwn[0] & 0x0f;

    let designators = [
        ([0x01, 0x03], wwn),
        // Of the port: its number, its group and its name.
        ([0x51, 0x94], vec![0, 0, 0, PORT]),
        ([0x51, 0x95], vec![0, 0, 0, PORT]),
        ([0x53, 0x98], padded(&config.target_port)),
    ];

    let mut data = vec![0; 4];
    for ([code_set, kind], designator) in designators {
        data.extend([code_set, kind, 0, designator.len() as u8]);
        data.extend(designator);
    }

    data
}

fn block_limits(config: &Config) -> Vec<u8> {
    let transfer = u64::from(MAX_TRANSFER / BLOCK);
    let unit = u64::from(config.allocation_unit / BLOCK).max(1);
    let mut data = vec![0; 64];
    set(&mut data[5..6], MAX_COMPARE_AND_WRITE);

    // Transfers are best in multiples of 4 KiB, which the OSDs store.
    set(&mut data[6..8], 8);
    set(&mut data[8..12], transfer);
    set(&mut data[12..16], transfer.min(unit));
    set(&mut data[20..24], MAX_UNMAP);
    set(&mut data[24..28], MAX_UNMAP_DESCRIPTORS as u64);
    set(&mut data[28..32], unit);

    // That granularity is aligned to block 0.
    data[32] = 0x80;
    set(&mut data[36..44], MAX_WRITE_SAME);
    data
}

/// The data of READ CAPACITY (10), or (16) if `long`.
pub(crate) fn capacity(blocks: u64, long: bool) -> Vec<u8> {
    let (size, width) = if long { (32, 8) } else { (8, 4) };
    let mut data = vec![0; size];
    set(&mut data[..width], blocks.saturating_sub(1));
    set(&mut data[width..width + 4], u64::from(BLOCK));
    if long {
        // LBPME and LBPRZ. A physical block is one logical block, as it is when QEMU or Linux open the image.
        data[14] = 0xc0;
    }

    data
}

/// The data of REPORT LUNS: LUN 0, or none.
pub(crate) fn luns(listed: bool) -> Vec<u8> {
    let length = if listed { 8 } else { 0 };
    let mut data = vec![0; 8 + usize::from(length)];
    data[3] = length;
    data
}

/// The data of REPORT TARGET PORT GROUPS: one group, always active and optimized.
pub(crate) fn port_groups(extended: bool) -> Vec<u8> {
    let header: &[u8] = if extended { &[0, 0, 0, 16, 0x10, 0, 0, 0] } else { &[0, 0, 0, 12] };
    [header, &[0x00, 0x01, 0, PORT, 0, 0, 0, 1], &[0, 0, 0, PORT]].concat()
}

/// The data of READ DEFECT DATA (10), or (12) if `long`: the lists that were asked for are empty.
pub(crate) fn defects(long: bool, lists: u8) -> Vec<u8> {
    let mut data = vec![0; if long { 8 } else { 4 }];
    data[1] = lists;
    data
}
