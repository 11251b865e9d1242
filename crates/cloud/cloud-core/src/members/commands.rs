//! [`Command`]: what a member's own program asks of the leader, for itself or for the operator.
//!
//! A command travels as a request, so it is forwarded, repeated and carried out once like any other. It needs
//! no token: it names a port that no listener has, so no client can send one.

use super::{Membership, Stage, secret};
use cloud_compute::rebalance::{RebalanceCommand, RebalanceResponse};
use cloud_compute::{DrainReport, HostSettings, HostsReport};
use cloud_identity::administrators::{self, AdminLogin, AdminReset};
use cloud_identity::mirror::{self, DirectoryChange};
use cloud_state::image::ImagesBy;
use cloud_state::members::{JobClient, Member, SharedAddress, Tables, View};
use cloud_state::service::{Entry, May, Run, change, no_jobs, none_finished};
use cloud_state::{Ctx, Reply, Service, State};
use cloud_volume::settings;
use core::net::SocketAddr;
use http_core::{Answer, Fault, Form, Method, Request, Route};
use levels::CloudLevel;
use serde::{Deserialize, Serialize};
use serde_json::json;

/// More members make nothing safer, only slower.
const MEMBERS_MAX: usize = 7;
const NAME_BYTES_MAX: usize = 63;
const LOADS_PATH: &str = "/loads";

pub(crate) const SERVICE: Service = Service {
    kind: "members",
    name: "members",
    endpoint: "",
    prefix: "",
    port: 0,
    form: Form::Identity,
    microversions: None,
    routes: &[
        change(Method::Post, "/", May::Everybody, run),
        Route {
            method: Method::Get,
            path: LOADS_PATH,
            entry: Entry::new(May::Everybody, Run::Leader(loads)),
        },
    ],
    absent: &[],

    jobs: no_jobs,
    finished: none_finished,
};

/// A request of a member's own program.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
pub enum Command {
    /// Lets a member join. It can be repeated until that has joined.
    Add {
        /// The new member.
        member: Member,
        /// The member that asks. It is recorded so while it is the only one.
        own: Member,
    },
    /// Begins the removal of the member with this name.
    Remove(String),
    /// Sets the address at which the leader listens besides its own, or takes it away.
    ShareAddress(Option<SocketAddr>),
    /// Finalizes an upgrade, as `POST /compute/format-level/finalize` does.
    Finalize,
    /// Disables a compute host, and moves its servers away. It is repeated until none is pending.
    Drain {
        host: String,
        /// [`DrainReport::since`] of the last response.
        since: Option<u32>,
    },
    /// The compute host with this name takes servers again.
    EnableHost(String),
    /// Shows or sets the CPU model, or what a compute host reserves.
    Hosts(HostSettings),
    /// Switches automatic rebalancing, or begins a planned move.
    Rebalance(RebalanceCommand),
    /// Changes backends, pools and Ceph's users.
    Storage(settings::Change),
    /// Changes the LDAP directory of a domain, or the users and groups that come from it.
    Directory(DirectoryChange),
    /// The leader is about to run jobs by this client. Refused if another member leads.
    RecordJobClient(JobClient),
    /// The clients with these addresses are blocklisted.
    ForgetJobClients(Vec<String>),
    /// The upload with this ticket goes on. Refused with 410 if it was given up.
    ReportUpload(String),
    /// Begins to replace the cloud's secret, unless that is in progress.
    ReplaceSecret {
        /// All tokens end now, not when they expire.
        ends_sessions: bool,
    },
    /// The member with this name has stored this version of the secrets.
    ConfirmSecrets(String, (usize, Stage)),
    /// Does [`administrators::reset`], with the hash of the new password.
    ResetAdmin(String),
}

/// The result of a [`Command`].
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct Response {
    /// The members afterwards.
    pub members: Vec<Member>,
    /// For [`Command::RecordJobClient`]: the addresses of the clients that must be blocklisted first.
    pub stale_clients: Vec<String>,
    /// For [`Command::Drain`].
    pub drain: Option<DrainReport>,
    /// For [`Command::Storage`]: what the operator should know.
    #[serde(default)]
    pub warnings: Vec<String>,
    /// For [`Command::Hosts`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hosts: Option<HostsReport>,
    /// For [`Command::Rebalance`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rebalance: Option<RebalanceResponse>,
    /// For [`Command::ResetAdmin`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login: Option<AdminLogin>,
}

impl Command {
    /// The request for it, with its random bytes.
    pub fn request(&self, random: [u8; 32]) -> Request {
        let port_of = SERVICE.kind.to_owned();
        let body = json!(self).to_string().into();
        Request { random, port_of, body, ..Request::new(Method::Post, "/") }
    }
}

impl Response {
    /// Reads the answer to a [`Command::request`].
    pub fn of(answer: &Answer) -> Result<Response, Fault> {
        let body = answer.value();
        let refusal = || Fault::new(answer.status, body["error"]["message"].as_str().unwrap_or_default());
        Response::deserialize(&body).map_err(|_| refusal())
    }
}

/// Asks the leader for the guests' loads. It is no command, because the answer to one enters the log.
pub fn loads_request() -> Request {
    Request { port_of: SERVICE.kind.to_owned(), ..Request::new(Method::Get, LOADS_PATH) }
}

fn loads(ctx: &Ctx<'_>, _: &State) -> Reply {
    Ok(Answer::json(200, &json!(ctx.local.loads.recent(ctx.now))))
}

