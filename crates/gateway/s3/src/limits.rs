//! `loligo s3 limits`: what the operator has decided for all tenants.

use anyhow::Context;
use clap::Subcommand;
use cmdline::Output;
use s3_core::admin::change_limits;
use s3_store::Store;
use s3_store::records::{Limits, Quota};
use std::collections::BTreeMap;
use std::num::NonZeroU32;

/// A flag's value. `none` lifts the limit.
#[derive(Clone, Copy)]
struct Limit<T>(Option<T>);

fn parse<T>(text: &str, value: Option<T>, expected: &str) -> anyhow::Result<Limit<T>> {
    if text == "none" {
        return Ok(Limit(None));
    }
    value.map(|value| Limit(Some(value))).with_context(|| format!("it is {expected}, or none"))
}

fn size(text: &str) -> anyhow::Result<Limit<u64>> {
    parse(text, runtime::options::parse_size(text), "a size such as 10G")
}

fn count(text: &str) -> anyhow::Result<Limit<u64>> {
    parse(text, text.parse().ok(), "a number")
}

fn days(text: &str) -> anyhow::Result<Limit<u32>> {
    parse(text, text.parse().ok().map(NonZeroU32::get), "at least 1")
}

#[derive(Subcommand)]
pub enum Command {
    /// Print the limits
    Show {
        #[command(flatten)]
        output: Output,
    },
    /// Change the limits that are named; the value none lifts one
    Set(Changes),
}

#[derive(clap::Args)]
#[group(required = true, multiple = true)]
pub struct Changes {
    /// The default quota of a user or project, such as 500G
    #[arg(long, value_name = "SIZE", value_parser = size)]
    user_size: Option<Limit<u64>>,
    /// The default quota of a user or project, in objects
    #[arg(long, value_name = "N", value_parser = count)]
    user_objects: Option<Limit<u64>>,
    /// The default quota of a bucket, such as 100G
    #[arg(long, value_name = "SIZE", value_parser = size)]
    bucket_size: Option<Limit<u64>>,
    /// The default quota of a bucket, in objects
    #[arg(long, value_name = "N", value_parser = count)]
    bucket_objects: Option<Limit<u64>>,
    /// The longest retention of a new object lock
    #[arg(long, value_name = "DAYS", value_parser = days)]
    retention_days: Option<Limit<u32>>,
    /// Delete a project's buckets so long after the project; none keeps them
    #[arg(long, value_name = "DAYS", value_parser = days)]
    deleted_project_days: Option<Limit<u32>>,
}

/// A quota that `radosgw-admin` has disabled has no limits.
fn in_force(quota: &Quota) -> Quota {
    if quota.is_enabled { quota.clone() } else { Quota::default() }
}

fn change<T>(field: &mut Option<T>, flag: Option<Limit<T>>) {
    if let Some(Limit(value)) = flag {
        *field = value;
    }
}

fn change_quota(quota: &mut Quota, bytes: Option<Limit<u64>>, objects: Option<Limit<u64>>) {
    if bytes.or(objects).is_some() {
        *quota = in_force(quota);
        change(&mut quota.max_bytes, bytes);
        change(&mut quota.max_objects, objects);
        quota.is_enabled = quota.max_bytes.or(quota.max_objects).is_some();
    }
}

fn show(limits: &Limits, output: Output) -> anyhow::Result<()> {
    let user = in_force(&limits.user_quota);
    let bucket = in_force(&limits.bucket_quota);
    let rows = [
        ("user_size", user.max_bytes),
        ("user_objects", user.max_objects),
        ("bucket_size", bucket.max_bytes),
        ("bucket_objects", bucket.max_objects),
        ("retention_days", limits.retention_days.map(u64::from)),
        ("deleted_project_days", limits.deleted_project_days.map(u64::from)),
    ];

    for (name, value) in rows {
        let value = value.map_or("none".to_owned(), |value| value.to_string());
        output.line(&format!("{name:<22}{value}"))?;
    }
    output.document(&BTreeMap::from(rows))
}

pub async fn run(store: &Store, command: Command) -> anyhow::Result<()> {
    let flags = match command {
        Command::Show { output } => return show(&store.config().await?.limits, output),
        Command::Set(flags) => flags,
    };

    let apply = |limits: &mut Limits| {
        change_quota(&mut limits.user_quota, flags.user_size, flags.user_objects);
        change_quota(&mut limits.bucket_quota, flags.bucket_size, flags.bucket_objects);
        change(&mut limits.retention_days, flags.retention_days);
        change(&mut limits.deleted_project_days, flags.deleted_project_days);
        Ok(())
    };
    Ok(change_limits(store, &apply).await?)
}
