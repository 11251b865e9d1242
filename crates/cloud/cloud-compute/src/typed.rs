//! Handlers whose bodies are `cloud-api`'s types, and their routes ([`route!`]).

use crate::input;
use cloud_api::object::{self, Extent, Property};
use cloud_api::{Json, Minor, Parse, Render, Response, Wire};
use cloud_state::compute::Server;
use cloud_state::rights::{Rule, Target};
use cloud_state::service::{May, Signature};
use cloud_state::{Ctx, Halt, Reply, State};
use http_core::{Fault, Fields};
use serde_json::json;

/// The result of a typed handler.
type Outcome<const STATUS: u16, R> = Result<Response<STATUS, R>, Halt>;

/// A handler of `GET`.
pub struct Read<const STATUS: u16, R: Render>(pub fn(&Ctx<'_>, &State) -> Outcome<STATUS, R>);

/// A handler of `DELETE`.
pub struct Remove<const STATUS: u16, R: Render>(pub fn(&Ctx<'_>, &mut State) -> Outcome<STATUS, R>);

/// A handler of `POST` or `PUT`.
pub struct Change<B, const STATUS: u16, R: Render>(pub fn(&Ctx<'_>, &mut State, B) -> Outcome<STATUS, R>);

/// A handler of a server's action.
pub struct Act<B, const STATUS: u16, R: Render>(
    pub fn(&Ctx<'_>, &mut State, Server, B) -> Outcome<STATUS, R>,
);

/// The minor version that the client wants.
pub fn minor(ctx: &Ctx<'_>) -> Minor {
    ctx.version.map_or(0, |version| version.1)
}

fn signature<const STATUS: u16, R: Render>(request: Option<Json>, minor: Minor) -> Signature {
    Signature { request, status: STATUS, response: R::schema(minor) }
}

impl<const STATUS: u16, R: Render> Read<STATUS, R> {
    pub fn run(self, ctx: &Ctx<'_>, state: &State) -> Reply {
        Ok(self.0(ctx, state)?.into_answer(minor(ctx)))
    }
    pub fn signature(self, minor: Minor) -> Signature {
        signature::<STATUS, R>(None, minor)
    }
}

impl<const STATUS: u16, R: Render> Remove<STATUS, R> {
    pub fn run(self, ctx: &Ctx<'_>, state: &mut State) -> Reply {
        Ok(self.0(ctx, state)?.into_answer(minor(ctx)))
    }
    pub fn signature(self, minor: Minor) -> Signature {
        signature::<STATUS, R>(None, minor)
    }
}

impl<B: Parse<Value = B>, const STATUS: u16, R: Render> Change<B, STATUS, R> {
    pub fn run(self, ctx: &Ctx<'_>, state: &mut State) -> Reply {
        let body = B::parse(&Fields::whole(ctx.request)?.into(), minor(ctx)).map_err(input::refusal)?;
        Ok(self.0(ctx, state, body)?.into_answer(minor(ctx)))
    }
    pub fn signature(self, minor: Minor) -> Signature {
        signature::<STATUS, R>(Some(B::schema(minor)), minor)
    }
}

impl<B: Parse<Value = B>, const STATUS: u16, R: Render> Act<B, STATUS, R> {
    /// Clients send null, `""` or `{}` for no arguments.
    pub fn run(self, ctx: &Ctx<'_>, state: &mut State, server: Server, name: &str, arguments: Json) -> Reply {
        let arguments = if arguments.is_object() { arguments } else { json!({}) };
        let arguments = B::parse(&arguments, minor(ctx)).map_err(|e| input::refusal(e.within(name)))?;
        Ok(self.0(ctx, state, server, arguments)?.into_answer(minor(ctx)))
    }
    pub fn signature(self, name: &str, minor: Minor) -> Signature {
        let can_be_null = B::parse(&json!({}), minor).is_ok();
        let schema = if can_be_null { Option::<B>::schema(minor) } else { B::schema(minor) };
        let property = Property { name: name.to_owned(), schema, is_required: true };
        let body = object::schema([property], Extent::Closed);
        signature::<STATUS, R>(Some(body), minor)
    }
}

/// The callers that a rule allows, whatever the request is about.
pub const fn under(rule: Rule) -> May {
    May::Rule(rule.0, |_, _| Target::default())
}

/// Nova's answer to a path that this microversion does not have.
pub fn no_route() -> Halt {
    Fault::not_found("The resource could not be found.").into()
}

/// `route!(Post, "/path", rule::NAME, handler where 26..)`: a route with a typed handler. Without `where` all
/// microversions have it.
macro_rules! route {
    (Get, $($rest:tt)*) => { route!(@ Get, Read, Read, $($rest)*) };
    (Delete, $($rest:tt)*) => { route!(@ Delete, Change, Remove, $($rest)*) };
    ($method:ident, $($rest:tt)*) => { route!(@ $method, Change, Change, $($rest)*) };
    (@ $method:ident, $run:ident, $shape:ident, $path:literal, $rule:expr, $handler:path $(where $versions:pat)?) => {
        http_core::Route {
            method: http_core::Method::$method,
            path: $path,
            entry: cloud_state::service::Entry {
                may: $crate::typed::under($rule),
                run: cloud_state::service::Run::$run(|ctx, state| {
                    match cloud_api::is_offered!($crate::typed::minor(ctx) $(, $versions)?) {
                        true => $crate::typed::$shape($handler).run(ctx, state),
                        false => Err($crate::typed::no_route()),
                    }
                }),
                signatures: |minor| match cloud_api::is_offered!(minor $(, $versions)?) {
                    true => vec![$crate::typed::$shape($handler).signature(minor)],
                    false => Vec::new(),
                },
            },
        }
    };
}

pub(crate) use route;
