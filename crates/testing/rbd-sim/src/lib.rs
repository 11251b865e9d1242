//! Several clients of RBD on one thread. They share images, and freeze, die or are cut off between any two
//! requests.
//!
//! Ring 4. The clients are `rbd-core`, and the OSD's operations, classes and watches are the real ones, too.
//! One seed repeats a run exactly.

mod actions;
mod audit;
mod client;
mod clock;
mod faults;
mod handle;
mod migration;
mod mirroring;
mod model;
mod monitor;
mod osd;
mod register;
mod requests;
mod run;
mod tasks;
mod workload;
mod world;

pub use run::{Options, PLANTED, Report, run};
