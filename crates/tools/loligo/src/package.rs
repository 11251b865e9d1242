//! `loligo package`: this program as a Debian package, with manual pages and completions from its own help.

use crate::shell::{self, Shell};
use clap::{Command, CommandFactory};
use std::path::PathBuf;

/// The command line.
#[derive(Debug, clap::Args)]
pub struct PackageArgs {
    /// The folder for the package
    #[arg(long, default_value = ".")]
    out: PathBuf,
    /// The folder with loligo's librados and librbd [default: those that are installed with this program]
    #[arg(long, value_name = "FOLDER")]
    client_lib: Option<PathBuf>,
    /// The archive of the manual's site [default: the one that is installed with this program]
    #[arg(long, value_name = "FILE")]
    manual: Option<PathBuf>,
    /// Leave it uncompressed, which is faster
    #[arg(long)]
    uncompressed: bool,
}

/// Builds the package, and prints its path. `all` is the program's whole command line.
pub fn run(args: &PackageArgs, all: Command) -> anyhow::Result<()> {
    let mut pages = shell::man_pages(all.clone())?;
    pages.iter_mut().for_each(|(name, _)| name.insert_str(0, "/usr/share/man/man1/"));

    for command in [all, deploy::Args::command()] {
        let name = command.get_name();
        for (kind, path) in [
            (Shell::Bash, format!("/usr/share/bash-completion/completions/{name}")),
            (Shell::Zsh, format!("/usr/share/zsh/vendor-completions/_{name}")),
            (Shell::Fish, format!("/usr/share/fish/vendor_completions.d/{name}.fish")),
        ] {
            pages.push((path, shell::completions(kind, command.clone())));
        }
    }

    let library = args.client_lib.clone().or_else(deploy::client_lib::installed);
    if library.is_none() {
        runtime::say::aside(
            "the package has no client library: none is installed, and --client-lib names none",
        );
    }

    let site = args.manual.clone().or_else(deploy::manual::installed);
    let deb =
        deploy::package::build(&args.out, library.as_deref(), site.as_deref(), &pages, !args.uncompressed)?;
    Ok(runtime::say::line(&deb.to_string_lossy())?)
}
