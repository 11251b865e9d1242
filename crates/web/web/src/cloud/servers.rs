//! Servers: their list, page, console and log. `server_forms` has their forms.

use super::images::IMAGES;
use super::json::Json;
use super::resource::{Listing, Operation, Outcome, Resource, no_page, status};
use super::server_forms;
use super::session::Session;
use super::volumes::VOLUMES;
use crate::format::{bytes, escape, words};
use crate::{Action, Block, Cell, Column, Html, Live, Page, Response, Row, Section, Table, Tone, Visit};
use askama::Template;
use http_core::Method;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Duration;

const LOG_LINES: u32 = 1000;
/// A guest's output is no commit, so the log's page asks by the clock.
const LOG_PERIOD: Duration = Duration::from_secs(3);

const fn action(
    name: &'static str,
    label: &'static str,
    warning: &'static str,
    body: fn() -> Value,
) -> Operation {
    Operation { name, label, warning, body: Some(body) }
}

const START: Operation = action("start", "Start", "The guest boots.", || json!({"os-start": null}));
const STOP: Operation =
    action("stop", "Stop", "The guest shuts down. Its disks stay.", || json!({"os-stop": null}));
const REBOOT: Operation =
    action("reboot", "Reboot", "The guest is asked to restart.", || json!({"reboot": {"type": "SOFT"}}));
const DELETE: Operation =
    Operation::delete("Disks that were made with a server go with it. This cannot be undone.");

/// The operations of one server, each with the statuses in which it is offered.
const OPERATIONS: &[(Operation, &[&str])] = &[
    (START, &["SHUTOFF"]),
    (STOP, &["ACTIVE", "ERROR"]),
    (REBOOT, &["ACTIVE"]),
    (
        action(
            "reset",
            "Reset",
            "The guest loses what it has not written.",
            || json!({"reboot": {"type": "HARD"}}),
        ),
        &["ACTIVE", "PAUSED", "ERROR", "REBOOT"],
    ),
    (action("pause", "Pause", "The guest stands still, in memory.", || json!({"pause": null})), &["ACTIVE"]),
    (action("unpause", "Continue", "The guest runs on.", || json!({"unpause": null})), &["PAUSED"]),
    (action("resume", "Resume", "The guest runs on.", || json!({"resume": null})), &["SUSPENDED"]),
    (
        action("shelve", "Shelve", "The guest shuts down, and leaves its host.", || json!({"shelve": null})),
        &["ACTIVE", "SHUTOFF"],
    ),
    (
        action("unshelve", "Unshelve", "The server gets a host, and boots.", || json!({"unshelve": null})),
        &["SHELVED", "SHELVED_OFFLOADED"],
    ),
    (
        action("confirm", "Confirm resize", "The new flavor stays.", || json!({"confirmResize": null})),
        &["VERIFY_RESIZE"],
    ),
    (
        action("revert", "Revert resize", "The old flavor comes back.", || json!({"revertResize": null})),
        &["VERIFY_RESIZE"],
    ),
];

pub static SERVERS: Resource = Resource {
    title: "Servers",
    noun: ("server", "servers"),
    url: "/dashboard/servers",
    api: "/compute/v2.1/servers",
    keys: ("server", "servers"),
    listing: Listing::Api(search),
    columns: &[
        Column("Name", "display_name"),
        Column("Status", "vm_state"),
        Column("Addresses", ""),
        Column("Flavor", ""),
        Column("Created", "created_at"),
    ],
    row: |server| {
        let (flavor, created) = (server["flavor"].text("original_name"), Cell::time(server.text("created")));
        Row::new(
            server.id(),
            [SERVERS.link(server), status(server), addresses(server), Cell::text(flavor), created],
        )
    },
    create: "Create server",
    empty: "No servers yet. Upload an image, create a network, and then create a server.",
    operations: &[START, STOP, REBOOT, DELETE],
};

