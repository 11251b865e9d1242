//! `loligo cloud SUBCOMMAND`: the operator's commands for members, the shared address, hosts,
//! backends and backups.

use crate::admin::{Operation, Status, call, default_peer};
use crate::backend_cli::BackendCommand;
use crate::directory::cli::DirectoryCommand;
use crate::folder::{self, CommonFiles, MemberFile};
use crate::host_settings::{CpuCommand, Overcommit, Reserve};
use crate::invitations::{Claim, Invitation};
use crate::join_file::{Access, JoinFile};
use crate::pci::PciCli;
use crate::random::random;
use crate::rebalance::RebalanceCli;
use crate::{admin_credential, admin_reset, backup, hosts};
use anyhow::{Context, bail, ensure};
use clap::Subcommand;
use cloud_core::Cloud;
use cloud_core::members::{self, Member};
use cmdline::{ClusterDir, Output};
use raft_group::store::{self, Held};
use replica::{Machine, Stored};
use runtime::output::OutputFile;
use runtime::{System, say, write_secret};
use serde::Serialize;
use serde::de::IgnoredAny;
use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File};
use std::net::{SocketAddr, TcpStream};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

const REMOVE_TIMEOUT: Duration = Duration::from_secs(30);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// The command line, except for the daemon's.
#[derive(clap::Args)]
#[command(after_help = crate::PROGRAM.usage)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    dir: ClusterDir,
}

/// No variable stands in for this flag: the folder is not that of a cluster yet.
#[derive(clap::Args)]
struct NewFolder {
    /// The folder to make. A folder of `loligo up` stands for its subfolder `cloud`
    #[arg(long, value_parser = folder::dir_parser())]
    dir: PathBuf,
}

#[derive(Subcommand)]
enum Command {
    /// List, add or remove the members (cloud nodes), which serve the API and keep its records
    #[command(subcommand)]
    Member(MemberCommand),
    /// Make the folder of a new member from its join file
    Join {
        /// The file that `member add` has written
        file: PathBuf,
        #[command(flatten)]
        folder: NewFolder,
    },
    /// Set or remove the virtual IP address, which moves to the member that leads
    #[command(subcommand)]
    Address(AddressCommand),
    /// Empty a compute host for maintenance, bring it back, or set the capacity that it offers
    #[command(subcommand)]
    Host(HostCommand),
    /// Even out the compute hosts by live migrations, once or automatically
    #[command(subcommand)]
    Rebalance(RebalanceCli),
    /// Show or choose the CPU model of guests
    #[command(subcommand)]
    Cpu(CpuCommand),
    /// List the hosts' PCI devices, and offer them to servers
    #[command(subcommand)]
    Pci(PciCli),
    /// List, add or remove the pools and clusters that keep volumes
    #[command(subcommand)]
    Backend(BackendCommand),
    /// Take a domain's users and groups from LDAP or Active Directory
    #[command(subcommand)]
    Directory(DirectoryCommand),
    /// End an upgrade: new formats are written, and it cannot be rolled back
    Finalize,
    /// Write the records and the secret of a running cloud into one file; disks are not in it
    Backup {
        /// The file; an older one is replaced when the new one is whole
        file: PathBuf,
        #[command(flatten)]
        output: Output,
    },
    /// Print the key with which the steward fetches backups of the records; it is as secret as they are
    RecordsKey,
    /// Give the running cloud a new secret, and seal its records with it; all members must be up
    ReplaceSecret {
        /// End all tokens now. Otherwise their keys hold until the last one has expired
        #[arg(long)]
        end_sessions: bool,
    },
    /// Make the folder of a cloud with one member from a backup of its records
    Restore {
        /// The file that `cloud backup` has written
        file: PathBuf,
        /// Do what `reset-password` does, too
        #[arg(long)]
        new_password: bool,
        #[command(flatten)]
        output: Output,
        #[command(flatten)]
        folder: NewFolder,
    },
    /// Make the user admin an administrator with a new password, and write that into DIR/openrc
    ResetPassword,
    /// Let openrc and clouds.yaml log in by an application credential, so that admin can have a second factor
    IssueCredential {
        /// The login of the cloud's administrator [default: DIR/openrc, or ./openrc]
        #[arg(long, value_name = "FILE")]
        openrc: Option<PathBuf>,
        /// The authenticator's passcode, if the user has a second factor already
        #[arg(long, value_name = "CODE")]
        passcode: Option<String>,
    },
    /// After the loss of a majority: make this stopped member the only one
    Recover {
        /// Also if another member answers, or a cloud has gone on without this one
        #[arg(long)]
        force: bool,
    },
}

