//! Whole hosts: the cloud's machine, agents and hypervisors that exist only in memory, driven by one seed.

mod backends;
mod balancers;
mod contents;
mod crashes;
mod evacuations;
mod faults;
mod fences;
mod golden;
mod guests;
mod hardware;
mod iscsi;
mod isolation;
mod ledger;
mod members;
mod migrations;
mod partial_failures;
mod peers;
mod records;
mod resets;
mod schemas;
mod servers;
mod sim;
mod volume_moves;
mod volume_swaps;
mod world;
mod writers;
