//! A disk over bytes in memory, with initiators that the tests script.

mod blocks;
mod identity;
mod random;
mod reservations;
mod rig;
mod tasks;
