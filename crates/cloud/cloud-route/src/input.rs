//! [`Input`]: the parts of a request that a handler takes as arguments.

use cloud_api::{Invalid, Minor, Parse};
use cloud_state::Ctx;
use cloud_state::service::{Content, Signature};
use http_core::{Fault, Fields};

/// A service's wording of invalid input.
pub type Refusal = fn(Invalid) -> Fault;

/// An argument of a handler.
pub trait Input: Sized {
    /// Takes it from the request.
    fn read(ctx: &Ctx<'_>, refusal: Refusal) -> Result<Self, Fault>;

    /// Adds it to a route's description.
    fn describe(minor: Minor, signature: &mut Signature);
}

/// The body, a JSON object. As an `Option` it may be empty.
impl<B: Parse<Value = B>> Input for B {
    fn read(ctx: &Ctx<'_>, refusal: Refusal) -> Result<B, Fault> {
        match B::absent(ctx.minor()) {
            Some(absent) if ctx.request.body.is_empty() => Ok(absent),
            _ => B::parse(&Fields::whole(ctx.request)?.into(), ctx.minor()).map_err(refusal),
        }
    }

    fn describe(minor: Minor, signature: &mut Signature) {
        signature.request = Some(Content::json(B::schema(minor)));
    }
}

/// An input whose refusal the handler gives when it chooses: Neutron first says that a resource is missing.
pub struct Deferred<I>(pub Result<I, Fault>);

impl<I: Input> Input for Deferred<I> {
    fn read(ctx: &Ctx<'_>, refusal: Refusal) -> Result<Deferred<I>, Fault> {
        Ok(Deferred(I::read(ctx, refusal)))
    }

    fn describe(minor: Minor, signature: &mut Signature) {
        I::describe(minor, signature);
    }
}

/// The query's parameters, declared by `request!`. Of a key's values the last one counts, as in WebOb.
pub struct Query<Q>(pub Q);

impl<Q: Parse<Value = Q>> Input for Query<Q> {
    fn read(ctx: &Ctx<'_>, refusal: Refusal) -> Result<Query<Q>, Fault> {
        let query = Q::parse(&ctx.request.queries().collect(), ctx.minor());
        query.map(Query).map_err(|invalid| refusal(Invalid { is_in_query: true, ..invalid }))
    }

    fn describe(minor: Minor, signature: &mut Signature) {
        signature.query = Some(Q::schema(minor));
    }
}
