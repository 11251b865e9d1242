//! What every program of loligo needs around its core: configuration, flags, log, admin socket, counters,
//! being a daemon.
//!
//! Ring 3. Mirrors stock's `global_init`, `md_config_t`, `AdminSocket` and `PerfCounters` in what users and
//! tools can see of them.
//!
//! A daemon starts as a [`Program`] if it takes stock's flags, and else as a [`Service`]. [`Turns`] is the
//! queue that a shell keeps round its core.

mod actions;
pub mod asok;
pub mod auth;
mod block_on;
mod clock_step;
pub mod common;
pub mod config;
pub mod daemon;
pub mod escaped;
pub mod flags;
pub mod host;
pub mod idle;
pub mod listen;
pub mod log;
mod no_effect;
pub mod options;
pub mod output;
pub mod perf;
mod process_id;
pub mod program;
pub mod say;
pub mod search;
mod service;
pub mod shared;
mod spawn;
pub mod system;
pub mod turns;

pub use actions::Action;
pub use asok::AdminSocket;
pub use block_on::block_on;
pub use clock_step::StepDetector;
pub use common::register_common;
pub use config::{Config, Identity, Source};
pub use flags::DaemonArgs;
pub use host::short_host;
pub use log::Log;
pub use output::write_secret;
pub use perf::PerfCounters;
pub use process_id::{ProcessId, ProcessState};
pub use program::{Daemon, Process, Program, VERSION};
pub use service::Service;
pub use shared::SharedConfig;
pub use spawn::spawn_local;
pub use system::System;
pub use turns::Turns;
pub use types::conf;
