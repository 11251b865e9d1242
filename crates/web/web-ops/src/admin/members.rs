//! The cloud's members, and the health check about them.

use crate::storage::{self, Check};
use http_core::Fault;
use std::net::SocketAddr;
use steward_core::advice;
use web::cloud::{Session, submit};
use web::format::{escape, humanize};
use web::{Action, Block, Cell, Column, Form, Page, Response, Row, Table, Tone, Visit};

pub const URL: &str = "/dashboard/admin/members";

/// A member of the cloud.
#[derive(Clone, Debug)]
pub struct Member {
    pub name: String,
    /// Its role, as `loligo cloud member list` prints it.
    pub role: &'static str,
    /// Its addresses for clients and for members. A cloud that never had a second member records none.
    pub addresses: Option<[SocketAddr; 2]>,
}

/// The members, as the one that serves the page sees them.
#[derive(Clone, Debug, Default)]
pub struct Members {
    pub all: Vec<Member>,
    /// The address that moves with the leader.
    pub shared_address: Option<SocketAddr>,
}

impl Members {
    /// The warning about those that are down.
    pub fn check(&self) -> Option<Check> {
        let down = Vec::from_iter(self.all.iter().filter(|member| member.role == "down"));
        let names = Vec::from_iter(down.iter().map(|member| member.name.as_str())).join(", ");
        let verb = if down.len() == 1 { "is" } else { "are" };
        let location = |member: &&Member| Some(format!("{} at {}", member.name, member.addresses?[0]));
        (!down.is_empty()).then(|| Check {
            badge: Cell::badge("CLOUD_MEMBER_DOWN", Tone::Warn),
            summary: format!("{} of the cloud's {} members {verb} down: {names}", down.len(), self.all.len()),
            advice: advice::for_check("CLOUD_MEMBER_DOWN"),
            details: down.iter().filter_map(location).collect(),
        })
    }

    pub(super) fn page(&self) -> Page {
        let columns = ["Name", "Role", "Address", "Peer address"].map(|name| Column(name, ""));
        let mut page = Page::new("Cloud nodes")
            .live(storage::LIVE)
            .with(Block::Text(
                "The processes that serve the cloud's API. Each has all of its records.".into(),
            ))
            .with(Table::new("cloud nodes", &columns, self.all.iter().map(row)));

        if let Some(address) = self.shared_address {
            page = page.with(Block::Facts(vec![("Shared address", Cell::code(address.to_string()))]));
        }

        page
    }
}

fn row(member: &Member) -> Row {
    let tone = match member.role {
        "leader" | "follower" => Tone::Ok,
        "joining" | "leaving" => Tone::Busy,
        _ => Tone::Bad,
    };

    let [api, peer] = member.addresses.map(|both| both.map(|at| at.to_string())).unwrap_or_default();
    let role = Cell::badge(humanize(member.role), tone);
    let row = Row::new(&member.name, [Cell::text(&member.name), role, Cell::code(api), Cell::code(peer)]);
    let remove = Action::link("Remove", format!("{URL}/{}/remove", escape(&member.name))).danger();
    if matches!(member.role, "down" | "joining") { row.action(remove) } else { row }
}

pub(super) async fn remove(session: &Session, visit: &Visit, name: &str) -> Result<Response, Fault> {
    let question = "Remove this cloud node for good? To come back it must join anew, with an empty folder.";
    let form = Form::new(visit, "Remove", []).confirm(question, vec![Cell::text(name)]).danger().cancel(URL);
    submit(Page::new("Remove a cloud node").under("Cloud nodes", URL), form, async |_| {
        session.api.remove_member(name).await?;
        Ok(URL.to_owned())
    })
    .await
}
