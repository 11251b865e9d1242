//! The filters of `GET /servers`.
//!
//! As in Nova, most filters on text are regular expressions, and of a repeated key the last value counts.
//! Nova ignores some filters for members before 2.83. Here they work in all versions, unless they tell of
//! hosts.

use super::view;
use crate::hosts::scheduler;
use crate::{other_services, policy as rule, query};
use cloud_state::compute::{Server, ServersBy};
use cloud_state::list::Candidates;
use cloud_state::{Ctx, State, Timestamp};
use http_core::query::{TagFilter, boolean, invalid, parse_bool, unsigned};
use http_core::{Fault, time};
use regex_lite::Regex;
use std::collections::BTreeMap;

/// The longest regular expression.
const PATTERN_MAX: usize = 255;
/// Keys that are valid, but that [`filter`] does not read for everybody.
const OTHER_KEYS: &str = "all_tenants changes-before changes-since deleted soft_deleted status tags tags-any \
    not-tags not-tags-any limit marker offset sort sort_key sort_dir host hypervisor_hostname node locked \
    project_id tenant_id";
/// Columns that are tables of their own in Nova. It refuses them for administrators, and else ignores them.
const JOINED: &str =
    "block_device_mapping info_cache metadata pci_devices security_groups services system_metadata";
const STATUSES: &str = "ACTIVE BUILD DELETED ERROR HARD_REBOOT MIGRATING PASSWORD PAUSED REBOOT REBUILD RESCUE \
    RESIZE REVERT_RESIZE SHELVED SHELVED_OFFLOADED SHUTOFF SOFT_DELETED SUSPENDED VERIFY_RESIZE";
/// As `task_state`, it finds the servers that have any task. Nova has no such value.
const ANY_TASK: &str = "*";

type Filter = Box<dyn Fn(&State, &Server) -> bool>;

fn is_among(words: &str, word: &str) -> bool {
    words.split(' ').any(|w| w == word)
}

fn regex(key: &str, text: &str) -> Result<Regex, Fault> {
    let regex = (text.len() <= PATTERN_MAX).then(|| Regex::new(text).ok()).flatten();
    regex.ok_or_else(|| invalid(key, text, "a regular expression"))
}

/// The text that a pattern stands for, if it has no operator.
fn literal(pattern: &str) -> Option<String> {
    let is_operator = |c: &char| r"\.+*?()|[]{}^$".contains(*c);
    let mut chars = pattern.chars();
    let mut text = String::new();
    while let Some(c) = chars.next() {
        text.push(match c {
            '\\' => chars.next().filter(is_operator)?,
            _ if is_operator(&c) => return None,
            _ => c,
        });
    }

    Some(text)
}

/// A search reads every server, and most are for plain text. regex-lite has no fast path for that.
fn matcher(regex: Regex) -> impl Fn(String) -> bool {
    let caseless = regex.as_str().strip_prefix("(?i)").map(str::to_ascii_lowercase);
    let literal = literal(caseless.as_deref().unwrap_or(regex.as_str()));
    move |mut text| {
        let Some(literal) = &literal else { return regex.is_match(&text) };
        if caseless.is_some() {
            text.make_ascii_lowercase();
        }
        text.contains(literal)
    }
}

fn pattern(key: &str, text: &str, field: fn(&State, &Server) -> Option<String>) -> Result<Filter, Fault> {
    let is_match = matcher(regex(key, text)?);
    Ok(Box::new(move |state, s| field(state, s).is_some_and(&is_match)))
}

/// A time of day to the second, or a pattern for the form that Nova's database prints: `2026-01-02 03:04:05`.
fn at_time(key: &str, text: &str, field: fn(&Server) -> Option<Timestamp>) -> Result<Filter, Fault> {
    if let Some(wanted) = time::parse_bound(text).filter(|_| text.contains('T')).map(Timestamp::from) {
        return Ok(Box::new(move |_, s| {
            field(s).map(Timestamp::whole_seconds) == Some(wanted.whole_seconds())
        }));
    }

    let regex = regex(key, text)?;
    let printed = |t: Timestamp| t.seconds().replace('T', " ").replace('Z', "");
    Ok(Box::new(move |_, s| field(s).is_some_and(|t| regex.is_match(&printed(t)))))
}

