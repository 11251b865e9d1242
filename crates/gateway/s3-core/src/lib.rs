//! The S3 protocol, Swift, static websites and RADOS Gateway's admin API, on `s3-store`.
//!
//! Ring 2. A [`Gateway`] turns a [`Request`] into a [`Response`], and keeps only caches. Each operation is a
//! row of [`OPERATIONS`], which also names the right that it needs, and `inputs` lists what it may
//! carry. Tests of the whole are in `s3-sim`.

#![forbid(unsafe_code)]

mod acl;
pub mod admin;
mod call;
mod checksum;
mod chunked;
mod clock;
mod container_acl;
mod crypto;
pub mod deleted_projects;
mod download;
mod error;
mod form;
pub mod fuzz;
mod gateway;
pub mod iam;
mod inputs;
mod keystone;
mod large_objects;
mod metrics;
mod names;
pub mod notify;
mod operations;
mod ops;
mod owner_metrics;
mod payload;
mod policy;
mod proxy;
mod request;
mod response;
mod saved_manifest;
mod signature;
mod swift;
mod throttle;
mod vault;
mod website;
mod xml;

pub use download::Download;
pub use error::{Code, Error, Result};
pub use gateway::{Gateway, Settings, Shared};
pub use keystone::{
    AccessRules, CLOUD_SECRET, CloudError, CloudLink, CloudResult, CloudUser, SignedText, Transport,
};
pub use large_objects::{borrow_segments, is_manifest};
pub use operations::{Level, OPERATIONS, Operation};
pub use ops::buckets::check_name as check_bucket_name;
pub use proxy::TrustedProxies;
pub use request::{Body, Request, encode_path};
pub use response::Response;
pub use saved_manifest::SavedManifest;
pub use signature::{sign, sign_call};
pub use swift::containers::check_scoped_name as check_container_name;
pub use swift::wire::SWIFT_ROOT;
pub use throttle::Rates;
pub use vault::{KeySource, Vault};