/// The API takes a regular expression.
fn search(text: &str) -> String {
    let literal = |c: char| if "\\.+*?()|[]{}^$".contains(c) { format!("\\{c}") } else { c.to_string() };
    format!("name={}", escape(&format!("(?i){}", text.chars().take(60).map(literal).collect::<String>())))
}

fn addresses(server: &Value) -> Cell {
    let networks = server["addresses"].as_object().into_iter().flat_map(|networks| networks.values());
    Cell::list(networks.filter_map(Value::as_array).flatten().map(|address| Cell::code(address.text("addr"))))
}

pub async fn route(s: &Session, visit: &Visit, path: &[&str]) -> Outcome {
    if let Some((operation, _)) = OPERATIONS.iter().find(|(op, _)| path == [op.name]) {
        return SERVERS.operate(s, visit, operation).await;
    }
    match path {
        ["new"] => server_forms::create(s, visit).await,
        [id, rest @ ..] if !SERVERS.has(path) => {
            let server = &SERVERS.get(s, id).await?;
            match rest {
                [] => show(s, server).await,
                ["console"] => console(s, visit, server).await,
                ["log"] => log(s, server).await,
                ["graphs"] => super::usage::page(s, visit, server, SERVERS.url_of(id)).await,
                ["rename"] => SERVERS.rename(s, visit, server).await,
                ["resize"] => server_forms::resize(s, visit, server).await,
                ["image"] => server_forms::save_image(s, visit, server).await,
                ["attach"] => server_forms::attach(s, visit, server).await,
                ["detach", volume] => server_forms::detach(s, visit, server, volume).await,
                ["groups"] => server_forms::groups(s, visit, server).await,
                ["floating"] => server_forms::floating(s, visit, server).await,
                _ => Err(no_page()),
            }
        }
        _ => SERVERS.serve(s, visit, path).await,
    }
}

async fn show(s: &Session, server: &Value) -> Outcome {
    let (id, state, flavor) = (server.id(), server.text("status"), &server["flavor"]);
    let form = |label, form| SERVERS.form_button(label, server, form);
    let mut page = SERVERS.item_page(server);
    if matches!(state, "ACTIVE" | "RESCUE" | "VERIFY_RESIZE") {
        page = page.action(Action::post("Console", format!("{}/console", SERVERS.url_of(id))).primary());
    }
    page = page.action(form("Log", "log")).action(form("Graphs", "graphs"));
    if s.is_admin {
        page =
            page.action(Action::link("Host and storage", format!("/dashboard/admin/servers/{}", escape(id))));
    }
    let offered = OPERATIONS.iter().filter(|(_, states)| states.contains(&state));
    page = page.menu(offered.map(|(operation, _)| SERVERS.button(operation, id))).menu([
        form("Rename", "rename"),
        form("Resize", "resize"),
        form("Save as image", "image"),
        form("Set security groups", "groups"),
        form("Add floating address", "floating"),
        SERVERS.delete_button(id),
    ]);
    if let Some(message) = server["fault"]["message"].as_str() {
        page = page.with(Block::Notice(Tone::Bad, message.to_owned()));
    }
    let (name, memory) = (flavor.text("original_name"), bytes(flavor.number("ram") << 20));
    let groups: BTreeSet<&str> = server.items("security_groups").iter().map(Json::name).collect();
    let facts = vec![
        ("Addresses", addresses(server)),
        ("Flavor", Cell::list([Cell::text(name), Cell::text(format!("{} vCPU, {memory}", flavor["vcpus"]))])),
        ("Image", IMAGES.link_to(s, server["image"].id()).await),
        ("Security groups", Cell::list(groups.into_iter().map(Cell::text))),
        ("Key", Cell::text(server.text("key_name"))),
        ("Zone", Cell::text(server.text("OS-EXT-AZ:availability_zone"))),
        ("Created", Cell::time(server.text("created"))),
        ("ID", Cell::code(id)),
    ];

    let mut volumes = Vec::new();
    for attachment in
        s.list(&format!("{}/os-volume_attachments", SERVERS.api_of(id)), "volumeAttachments").await?
    {
        // Another project's volume, which an administrator has attached, cannot be read.
        let Ok(volume) = VOLUMES.get(s, attachment.text("volumeId")).await else { continue };
        let (size, device) =
            (Cell::bytes(volume.number("size") << 30), Cell::code(attachment.text("device")));
        let detach = SERVERS.form_button("Detach", server, &format!("detach/{}", escape(volume.id())));
        volumes.push(
            Row::new(volume.id(), [VOLUMES.link(&volume), status(&volume), size, device]).action(detach),
        );
    }
    let volumes =
        Table::new("volumes", &["Name", "Status", "Size", "Device"].map(|c| Column(c, "")), volumes);

    let history =
        s.list(&format!("{}/os-instance-actions?limit=10", SERVERS.api_of(id)), "instanceActions").await?;
    let event = |event: &Value| {
        let result = match event.text("message") {
            "" => Cell::text(""),
            message => Cell::badge(message, Tone::Bad),
        };
        let cells = [Cell::text(words(event.text("action"))), Cell::time(event.text("start_time")), result];
        Row::new(event.text("request_id"), cells)
    };
    let history = Table::new(
        "actions",
        &["Action", "Time", "Failure"].map(|c| Column(c, "")),
        history.iter().map(event),
    );
    let page = page
        .with(Block::Facts(facts))
        .with(Section::new("Volumes").action(form("Attach volume", "attach")).with(volumes))
        .with(Section::new("History").with(history));
    Ok(page.into())
}