fn number(key: &str, text: &str, field: fn(&Server) -> u64) -> Result<Filter, Fault> {
    let wanted = unsigned(key, text)?;
    Ok(Box::new(move |_, s| field(s) == wanted))
}

/// The filter that one pair of the query stands for, if any.
fn filter(ctx: &Ctx<'_>, key: &str, text: String, is_all: bool) -> Result<Option<Filter>, Fault> {
    let has_all_filters = rule::ALLOW_ALL_FILTERS.allows(ctx);
    let filter: Filter = match key {
        "name" | "display_name" => pattern(key, &text, |_, s| Some(s.name.clone()))?,
        "description" | "display_description" => pattern(key, &text, |_, s| s.description.clone())?,
        "hostname" => pattern(key, &text, |_, s| Some(s.hostname.clone()))?,
        "key_name" => pattern(key, &text, |_, s| s.key.as_ref().map(|k| k.name.clone()))?,
        "reservation_id" => pattern(key, &text, |_, s| Some(s.reservation.clone()))?,
        "access_ip_v4" => pattern(key, &text, |_, s| Some(s.access_v4.clone()))?,
        "access_ip_v6" => pattern(key, &text, |_, s| Some(s.access_v6.clone()))?,
        "kernel_id" | "ramdisk_id" => pattern(key, &text, |_, _| Some(String::new()))?,
        "locked_by" => pattern(key, &text, |_, s| s.locked_by().map(str::to_owned))?,
        "root_device_name" => {
            pattern(key, &text, |_, s| s.disks.first().map(|d| format!("/dev/{}", d.target)))?
        }
        "node" | "hypervisor_hostname" if has_all_filters => pattern(key, &text, |_, s| s.host.clone())?,
        "availability_zone" => pattern(key, &text, |state, s| {
            s.host.as_ref().map(|h| scheduler::zone(&state.compute, h)).or_else(|| s.zone.clone())
        })?,
        "created_at" => at_time(key, &text, |s| Some(s.created))?,
        "launched_at" => at_time(key, &text, |s| s.launched)?,
        "terminated_at" => at_time(key, &text, |s| s.ended)?,
        "launch_index" => number(key, &text, |s| s.launch_index.into())?,
        "power_state" => number(key, &text, |s| s.power_state().into())?,
        "progress" => number(key, &text, |_| 0)?,
        "ip" | "ip6" => {
            let regex = regex(key, &text)?;
            let is_v6 = key == "ip6";
            Box::new(move |state, s| {
                let mut addresses =
                    other_services::addresses(state, s, false).into_values().flatten().map(|a| a.addr);
                addresses.any(|a| a.contains(':') == is_v6 && regex.is_match(&a))
            })
        }
        "image" | "image_ref" => Box::new(move |_, s| s.image.as_deref().unwrap_or_default() == text),
        "flavor" => Box::new(move |_, s| s.size.flavor == text),
        "uuid" => Box::new(move |_, s| s.id == text),
        "user_id" => Box::new(move |_, s| s.user == text),
        "project_id" | "tenant_id" if is_all => Box::new(move |_, s| s.project == text),
        "host" if has_all_filters => Box::new(move |_, s| s.host.as_ref() == Some(&text)),
        "vm_state" => Box::new(move |_, s| s.vm_state.word() == text),
        "task_state" if text == ANY_TASK => Box::new(|_, s| s.task_state().is_some()),
        "task_state" => Box::new(move |_, s| s.task_state().map_or("", |t| t.word()) == text),
        "locked" if ctx.is_from(73) => {
            let wanted = boolean(key, &text)?;
            Box::new(move |_, s| s.locked == wanted)
        }
        "config_drive" | "auto_disk_config" => {
            // A server without a config drive shows empty text.
            let wanted = !text.is_empty() && boolean(key, &text)?;
            let is_drive = key == "config_drive";
            Box::new(move |_, s| wanted == if is_drive { s.config_drive } else { s.auto_disk })
        }
        _ if is_among(JOINED, key) || key.starts_with('_') => {
            return if has_all_filters {
                Err(Fault::bad_request(format!("Invalid filter field: {key}.")))
            } else {
                Ok(None)
            };
        }
        _ if is_among(OTHER_KEYS, key) || !ctx.is_from(75) => return Ok(None),
        _ => return Err(query::unknown_key(key)),
    };
    Ok(Some(filter))
}

