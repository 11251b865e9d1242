//! Identity: who there is, what they may do where, and which services there are (Keystone's API v3).
//!
//! Ring 2. Its records, tokens and callers are in [`cloud_state::identity`].
//! - `routes`: paths with their rules. `policy`: the rules. `bootstrap`: the records of a new cloud.
//! - `administrators`: the cloud always keeps one, and its steward. `project_data`: a project with data
//!   stays.
//! - `login`, `tokens`: from a password to a token. `passwords` checks and sets them.
//! - `factors`, `enroll`: TOTP. `openid`: single sign-on. `federated_users`: whom that logs in.
//! - `leavers`: the end of such a user's access.
//! - `directory`: logins by LDAP. `mirror`: how users and groups follow such a directory.
//! - `users`, `groups`, `projects` (domains, too), `roles`, `grants`, `catalog`, `credentials`: a file for
//!   each kind of resource. `lists`: their filters and pages.
//! - `trusts`: roles that users lend. `user_credentials`, `ec2`: their secrets. `limits`: unified limits.
//! - `ec2_tokens`: logins by a signature. `own_tokens`: the cloud's logins at stock services.

pub mod administrators;
mod bootstrap;
mod catalog;
mod credentials;
mod directory;
pub mod ec2;
mod ec2_tokens;
mod enroll;
pub mod factors;
mod federated_users;
mod grants;
mod groups;
pub mod leavers;
mod limits;
mod lists;
mod login;
pub mod mirror;
pub mod openid;
mod own_tokens;
mod passwords;
pub mod policy;
pub mod project_data;
mod projects;
mod roles;
pub mod routes;
mod tokens;
mod trusts;
mod user_credentials;
mod users;

pub use bootstrap::{BootstrapOptions, begin, housekeeping, register};
pub use cloud_state::identity::IMPORTED_HASH;
pub use cloud_state::identity::{Directory, MirroredKind, Tables};
pub use cloud_state::identity::{Provider, Question};
pub use cloud_state::{DirectoryLogin, DirectoryVerdict};
pub use own_tokens::admin_token;
pub use passwords::nobodys;
pub use tokens::authenticate;

use cloud_state::Service;
use cloud_state::service::{no_jobs, none_finished};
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
    absent: routes::ABSENT,
    jobs: no_jobs,
    finished: none_finished,
};
