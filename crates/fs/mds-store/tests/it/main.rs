//! A store over objects in memory.

mod cases;
mod ino_map;
mod lab;
mod model;
mod random;
mod refusals;
mod stale_fragments;
mod stale_tables;
