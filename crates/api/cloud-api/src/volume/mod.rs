//! Cinder's API. A microversion 3.x is its minor version x here.

pub mod actions;
pub mod attachments;
pub mod backups;
pub mod fields;
pub mod groups;
pub mod manage;
pub mod messages;
pub mod metadata;
pub mod qos;
pub mod quotas;
pub mod services;
pub mod snapshots;
pub mod transfers;
pub mod types;
pub mod volumes;

use crate::{MapOf, Text};

/// A name or a description.
pub type Label = Text<0, 255>;
/// The id or the name of a resource.
pub type Reference = Text<1, 255>;
/// Keys and values that a user has chosen.
pub type Properties = MapOf<Text<1, 255>, Text<0, 255>, 128>;
