//! `loligo cloud SUBCOMMAND`: the operator's commands for members, the shared address, hosts,
//! backends and backups.

use crate::admin::{Operation, Status, call, default_peer};
use crate::backend_cli::BackendCommand;
use crate::bootstrap::{self, random};
use crate::folder::{self, CommonFiles, MemberFile};
use crate::host_settings::{CpuCommand, Reserve};
use crate::join_file::JoinFile;
use crate::{backup, hosts};
use anyhow::{Context, bail, ensure};
use clap::{Args, Parser, Subcommand};
use cloud_core::members::{self, Member};
use cloud_core::{Cloud, Options};
use raft_group::store::{self, Held};
use replica::{Machine, Stored};
use runtime::{System, say, write_secret};
use serde::de::IgnoredAny;
use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File};
use std::net::{SocketAddr, TcpStream};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// The first words of the subcommands. Any other word belongs to the daemon.
pub const NAMES: [&str; 12] = [
    "member",
    "join",
    "address",
    "host",
    "cpu",
    "backend",
    "finalize",
    "backup",
    "records-key",
    "replace-secret",
    "restore",
    "recover",
];
const REMOVE_TIMEOUT: Duration = Duration::from_secs(30);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Args)]
struct Folder {
    /// The folder of a member on this machine, or of `loligo up`
    #[arg(long, value_parser = folder::dir_parser())]
    dir: PathBuf,
}

#[derive(Parser)]
#[command(name = "loligo cloud")]
enum Cli {
    /// Show, add or remove members
    #[command(subcommand)]
    Member(MemberCommand),
    /// Make the folder of a new member from its join file
    Join {
        /// The file of `member add`
        file: PathBuf,
        #[command(flatten)]
        folder: Folder,
    },
    /// Set or remove the address that moves with the leader
    #[command(subcommand)]
    Address(AddressCommand),
    /// Empty a compute host for maintenance, bring it back, or reserve capacity on it
    #[command(subcommand)]
    Host(HostCommand),
    /// Show or choose the CPU model of guests
    #[command(subcommand)]
    Cpu(CpuCommand),
    /// Show, add or remove the pools and clusters that keep volumes
    #[command(subcommand)]
    Backend(BackendCommand),
    /// End an upgrade: new formats are written, and it cannot be rolled back
    Finalize(Folder),
    /// Write the state and the secret of a running cloud into one file
    Backup {
        /// The file; an older one is replaced when the new one is whole
        file: PathBuf,
        #[command(flatten)]
        folder: Folder,
    },
    /// Print the key with which the steward fetches backups; it is as secret as they are
    RecordsKey(Folder),
    /// Give the running cloud a new secret, and seal its records with it; all members must be up
    ReplaceSecret {
        /// End all tokens now. Otherwise their keys hold until the last one has expired
        #[arg(long)]
        end_sessions: bool,
        #[command(flatten)]
        folder: Folder,
    },
    /// Make the folder of a cloud with one member from a backup
    Restore {
        /// The file of `backup`
        file: PathBuf,
        /// Give the user admin a new password, and write it into DIR/openrc
        #[arg(long)]
        new_password: bool,
        #[command(flatten)]
        folder: Folder,
    },
    /// After the loss of a majority: make this stopped member the only one
    Recover {
        #[command(flatten)]
        folder: Folder,
        /// Also if another member answers, or a cloud has gone on without this one
        #[arg(long)]
        force: bool,
    },
}

#[derive(Subcommand)]
enum MemberCommand {
    /// Show the members and their roles; fails without a majority
    List(Folder),
    /// Let a new member join, and write its join file
    Add(Add),
    /// Remove a member, whether it runs or not
    Remove {
        /// Its name
        name: String,
        #[command(flatten)]
        folder: Folder,
    },
}

