//! `string_enum!`: enums whose values have strings: the same in records, answers and requests.

/// Declares such enums, `Value = "string"` for each value. The caller's crate needs `serde`.
#[macro_export]
macro_rules! string_enum {
    ($($(#[$doc:meta])* $name:ident { $($(#[$value_doc:meta])* $value:ident = $word:literal,)* })*) => {$(
        $(#[$doc])*
        #[derive(
            Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ::serde::Serialize, ::serde::Deserialize,
        )]
        pub enum $name { $($(#[$value_doc])* #[serde(rename = $word)] $value,)* }

        #[allow(dead_code)] // (Not each of these enums is listed, shown, or read from a request.)
        impl $name {
            /// Each value, with its string.
            pub const ALL: &'static [($name, &'static str)] = &[$(($name::$value, $word),)*];

            /// Its string.
            pub fn word(self) -> &'static str {
                match self { $($name::$value => $word,)* }
            }

            /// The value with this string.
            pub fn parse(word: &str) -> Option<$name> {
                match word { $($word => Some($name::$value),)* _ => None }
            }
        }
    )*};
}
