//! The planner and what it reads.

mod addresses;
mod backends;
mod conf;
mod designate;
mod directories;
mod doubts;
mod erasure;
mod openid;
mod plans;
mod proxy;
mod target;