#[derive(Args)]
struct Add {
    /// Its name
    name: String,
    /// IP:PORT at which clients and agents will reach it
    address: SocketAddr,
    /// IP:PORT at which other members will reach it [default: the next port]
    #[arg(long)]
    peer: Option<SocketAddr>,
    /// The join file. It holds the cloud's secret
    #[arg(long)]
    out: PathBuf,
    /// While this member is the only one: its own address for clients [default: that of --listen]
    #[arg(long)]
    own_address: Option<SocketAddr>,
    /// While this member is the only one: its own address for members [default: the next port]
    #[arg(long)]
    own_peer: Option<SocketAddr>,
    #[command(flatten)]
    folder: Folder,
}

#[derive(Subcommand)]
enum AddressCommand {
    /// The leader listens at this address, too
    Set {
        /// IP:PORT; a free IPv4 address in the members' subnet
        address: SocketAddr,
        #[command(flatten)]
        folder: Folder,
    },
    /// Each member listens at its own address only
    Remove(Folder),
}

#[derive(Subcommand)]
enum HostCommand {
    /// Disable a host, and move its servers away: running ones live. Fails if one stays
    Drain(NamedHost),
    /// Let a host take servers again
    Enable {
        #[command(flatten)]
        host: NamedHost,
        /// Only if a drain has disabled it; fail while it is down
        #[arg(long)]
        drained: bool,
    },
    /// Show or set the memory and processors that a host keeps from its servers
    Reserve(Reserve),
}

#[derive(Args)]
struct NamedHost {
    /// The compute host
    name: String,
    #[command(flatten)]
    folder: Folder,
}

/// Runs a subcommand.
pub fn run(args: Vec<String>) -> anyhow::Result<()> {
    let share = |folder: Folder, address| {
        call::<IgnoredAny>(&folder.dir, &Operation::ShareAddress(address)).map(drop)
    };
    match Cli::parse_from(std::iter::once("loligo cloud".to_owned()).chain(args)) {
        Cli::Member(MemberCommand::List(folder)) => list(&folder.dir),
        Cli::Member(MemberCommand::Add(args)) => add(args),
        Cli::Member(MemberCommand::Remove { name, folder }) => remove(&folder.dir, name),
        Cli::Join { file, folder } => join(&folder.dir, &file),
        Cli::Address(AddressCommand::Set { address, folder }) => share(folder, Some(address)),
        Cli::Address(AddressCommand::Remove(folder)) => share(folder, None),
        Cli::Host(HostCommand::Drain(host)) => hosts::drain(&host.folder.dir, &host.name),
        Cli::Host(HostCommand::Enable { host, drained }) => {
            hosts::enable(&host.folder.dir, &host.name, drained)
        }
        Cli::Host(HostCommand::Reserve(command)) => command.run(),
        Cli::Cpu(command) => command.run(),
        Cli::Backend(command) => command.run(),
        Cli::Finalize(folder) => call::<IgnoredAny>(&folder.dir, &Operation::Finalize).map(drop),
        Cli::Backup { file, folder } => back_up(&folder.dir, &file),
        Cli::RecordsKey(folder) => {
            Ok(say::line(&members::records_key(CommonFiles::read(&folder.dir)?.secret()?.current()))?)
        }
        Cli::ReplaceSecret { end_sessions, folder } => replace_secret(&folder.dir, end_sessions),
        Cli::Restore { file, new_password, folder } => restore(&folder.dir, &file, new_password),
        Cli::Recover { folder, force } => recover(&folder.dir, force),
    }
}

fn list(dir: &Path) -> anyhow::Result<()> {
    let status: Status = call(dir, &Operation::Status)?;
    let width = status.members.iter().map(|(name, ..)| name.len()).fold(4, usize::max);
    say::line(&format!("{:width$}  {:8}  {:21}  PEER", "NAME", "ROLE", "ADDRESS"))?;
    for (name, role, api, peer) in status.members {
        let peer = peer.map_or("-".to_owned(), |peer| peer.to_string());
        say::line(&format!("{name:width$}  {role:8}  {api:21}  {peer}"))?;
    }

    if let Some(address) = status.shared_address {
        say::line(&format!("shared address: {address}"))?;
    }
    ensure!(status.has_majority, "this member reaches no majority");
    Ok(())
}

