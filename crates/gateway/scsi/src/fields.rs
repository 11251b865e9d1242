//! The fields of SCSI's structures: big-endian numbers of any width, and padded names.

/// The number in up to eight bytes.
pub(crate) fn number(field: &[u8]) -> u64 {
    field.iter().fold(0, |n, &byte| n << 8 | u64::from(byte))
}

/// Fills up to eight bytes with a number, or with ones if it does not fit.
pub(crate) fn set(field: &mut [u8], value: u64) {
    let largest = u64::MAX >> (64 - 8 * field.len());
    field.copy_from_slice(&value.min(largest).to_be_bytes()[8 - field.len()..]);
}

/// A name with a closing zero, padded to a multiple of four bytes. It is cut so that one byte can count it.
pub(crate) fn padded(name: &str) -> Vec<u8> {
    let mut bytes = name.as_bytes()[..name.len().min(251)].to_vec();
    bytes.resize((bytes.len() + 1).next_multiple_of(4), 0);
    bytes
}
