//! A store over objects in memory.

mod cases;
mod lab;
mod model;
mod random;
mod refusals;
