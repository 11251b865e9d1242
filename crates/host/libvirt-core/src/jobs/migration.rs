//! The calls behind each [`MigrationStep`].

use super::context::JobContext;
use super::emulation::can_move_live;
use super::power::{cut, find, find_if_exists};
use crate::calls::{
    AbortJob, IsPersistent, JobStatistics, MIGRATE_AUTO_CONVERGE, MIGRATE_LIVE, MIGRATE_PAUSED,
    MIGRATE_PERSIST_DEST, MigrateBegin, MigrateConfirm, MigrateFinish, MigratePerform, MigratePrepare,
    MigrationDowntime,
};
use crate::command::{Fault, Outcome};
use crate::migration::MigrationStep;
use crate::refusal::ErrorNumber;
use crate::values::{Param, Record, Value};
use crate::xml::Element;
use uuid::Uuid;

/// Without `CHANGE_PROTECTION`, so Begin holds no job that somebody would have to end.
const FLAGS: u32 = MIGRATE_LIVE | MIGRATE_AUTO_CONVERGE;

fn text(field: &str, text: String) -> Param {
    Param { field: field.to_owned(), value: Value::Text(text) }
}

fn uri(socket: &str) -> Param {
    text("migrate_uri", format!("unix://{socket}"))
}

pub(super) async fn step(ctx: &JobContext, uuid: Uuid, step: MigrationStep) -> Result<Outcome, Fault> {
    match step {
        MigrationStep::Begin => {
            let domain = find(ctx, uuid).await?;
            let (cookie, xml) = ctx.call(MigrateBegin { domain, params: Vec::new(), flags: FLAGS }).await?;
            return Ok(Outcome::Begun { xml, cookie });
        }
        MigrationStep::Prepare { domain, xml, cookie, socket } => {
            let xml = domain.incoming(Element::parse(&xml)?).map_err(Fault::Precondition)?;
            let params = vec![text("destination_xml", xml.to_xml()), uri(&socket)];
            let (cookie, _uri) = ctx.call(MigratePrepare { params, cookie, flags: FLAGS }).await?;
            return Ok(Outcome::Cookie(cookie));
        }
        // `PERSIST_DEST` here would send the source's definition along, with the source's paths.
        MigrationStep::Perform { cookie, socket } => {
            let domain = find(ctx, uuid).await?;
            let params = vec![uri(&socket)];
            let flags = if can_move_live(ctx, &domain).await? { FLAGS } else { FLAGS & !MIGRATE_LIVE };
            let perform = MigratePerform { domain, to: None, params, cookie, flags };
            return ctx.call(perform).await.map(Outcome::Cookie);
        }
        MigrationStep::Finish { name, cookie, paused } => {
            let flags = FLAGS | MIGRATE_PERSIST_DEST | if paused { MIGRATE_PAUSED } else { 0 };
            let params = vec![text("destination_name", name)];
            ctx.call(MigrateFinish { params, cookie, flags, cancelled: 0 }).await?;
        }
        MigrationStep::Confirm { cookie, cancelled } => confirm(ctx, uuid, cookie, cancelled).await?,
        MigrationStep::Abort => {
            let Some(domain) = find_if_exists(ctx, uuid).await? else { return Ok(Outcome::Done) };
            match ctx.call(AbortJob { domain }).await {
                Err(fault) if fault.is(ErrorNumber::OPERATION_INVALID) => {}
                other => other?,
            }
        }
        MigrationStep::Discard => return discard(ctx, uuid).await.map(Outcome::Arrived),
        MigrationStep::Progress => return progress(ctx, uuid).await,
        MigrationStep::SetDowntime(limit) => {
            let ms = u64::try_from(limit.as_millis()).unwrap_or(u64::MAX);
            ctx.call(MigrationDowntime { domain: find(ctx, uuid).await?, ms, flags: 0 }).await?;
        }
    }

    Ok(Outcome::Done)
}

async fn confirm(ctx: &JobContext, uuid: Uuid, cookie: String, cancelled: bool) -> Result<(), Fault> {
    let Some(domain) = find_if_exists(ctx, uuid).await? else { return Ok(()) };
    let call =
        MigrateConfirm { domain, params: Vec::new(), cookie, flags: FLAGS, cancelled: cancelled.into() };
    match ctx.call(call).await {
        // The job has ended with an earlier connection, or Perform has failed.
        Err(fault) if fault.is(ErrorNumber::OPERATION_INVALID) && cancelled => Ok(()),
        Err(fault) if fault.is(ErrorNumber::OPERATION_INVALID) => cut(ctx, uuid).await,
        other => other,
    }
}

async fn is_persistent(ctx: &JobContext, uuid: Uuid) -> Result<bool, Fault> {
    let Some(domain) = find_if_exists(ctx, uuid).await? else { return Ok(false) };
    Ok(ctx.call(IsPersistent { domain }).await? != 0)
}

/// True if the guest may have run here.
async fn discard(ctx: &JobContext, uuid: Uuid) -> Result<bool, Fault> {
    let discarded = async {
        if is_persistent(ctx, uuid).await? {
            return Ok(true);
        }
        cut(ctx, uuid).await?;
        // The Finish of an earlier connection may have overtaken us.
        is_persistent(ctx, uuid).await
    };

    match discarded.await {
        // A domain that is not persistent goes with its QEMU.
        Err(fault) if fault.is(ErrorNumber::NO_DOMAIN) => Ok(false),
        other => other,
    }
}

async fn progress(ctx: &JobContext, uuid: Uuid) -> Result<Outcome, Fault> {
    let domain = find(ctx, uuid).await?;
    let (_kind, params) = ctx.call(JobStatistics { domain: domain.clone(), flags: 0 }).await?;
    let record = Record { domain, params };
    let count = |field| record.number(field).and_then(|n| u64::try_from(n).ok()).unwrap_or_default();
    Ok(Outcome::Progress {
        total: count("memory_total"),
        processed: count("memory_processed"),
        remaining: count("memory_remaining"),
        rounds: count("memory_iteration"),
    })
}
