//! The operator's requests to a running member, over its admin socket. Only the folder's owner reaches that.

use crate::folder::CommonFiles;
use crate::invitations::Invitation;
use crate::peers::Peers;
use crate::requests::Requests;
use crate::shell::Shell;
use crate::{admin_reset, backends, backup, bootstrap, directory, rebalance, secret, shared_address};
use anyhow::{Context, anyhow, ensure};
use cloud_core::compute::{HostSettings, PciCommand};
use cloud_core::members::{Command, Member};
use cloud_core::volume::settings::Change;
use levels::CloudLevel;
use runtime::asok::{AdminSocket, CommandGuard};
use runtime::{System, spawn_local};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::fs::{self, File};
use std::io::{BufWriter, Read, Write};
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::{Duration, Instant};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

pub const SOCKET: &str = "cloud.asok";
const PREFIX: &str = "operate";
/// A backup that its command has not opened after so long is removed.
const FETCH_TIMEOUT: Duration = Duration::from_secs(60);

/// A request of `loligo cloud SUBCOMMAND`.
#[derive(Serialize, Deserialize, Debug)]
pub enum Operation {
    /// Gives a [`Status`], also without a majority.
    Status,
    /// Gives all members. While this member is alone, its own addresses may be named, too.
    Add {
        member: Member,
        own_api: Option<SocketAddr>,
        own_peer: Option<SocketAddr>,
    },
    /// Gives an [`Invitation`] for the new member with this name. Before format level 5 it gives none.
    Invite(String),
    Remove(String),
    ShareAddress(Option<SocketAddr>),
    Finalize,
    /// As [`Command::Drain`]. Gives its report.
    Drain {
        host: String,
        since: Option<u32>,
    },
    EnableHost(String),
    /// Fails until the host is up. Then it enables it, unless something else than a drain has disabled it.
    EndDrain(String),
    /// As [`Command::Hosts`]. Gives its report.
    Hosts(HostSettings),
    /// Gives a [`backends::Summary`] of each backend.
    ListBackends,
    /// Gives warnings.
    DefineStorage(Box<backends::Definitions>),
    RemoveBackend(String),
    /// Gives what the users of all pools lack.
    CheckStorage,
    Directory(directory::Operation),
    Rebalance(rebalance::Operation),
    /// Writes a backup into the folder, and gives its path and the number of its keys.
    Backup,
    /// As [`Command::ReplaceSecret`].
    ReplaceSecret {
        ends_sessions: bool,
    },
    /// Gives what that still waits for, if anything.
    SecretProgress,
    /// Gives the administrator a new password, in the folder's `openrc`. Gives the names of that login.
    ResetAdmin,
}

/// The members, as one of them sees them.
#[derive(Serialize, Deserialize, Debug)]
pub struct Status {
    /// Name, role, and the addresses for clients and for members.
    pub members: Vec<(String, String, SocketAddr, Option<SocketAddr>)>,
    pub shared_address: Option<SocketAddr>,
    pub has_majority: bool,
}

/// Asks the member that runs in a folder.
pub fn call<T: DeserializeOwned>(dir: &Path, operation: &Operation) -> anyhow::Result<T> {
    let socket = UnixStream::connect(dir.join(SOCKET));
    let mut socket = socket.with_context(|| format!("no member of a cloud answers in {}", dir.display()))?;
    socket.write_all(format!("{}\0", json!({"prefix": PREFIX, "operation": operation})).as_bytes())?;

    let mut answer = String::new();
    socket
        .read_exact(&mut [0; 4])
        .and_then(|()| socket.read_to_string(&mut answer))
        .context("the member has stopped")?;

    let result: Result<T, String> =
        serde_json::from_str(&answer).context("does the member run this program?")?;
    result.map_err(anyhow::Error::msg)
}

/// The address for members that goes with one for clients.
pub fn default_peer(api: SocketAddr) -> anyhow::Result<SocketAddr> {
    Ok(SocketAddr::new(api.ip(), api.port().checked_add(1).context("no port follows 65535")?))
}

