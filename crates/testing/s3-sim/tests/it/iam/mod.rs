//! IAM's users and STS's sessions.

mod calls;
pub mod key;
mod limits;
mod principals;
mod sessions;
mod web_identity;
