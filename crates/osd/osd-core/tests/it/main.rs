//! A whole OSD from outside.

mod blocklist;
mod client_ops;
mod fast_reads;
mod history;
mod identity;
mod pg_create;
mod restarts;
mod stall;
