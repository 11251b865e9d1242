//! Compute's proxies: images, security groups, addresses, networks and volumes in the forms of Nova's 2.1.
//!
//! Ring 2. Compute's routes name these handlers. Each translates its request into calls of another service's
//! routes (`upstream`), with the caller's rights, and translates the responses back. So no rule, check or
//! quota exists twice, and this crate has no records.

pub mod addresses;
pub mod images;
pub mod networks;
pub mod security_groups;
mod upstream;
pub mod volumes;

pub use upstream::Call;
