//! [`Response`]: the result of a handler, with its status and the form of its body in its type.

use crate::wire::{Minor, Render};
use http_core::Answer;

/// A response with a body of the form `T`. A body that is null, as `()` is, is not sent.
pub struct Response<const STATUS: u16, T: Render> {
    body: T::Value,
    headers: Vec<(&'static str, String)>,
}

/// 200.
pub type Success<T> = Response<200, T>;
/// 201.
pub type Created<T> = Response<201, T>;
/// 202.
pub type Accepted<T = ()> = Response<202, T>;
/// 204.
pub type NoContent = Response<204, ()>;

impl<const STATUS: u16> Response<STATUS, ()> {
    /// Without a body.
    pub const EMPTY: Self = Response { body: (), headers: Vec::new() };
}

impl<const STATUS: u16, T: Render> Response<STATUS, T> {
    /// With this body.
    pub fn new(body: T::Value) -> Self {
        Response { body, headers: Vec::new() }
    }

    /// With the header `Location`.
    pub fn at(self, url: String) -> Self {
        self.with("location", url)
    }

    /// With one more header, whose name is in lower case.
    pub fn with(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.headers.push((name, value.into()));
        self
    }

    /// As a client of this microversion gets it.
    pub fn into_answer(self, minor: Minor) -> Answer {
        let body = T::render(self.body, minor);
        let answer = if body.is_null() { Answer::empty(STATUS) } else { Answer::json(STATUS, &body) };
        self.headers.into_iter().fold(answer, |answer, (name, value)| answer.with(name, value))
    }
}
