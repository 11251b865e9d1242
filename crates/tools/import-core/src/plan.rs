//! [`Plan`]: records for the cloud, and what is known to stay behind.

use crate::field;
use cloud_api::import::{BATCH_MAX, Kind};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The cloud takes bodies of 112 KiB.
const BYTES_MAX: usize = 110 << 10;

/// The names of the images in each of the cloud's pools: `images`, `disks`, `backups` and `backend:NAME`.
pub type Pools = BTreeMap<String, BTreeSet<String>>;

/// What cannot come, or comes with a difference.
#[derive(Debug, PartialEq, Eq)]
pub struct Finding {
    /// It does not come.
    pub is_refusal: bool,
    /// Its kind, name and id.
    pub subject: String,
    /// The cause, and what to do.
    pub message: String,
}

impl Finding {
    /// About a record of this kind.
    pub fn new(is_refusal: bool, kind: &str, record: &Value, message: impl Into<String>) -> Finding {
        let subject = match (field(record, "name"), field(record, "id")) {
            ("", label) | (label, "") => format!("{kind} {label}"),
            (name, id) => format!("{kind} {name} ({id})"),
        };
        Finding { is_refusal, subject, message: message.into() }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let line = format!("{}: {}", self.subject, self.message);

        // Names are tenants' text, and this is an operator's terminal.
        write!(
            f,
            "{}: {}",
            if self.is_refusal { "stays behind" } else { "note" },
            line.replace(char::is_control, "?")
        )
    }
}

#[derive(Default)]
pub struct Plan {
    records: BTreeMap<&'static str, Vec<Value>>,
    /// So far.
    pub findings: Vec<Finding>,
}

impl Plan {
    /// The records of a kind.
    pub fn of(&self, kind: Kind) -> &[Value] {
        self.records.get(kind.as_str()).map_or(&[], Vec::as_slice)
    }

    /// The same, to change them.
    pub fn of_mut(&mut self, kind: Kind) -> &mut Vec<Value> {
        self.records.entry(kind.as_str()).or_default()
    }

    pub fn ids(&self, kind: Kind) -> Vec<String> {
        self.of(kind).iter().map(|record| field(record, "id").to_owned()).collect()
    }
}

/// Cuts records into requests. One that fits no request is an `Err`.
pub fn batches(mut records: &[Value]) -> impl Iterator<Item = Result<&[Value], &Value>> {
    std::iter::from_fn(move || {
        let first = records.first()?;
        let mut bytes = 0;
        let fitting = records.iter().take(BATCH_MAX).take_while(|record| {
            bytes += record.to_string().len() + 1;
            bytes <= BYTES_MAX
        });
        let count = fitting.count();
        let batch = if count == 0 { Err(first) } else { Ok(&records[..count]) };
        records = &records[count.max(1)..];
        Some(batch)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn each_record_is_in_one_request_or_is_named() {
        let mut records = vec![json!(1); BATCH_MAX + 1];
        records.extend([60, 60, 120, 1].map(|kib| json!("x".repeat(kib << 10))));
        let counts: Vec<_> = batches(&records).map(|batch| batch.ok().map(<[Value]>::len)).collect();
        assert_eq!(counts, [Some(BATCH_MAX), Some(2), Some(1), None, Some(1)]);
    }
}
