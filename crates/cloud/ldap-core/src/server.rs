//! [`Server`]: a connection to one server of the directory, and what can go wrong on it.

use crate::entry::Entry;
use crate::settings::Settings;
use std::fmt;

// Result codes of RFC 4511.
pub(crate) const SUCCESS: u32 = 0;
const OPERATIONS_ERROR: u32 = 1;
const SIZE_LIMIT_EXCEEDED: u32 = 4;
const STRONGER_AUTH_REQUIRED: u32 = 8;
const REFERRAL: u32 = 10;
const ADMIN_LIMIT_EXCEEDED: u32 = 11;
const CONFIDENTIALITY_REQUIRED: u32 = 13;
const CONSTRAINT_VIOLATION: u32 = 19;
pub(crate) const NO_SUCH_OBJECT: u32 = 32;
const INVALID_DN_SYNTAX: u32 = 34;
const INAPPROPRIATE_AUTHENTICATION: u32 = 48;
const INVALID_CREDENTIALS: u32 = 49;
const INSUFFICIENT_ACCESS_RIGHTS: u32 = 50;
const UNWILLING_TO_PERFORM: u32 = 53;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    Base,
    One,
    Subtree,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Search {
    pub base: String,
    pub scope: Scope,
    pub filter: String,
    pub attributes: Vec<String>,
}

/// The result code of an operation, with the server's own words.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    pub code: u32,
    pub text: String,
}

impl Status {
    /// True if a bind has failed because of its account: a wrong password, or one that is locked or expired.
    pub(crate) fn refuses_account(&self) -> bool {
        matches!(
            self.code,
            CONSTRAINT_VIOLATION
                | INAPPROPRIATE_AUTHENTICATION
                | INVALID_CREDENTIALS
                | INSUFFICIENT_ACCESS_RIGHTS
                | UNWILLING_TO_PERFORM
        )
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let meaning = match self.code {
            OPERATIONS_ERROR => "the server may want a login: set user and password_file",
            SIZE_LIMIT_EXCEEDED => {
                "there are more entries than the server's size limit; page_size must be above 0, and OpenLDAP \
                 needs `limits ... size.prtotal=unlimited` for this user"
            }
            ADMIN_LIMIT_EXCEEDED => "a limit of the server is exceeded; try a smaller page_size",
            STRONGER_AUTH_REQUIRED | CONFIDENTIALITY_REQUIRED => "the server demands TLS",
            REFERRAL => "another server has that part of the tree, and referrals are not followed",
            NO_SUCH_OBJECT => "there is no such entry, or the account in `user` may not read it",
            INVALID_DN_SYNTAX => "that is no DN",
            INVALID_CREDENTIALS => "the name or the password is wrong, or the account is locked",
            INSUFFICIENT_ACCESS_RIGHTS => "the account lacks the right",
            _ => "the server refuses",
        };

        let text = self.text.replace(char::is_control, " ");
        let separator = if text.is_empty() { "" } else { ": " };
        write!(f, "{meaning} (result {}{separator}{:.200})", self.code, text.trim())
    }
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// It is the shell's to describe.
    #[error("{0}")]
    Connection(String),
    #[error("the bind as {dn} fails: {status}")]
    Bind { dn: String, status: Status },
    #[error("the search in {base} fails: {status}")]
    Search { base: String, status: Status },
    #[error("there are more than {limit} {what}; narrow user_filter or group_filter")]
    TooMany { what: &'static str, limit: usize },
    #[error("the server has not sent all members of {0}")]
    IncompleteGroup(String),
    #[error("no usable user in {base} matches {filter}; check query_scope and the options user_*")]
    NoUsers { base: String, filter: String },
    #[error("group_ad_nesting is set, but this is no Active Directory; set group_nesting in its place")]
    NoActiveDirectory,
}

pub trait Server {
    /// The time, in seconds since 1970.
    fn now(&self) -> i64;

    /// A simple bind.
    fn bind(&mut self, dn: &str, password: &str) -> impl Future<Output = Result<Status, Error>>;

    /// All pages of the result, or an error: never a part. References to other servers are left out.
    fn search(&mut self, search: &Search) -> impl Future<Output = Result<Vec<Entry>, Error>>;
}

/// Binds as the account that searches.
pub async fn bind_as_reader(server: &mut impl Server, settings: &Settings) -> Result<(), Error> {
    let (dn, password) = match &settings.reader {
        Some((dn, password)) => (dn.as_str(), password.0.as_str()),
        None => ("", ""),
    };

    match server.bind(dn, password).await? {
        Status { code: SUCCESS, .. } => Ok(()),
        status => Err(Error::Bind { dn: if dn.is_empty() { "anonymous" } else { dn }.to_owned(), status }),
    }
}
