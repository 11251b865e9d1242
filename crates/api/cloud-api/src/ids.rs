//! [`IdOf`]: the id of a resource, with the resource's type.

use crate::Decode;
use crate::wire::{Invalid, Minor, Render, Wire};
use serde_json::Value as Json;
use std::fmt;
use std::marker::PhantomData;
use std::ops::Deref;

/// The id of an `R`. A call that needs a volume's id does not take a server's.
pub struct IdOf<R>(String, PhantomData<fn() -> R>);

impl<R> IdOf<R> {
    /// The id as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl<R> From<String> for IdOf<R> {
    fn from(id: String) -> Self {
        IdOf(id, PhantomData)
    }
}

impl<R> From<&str> for IdOf<R> {
    fn from(id: &str) -> Self {
        id.to_owned().into()
    }
}

impl<R> From<&String> for IdOf<R> {
    fn from(id: &String) -> Self {
        id.clone().into()
    }
}

impl<R> From<&IdOf<R>> for String {
    fn from(id: &IdOf<R>) -> String {
        id.0.clone()
    }
}

impl<R> Deref for IdOf<R> {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

// Derived forms of these would ask the same of `R`.
impl<R> Clone for IdOf<R> {
    fn clone(&self) -> Self {
        self.as_str().into()
    }
}

impl<R> Default for IdOf<R> {
    fn default() -> Self {
        String::new().into()
    }
}

impl<R> PartialEq for IdOf<R> {
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}

impl<R> fmt::Display for IdOf<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

impl<R> Wire for IdOf<R> {
    type Value = Self;

    fn schema(minor: Minor) -> Json {
        String::schema(minor)
    }
}

impl<R> Render for IdOf<R> {
    fn render(id: Self, _: Minor) -> Json {
        id.0.into()
    }
}

impl<R> Decode for IdOf<R> {
    fn decode(json: &Json, minor: Minor) -> Result<Self, Invalid> {
        String::decode(json, minor).map(IdOf::from)
    }
}
