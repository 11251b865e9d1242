//! Functions that most files of this crate need: the server that a path names, links, questions to hosts.

use cloud_api::compute::servers::{Link, Relation};
use cloud_state::compute::{QueryStatus, Server};
use cloud_state::feed::Topic;
use cloud_state::{Ctx, Halt, State};
use data_encoding::HEXLOWER;
use host_state::QuestionKind;
use http_core::Fault;
use serde_json::Value;
use sha2::{Digest, Sha224};

/// The server that the path names. One of another project is not there, but for administrators.
pub fn find<'s>(ctx: &Ctx<'_>, state: &'s State) -> Result<&'s Server, Fault> {
    find_if(ctx, state, |s| s.ended.is_none())
}

/// The same among all records, also those of deleted servers, that pass a test.
pub fn find_if<'s>(
    ctx: &Ctx<'_>,
    state: &'s State,
    test: impl Fn(&Server) -> bool,
) -> Result<&'s Server, Fault> {
    let id = ctx.param("server_id");
    let sees = |s: &&Server| test(s) && ctx.caller().sees(&s.project);
    let found = state.compute.servers.get(id).filter(sees);
    found.ok_or_else(|| Fault::not_found(format!("Instance {id} could not be found.")))
}

/// Refuses a change of a locked server. Administrators pass.
pub fn check_lock(ctx: &Ctx<'_>, s: &Server) -> Result<(), Fault> {
    if s.locked && !ctx.caller().is_admin() {
        return Err(Fault::conflict(format!("Instance {} is locked", s.id)));
    }
    Ok(())
}

/// Tells users which of their servers share a host, and nothing else about it.
pub fn host_id(project: &str, host: Option<&str>) -> String {
    let Some(host) = host else { return String::new() };
    HEXLOWER.encode(&Sha224::digest(format!("{project}{host}")))
}

/// The URL of a resource.
pub fn url(ctx: &Ctx<'_>, collection: &str, id: &str) -> String {
    format!("{}/v2.1/{collection}/{id}", ctx.root)
}

/// The link to a resource without the API's version.
pub fn bookmark(ctx: &Ctx<'_>, collection: &str, id: &str) -> Link {
    Link { rel: Relation::Bookmark, href: format!("{}/{collection}/{id}", ctx.root) }
}

/// Both links of a resource.
pub fn links(ctx: &Ctx<'_>, collection: &str, id: &str) -> Vec<Link> {
    vec![Link { rel: Relation::Itself, href: url(ctx, collection, id) }, bookmark(ctx, collection, id)]
}

/// Asks a host something about a server. The request waits until there is an answer.
pub fn query_host(ctx: &Ctx<'_>, host: &str, server: &str, about: QuestionKind) -> Result<Value, Halt> {
    let id = u64::from_le_bytes(ctx.request.random[..8].try_into().unwrap_or_default());
    match ctx.local.hosts.query(ctx.now, id, host, server, about) {
        QueryStatus::Answered(result) => result.map_err(|why| Fault::conflict(why).into()),
        QueryStatus::Pending => Err(Halt::Wait(vec![Topic::Reply(id).id()])),
        QueryStatus::NoAnswer => Err(no_answer(host).into()),
    }
}

fn no_answer(host: &str) -> Fault {
    Fault::busy(format!("Host {host} does not answer."))
}

/// The same for several hosts at once. The request goes on when each has answered, or is given up.
pub fn query_hosts(
    ctx: &Ctx<'_>,
    hosts: &[&str],
    server: &str,
    about: &QuestionKind,
) -> Result<Vec<Result<Value, Fault>>, Halt> {
    let first = u64::from_le_bytes(ctx.request.random[..8].try_into().unwrap_or_default());
    let numbered = || (0..).map(|n| first.wrapping_add(n)).zip(hosts);

    let mut awaited = Vec::new();
    for (id, host) in numbered() {
        if ctx.local.hosts.is_pending(ctx.now, id, host, server, about.clone()) {
            awaited.push(Topic::Reply(id).id());
        }
    }
    if !awaited.is_empty() {
        return Err(Halt::Wait(awaited));
    }

    let reply =
        |(id, host): (u64, &&str)| match ctx.local.hosts.query(ctx.now, id, host, server, about.clone()) {
            QueryStatus::Answered(result) => result.map_err(Fault::conflict),
            QueryStatus::Pending | QueryStatus::NoAnswer => Err(no_answer(host)),
        };
    Ok(numbered().map(reply).collect())
}
