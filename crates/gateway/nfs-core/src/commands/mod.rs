//! `ceph nfs cluster` and `ceph nfs export`, with the answers of stock's manager module `nfs`.
//!
//! Changes must run one at a time. Each is ordered so that one that was cut off can be repeated.

mod clusters;
mod exports;

use crate::export::NO_RGW;
use crate::failure::{Result, invalid};
use crate::store::Store;
use bytes::Bytes;
use command::{Answer, CommandRequest, fail, need};
use rados_core::{Rados, monitors};
use serde::Serialize;
use serde_json::ser::{PrettyFormatter, Serializer};
use serde_json::{Value, json};
use std::future::Future;
use types::Errno;

const INPUT_BYTES_MAX: usize = 1 << 20;

/// The file systems that a command's sender may export.
pub trait FileSystems {
    fn has(&self, name: &str) -> bool;

    /// ENOENT or ENOTDIR unless the path leads to a directory, without symbolic links.
    fn check_dir(&self, name: &str, path: &str) -> impl Future<Output = Result<(), Errno>>;
}

/// True for a command that only reads.
pub fn is_query(prefix: &str) -> bool {
    matches!(prefix.rsplit(' ').next(), Some("ls" | "info" | "get"))
}

/// Carries out a command whose sender has the right to give it.
pub async fn run<R: Rados>(rados: &R, file_systems: &impl FileSystems, request: &CommandRequest) -> Answer {
    let mut output = dispatch(rados, file_systems, request).await?;

    // As stock's manager ends a module's output.
    if output.data.last().is_some_and(|byte| *byte != b'\n') {
        output.data.push(b'\n');
    }
    Ok(output)
}

async fn dispatch<R: Rados>(rados: &R, file_systems: &impl FileSystems, request: &CommandRequest) -> Answer {
    let verb = request.prefix.strip_prefix("nfs ").unwrap_or_default();
    match verb {
        "cluster create" => return clusters::create(rados, request).await,
        "cluster ls" => return clusters::list(rados, request).await,
        "cluster info" => return clusters::info(rados, request).await,
        "export create rgw" => return fail(Errno::EOPNOTSUPP, NO_RGW),
        _ => {}
    }

    let Some(store) = &existing(rados, &need(request, "cluster_id")?).await? else {
        return match verb {
            "cluster rm" | "cluster delete" => command::done("Cluster does not exist"),
            _ if verb.starts_with("cluster") => fail(Errno::ENOENT, "cluster does not exist"),
            _ => fail(Errno::ENOENT, "Cluster does not exist"),
        };
    };

    match verb {
        "cluster rm" | "cluster delete" => clusters::remove(store).await,
        "cluster config get" => clusters::get_config(store).await,
        "cluster config set" => {
            clusters::set_config(store, input(request, "NFS-Ganesha Configuration")?).await
        }
        "cluster config reset" => clusters::reset_config(store).await,
        "export create cephfs" => exports::create(store, file_systems, request).await,
        "export apply" => {
            let text = input(request, "Export JSON or Ganesha EXPORT specification")?;
            exports::apply(store, file_systems, text).await
        }
        "export ls" => exports::list(store, request.flag("detailed")).await,
        "export info" | "export get" => exports::info(store, &need(request, "pseudo_path")?).await,
        "export rm" | "export delete" => exports::remove(store, &need(request, "pseudo_path")?).await,
        _ => invalid(format!("No handler found for '{}'", request.prefix)),
    }
}

async fn existing<R: Rados>(rados: &R, id: &str) -> Result<Option<Store<R>>> {
    let Some(store) = Store::open(rados, id).await?.filter(|_| check_cluster_id(id).is_ok()) else {
        return Ok(None);
    };
    Ok(store.index().await?.map(|_| store))
}

/// Refuses a text that cannot name a cluster.
pub fn check_cluster_id(id: &str) -> Result<()> {
    /// It is part of its users' names, of which Ganesha takes 64 bytes.
    const BYTES_MAX: usize = 48;

    match id.chars().find(|c| !c.is_ascii_alphanumeric() && !"-_.".contains(*c)) {
        Some(other) => invalid(format!("cluster id {id} is invalid. {other} is char not permitted")),
        None if (1..=BYTES_MAX).contains(&id.len()) => Ok(()),
        None => invalid(format!("a cluster id has 1 to {BYTES_MAX} characters")),
    }
}

/// The file of `-i`.
fn input<'a>(request: &'a CommandRequest, what: &str) -> Result<&'a str> {
    if request.input.len() > INPUT_BYTES_MAX {
        return invalid(format!("the input is larger than {INPUT_BYTES_MAX} bytes"));
    }

    let Ok(text) = str::from_utf8(&request.input) else { return invalid("the input is not in UTF-8") };
    match text.trim_start_matches('\u{feff}') {
        text if text.trim().is_empty() => invalid(format!("Empty input file: Please add {what} to the file")),
        text => Ok(text),
    }
}

fn indented(value: &impl Serialize, spaces: usize) -> Answer {
    let indent = " ".repeat(spaces);
    let mut data = Vec::new();
    let mut serializer =
        Serializer::with_formatter(&mut data, PrettyFormatter::with_indent(indent.as_bytes()));
    value.serialize(&mut serializer).map_err(|e| (Errno::EIO, e.to_string()))?;
    Ok(command::Output { data, ..command::Output::default() })
}

async fn mon_command(rados: &impl Rados, command: Value) -> Result<Value> {
    let answer = monitors::command(rados, &command.to_string(), Bytes::new()).await;
    match answer.code {
        0.. => Ok(serde_json::from_slice(&answer.output).unwrap_or_default()),
        code => Err((Errno::new(code.saturating_neg()), answer.text)),
    }
}

/// Makes a user, or gives these caps to the one that is there. Answers its key.
async fn ensure_user(rados: &impl Rados, user: &str, caps: &[String]) -> Result<String> {
    let entity = format!("client.{user}");
    let with_caps =
        |prefix: &str| json!({"prefix": prefix, "entity": entity, "caps": caps, "format": "json"});

    let found = match mon_command(rados, with_caps("auth get-or-create")).await {
        Err((Errno::EINVAL, _)) => {
            mon_command(rados, with_caps("auth caps")).await?;
            mon_command(rados, with_caps("auth get-or-create")).await?
        }
        found => found?,
    };
    found[0]["key"].as_str().map(str::to_owned).ok_or((Errno::EIO, format!("{entity} has no key")))
}

async fn remove_user(rados: &impl Rados, user: &str) -> Result<()> {
    match mon_command(rados, json!({"prefix": "auth rm", "entity": format!("client.{user}")})).await {
        Ok(_) | Err((Errno::ENOENT, _)) => Ok(()),
        Err(failure) => Err(failure),
    }
}

/// Without `client.`.
fn export_user(cluster: &str, export_id: impl std::fmt::Display) -> String {
    format!("nfs.{cluster}.{export_id}")
}