#[derive(Subcommand)]
enum MemberCommand {
    /// List the members and their roles; fails without a majority
    List(Output),
    /// Let a new member join, and write its join file
    Add(Add),
    /// Remove a member, whether it runs or not
    Remove {
        /// The member's name
        name: String,
    },
}

#[derive(clap::Args)]
struct Add {
    /// The new member's name
    name: String,
    /// IP:PORT at which clients and agents will reach it
    address: SocketAddr,
    /// IP:PORT at which other members will reach it [default: the next port]
    #[arg(long)]
    peer: Option<SocketAddr>,
    /// The join file to write. It gives the cloud's secret once, within an hour
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// While this member is the only one: its own address for clients [default: that of --listen]
    #[arg(long)]
    own_address: Option<SocketAddr>,
    /// While this member is the only one: its own address for members [default: the next port]
    #[arg(long)]
    own_peer: Option<SocketAddr>,
}

#[derive(Subcommand)]
enum AddressCommand {
    /// Let the leader listen at this address, too
    Set {
        /// IP:PORT; a free IPv4 address in the members' subnet
        address: SocketAddr,
    },
    /// Let each member listen at its own address only
    Remove,
}

#[derive(Subcommand)]
enum HostCommand {
    /// Disable a host, and move its servers away, running ones by live migration. Fails if one stays
    Drain {
        /// The compute host
        name: String,
        #[command(flatten)]
        output: Output,
    },
    /// Let a host take servers again
    Enable {
        /// The compute host
        name: String,
        /// Only if a drain has disabled it; fail while it is down
        #[arg(long)]
        drained: bool,
    },
    /// Show or set the memory and processors that a host keeps from its servers
    Reserve(Reserve),
    /// Show or set how many times a host gives out its processors and memory
    Overcommit(Overcommit),
}

/// Runs a subcommand.
pub fn main(Args { command, dir }: Args) -> anyhow::Result<()> {
    let member = || folder::find_member(&dir);
    let order = |operation| call::<IgnoredAny>(&member()?, &operation).map(drop);
    match command {
        Command::Member(MemberCommand::List(output)) => list(&member()?, output),
        Command::Member(MemberCommand::Add(args)) => add(&member()?, args),
        Command::Member(MemberCommand::Remove { name }) => remove(&member()?, name),
        Command::Join { file, folder } => runtime::block_on(join(&folder.dir, &file)),
        Command::Address(AddressCommand::Set { address }) => order(Operation::ShareAddress(Some(address))),
        Command::Address(AddressCommand::Remove) => order(Operation::ShareAddress(None)),
        Command::Host(HostCommand::Drain { name, output }) => hosts::drain(&member()?, &name, output),
        Command::Host(HostCommand::Enable { name, drained }) => hosts::enable(&member()?, &name, drained),
        Command::Host(HostCommand::Reserve(command)) => command.run(&member()?),
        Command::Host(HostCommand::Overcommit(command)) => command.run(&member()?),
        Command::Rebalance(command) => command.run(&member()?),
        Command::Cpu(command) => command.run(&member()?),
        Command::Pci(command) => command.run(&member()?),
        Command::Backend(command) => command.run(&dir),
        Command::Directory(command) => command.run(&member()?),
        Command::Finalize => order(Operation::Finalize),
        Command::Backup { file, output } => back_up(&member()?, &file, output),
        Command::RecordsKey => {
            Ok(say::line(&members::records_key(CommonFiles::read(&member()?)?.secret()?.current()))?)
        }
        Command::ReplaceSecret { end_sessions } => replace_secret(&member()?, end_sessions),
        Command::Restore { file, new_password, output, folder } => {
            restore(&folder.dir, &file, new_password, output)
        }
        Command::ResetPassword => reset_password(&member()?),
        Command::IssueCredential { openrc, passcode } => {
            runtime::block_on(admin_credential::issue(&dir.openrc(openrc.as_deref()), passcode))
        }
        Command::Recover { force } => recover(&member()?, force),
    }
}

