//! `loligo cloud directory`: the operator's commands for LDAP directories.

use super::{Operation, Report};
use crate::admin::{self, call};
use anyhow::{Context, ensure};
use clap::Subcommand;
use cmdline::Output;
use ldap_core::{DEFAULT_DOMAIN, Options, Settings};
use runtime::say;
use std::io::Read;
use std::path::{Path, PathBuf};
use types::conf::decode_utf8;

/// Keystone's sample file has 100 KiB, with all its comments.
const FILE_BYTES_MAX: u64 = 1 << 20;

#[derive(Subcommand)]
pub enum DirectoryCommand {
    /// List the domains that have a directory
    List(Output),
    /// Take a domain's users and groups from a directory. Settings that do not work are not stored
    Apply {
        /// The domain's name; a domain that is missing is made
        domain: String,
        /// A file with Keystone's section `[ldap]`, such as keystone.DOMAIN.conf
        file: PathBuf,
        #[command(flatten)]
        output: Output,
    },
    /// Read a domain's directory now, and name what is wrong with it
    Sync {
        /// The domain's name
        domain: String,
        #[command(flatten)]
        output: Output,
    },
    /// Disconnect a domain from its directory. Users with roles or credentials stay, disabled; the others go
    Remove {
        /// The domain's name
        domain: String,
    },
}

fn read_text(path: &Path) -> anyhow::Result<String> {
    let mut bytes = Vec::new();
    std::fs::File::open(path)?.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    ensure!(bytes.len() as u64 <= FILE_BYTES_MAX, "it has more than {} MiB", FILE_BYTES_MAX >> 20);
    Ok(decode_utf8(&bytes)?.to_owned())
}

/// The files are read here: the daemon may have no right to them.
fn read_options(file: &Path) -> anyhow::Result<Options> {
    let (options, unused) = Options::parse(&read_text(file)?)?;
    unused.iter().for_each(|option| eprintln!("warning: {option} means nothing here"));

    let beside = |name: &str| file.parent().unwrap_or(file).join(name);
    let options = options.with_files(|name| read_text(&beside(name)).map_err(|e| format!("{e:#}")))?;

    // Only the daemon knows the domain's id. This one allows every option.
    Settings::parse(&options, DEFAULT_DOMAIN)?;
    Ok(options)
}

fn print(reports: &[Report], output: Output) -> anyhow::Result<()> {
    for Report { domain, users, groups, servers, warnings, .. } in reports {
        warnings.iter().for_each(|warning| eprintln!("warning: {domain}: {warning}"));
        output.line(&format!("{domain}: {users} users and {groups} groups from {}", servers.join(", ")))?;
    }
    output.document(&reports)
}

impl DirectoryCommand {
    /// `dir` is a member's folder.
    pub fn run(self, dir: &Path) -> anyhow::Result<()> {
        let operate = |operation| call::<Vec<Report>>(dir, &admin::Operation::Directory(operation));
        match self {
            DirectoryCommand::List(output) => print(&operate(Operation::List)?, output),
            DirectoryCommand::Apply { domain, file, output } => {
                let options = read_options(&file).with_context(|| file.display().to_string())?;
                let reports = operate(Operation::Apply(domain.clone(), options));
                print(&reports.with_context(|| format!("the directory of {domain}"))?, output)
            }
            DirectoryCommand::Sync { domain, output } => print(&operate(Operation::Sync(domain))?, output),
            DirectoryCommand::Remove { domain } => {
                operate(Operation::Remove(domain.clone()))?;
                Ok(say::line(&format!("{domain} has no directory any more"))?)
            }
        }
    }
}
