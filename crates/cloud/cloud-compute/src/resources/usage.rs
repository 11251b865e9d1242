//! `os-simple-tenant-usage`: what the servers of projects have used in a span of time.
//!
//! A page counts servers, not projects. The sums are those of the page; clients add the pages up.

use crate::query;
use cloud_state::compute::{Server, ServersBy, VmState};
use cloud_state::{Ctx, Reply, State, Timestamp};
use http_core::query::timestamp;
use http_core::{Answer, Cut, Fault};
use serde_json::{Value, json};

/// The span that is asked for. It ends now at the latest.
#[derive(Clone, Copy)]
struct Period {
    start: Timestamp,
    end: Timestamp,
}

impl Period {
    fn of(ctx: &Ctx<'_>) -> Result<Period, Fault> {
        let bound = |key: &str| match ctx.request.query(key).filter(|text| !text.is_empty()) {
            Some(text) => timestamp(key, &text),
            None => Ok(ctx.now),
        };
        let start = bound("start")?;
        let end = bound("end")?;
        if start > end {
            return Err(Fault::bad_request(
                "Invalid start time. The start time cannot occur after the end time.",
            ));
        }

        Ok(Period { start: start.into(), end: end.min(ctx.now).into() })
    }

    /// The hours of it in which a server existed. `None` if there are none.
    fn hours(self, s: &Server) -> Option<f64> {
        let from = s.launched?.max(self.start);
        let to = s.ended.unwrap_or(self.end).min(self.end);
        (from <= to).then(|| to.since(from).as_secs_f64() / 3600.0)
    }
}

fn disk_gib(s: &Server) -> u64 {
    s.size.disk_gib + s.size.ephemeral_gib
}

fn server_json(ctx: &Ctx<'_>, period: Period, s: &Server) -> Value {
    let uptime = s.launched.map(|launched| s.ended.unwrap_or(ctx.now.into()).since(launched).as_secs());
    json!({
        "hours": period.hours(s), "flavor": s.size.name, "instance_id": s.id, "name": s.name,
        "tenant_id": s.project, "memory_mb": s.size.ram_mib, "local_gb": disk_gib(s), "vcpus": s.size.vcpus,
        "started_at": s.launched.map(Timestamp::micros), "ended_at": s.ended.map(Timestamp::micros),
        "state": if s.vm_state == VmState::Deleted { "terminated" } else { s.vm_state.word() }, "uptime": uptime,
    })
}

/// The usage by some servers of one project.
fn project_json(ctx: &Ctx<'_>, period: Period, servers: &[&Server], is_detailed: bool) -> Value {
    let Some(first) = servers.first() else { return json!({}) };
    let total = |amount: fn(&Server) -> u64| -> f64 {
        servers.iter().filter_map(|s| Some(amount(s) as f64 * period.hours(s)?)).sum()
    };
    let mut usage = json!({
        "tenant_id": first.project, "total_local_gb_usage": total(disk_gib),
        "total_vcpus_usage": total(|s| s.size.vcpus.into()), "total_memory_mb_usage": total(|s| s.size.ram_mib),
        "total_hours": total(|_| 1), "start": period.start.micros(), "stop": period.end.micros(),
    });

    if is_detailed {
        usage["server_usages"] = servers.iter().map(|s| server_json(ctx, period, s)).collect();
    }

    usage
}

/// The servers that existed in the period, ordered by project and id, and cut to the page.
fn page<'s>(ctx: &Ctx<'_>, period: Period, mut servers: Vec<&'s Server>) -> Result<Cut<&'s Server>, Fault> {
    let paging = query::paging(ctx, 40)?;
    servers.retain(|s| period.hours(s).is_some() || paging.marker.as_ref() == Some(&s.id));
    servers.sort_by(|a, b| (&a.project, &a.id).cmp(&(&b.project, &b.id)));
    paging.cut(servers, |s| &s.id).ok_or_else(|| query::unknown_marker(ctx))
}

/// `GET /os-simple-tenant-usage`: all projects.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Reply {
    query::only_keys(ctx, 75, &["start", "end", "detailed", "limit", "marker"])?;
    let period = Period::of(ctx)?;
    let is_detailed = ctx.request.query("detailed").as_deref() == Some("1");
    let page = page(ctx, period, state.compute.servers.iter().collect())?;
    let projects = page.items.chunk_by(|a, b| a.project == b.project);
    let usages: Value = projects.map(|servers| project_json(ctx, period, servers, is_detailed)).collect();
    let mut body = json!({"tenant_usages": usages});
    query::link_next(ctx, &mut body, "tenant_usages_links", &page, |s| &s.id);
    Ok(Answer::json(200, &body))
}

/// `GET /os-simple-tenant-usage/{project_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Reply {
    let project = ctx.param("project_id");

    query::only_keys(ctx, 75, &["start", "end", "limit", "marker"])?;
    let period = Period::of(ctx)?;
    let all = &state.compute.servers;
    let servers = all.by(ServersBy::Project(project)).chain(all.by(ServersBy::Deleted(project)));
    let page = page(ctx, period, servers.collect())?;
    let mut body = json!({"tenant_usage": project_json(ctx, period, &page.items, true)});
    query::link_next(ctx, &mut body, "tenant_usage_links", &page, |s| &s.id);
    Ok(Answer::json(200, &body))
}
