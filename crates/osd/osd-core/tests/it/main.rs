//! A whole OSD from outside.

mod blocklist;
mod fast_reads;
mod history;
mod pg_create;
mod stall;
