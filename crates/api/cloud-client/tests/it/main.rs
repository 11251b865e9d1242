//! The client against a cloud that answers from a script.

mod calls;
mod script;
mod sessions;
