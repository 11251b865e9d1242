//! The crate's tests from outside, in one program.

mod commands;
mod descriptions;
mod hostile;
mod recorded;
