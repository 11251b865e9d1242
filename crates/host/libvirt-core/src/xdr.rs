//! XDR (RFC 4506), as libvirt's protocol uses it: big-endian, everything in steps of four bytes.
//!
//! Lengths and counts are compared with the bytes that are there before memory is taken.

use std::fmt;
use uuid::Uuid;
use zeroize::Zeroizing;

/// Longest text or data that libvirt itself sends or takes.
const LENGTH_MAX: u32 = 4 << 20;

/// Bytes that are not what they should be.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadBytes {
    /// Something ends early.
    #[error("the message ends early")]
    Short,
    /// More than libvirt ever sends.
    #[error("a length of {0} is over the limit")]
    Long(u32),
    /// A number that stands for nothing.
    #[error("{0} stands for no {1}")]
    Unknown(i32, &'static str),
    /// Bytes after the end.
    #[error("{0} bytes follow the end of a message")]
    Rest(usize),
}

/// A value that travels.
pub trait Xdr: Sized {
    fn put(&self, out: &mut Writer);

    fn take(from: &mut Reader<'_>) -> Result<Self, BadBytes>;
}

/// Reads a value that fills all bytes.
pub fn decode<T: Xdr>(bytes: &[u8]) -> Result<T, BadBytes> {
    let mut from = Reader(bytes);
    let value = T::take(&mut from)?;
    if from.0.is_empty() { Ok(value) } else { Err(BadBytes::Rest(from.0.len())) }
}

/// The bytes of a value.
pub fn encode<T: Xdr>(value: &T) -> Zeroizing<Vec<u8>> {
    let mut out = Writer::default();
    value.put(&mut out);
    out.0
}

/// Bytes to read from.
#[derive(Debug)]
pub struct Reader<'a>(pub &'a [u8]);

impl<'a> Reader<'a> {
    fn bytes(&mut self, length: usize) -> Result<&'a [u8], BadBytes> {
        let (taken, rest) = self.0.split_at_checked(length).ok_or(BadBytes::Short)?;
        self.0 = rest;
        Ok(taken)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], BadBytes> {
        self.bytes(N)?.try_into().map_err(|_| BadBytes::Short)
    }

    /// Bytes behind their length, without the filling to a multiple of four.
    fn counted(&mut self) -> Result<&'a [u8], BadBytes> {
        let length = u32::take(self)?;
        if length > LENGTH_MAX {
            return Err(BadBytes::Long(length));
        }

        let data = self.bytes(length as usize)?;
        self.bytes(filling(data.len()))?;
        Ok(data)
    }
}

/// Bytes to write to. They may hold a key, so they are wiped when they go.
#[derive(Debug)]
pub struct Writer(pub(crate) Zeroizing<Vec<u8>>);

impl Default for Writer {
    fn default() -> Writer {
        // (With room from the start, no copy of a key stays behind when the buffer grows.)
        Writer(Zeroizing::new(Vec::with_capacity(1024)))
    }
}

impl Writer {
    fn counted(&mut self, data: &[u8]) {
        // (Nothing of ours is near the limit; libvirt refuses what is over it.)
        u32::try_from(data.len()).unwrap_or(u32::MAX).put(self);
        self.0.extend_from_slice(data);
        self.0.extend_from_slice(&[0; 3][..filling(data.len())]);
    }
}

fn filling(length: usize) -> usize {
    length.wrapping_neg() % 4
}

macro_rules! numbers {
    ($($type:ty)*) => {$(
        impl Xdr for $type {
            fn put(&self, out: &mut Writer) {
                out.0.extend_from_slice(&self.to_be_bytes());
            }
            fn take(from: &mut Reader<'_>) -> Result<Self, BadBytes> {
                Ok(<$type>::from_be_bytes(from.array()?))
            }
        }
    )*};
}

numbers!(i32 u32 i64 u64 f64);

impl Xdr for () {
    fn put(&self, _: &mut Writer) {}

    fn take(_: &mut Reader<'_>) -> Result<Self, BadBytes> {
        Ok(())
    }
}

impl Xdr for String {
    fn put(&self, out: &mut Writer) {
        out.counted(self.as_bytes());
    }

    /// (One machine with a name in another encoding must not end the connection.)
    fn take(from: &mut Reader<'_>) -> Result<Self, BadBytes> {
        from.counted().map(|b| String::from_utf8_lossy(b).into_owned())
    }
}

