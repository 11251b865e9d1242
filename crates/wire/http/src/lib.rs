//! HTTP servers and clients.
//!
//! Ring 3, on hyper. A [`Server`] bounds everything that a client can make it hold: connections, heads,
//! bodies, and the time that each of them takes. It gives a [`Responder`] the requests as they come, or a
//! [`Handler`] values. Files have too many bytes to be values; they are streams ([`Body`], [`Source`]).
//!
//! Not here, on purpose: paths, rights, and the form of a service's errors (`http-core`). TLS is in `tls`.

mod api;
mod client;
pub mod download;
mod idle;
mod linger;
mod min_ttl;
mod proxy;
mod server;
mod stream;

pub use api::{Handler, IsFile, Limits};
pub use client::Client;
pub use hyper::http::request::Parts as Head;
pub use linger::DiscardLimit;
pub use proxy::Proxy;
pub use server::{Bounds, Peer, Responder, Server};
pub use stream::{Body, Reply, Source};