fn add(Add { name, address, peer, out, own_address, own_peer, folder }: Add) -> anyhow::Result<()> {
    let files = CommonFiles::read(&folder.dir)?;
    let member = Member::new(&name, address, peer.map_or_else(|| default_peer(address), Ok)?);
    let members = call(&folder.dir, &Operation::Add { member, own_api: own_address, own_peer })?;
    write_secret(
        &out,
        &serde_json::to_string_pretty(&JoinFile { member: MemberFile { name, members }, files })?,
    )?;

    Ok(say::line(&format!(
        "{} holds the cloud's secret. Copy it to the new member by ssh, run `loligo cloud join` with it, and \
         delete both copies",
        out.display()
    ))?)
}

fn remove(dir: &Path, name: String) -> anyhow::Result<()> {
    call::<IgnoredAny>(dir, &Operation::Remove(name.clone()))?;
    let deadline = Instant::now() + REMOVE_TIMEOUT;
    while call::<Status>(dir, &Operation::Status)?.members.iter().any(|member| member.0 == name) {
        ensure!(
            Instant::now() < deadline,
            "{name} is still leaving; that ends when a majority of the others is up"
        );
        std::thread::sleep(Duration::from_millis(50));
    }

    Ok(say::line(&format!("{name} is no member any more"))?)
}

fn join(dir: &Path, file: &Path) -> anyhow::Result<()> {
    let opened = File::open(file).with_context(|| format!("cannot read {}", file.display()))?;
    let join = JoinFile::read(opened).with_context(|| format!("{} is no join file", file.display()))?;
    join.files.make_folder(dir, Some(&join.member), &Stored::new())?;
    Ok(say::line(&format!("{} joins when `loligo cloud --dir {}` runs", join.member.name, dir.display()))?)
}

/// The daemon may write only in its folder, so the file is copied from there.
fn back_up(dir: &Path, file: &Path) -> anyhow::Result<()> {
    let cannot = || format!("cannot write {}", file.display());
    ensure!(!file.exists() || file.is_file(), "{} is no regular file", file.display());

    let unfinished = runtime::secret::unfinished(file);
    let _ = fs::remove_file(&unfinished);
    let mut to =
        File::options().write(true).create_new(true).mode(0o600).open(&unfinished).with_context(cannot)?;
    let copied = call(dir, &Operation::Backup).and_then(|(made, keys): (PathBuf, u64)| {
        let mut from = File::open(&made)?;
        fs::remove_file(&made)?;
        std::io::copy(&mut from, &mut to).and_then(|_| to.sync_all()).with_context(cannot)?;
        Ok(keys)
    });

    let keys = copied.inspect_err(|_| drop(fs::remove_file(&unfinished)))?;
    fs::rename(&unfinished, file).with_context(cannot)?;
    File::open(std::path::absolute(file)?.with_file_name("."))?.sync_all()?;
    Ok(say::line(&format!("{} holds {keys} records and the cloud's secret", file.display()))?)
}

/// The members go on if it is interrupted.
fn replace_secret(dir: &Path, ends_sessions: bool) -> anyhow::Result<()> {
    call::<IgnoredAny>(dir, &Operation::ReplaceSecret { ends_sessions })?;
    let progress = say::Progress::start();
    let mut shown = String::new();
    while let Some(pending) = call::<Option<String>>(dir, &Operation::SecretProgress)? {
        if pending != shown {
            progress.step(&pending);
        }
        shown = pending;
        std::thread::sleep(Duration::from_millis(100));
    }

    Ok(say::line(
        "the secret is replaced. Run `loligo deploy apply` or `loligo up` now: the steward needs the new key \
         for its backups of the records",
    )?)
}

/// Says what becomes of the former members.
fn print_fencing(is_fencing: bool) -> std::io::Result<()> {
    say::line(if is_fencing {
        "at its start, this cloud fences all former members from the storage and the hosts"
    } else {
        "below format level 3 nothing fences the former members: make sure that none of them runs again"
    })
}

