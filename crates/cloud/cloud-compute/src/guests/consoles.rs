//! Consoles of a server: its serial port with its log, and its graphical console.

use crate::common::{self, find};
use crate::policy as rule;
use cloud_api::Success;
use cloud_api::compute::actions::{
    Console, ConsoleOutput, ConsoleProtocol, ConsoleRequest, CreateRemoteConsole, GetConsoleOutput,
    GetVncConsole, RemoteConsoleResponse, VncConsoleResponse,
};
use cloud_state::compute::{ConsoleToken, Server};
use cloud_state::identity::Grantor;
use cloud_state::rights::RoleOptions;
use cloud_state::{Ctx, Halt, Reply, State, Timestamp, ToChange};
use host_state::{Power, QuestionKind};
use http_core::{Answer, Fault};
use levels::CloudLevel;
use serde_json::json;
use std::time::Duration;
use types::Utime;

/// Nova's `[consoleauth] token_ttl`.
const TOKEN_TTL: Duration = Duration::from_secs(600);
/// The type of a serial console.
pub const SERIAL: &str = "serial";

/// `os-getConsoleOutput`: the host reads it.
pub fn output(
    ctx: &Ctx<'_>,
    _: &mut State,
    s: Server,
    arguments: GetConsoleOutput,
) -> Result<Success<ConsoleOutput>, Halt> {
    let lines = arguments.length.and_then(|n| u32::try_from(n).ok());
    let Some(host) = &s.host else {
        return Err(Fault::conflict(format!("Instance {} is not ready", s.id)).into());
    };
    let text = common::query_host(ctx, host, &s.id, QuestionKind::Console(lines))?;
    Ok(Success::new(ConsoleOutput { output: text.as_str().unwrap_or_default().to_owned() }))
}

/// Makes a token for a console, and the URL that takes it: noVNC's page, or a serial port's WebSocket.
fn open(ctx: &Ctx<'_>, state: &mut State, s: &Server, request: ConsoleRequest) -> Result<Console, Fault> {
    let ConsoleRequest { protocol, kind } = request;
    let is_serial = (protocol, kind.as_str()) == (ConsoleProtocol::Serial, SERIAL);

    // An older agent would open VNC for its token.
    if is_serial {
        state.check_level(CloudLevel::V2, "serial consoles")?;
    }

    if !is_serial && (protocol, kind.as_str()) != (ConsoleProtocol::Vnc, "novnc") {
        return Err(Fault::bad_request(format!("Unavailable console type {kind}.")));
    }

    let host = s.host.as_ref().and_then(|h| state.compute.hosts.get(h)).filter(|_| s.power != Power::Off);
    let Some(host) = host else { return Err(Fault::conflict(format!("Instance {} is not ready", s.id))) };
    let Some(page) = host.facts.as_ref().and_then(|f| f.console_url.clone()) else {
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
        kind: kind.clone(),
        until: Timestamp::from(ctx.now + TOKEN_TTL),
        grantor: Grantor::of(&ctx.caller().token, state.level()),
    });

    state.compute.touch(&name);
    let url = match is_serial {
        true => format!("{}/?token={token}", page.replacen("http", "ws", 1)),
        false => format!("{page}/vnc_auto.html?path=%3Ftoken%3D{token}"),
    };
    Ok(Console { protocol, kind, url })
}

/// Withdraws the tokens of those who may no longer open these consoles. A host checks a token by itself, so
/// it must hear of that.
pub fn withdraw_tokens(state: &mut State, roles: &RoleOptions, now: Utime) {
    let is_void = |console: &&ConsoleToken| {
        let grantor = console.grantor.as_ref();
        let server = state.compute.servers.get(&console.server);
        server.is_some_and(|s| !roles.still_allows(&state.identity, now, grantor, rule::REMOTE_CONSOLES, s))
    };

    for console in state.compute.consoles.iter().filter(is_void).cloned().collect::<Vec<_>>() {
        state.compute.consoles.remove(&console.token);
        state.compute.touch(&console.host);
    }
}

/// `POST /servers/{server_id}/remote-consoles`.
pub fn create(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: CreateRemoteConsole,
) -> Result<Success<RemoteConsoleResponse>, Halt> {
    let s = find(ctx, state)?.to_change(ctx, rule::REMOTE_CONSOLES)?;
    Ok(Success::new(RemoteConsoleResponse { remote_console: open(ctx, state, &s, body.remote_console)? }))
}

/// `os-getVNCConsole`.
pub fn vnc(
    ctx: &Ctx<'_>,
    state: &mut State,
    s: Server,
    arguments: GetVncConsole,
) -> Result<Success<VncConsoleResponse>, Halt> {
    let request = ConsoleRequest { protocol: ConsoleProtocol::Vnc, kind: arguments.kind };
    Ok(Success::new(VncConsoleResponse { console: open(ctx, state, &s, request)? }))
}

/// `os-getSerialConsole`. It has the bodies of `os-getVNCConsole`.
pub fn serial(
    ctx: &Ctx<'_>,
    state: &mut State,
    s: Server,
    arguments: GetVncConsole,
) -> Result<Success<VncConsoleResponse>, Halt> {
    let request = ConsoleRequest { protocol: ConsoleProtocol::Serial, kind: arguments.kind };
    Ok(Success::new(VncConsoleResponse { console: open(ctx, state, &s, request)? }))
}

/// `GET /os-console-auth-tokens/{token}`: the server that a console's token is for.
pub fn token(ctx: &Ctx<'_>, state: &State) -> Reply {
    let now = Timestamp::from(ctx.now);
    let found = state.compute.consoles.get(ctx.param("token")).filter(|s| s.until > now);
    let s = found.ok_or_else(|| Fault::not_found("Token not found"))?;
    let console =
        json!({"instance_uuid": s.server, "host": s.host, "port": null, "internal_access_path": null});
    Ok(Answer::json(200, &json!({"console": console})))
}
