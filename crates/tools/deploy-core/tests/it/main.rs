//! The planner and what it reads.

mod backends;
mod conf;
mod designate;
mod directories;
mod erasure;
mod openid;
mod plans;
mod proxy;
mod target;