#[derive(Serialize)]
struct MemberList {
    members: Vec<MemberRow>,
    shared_address: Option<SocketAddr>,
    has_majority: bool,
}

#[derive(Serialize)]
struct MemberRow {
    name: String,
    role: String,
    address: SocketAddr,
    peer: Option<SocketAddr>,
}

fn list(dir: &Path, output: Output) -> anyhow::Result<()> {
    let Status { members, shared_address, has_majority } = call(dir, &Operation::Status)?;
    let row = |(name, role, address, peer)| MemberRow { name, role, address, peer };
    let members: Vec<MemberRow> = members.into_iter().map(row).collect();

    let width = members.iter().map(|member| member.name.len()).fold(4, usize::max);
    output.line(&format!("{:width$}  {:8}  {:21}  PEER", "NAME", "ROLE", "ADDRESS"))?;
    for MemberRow { name, role, address, peer } in &members {
        let peer = peer.map_or("-".to_owned(), |peer| peer.to_string());
        output.line(&format!("{name:width$}  {role:8}  {address:21}  {peer}"))?;
    }

    if let Some(address) = shared_address {
        output.line(&format!("shared address: {address}"))?;
    }

    output.document(&MemberList { members, shared_address, has_majority })?;
    ensure!(has_majority, "this member reaches no majority");
    Ok(())
}

