//! The records of trusts, and of the credentials that users keep here.

use crate::index::{Entries, IndexKey};
use crate::owned::{Target, owned};
use crate::table::Row;
use crate::timestamp::Timestamp;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;

owned! {
    /// A trustor lends some of their roles in one project to a trustee.
    #[derive(Serialize, Deserialize, Debug)]
    pub struct Trust {
        pub id: String,
        pub trustor: String,
        pub trustee: String,
        /// Without one there are no roles, and its tokens have no scope.
        pub project: Option<String>,
        pub roles: BTreeSet<String>,
        /// Its tokens name the trustor as their user.
        pub impersonation: bool,
        pub expires: Option<Timestamp>,
        /// Tokens that it still gives. Those that it gave last to their own end.
        pub remaining_uses: Option<u64>,
    }

    fn target(&self) -> Target {
        Target::user(&self.trustor)
    }
}

impl Row for Trust {
    const PREFIX: &'static str = "identity/trust/";
    const SINCE: CloudLevel = CloudLevel::V2;

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<Trust>) {
        entries.extend([TrustsBy::Trustor(&self.trustor), TrustsBy::Trustee(&self.trustee)]);
        entries.extend(self.project.as_deref().map(TrustsBy::Project));
        entries.extend(self.roles.iter().map(|role| TrustsBy::Role(role)));
        if let Some(expires) = self.expires {
            entries.add(TrustsBy::Expiry).rank(expires.as_micros());
        }
    }
}

/// The indexes of [`Trust`].
#[derive(Hash)]
pub enum TrustsBy<'a> {
    Trustor(&'a str),
    Trustee(&'a str),
    Project(&'a str),
    Role(&'a str),
    /// Those that expire, the earliest first.
    Expiry,
}

impl IndexKey<Trust> for TrustsBy<'_> {}

owned! {
    /// A secret of a user that other services read or check, such as a pair of EC2 keys.
    #[derive(Serialize, Deserialize)]
    pub struct UserCredential {
        pub id: String,
        pub user: String,
        pub project: Option<String>,
        pub credential_type: String,
        pub blob: String,
    }

    fn target(&self) -> Target {
        Target::user(&self.user)
    }
}

impl fmt::Debug for UserCredential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "UserCredential {}", self.id)
    }
}

impl Row for UserCredential {
    const PREFIX: &'static str = "identity/user_credential/";
    const SINCE: CloudLevel = CloudLevel::V2;

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<UserCredential>) {
        entries.add(UserCredentialsBy::User(&self.user));
        entries.extend(self.project.as_deref().map(UserCredentialsBy::Project));
    }
}

/// The indexes of [`UserCredential`].
#[derive(Hash)]
pub enum UserCredentialsBy<'a> {
    User(&'a str),
    Project(&'a str),
}

impl IndexKey<UserCredential> for UserCredentialsBy<'_> {}
