//! Groups of users.

use super::projects::Domain;
use crate::{IdOf, response};

response! {
    /// What clients read of a group.
    pub struct UserGroup: Decode {
        id: IdOf<UserGroup>,
        name: String,
        domain_id: IdOf<Domain>,
        description: Option<String>,
    }
}
