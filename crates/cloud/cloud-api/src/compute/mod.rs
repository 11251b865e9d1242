//! Nova's API. A microversion 2.x is its minor version x here.

pub mod actions;
pub mod create;
pub mod fields;
pub mod migrations;
pub mod servers;

#[cfg(test)]
mod tests;
