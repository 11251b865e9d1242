//! Mode pages (SPC-4 7.5, SBC-3 6.4). All nexuses share them. Two bits can change, and none can be saved.

use crate::fields::{number, set};
use crate::interface::BLOCK;
use crate::sense::{Sense, require};

const ERROR_RECOVERY: u8 = 0x01;
const CACHING: u8 = 0x08;
const CONTROL: u8 = 0x0a;
const EXCEPTIONS: u8 = 0x1c;
const PAGES: [u8; 4] = [ERROR_RECOVERY, CACHING, CONTROL, EXCEPTIONS];
const ALL_PAGES: u8 = 0x3f;

/// In bytes 2 and 4 of the control page.
const D_SENSE: u8 = 0x04;
const SWP: u8 = 0x08;

/// The modes that can change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Modes {
    /// Sense data has the descriptor format.
    pub descriptor_sense: bool,
    /// No nexus may write.
    pub write_protect: bool,
}

#[derive(Clone, Copy, Debug)]
enum Values {
    Current,
    Changeable,
    Default,
}

/// A decoded MODE SENSE.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ModeSense {
    long: bool,
    /// The length of the block descriptor.
    descriptor: usize,
    values: Values,
    page: u8,
}

impl ModeSense {
    /// Decodes MODE SENSE (6), or (10) if `long`.
    pub fn decode(cdb: &[u8; 16], long: bool) -> Result<ModeSense, Sense> {
        let values = match cdb[2] >> 6 {
            0 => Values::Current,
            1 => Values::Changeable,
            2 => Values::Default,
            _ => return Err(Sense::SAVING_NOT_SUPPORTED),
        };

        let page = cdb[2] & 0x3f;
        require(page == ALL_PAGES || PAGES.contains(&page), 2)?;
        require(cdb[3] == 0 || cdb[3] == 0xff, 3)?;

        let descriptor = match (cdb[1] & 0x08 != 0, long && cdb[1] & 0x10 != 0) {
            (true, _) => 0,
            (false, false) => 8,
            (false, true) => 16,
        };
        Ok(ModeSense { long, descriptor, values, page })
    }
}

/// The bits of a page that MODE SELECT may change, below the page's header.
fn changeable(code: u8) -> Vec<u8> {
    let mut page = Modes::default().page(code);
    page[2..].fill(0);
    if code == CONTROL {
        (page[2], page[4]) = (D_SENSE, SWP);
    }
    page
}

impl Modes {
    fn page(self, code: u8) -> Vec<u8> {
        let mut page = vec![0; if code == CACHING { 20 } else { 12 }];
        (page[0], page[1]) = (code, page.len() as u8 - 2);
        match code {
            CONTROL => {
                // A task set for each nexus, in any order; TASK ABORTED for what others abort; busy for ever.
                page[2] = 0x20 | if self.descriptor_sense { D_SENSE } else { 0 };
                page[3] = 0x10;
                page[4] = if self.write_protect { SWP } else { 0 };
                page[5] = 0x40;
                page[8..10].fill(0xff);
            }
            // DEXCPT: no failures are predicted.
            EXCEPTIONS => page[2] = 0x08,
            _ => {}
        }

        page
    }

    /// Answers MODE SENSE, for a nexus that may be read-only.
    pub fn sense(self, request: ModeSense, capacity: u64, read_only: bool) -> Vec<u8> {
        let header = if request.long { 8 } else { 4 };
        let mut data = vec![0; header + request.descriptor];
        if request.descriptor > 0 {
            let descriptor = &mut data[header..];
            set(&mut descriptor[..request.descriptor / 2], capacity);
            set(&mut descriptor[request.descriptor - 3..], u64::from(BLOCK));
        }

        for code in PAGES.into_iter().filter(|&code| request.page == ALL_PAGES || request.page == code) {
            data.extend(match request.values {
                Values::Current => self.page(code),
                Values::Changeable => changeable(code),
                Values::Default => Modes::default().page(code),
            });
        }

        // WP, and DPOFUA.
        let flags = u8::from(read_only || self.write_protect) << 7 | 0x10;
        let length = data.len() as u8;
        let descriptor = request.descriptor as u8;
        if request.long {
            data[..8].copy_from_slice(&[
                0,
                length - 2,
                0,
                flags,
                u8::from(descriptor == 16),
                0,
                0,
                descriptor,
            ]);
        } else {
            data[..4].copy_from_slice(&[length - 1, 0, flags, descriptor]);
        }

        data
    }

    /// The modes after MODE SELECT (6), or (10) if `long`, with this parameter list.
    pub fn select(mut self, list: &[u8], long: bool, capacity: u64) -> Result<Modes, Sense> {
        if list.is_empty() {
            return Ok(self);
        }

        let part = |at: usize, length: usize| list.get(at..at + length).ok_or(Sense::PARAMETER_LIST_LENGTH);
        let header = part(0, if long { 8 } else { 4 })?;
        let length_at = if long { 6 } else { 3 };
        let descriptor = part(header.len(), number(&header[length_at..]) as usize)?;
        if !descriptor.is_empty() {
            if descriptor.len() != if long && header[4] & 1 != 0 { 16 } else { 8 } {
                return Err(Sense::invalid_parameter(length_at));
            }

            // It may only say what holds; no blocks stands for as many as now.
            let (blocks, size) = descriptor.split_at(descriptor.len() / 2);
            let mut current = blocks.to_vec();
            set(&mut current, capacity);
            if (number(blocks) != 0 && blocks != current) || number(size) != u64::from(BLOCK) {
                return Err(Sense::invalid_parameter(header.len()));
            }
        }

        let mut at = header.len() + descriptor.len();
        while at < list.len() {
            let code = list[at] & 0x7f;
            let length = usize::from(part(at, 2)?[1]) + 2;
            if !PAGES.contains(&code) {
                return Err(Sense::invalid_parameter(at));
            }

            let current = self.page(code);
            let mask = changeable(code);
            if length != current.len() {
                return Err(Sense::invalid_parameter(at + 1));
            }

            let page = part(at, length)?;
            if let Some(i) = (2..length).find(|&i| (page[i] ^ current[i]) & !mask[i] != 0) {
                return Err(Sense::invalid_parameter(at + i));
            }

            if code == CONTROL {
                self = Modes { descriptor_sense: page[2] & D_SENSE != 0, write_protect: page[4] & SWP != 0 };
            }
            at += length;
        }

        Ok(self)
    }
}
