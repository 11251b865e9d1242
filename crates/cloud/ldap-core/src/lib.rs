//! An LDAP directory as the source of a domain's users and groups, read as Keystone's driver reads it.
//!
//! Ring 2. [`Options`] are what the operator wrote, and [`Settings`] what they mean. [`read_all`] and
//! [`log_in`] decide which searches a [`Server`] gets, and turn its entries into a [`User`] or [`Group`] with
//! Keystone's id. Not here, on purpose: connections (`cloud`), and the cloud's records (`cloud-identity`).

mod entry;
mod login;
mod mapping;
mod options;
mod read;
mod server;
mod settings;
pub mod syntax;

pub use entry::Entry;
pub use login::log_in;
pub use mapping::{Group, User, is_usable_id};
pub use options::{CA_FILE, Options, OptionsError, PASSWORD, PASSWORD_FILE};
pub use read::{ENTRIES_MAX, Listing, read_all};
pub use server::{Error, Scope, Search, Server, Status, bind_as_reader};
pub use settings::{Address, Aliases, DEFAULT_DOMAIN, Security, Settings};
