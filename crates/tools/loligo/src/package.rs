//! `loligo package`: this program as a Debian package, with manual pages and completions from its own help.

use clap::{Command, CommandFactory};
use clap_complete::Shell;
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
    /// Leave it uncompressed, which is faster
    #[arg(long)]
    uncompressed: bool,
}

/// Adds a page for a command, and for each below it. Commands with stock's own flags have `--help` instead.
fn add_manuals(command: &Command, name: &str, pages: &mut Vec<(String, Vec<u8>)>) -> std::io::Result<()> {
    let mut page = Vec::new();
    clap_mangen::Man::new(command.clone()).title(name).render(&mut page)?;
    pages.push((format!("/usr/share/man/man1/{name}.1"), page));
    let mut below = command.get_subcommands().filter(|c| !c.is_hide_set() && !c.is_disable_help_flag_set());
    below.try_for_each(|c| add_manuals(c, &format!("{name}-{}", c.get_name()), pages))
}

/// Builds the package, and prints its path. `all` is the program's whole command line.
pub fn run(args: &PackageArgs, all: Command) -> anyhow::Result<()> {
    let mut all = all.disable_help_subcommand(true);
    all.build();
    let mut pages = Vec::new();
    add_manuals(&all, "loligo", &mut pages)?;

    for mut command in [all, deploy::Args::command()] {
        let name = command.get_name().to_owned();
        for (shell, start) in
            [(Shell::Bash, "bash-completion/completions/"), (Shell::Zsh, "zsh/vendor-completions/_")]
        {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut command, &name, &mut script);
            pages.push((format!("/usr/share/{start}{name}"), script));
        }
    }

    let library = args.client_lib.clone().or_else(deploy::client_lib::installed);
    if library.is_none() {
        runtime::say::aside(
            "the package has no client library: none is installed, and --client-lib names none",
        );
    }

    let deb = deploy::package::build(&args.out, library.as_deref(), &pages, !args.uncompressed)?;
    Ok(runtime::say::line(&deb.to_string_lossy())?)
}
