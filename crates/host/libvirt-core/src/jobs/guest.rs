//! Commands about a running guest that a client waits for: counters, its password, its file systems, an
//! interrupt.

use super::context::JobContext;
use super::power::find;
use crate::calls::{AgentCommand, Nmi, STATISTICS_AT_ONCE, STATISTICS_COUNTERS, Statistics};
use crate::command::Fault;
use crate::values::{Record, Value};
use crate::xdr::Hidden;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use host_state::diagnostics::{Counters, Figures};
use serde_json::json;
use std::collections::BTreeMap;
use uuid::Uuid;

/// Seconds that a guest's agent has for a command.
const AGENT_TIMEOUT: i32 = 5;

/// The numbers whose names begin with `prefix`, without it.
fn figures(record: &Record, prefix: &str) -> Figures {
    let figure = |field: &str| {
        Some((field.strip_prefix(prefix)?.to_owned(), u64::try_from(record.number(field)?).ok()?))
    };
    record.params.iter().filter_map(|param| figure(&param.field)).collect()
}

/// The figures of each device of a kind, by the devices' names.
fn devices(record: &Record, kind: &str) -> BTreeMap<String, Figures> {
    let named = record.params.iter().filter_map(|param| {
        let prefix = param.field.strip_suffix("name").filter(|prefix| prefix.starts_with(kind))?;
        let Value::Text(name) = &param.value else { return None };
        Some((name.clone(), figures(record, prefix)))
    });
    named.collect()
}

pub(super) async fn count(ctx: &JobContext, uuid: Uuid) -> Result<Counters, Fault> {
    let domains = vec![find(ctx, uuid).await?];
    let call = Statistics { domains, statistics: STATISTICS_COUNTERS, flags: STATISTICS_AT_ONCE };
    let record = ctx.call(call).await?.pop().ok_or(Fault::NoDomain(uuid))?;
    let cpus = (0..).map(|n| figures(&record, &format!("vcpu.{n}.")));
    Ok(Counters {
        cpus: cpus.take_while(|figures| !figures.is_empty()).collect(),
        memory: figures(&record, "balloon."),
        disks: devices(&record, "block."),
        interfaces: devices(&record, "net."),
    })
}

/// libvirt's own call for this has no timeout, so a guest could hold one of libvirt's few workers for ever.
pub(super) async fn set_password(
    ctx: &JobContext,
    uuid: Uuid,
    user: &str,
    password: &Hidden,
) -> Result<(), Fault> {
    let domain = find(ctx, uuid).await?;
    let arguments =
        json!({"username": user, "password": STANDARD.encode(password.bytes()), "crypted": false});
    let command = json!({"execute": "guest-set-user-password", "arguments": arguments}).to_string();
    ctx.call(AgentCommand { domain, command, timeout: AGENT_TIMEOUT, flags: 0 }).await.map(drop)
}

/// As with the password, libvirt's own calls have no timeout.
pub(super) async fn freeze(ctx: &JobContext, uuid: Uuid, freezes: bool) -> Result<u64, Fault> {
    let domain = find(ctx, uuid).await?;
    let command =
        json!({"execute": if freezes { "guest-fsfreeze-freeze" } else { "guest-fsfreeze-thaw" }}).to_string();
    let answer = ctx.call(AgentCommand { domain, command, timeout: 2 * AGENT_TIMEOUT, flags: 0 }).await?;
    let answer: serde_json::Value = serde_json::from_str(&answer.unwrap_or_default()).unwrap_or_default();
    Ok(answer["return"].as_u64().unwrap_or(0))
}

pub(super) async fn interrupt(ctx: &JobContext, uuid: Uuid) -> Result<(), Fault> {
    let domain = find(ctx, uuid).await?;
    ctx.call(Nmi { domain, flags: 0 }).await
}
