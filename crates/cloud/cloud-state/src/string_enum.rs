//! [`string_enum!`]: enums whose values have strings: the same in records, answers and requests.

/// Declares such an enum, `Value = "string"` for each.
macro_rules! string_enum {
    ($(#[$doc:meta])* $name:ident { $($(#[$value_doc:meta])* $value:ident = $word:literal,)* }) => {
        $(#[$doc])*
        #[derive(
            Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ::serde::Serialize, ::serde::Deserialize,
        )]
        pub enum $name { $($(#[$value_doc])* #[serde(rename = $word)] $value,)* }
        impl $name {
            /// Its string.
            #[allow(dead_code)] // (Not each of these enums is shown, or read from a request.)
            pub fn word(self) -> &'static str {
                match self { $($name::$value => $word,)* }
            }
            /// The value with this string.
            #[allow(dead_code)]
            pub fn parse(word: &str) -> Option<$name> {
                match word { $($word => Some($name::$value),)* _ => None }
            }
        }
    };
}

pub(crate) use string_enum;

#[cfg(test)]
mod tests {
    super::string_enum! {
        /// An enum with two values.
        Two {
            /// One.
            InUse = "in-use",
            /// The other.
            Error = "error",
        }
    }

    #[test]
    fn a_value_has_one_string_everywhere() {
        assert_eq!((Two::parse("in-use"), Two::parse("x")), (Some(Two::InUse), None));
        assert_eq!(serde_json::to_string(&Two::InUse).unwrap(), format!("\"{}\"", Two::InUse.word()));
        assert_eq!(serde_json::from_str::<Two>("\"error\"").unwrap(), Two::Error);
    }
}
