//! A new password for the administrator, who is made anew if need be: `loligo cloud reset-password`, and
//! `loligo cloud restore --new-password`.

use crate::bootstrap::{self, NewPassword};
use crate::folder::{self, CommonFiles, MemberFile};
use crate::random::random;
use crate::shell::Shell;
use anyhow::{Context, anyhow, ensure};
use cloud_core::identity::administrators::{AdminLogin, AdminReset};
use cloud_core::members::{self, Command};
use cloud_core::{Cloud, Options};
use levels::CloudLevel;
use raft_group::store;
use replica::{Batch, Machine, Stored};
use runtime::System;
use std::net::SocketAddr;
use std::path::Path;
use tls_core::api::Roots;
use tokio::task::spawn_blocking;
use types::conf::ConfFile;

/// The options of `cloud.conf` that name the administrators' project. The others may name files that only a
/// running member has.
fn admin_options(files: &CommonFiles) -> anyhow::Result<Options> {
    let conf = ConfFile::from_bytes(files.options().as_bytes())?;

    let mut options = Options::default();
    for key in ["admin_project_name", "admin_project_domain_name"] {
        if let Some(value) = conf.get("resource", "", key) {
            options.roles.set("resource", key, value).map_err(anyhow::Error::msg)?;
        }
    }
    Ok(options)
}

fn write_login(
    dir: &Path,
    address: SocketAddr,
    login: &AdminLogin,
    password: &NewPassword,
    roots: Option<Roots>,
) -> anyhow::Result<()> {
    bootstrap::write_login(dir, &bootstrap::url(address), login, password)?;
    roots.map_or(Ok(()), |roots| tls::client_files::secure(&dir.join("openrc"), &roots))
}

/// In the keys of a backup or of a stopped member. The next start puts the cloud's address into the files.
pub fn in_keys(dir: &Path, files: &CommonFiles, keys: &mut Stored) -> anyhow::Result<AdminLogin> {
    let options = admin_options(files).context("cannot read cloud.conf")?;
    let password = NewPassword::draw(options.password_hash_rounds)?;

    let reset = AdminReset {
        options: &options.roles,
        password_hash: password.hash.clone(),
        now: System::now(),
        random: random(),
    };
    let (state, login) = members::reset_admin(&files.secret()?, keys, reset);
    write_login(dir, ([127, 0, 0, 1], 5000).into(), &login, &password, state.tls_roots())?;
    Ok(login)
}

/// The part of a running member, which listens at `listen`.
pub async fn in_member(dir: &Path, listen: SocketAddr, shell: &Shell) -> anyhow::Result<AdminLogin> {
    let raft_group = &shell.requests.raft_group;
    let is_alone = shell.membership.borrow().members.len() <= 1;
    if !is_alone {
        let allowed = raft_group.machine().state().check_level(CloudLevel::V5, "a reset with several nodes");
        allowed.map_err(|fault| anyhow!(fault.message))?;
    }

    let rounds = Options::default().password_hash_rounds;
    let password = spawn_blocking(move || NewPassword::draw(rounds)).await??;
    let response = shell.requests.command(&Command::ResetAdmin(password.hash.clone())).await;
    let login =
        response.map_err(|fault| anyhow!(fault.message))?.login.context("the leader names no user")?;
    tracing::info!("the operator has reset the administrator {}", login.user);

    let address = shell.membership.borrow().shared_address.unwrap_or(listen);
    let roots = raft_group.machine().state().tls_roots();
    write_login(dir, address, &login, &password, roots)?;
    Ok(login)
}

/// The change goes past the log, so other members would never learn of it.
pub fn in_stopped_member(dir: &Path) -> anyhow::Result<AdminLogin> {
    let file = MemberFile::load(dir)?;
    ensure!(file.members.len() <= 1, "the cloud has several members: run the command at one that runs");

    let db = store::open(dir, &file.name, folder::new_node(), Cloud::NEWEST_LEVEL)?;
    let before = store::read_all(&db)?.keys;
    let mut after = before.clone();
    let login = in_keys(dir, &CommonFiles::read(dir)?, &mut after)?;

    let mut batch = Batch::default();
    for (key, value) in after.into_iter().filter(|(key, value)| before.get(key) != Some(value)) {
        batch.put(key, value);
    }
    store::amend(&db, &batch, None)?;
    Ok(login)
}
