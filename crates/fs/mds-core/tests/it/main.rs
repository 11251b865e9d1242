//! A rank with scripted clients, over RADOS in memory.

mod caps;
mod failover;
mod lab;
mod random;
mod sessions;
