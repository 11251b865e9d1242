//! Commands about the usage log.

use super::arguments::{Admin, time};
use crate::clock;
use crate::error::{Error, Result};
use s3_store::{Traffic, UsageRecord};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Stock's name for an operation.
fn category(operation: &str) -> String {
    let named = match operation.trim_start_matches("Swift") {
        "GetObject" | "HeadObject" => "get_obj",
        "PutObject" | "UploadPart" | "UploadPartCopy" => "put_obj",
        "ListObjects" | "ListObjectVersions" | "GetContainer" => "list_bucket",
        "HeadBucket" | "HeadContainer" => "stat_bucket",
        "DeleteObjects" => "multi_object_delete",
        "CreateMultipartUpload" => "init_multipart",
        other => other.trim_end_matches("Upload"),
    };

    let words = named
        .chars()
        .flat_map(|letter| [letter.is_uppercase().then_some('_'), Some(letter.to_ascii_lowercase())]);
    let name: String = words.flatten().skip_while(|letter| *letter == '_').collect();
    name.strip_suffix("_object").map_or(name.clone(), |verb| format!("{verb}_obj"))
}

fn sums(traffic: &Traffic, mut json: Value) -> Value {
    let names = ["bytes_sent", "bytes_received", "ops", "successful_ops"];
    names
        .into_iter()
        .zip([traffic.sent, traffic.received, traffic.requests, traffic.successes])
        .for_each(|(name, sum)| json[name] = sum.into());
    json
}

fn categories<'a>(all: impl Iterator<Item = (&'a String, &'a Traffic)>) -> Value {
    let mut by_category = BTreeMap::<String, Traffic>::new();
    all.for_each(|(operation, traffic)| by_category.entry(category(operation)).or_default().add(traffic));
    by_category.iter().map(|(name, traffic)| sums(traffic, json!({"category": name}))).collect()
}

pub async fn run(admin: &Admin<'_>, verb: &str) -> Result<Value> {
    let parse = |text: &str| {
        clock::parse_iso(&text.replace(' ', "T"))
            .ok_or_else(|| Error::invalid(format!("{text:?} is not YYYY-MM-DD [HH:MM:SS].")))
    };
    let start = admin.get("start").map_or(Ok(0), parse)?;
    let end = admin.get("end").map_or(Ok(u64::MAX), parse)?;

    let wanted = |line: &UsageRecord| {
        (start..end).contains(&(line.hour * 1000))
            && admin.get("bucket").is_none_or(|name| name == line.bucket)
    };
    let lines = admin.store.usage_log(admin.user_id().as_deref(), &wanted).await?;

    if verb == "trim" {
        let is_narrowed = ["uid", "bucket", "start", "end"].iter().any(|name| admin.get(name).is_some());
        if !admin.flag("remove-all")?.unwrap_or(is_narrowed) {
            return Err(Error::invalid(
                "To trim the usage of all users at all times, confirm with remove-all.",
            ));
        }

        for (line, _) in &lines {
            admin.store.trim_usage(line).await?;
        }
        return Ok(Value::Null);
    }

    let mut entries = Vec::new();
    let mut summary = Vec::new();
    for lines in lines.chunk_by(|a, b| a.0.owner == b.0.owner) {
        let buckets = lines.iter().map(|(UsageRecord { owner, hour, bucket }, traffic)| {
            json!({"bucket": bucket, "time": time(hour * 1000), "epoch": hour, "owner": owner, "categories": categories(traffic.iter())})
        });
        let user = &lines[0].0.owner;
        let all = lines.iter().flat_map(|(_, traffic)| traffic);
        let mut total = Traffic::default();
        all.clone().for_each(|(_, traffic)| total.add(traffic));
        entries.push(json!({"user": user, "buckets": Value::from_iter(buckets)}));
        summary.push(json!({"user": user, "categories": categories(all), "total": sums(&total, json!({}))}));
    }

    let mut output = json!({});
    for (name, part) in [("entries", entries), ("summary", summary)] {
        if admin.flag(&format!("show-{name}"))? != Some(false) {
            output[name] = part.into();
        }
    }

    Ok(output)
}
