//! A monitor's dispatch: everything that needs the whole machine. Messages come in here, and go to the
//! service that they are for.

mod commands;
mod commits;
mod descriptions;
mod members;
mod messages;
mod numbers;
pub mod of_process;
mod publish;
mod report;
pub mod rights;
mod sessions;
pub mod table;
mod term;
mod tick;
mod worker;

pub use worker::{VOLUMES_WORKER, WORKER};