fn run(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let command = serde_json::from_slice(&ctx.request.body).map_err(|e| Fault::bad_request(e.to_string()))?;
    let view = &ctx.local.members;
    let has_tables = state.level() >= CloudLevel::V2;
    let mut stale_clients = Vec::new();

    let mut drain = None;
    let mut warnings = Vec::new();
    let mut hosts = None;
    let mut rebalance = None;
    let mut login = None;
    match command {
        Command::ReportUpload(ticket) => {
            if state.image.images.by(ImagesBy::Ticket(&ticket)).next().is_none() {
                return Err(Fault::new(410, "The image was deleted, or its upload was given up.").into());
            }
            view.record_upload(ctx.now, &ticket);
        }
        Command::Finalize => drop(cloud_compute::finalize(ctx, state)?),
        Command::Drain { host, since } => drain = Some(cloud_compute::drain(ctx, state, &host, since)?),
        Command::EnableHost(host) => cloud_compute::enable(ctx, state, &host)?,
        Command::Hosts(settings) => hosts = Some(settings.apply(state)?),
        Command::Rebalance(command) => rebalance = Some(command.apply(ctx, state)?),
        Command::Directory(change) => mirror::apply(state, ctx.now, change)?,
        Command::ResetAdmin(password_hash) => {
            let options = &ctx.local.options.roles;
            let reset = AdminReset { options, password_hash, now: ctx.now, random: ctx.random() };
            login = Some(administrators::reset(state, reset));
        }
        // Until then there is one member, and its folder names its last clients.
        Command::RecordJobClient(_) | Command::ForgetJobClients(_) if !has_tables => {}
        _ if !has_tables => state.check_level(CloudLevel::V2, "this command")?,
        Command::Storage(change) => warnings = settings::apply(state, change)?,
        Command::ReplaceSecret { ends_sessions } => secret::begin(ctx, state, ends_sessions)?,
        Command::ConfirmSecrets(member, version) => secret::confirm(&mut state.members, member, version),
        Command::Add { member, own } => add(&mut state.members, member, own)?,
        Command::Remove(name) => {
            super::storage::check_removal(state, &name)?;
            state.members.begin_removal(view, &name)?;
        }
        Command::ShareAddress(address) => share(&mut state.members, address)?,
        Command::RecordJobClient(client) => stale_clients = record(view, &mut state.members, client)?,
        Command::ForgetJobClients(addresses) => {
            state.members.job_clients.remove_all(|client| addresses.contains(&client.address));
        }
    }

    let members = Membership::of(&state.members).members;
    Ok(Answer::json(
        200,
        &json!(Response { members, stale_clients, drain, warnings, hosts, rebalance, login }),
    ))
}

/// Refuses addresses that collide, or that not all members can reach.
fn check_addresses(tables: &Tables) -> Result<(), Fault> {
    let own = || tables.members.iter().flat_map(|m| [m.api, m.peer]);
    let all: Vec<SocketAddr> = own().chain(tables.shared_address()).collect();
    if let Some(twice) = all.iter().find(|a| all.iter().filter(|b| b == a).count() > 1) {
        return Err(Fault::conflict(format!("The address {twice} is in use already.")));
    }

    let is_no_host = |a: &SocketAddr| a.ip().is_unspecified() || a.ip().is_multicast() || a.port() == 0;
    if let Some(bad) = own().find(is_no_host) {
        return Err(Fault::bad_request(format!("{bad} is not the address and port of one machine.")));
    }

    let (local, remote): (Vec<SocketAddr>, Vec<SocketAddr>) = own().partition(|a| a.ip().is_loopback());
    if let (Some(local), Some(remote)) = (local.first(), remote.first()) {
        return Err(Fault::bad_request(format!("A member at {remote} cannot reach one at {local}.")));
    }

    match tables.shared_address().filter(|shared| remote.iter().any(|a| a.ip() == shared.ip())) {
        Some(shared) => Err(Fault::conflict(format!("{} cannot move: it is a member's own.", shared.ip()))),
        None => Ok(()),
    }
}

fn add(tables: &mut Tables, member: Member, own: Member) -> Result<(), Fault> {
    secret::check_settled(tables)?;
    let name = &member.name;
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
    if !(1..=NAME_BYTES_MAX).contains(&name.len()) || !name.chars().all(is_allowed) {
        let rule = format!("A member's name has 1 to {NAME_BYTES_MAX} letters, digits, dots and dashes.");
        return Err(Fault::bad_request(rule));
    }

    if tables.members.iter().all(|m| m.name == own.name || m.name == *name && m.node.is_none()) {
        tables.members.put(own);
    }

    if tables.members.get(name).is_some_and(|m| m.node.is_some() || m.is_leaving) {
        return Err(Fault::conflict(format!(
            "There is a member {name} already. To replace it, remove it first."
        )));
    }

    tables.members.put(member);
    if tables.members.len() > MEMBERS_MAX {
        return Err(Fault::conflict(format!("A cloud has {MEMBERS_MAX} members at most.")));
    }

    check_addresses(tables)
}

fn share(tables: &mut Tables, address: Option<SocketAddr>) -> Result<(), Fault> {
    tables.shared.remove_all(|_| true);
    let Some(address) = address else { return Ok(()) };
    if address.port() == 0 {
        return Err(Fault::bad_request("The shared address needs a port."));
    }

    tables.shared.put(SharedAddress { address });
    check_addresses(tables)
}

fn record(view: &View, tables: &mut Tables, client: JobClient) -> Result<Vec<String>, Fault> {
    if client.member != view.own.name {
        return Err(Fault::conflict(format!("{} leads now.", view.own.name)));
    }

    let is_stale = |c: &&JobClient| {
        **c != client && c.cluster == client.cluster && (c.member != client.member || c.user == client.user)
    };
    let stale = tables.job_clients.iter().filter(is_stale).map(|c| c.address.clone()).collect();
    tables.job_clients.put(client);
    Ok(stale)
}
