//! Tests of the parts of `deploy` that need no cluster.

mod client_lib;
mod failure_domains;
mod initial;
mod passphrases;
mod pg_reports;
mod plan_request;
mod s3_limits;
mod shared_address;
mod units;
