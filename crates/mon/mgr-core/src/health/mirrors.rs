//! What mirror daemons complain of, ours and stock's.

use crate::services::Services;
use serde_json::Value;
use types::servicemap::{HealthCheckMap, HealthStatus};

const LINES_MAX: usize = 50;

fn values(object: &Value) -> impl Iterator<Item = &Value> {
    object.as_object().into_iter().flat_map(|all| all.values())
}

pub(super) fn checks(services: &Services, out: &mut HealthCheckMap) {
    let daemons = services.heard().filter(|((service, _), _)| service == "rbd-mirror");
    let mut lines = Vec::new();
    for pools in
        daemons.filter_map(|(_, heard)| serde_json::from_str::<Value>(heard.status.get("json")?).ok())
    {
        for pool in values(&pools) {
            let errors = values(&pool["callouts"]).filter(|callout| callout["level"] == "error");
            let name = pool["name"].as_str().unwrap_or_default();
            lines.extend(
                errors.filter_map(|callout| Some(format!("pool {name}: {}", callout["text"].as_str()?))),
            );
        }
    }

    lines.truncate(LINES_MAX);
    if let Some(first) = lines.first() {
        out.add(
            "RBD_MIRROR_FAILING",
            HealthStatus::Warn,
            format!("mirroring fails in {first}"),
            lines.len(),
            lines,
        );
    }
}
