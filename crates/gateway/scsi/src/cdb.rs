//! Decodes a command descriptor block. All that can be refused without the disk's state is refused here.

use crate::blocks::{BlockOp, Extent, FILL_CHUNK, MAX_COMPARE_AND_WRITE, MAX_WRITE_SAME, Verification};
use crate::fields::number;
use crate::interface::{BLOCK, MAX_TRANSFER};
use crate::modes::ModeSense;
use crate::opcodes::{Op, Opcode};
use crate::reservations::{Access, Action};
use crate::sense::{Sense, require};
use bytes::Bytes;

/// What a command asks for.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Request {
    /// Succeeds, unless a unit attention or a reservation is in the way.
    Ready,
    Sense {
        descriptors: bool,
    },
    Inquiry {
        page: Option<u8>,
    },
    ReportLuns {
        listed: bool,
    },
    ReportOpcodes {
        options: u8,
        code: u8,
        service_action: u16,
    },
    ReportPortGroups {
        extended: bool,
    },
    ReadCapacity {
        long: bool,
    },
    ReadDefectData {
        long: bool,
        lists: u8,
    },
    ModeSense(ModeSense),
    ModeSelect {
        long: bool,
    },
    Reserve,
    Release,
    PersistentReserveIn {
        service_action: u8,
    },
    PersistentReserveOut {
        action: Action,
        scope_and_type: u8,
    },
    Blocks(BlockOp, Extent),
    Unmap,
    GetLbaStatus {
        lba: u64,
    },
}

/// A decoded CDB.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cdb {
    pub request: Request,
    /// Which reservations forbid it.
    pub access: Access,
    /// The most bytes that it returns.
    pub allocation: u32,
    /// The bytes that it takes from the initiator.
    pub data_out: u32,
    /// It asks for what the disk does not do. Write protection is reported before that.
    is_unsupported: bool,
}

impl Cdb {
    fn new(request: Request, access: Access) -> Cdb {
        Cdb { request, access, allocation: 0, data_out: 0, is_unsupported: false }
    }

    fn returning(self, allocation: &[u8]) -> Cdb {
        Cdb { allocation: number(allocation) as u32, ..self }
    }

    fn taking(self, length: &[u8]) -> Cdb {
        Cdb { data_out: number(length) as u32, ..self }
    }