impl Xdr for Uuid {
    fn put(&self, out: &mut Writer) {
        out.0.extend_from_slice(self.as_bytes());
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, BadBytes> {
        from.array().map(Uuid::from_bytes)
    }
}

impl<T: Xdr> Xdr for Option<T> {
    fn put(&self, out: &mut Writer) {
        u32::from(self.is_some()).put(out);
        if let Some(value) = self {
            value.put(out);
        }
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, BadBytes> {
        match i32::take(from)? {
            0 => Ok(None),
            1 => T::take(from).map(Some),
            other => Err(BadBytes::Unknown(other, "presence")),
        }
    }
}

impl<T: Xdr> Xdr for Vec<T> {
    fn put(&self, out: &mut Writer) {
        u32::try_from(self.len()).unwrap_or(u32::MAX).put(out);
        self.iter().for_each(|v| v.put(out));
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, BadBytes> {
        let count = u32::take(from)? as usize;
        // (Nothing takes less than four bytes.)
        if count > from.0.len() / 4 {
            return Err(BadBytes::Short);
        }
        (0..count).map(|_| T::take(from)).collect()
    }
}

impl<A: Xdr, B: Xdr> Xdr for (A, B) {
    fn put(&self, out: &mut Writer) {
        self.0.put(out);
        self.1.put(out);
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, BadBytes> {
        Ok((A::take(from)?, B::take(from)?))
    }
}

/// Bytes that no log and no error may show: a key, a password. They are wiped when they go.
#[derive(Clone, PartialEq, Eq)]
pub struct Hidden(Zeroizing<Vec<u8>>);

impl Hidden {
    /// Takes the bytes over.
    pub fn new(bytes: Vec<u8>) -> Hidden {
        Hidden(Zeroizing::new(bytes))
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Debug for Hidden {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(hidden)")
    }
}

impl Xdr for Hidden {
    fn put(&self, out: &mut Writer) {
        out.counted(&self.0);
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, BadBytes> {
        from.counted().map(|b| Hidden::new(b.to_vec()))
    }
}

/// A struct whose fields travel one after the other.
macro_rules! record {
    ($(#[$meta:meta])* $name:ident { $($(#[$field_meta:meta])* $field:ident: $type:ty),* $(,)? }) => {
        $(#[$meta])*
        #[derive(Clone, Debug, PartialEq)]
        pub struct $name { $($(#[$field_meta])* pub $field: $type),* }

        #[allow(unused_variables)] // Some have no fields.
        impl $crate::xdr::Xdr for $name {
            fn put(&self, out: &mut $crate::xdr::Writer) {
                $($crate::xdr::Xdr::put(&self.$field, out);)*
            }
            fn take(from: &mut $crate::xdr::Reader<'_>) -> Result<Self, $crate::xdr::BadBytes> {
                Ok($name { $($field: $crate::xdr::Xdr::take(from)?),* })
            }
        }
    };
}

pub(crate) use record;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_written_is_read_and_nothing_else() {
        let value = ((7u32, "loligo".to_owned()), (Some(Uuid::from_u128(5)), vec![(-1i64, ()), (2, ())]));
        let bytes = encode(&value);
        assert_eq!(bytes.len() % 4, 0);
        assert_eq!(decode(&bytes), Ok(value));

        type Same = ((u32, String), (Option<Uuid>, Vec<(i64, ())>));
        for end in 0..bytes.len() {
            assert!(decode::<Same>(&bytes[..end]).is_err(), "cut off at {end}");
        }
        assert_eq!(decode::<u32>(&[0, 0, 0, 7, 0]), Err(BadBytes::Rest(1)));
    }

    #[test]
    fn a_count_without_its_bytes_takes_no_memory() {
        assert_eq!(decode::<Vec<String>>(&[0xff; 8]), Err(BadBytes::Short));
        assert_eq!(decode::<String>(&[0xff; 8]), Err(BadBytes::Long(u32::MAX)));
        assert_eq!(decode::<Option<u32>>(&[0, 0, 0, 2, 0, 0, 0, 0]), Err(BadBytes::Unknown(2, "presence")));
    }

    #[test]
    fn a_hidden_value_is_not_shown() {
        let secret = Hidden::new(b"AQB".to_vec());
        assert_eq!(format!("{secret:?}"), "(hidden)");
    }
}
