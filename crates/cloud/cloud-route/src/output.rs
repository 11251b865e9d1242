//! [`Output`]: what a handler returns.

use cloud_api::{Minor, Render, Response};
use cloud_state::service::{Content, Signature};
use http_core::Answer;

/// The result of a handler that succeeds.
pub trait Output {
    /// As a client of this microversion gets it.
    fn into_answer(self, minor: Minor) -> Answer;

    /// Adds it to a route's description.
    fn describe(minor: Minor, signature: &mut Signature);
}

impl<const STATUS: u16, R: Render> Output for Response<STATUS, R> {
    fn into_answer(self, minor: Minor) -> Answer {
        Response::into_answer(self, minor)
    }

    fn describe(minor: Minor, signature: &mut Signature) {
        let schema = Some(R::schema(minor)).filter(|schema| schema["type"] != "null");
        signature.responses.push((STATUS, schema.map(Content::json)));
    }
}

/// One of two responses, which differ in their status or their form.
pub enum Either<A, B> {
    Left(A),
    Right(B),
}

impl<A: Output, B: Output> Output for Either<A, B> {
    fn into_answer(self, minor: Minor) -> Answer {
        match self {
            Either::Left(a) => a.into_answer(minor),
            Either::Right(b) => b.into_answer(minor),
        }
    }

    fn describe(minor: Minor, signature: &mut Signature) {
        A::describe(minor, signature);
        B::describe(minor, signature);
    }
}

/// A response without a type: it is described as free-form.
impl Output for Answer {
    fn into_answer(self, _: Minor) -> Answer {
        self
    }

    fn describe(_: Minor, _: &mut Signature) {}
}
