//! What the operator's web pages need beside stock's API.

use crate::guests::open_disks;
use crate::{DrainProgress, other_services};
use cloud_api::compute::operator::{Drain, DrainedServer};
use cloud_api::{NoContent, Success};
use cloud_state::compute::Server;
use cloud_state::storage::Location;
use cloud_state::{Ctx, Halt, Reply, State};
use http_core::Answer;

/// `GET /operator`: its rule says who may see the clusters and the log of changes. The shell reads those.
/// `POST /operator/cluster`: its rule says who may change the cluster, which the shell does, too.
pub fn admit(_: &Ctx<'_>, _: &State) -> Result<NoContent, Halt> {
    Ok(NoContent::EMPTY)
}

/// `GET /operator/records`. The shell answers with a file in place of this, so its description has no type.
pub fn admit_backup(_: &Ctx<'_>, _: &State) -> Reply {
    Ok(Answer::empty(204))
}

/// `POST /hosts/{host}/drain`: disables the host, and gives each of its servers that is not busy one try.
pub fn drain(ctx: &Ctx<'_>, state: &mut State) -> Result<Success<Drain>, Halt> {
    let report = crate::drain(ctx, state, ctx.param("host"), None)?;
    let server = |(id, (name, progress)): (String, _)| match progress {
        DrainProgress::Stuck(why) => DrainedServer { id: id.into(), name, stuck: Some(why) },
        _ => DrainedServer { id: id.into(), name, stuck: None },
    };
    Ok(Success::new(Drain { servers: report.servers.into_iter().map(server).collect() }))
}

/// A server's RBD images, each with its device and the id of its volume.
pub fn images<'s>(
    state: &'s State,
    s: &'s Server,
) -> impl Iterator<Item = (&'s str, Option<&'s str>, Location)> {
    let rescue = s.rescue.iter().map(|name| ("rescue", None, state.storage().disks.pool.locate(name)));
    s.disks
        .iter()
        .filter(|d| open_disks::has_image(s, d))
        .filter_map(|d| Some((d.target.as_str(), d.volume(), other_services::location(state, d)?)))
        .chain(rescue)
}

/// `DELETE /operator/members/{name}`.
pub fn remove_member(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    state.members.begin_removal(&ctx.local.members, ctx.param("name"))?;
    Ok(NoContent::EMPTY)
}
