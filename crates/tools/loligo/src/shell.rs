//! `loligo completions` and `loligo man-pages`. Both are made from the help, and the package has them, too.

use anyhow::Context;
use clap::Command;
use runtime::say;
use std::path::PathBuf;

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub enum Shell {
    Bash,
    Zsh,
    Fish,
}

#[derive(Debug, clap::Args)]
#[command(after_help = "To install it for your user:
  loligo completions bash >~/.local/share/bash-completion/completions/loligo
  loligo completions zsh >~/.zfunc/_loligo    # with fpath+=~/.zfunc in ~/.zshrc
  loligo completions fish >~/.config/fish/completions/loligo.fish")]
pub struct CompletionsArgs {
    /// The shell
    shell: Shell,
}

#[derive(Debug, clap::Args)]
pub struct ManPagesArgs {
    /// The folder, such as ~/.local/share/man/man1; it is made if it is missing
    folder: PathBuf,
}

pub fn completions(shell: Shell, command: Command) -> Vec<u8> {
    let shell = match shell {
        Shell::Bash => clap_complete::Shell::Bash,
        Shell::Zsh => clap_complete::Shell::Zsh,
        Shell::Fish => clap_complete::Shell::Fish,
    };

    let mut command = command.disable_help_subcommand(true);
    let name = command.get_name().to_owned();
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command, name, &mut script);
    script
}

pub fn print_completions(args: &CompletionsArgs, all: Command) -> anyhow::Result<()> {
    Ok(say::line(String::from_utf8(completions(args.shell, all))?.trim_end())?)
}

/// Adds a page for a command, and for each below it. Commands with stock's own flags have `--help` instead.
fn add_man_pages(command: &Command, name: &str, pages: &mut Vec<(String, Vec<u8>)>) -> std::io::Result<()> {
    let mut page = Vec::new();
    clap_mangen::Man::new(command.clone()).title(name).render(&mut page)?;
    pages.push((format!("{name}.1"), page));

    let mut below = command.get_subcommands().filter(|c| !c.is_hide_set() && !c.is_disable_help_flag_set());
    below.try_for_each(|c| add_man_pages(c, &format!("{name}-{}", c.get_name()), pages))
}

/// The file name and the text of each page.
pub fn man_pages(all: Command) -> std::io::Result<Vec<(String, Vec<u8>)>> {
    let mut all = all.disable_help_subcommand(true);
    all.build();

    let mut pages = Vec::new();
    add_man_pages(&all, "loligo", &mut pages)?;
    Ok(pages)
}

pub fn write_man_pages(ManPagesArgs { folder }: &ManPagesArgs, all: Command) -> anyhow::Result<()> {
    std::fs::create_dir_all(folder).with_context(|| format!("cannot create {}", folder.display()))?;
    for (name, page) in man_pages(all)? {
        let path = folder.join(name);
        runtime::output::write_file(&path, &page)
            .with_context(|| format!("cannot write {}", path.display()))?;
    }
    Ok(())
}