fn add(dir: &Path, Add { name, address, peer, out, own_address, own_peer }: Add) -> anyhow::Result<()> {
    let member = Member::new(&name, address, peer.map_or_else(|| default_peer(address), Ok)?);
    let members = call(dir, &Operation::Add { member, own_api: own_address, own_peer })?;
    let invitation = match call(dir, &Operation::Invite(name.clone())) {
        // The member still runs a release without invitations.
        Err(e) if format!("{e:#}").contains("unknown variant") => None,
        answer => answer?,
    };

    let (access, warning) = match invitation {
        Some(invitation) => (Access::Invitation(invitation), "gives the cloud's secret once, within an hour"),
        None => (Access::Files(CommonFiles::read(dir)?), "holds the cloud's secret"),
    };
    write_secret(
        &out,
        &serde_json::to_string_pretty(&JoinFile { member: MemberFile { name, members }, access })?,
    )?;

    Ok(say::line(&format!(
        "{} {warning}. Copy it to the new member by ssh, run `loligo cloud join` with it, and delete both copies",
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

async fn join(dir: &Path, file: &Path) -> anyhow::Result<()> {
    let opened = File::open(file).with_context(|| format!("cannot read {}", file.display()))?;
    let join = JoinFile::read(opened).with_context(|| format!("{} is no join file", file.display()))?;
    match join.access {
        Access::Files(files) => files.make_folder(dir, Some(&join.member), &Stored::new())?,
        Access::Invitation(invitation) => join_by_invitation(dir, &join.member, &invitation).await?,
    }

    Ok(say::line(&format!("{} joins when `loligo cloud --dir {}` runs", join.member.name, dir.display()))?)
}

async fn join_by_invitation(dir: &Path, member: &MemberFile, invitation: &Invitation) -> anyhow::Result<()> {
    // A wrong folder must not use the invitation up.
    folder::check_has_no_store(dir)?;
    let is_new_folder = !dir.exists();

    let claim = Claim::of(dir)?;
    match invitation.redeem(&claim).await? {
        Ok(files) => {
            files.make_folder(dir, Some(member), &Stored::new())?;
            claim.remove()
        }
        Err(refusal) => {
            if is_new_folder {
                claim.remove()?;
                fs::remove_dir(dir).with_context(|| format!("cannot remove {}", dir.display()))?;
            }
            Err(anyhow::anyhow!(refusal.explain()))
        }
    }
}

/// The daemon may write only in its folder, so the file is copied from there.
fn back_up(dir: &Path, file: &Path, output: Output) -> anyhow::Result<()> {
    let cannot = || format!("cannot write {}", file.display());
    ensure!(!file.exists() || file.is_file(), "{} is no regular file", file.display());

    let mut to = OutputFile::staged(file, 0o600).with_context(cannot)?;
    let (made, keys): (PathBuf, u64) = call(dir, &Operation::Backup)?;
    let mut from = File::open(&made)?;
    fs::remove_file(&made)?;

    std::io::copy(&mut from, &mut to).with_context(cannot)?;
    to.commit().with_context(cannot)?;

    let file = file.display().to_string();
    output.line(&format!("{file} holds {keys} records and the cloud's secret"))?;
    output.document(&serde_json::json!({"file": file, "records": keys}))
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
        "the secret is replaced. Run `loligo deploy apply cluster.toml` or `loligo up` now: the steward \
         needs the new key for its backups of the records",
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

fn restore(dir: &Path, file: &Path, new_password: bool, output: Output) -> anyhow::Result<()> {
    let read = backup::load(file);
    let (files, mut keys) = read.with_context(|| format!("cannot restore {}", file.display()))?;
    let found = replica::level::of_state(&keys);
    let newest = Cloud::NEWEST_LEVEL;
    ensure!(found <= newest, "the backup has format level {found}, and this program reads up to {newest}");

    let before = members::forget_members(&files.secret()?, &mut keys);
    let is_fencing = members::reincarnate(&files.secret()?, &mut keys, System::now(), random()).is_some();
    if new_password {
        ensure!(!folder::has_store(dir), "{} has a store already: move that folder away", dir.display());
        DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
        folder::mark_unfinished(dir)?;
        admin_reset::in_keys(dir, &files, &mut keys)?;
    }

    files.make_folder(dir, None, &keys)?;
    if output.json {
        return output.document(&serde_json::json!({
            "records": keys.len(),
            "former_members": Vec::from_iter(before.members.iter().map(|member| &member.name)),
            "former_shared_address": before.shared_address,
            "fences_former_members": is_fencing,
        }));
    }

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

fn check_stopped(dir: &Path) -> anyhow::Result<()> {
    match store::inspect(dir, Cloud::NEWEST_LEVEL) {
        Held::InUse => bail!("the member in {} runs: stop it first", dir.display()),
        Held::Nothing | Held::Blank => bail!("{} has no state of a cloud", dir.display()),
        Held::State => Ok(()),
    }
}

fn reset_password(dir: &Path) -> anyhow::Result<()> {
    let login = match store::inspect(dir, Cloud::NEWEST_LEVEL) {
        Held::InUse => call(dir, &Operation::ResetAdmin)?,
        Held::State => admin_reset::in_stopped_member(dir)?,
        Held::Nothing | Held::Blank => bail!("{} has no state of a cloud", dir.display()),
    };
    Ok(say::line(&format!("the new password of {} is in {}", login.user, dir.join("openrc").display()))?)
}

fn recover(dir: &Path, force: bool) -> anyhow::Result<()> {
    check_stopped(dir)?;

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
    let incarnation = members::reincarnate(&secret, &mut opened.keys, System::now(), random());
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
