//! Lists of servers: filters, order and pages as clients ask for them.

use super::server::{Life, Server};
use super::view::{self, Form};
use super::{others, place};
use crate::When;
use crate::ctx::{Ctx, Reply};
use crate::list::{Key, Listed, page};
use crate::state::State;
use http_core::{Answer, Fault, time};
use regex_lite::Regex;
use serde_json::{Value, json};

/// The longest pattern for a name or an address.
const PATTERN_MAX: usize = 255;

impl Listed for Server {
    const SORT_KEYS: &'static [&'static str] = &[
        "access_ip_v4",
        "access_ip_v6",
        "auto_disk_config",
        "availability_zone",
        "config_drive",
        "created_at",
        "display_description",
        "display_name",
        "host",
        "hostname",
        "image_ref",
        "instance_type_id",
        "kernel_id",
        "key_name",
        "launch_index",
        "launched_at",
        "locked",
        "locked_by",
        "node",
        "power_state",
        "progress",
        "project_id",
        "ramdisk_id",
        "root_device_name",
        "task_state",
        "terminated_at",
        "updated_at",
        "user_id",
        "uuid",
        "vm_state",
    ];
    fn id(&self) -> &str {
        &self.id
    }
    fn sort_key(&self, name: &str) -> Key {
        let when = |t: Option<When>| t.map_or(Key::Nothing, |t| t.as_micros().into());
        match name {
            "created_at" => self.created.as_micros().into(),
            "updated_at" => self.updated.as_micros().into(),
            "launched_at" => when(self.launched),
            "terminated_at" => when(self.ended),
            "display_name" => self.name.as_str().into(),
            "display_description" => (&self.description).into(),
            "host" | "node" => (&self.host).into(),
            "hostname" => self.hostname.as_str().into(),
            "image_ref" => (&self.image).into(),
            "instance_type_id" => self.size.flavor.as_str().into(),
            "availability_zone" => (&self.zone).into(),
            "key_name" => (&self.key.as_ref().map(|k| k.name.clone())).into(),
            "launch_index" => u64::from(self.launch_index).into(),
            "project_id" => self.project.as_str().into(),
            "user_id" => self.user.as_str().into(),
            "uuid" => self.id.as_str().into(),
            "vm_state" => self.life.word().into(),
            "task_state" => self.doing().map_or(Key::Nothing, Key::from),
            "locked" => u64::from(self.locked).into(),
            _ => Key::Nothing,
        }
    }
}

type Filter = Box<dyn Fn(&State, &Server) -> bool>;

fn pattern(name: &str, text: &str) -> Result<Regex, Fault> {
    let fine = (text.len() <= PATTERN_MAX).then(|| Regex::new(text).ok()).flatten();
    fine.ok_or_else(|| {
        Fault::bad_request(format!("Invalid filter {name}: '{text}' is no regular expression."))
    })
}
fn at(name: &str, text: &str) -> Result<When, Fault> {
    let time = time::parse(text).map(When::from);
    time.ok_or_else(|| {
        let says = format!(
            "Invalid input for query parameters {name}. Value: {text}. '{text}' is not a 'date-time'"
        );
        Fault::bad_request(says)
    })
}
fn is_true(text: &str) -> bool {
    matches!(text.to_lowercase().as_str(), "true" | "1" | "yes" | "on" | "t" | "y")
}
fn tags(text: &str) -> Vec<String> {
    text.split(',').map(str::to_owned).collect()
}

