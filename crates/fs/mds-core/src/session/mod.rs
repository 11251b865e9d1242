//! Clients' connections and sessions. The store has what a session must keep across a failover.

mod commands;
mod eviction;
mod lifecycle;
mod table;

pub(crate) use table::{Connection, Outgoing, Session, Sessions, Status};
