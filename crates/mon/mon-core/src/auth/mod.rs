//! The auth service: principals with keys and caps, rotating secrets, and batches of global ids.

pub(crate) mod ciphers;
pub(crate) mod commands;
mod ids;
mod keys;
pub(crate) mod rotation;
mod state;

pub use ids::Ids;
pub use keys::{caps_of, key_name, keyring_text, make_entity, parse_keyring};
pub use state::{Pending, State, Work};
