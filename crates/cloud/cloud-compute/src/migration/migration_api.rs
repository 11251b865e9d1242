//! Migrations as administrators see them: `/os-migrations` and `/servers/{server_id}/migrations`.

use super::{live_migration, migrations};
use crate::common::{self, find};
use crate::policy as rule;
use crate::query;
use crate::servers::history;
use cloud_api::compute::migrations::{self as api, MigrationAction};
use cloud_api::{Accepted, Success};
use cloud_state::compute::{Migration, MigrationKind, MigrationStatus, MigrationsBy, Server};
use cloud_state::rights::Rule;
use cloud_state::table::Row;
use cloud_state::{Ctx, Halt, State, Timestamp, ToChange, list};
use http_core::Fault;

fn summary(state: &State, m: &Migration) -> api::MigrationSummary {
    let facts = m.target.as_ref().and_then(|host| state.compute.hosts.get(host)?.facts.as_ref());
    api::MigrationSummary {
        id: m.number.into(),
        uuid: m.uuid.clone(),
        status: m.status.word().to_owned(),
        source_compute: m.source.clone(),
        source_node: m.source.clone(),
        dest_compute: m.target.clone(),
        dest_node: m.target.clone(),
        dest_host: facts.map(|facts| facts.address.clone()),
        created_at: m.created.micros(),
        updated_at: m.updated.micros(),
        user_id: m.user.clone(),
        project_id: m.project.clone(),
    }
}

/// `GET /os-migrations`: the newest first.
pub fn history(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::Migrations>, Halt> {
    let mut keys = vec!["hidden", "host", "instance_uuid", "source_compute", "status", "migration_type"];
    keys.extend(["limit", "marker", "changes-since"]);
    keys.extend(ctx.is_from(66).then_some("changes-before"));
    keys.extend(["user_id", "project_id"].into_iter().filter(|_| ctx.is_from(80)));
    query::only_keys(ctx, 59, &keys)?;

    let paging = query::paging(ctx, 59)?;
    let span = if ctx.is_from(59) { query::changes(ctx)? } else { None };
    let is_hidden = ctx.request.switch("hidden")?;
    let [host, server, source, status, kind, user, project] =
        ["host", "instance_uuid", "source_compute", "status", "migration_type", "user_id", "project_id"]
            .map(|key| ctx.request.query(key).filter(|_| keys.contains(&key)));

    let fits = |wanted: &Option<String>, is: Option<&str>| wanted.is_none() || wanted.as_deref() == is;
    let matches = |m: &&Migration| {
        !is_hidden
            && (fits(&host, m.source.as_deref()) || fits(&host, m.target.as_deref()))
            && fits(&source, m.source.as_deref())
            && fits(&status, Some(m.status.word()))
            && fits(&kind, Some(m.kind.word()))
            && fits(&user, m.user.as_deref())
            && fits(&project, m.project.as_deref())
            && span.as_ref().is_none_or(|span| span.contains(&m.updated))
    };

    let all = &state.compute.migrations;
    let key_of = |uuid: &String| all.by(MigrationsBy::Uuid(uuid)).next().map(Row::key);
    let marker = paging.marker.as_ref().map(|uuid| key_of(uuid).ok_or_else(|| query::unknown_marker(ctx)));
    let marker = marker.transpose()?;
    let rows = server.as_ref().map_or_else(|| all.select_all(), |id| all.select([MigrationsBy::Server(id)]));
    let page =
        list::cut(rows.seek(marker.as_deref().map(|key| (0, key)), false).filter(matches), paging.limit);

    let one = |m: &&Migration| api::Migration {
        summary: summary(state, m),
        instance_uuid: m.server.as_str().into(),
        old_instance_type_id: None,
        new_instance_type_id: None,
        migration_type: m.kind.word().to_owned(),
        links: m
            .live
            .as_ref()
            .map(|_| common::links(ctx, &format!("servers/{}/migrations", m.server), &m.number.to_string())),
    };

    let migrations = page.items.iter().map(one).collect();
    Ok(Success::new(api::Migrations {
        migrations,
        migrations_links: query::next_link(ctx, &page, |m| &m.uuid),
    }))
}

/// The view of a live migration that is in progress.
fn in_progress_view(state: &State, m: &Migration) -> Option<api::ServerMigration> {
    let progress = m.live.as_ref()?.progress;
    let no_disks = progress.map(|_| 0);
    Some(api::ServerMigration {
        summary: summary(state, m),
        server_uuid: m.server.clone(),
        memory_total_bytes: progress.map(|p| p.total),
        memory_processed_bytes: progress.map(|p| p.processed),
        memory_remaining_bytes: progress.map(|p| p.remaining),
        disk_total_bytes: no_disks,
        disk_processed_bytes: no_disks,
        disk_remaining_bytes: no_disks,
    })
}

/// The server and the migration that the path names.
fn find_both<'s>(ctx: &Ctx<'_>, state: &'s State) -> Result<(&'s Server, &'s Migration), Fault> {
    let s = find(ctx, state)?;
    let id = ctx.param("migration_id");
    let m = id.parse().ok().and_then(|number| state.compute.migrations.get(&Migration::key_of(number)));
    let missing = || Fault::not_found(format!("Migration {id:.100} not found for instance {}", s.id));
    Ok((s, m.filter(|m| m.server == s.id).ok_or_else(missing)?))
}

