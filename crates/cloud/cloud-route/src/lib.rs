//! Routes whose handlers take and return `cloud-api`'s types.
//!
//! Ring 2. A handler's type says what it reads and what it answers, and [`route!`] derives the route's
//! parsing, output and description from that:
//!
//! ```text
//! route!(Put, "/v3/limits/{id}", rule::UPDATE, limits::update where 12..),
//! fn update(ctx: &Ctx<'_>, state: &mut State, body: UpdateLimit) -> Result<Success<LimitResponse>, Halt>
//! ```
//!
//! - `input`: what a handler may take. `output`: what it may return. `handler`: both together.
//! - [`openapi`]: the description of a service.
//!
//! Not here, on purpose: any service's paths, and the wording of its errors.

mod handler;
mod input;
pub mod openapi;
mod output;

pub use handler::{Act, Guard, Handler, no_route, under};
pub use input::{Deferred, Input, Query, Refusal};
pub use output::{Either, Output};

/// What [`route!`] expands to.
#[doc(hidden)]
pub mod expansion {
    pub use cloud_api::is_offered;
    pub use cloud_state::service::{Entry, Run};
    pub use http_core::{Method, Route};
}
