//! A cluster and a cloud in one folder of this machine: `loligo up`, `down` and `status`, and `loligo mon
//! rebuild`, which knows that folder's layout.

mod down;
mod finalize;
mod foreground;
mod layout;
mod logs;
mod monitors;
mod pending;
mod ports;
mod process;
pub mod rebuild;
mod service;
mod up;
mod up_cloud;
mod up_dashboard;
mod up_fs;
mod up_nfs;
mod up_restore;
mod up_s3;
mod up_steward;

use cmdline::shell;

pub use down::{DirArgs, down, status};
pub use finalize::{FinalizeArgs, finalize};
pub use up::{UpArgs, main};
