//! `loligo mon import-keys`: brings saved config-keys back to monitors that have lost them.

use anyhow::{Context, bail, ensure};
use cephx::AuthName;
use clap::Parser;
use monc::Commander;
use runtime::{DaemonArgs, say};
use serde_json::json;
use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;
use types::Errno;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
/// A dump has a text that begins so in place of a value that is no text.
const BINARY_PLACEHOLDER: &str = "<<< binary blob of length ";

/// Sets the config-keys of saved dumps, such as the passphrases of encrypted OSDs.
///
/// A key that has another value already is never changed. Exits with 1 if any key was not imported, unless it
/// is one that the steward has written anew.
#[derive(Debug, Parser)]
#[command(name = "loligo mon import-keys")]
struct ImportArgs {
    /// ceph.conf
    #[arg(short = 'c', long)]
    conf: Option<String>,
    /// Keyring with client.admin
    #[arg(short = 'k', long)]
    keyring: Option<String>,
    /// Outputs of `ceph config-key dump`, or the files dmcrypt.UUID.json of deploy's working folder
    #[arg(required = true)]
    files: Vec<PathBuf>,
}

fn read_dumps(files: &[PathBuf]) -> anyhow::Result<BTreeMap<String, String>> {
    let mut keys = BTreeMap::new();
    for path in files {
        let bytes = fs::read(path).with_context(|| path.display().to_string())?;
        // The parser's own message may quote a secret.
        let Ok(dump) = serde_json::from_slice::<BTreeMap<String, String>>(&bytes) else {
            bail!("{} is no output of `ceph config-key dump`", path.display());
        };
        for (key, value) in dump {
            let known = keys.entry(key.clone()).or_insert_with(|| value.clone());
            ensure!(*known == value, "{} has another value for {key} than an earlier file", path.display());
        }
    }

    Ok(keys)
}

async fn connect(args: &ImportArgs) -> anyhow::Result<Commander> {
    let options = args.keyring.iter().map(|path| ("keyring".to_owned(), path.clone())).collect();
    let login =
        DaemonArgs { id: Some("admin".into()), conf: args.conf.clone(), options, ..Default::default() };
    let config = login.config("client")?.0;

    let name = AuthName::parse("client.admin").context("the administrator's name")?;
    let key = monc::conf::load_key(&config, &name)?;
    let monitors = monc::conf::monitors(&config)?;
    let connected = Commander::connect(monitors, name, key, Rc::new(runtime::System), CONNECT_TIMEOUT).await;
    connected.map_err(|e| anyhow::anyhow!("cannot log in at the monitors: {e:#}"))
}

async fn import_key(mon: &Commander, key: &str, value: &str) -> anyhow::Result<()> {
    ensure!(!value.starts_with(BINARY_PLACEHOLDER), "the dump lacks its binary value");

    let present = mon.command(json!({"prefix": "config-key get", "key": key}), Vec::new().into()).await?;
    if present.code == 0 {
        let is_same = present.outbl == value.as_bytes();
        ensure!(is_same || steward::is_renewed_key(key), "the monitors have another value");
        return Ok(());
    }
    ensure!(present.code == Errno::ENOENT.negated(), "{}", present.outs);

    // As input, the value stays out of the audit log.
    let set = mon.command(json!({"prefix": "config-key set", "key": key}), value.to_owned().into()).await?;
    ensure!(set.code == 0, "{}", set.outs);
    Ok(())
}

async fn import(args: &ImportArgs) -> anyhow::Result<()> {
    let keys = read_dumps(&args.files)?;
    let mon = connect(args).await?;

    let mut failed = 0;
    for (key, value) in &keys {
        if let Err(e) = import_key(&mon, key, value).await {
            say::aside(&format!("{key} is not imported: {e:#}"));
            failed += 1;
        }
    }

    say::line(&format!("the monitors have {} of {} keys", keys.len() - failed, keys.len()))?;
    ensure!(failed == 0, "not all keys were imported");
    Ok(())
}

/// Runs `loligo mon import-keys` with the arguments behind these words.
pub fn import_keys(args: Vec<String>) -> anyhow::Result<()> {
    let args = ImportArgs::parse_from(std::iter::once("loligo mon import-keys".to_owned()).chain(args));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    tokio::task::LocalSet::new().block_on(&runtime, import(&args))
}
