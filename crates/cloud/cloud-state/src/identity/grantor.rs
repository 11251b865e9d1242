//! [`Grantor`]: who gave out a key that works without a login, such as that of a transfer or a console.

use super::token::{Scope, Token};
use crate::table::Migration;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};

/// The parts of a token that decide its rights. The key works only while they would still allow to give it
/// out. The token itself may have ended.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Grantor {
    pub user: String,
    pub scope: Scope,
    pub credential: Option<String>,
    pub trust: Option<String>,
}

impl Grantor {
    /// The step that gives a record the optional field `grantor`.
    pub(crate) const MIGRATION: Migration = Migration {
        level: CloudLevel::V5,
        up: |_| (),
        down: |record| drop(record.as_object_mut().and_then(|fields| fields.shift_remove("grantor"))),
    };

    /// That of a token. `None` while the format level cannot store one.
    pub fn of(token: &Token, level: CloudLevel) -> Option<Grantor> {
        (level >= Grantor::MIGRATION.level).then(|| Grantor {
            user: token.user.clone(),
            scope: token.scope.clone(),
            credential: token.credential.clone(),
            trust: token.trust.clone(),
        })
    }
}