/// The filter that one pair of the query stands for. Unknown ones are ignored, as Nova does.
fn filter(ctx: &Ctx<'_>, name: &str, text: String) -> Result<Option<Filter>, Fault> {
    let is_admin = ctx.caller().has("admin");
    let filter: Filter = match name {
        "name" => {
            let p = pattern(name, &text)?;
            Box::new(move |_, s| p.is_match(&s.name))
        }
        "ip" | "ip6" => {
            let (p, is_v6) = (pattern(name, &text)?, name == "ip6");
            Box::new(move |state, s| {
                let all = others::addresses(state, s, false);
                let nets = all.as_object().into_iter().flat_map(|o| o.values()).filter_map(Value::as_array);
                nets.flatten()
                    .filter_map(|a| a["addr"].as_str())
                    .any(|a| a.contains(':') == is_v6 && p.is_match(a))
            })
        }
        "image" => Box::new(move |_, s| s.image.as_deref().unwrap_or_default() == text),
        "flavor" => Box::new(move |_, s| s.size.flavor == text),
        "uuid" => Box::new(move |_, s| s.id == text),
        "reservation_id" => Box::new(move |_, s| s.reservation == text),
        "key_name" => Box::new(move |_, s| s.key.as_ref().is_some_and(|k| k.name == text)),
        "user_id" => Box::new(move |_, s| s.user == text),
        "project_id" | "tenant_id" if is_admin => Box::new(move |_, s| s.project == text),
        "host" | "node" | "hypervisor_hostname" if is_admin => {
            Box::new(move |_, s| s.host.as_ref() == Some(&text))
        }
        "availability_zone" => {
            Box::new(move |state, s| s.host.as_ref().is_some_and(|h| place::zone(&state.compute, h) == text))
        }
        "config_drive" => Box::new(move |_, s| s.config_drive == is_true(&text)),
        "description" => {
            let p = pattern(name, &text)?;
            Box::new(move |_, s| s.description.as_ref().is_some_and(|d| p.is_match(d)))
        }
        "vm_state" => Box::new(move |_, s| s.life.word() == text),
        "task_state" => Box::new(move |_, s| s.doing().unwrap_or_default() == text),
        "locked" if ctx.is_from(73) => Box::new(move |_, s| s.locked == is_true(&text)),
        "changes-since" => {
            let from = at(name, &text)?;
            Box::new(move |_, s| s.updated >= from)
        }
        "changes-before" if ctx.is_from(66) => {
            let until = at(name, &text)?;
            Box::new(move |_, s| s.updated <= until)
        }
        "tags" if ctx.is_from(26) => Box::new(move |_, s| tags(&text).iter().all(|t| s.tags.contains(t))),
        "tags-any" if ctx.is_from(26) => Box::new(move |_, s| tags(&text).iter().any(|t| s.tags.contains(t))),
        "not-tags" if ctx.is_from(26) => {
            Box::new(move |_, s| !tags(&text).iter().all(|t| s.tags.contains(t)))
        }
        "not-tags-any" if ctx.is_from(26) => {
            Box::new(move |_, s| !tags(&text).iter().any(|t| s.tags.contains(t)))
        }
        _ => return Ok(None),
    };
    Ok(Some(filter))
}

fn chosen<'s>(ctx: &Ctx<'_>, state: &'s State) -> Result<Vec<&'s Server>, Fault> {
    let request = ctx.request;
    let is_admin = ctx.caller().has("admin");
    let is_all = request.query("all_tenants").is_some_and(|t| t.is_empty() || is_true(&t));
    if is_all && !is_admin {
        let says = "Policy doesn't allow os_compute_api:servers:detail:get_all_tenants to be performed.";
        return Err(Fault::forbidden(says));
    }
    let mut filters = Vec::new();
    let mut statuses = Vec::new();
    for (name, text) in request.queries() {
        match name.as_str() {
            "status" => statuses.push(text.to_uppercase()),
            _ => filters.extend(filter(ctx, &name, text)?),
        }
    }
    let wants_ended = request.query("changes-since").is_some()
        || request.query("changes-before").is_some()
        || is_admin && request.query("deleted").is_some_and(|t| is_true(&t))
        || is_admin && statuses.iter().any(|s| s == "DELETED");
    let only_ended = is_admin && request.query("deleted").is_some_and(|t| is_true(&t));
    if statuses.iter().any(|s| s == "DELETED") && !is_admin {
        return Err(Fault::forbidden("Only administrators may list deleted instances"));
    }
    let own = ctx.caller().project().unwrap_or_default();
    let servers: Vec<&Server> = match is_all {
        true => state.compute.servers.iter().filter(|s| s.ended.is_none() || wants_ended).collect(),
        false => {
            let ended = state.compute.servers.by(&format!("ended/{own}")).filter(|_| wants_ended);
            state.compute.servers.by(&format!("project/{own}")).chain(ended).collect()
        }
    };
    let fits = |s: &&Server| {
        (!only_ended || s.ended.is_some())
            && (statuses.is_empty() || statuses.iter().any(|w| w == view::status(s)))
            && filters.iter().all(|f| f(state, s))
    };
    Ok(servers.into_iter().filter(fits).collect())
}

fn listed(ctx: &Ctx<'_>, state: &State, show: impl Fn(&Server) -> Value) -> Reply {
    let Some(cut) = page(ctx.request, chosen(ctx, state)?, 1000)? else {
        let marker = ctx.request.query("marker").unwrap_or_default();
        return Err(Fault::bad_request(format!("marker [{marker}] not found")).into());
    };
    let mut body = json!({"servers": cut.items.iter().map(|s| show(s)).collect::<Value>()});
    if let Some(last) = cut.items.last().filter(|_| cut.more) {
        let next = format!("{}{}", ctx.request.host, ctx.request.next_page(&last.id));
        body["servers_links"] = json!([{"rel": "next", "href": next}]);
    }
    Ok(Answer::json(200, &body))
}
/// `GET /servers`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Reply {
    listed(ctx, state, |s| view::short(ctx, s))
}
/// `GET /servers/detail`.
pub fn detail(ctx: &Ctx<'_>, state: &State) -> Reply {
    listed(ctx, state, |s| view::json(ctx, state, s, Form::Detail))
}

