//! The decisions and copies of a takeover.

mod caps;
mod cluster;
mod copies;
mod file_systems;
mod images;
mod model;
mod options;
mod pools;
mod settings;
mod survey;
mod translation;
mod twins;
