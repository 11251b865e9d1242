//! Reading a header of either version.

use crate::error::LuksError;
use crate::header::Header;
use crate::{v1, v2};

impl Header {
    /// Reads the beginning of a disk. [`LuksError::Short`] says how much of it is needed.
    pub fn decode(disk: &[u8]) -> Result<Header, LuksError> {
        let header = match v1::version(disk)? {
            1 => v1::decode(disk),
            _ => v2::decode(disk),
        }?;
        if !header.data_offset.is_multiple_of(header.sector_size as u64) {
            return Err(LuksError::Damaged("the data begins inside of a sector"));
        }

        for slot in &header.slots {
            if slot.offset > header.data_offset || slot.area(header.key_size).end > header.data_offset {
                return Err(LuksError::Damaged("a key lies in the data"));
            }
        }

        Ok(header)
    }
}
