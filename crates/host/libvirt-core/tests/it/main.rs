//! The crate's tests from outside, in one program.

mod descriptions;
mod hostile;
mod orders;
mod recorded;
