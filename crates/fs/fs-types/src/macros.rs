//! Macros that declare a type together with its encoding: `record!`, `flags!` and `codes!`.

use bytes::Bytes;
use denc::{Decoder, DencError};

/// Declares structs whose encoding is their fields in order.
///
/// `Name = "stock's name", version / compat` puts them into a versioned struct. There, `= since N` marks a
/// field that older versions lack; they give its default.
macro_rules! record {
    () => {};
    (
        $(#[$meta:meta])*
        $name:ident = $what:literal, $version:literal / $compat:literal {
            $( $(#[$doc:meta])* $field:ident : $ty:ty $(= since $since:literal)? ),* $(,)?
        }
        $($rest:tt)*
    ) => {
        record!(@struct $(#[$meta])* $name { $( $(#[$doc])* $field: $ty, )* });
        impl denc::Encode for $name {
            fn encode(&self, e: &mut denc::Encoder) {
                e.versioned($version, $compat, |e| { $( e.put(&self.$field); )* });
            }
        }
        impl denc::Decode for $name {
            const MIN_SIZE: usize = 6;
            fn decode(d: &mut denc::Decoder<'_>) -> Result<Self, denc::DencError> {
                let (_version, mut d) = $crate::macros::open(d, $what, $compat, $version)?;
                Ok($name { $( $field: record!(@get d $(, _version >= $since)?), )* })
            }
        }
        record!($($rest)*);
    };
    (
        $(#[$meta:meta])*
        $name:ident { $( $(#[$doc:meta])* $field:ident : $ty:ty ),* $(,)? }
        $($rest:tt)*
    ) => {
        record!(@struct $(#[$meta])* $name { $( $(#[$doc])* $field: $ty, )* });
        impl denc::Encode for $name {
            fn encode(&self, e: &mut denc::Encoder) {
                $( e.put(&self.$field); )*
            }
        }
        impl denc::Decode for $name {
            const MIN_SIZE: usize = 0 $(+ <$ty as denc::Decode>::MIN_SIZE)*;
            fn decode(d: &mut denc::Decoder<'_>) -> Result<Self, denc::DencError> {
                Ok($name { $( $field: d.get()?, )* })
            }
        }
        record!($($rest)*);
    };
    (@struct $(#[$meta:meta])* $name:ident { $( $(#[$doc:meta])* $field:ident : $ty:ty, )* }) => {
        $(#[$meta])*
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        pub struct $name {
            $( $(#[$doc])* pub $field: $ty, )*
        }
    };
    (@get $d:ident) => { $d.get()? };
    (@get $d:ident, $present:expr) => { if $present { $d.get()? } else { Default::default() } };
}

/// Declares a newtype that is encoded as its number.
macro_rules! number {
    ($(#[$meta:meta])* $name:ident($int:ty)) => {
        $(#[$meta])*
        #[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
        pub struct $name(pub $int);
        impl denc::Encode for $name {
            #[inline]
            fn encode(&self, e: &mut denc::Encoder) {
                e.put(&self.0);
            }
        }
        impl denc::Decode for $name {
            const MIN_SIZE: usize = size_of::<$int>();
            #[inline]
            fn decode(d: &mut denc::Decoder<'_>) -> Result<Self, denc::DencError> {
                d.get().map($name)
            }
        }
    };
}

/// Declares a set of bits with the usual operators. Unknown bits are kept.
macro_rules! flags {
    ($(#[$meta:meta])* $name:ident($int:ty) { $( $(#[$doc:meta])* $flag:ident = $bits:expr ),* $(,)? }) => {
        $crate::macros::number!($(#[$meta])* $name($int));
        impl $name {
            /// No bit.
            pub const NONE: $name = $name(0);
            $( $(#[$doc])* pub const $flag: $name = $name($bits); )*

            /// True when every bit of `other` is set.
            pub const fn contains(self, other: $name) -> bool {
                self.0 & other.0 == other.0
            }
            /// True when any bit of `other` is set.
            pub const fn intersects(self, other: $name) -> bool {
                self.0 & other.0 != 0
            }
            /// True when no bit is set.
            pub const fn is_empty(self) -> bool {
                self.0 == 0
            }
            /// `self | other`, for constants.
            pub const fn union(self, other: $name) -> $name {
                $name(self.0 | other.0)
            }
            /// These bits if `condition` holds, else none.
            pub const fn when(self, condition: bool) -> $name {
                if condition { self } else { $name::NONE }
            }
        }
        flags!(@op $name, BitOr bitor, BitOrAssign bitor_assign, |a, b| a | b);
        flags!(@op $name, BitAnd bitand, BitAndAssign bitand_assign, |a, b| a & b);
        flags!(@op $name, Sub sub, SubAssign sub_assign, |a, b| a & !b);
        impl std::ops::Not for $name {
            type Output = $name;
            fn not(self) -> $name {
                $name(!self.0)
            }
        }
    };
    (@op $name:ident, $op:ident $f:ident, $assign:ident $g:ident, |$a:ident, $b:ident| $bits:expr) => {
        impl std::ops::$op for $name {
            type Output = $name;
            #[inline]
            fn $f(self, other: $name) -> $name {
                let $a = self.0;
                let $b = other.0;
                $name($bits)
            }
        }
        impl std::ops::$assign for $name {
            #[inline]
            fn $g(&mut self, other: $name) {
                *self = std::ops::$op::$f(*self, other);
            }
        }
    };
}

/// Declares an enum that is encoded as a number. An unknown number decodes, so that it can be refused.
macro_rules! codes {
    ($(#[$meta:meta])* $name:ident($int:ty) { $( $(#[$doc:meta])* $variant:ident = $code:literal ),* $(,)? }) => {
        $(#[$meta])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum $name {
            $( $(#[$doc])* $variant, )*
            /// A number without a meaning here.
            Unknown($int),
        }
        impl $name {
            pub const fn code(self) -> $int {
                match self {
                    $( $name::$variant => $code, )*
                    $name::Unknown(code) => code,
                }
            }
            /// The variant with this number.
            pub const fn from_code(code: $int) -> $name {
                match code {
                    $( $code => $name::$variant, )*
                    _ => $name::Unknown(code),
                }
            }
        }
        impl Default for $name {
            fn default() -> $name {
                $name::from_code(0)
            }
        }
        impl denc::Encode for $name {
            fn encode(&self, e: &mut denc::Encoder) {
                e.put(&self.code());
            }
        }
        impl denc::Decode for $name {
            const MIN_SIZE: usize = size_of::<$int>();
            fn decode(d: &mut denc::Decoder<'_>) -> Result<Self, denc::DencError> {
                d.get().map($name::from_code)
            }
        }
    };
}

/// Makes a struct's encoding the front of a message. A function may tell how many bytes that will take.
macro_rules! payload {
    ($name:ident = $kind:ident, $text:literal) => {
        payload!($name = $kind, $text, |_| 64);
    };
    ($name:ident = $kind:ident, $text:literal, $bytes:expr) => {
        impl messages::Payload for $name {
            const KIND: u16 = messages::kinds::$kind;
            const NAME: &'static str = $text;
            const VERSION: u16 = 1;
            const COMPAT: u16 = 1;
            fn encode_parts(&self, features: denc::Features) -> (bytes::Bytes, bytes::Bytes, bytes::Bytes) {
                let expected_bytes: fn(&$name) -> usize = $bytes;
                let mut e = denc::Encoder::with_capacity(features, expected_bytes(self));
                e.put(self);
                (e.finish(), bytes::Bytes::new(), bytes::Bytes::new())
            }
            fn decode_parts(msg: &messages::Message) -> Result<Self, denc::DencError> {
                denc::from_bytes(&msg.front)
            }
        }
    };
}

pub(crate) use {codes, flags, number, payload, record};

/// Opens a versioned struct, of which we read the versions from `oldest` on and know those up to `known`.
#[inline]
pub(crate) fn open<'a>(
    d: &mut Decoder<'a>,
    what: &'static str,
    oldest: u8,
    known: u8,
) -> Result<(u8, Decoder<'a>), DencError> {
    match d.open(what, known)? {
        (version, _) if version < oldest => Err(DencError::TooOld { what, version, oldest }),
        opened => Ok(opened),
    }
}

/// Reads a string without sharing the buffer.
#[inline]
pub(crate) fn slice<'a>(d: &mut Decoder<'a>) -> Result<&'a [u8], DencError> {
    let len = d.u32()?;
    d.raw(len as usize)
}

/// Reads a string into an allocation of its own: a cached value must not keep a whole reply alive.
#[inline]
pub(crate) fn copied(d: &mut Decoder<'_>) -> Result<Bytes, DencError> {
    slice(d).map(Bytes::copy_from_slice)
}

/// Reads `count` values that have no count before them.
pub(crate) fn repeat<T: denc::Decode>(d: &mut Decoder<'_>, count: u32) -> Result<Vec<T>, DencError> {
    // Collecting results reserves nothing, so a false count costs no memory.
    (0..count).map(|_| d.get()).collect()
}
