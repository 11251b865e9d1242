//! The first page of the help. clap lists commands under one heading, so this lists them by task instead.

use clap::Command;

const DAEMONS: &str = "Daemons, which `up` and `deploy` start for you";

/// Each heading with its commands.
const GROUPS: [(&str, &[&str]); 8] = [
    ("A cluster on this machine", &["up", "status", "down", "finalize"]),
    ("A cluster on several hosts", &["deploy", "acme", "volume", "package", "takeover"]),
    ("The cloud", &["cloud", "hardware", "tls", "import"]),
    ("Storage", &["ceph", "rbd", "rados", "iscsi", "nfs", "s3", "radosgw-admin"]),
    ("Backups and alerts", &["backup", "snapshot", "schedule", "notify"]),
    ("Troubleshooting", &["support-bundle", "objectstore-tool"]),
    ("Your shell", &["completions", "man-pages"]),
    (DAEMONS, &["mon", "osd", "mds", "agent", "hostnet", "steward", "dashboard", "rbd-mirror"]),
];

const FOOTER: &str = "\
`loligo cloud --dir DIR`, `loligo iscsi serve`, `loligo nfs serve` and `loligo s3 serve` run daemons, too.

Name a cluster by --dir DIR, or once for a shell by `. DIR/env`. Commands that report something take --json.
`loligo help COMMAND` explains a command.";

/// The headings, each with the commands of `all` that it names.
pub fn groups(all: &Command) -> impl Iterator<Item = (&'static str, Vec<&Command>)> {
    let find = move |names: &[&str]| names.iter().filter_map(|name| all.find_subcommand(name)).collect();
    GROUPS.into_iter().map(move |(heading, names)| (heading, find(names)))
}

/// The program's command line, with a help that is grouped.
pub fn grouped(all: Command) -> Command {
    let header = all.get_styles().get_header();
    let literal = all.get_styles().get_literal();
    let width = all.get_subcommands().map(|command| command.get_name().len()).max().unwrap_or(0);

    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (heading, commands) in groups(&all) {
        template += &format!("\n{header}{heading}:{header:#}\n");
        for command in commands {
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            template += &format!("  {literal}{:width$}{literal:#}  {about}\n", command.get_name());
        }
    }

    template += &format!("\n{header}Options:{header:#}\n{{options}}{{after-help}}");
    all.help_template(template).after_help(FOOTER)
}

/// True if the path begins with a command to which clap passes all arguments unread, and has no flag. After
/// a flag or `--`, that command might take `--help` for a value, and run.
pub fn has_own_parser(all: &Command, path: &[String]) -> bool {
    let command = path.first().and_then(|name| all.find_subcommand(name));
    command.is_some_and(Command::is_disable_help_flag_set) && !path.iter().any(|word| word.starts_with('-'))
}
