//! The handshake that begins a connection; the list of all domains; secrets.

use super::context::JobContext;
use crate::calls::{
    AuthList, DefineSecret, Open, Register, STATISTICS_AT_ONCE, STATISTICS_STATE, SecretByUuid, SetSecret,
    Statistics, UndefineSecret,
};
use crate::command::{Fault, Observed, Outcome, Secret, SecretKind, State};
use crate::event::SUBSCRIBED;
use crate::refusal::ErrorNumber;
use crate::values::Record;
use crate::xml::Element;
use uuid::Uuid;

/// Logs in and registers for events, then lists all domains: nothing can be missed between.
pub(super) async fn handshake(ctx: JobContext, driver: String) -> Result<Outcome, Fault> {
    // (To root the daemon says that no login is needed, also where others must ask polkit.)
    let auth_types = ctx.call(AuthList {}).await?;
    if !auth_types.is_empty() && !auth_types.contains(&0) {
        return Err(Fault::Login);
    }

    ctx.call(Open { name: Some(driver), flags: 0 }).await?;
    for event in SUBSCRIBED {
        ctx.call(Register { event, domain: None }).await?;
    }

    observe(&ctx).await
}

pub(super) async fn observe(ctx: &JobContext) -> Result<Outcome, Fault> {
    let all = Statistics { domains: Vec::new(), statistics: STATISTICS_STATE, flags: STATISTICS_AT_ONCE };
    let observed = |record: Record| Observed {
        state: State::of(record.number("state.state").unwrap_or_default()),
        reason: record.number("state.reason").and_then(|n| i32::try_from(n).ok()).unwrap_or_default(),
        uuid: record.domain.uuid,
        name: record.domain.name,
    };
    Ok(Outcome::Domains(ctx.call(all).await?.into_iter().map(observed).collect()))
}

/// A secret that is there already only gets the value: stock's tools may have made it, with another usage.
pub(super) async fn keep(ctx: &JobContext, secret: Secret) -> Result<(), Fault> {
    let kept = match ctx.call(SecretByUuid { uuid: secret.uuid }).await {
        Err(fault) if fault.is(ErrorNumber::NO_SECRET) => {
            let xml = description(&secret).to_xml();
            ctx.call(DefineSecret { xml, flags: 0 }).await?
        }
        found => found?,
    };
    ctx.call(SetSecret { secret: kept, value: secret.value, flags: 0 }).await
}

/// (`private`: libvirt gives the value to QEMU, and to nobody who asks.)
fn description(secret: &Secret) -> Element {
    let (kind, field) = match secret.kind {
        SecretKind::Ceph => ("ceph", "name"),
        SecretKind::Iscsi => ("iscsi", "target"),
        SecretKind::Luks => ("volume", "volume"),
    };

    let usage = Element::new("usage").with("type", kind).holding([Element::text(field, &secret.usage)]);
    Element::new("secret")
        .with("ephemeral", if secret.on_disk { "no" } else { "yes" })
        .with("private", "yes")
        .holding([Element::text("uuid", secret.uuid), usage])
}

pub(super) async fn forget(ctx: &JobContext, uuid: Uuid) -> Result<(), Fault> {
    let found = async {
        let secret = ctx.call(SecretByUuid { uuid }).await?;
        ctx.call(UndefineSecret { secret }).await
    };
    match found.await {
        Err(fault) if fault.is(ErrorNumber::NO_SECRET) => Ok(()),
        other => other,
    }
}
