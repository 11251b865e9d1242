//! `health`, `health mute`, `health unmute`.

use crate::health;
use crate::health::Mute;
use crate::health::{checks, overall};
use crate::run::Run::{self, Across, Health, Report};
use crate::state::{PendingState, View};
use crate::volatile::VolatileState;
use command::print::pretty_timespan_span;
use command::{Answer, CommandRequest, done, fail, need, render};
use serde_json::{Map, Value, json};
use std::time::Duration;
use types::Errno;
use types::servicemap::{HealthCheckMap, HealthStatus};

pub(crate) const COMMANDS: &[(&str, Run)] =
    &[("health", Report(health)), ("health mute", Across(mute)), ("health unmute", Health(unmute))];

/// The `health` object of `health` and `status`.
pub(crate) fn health_json(v: &View, checks: &HealthCheckMap, detail: bool) -> Value {
    let mut list = Map::new();
    for (code, c) in checks.iter() {
        let mut j =
            json!({"severity": c.severity.name(), "summary": {"message": c.summary, "count": c.count}});
        if detail {
            j["detail"] = c.detail.iter().map(|d| json!({ "message": d })).collect();
        }
        j["muted"] = v.health.mutes.get(code).is_some().into();
        list.insert(code.clone(), j);
    }

    let mutes: Vec<Value> = v
        .health
        .mutes
        .iter()
        .map(|(code, m)| {
            let mut j = json!({ "code": code });
            if !m.until.is_zero() {
                j["ttl"] = m.until.to_string().into();
            }
            j["sticky"] = m.sticky.into();
            j["summary"] = m.summary.clone().into();
            j["count"] = m.count.into();
            j
        })
        .collect();
    json!({"status": overall(v, checks).name(), "checks": list, "mutes": mutes})
}

/// What a monitor answers to `ceph ping`.
pub fn pong(v: &View, volatile: &VolatileState) -> Value {
    let health = health_json(v, &checks(v, volatile), false);
    json!({"health": health, "mon_status": crate::mon::commands::mon_status_json(v, volatile)})
}

/// What a manager is told of the cluster every few seconds: `mon_status`, and `health detail`.
pub(crate) fn digest(v: &View, volatile: &VolatileState) -> (bytes::Bytes, bytes::Bytes) {
    let health = health_json(v, &checks(v, volatile), true);
    let text = |v: &Value| command::print::compact(v).into();
    (text(&crate::mon::commands::mon_status_json(v, volatile)), text(&health))
}

/// `(muted: A(59m) B)`, or nothing.
pub(crate) fn muted_text(v: &View) -> Option<String> {
    let list: Vec<String> = v
        .health
        .mutes
        .iter()
        .map(|(code, m)| {
            if m.until > v.now {
                format!("{code}({})", pretty_timespan_span(m.until.since(v.now).as_secs_f64()))
            } else {
                code.clone()
            }
        })
        .collect();
    (!list.is_empty()).then(|| format!("(muted: {})", list.join(" ")))
}

fn health(v: &View, volatile: &VolatileState, a: &CommandRequest) -> Answer {
    let checks = checks(v, volatile);
    let detail = a.text("detail") == "detail";
    let out = health_json(v, &checks, detail);
    let overall = overall(v, &checks);
    let muted = muted_text(v);
    render(a, &out, || {
        let mut text = overall.name().to_owned();
        let mut sorted: Vec<_> =
            checks.iter().filter(|(code, _)| v.health.mutes.get(code).is_none()).collect();
        sorted.sort_by_key(|x| x.1.severity);

        let parts: Vec<String> = sorted.iter().map(|(_, c)| c.summary.clone()).collect();
        if !parts.is_empty() {
            text.push_str(&format!(" {}", parts.join("; ")));
        }

        if let Some(m) = muted {
            text.push_str(if parts.is_empty() { " " } else { "; " });
            text.push_str(&m);
        }

        text.push('\n');
        if detail {
            let all = checks.iter().map(|(c, k)| (c, k, v.health.mutes.get(c)));
            let mut all: Vec<_> = all.collect();
            all.sort_by_key(|x| x.1.severity);
            for (code, c, mute) in all {
                let mark = mute.map_or_else(String::new, |m| {
                    let left = m.until.since(v.now).as_secs_f64();
                    let ttl = if m.until > v.now {
                        format!(" ttl {}", pretty_timespan_span(left))
                    } else {
                        String::new()
                    };
                    format!("(MUTED{ttl}{}) ", if m.sticky { ", STICKY" } else { "" })
                });
                text.push_str(&format!("{mark}{} {code}: {}\n", c.severity.tag(), c.summary));
                for d in &c.detail {
                    text.push_str(&format!("    {d}\n"));
                }
            }
        }

        text
    })
}

/// A duration, or stock's words (with its spelling) for why it is none.
fn parse_ttl(text: &str) -> Result<Duration, String> {
    let t = text.trim();
    let at = t.find(|c: char| !c.is_ascii_digit()).unwrap_or(t.len());
    let n: u64 = t[..at].parse().map_err(|_| "expected digit".to_owned())?;
    let unit = match t[at..].trim() {
        "" | "s" | "sec" | "second" | "seconds" => 1,
        "m" | "min" | "minute" | "minutes" => 60,
        "h" | "hr" | "hour" | "hours" => 3600,
        "d" | "day" | "days" => 86_400,
        "w" | "wk" | "week" | "weeks" => 7 * 86_400,
        unit => return Err(format!("unrecogized unit '{unit}'")),
    };
    n.checked_mul(unit).map(Duration::from_secs).ok_or_else(|| "expected digit".to_owned())
}

fn mute(v: &View, volatile: &VolatileState, d: &mut PendingState<'_>, a: &CommandRequest) -> Answer {
    let code = need(a, "code")?;
    let sticky = a.flag("sticky");
    let ttl = match a.str("ttl") {
        None => None,
        Some(t) => match parse_ttl(&t) {
            Ok(d) => Some(d),
            Err(why) => return fail(Errno::EINVAL, format!("invalid duration: {t} ({why})")),
        },
    };

    let checks = checks(v, volatile);
    let c = checks.get(&code);
    if c.is_none() && !sticky {
        return fail(Errno::ENOENT, format!("health alert {code} is not currently raised"));
    }

    let m = Mute {
        until: ttl.map_or(types::Utime::ZERO, |d| v.now + d),
        sticky,
        summary: c.map_or_else(String::new, |c| c.summary.clone()),
        count: c.map_or(0, |c| c.count),
    };
    d.health.mutes.set(code, m);
    done("")
}

fn unmute(v: &View, health: &mut health::Pending<'_>, a: &CommandRequest) -> Answer {
    match a.str("code") {
        Some(code) => health.mutes.remove(&code),
        None => {
            let all: Vec<String> = v.health.mutes.iter().map(|(k, _)| k.clone()).collect();
            all.iter().for_each(|k| health.mutes.remove(k));
        }
    }

    done("")
}

/// Used by `status`: the worst severity's name.
pub(crate) fn status_name(v: &View, checks: &HealthCheckMap) -> &'static str {
    let s: HealthStatus = overall(v, checks);
    s.name()
}
