//! Nova's API. A microversion 2.x is its minor version x here.

pub mod actions;
pub mod create;
pub mod diagnostics;
pub mod fields;
pub mod flavors;
pub mod history;
pub mod keypairs;
pub mod migrations;
pub mod operator;
pub mod proxies;
pub mod servers;
pub mod service;
pub mod views;

#[cfg(test)]
mod tests;
