//! The paths below `/import`, all for administrators. The catalog does not list them.

use crate::{batch, handover};
use cloud_api::import::{Kind, PoolImage, PoolImages, PoolQuery, Status};
use cloud_api::{Invalid, Success};
use cloud_route::{Query, route};
use cloud_state::compute::ImportedBy;
use cloud_state::rights::{Grant, Rule};
use cloud_state::service::{no_jobs, none_finished};
use cloud_state::storage::CephPool;
use cloud_state::{Ctx, Halt, Service, State};
use http_core::{Fault, Form};

const ADMIN: Rule = Rule {
    name: "import",
    grants: &[Grant::Admin],
    refusal: |_| Fault::forbidden("Only administrators import."),
};

fn refusal(Invalid { field, reason, .. }: Invalid) -> Fault {
    Fault::bad_request(format!("Invalid input for {}: {reason}", field.as_deref().unwrap_or("the body")))
}

/// The routes, and their rule.
pub const SERVICE: Service = Service {
    kind: "import",
    name: "import",
    endpoint: "",
    prefix: "/import",
    port: 0,
    form: Form::Identity,
    microversions: None,
    routes: &[
        route!(Get, "/status", ADMIN, status),
        route!(Get, "/pools/{pool}", ADMIN, images),
        route!(Post, "/records", ADMIN, batch::store),
        route!(Post as Leader, "/dry-runs/{id}", ADMIN, batch::dry_run),
        route!(Delete as Leader, "/dry-runs/{id}", ADMIN, batch::forget),
        route!(Post as Read, "/units", ADMIN, handover::units),
        route!(Post, "/hand-over", ADMIN, handover::hand_over),
        route!(Post as Read, "/hand-over/dry-run", ADMIN, handover::dry_run),
        route!(Post, "/hand-back", ADMIN, handover::hand_back),
        route!(Post, "/commit", ADMIN, handover::commit),
    ],
    absent: &[],

    jobs: no_jobs,
    finished: none_finished,
};

fn pools(state: &State) -> impl Iterator<Item = (String, &CephPool)> {
    let storage = state.storage();
    let fixed =
        [("images", &storage.images.pool), ("disks", &storage.disks.pool), ("backups", &storage.backups)];
    let backends =
        storage.backends.values().map(|backend| (format!("backend:{}", backend.name), &backend.pool));
    fixed.into_iter().map(|(role, pool)| (role.to_owned(), pool)).chain(backends)
}

fn status(_: &Ctx<'_>, state: &State) -> Result<Success<Status>, Halt> {
    let count = |kind: &Kind| state.compute.imported.totals(ImportedBy::Kind(kind.as_str())).count as u64;
    let counts = Kind::ALL.iter().map(|kind| (kind.as_str().to_owned(), count(kind)));
    Ok(Success::new(Status {
        records: counts.filter(|(_, count)| *count > 0).collect(),
        pools: pools(state).map(|(role, pool)| (role, pool.name.clone())).collect(),
    }))
}

fn images(ctx: &Ctx<'_>, state: &State, Query(query): Query<PoolQuery>) -> Result<Success<PoolImages>, Halt> {
    let pool = pools(state).find(|(role, _)| role == ctx.param("pool"));
    let (_, pool) = pool.ok_or_else(|| Fault::not_found("The cloud has no such pool."))?;
    let found = match &query.image {
        Some(name) => cloud_volume::inventory(ctx, pool, Some(name))?,
        None => cloud_volume::directory(ctx, pool)?,
    };
    let images = found.into_iter().map(|image| PoolImage {
        name: image.name,
        bytes: image.bytes,
        snapshots: image.snapshots.into_iter().map(|(name, _)| name).collect(),
    });
    Ok(Success::new(PoolImages { images: images.collect() }))
}
