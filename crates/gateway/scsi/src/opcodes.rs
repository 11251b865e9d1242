//! The table of commands. It dispatches CDBs, and it is the answer to REPORT SUPPORTED OPERATION CODES, so
//! the disk announces exactly what it does.

use crate::fields::set;
use crate::sense::{Sense, require};

/// A command, whatever the size of its CDB.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Op {
    CompareAndWrite,
    GetLbaStatus,
    Inquiry,
    ModeSelect,
    ModeSense,
    OrWrite,
    PersistentReserveIn,
    PersistentReserveOut,
    Prefetch,
    PreventRemoval,
    Read,
    ReadCapacity,
    ReadDefectData,
    Release,
    ReportLuns,
    ReportOpcodes,
    ReportPortGroups,
    RequestSense,
    Reserve,
    SendDiagnostic,
    StartUnit,
    SynchronizeCache,
    TestUnitReady,
    Unmap,
    Verify,
    Write,
    WriteAndVerify,
    WriteSame,
}

/// A row of the table.
#[derive(Debug)]
pub(crate) struct Opcode {
    pub op: Op,
    code: u8,
    pub service_action: Option<u8>,
    /// The bits that count in each byte of the CDB but the first and the last.
    usage: &'static [u8],
}

const fn plain(code: u8, op: Op, usage: &'static [u8]) -> Opcode {
    Opcode { op, code, service_action: None, usage }
}

const fn action(code: u8, service_action: u8, op: Op, usage: &'static [u8]) -> Opcode {
    Opcode { op, code, service_action: Some(service_action), usage }
}

const X: u8 = 0xff;

/// The usage of a CDB of 10 bytes with flags, a block address and a count.
const fn blocks10(flags: u8) -> [u8; 8] {
    [flags, X, X, X, X, 0, X, X]
}

const fn blocks12(flags: u8) -> [u8; 10] {
    [flags, X, X, X, X, X, X, X, X, 0]
}

const fn blocks16(flags: u8) -> [u8; 14] {
    [flags, X, X, X, X, X, X, X, X, X, X, X, X, 0]
}

const DPO_FUA: u8 = 0x18;
const RESERVE_IN: &[u8] = &[0, 0, 0, 0, 0, 0, X, X];
const RESERVE_OUT: &[u8] = &[0, 0, 0, 0, X, X, X, X];
const RESERVE_OUT_TYPED: &[u8] = &[0, X, 0, 0, X, X, X, X];

/// Sorted by code.
pub(crate) const OPCODES: &[Opcode] = &[
    plain(0x00, Op::TestUnitReady, &[0, 0, 0, 0]),
    plain(0x03, Op::RequestSense, &[0x01, 0, 0, X]),
    plain(0x08, Op::Read, &[0x1f, X, X, X]),
    plain(0x0a, Op::Write, &[0x1f, X, X, X]),
    plain(0x12, Op::Inquiry, &[0x01, X, X, X]),
    plain(0x15, Op::ModeSelect, &[0x10, 0, 0, X]),
    plain(0x16, Op::Reserve, &[0, 0, 0, 0]),
    plain(0x17, Op::Release, &[0, 0, 0, 0]),
    plain(0x1a, Op::ModeSense, &[0x08, X, X, X]),
    plain(0x1b, Op::StartUnit, &[0x01, 0, 0, 0x01]),
    plain(0x1d, Op::SendDiagnostic, &[0x04, 0, 0, 0]),
    plain(0x1e, Op::PreventRemoval, &[0, 0, 0, 0x01]),
    plain(0x25, Op::ReadCapacity, &[0; 8]),
    plain(0x28, Op::Read, &blocks10(DPO_FUA)),
    plain(0x2a, Op::Write, &blocks10(DPO_FUA)),
    plain(0x2e, Op::WriteAndVerify, &blocks10(0x12)),
    plain(0x2f, Op::Verify, &blocks10(0x16)),
    plain(0x34, Op::Prefetch, &blocks10(0x02)),
    plain(0x35, Op::SynchronizeCache, &blocks10(0x02)),
    plain(0x37, Op::ReadDefectData, &[0, 0x1f, 0, 0, 0, 0, X, X]),
    plain(0x41, Op::WriteSame, &blocks10(0)),
    plain(0x42, Op::Unmap, &[0, 0, 0, 0, 0, 0, X, X]),
    plain(0x55, Op::ModeSelect, &[0x10, 0, 0, 0, 0, 0, X, X]),
    plain(0x56, Op::Reserve, &[0; 8]),
    plain(0x57, Op::Release, &[0; 8]),
    plain(0x5a, Op::ModeSense, &[0x18, X, X, 0, 0, 0, X, X]),
    action(0x5e, 0, Op::PersistentReserveIn, RESERVE_IN),
    action(0x5e, 1, Op::PersistentReserveIn, RESERVE_IN),
    action(0x5e, 2, Op::PersistentReserveIn, RESERVE_IN),
    action(0x5e, 3, Op::PersistentReserveIn, RESERVE_IN),
    action(0x5f, 0, Op::PersistentReserveOut, RESERVE_OUT),
    action(0x5f, 1, Op::PersistentReserveOut, RESERVE_OUT_TYPED),
    action(0x5f, 2, Op::PersistentReserveOut, RESERVE_OUT_TYPED),
    action(0x5f, 3, Op::PersistentReserveOut, RESERVE_OUT),
    action(0x5f, 4, Op::PersistentReserveOut, RESERVE_OUT_TYPED),
    action(0x5f, 5, Op::PersistentReserveOut, RESERVE_OUT_TYPED),
    action(0x5f, 6, Op::PersistentReserveOut, RESERVE_OUT),
    plain(0x88, Op::Read, &blocks16(DPO_FUA)),
    plain(0x89, Op::CompareAndWrite, &[DPO_FUA, X, X, X, X, X, X, X, X, 0, 0, 0, X, 0]),
    plain(0x8a, Op::Write, &blocks16(DPO_FUA)),
    plain(0x8b, Op::OrWrite, &blocks16(DPO_FUA)),
    plain(0x8e, Op::WriteAndVerify, &blocks16(0x12)),
    plain(0x8f, Op::Verify, &blocks16(0x16)),
    plain(0x90, Op::Prefetch, &blocks16(0x02)),
    plain(0x91, Op::SynchronizeCache, &blocks16(0x02)),
    plain(0x93, Op::WriteSame, &blocks16(0x09)),
    action(0x9e, 0x10, Op::ReadCapacity, &[0, 0, 0, 0, 0, 0, 0, 0, 0, X, X, X, X, 0]),
    action(0x9e, 0x12, Op::GetLbaStatus, &blocks16(0)),
    plain(0xa0, Op::ReportLuns, &[0, X, 0, 0, 0, X, X, X, X, 0]),
    action(0xa3, 0x0a, Op::ReportPortGroups, &[0x20, 0, 0, 0, 0, X, X, X, X, 0]),
    action(0xa3, 0x0c, Op::ReportOpcodes, &[0, 0x87, X, X, X, X, X, X, X, 0]),
    plain(0xa8, Op::Read, &blocks12(DPO_FUA)),
    plain(0xaa, Op::Write, &blocks12(DPO_FUA)),
    plain(0xae, Op::WriteAndVerify, &blocks12(0x12)),
    plain(0xaf, Op::Verify, &blocks12(0x16)),
    plain(0xb7, Op::ReadDefectData, &[0x1f, 0, 0, 0, 0, X, X, X, X, 0]),
];

