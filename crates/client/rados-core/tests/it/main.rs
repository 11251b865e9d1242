//! The client from outside.

mod client;
mod fence;
mod op;
mod watches;
