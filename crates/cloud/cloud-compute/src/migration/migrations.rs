//! The records of migrations. A cold migration, a resize and an evacuation are tasks of their server, and
//! their records only follow these. A live migration leads its server's task (`live_migration.rs`).

use cloud_state::compute::{Migration, MigrationKind, MigrationStatus, MigrationsBy, Server};
use cloud_state::table::Row;
use cloud_state::{Ctx, State, Timestamp};
use levels::CloudLevel;

/// A server keeps so many records, the newest.
const KEPT_MAX: usize = 100;

/// The user and the project of a request. An operator's command has none.
pub fn initiator(ctx: &Ctx<'_>) -> Option<(String, String)> {
    let caller = ctx.caller.as_ref()?;
    Some((caller.token.user.clone(), caller.project().unwrap_or_default().to_owned()))
}

/// Records a migration whose task begins next, while the server is still on its source. Format level 1
/// keeps no records.
pub fn record(
    state: &mut State,
    s: &Server,
    kind: MigrationKind,
    target: Option<String>,
    uuid: String,
    initiator: Option<(String, String)>,
    now: Timestamp,
) -> Option<Migration> {
    if state.level() < CloudLevel::V2 {
        return None;
    }

    task_failed(state, &s.id, now, "Another migration took its place.", true);
    let all = &mut state.compute;
    let keys: Vec<String> = all.migrations.by(MigrationsBy::Server(&s.id)).map(Row::key).collect();
    for old in keys.iter().take((keys.len() + 1).saturating_sub(KEPT_MAX)) {
        all.migrations.remove(old);
    }

    let (status, then) = match kind {
        MigrationKind::Live => (MigrationStatus::Queued, None),
        MigrationKind::Cold | MigrationKind::Resize => {
            (MigrationStatus::Migrating, Some(MigrationStatus::Finished))
        }
        MigrationKind::Evacuation => (MigrationStatus::PreMigrating, Some(MigrationStatus::Done)),
    };

    let (user, project) = initiator.unzip();
    let migration = Migration {
        number: all.number("migration"),
        uuid,
        server: s.id.clone(),
        kind,
        status,
        source: s.host.clone(),
        target,
        user,
        project,
        created: now,
        updated: now,
        then,
        live: None,
        fault: None,
        is_rebalancing: false,
    };
    all.migrations.put(migration.clone());
    Some(migration)
}

/// The migration of a server that is in progress.
pub fn active<'s>(state: &'s State, server: &str) -> Option<&'s Migration> {
    state.compute.migrations.by(MigrationsBy::Active(server)).next()
}

/// `running, to host2, 40%`.
pub fn progress_text(migration: &Migration) -> String {
    let mut text =
        format!("{}, to {}", migration.status.word(), migration.target.as_deref().unwrap_or_default());
    if let Some(progress) = migration.live.as_ref().and_then(|live| live.progress).filter(|p| p.total > 0) {
        let copied = progress.total.saturating_sub(progress.remaining);
        text.push_str(&format!(", {}%", copied.saturating_mul(100) / progress.total));
    }
    text
}

/// A server's task has ended well.
pub fn task_finished(state: &mut State, server: &str, now: Timestamp) {
    if let Some(m @ Migration { then: Some(status), .. }) = active(state, server).cloned() {
        state.compute.migrations.put(Migration { status, then: None, fault: None, updated: now, ..m });
    }
}

/// A server's task has failed. Unless that `is_final`, it goes on and may still end well.
pub fn task_failed(state: &mut State, server: &str, now: Timestamp, why: &str, is_final: bool) {
    if let Some(m) = active(state, server).filter(|m| m.then.is_some()).cloned() {
        let then = m.then.filter(|_| !is_final);
        let fault = Some(why.to_owned());
        let status = MigrationStatus::Error;
        state.compute.migrations.put(Migration { status, then, fault, updated: now, ..m });
    }
}

/// The migration or resize that waits for its user is confirmed, or begins to be reverted.
pub fn conclude(state: &mut State, server: &str, now: Timestamp, is_confirmed: bool) {
    let last = state.compute.migrations.by(MigrationsBy::Server(server)).last();
    let Some(m) = last.filter(|m| m.status == MigrationStatus::Finished).cloned() else { return };
    let (status, then) = match is_confirmed {
        true => (MigrationStatus::Confirmed, None),
        false => (MigrationStatus::Reverting, Some(MigrationStatus::Reverted)),
    };
    state.compute.migrations.put(Migration { status, then, updated: now, ..m });
}
