//! The declarations of wire types.
//!
//! A field is `name: Form as "wireName" where VERSIONS,`. Without `as` its name is the wire name. `VERSIONS`
//! is a pattern of minor versions, such as `19..`, `..47` or `32 | 42..`; without `where` it is in all.

/// Declares objects in requests, and queries. Each is [`Open` or `Closed`](crate::object::Extent). A field
/// that only some microversions have must be one that can be left out.
#[macro_export]
macro_rules! request {
    ($(
        $(#[$meta:meta])*
        pub struct $name:ident: $extent:ident {
            $($(#[$doc:meta])* $field:ident: $form:ty $(as $wire:literal)? $(where $versions:pat)?,)*
        }
    )*) => {$(
        $(#[$meta])*
        pub struct $name { $($(#[$doc])* pub $field: <$form as $crate::Wire>::Value,)* }

        impl $crate::Wire for $name {
            type Value = $name;
            fn schema(_minor: $crate::Minor) -> $crate::Json {
                let properties: &[Option<Vec<$crate::object::Property>>] = &[$(
                    $crate::is_offered!(_minor $(, $versions)?)
                        .then(|| <$form as $crate::Parse>::accepted($crate::wire_name!($field $($wire)?), _minor)),
                )*];
                $crate::object::schema(properties.iter().flatten().flatten().cloned(), $crate::object::Extent::$extent)
            }
        }

        impl $crate::object::Record for $name {
            const EXTENT: $crate::object::Extent = $crate::object::Extent::$extent;
            fn take_fields(_reader: &mut $crate::object::Reader<'_>) -> Result<$name, $crate::Invalid> {
                Ok($name {$(
                    $field: _reader.field::<$form>(
                        $crate::wire_name!($field $($wire)?),
                        $crate::is_offered!(_reader.minor() $(, $versions)?),
                    )?,
                )*})
            }
        }

        impl $crate::Parse for $name {
            fn parse(json: &$crate::Json, minor: $crate::Minor) -> Result<$name, $crate::Invalid> {
                $crate::object::Reader::new(json, minor)?.record()
            }
        }
    )*};
}

/// Declares objects in responses. A handler fills all fields; those of other microversions are not written.
/// `pub struct Name: Decode` lets clients [read](crate::Decode) it, too.
#[macro_export]
macro_rules! response {
    ($(
        $(#[$meta:meta])*
        pub struct $name:ident $(: $decode:ident)? {
            $($(#[$doc:meta])* $field:ident: $form:ty $(as $wire:literal)? $(where $versions:pat)?,)*
        }
    )*) => {$(
        $(#[$meta])*
        pub struct $name { $($(#[$doc])* pub $field: <$form as $crate::Wire>::Value,)* }

        impl $crate::Wire for $name {
            type Value = $name;
            fn schema(minor: $crate::Minor) -> $crate::Json {
                let properties = [$(
                    $crate::is_offered!(minor $(, $versions)?)
                        .then(|| <$form as $crate::Render>::properties($crate::wire_name!($field $($wire)?), minor)),
                )*];
                $crate::object::schema(properties.into_iter().flatten().flatten(), $crate::object::Extent::Closed)
            }
        }

        impl $crate::Render for $name {
            fn render(value: $name, minor: $crate::Minor) -> $crate::Json {
                let mut object = $crate::object::Object::new();
                $(if $crate::is_offered!(minor $(, $versions)?) {
                    let name = $crate::wire_name!($field $($wire)?);
                    <$form as $crate::Render>::insert(value.$field, name, minor, &mut object);
                })*
                object.into()
            }
        }

        $crate::decoder! { $name $(: $decode)? { $($field: $form $(as $wire)? $(where $versions)?,)* } }
    )*};
}

#[doc(hidden)]
#[macro_export]
macro_rules! decoder {
    ($name:ident { $($fields:tt)* }) => {};
    ($name:ident: Decode { $($field:ident: $form:ty $(as $wire:literal)? $(where $versions:pat)?,)* }) => {
        impl $crate::Decode for $name {
            fn decode(json: &$crate::Json, minor: $crate::Minor) -> Result<$name, $crate::Invalid> {
                Ok($name {$(
                    $field: $crate::decode_field!(
                        json, minor, $form, $crate::wire_name!($field $($wire)?) $(, $versions)?
                    ),
                )*})
            }
        }
    };
}

/// A field of another microversion gets its default.
#[doc(hidden)]
#[macro_export]
macro_rules! decode_field {
    ($json:expr, $minor:expr, $form:ty, $name:expr) => {
        <$form as $crate::Decode>::field($json, $name, $minor)?
    };
    ($json:expr, $minor:expr, $form:ty, $name:expr, $versions:pat) => {
        match $minor {
            $versions => <$form as $crate::Decode>::field($json, $name, $minor)?,
            _ => Default::default(),
        }
    };
}

/// Declares enums whose values are strings, in requests and responses. The first spelling is the one written.
#[macro_export]
macro_rules! choice {
    ($(
        $(#[$meta:meta])*
        pub enum $name:ident { $($(#[$attribute:meta])* $variant:ident = $word:literal $(| $other:literal)*,)* }
    )*) => {$(
        $(#[$meta])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum $name { $($(#[$attribute])* $variant,)* }

        impl $name {
            const SPELLINGS: &[&str] = &[$($word, $($other,)*)*];
            /// All, in the order of their declaration.
            pub const ALL: &[$name] = &[$($name::$variant,)*];

            /// Its string on the wire.
            pub fn as_str(self) -> &'static str {
                match self { $($name::$variant => $word,)* }
            }
        }

        impl $crate::Wire for $name {
            type Value = $name;
            fn schema(_: $crate::Minor) -> $crate::Json {
                $crate::object::enum_schema($name::SPELLINGS)
            }
        }

        impl $crate::Parse for $name {
            fn parse(json: &$crate::Json, _: $crate::Minor) -> Result<$name, $crate::Invalid> {
                match json.as_str() {
                    $(Some($word $(| $other)*) => Ok($name::$variant),)*
                    _ => Err($crate::Invalid::not_one_of(json, $name::SPELLINGS)),
                }
            }
        }

        impl $crate::Render for $name {
            fn render(value: $name, _: $crate::Minor) -> $crate::Json {
                value.as_str().into()
            }
        }

        impl $crate::Decode for $name {
            fn decode(json: &$crate::Json, minor: $crate::Minor) -> Result<$name, $crate::Invalid> {
                <$name as $crate::Parse>::parse(json, minor)
            }
        }
    )*};
}

/// True if a minor version matches the pattern, or there is no pattern.
#[macro_export]
macro_rules! is_offered {
    ($minor:expr) => {
        true
    };
    ($minor:expr, $versions:pat) => {
        matches!($minor, $versions)
    };
}

#[doc(hidden)]
#[macro_export]
macro_rules! wire_name {
    ($field:ident) => {
        stringify!($field)
    };
    ($field:ident $wire:literal) => {
        $wire
    };
}
