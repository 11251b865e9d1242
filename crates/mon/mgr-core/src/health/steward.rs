//! What the steward finds beside the storage, so that `ceph health` is the one list of all that is wrong.

use crate::Cluster;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::time::Duration;
use steward_core::devices::{MONITORING, UNWATCHED};
use steward_core::{Check, Lease, keys};
use types::servicemap::{HealthCheckMap, HealthStatus};

/// Another steward takes over well within this time.
const SILENCE_MAX: Duration = Duration::from_secs(120);

/// The part of [`steward_core::State`] that is needed here.
#[derive(Deserialize)]
struct Checks {
    checks: Vec<Check>,
}

/// `listened` is the time for which this manager has had its role.
pub(super) fn checks(c: &Cluster<'_>, listened: Duration, out: &mut HealthCheckMap) {
    let Some(lease) = c.stored::<Lease>(keys::LEASE) else { return };
    if (i64::from(c.now.sec) - lease.time).unsigned_abs().min(listened.as_secs()) > SILENCE_MAX.as_secs() {
        let text = format!("no steward has run since {}", schedule::timestamp(lease.time));
        return out.add("STEWARD_DOWN", HealthStatus::Warn, text, 1, Vec::new());
    }

    let mut by_code: BTreeMap<String, Vec<Check>> = BTreeMap::new();
    for check in c.stored::<Checks>(keys::STATE).into_iter().flat_map(|state| state.checks) {
        by_code.entry(check.code.clone()).or_default().push(check);
    }

    // The steward learns of that only at its next scrape.
    if c.options.get(MONITORING).is_some_and(|on| on == "false") {
        by_code.remove(UNWATCHED);
    }

    for (code, all) in by_code {
        let severity =
            if all.iter().any(|check| check.is_error) { HealthStatus::Err } else { HealthStatus::Warn };
        let more = if all.len() > 1 { format!(", and {} more", all.len() - 1) } else { String::new() };
        let summary = format!("{}{more}", all[0].message);
        out.add(&code, severity, summary, all.len(), all.into_iter().map(|check| check.message).collect());
    }
}
