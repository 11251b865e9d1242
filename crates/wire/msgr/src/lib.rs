//! Sessions of the messenger without I/O: v2.1 (crc and secure) and v1, from the handshake to acknowledged
//! delivery.
//!
//! Ring 2. A shell drives [`endpoint::Endpoint`]. Below it:
//! - `v2` and `v1` are one transport each.
//! - `frame` and `onwire` have the bytes of v2.
//! - `session` is the part that outlives a transport.
//! - `accept` and `connect` bring transports and sessions together.
//!
//! Authentication is behind the traits of [`auth`]. Not here, on purpose: sockets, clocks, random numbers,
//! message bodies, and stateful sessions over v1.

mod accept;
pub mod auth;
pub mod auth_none;
mod connect;
pub mod control;
pub mod crc;
pub mod endpoint;
pub mod error;
pub mod frame;
pub mod fuzz;
pub mod onwire;
pub mod outbuf;
pub mod session;
pub mod v1;
pub mod v2;

pub use endpoint::{Endpoint, EndpointConfig, Event, Policy, Session, SessionId, State, TransportId};
pub use error::MsgrError;
pub use outbuf::OutBuf;