/// `GET /servers/{server_id}/migrations`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::ServerMigrations>, Halt> {
    let active = migrations::active(state, &find(ctx, state)?.id).and_then(|m| in_progress_view(state, m));
    Ok(Success::new(api::ServerMigrations { migrations: active.into_iter().collect() }))
}

/// `GET /servers/{server_id}/migrations/{migration_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::ServerMigrationResponse>, Halt> {
    let (s, m) = find_both(ctx, state)?;
    let is_not = if m.kind == MigrationKind::Live { "in progress" } else { "live-migration" };
    let missing = || Fault::not_found(format!("Migration {} for server {} is not {is_not}.", m.number, s.id));
    Ok(Success::new(api::ServerMigrationResponse {
        migration: in_progress_view(state, m).ok_or_else(missing)?,
    }))
}

/// The migration that the path names, if it has one of these statuses. The action enters the history.
fn take(
    ctx: &Ctx<'_>,
    state: &mut State,
    rule: Rule,
    action: &str,
    statuses: &[MigrationStatus],
) -> Result<Migration, Fault> {
    let (s, m) = find_both(ctx, state)?;
    let s = s.to_change(ctx, rule)?;
    let m = m.clone();
    if migrations::active(state, &s.id).is_none_or(|m| m.live.is_none()) {
        let task = s.task_state().map_or("None", |task| task.word());
        return Err(Fault::conflict(format!(
            "Cannot '{action}' instance {} while it is in task_state {task}",
            s.id
        )));
    }

    if !statuses.contains(&m.status) {
        return Err(Fault::bad_request(format!(
            "Migration {} state of instance {} is {}. Cannot {action} while the migration is in this state.",
            m.number,
            s.id,
            m.status.word()
        )));
    }

    let row = history::begin(ctx, state, &s, &format!("live_migration_{action}"));
    history::end(state, &row, Timestamp::from(ctx.now), None);
    Ok(m)
}

/// `POST /servers/{server_id}/migrations/{migration_id}/action`: the source pauses the guest.
pub fn force_complete(ctx: &Ctx<'_>, state: &mut State, _: MigrationAction) -> Result<Accepted, Halt> {
    let mut m = take(
        ctx,
        state,
        rule::SERVERS_MIGRATIONS_FORCE_COMPLETE,
        "force_complete",
        &[MigrationStatus::Running],
    )?;
    m.live.iter_mut().for_each(|live| live.force_complete = true);
    live_migration::publish(state, m, Timestamp::from(ctx.now));
    Ok(Accepted::EMPTY)
}

/// `DELETE /servers/{server_id}/migrations/{migration_id}`.
pub fn abort(ctx: &Ctx<'_>, state: &mut State) -> Result<Accepted, Halt> {
    use MigrationStatus::{Cancelled, Preparing, Queued, Running};
    let statuses: &[_] = if ctx.is_from(65) { &[Queued, Preparing, Running] } else { &[Running] };
    let m = take(ctx, state, rule::SERVERS_MIGRATIONS_DELETE, "abort", statuses)?;
    live_migration::abort(
        state,
        m,
        Cancelled,
        "An administrator aborted it.".to_owned(),
        Timestamp::from(ctx.now),
    );

    Ok(Accepted::EMPTY)
}
