//! The cloud as a replicated state machine: OpenStack's APIs, from a request to its answer.
//!
//! Ring 2. [`Cloud`] is a [`replica::Machine`]. It takes requests as values (`http-core`), reads and changes
//! the tables of all services ([`State`]), and proposes each change together with its answer. Program `cloud`
//! is its shell. Not here, on purpose: sockets, threads, clocks and dice.
//!
//! **A service is a folder**: its tables (`table::tables!`), its rules ([`rights`]), its routes with their
//! handlers, and the JSON of its API. `identity` is the first one; `volume` has work outside. To add one:
//! 1. its [`Service`] goes into [`service::SERVICES`], its tables into [`State`];
//! 2. a handler reads ([`service::Run::Read`]) or changes ([`service::Run::Change`]) the whole state. Records
//!    of another service are read and changed by that folder's functions, in the same change, so both are
//!    committed or neither is;
//! 3. ids, secrets and times come from [`Ctx`];
//! 4. work outside of the state (in RBD, at a host) is wanted by a record's state, and ordered by [`jobs`];
//! 5. a handler that has nothing new to tell waits for the next change ([`Halt::Wait`]).

pub mod announced;
pub mod compute;
mod conditions;
pub mod ctx;
mod entry;
pub mod fuzz;
pub mod here;
pub mod identity;
pub mod image;
pub mod jobs;
pub mod list;
mod machine;
pub mod network;
pub mod placement;
pub mod rights;
pub mod service;
mod state;
pub mod table;
pub mod vault;
pub mod volume;
mod waiting;
mod when;
mod wire;
mod words;
mod work;

pub use ctx::{Ctx, Halt, Reply};
pub use here::{Ceph, Here, Options};
pub use machine::{Cloud, CloudEffect, CloudEvent};
pub use service::Service;
pub use state::State;
pub use when::When;
pub use wire::{Asked, Edge, Told};
pub use work::{Done, Password, Work};
