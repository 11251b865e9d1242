//! Identity: who there is, what they may do where, and which services there are (Keystone's API v3).
//!
//! - `rows`: the tables. `routes`: paths with their rules. `policy`: the rules.
//! - `login`, `token`, `caller`: from a password to a token, and from a token to somebody with roles.
//!   `passwords` says whether one is right, `logins` is what a member remembers of them.
//! - `users`, `groups`, `projects` (domains, too), `roles`, `grants`, `catalog`, `credentials`: a file for
//!   each kind of thing. `lists`: their filters and pages.
//!
//! Other services take [`Caller`] from here, and ask by functions of this folder.

mod caller;
mod catalog;
mod credentials;
mod first;
mod grants;
mod groups;
mod lists;
mod login;
mod logins;
mod passwords;
mod policy;
mod projects;
mod roles;
mod routes;
mod rows;
mod token;
mod tokens;
mod users;

pub use caller::{Caller, authenticate};
pub use first::{First, begin, keep_house};
pub use logins::Logins;
pub(crate) use passwords::nobodys;
pub(crate) use rows::Tables;
pub use token::{Scope, Token};

use crate::service::{Service, no_jobs, none_finished};
use http_core::Form;

/// Identity, as the catalogue and the paths know it.
pub const SERVICE: Service = Service {
    kind: "identity",
    name: "keystone",
    endpoint: "/v3",
    prefix: "/identity",
    port: 5000,
    form: Form::Identity,
    microversions: None,
    routes: routes::ROUTES,
    rules: policy::RULES,
    jobs: no_jobs,
    finished: none_finished,
};
