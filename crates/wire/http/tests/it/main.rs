//! The server, and the client's choice of a proxy.

mod proxy;
mod server;
