//! Three S3 gateways on one thread, with crashes, stalls, outages, repeated requests, wrong clocks, and
//! faults that do not end.
//!
//! Ring 4. The stores are the real ones, with tiny shards and chunks, and so are the OSD's operations and
//! classes. One seed repeats a run exactly.

mod audit;
mod changes;
mod faults;
mod history;
mod notifications;
mod progress;
mod run;
mod workload;
mod world;

pub use run::{PLANTED, Report, run};
pub use world::{DATA_POOL, INDEX_POOL, World};
