//! The checksum of data that this thread has just verified or computed. Whoever stores the same bytes, or
//! sends them on, need not go over them again.
//!
//! Each checksum here is a CRC32C as frames carry it: with the seed -1, and not inverted at the end.

use bytes::Bytes;
use std::cell::{Cell, RefCell};

/// Shorter data is not remembered beyond its message: it would keep a buffer that many messages share.
pub const SHARED_BYTES_MIN: usize = 64 << 10;

/// The address and length of some bytes, and their checksum.
type Known = (*const u8, usize, u32);

thread_local! {
    /// The big piece that was checked, read or sent last, with its checksum. It is held, so that nothing else
    /// can come to lie where it lies.
    static LAST: RefCell<(Bytes, u32)> = const { RefCell::new((Bytes::new(), 0)) };
    /// The data of the newest [`Loan`], while that lasts.
    static LENT: Cell<Option<Known>> = const { Cell::new(None) };
}

/// Keeps the checksum of a message's data known while the message is handled.
#[must_use]
pub struct Loan {
    /// Held, so that nothing else can come to lie where it lies.
    _data: Bytes,
    /// It must end on its own thread.
    _not_send: std::marker::PhantomData<*const u8>,
}

impl Drop for Loan {
    #[inline]
    fn drop(&mut self) {
        LENT.set(None);
    }
}

/// Notes the checksum of `data`, of any length, until the loan is dropped.
#[inline]
pub fn lend(data: &Bytes, crc: u32) -> Loan {
    LENT.set(Some((data.as_ptr(), data.len(), crc)));
    Loan { _data: data.clone(), _not_send: std::marker::PhantomData }
}

/// Notes the checksum of `data`, if that is long.
#[inline]
pub fn remember(data: &Bytes, crc: u32) {
    if data.len() >= SHARED_BYTES_MIN {
        LAST.with_borrow_mut(|last| *last = (data.clone(), crc));
    }
}

/// The checksum, when exactly these bytes in memory are lent, or were noted last.
#[inline]
pub fn recall(data: &[u8]) -> Option<u32> {
    let of_data = |(address, len, crc): Known| (address == data.as_ptr() && len == data.len()).then_some(crc);

    let lent = LENT.get().and_then(of_data);
    if lent.is_some() || data.len() < SHARED_BYTES_MIN {
        return lent;
    }
    LAST.with_borrow(|(last, crc)| of_data((last.as_ptr(), last.len(), *crc)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_very_same_bytes_are_known() {
        let data = Bytes::from(vec![1; SHARED_BYTES_MIN + 1]);
        remember(&data, 7);
        assert_eq!(recall(&data), Some(7));
        assert_eq!(recall(&data.clone()), Some(7));
        assert_eq!(recall(&data.slice(1..)), None);
        assert_eq!(recall(&Bytes::from(vec![1; SHARED_BYTES_MIN + 1])), None);

        remember(&Bytes::from_static(b"short"), 8);
        assert_eq!(recall(&data), Some(7));
        assert_eq!(recall(&Bytes::new()), None);
    }

    #[test]
    fn short_data_is_known_only_during_its_loan() {
        let data = Bytes::from(vec![1; 4096]);

        let loan = lend(&data, 7);
        assert_eq!(recall(&data), Some(7));
        assert_eq!(recall(&data[1..]), None);
        assert_eq!(recall(&data[..4095]), None);

        drop(loan);
        assert_eq!(recall(&data), None);
        assert!(data.is_unique());
    }
}
