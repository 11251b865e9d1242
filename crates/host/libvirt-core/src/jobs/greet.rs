//! The greeting that begins a connection; the list of all domains; secrets.

use super::hand::Hand;
use crate::calls::{
    AuthList, DefineSecret, Open, Register, STATISTICS_AT_ONCE, STATISTICS_STATE, SecretByUuid, SetSecret,
    Statistics, UndefineSecret,
};
use crate::event::WANTED;
use crate::order::{Fault, Observed, Outcome, Secret, SecretKind, State};
use crate::refusal::ErrorNumber;
use crate::values::Record;
use crate::xml::Element;
use uuid::Uuid;

/// Logs in and registers for events, then lists all domains: nothing can be missed between.
pub(super) async fn greet(hand: Hand, driver: String) -> Result<Outcome, Fault> {
    // (To root the daemon says that no login is needed, also where others must ask polkit.)
    let ways = hand.call(AuthList {}).await?;
    if !ways.is_empty() && !ways.contains(&0) {
        return Err(Fault::Login);
    }
    hand.call(Open { name: Some(driver), flags: 0 }).await?;
    for event in WANTED {
        hand.call(Register { event, domain: None }).await?;
    }
    observe(&hand).await
}

pub(super) async fn observe(hand: &Hand) -> Result<Outcome, Fault> {
    let all = Statistics { domains: Vec::new(), statistics: STATISTICS_STATE, flags: STATISTICS_AT_ONCE };
    let seen = |record: Record| Observed {
        state: State::of(record.number("state.state").unwrap_or_default()),
        reason: record.number("state.reason").and_then(|n| i32::try_from(n).ok()).unwrap_or_default(),
        uuid: record.domain.uuid,
        name: record.domain.name,
    };
    Ok(Outcome::Domains(hand.call(all).await?.into_iter().map(seen).collect()))
}

/// A secret that is there already only gets the value: stock's tools may have made it, with another usage.
pub(super) async fn keep(hand: &Hand, secret: Secret) -> Result<(), Fault> {
    let kept = match hand.call(SecretByUuid { uuid: secret.uuid }).await {
        Err(fault) if fault.is(ErrorNumber::NO_SECRET) => {
            let xml = description(&secret).to_xml();
            hand.call(DefineSecret { xml, flags: 0 }).await?
        }
        found => found?,
    };
    hand.call(SetSecret { secret: kept, value: secret.value, flags: 0 }).await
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

pub(super) async fn forget(hand: &Hand, uuid: Uuid) -> Result<(), Fault> {
    let found = async {
        let secret = hand.call(SecretByUuid { uuid }).await?;
        hand.call(UndefineSecret { secret }).await
    };
    match found.await {
        Err(fault) if fault.is(ErrorNumber::NO_SECRET) => Ok(()),
        other => other,
    }
}
