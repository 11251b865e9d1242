//! `rbd help`, `rbd help COMMAND`.

use super::args;
use super::fail::{Done, Fail};
use super::print::put;
use super::table::{COMMANDS, Command, Kind, option};

const WIDTH: usize = 34;

/// Shows all commands, or the one that the words name.
pub fn show(words: Vec<String>) -> Done {
    if words.is_empty() {
        return put(all().as_bytes());
    }

    match args::command(&words) {
        Some((command, _)) => put(one(command).as_bytes()),
        None => Err(Fail { text: format!("error: unknown option '{}'", words.join(" ")), code: 1 }),
    }
}

fn all() -> String {
    let mut out = String::from("usage: rbd <command> ...\n\ncommands:\n");
    for c in COMMANDS {
        let name = if c.alias.is_empty() { c.words.to_owned() } else { format!("{} ({})", c.words, c.alias) };
        out.push_str(&format!("  {name:<WIDTH$}  {}\n", c.about));
    }
    out.push_str("\noptions of all commands:\n");

    let options = [
        ("-c, --conf FILE", "configuration file"),
        ("--cluster NAME", "cluster's name, for $cluster in paths"),
        ("--id ID", "user to log in as, without 'client.'"),
        ("-n, --name NAME", "user to log in as, with its type"),
        ("-m, --mon_host ADDRESSES", "monitors"),
        ("-k, --keyring FILE", "keyring"),
        ("-K, --keyfile FILE", "file with the key alone"),
        ("--OPTION VALUE", "any option of ceph.conf"),
    ];

    for (form, about) in options {
        out.push_str(&format!("  {form:<WIDTH$}  {about}\n"));
    }

    out + "\n`rbd help <command>` shows the command's own options.\n"
}

fn one(c: &Command) -> String {
    let mut out = format!("usage: rbd {} [options] {}\n\n{}\n", c.words, c.positionals, c.about);
    let options: Vec<String> = c
        .options()
        .filter_map(option)
        .map(|o| {
            let short = if o.short == ' ' { String::new() } else { format!("-{}, ", o.short) };
            let value = match o.kind {
                Kind::Switch => String::new(),
                Kind::Text => " TEXT".into(),
                Kind::Mib => " SIZE (in MiB, or with K, M, G, T)".into(),
                Kind::Bytes => " BYTES (or with K, M, G, T)".into(),
                Kind::Number => " NUMBER".into(),
                Kind::Fraction => " 0.0 to 1.0".into(),
                Kind::Order => " 12 to 25".into(),
                Kind::Word(words) => {
                    let words: Vec<&str> = words.iter().copied().filter(|w| !w.is_empty()).collect();
                    format!(" {}", words.join("|"))
                }
                Kind::Features => " FEATURE[,FEATURE...]".into(),
            };
            format!("  {short}--{}{value}\n", o.name)
        })
        .collect();

    if !options.is_empty() {
        out.push_str("\noptions:\n");
        out.extend(options);
    }

    out
}
