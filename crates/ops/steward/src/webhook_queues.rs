//! The check of S3's topics whose webhooks leave many events waiting.

use anyhow::Context;
use rados::Local;
use s3::Session;
use std::time::Duration;
use steward_core::Check;
use tokio::time::timeout;

pub const WEBHOOK_BACKLOG: &str = "S3_WEBHOOK_BACKLOG";

/// For all topics. A pool that does not answer has checks of its own.
const TIMEOUT: Duration = Duration::from_secs(30);

async fn backlogs(rados: &Local) -> anyhow::Result<Vec<Check>> {
    let Some(store) = Session::find_store(rados).await? else { return Ok(Vec::new()) };

    let mut checks = Vec::new();
    for topic in store.topics(None).await? {
        let stats = store.queue_stats(&topic).await?;

        // The line has no count, since each new text is written to the monitors.
        let subject = format!("{}:{}", topic.owner, topic.name);
        if stats.is_full {
            let line = format!("{subject} has a full queue, so its buckets refuse changes");
            checks.push(Check::error(WEBHOOK_BACKLOG, line));
        } else if stats.is_backlogged {
            let line = format!("{subject} has many events that wait for its webhook");
            checks.push(Check::warning(WEBHOOK_BACKLOG, line));
        }
    }
    Ok(checks)
}

/// One round. `before` are the checks of the last one, which stay if this one fails.
pub async fn check(rados: Local, before: Vec<Check>) -> Vec<Check> {
    let result = timeout(TIMEOUT, backlogs(&rados)).await.context("no answer").flatten();
    result.unwrap_or_else(|e| {
        tracing::warn!("the queues of S3's topics are not checked: {e:#}");
        before
    })
}
