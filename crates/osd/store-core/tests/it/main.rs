//! The store on devices in memory. One program, since each compiles the store again with optimization.

mod common;
mod compression;
mod crash;
mod deltas;
mod extent_reads;
mod faults;
mod free_space;
mod hard_disk;
mod index;
mod journal;
mod known_checksums;
mod large_disks;
mod long_keys;
mod pacing;
mod passing_faults;
