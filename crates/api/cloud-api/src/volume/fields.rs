//! The [`Late`](crate::Late) fields of Cinder's bodies.

use super::{Label, Properties};
use crate::object::Object;
use crate::{Check, Count, Flag, Json, Late, Minor, Rest, Wire};
use http_core::query::parse_bool;
use http_core::{Fault, Fields};
use std::collections::BTreeMap;

/// Longest name, description, and value of metadata.
const TEXT_MAX: usize = 255;

type Pairs = BTreeMap<String, String>;

/// `Form: its value, the form whose schema it has, the function that reads it;`
macro_rules! forms {
    ($($(#[$doc:meta])* $name:ident: $value:ty, $like:ty, $read:ident;)*) => {$(
        $(#[$doc])*
        pub struct $name;

        impl Wire for $name {
            type Value = Option<$value>;

            fn schema(minor: Minor) -> Json {
                Option::<$like>::schema(minor)
            }
        }

        impl Check for $name {
            type Refusal = Fault;

            fn check(fields: Fields<'_>, name: &str) -> Result<Option<$value>, Fault> {
                $read(fields, name)
            }
        }
    )*};
}

forms! {
    Size: u64, Count<1>, number;
    Boolean: bool, Flag, flag;
    DisplayText: String, Label, display_text;
    /// A name or description in an update. Null clears it: that is `Some(None)`.
    DisplayTextUpdate: Option<String>, Label, display_text_update;
    Metadata: Pairs, Properties, metadata;
    /// What a host tells about itself: its name, and perhaps its iSCSI initiator.
    Connector: Object, Object, object;
}

/// The fields that a body does not declare, as keys with their values.
pub type OtherPairs = Rest<Late<AllPairs>>;

/// An object of nothing but keys and values.
pub struct AllPairs;

impl Wire for AllPairs {
    type Value = Pairs;

    fn schema(minor: Minor) -> Json {
        Properties::schema(minor)
    }
}

impl Check for AllPairs {
    type Refusal = Fault;

    fn check(fields: Fields<'_>, name: &str) -> Result<Pairs, Fault> {
        Ok(metadata(fields, name)?.unwrap_or_default())
    }
}

pub fn invalid(what: impl std::fmt::Display) -> Fault {
    Fault::bad_request(format!("Invalid input received: {what}"))
}

/// A whole number, which some clients write as text.
fn number(f: Fields<'_>, name: &str) -> Result<Option<u64>, Fault> {
    let Some(value) = f.get(name) else { return Ok(None) };
    let number = match value {
        Json::String(s) if s.bytes().all(|b| b.is_ascii_digit()) => s.parse().ok(),
        other => other.as_u64(),
    };
    let message = || Fault::bad_request(format!("Invalid input for field/attribute {name}. Value: {value}."));
    number.filter(|n| (1..=i32::MAX as u64).contains(n)).ok_or_else(message).map(Some)
}

/// True and false, as Python's clients write them, too.
fn flag(f: Fields<'_>, name: &str) -> Result<Option<bool>, Fault> {
    let wrong = || Fault::bad_request(format!("Invalid input for field/attribute {name}: it is no boolean"));
    match f.get(name) {
        None => Ok(None),
        Some(Json::Bool(b)) => Ok(Some(*b)),
        Some(Json::String(s)) => parse_bool(s).map(Some).ok_or_else(wrong),
        Some(_) => Err(wrong()),
    }
}

/// A name or description; older clients put `display_` before it.
fn display_text(f: Fields<'_>, name: &str) -> Result<Option<String>, Fault> {
    let old = format!("display_{name}");
    let text = match f.text(name, 0..=TEXT_MAX)? {
        Some(text) => Some(text),
        None => f.text(&old, 0..=TEXT_MAX)?,
    };
    Ok(text.map(|t| t.trim().to_owned()))
}

fn display_text_update(f: Fields<'_>, name: &str) -> Result<Option<Option<String>>, Fault> {
    let is_named = f.0.contains_key(name) || f.0.contains_key(&format!("display_{name}"));
    if is_named { display_text(f, name).map(Some) } else { Ok(None) }
}

fn object(f: Fields<'_>, name: &str) -> Result<Option<Object>, Fault> {
    Ok(f.object(name)?.map(|fields| fields.0.clone()))
}

/// Metadata: text under names.
fn metadata(f: Fields<'_>, name: &str) -> Result<Option<Pairs>, Fault> {
    let Some(all) = f.object(name)? else { return Ok(None) };
    checked(all.0).map(Some)
}

/// The same for an object that is nothing else.
fn checked(all: &Object) -> Result<Pairs, Fault> {
    const COUNT_MAX: usize = 128;
    if all.len() > COUNT_MAX {
        return Err(invalid(format!("more than {COUNT_MAX} properties")));
    }

    let pair = |(key, value): (&String, &Json)| {
        let fits = |t: &str| t.chars().count() <= TEXT_MAX;
        let value = value.as_str().filter(|v| fits(v));
        match value {
            Some(value) if !key.is_empty() && fits(key) => Ok((key.clone(), value.to_owned())),
            _ => Err(invalid(format!("property {key:.50} must be text of at most {TEXT_MAX} characters"))),
        }
    };
    all.iter().map(pair).collect()
}