/// Usage by a project's servers in a span of time, in hours.
fn usage(s: &Server, from: When, to: When) -> Option<(f64, Value)> {
    let begun = s.launched?.max(from);
    let ended = s.ended.unwrap_or(to).min(to);
    if ended < begun {
        return None;
    }
    let hours = ended.since(begun).as_secs_f64() / 3600.0;
    let state = if s.life == Life::Deleted { "terminated" } else { s.life.word() };
    let uptime = s.ended.unwrap_or(to).since(s.launched?).as_secs();
    Some((
        hours,
        json!({
            "hours": hours, "flavor": s.size.name, "instance_id": s.id, "name": s.name, "tenant_id": s.project,
            "memory_mb": s.size.ram_mib, "local_gb": s.size.disk_gib + s.size.ephemeral_gib,
            "vcpus": s.size.vcpus, "started_at": s.launched.map(When::micros),
            "ended_at": s.ended.map(When::micros), "state": state, "uptime": uptime,
        }),
    ))
}
fn usage_of(state: &State, project: &str, from: When, to: When, with_servers: bool) -> Option<Value> {
    let live = state.compute.servers.by(&format!("project/{project}"));
    let all = live.chain(state.compute.servers.by(&format!("ended/{project}")));
    let (mut sums, mut servers) = ([0.0; 4], Vec::new());
    for s in all {
        let Some((hours, one)) = usage(s, from, to) else { continue };
        let disk = (s.size.disk_gib + s.size.ephemeral_gib) as f64;
        let of = [disk, f64::from(s.size.vcpus), s.size.ram_mib as f64, 1.0];
        sums.iter_mut().zip(of).for_each(|(sum, n)| *sum += n * hours);
        servers.push(one);
    }
    if servers.is_empty() {
        return None;
    }
    let mut all = json!({"tenant_id": project});
    if with_servers {
        all["server_usages"] = servers.into();
    }
    for (name, sum) in ["total_local_gb_usage", "total_vcpus_usage", "total_memory_mb_usage", "total_hours"]
        .into_iter()
        .zip(sums)
    {
        all[name] = sum.into();
    }
    (all["start"], all["stop"]) = (from.micros().into(), to.micros().into());
    Some(all)
}
fn span(ctx: &Ctx<'_>) -> Result<(When, When), Fault> {
    let of = |name: &str| {
        let text = ctx.request.query(name).filter(|t| !t.is_empty());
        let time = |t: &String| {
            time::parse(t).ok_or_else(|| Fault::bad_request(format!("Datetime is in invalid format: {t}")))
        };
        text.as_ref().map(time).transpose()
    };
    let (from, to) = (of("start")?.unwrap_or(ctx.now), of("end")?.unwrap_or(ctx.now));
    if from > to {
        return Err(Fault::bad_request(
            "Invalid start time. The start time cannot occur after the end time.",
        ));
    }
    Ok((from.into(), to.into()))
}
/// `GET /os-simple-tenant-usage`: all projects.
pub fn usages(ctx: &Ctx<'_>, state: &State) -> Reply {
    let (from, to) = span(ctx)?;
    let is_detailed = ctx.request.query("detailed").as_deref() == Some("1");
    let projects: std::collections::BTreeSet<&str> =
        state.compute.servers.iter().map(|s| s.project.as_str()).collect();
    let all: Value = projects.into_iter().filter_map(|p| usage_of(state, p, from, to, is_detailed)).collect();
    Ok(Answer::json(200, &json!({"tenant_usages": all})))
}
/// `GET /os-simple-tenant-usage/{project_id}`.
pub fn usage_of_project(ctx: &Ctx<'_>, state: &State) -> Reply {
    let project = ctx.param("project_id");
    if !ctx.caller().has("admin") && ctx.caller().project() != Some(project) {
        let says = "Policy doesn't allow os_compute_api:os-simple-tenant-usage:show to be performed.";
        return Err(Fault::forbidden(says).into());
    }
    let (from, to) = span(ctx)?;
    let usage = usage_of(state, project, from, to, true).unwrap_or_else(|| json!({}));
    Ok(Answer::json(200, &json!({"tenant_usage": usage})))
}
