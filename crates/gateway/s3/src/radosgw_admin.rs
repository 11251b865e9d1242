//! The command line of `radosgw-admin`: its options become the admin API's parameters.

use crate::args::Cluster;
use anyhow::{Context, bail, ensure};
use runtime::say;
use s3_core::admin::COMMANDS;

/// Options whose parameters have other names.
const RENAMED: [(&str, &str); 12] = [
    ("secret", "secret-key"),
    ("gen-access-key", "generate-key"),
    ("gen-secret", "generate-key"),
    ("caps", "user-caps"),
    ("quota-scope", "quota-type"),
    ("bucket-new-name", "new-bucket-name"),
    ("start-date", "start"),
    ("end-date", "end"),
    ("show-log-entries", "show-entries"),
    ("show-log-sum", "show-summary"),
    ("sync-stats", "sync"),
    ("yes-i-really-mean-it", "remove-all"),
];
/// Parameters that need no value.
const SWITCHES: &str = "generate-key purge-data purge-objects include-all sync remove-all show-entries show-summary stats \
    bypass-governance bypass-legal-hold";

fn usage() -> String {
    let option = |parameter: &str| {
        format!(" --{}", RENAMED.iter().find(|pair| pair.1 == parameter).map_or(parameter, |pair| pair.0))
    };
    let line = |(command, taken): &(&str, &str)| {
        format!("  {command:<20}{}\n", String::from_iter(taken.split_whitespace().map(option)))
    };

    format!(
        "usage: radosgw-admin COMMAND [--uid ID [--tenant NAME]] [OPTIONS]\n{}\
         The cluster: --conf FILE, --name NAME, --id ID, --keyring FILE, --index-pool POOL",
        String::from_iter(COMMANDS.iter().map(line))
    )
}

/// Runs `loligo radosgw-admin`.
pub fn radosgw_admin(args: Vec<String>) -> anyhow::Result<()> {
    runtime::block_on(run(args))
}

async fn run(words: Vec<String>) -> anyhow::Result<()> {
    let mut cluster = Cluster::usual();
    let mut command = Vec::new();
    let mut parameters = Vec::new();
    let mut words = words.into_iter().peekable();
    while let Some(word) = words.next() {
        let Some(option) = word.strip_prefix('-') else {
            command.push(word);
            continue;
        };
        let (name, attached) =
            option.split_once('=').map_or((option, None), |(name, value)| (name, Some(value.to_owned())));
        let name = name.trim_start_matches('-').replace('_', "-");
        let name = RENAMED.iter().find(|pair| pair.0 == name).map_or(name.as_str(), |pair| pair.1);

        let value = match attached {
            _ if ["h", "help"].contains(&name) => return Ok(say::line(&usage())?),
            Some(value) => value,
            None if SWITCHES.split(' ').any(|switch| switch == name) => words
                .next_if(|next| ["true", "false"].contains(&next.as_str()))
                .unwrap_or_else(|| "true".to_owned()),
            None => words.next().with_context(|| format!("{word} needs a value"))?,
        };

        match name {
            "c" | "conf" => cluster.ceph.conf = Some(value),
            "n" | "name" => cluster.ceph.name = value,
            "id" => cluster.ceph.name = format!("client.{value}"),
            "k" | "keyring" => cluster.ceph.keyring = Some(value),
            "m" | "mon-host" => cluster.ceph.mon_host = Some(value),
            "index-pool" => cluster.index_pool = value,
            "format" => ensure!(value == "json", "the only format is json"),
            _ => parameters.push((name.to_owned(), value)),
        }
    }

    let command =
        command.join(" ").replace("buckets list", "bucket list").replace("metadata list user", "user list");
    if !COMMANDS.iter().any(|(name, _)| *name == command) {
        bail!("{command:?} is no command here\n{}", usage());
    }

    // A confirmation that a command does not need does no harm.
    let is_kept = |(name, _): &&(String, String)| name != "remove-all" || command == "usage trim";
    let parameters = Vec::from_iter(
        parameters.iter().filter(is_kept).map(|(name, value)| (name.as_str(), value.as_str())),
    );
    let session = cluster.open().await?;
    // A project may get its quota or a bucket before its first request.
    if (command.starts_with("quota ") || ["bucket link", "bucket chown"].contains(&command.as_str()))
        && parameters.iter().all(|(name, _)| *name != "tenant")
        && let Some((_, id)) = parameters.iter().find(|(name, _)| *name == "uid")
    {
        crate::projects::enroll(&session, id).await?;
    }

    let output = session.admin(&command, &parameters).await?;
    if !output.is_null() {
        say::line(&serde_json::to_string_pretty(&output)?)?;
    }

    Ok(())
}
