//! Consoles of a server: the text of its console, and its screen.

use crate::common::{self, find};
use crate::input;
use cloud_state::compute::{ConsoleToken, Server};
use cloud_state::{Ctx, Reply, State, When};
use host_state::{About, Power};
use http_core::{Answer, Fault, Fields};
use serde_json::json;
use std::time::Duration;

/// Nova's `[consoleauth] token_ttl`.
const LIFE: Duration = Duration::from_secs(600);

/// `os-getConsoleOutput`: the host reads it.
pub fn output(ctx: &Ctx<'_>, _: &mut State, s: Server, f: Fields<'_>) -> Reply {
    // (-1 and null are all of it.)
    let lines = input::number(f, "length", -1..=i64::from(i32::MAX))?.and_then(|n| u32::try_from(n).ok());
    let Some(host) = &s.host else {
        return Err(Fault::conflict(format!("Instance {} is not ready", s.id)).into());
    };
    let text = common::ask(ctx, host, &s.id, About::Console(lines))?;
    Ok(Answer::json(200, &json!({"output": text})))
}

/// Lets somebody look at the screen for a while. Gives the address of the page that shows it.
fn open(ctx: &Ctx<'_>, state: &mut State, s: &Server, protocol: &str, kind: &str) -> Result<String, Fault> {
    match (protocol, kind) {
        ("vnc", "novnc") => {}
        ("vnc" | "spice" | "serial" | "rdp" | "mks", _) => {
            return Err(Fault::bad_request(format!("Unavailable console type {kind}.")));
        }
        _ => return Err(input::invalid("protocol", &protocol.into(), "It is no protocol of consoles")),
    }
    let host = s.host.as_ref().and_then(|h| state.compute.hosts.get(h)).filter(|_| s.power != Power::Off);
    let Some(host) = host else { return Err(Fault::conflict(format!("Instance {} is not ready", s.id))) };
    let Some(page) = host.facts.as_ref().and_then(|f| f.screens.clone()) else {
        return Err(Fault::bad_request(format!(
            "Unavailable console type {kind}: host {} has none.",
            host.name
        )));
    };
    let token = ctx.new_uuid();
    let name = host.name.clone();
    state.compute.consoles.put(ConsoleToken {
        token: token.clone(),
        server: s.id.clone(),
        host: name.clone(),
        kind: kind.to_owned(),
        until: When::from(ctx.now + LIFE),
    });
    state.compute.touch(&name);
    Ok(format!("{page}/vnc_auto.html?path=%3Ftoken%3D{token}"))
}

/// `POST /servers/{server_id}/remote-consoles`, from 2.6.
pub fn create(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    if !ctx.is_from(6) {
        return Err(Fault::not_found("The resource could not be found.").into());
    }
    let s = find(ctx, state)?.clone();
    let body = input::body(ctx.request, "remote_console")?;
    let f = Fields(&body);
    let (protocol, kind) = (f.need_text("protocol", 1..=20)?, f.need_text("type", 1..=20)?);
    let url = open(ctx, state, &s, protocol, kind)?;
    Ok(Answer::json(200, &json!({"remote_console": {"protocol": protocol, "type": kind, "url": url}})))
}
/// `os-getVNCConsole`, until 2.5.
pub fn old(ctx: &Ctx<'_>, state: &mut State, s: Server, f: Fields<'_>) -> Reply {
    if ctx.is_from(6) {
        return Err(Fault::bad_request("There is no such action: os-getVNCConsole").into());
    }
    let kind = f.need_text("type", 1..=20)?;
    let url = open(ctx, state, &s, "vnc", kind)?;
    Ok(Answer::json(200, &json!({"console": {"type": kind, "url": url}})))
}
/// `GET /os-console-auth-tokens/{token}`: what the page of the screen asks.
pub fn token(ctx: &Ctx<'_>, state: &State) -> Reply {
    let now = When::from(ctx.now);
    let found = state.compute.consoles.get(ctx.param("token")).filter(|s| s.until > now);
    let s = found.ok_or_else(|| Fault::not_found("Token not found"))?;
    let console =
        json!({"instance_uuid": s.server, "host": s.host, "port": null, "internal_access_path": null});
    Ok(Answer::json(200, &json!({"console": console})))
}
