//! Nova's API. A microversion 2.x is its minor version x here.

pub mod actions;
pub mod attachments;
pub mod clones;
pub mod create;
pub mod diagnostics;
pub mod fields;
pub mod flavors;
pub mod hardware;
pub mod history;
pub mod hosts;
pub mod keypairs;
pub mod migrations;
pub mod operator;
pub mod proxies;
pub mod quotas;
pub mod servers;
pub mod service;
pub mod snapshots;

#[cfg(test)]
mod tests;
