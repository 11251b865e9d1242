//! [`Late`]: a field that its handler refuses when it comes to it.
//!
//! Most calls refuse a wrong body before they look at the state. Some check the state between their fields:
//! a snapshot of a missing volume gets 404, whatever its name is. Their structs hold each field's result.

use crate::object::{self, Extent, Object, Reader};
use crate::wire::{Invalid, Minor, Parse, Property, Wire};
use crate::{Flag, Text};
use http_core::{Fault, Fields};
use serde_json::Value as Json;
use std::marker::PhantomData;

/// A form that reads its field out of an object.
pub trait Check: Wire {
    /// A [`Fault`] if the form has wording of its own.
    type Refusal;

    const IS_REQUIRED: bool = false;

    fn check(fields: Fields<'_>, name: &str) -> Result<Self::Value, Self::Refusal>;
}

/// The value of a field of the form `C`, or its refusal.
pub struct Late<C>(PhantomData<C>);

impl<C: Check> Wire for Late<C> {
    type Value = Result<C::Value, C::Refusal>;

    fn schema(minor: Minor) -> Json {
        C::schema(minor)
    }
}

impl<C: Check> Parse for Late<C> {
    fn parse(json: &Json, _: Minor) -> Result<Self::Value, Invalid> {
        const NAME: &str = "value";
        Ok(C::check(Fields(&Object::from_iter([(NAME.to_owned(), json.clone())])), NAME))
    }

    fn take(reader: &mut Reader<'_>, name: &'static str) -> Result<Self::Value, Invalid> {
        Ok(C::check(Fields(reader.claim(name)), name))
    }

    fn accepted(name: &str, minor: Minor) -> Vec<Property> {
        vec![Property { name: name.to_owned(), schema: C::schema(minor), is_required: C::IS_REQUIRED }]
    }
}

impl<const MIN: usize, const MAX: usize> Check for Text<MIN, MAX> {
    type Refusal = Fault;

    const IS_REQUIRED: bool = true;

    fn check(fields: Fields<'_>, name: &str) -> Result<String, Fault> {
        fields.need_text(name, MIN..=MAX).map(str::to_owned)
    }
}

impl<const MIN: usize, const MAX: usize> Check for Option<Text<MIN, MAX>> {
    type Refusal = Fault;

    fn check(fields: Fields<'_>, name: &str) -> Result<Option<String>, Fault> {
        Ok(fields.text(name, MIN..=MAX)?.map(str::to_owned))
    }
}

impl Check for Option<Flag> {
    type Refusal = Invalid;

    fn check(fields: Fields<'_>, name: &str) -> Result<Option<bool>, Invalid> {
        object::field::<Self>(fields.0, name, 0)
    }
}

/// The fields under the one key of a body. The service takes them out, and words the refusal if it cannot.
pub trait Enveloped: Parse<Value = Self> + Sized {
    const KEY: &str;

    const MAY_BE_EMPTY: bool = true;

    /// The schema of the whole body.
    fn body_schema(minor: Minor) -> Json {
        object::schema(Self::accepted(Self::KEY, minor), Extent::Open)
    }
}
