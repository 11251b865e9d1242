//! [`Input`]: the parts of a request that a handler takes as arguments.

use cloud_api::object::{Reader, Record};
use cloud_api::{Invalid, Json, Minor, Parse, object};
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

/// The query's parameters, declared by `request!`.
pub struct Query<Q>(pub Q);

impl<Q: Record> Input for Query<Q> {
    fn read(ctx: &Ctx<'_>, refusal: Refusal) -> Result<Query<Q>, Fault> {
        let parameters = object::of_query(ctx.request.queries());
        let query = Reader::of_query(&parameters, ctx.minor()).record();
        query.map(Query).map_err(|invalid| refusal(Invalid { is_in_query: true, ..invalid }))
    }
    fn describe(minor: Minor, signature: &mut Signature) {
        signature.query = Some(Q::schema(minor));
    }
}

/// The body of an image's update: a list of operations. The handler checks the media type.
pub struct JsonPatch<T: Parse>(pub T::Value);

impl<T: Parse> Input for JsonPatch<T> {
    fn read(ctx: &Ctx<'_>, refusal: Refusal) -> Result<JsonPatch<T>, Fault> {
        let json: Json = serde_json::from_slice(&ctx.request.body)
            .map_err(|_| Fault::bad_request("Malformed JSON in request body."))?;
        T::parse(&json, ctx.minor()).map(JsonPatch).map_err(refusal)
    }
    fn describe(minor: Minor, signature: &mut Signature) {
        let media_type = "application/openstack-images-v2.1-json-patch";
        signature.request = Some(Content { media_type, schema: T::schema(minor) });
    }
}

/// A body of bytes, which the shell streams past the handler.
pub struct Upload;

impl Input for Upload {
    fn read(_: &Ctx<'_>, _: Refusal) -> Result<Upload, Fault> {
        Ok(Upload)
    }
    fn describe(_: Minor, signature: &mut Signature) {
        signature.request = Some(Content::bytes());
    }
}
