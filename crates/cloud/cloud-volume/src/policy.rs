//! The rules of volumes. They say whose project a path may name; whose a resource is, is looked at where it
//! is found
//! (`sees`), and what only administrators may do, where it is done (`need_admin`).

use cloud_state::rights::Grant::{Admin, InProject, Token};
use cloud_state::rights::Rule;

pub const RULES: &[Rule] =
    &[("get_version", &[Token]), ("project", &[Admin, InProject]), ("admin", &[Admin])];
