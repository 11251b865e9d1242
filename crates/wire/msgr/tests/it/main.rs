//! The messenger between two endpoints, and against recorded peers.

mod common;
mod fuzz_smoke;
mod golden;
mod linux;
mod pair;