/// A command timeouts descriptor that gives no times.
const TIMEOUTS: [u8; 12] = [0, 10, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];

/// The rows of an operation code.
fn rows(code: u8) -> &'static [Opcode] {
    let from = OPCODES.partition_point(|row| row.code < code);
    let count = OPCODES[from..].iter().take_while(|row| row.code == code).count();
    &OPCODES[from..from + count]
}

impl Opcode {
    /// The row of a CDB.
    pub fn find(cdb: &[u8; 16]) -> Result<&'static Opcode, Sense> {
        let rows = rows(cdb[0]);
        let unknown = if rows.is_empty() { Sense::INVALID_OPCODE } else { Sense::invalid_field(1) };
        rows.iter().find(|row| row.service_action.is_none_or(|a| a == cdb[1] & 0x1f)).ok_or(unknown)
    }

    /// The bytes in its CDB.
    pub fn size(&self) -> usize {
        self.usage.len() + 2
    }

    /// Its CDB usage data.
    pub fn usage(&self) -> Vec<u8> {
        let mut usage = [&[self.code][..], self.usage, &[0]].concat();
        usage[1] |= self.service_action.unwrap_or(0);
        usage
    }
}

/// Answers REPORT SUPPORTED OPERATION CODES (SPC-4 6.35). `options` is byte 2 of its CDB.
pub(crate) fn report(options: u8, code: u8, service_action: u16) -> Result<Vec<u8>, Sense> {
    let timeouts: &[u8] = if options & 0x80 != 0 { &TIMEOUTS } else { &[] };
    let rows = rows(code);
    let has_actions = rows.iter().any(|row| row.service_action.is_some());
    match options & 0x07 {
        0 => return Ok(report_all(timeouts)),
        1 => require(!has_actions, 2)?,
        2 => require(has_actions || rows.is_empty(), 2)?,
        3 => {}
        _ => return Err(Sense::invalid_field(2)),
    }

    let ignores_action = options & 0x07 == 1;
    let matches = |row: &&Opcode| ignores_action || service_action == row.service_action.map_or(0, u16::from);
    let Some(row) = rows.iter().find(matches) else { return Ok(vec![0, 0x01, 0, 0]) };
    let header = [0, options & 0x80 | 0x03, 0, row.size() as u8];
    Ok([&header[..], &row.usage(), timeouts].concat())
}

fn report_all(timeouts: &[u8]) -> Vec<u8> {
    let mut data = vec![0; 4];
    for row in OPCODES {
        let flags = u8::from(!timeouts.is_empty()) << 1 | u8::from(row.service_action.is_some());
        data.extend([row.code, 0, 0, row.service_action.unwrap_or(0), 0, flags, 0, row.size() as u8]);
        data.extend(timeouts);
    }

    let length = data.len() as u64 - 4;
    set(&mut data[..4], length);
    data
}