/// The statuses that are asked for; `None` for all. Unknown ones match nothing.
fn statuses(ctx: &Ctx<'_>) -> Result<Option<Vec<String>>, Fault> {
    let requested = ctx.request.query_all("status");
    let known: Vec<String> =
        requested.iter().map(|s| s.to_uppercase()).filter(|s| is_among(STATUSES, s)).collect();
    if !requested.is_empty() && known.is_empty() && ctx.is_from(38) {
        return Err(Fault::bad_request("Invalid status value"));
    }

    Ok((!requested.is_empty()).then_some(known))
}

/// The servers that a request may list, and a test for its filters.
pub fn select<'s>(
    ctx: &Ctx<'_>,
    state: &'s State,
) -> Result<(Candidates<'s, Server>, impl Fn(&Server) -> bool + use<'s>), Fault> {
    let request = ctx.request;
    let has_all_filters = rule::ALLOW_ALL_FILTERS.allows(ctx);
    let is_all = request.switch("all_tenants")?;
    if is_all {
        rule::ALL_TENANTS.check(ctx)?;
    }

    let mut filters = Vec::new();
    for (key, text) in request.queries().collect::<BTreeMap<_, _>>() {
        filters.extend(filter(ctx, &key, text, is_all)?);
    }

    let statuses = statuses(ctx)?;
    let changes = query::changes(ctx)?;
    let tags = if ctx.is_from(26) { TagFilter::of(request) } else { TagFilter::default() };
    let includes_deleted = statuses.iter().flatten().any(|s| s == "DELETED");
    if includes_deleted && !has_all_filters {
        return Err(Fault::forbidden("Only administrators may list deleted instances"));
    }

    // Whether deleted servers are listed, or the others; `None` for both.
    let deleted =
        match request.query("deleted").filter(|_| has_all_filters).map(|t| parse_bool(&t) == Some(true)) {
            Some(true) => Some(true),
            _ if includes_deleted => None,
            None if changes.is_some() => None,
            _ => Some(false),
        };

    let project = match is_all {
        true => request.query_all("project_id").pop().or_else(|| request.query_all("tenant_id").pop()),
        false => Some(ctx.caller().project().unwrap_or_default().to_owned()),
    };

    let has_failed = statuses.as_ref().is_some_and(|all| all == &["ERROR"]);
    let has_task = request.query_all("task_state").last().is_some_and(|task| task == ANY_TASK);
    let live = match project.as_deref() {
        None => ServersBy::All,
        Some(project) if has_task => ServersBy::Busy(project),
        Some(project) if has_failed => ServersBy::Failed(project),
        Some(project) => ServersBy::Project(project),
    };

    let gone = project.as_deref().map_or(ServersBy::AllDeleted, ServersBy::Deleted);
    let keys = [(deleted != Some(true)).then_some(live), (deleted != Some(false)).then_some(gone)];
    let candidates = Candidates::Ranked(state.compute.servers.select(keys.into_iter().flatten()));
    let matches = move |s: &Server| {
        statuses.as_ref().is_none_or(|all| all.iter().any(|w| w == view::status(s).as_str()))
            // `updated` is shown without its fraction, and clients send that back.
            && changes.as_ref().is_none_or(|c| *c.start() <= s.updated && s.updated.whole_seconds() <= *c.end())
            && tags.matches(|wanted| s.tags.iter().any(|t| t == wanted))
            && filters.iter().all(|f| f(state, s))
    };
    Ok((candidates, matches))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_search_for_plain_text_agrees_with_the_regular_expression() {
        let patterns =
            ["", "web", "Web", r"b\.1", "b.1", r"\\", r"\d", r"\W", "^w", "x|1", "Ä", "ä", "b 1", "#"];
        let texts = ["", "web.1", "WEB-1", "aWeb 1", r"a\b", "Ä", "ä#"];
        for pattern in patterns.iter().flat_map(|p| [p.to_string(), format!("(?i){p}")]) {
            let regex = Regex::new(&pattern).unwrap();
            let is_match = matcher(regex.clone());
            for text in texts {
                assert_eq!(is_match(text.into()), regex.is_match(text), "{pattern} in {text}");
            }
        }

        assert_eq!(literal(r"web\.1").as_deref(), Some("web.1"));
    }
}