    /// Decodes a CDB for a disk of so many blocks.
    pub fn decode(cdb: &[u8; 16], capacity: u64) -> Result<Cdb, Sense> {
        let opcode = Opcode::find(cdb)?;
        let size = opcode.size();

        // NACA, and the obsolete LINK.
        require(cdb[size - 1] & 0x05 == 0, size as u16 - 1)?;

        let flags = cdb[1];
        let long = size > 6;
        let mode_length = if long { &cdb[7..9] } else { &cdb[4..5] };
        Ok(match opcode.op {
            Op::TestUnitReady => Cdb::new(Request::Ready, Access::Status),
            Op::StartUnit => {
                // The disk is shared, and has neither a motor nor a medium to eject.
                require(cdb[4] & 0xf3 == 0x01, 4)?;
                Cdb::new(Request::Ready, Access::Status)
            }
            Op::PreventRemoval => {
                Cdb::new(Request::Ready, if cdb[4] & 0x03 == 0 { Access::Any } else { Access::Write })
            }
            Op::RequestSense => {
                Cdb::new(Request::Sense { descriptors: flags & 1 != 0 }, Access::Any).returning(&cdb[4..5])
            }
            Op::Inquiry => {
                require(flags & 0x02 == 0, 1)?;
                let page = (flags & 1 != 0).then_some(cdb[2]);
                require(page.is_some() || cdb[2] == 0, 2)?;
                Cdb::new(Request::Inquiry { page }, Access::Any).returning(&cdb[3..5])
            }
            Op::ReportLuns => {
                require(cdb[2] <= 2, 2)?;
                Cdb::new(Request::ReportLuns { listed: cdb[2] != 1 }, Access::Any).returning(&cdb[6..10])
            }
            Op::ReportOpcodes => {
                let service_action = number(&cdb[4..6]) as u16;
                let request = Request::ReportOpcodes { options: cdb[2], code: cdb[3], service_action };
                Cdb::new(request, Access::Status).returning(&cdb[6..10])
            }
            Op::ReportPortGroups => {
                require(flags >> 5 <= 1, 1)?;
                Cdb::new(Request::ReportPortGroups { extended: flags >> 5 == 1 }, Access::Any)
                    .returning(&cdb[6..10])
            }
            Op::ReadCapacity => Cdb::new(Request::ReadCapacity { long: size == 16 }, Access::Any)
                .returning(if size == 16 { &cdb[10..14] } else { &[8] }),
            Op::ReadDefectData => {
                let long = size == 12;
                let (lists, allocation) = if long { (flags, &cdb[6..10]) } else { (cdb[2], &cdb[7..9]) };
                Cdb::new(Request::ReadDefectData { long, lists: lists & 0x1f }, Access::Read)
                    .returning(allocation)
            }
            Op::ModeSense => Cdb::new(Request::ModeSense(ModeSense::decode(cdb, long)?), Access::Read)
                .returning(mode_length),
            Op::ModeSelect => {
                // Only the standard's page format, and no saving.
                require(flags & 0x11 == 0x10, 1)?;
                Cdb::new(Request::ModeSelect { long }, Access::Write).taking(mode_length)
            }
            Op::Reserve | Op::Release => {
                // No third parties, and no extents.
                require(flags & 0x13 == 0, 1)?;
                Cdb::new(
                    if opcode.op == Op::Reserve { Request::Reserve } else { Request::Release },
                    Access::Any,
                )
            }
            Op::PersistentReserveIn => {
                Cdb::new(Request::PersistentReserveIn { service_action: flags & 0x1f }, Access::Persistent)
                    .returning(&cdb[7..9])
            }
            Op::PersistentReserveOut => {
                let action = Action::decode(flags & 0x1f).ok_or(Sense::invalid_field(1))?;
                if number(&cdb[5..9]) != 24 {
                    return Err(Sense::PARAMETER_LIST_LENGTH);
                }
                Cdb::new(Request::PersistentReserveOut { action, scope_and_type: cdb[2] }, Access::Persistent)
                    .taking(&cdb[5..9])
            }
            Op::SendDiagnostic => {
                // The default self-test reads the first block. There is no other, and no diagnostic page.
                require(flags & 0xe0 == 0, 1)?;
                require(number(&cdb[3..5]) == 0, 3)?;
                let extent = Extent { lba: 0, count: u64::from(flags & 0x04 != 0).min(capacity) };
                Cdb::new(Request::Blocks(BlockOp::Verify(Verification::Readable), extent), Access::Write)
            }
            Op::Unmap => {
                require(flags & 0x01 == 0, 1)?;
                Cdb::new(Request::Unmap, Access::Write).taking(&cdb[7..9])
            }
            Op::GetLbaStatus => {
                let lba = number(&cdb[2..10]);
                Extent { lba, count: 1 }.check(capacity)?;
                Cdb::new(Request::GetLbaStatus { lba }, Access::Read).returning(&cdb[10..14])
            }
            Op::Prefetch | Op::SynchronizeCache => {
                // There is no cache to fill or to flush.
                extent(cdb, size).0.check(capacity)?;
                Cdb::new(Request::Ready, if opcode.op == Op::Prefetch { Access::Read } else { Access::Write })
            }
            Op::Read => transfer(BlockOp::Read, cdb, size, capacity)?,
            Op::Write => transfer(BlockOp::Write, cdb, size, capacity)?,
            Op::OrWrite => transfer(BlockOp::OrWrite, cdb, size, capacity)?,
            Op::CompareAndWrite => transfer(BlockOp::CompareAndWrite, cdb, size, capacity)?,
            Op::WriteAndVerify => {
                require(flags & 0x04 == 0, 1)?;
                transfer(BlockOp::WriteAndVerify, cdb, size, capacity)?
            }
            Op::Verify => {
                let how = match flags >> 1 & 0x03 {
                    0 => Verification::Readable,
                    1 => Verification::Equal,
                    3 => Verification::Same,
                    _ => return Err(Sense::invalid_field(1)),
                };
                transfer(BlockOp::Verify(how), cdb, size, capacity)?
            }
            Op::WriteSame => {
                // ANCHOR, PBDATA and LBDATA; and NDOB, which only the long form has.
                require(flags & if size == 16 { 0x16 } else { 0x17 } == 0, 1)?;
                let op = BlockOp::WriteSame { unmap: flags & 0x08 != 0, zeros: flags & 0x01 != 0 };
                // Only the long form unmaps. Other targets drop the short form's pattern then, and libiscsi
                // expects that; SBC has it written. A refusal misleads neither kind of initiator.
                Cdb { is_unsupported: size == 10 && flags & 0x08 != 0, ..transfer(op, cdb, size, capacity)? }
            }
        })
    }
}

