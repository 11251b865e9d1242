//! `loligo cloud backend`: the operator's commands for backends, pools and Ceph's users.

use crate::admin::{Operation, call};
use crate::backends::{Definitions, Summary, ini};
use crate::folder::find_member;
use anyhow::{Context, ensure};
use clap::{Args, Subcommand};
use cloud_core::storage::Owner;
use cmdline::{ClusterDir, Output};
use runtime::say;
use serde::Serialize;
use serde::de::IgnoredAny;
use std::path::{Path, PathBuf};

#[derive(Subcommand)]
pub enum BackendCommand {
    /// List the backends, with their state and capacity
    List(Output),
    /// Add a backend, or replace its settings
    Add(Add),
    /// Remove a backend that has no volumes
    Remove {
        /// The backend's name
        name: String,
    },
    /// Import the storage settings of cinder.conf, glance-api.conf or nova.conf
    Apply {
        /// One of these files, or one with sections of several
        file: PathBuf,
        /// Only print what the file says, as JSON
        #[arg(long)]
        dry_run: bool,
        /// The file has all backends of `loligo deploy`
        #[arg(long, hide = true)]
        deployed: bool,
    },
    /// Try each pool as its user, and name the rights that are missing
    Check(Output),
}

#[derive(Args)]
pub struct Add {
    /// The backend's name. Volume types choose it by volume_backend_name=NAME
    name: String,
    /// The Ceph pool
    #[arg(long)]
    pool: String,
    /// The Ceph user, without `client.` [default: cinder]
    #[arg(long)]
    user: Option<String>,
    /// The cluster's ceph.conf [default: the cloud's own cluster]
    #[arg(long)]
    ceph_conf: Option<String>,
    /// The keyring with the user's key [default: those that ceph.conf names]
    #[arg(long)]
    keyring: Option<String>,
    /// One of Cinder's options, such as rbd_max_clone_depth=3; may be repeated
    #[arg(long, value_name = "KEY=VALUE")]
    set: Vec<String>,
}

impl BackendCommand {
    pub fn run(self, dir: &ClusterDir) -> anyhow::Result<()> {
        match self {
            BackendCommand::List(output) => list(&find_member(dir)?, output),
            BackendCommand::Add(args) => add(&find_member(dir)?, args),
            BackendCommand::Remove { name } => {
                call::<IgnoredAny>(&find_member(dir)?, &Operation::RemoveBackend(name.clone()))?;
                Ok(say::line(&format!("{name} is no backend any more"))?)
            }
            BackendCommand::Apply { file, dry_run: true, deployed } => apply(&file, None, deployed),
            BackendCommand::Apply { file, deployed, .. } => {
                apply(&file, Some(find_member(dir)?.as_path()), deployed)
            }
            BackendCommand::Check(output) => check(&find_member(dir)?, output),
        }
    }
}

fn warn(warnings: impl IntoIterator<Item = String>) {
    warnings.into_iter().for_each(|warning| eprintln!("warning: {warning}"));
}

fn list(dir: &Path, output: Output) -> anyhow::Result<()> {
    let all: Vec<Summary> = call(dir, &Operation::ListBackends)?;
    if output.json {
        return output.document(&all);
    }

    let row = |b: &Summary| {
        let capability = |name: &str| b.capabilities[name].to_string().trim_matches('"').to_owned();
        let reason = b.reason.iter().filter(|reason| !reason.is_empty());
        let state = reason.fold(b.state.clone(), |state, reason| format!("{state}: {reason}"));
        let chosen_by = capability("volume_backend_name");
        let cluster = b.cluster.clone().unwrap_or_else(|| "-".into());
        let allocated = capability("allocated_capacity_gb");
        let free = capability("free_capacity_gb");
        [b.name.clone(), chosen_by, cluster, b.pool.clone(), b.user.clone(), allocated, free, state]
    };

    let head =
        ["NAME", "VOLUME_BACKEND_NAME", "CLUSTER", "POOL", "USER", "ALLOCATED_GIB", "FREE_GIB", "STATE"];
    let rows: Vec<[String; 8]> = [head.map(str::to_owned)].into_iter().chain(all.iter().map(row)).collect();
    let widths: [usize; 8] = std::array::from_fn(|n| rows.iter().map(|row| row[n].len()).max().unwrap_or(0));
    for row in &rows {
        let cells: Vec<String> =
            row.iter().zip(widths).map(|(cell, width)| format!("{cell:width$}")).collect();
        say::line(cells.join("  ").trim_end())?;
    }

    Ok(())
}

/// The files are read here: the daemon may have no right to them.
fn define(dir: &Path, mut definitions: Definitions) -> anyhow::Result<()> {
    definitions.read_files()?;
    let names: Vec<String> = definitions.parts().into_iter().map(|(name, ..)| name).collect();
    warn(call::<Vec<String>>(dir, &Operation::DefineStorage(Box::new(definitions)))?);
    Ok(names.iter().try_for_each(|name| say::line(&format!("{name}: configured")))?)
}

fn add(dir: &Path, Add { name, pool, user, ceph_conf, keyring, set }: Add) -> anyhow::Result<()> {
    let mut values = ini::Values::new();
    for pair in &set {
        let (key, value) =
            pair.split_once('=').with_context(|| format!("--set {pair}: expected KEY=VALUE"))?;
        values.insert(key.trim().to_owned(), value.trim().to_owned());
    }

    let flags = [
        ("rbd_pool", Some(pool)),
        ("rbd_user", user),
        ("rbd_ceph_conf", ceph_conf),
        ("rbd_keyring_conf", keyring),
    ];
    values.extend(flags.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))));
    define(dir, ini::one_backend(&name, values)?)
}

/// Without a folder it only prints.
fn apply(file: &Path, dir: Option<&Path>, is_deployed: bool) -> anyhow::Result<()> {
    let owner = if is_deployed { Owner::Deploy } else { Owner::Command };
    let ini::Parsed { mut definitions, warnings, rest } = ini::read(file, owner)?;

    // In that file an unknown key is an error.
    ensure!(!is_deployed || warnings.is_empty(), "{}", warnings.join("; "));
    warn(warnings);
    warn(rest.iter().flat_map(|(section, values)| values.keys().map(|key| ini::meaningless(section, key))));

    if is_deployed {
        definitions.retires = vec![Owner::Deploy];
    } else {
        ensure!(!definitions.parts().is_empty(), "{} says nothing about storage", file.display());
    }

    match dir {
        Some(dir) => define(dir, definitions),
        None => Ok(say::line(&serde_json::to_string_pretty(&definitions)?)?),
    }
}

#[derive(Serialize)]
struct Finding {
    is_error: bool,
    text: String,
}

fn check(dir: &Path, output: Output) -> anyhow::Result<()> {
    let findings: Vec<(bool, String)> = call(dir, &Operation::CheckStorage)?;
    let findings = Vec::from_iter(findings.into_iter().map(|(is_error, text)| Finding { is_error, text }));
    for Finding { is_error, text } in &findings {
        output.line(&format!("{}: {text}", if *is_error { "error" } else { "warning" }))?;
    }

    output.document(&findings)?;
    ensure!(!findings.iter().any(|finding| finding.is_error), "some pools cannot be used");
    output.line("all pools can be used")
}
