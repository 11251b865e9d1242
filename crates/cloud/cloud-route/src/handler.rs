//! Typed handlers, and their routes ([`route!`](crate::route)).

use crate::{Input, Output, Refusal};
use cloud_api::object::{self, Extent, Property};
use cloud_api::{Json, Minor, Parse, Wire};
use cloud_state::rights::{Rule, Target};
use cloud_state::service::{Content, May, Signature};
use cloud_state::{Ctx, Halt, Reply, State};
use http_core::Fault;
use serde_json::json;

/// A function of the context, the state `S` and up to two [`Input`]s, which returns an [`Output`].
pub trait Handler<S, Inputs> {
    /// Reads its inputs, calls it, and writes its output.
    fn run(self, ctx: &Ctx<'_>, state: S, refusal: Refusal) -> Reply;

    /// What it takes and gives in a minor version.
    fn signature(self, minor: Minor) -> Signature;
}

macro_rules! handler {
    ($($input:ident),*) => {
        impl<F, S, O: Output, $($input: Input),*> Handler<S, ($($input,)*)> for F
        where
            F: FnOnce(&Ctx<'_>, S, $($input),*) -> Result<O, Halt>,
        {
            fn run(self, ctx: &Ctx<'_>, state: S, _refusal: Refusal) -> Reply {
                Ok(self(ctx, state, $(<$input as Input>::read(ctx, _refusal)?),*)?.into_answer(ctx.minor()))
            }
            fn signature(self, minor: Minor) -> Signature {
                let mut signature = Signature::default();
                $(<$input as Input>::describe(minor, &mut signature);)*
                O::describe(minor, &mut signature);
                signature
            }
        }
    };
}

handler!();
handler!(A);
handler!(A, B);

/// The handler of an action on a resource `R`. The body is `{"name": arguments}`.
pub struct Act<R, B, O>(pub fn(&Ctx<'_>, &mut State, R, B) -> Result<O, Halt>);

impl<R, B: Parse<Value = B>, O: Output> Act<R, B, O> {
    /// Clients send null, `""` or `{}` for no arguments.
    pub fn run(
        self,
        ctx: &Ctx<'_>,
        state: &mut State,
        resource: R,
        (name, arguments): (&str, Json),
        refusal: Refusal,
    ) -> Reply {
        let arguments = if arguments.is_object() { arguments } else { json!({}) };
        let arguments = B::parse(&arguments, ctx.minor()).map_err(|e| refusal(e.within(name)))?;
        Ok(self.0(ctx, state, resource, arguments)?.into_answer(ctx.minor()))
    }

    /// What it takes and gives in a minor version.
    pub fn signature(self, name: &str, minor: Minor) -> Signature {
        let can_be_null = B::parse(&json!({}), minor).is_ok();
        let schema = if can_be_null { Option::<B>::schema(minor) } else { B::schema(minor) };
        let property = Property { name: name.to_owned(), schema, is_required: true };
        let request = Some(Content::json(object::schema([property], Extent::Closed)));
        let mut signature = Signature { request, ..Signature::default() };
        O::describe(minor, &mut signature);
        signature
    }
}

/// The callers that a rule allows, whatever the request is about.
pub const fn under(rule: Rule) -> May {
    May::Rule(rule, |_, _| Target::default())
}

/// Lets [`route!`](crate::route) take a [`Rule`] or a [`May`]: a constant cannot call `Into`.
#[doc(hidden)]
pub struct Guard<T>(pub T);

#[doc(hidden)]
impl Guard<Rule> {
    pub const fn may(self) -> May {
        under(self.0)
    }
}

#[doc(hidden)]
impl Guard<May> {
    pub const fn may(self) -> May {
        self.0
    }
}

/// The answer to a path that this microversion does not have.
pub fn no_route() -> Halt {
    Fault::not_found("The resource could not be found.").into()
}

/// `route!(Post, "/path", rule::NAME, handler where 26..)`: a route with a typed [`Handler`].
///
/// - The third argument is a [`Rule`], or a [`May`] if the rule needs a [`Target`].
/// - Without `where` all microversions have it.
/// - `Get` reads, and all other methods change. `Get as Leader`, `Get as Change` and `Post as Read` choose
///   another [`Run`](cloud_state::service::Run).
/// - The service's [`Refusal`] must be in scope, under the name `refusal`.
#[macro_export]
macro_rules! route {
    (Get, $($rest:tt)*) => { $crate::route!(Get as Read, $($rest)*) };
    ($method:ident, $($rest:tt)*) => { $crate::route!($method as Change, $($rest)*) };
    ($method:ident as $run:ident, $path:literal, $may:expr, $handler:path $(where $versions:pat)? $(,)?) => {
        $crate::expansion::Route {
            method: $crate::expansion::Method::$method,
            path: $path,
            entry: $crate::expansion::Entry {
                may: $crate::Guard($may).may(),
                run: $crate::expansion::Run::$run(|ctx, state| {
                    match $crate::expansion::is_offered!(ctx.minor() $(, $versions)?) {
                        true => $crate::Handler::run($handler, ctx, state, refusal),
                        false => Err($crate::no_route()),
                    }
                }),
                signatures: |minor| match $crate::expansion::is_offered!(minor $(, $versions)?) {
                    true => vec![$crate::Handler::signature($handler, minor)],
                    false => Vec::new(),
                },
            },
        }
    };
}