/// The most bytes of blocks that a command holds in memory at a time, whatever transfer its initiator
/// expects. A transport bounds its memory by this.
pub fn footprint(cdb: &[u8; 16]) -> u32 {
    let Ok(opcode) = Opcode::find(cdb) else { return 0 };
    match opcode.op {
        Op::Read | Op::Verify => {
            (extent(cdb, opcode.size()).0.count * u64::from(BLOCK)).min(u64::from(MAX_TRANSFER)) as u32
        }
        Op::WriteSame => FILL_CHUNK as u32,
        _ => 0,
    }
}

/// The blocks that a CDB names, and where their count stands in it.
fn extent(cdb: &[u8; 16], size: usize) -> (Extent, u16) {
    let (lba, count) = match size {
        6 => {
            let count = if cdb[4] == 0 { 256 } else { u64::from(cdb[4]) };
            return (Extent { lba: number(&cdb[1..4]) & 0x1f_ffff, count }, 4);
        }
        10 => (2..6, 7..9),
        12 => (2..6, 6..10),
        _ => (2..10, 10..14),
    };
    (Extent { lba: number(&cdb[lba]), count: number(&cdb[count.clone()]) }, count.start as u16)
}

/// Decodes a command that reads or changes blocks.
fn transfer(op: BlockOp, cdb: &[u8; 16], size: usize, capacity: u64) -> Result<Cdb, Sense> {
    // There is no protection information.
    require(size == 6 || cdb[1] >> 5 == 0, 1)?;

    let (mut extent, count_at) = extent(cdb, size);
    if matches!(op, BlockOp::WriteSame { .. }) && extent.count == 0 {
        // Up to the end.
        extent.count = capacity.saturating_sub(extent.lba).max(1);
    }
    extent.check(capacity)?;

    let limit = match op {
        BlockOp::WriteSame { .. } => MAX_WRITE_SAME,
        BlockOp::CompareAndWrite => MAX_COMPARE_AND_WRITE,
        _ => u64::from(MAX_TRANSFER / BLOCK),
    };
    require(extent.count <= limit, count_at)?;

    let length = extent.count as u32 * BLOCK;
    let (access, allocation, data_out) = match op {
        BlockOp::Read => (Access::Read, length, 0),
        BlockOp::Verify(Verification::Readable) => (Access::Read, 0, 0),
        BlockOp::Verify(Verification::Equal) => (Access::Read, 0, length),
        BlockOp::Verify(Verification::Same) => (Access::Read, 0, length.min(BLOCK)),
        BlockOp::Write | BlockOp::WriteAndVerify | BlockOp::OrWrite => (Access::Write, 0, length),
        BlockOp::WriteSame { zeros, .. } => (Access::Write, 0, if zeros { 0 } else { BLOCK }),
        BlockOp::CompareAndWrite => (Access::Write, 0, 2 * length),
    };
    Ok(Cdb { allocation, data_out, ..Cdb::new(Request::Blocks(op, extent), access) })
}

impl Cdb {
    /// Whether it changes blocks.
    pub fn writes(&self) -> bool {
        match self.request {
            Request::Blocks(op, _) => op.writes(),
            request => matches!(request, Request::Unmap),
        }
    }

    /// As much of its answer as the initiator has room for.
    pub fn cut(&self, mut data: Bytes) -> Bytes {
        data.truncate(self.allocation as usize);
        data
    }

    /// How many of the bytes that the initiator offers the command takes.
    ///
    /// A plain write takes the whole blocks that it gets, and the residual tells the rest. To a command with
    /// a pattern, a wrong length means that both sides would read its data differently.
    pub fn accept(&mut self, offered: u32) -> Result<u32, Sense> {
        require(!self.is_unsupported, 1)?;
        match &mut self.request {
            Request::Blocks(BlockOp::CompareAndWrite | BlockOp::WriteSame { .. }, _)
                if offered != self.data_out =>
            {
                Err(Sense::invalid_field(0))
            }
            _ if offered >= self.data_out => Ok(self.data_out),
            Request::Blocks(BlockOp::Write | BlockOp::WriteAndVerify, extent)
                if offered.is_multiple_of(BLOCK) =>
            {
                extent.count = u64::from(offered / BLOCK);
                Ok(offered)
            }
            _ => Err(Sense::INVALID_INFORMATION_UNIT),
        }
    }
}