/// The role of the member with this name, as this member sees it.
pub fn role(requests: &Requests, name: &str) -> &'static str {
    let machine = requests.raft_group.machine();
    let info = requests.raft_group.info();
    match info.leader.as_deref() {
        _ if machine.membership().members.iter().any(|m| m.name == name && m.is_leaving) => "leaving",
        _ if !machine.view().in_log.iter().any(|member| member == name) => "joining",
        None => "unknown",
        Some(leader) if leader == name => "leader",
        _ if info.quorum.iter().any(|member| member == name) => "follower",
        _ => "down",
    }
}

/// The daemon's side.
pub struct Admin {
    pub dir: PathBuf,
    /// This member's listener.
    pub listen: SocketAddr,
    pub shell: Rc<Shell>,
    pub peers: Rc<Peers>,
}

impl Admin {
    /// Serves operations until the result is dropped.
    pub fn register(self, socket: &AdminSocket) -> CommandGuard {
        let this = Rc::new(self);
        socket.lend(PREFIX, "", move |mut request: Value| {
            let this = this.clone();
            async move {
                let result = async { this.run(serde_json::from_value(request["operation"].take())?).await };
                (0, json!(result.await.map_err(|e| format!("{e:#}"))).to_string())
            }
        })
    }

    async fn command(&self, command: Command) -> anyhow::Result<Value> {
        let response = self.shell.requests.command(&command).await.map_err(|fault| anyhow!(fault.message))?;
        tracing::info!("the operator's command is committed: {command:?}");
        Ok(json!(response.members))
    }

    fn invite(&self, name: &str) -> Option<Invitation> {
        let machine = self.shell.requests.raft_group.machine();
        if machine.state().level() < CloudLevel::V5 {
            return None;
        }

        let own = machine.state().members.members.get(&machine.view().own.name);
        let from = own.map_or(self.listen, |own| own.api);
        let ca = machine.state().tls_roots().map(|roots| roots.pins().to_string());

        let invitation = Invitation::new(from, ca);
        self.shell.invitations.add(name, invitation.clone(), Instant::now());
        Some(invitation)
    }

    async fn run(&self, operation: Operation) -> anyhow::Result<Value> {
        let id = self.shell.requests.raft_group.machine().view().own.clone();
        match operation {
            Operation::Status => Ok(json!(self.status())),
            Operation::Add { member, own_api, own_peer } => {
                let own = self.own_record(&id.name, member.peer, own_api, own_peer)?;
                self.command(Command::Add { member, own: Member { node: Some(id.node), ..own } }).await
            }
            Operation::Invite(name) => Ok(json!(self.invite(&name))),
            Operation::Remove(name) => {
                ensure!(name != id.name, "{name} is this member: run the command at one that stays");
                self.command(Command::Remove(name)).await
            }
            Operation::ShareAddress(address) => {
                let is_new = |a: &SocketAddr| self.shell.membership.borrow().shared_address != Some(*a);
                if let Some(address) = address.filter(is_new)
                    && shared_address::virtual_ip(self.listen, address)?.is_none()
                {
                    TcpListener::bind(address).with_context(|| format!("cannot listen at {address}"))?;
                }

                let members = self.command(Command::ShareAddress(address)).await?;

                // Whoever reads the clients' files next finds the new address.
                bootstrap::follow(&self.dir, &bootstrap::url(address.unwrap_or(self.listen)))?;
                Ok(members)
            }
            Operation::Finalize => self.command(Command::Finalize).await,
            Operation::Drain { host, since } => {
                if since.is_none() {
                    tracing::info!("the operator drains host {host}");
                }
                let response = self.shell.requests.command(&Command::Drain { host, since }).await;
                Ok(json!(response.map_err(|fault| anyhow!(fault.message))?.drain))
            }
            Operation::EnableHost(host) => self.command(Command::EnableHost(host)).await,
            Operation::EndDrain(name) => {
                let is_drained = cloud_core::compute::is_back_from_drain(
                    self.shell.requests.raft_group.machine().state(),
                    &name,
                );
                match is_drained.with_context(|| format!("{name} is not up"))? {
                    true => self.command(Command::EnableHost(name)).await.map(|_| json!(true)),
                    false => Ok(json!(false)),
                }
            }
            Operation::Hosts(settings) => {
                let response = self.shell.requests.command(&Command::Hosts(settings.clone())).await;
                let report = response.map_err(|fault| anyhow!(fault.message))?.hosts;
                if !matches!(settings, HostSettings::ShowCpu | HostSettings::Pci(PciCommand::List)) {
                    tracing::info!("the operator's command is committed: {settings:?}");
                }
                Ok(json!(report))
            }
            Operation::ListBackends => Ok(json!(backends::summaries(&self.shell.requests))),
            Operation::DefineStorage(definitions) => {
                Ok(json!(backends::define(&self.shell.ceph(), &self.shell.requests, *definitions).await?))
            }
            Operation::RemoveBackend(name) => self.command(Command::Storage(Change::Remove(name))).await,
            Operation::CheckStorage => Ok(json!(backends::check(&self.shell.ceph()).await)),
            Operation::Directory(operation) => Ok(json!(self.shell.directories.operate(operation).await?)),
            Operation::Rebalance(operation) => operation.run(&self.shell.requests).await,
            Operation::ResetAdmin => {
                Ok(json!(admin_reset::in_member(&self.dir, self.listen, &self.shell).await?))
            }
            Operation::Backup => self.backup().await,
            Operation::ReplaceSecret { ends_sessions } => {
                self.command(Command::ReplaceSecret { ends_sessions }).await
            }
            Operation::SecretProgress => {
                self.shell.requests.catch_up().await?;
                Ok(json!(secret::pending(&self.shell)))
            }
        }
    }

