//! The cloud's machine with clients round it, without a network, a disk or a clock.

mod absent;
mod attacks;
mod backends;
mod blocks;
mod compute;
mod conditions;
mod cost;
mod ensemble;
mod golden;
mod guests;
mod images;
mod levels;
mod limits;
mod lists;
mod logins;
mod members;
mod network;
mod network_policies;
mod network_settings;
mod releases;
mod routes;
mod store;
mod sync;
mod tls;
mod volumes;
mod world;
