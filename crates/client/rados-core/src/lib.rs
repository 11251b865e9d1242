//! A client of RADOS as a pure machine: [`Client`] takes requests on objects and gives their answers.
//!
//! Ring 2 (cores): no sockets or clocks. It does the work of stock's `Objecter`: it follows the OSDMap, sends
//! each request to the OSD that leads the object's PG, and sends it again when the PG moves or a session
//! breaks.
//!
//! Requests and answers are values ([`Ask`], [`Answer`]), without callbacks. So programs, the simulation and
//! other machines can use the same client.
//!
//! Code that does more than one thing after the other is written over the trait [`Rados`]. [`Pool`] is the
//! first of it: everything that can be done with objects. Images (`rbd-core`) are the next.
//!
//! Not here: the login and the choice of a monitor (`monc`), and the meaning of an object's bytes.

#![forbid(unsafe_code)]
#![warn(missing_docs)]

mod access;
mod client;
mod counts;
mod event;
pub mod fence;
pub mod fuzz;
pub mod lock;
pub mod monitors;
pub mod op;
mod placements;
pub mod pool;
mod report;
mod request;
mod sessions;
mod watches;

pub use access::{Follower, Host, Note, Rados, WatchEvent, WatchSender, Watched};
pub use client::Client;
pub use counts::Counts;
pub use event::{Answer, Ask, AskId, Effect, Event, Object, SessionId};
pub use op::Op;
pub use pool::{Cursor, Pool};
pub use report::{Pending, Target};