    fn status(&self) -> Status {
        let raft_group = &self.shell.requests.raft_group;
        let machine = raft_group.machine();
        let info = raft_group.info();
        let view = machine.view();
        let membership = machine.membership();

        let role = |m: &Member| role(&self.shell.requests, &m.name);
        let line = |m: &Member| (m.name.clone(), role(m).to_owned(), m.api, Some(m.peer));
        let mut members: Vec<_> = membership.members.iter().map(line).collect();
        if members.is_empty() {
            let own = Member::new(&view.own.name, self.listen, self.listen);
            members.push((own.name.clone(), role(&own).to_owned(), own.api, None));
        }

        Status { members, shared_address: membership.shared_address, has_majority: info.leader.is_some() }
    }

    /// This member's record. One that is alone begins to listen now, so that a port in use is reported.
    fn own_record(
        &self,
        name: &str,
        towards: SocketAddr,
        api: Option<SocketAddr>,
        peer: Option<SocketAddr>,
    ) -> anyhow::Result<Member> {
        let members = self.shell.membership.borrow().members.clone();
        let recorded = members.iter().find(|m| m.name == name);
        if let Some(own) = recorded.filter(|_| api.is_none() && peer.is_none()) {
            return Ok(own.clone());
        }

        let is_alone = members.iter().all(|m| m.name == name || m.node.is_none() && m.peer == towards);
        ensure!(is_alone, "this member's addresses can change only while it is the only one");
        let mut api = api.unwrap_or(self.listen);
        if api.ip().is_unspecified() {
            // No packet is sent: the kernel only chooses the route.
            let socket = UdpSocket::bind((api.ip(), 0))?;
            socket.connect(towards).with_context(|| format!("no route leads to {towards}"))?;
            api.set_ip(socket.local_addr()?.ip().to_canonical());
        }

        let peer = peer.map_or_else(|| default_peer(api), Ok)?;
        self.peers.listen(peer)?;
        Ok(Member::new(name, api, peer))
    }

    async fn backup(&self) -> anyhow::Result<Value> {
        self.shell.requests.catch_up().await?;
        let state = self.shell.requests.raft_group.snapshot().await?;
        let files = CommonFiles::read(&self.dir)?;
        let path = self.dir.join(format!("backup-{:x}.tmp", System::random_u64()));
        let abandoned = path.clone();
        let written = spawn_blocking(move || {
            let file = File::options().write(true).create_new(true).mode(0o600).open(&path);
            let keys = file
                .map_err(Into::into)
                .and_then(|file| backup::write(BufWriter::new(file), &files, |sink| state.for_each(sink)));
            let keys = keys.inspect_err(|_| drop(fs::remove_file(&path)));
            Ok(json!((&path, keys.with_context(|| format!("cannot write {}", path.display()))?)))
        });

        let written = written.await?;
        spawn_local(async move {
            sleep(FETCH_TIMEOUT).await;
            drop(fs::remove_file(abandoned));
        });
        written
    }
}
