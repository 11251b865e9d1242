//! The functions of `librados.h`, and the types behind its pointers: [`Client`] is `rados_t`, [`IoCtx`] is
//! `rados_ioctx_t`.

mod aio;
mod apps;
mod client;
mod cluster;
mod commands;
mod conf;
mod in_flight;
mod ioctx;
mod listing;
mod lock;
mod log;
mod objects;
mod ops;
mod pairs;
mod pools;
mod read_op;
mod service;
mod snaps;
mod state;
mod unsupported;
mod watch;
mod write_op;

pub(crate) use apps::rados_application_enable;
pub(crate) use client::Client;
pub(crate) use cluster::client_addr;
pub(crate) use ioctx::IoCtx;
pub(crate) use lock::{entity, give_lockers};
pub(crate) use unsupported::absent;
