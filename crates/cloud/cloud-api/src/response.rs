//! [`Response`]: the result of a handler, with its status and the form of its body in its type.

use crate::wire::{Minor, Render};
use http_core::Answer;

/// A response with a body of the form `T`. A body that is null, as `()` is, is not sent.
pub struct Response<const STATUS: u16, T: Render> {
    body: T::Value,
    location: Option<String>,
}

/// 200.
pub type Success<T> = Response<200, T>;
/// 202.
pub type Accepted<T = ()> = Response<202, T>;
/// 204.
pub type NoContent = Response<204, ()>;

impl<const STATUS: u16> Response<STATUS, ()> {
    /// Without a body.
    pub const EMPTY: Self = Response { body: (), location: None };
}

impl<const STATUS: u16, T: Render> Response<STATUS, T> {
    /// With this body.
    pub fn new(body: T::Value) -> Self {
        Response { body, location: None }
    }
    /// With the header `Location`.
    pub fn at(self, url: String) -> Self {
        Response { location: Some(url), ..self }
    }
    /// As a client of this microversion gets it.
    pub fn into_answer(self, minor: Minor) -> Answer {
        let body = T::render(self.body, minor);
        let answer = if body.is_null() { Answer::empty(STATUS) } else { Answer::json(STATUS, &body) };
        self.location.into_iter().fold(answer, |answer, url| answer.with("location", url))
    }
}
