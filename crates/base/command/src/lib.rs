//! The vocabulary of commands: how a command comes in, how its answer goes out, and how it is described to
//! clients.
//!
//! Ring 1. Monitors, the manager's role, OSDs and admin sockets all answer commands of stock's clients; they
//! share these types.
//! - [`CommandRequest`]: a command as it arrived, parsed once.
//! - [`Answer`]: output and status text, or an errno with stock's words.
//! - [`signature`]: a command's words and parameters, in the form of a declaration and as the JSON that
//!   clients read.
//! - [`print`]: JSON, tables, sizes and ages, as stock prints them.
//!
//! Not here: which commands there are, who may give them, and the command line (`ceph-cli`).

mod answer;
pub mod print;
mod request;
pub mod signature;

pub use answer::{Answer, Output, as_json, done, fail, need, need_float, need_int, render, text, text_outs};
pub use request::{CommandRequest, Format, JsonEnd};