/// The first start puts the cloud's address into the clients' files.
fn reset_admin(dir: &Path, secret: &members::Secrets, keys: &mut Stored) -> anyhow::Result<()> {
    ensure!(!folder::has_store(dir), "{} has a store already: move that folder away", dir.display());
    DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    let url = bootstrap::url(([127, 0, 0, 1], 5000).into());
    let rounds = Options::default().password_hash_rounds;
    let state = members::reset_admin(secret, keys, bootstrap::new_login(dir, &url, rounds)?);
    let state = state.context("the backup has no user admin in the domain Default")?;
    state.tls_roots().map_or(Ok(()), |roots| tls::client_files::secure(&dir.join("openrc"), &roots))
}

fn restore(dir: &Path, file: &Path, new_password: bool) -> anyhow::Result<()> {
    let read = backup::load(file);
    let (files, mut keys) = read.with_context(|| format!("cannot restore {}", file.display()))?;
    let found = replica::level::of_state(&keys);
    let newest = Cloud::NEWEST_LEVEL;
    ensure!(found <= newest, "the backup has format level {found}, and this program reads up to {newest}");

    let before = members::forget_members(&files.secret()?, &mut keys);
    let is_fencing = members::reincarnate(&files.secret()?, &mut keys, random()).is_some();
    if new_password {
        reset_admin(dir, &files.secret()?, &mut keys)?;
    }

    files.make_folder(dir, None, &keys)?;
    say::line(&format!("{} records are restored. Start `loligo cloud --dir {}`", keys.len(), dir.display()))?;
    for member in before.members {
        say::line(&format!(
            "the former member {} at {} must join anew, with an empty folder",
            member.name, member.api
        ))?;
    }

    print_fencing(is_fencing)?;
    if let Some(address) = before.shared_address {
        say::line(&format!("to take the shared address again: loligo cloud address set {address}"))?;
    }

    Ok(())
}

fn recover(dir: &Path, force: bool) -> anyhow::Result<()> {
    match store::inspect(dir, Cloud::NEWEST_LEVEL) {
        Held::InUse => bail!("the member in {} runs: stop it first", dir.display()),
        Held::Nothing | Held::Blank => bail!("{} has no state of a cloud", dir.display()),
        Held::State => {}
    }

    let file = MemberFile::load(dir)?;
    let secret = CommonFiles::read(dir)?.secret()?;
    let db = store::open(dir, &file.name, folder::new_node(), Cloud::NEWEST_LEVEL)?;
    let mut opened = store::read_all(&db)?;
    if !force {
        folder::check_not_superseded(dir)?;
        ensure!(
            !opened.is_retired,
            "the cloud has gone on without this member, so its state is outdated (--force)"
        );

        let answers =
            |m: &&Member| m.name != file.name && TcpStream::connect_timeout(&m.peer, CONNECT_TIMEOUT).is_ok();
        if let Some(other) = file.members.iter().find(answers) {
            bail!("{} answers at {}: stop it for good first (or --force)", other.name, other.peer);
        }
    }

    let forced = quorum::force_members(&opened.loaded, &file.name, &BTreeSet::new(), System::random_u64())?;
    let incarnation = members::reincarnate(&secret, &mut opened.keys, random());
    let is_fencing = incarnation.is_some();

    // A lone member may take the storage back from a restored copy.
    ensure!(forced.is_some() || force && is_fencing, "{} is the only member already", file.name);
    let mut batch = incarnation.unwrap_or_default();
    if let Some(forced) = &forced {
        let nodes = forced.removed.keys().copied().chain([quorum::meta_id(&opened.loaded.meta)?]);
        let nodes: Vec<u64> = nodes.map(|node| node.0).collect();
        batch.changes.extend(members::retire(&secret, &opened.keys, &file.name, &nodes).changes);
    }

    store::amend(&db, &batch, forced.as_ref().map(|forced| &forced.meta))?;
    folder::unmark_superseded(dir)?;
    say::line(&format!("{} is the only member now", file.name))?;

    if let Some(forced) = forced {
        MemberFile { name: file.name.clone(), members: file.own().cloned().into_iter().collect() }
            .save(dir)?;
        let removed: Vec<String> = forced.removed.into_values().collect();
        say::line(&format!("{} must join anew, with empty folders", removed.join(" and ")))?;
    }

    Ok(print_fencing(is_fencing)?)
}
