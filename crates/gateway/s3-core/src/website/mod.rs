//! Static websites: a bucket's configuration, and the endpoint that serves it to browsers.

pub mod config;
pub mod endpoint;
