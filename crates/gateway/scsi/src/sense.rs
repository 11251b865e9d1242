//! Why a command fails, and sense data in the fixed and the descriptor format (SPC-4 4.5).

use crate::fields::set;

/// A sense key with its additional sense code and qualifier.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sense {
    key: u8,
    code: u16,
    detail: Detail,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Detail {
    None,
    /// The byte of the CDB that is wrong.
    Cdb(u16),
    /// The byte of the parameter list that is wrong.
    Parameter(u16),
    /// The INFORMATION field.
    Information(u32),
}

const MEDIUM_ERROR: u8 = 0x03;
const HARDWARE_ERROR: u8 = 0x04;
const ILLEGAL_REQUEST: u8 = 0x05;
const UNIT_ATTENTION: u8 = 0x06;
const DATA_PROTECT: u8 = 0x07;
const ABORTED_COMMAND: u8 = 0x0b;
const MISCOMPARE: u8 = 0x0e;

impl Sense {
    pub const NONE: Sense = Sense::new(0, 0);
    pub const WRITE_ERROR: Sense = Sense::new(MEDIUM_ERROR, 0x0c00);
    pub const READ_ERROR: Sense = Sense::new(MEDIUM_ERROR, 0x1100);
    pub const INTERNAL_FAILURE: Sense = Sense::new(HARDWARE_ERROR, 0x4400);
    pub const INVALID_INFORMATION_UNIT: Sense = Sense::new(ILLEGAL_REQUEST, 0x0e03);
    pub const PARAMETER_LIST_LENGTH: Sense = Sense::new(ILLEGAL_REQUEST, 0x1a00);
    pub const INVALID_OPCODE: Sense = Sense::new(ILLEGAL_REQUEST, 0x2000);
    pub const OUT_OF_RANGE: Sense = Sense::new(ILLEGAL_REQUEST, 0x2100);
    pub const NO_SUCH_UNIT: Sense = Sense::new(ILLEGAL_REQUEST, 0x2500);
    pub const INVALID_RELEASE: Sense = Sense::new(ILLEGAL_REQUEST, 0x2604);
    pub const SAVING_NOT_SUPPORTED: Sense = Sense::new(ILLEGAL_REQUEST, 0x3900);
    pub const INVALID_MESSAGE: Sense = Sense::new(ILLEGAL_REQUEST, 0x4900);
    pub const TOO_MANY_REGISTRATIONS: Sense = Sense::new(ILLEGAL_REQUEST, 0x5504);
    pub const POWER_ON: Sense = Sense::new(UNIT_ATTENTION, 0x2900);
    pub const RESET: Sense = Sense::new(UNIT_ATTENTION, 0x2903);
    pub const MODES_CHANGED: Sense = Sense::new(UNIT_ATTENTION, 0x2a01);
    pub const RESERVATIONS_PREEMPTED: Sense = Sense::new(UNIT_ATTENTION, 0x2a03);
    pub const RESERVATIONS_RELEASED: Sense = Sense::new(UNIT_ATTENTION, 0x2a04);
    pub const REGISTRATIONS_PREEMPTED: Sense = Sense::new(UNIT_ATTENTION, 0x2a05);
    pub const CAPACITY_CHANGED: Sense = Sense::new(UNIT_ATTENTION, 0x2a09);
    pub const WRITE_PROTECTED: Sense = Sense::new(DATA_PROTECT, 0x2700);
    pub const SOFTWARE_WRITE_PROTECTED: Sense = Sense::new(DATA_PROTECT, 0x2702);
    pub const NO_SPACE: Sense = Sense::new(DATA_PROTECT, 0x2707);
    pub const CRC_ERROR: Sense = Sense::new(ABORTED_COMMAND, 0x4705);
    pub const OVERLAPPED_COMMANDS: Sense = Sense::new(ABORTED_COMMAND, 0x4e00);

    const fn new(key: u8, code: u16) -> Sense {
        Sense { key, code, detail: Detail::None }
    }

    /// INVALID FIELD IN CDB, at this byte.
    pub fn invalid_field(byte: u16) -> Sense {
        Sense { key: ILLEGAL_REQUEST, code: 0x2400, detail: Detail::Cdb(byte) }
    }

    /// INVALID FIELD IN PARAMETER LIST, at this byte.
    pub fn invalid_parameter(byte: usize) -> Sense {
        let byte = u16::try_from(byte).unwrap_or(u16::MAX);
        Sense { key: ILLEGAL_REQUEST, code: 0x2600, detail: Detail::Parameter(byte) }
    }

    /// MISCOMPARE DURING VERIFY OPERATION, at this byte of the initiator's data.
    pub fn miscompare(byte: u32) -> Sense {
        Sense { key: MISCOMPARE, code: 0x1d00, detail: Detail::Information(byte) }
    }

    /// As sense data, in the descriptor format or else the fixed one.
    pub fn encode(self, descriptors: bool) -> Vec<u8> {
        let [code, qualifier] = self.code.to_be_bytes();
        let pointer = |flags: u8, byte: u16| [flags, (byte >> 8) as u8, byte as u8];
        let (pointer, information) = match self.detail {
            Detail::None => (None, None),
            Detail::Cdb(byte) => (Some(pointer(0xc0, byte)), None),
            Detail::Parameter(byte) => (Some(pointer(0x80, byte)), None),
            Detail::Information(value) => (None, Some(u64::from(value))),
        };

        if descriptors {
            let mut data = vec![0x72, self.key, code, qualifier, 0, 0, 0, 0];
            if let Some(value) = information {
                data.extend([0x00, 0x0a, 0x80, 0]);
                data.extend(value.to_be_bytes());
            }

            if let Some([flags, high, low]) = pointer {
                data.extend([0x02, 0x06, 0, 0, flags, high, low, 0]);
            }
            data[7] = data.len() as u8 - 8;
            return data;
        }

        let mut data = vec![0x70, 0, self.key, 0, 0, 0, 0, 10, 0, 0, 0, 0, code, qualifier, 0, 0, 0, 0];
        if let Some(value) = information {
            data[0] |= 0x80;
            set(&mut data[3..7], value);
        }
        data[15..].copy_from_slice(&pointer.unwrap_or_default());
        data
    }
}

/// How a command fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// CHECK CONDITION.
    Check(Sense),
    /// RESERVATION CONFLICT.
    Conflict,
}

impl From<Sense> for Failure {
    fn from(sense: Sense) -> Failure {
        Failure::Check(sense)
    }
}

/// Refuses a command for this byte of its CDB, unless the condition holds.
pub(crate) fn require(condition: bool, byte: u16) -> Result<(), Sense> {
    if condition { Ok(()) } else { Err(Sense::invalid_field(byte)) }
}