#[derive(Template)]
#[template(path = "console.html")]
struct Console<'a> {
    url: &'a str,
}

/// Frames the page that the server's host serves. It needs a POST, because it makes a token.
async fn console(s: &Session, visit: &Visit, server: &Value) -> Outcome {
    if !visit.is_post() {
        return Ok(Response::Redirect(SERVERS.url_of(server.id())));
    }
    let page = Page::new("Console").under(server.name(), SERVERS.url_of(server.id()));
    let path = format!("{}/remote-consoles", SERVERS.api_of(server.id()));
    let made =
        s.send(Method::Post, &path, json!({"remote_console": {"protocol": "vnc", "type": "novnc"}})).await;
    let url = match &made {
        Ok(made) => made["remote_console"].text("url"),
        Err(fault) => return Ok(page.with(Block::Notice(Tone::Warn, fault.message.clone())).into()),
    };
    // The host has named it.
    if !["http://", "https://"].iter().any(|scheme| url.starts_with(scheme)) {
        return Ok(page
            .with(Block::Notice(Tone::Bad, "The host's console has no web address.".into()))
            .into());
    }
    let origin = url.split('/').take(3).collect::<Vec<_>>().join("/");
    Ok(page.framing(origin).with(Html::of(&Console { url })).into())
}

async fn log(s: &Session, server: &Value) -> Outcome {
    let path = format!("{}/action", SERVERS.api_of(server.id()));
    let block = match s.send(Method::Post, &path, json!({"os-getConsoleOutput": {"length": LOG_LINES}})).await
    {
        Ok(log) if log.text("output").is_empty() => Block::Text("The guest has written nothing yet.".into()),
        Ok(log) => Block::Log("The guest's output", printable(log.text("output"))),
        Err(fault) => Block::Notice(Tone::Warn, fault.message),
    };
    Ok(Page::new("Log")
        .under(server.name(), SERVERS.url_of(server.id()))
        .live(Live::Every(LOG_PERIOD))
        .with(block)
        .into())
}

/// Without a terminal's control sequences.
fn printable(output: &str) -> String {
    let mut parts = output.split("\x1b[");
    let first = parts.next();
    let rest = parts.map(|part| part.split_once(|c| matches!(c, '@'..='~')).map_or(part, |(_, text)| text));
    first
        .into_iter()
        .chain(rest)
        .flat_map(str::chars)
        .filter(|c| !c.is_control() || "\n\t".contains(*c))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_loses_its_colors_and_keeps_its_text() {
        assert_eq!(printable("[\x1b[0;32m OK \x1b[0m] up\r\n\x07"), "[ OK ] up\n");
    }
}
