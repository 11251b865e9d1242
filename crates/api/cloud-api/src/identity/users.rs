//! Users.

use super::attributes::{IdText, attributes};
use super::common::{Extra, ListLinks, SelfLink};
use super::projects::{Domain, Project};
use crate::object::Object;
use crate::{IdOf, Ignored, Json, NaiveTimestamp, Omit, Selected, Text, response};

/// Keystone's `[identity] max_password_length`.
type Password = Text<0, 4096>;

attributes! {
    /// `POST /v3/users`, `PATCH /v3/users/{user_id}`.
    pub struct UserRequest in "user" {
        /// A creation ignores it, and an update refuses another one.
        id: IdText<User>,
        name: Text<1, 255>,
        domain_id: IdText<Domain>,
        enabled: bool,
        default_project_id: IdText<Project>,
        password: Password,
        options: Object,
        links: Ignored,
        stored_extra: Ignored as "extra",
        password_expires_at: Ignored,
        original_password: Ignored,
    }

    /// `POST /v3/users/{user_id}/password`.
    pub struct PasswordChange in "user" {
        original_password: Password,
        password: Password,
    }
}

response! {
    pub struct User: Decode {
        extra: Extra,
        id: IdOf<User>,
        name: String,
        domain_id: IdOf<Domain>,
        enabled: bool,
        password_expires_at: Option<NaiveTimestamp>,
        options: Object,
        default_project_id: Omit<IdOf<Project>>,
        /// The response to an update repeats the extra attributes here.
        stored_extra: Omit<Json> as "extra",
        links: SelfLink,
    }
    pub struct UserResponse {
        user: User,
    }
    pub struct Users {
        users: Vec<Selected<User>>,
        links: ListLinks,
    }
}

impl User {
    /// Empty unless the extra attribute `email` is text.
    pub fn email(&self) -> &str {
        self.extra.get("email").and_then(Json::as_str).unwrap_or_default()
    }
}
