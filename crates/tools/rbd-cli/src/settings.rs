//! The user and the configuration: the options that every Ceph client has, from the environment and
//! the command line.

use super::fail::Fail;
use rados::{Conf, ConfError};
use runtime::Source;
use std::collections::BTreeMap;

/// Options that choose user and cluster, in all their forms.
const WHO: &[(&str, &[&str])] = &[
    ("conf", &["-c", "--conf"]),
    ("cluster", &["--cluster"]),
    ("id", &["--id", "--user"]),
    ("name", &["-n", "--name"]),
];

/// A command line, taken apart.
struct Line {
    who: BTreeMap<&'static str, String>,
    /// Options of ceph.conf.
    options: Vec<(String, String)>,
    /// All that is left.
    rest: Vec<String>,
}

impl Line {
    fn read(words: Vec<String>) -> Line {
        let (options, words) = rados::take_options(words);
        let mut who = BTreeMap::new();
        let mut rest = Vec::new();
        let mut words = words.into_iter();
        while let Some(word) = words.next() {
            if word == "--" {
                rest.push(word);
                rest.extend(words);
                break;
            }

            let (name, glued) =
                word.split_once('=').map_or((word.as_str(), None), |(n, v)| (n, Some(v.to_owned())));
            let Some((key, _)) = WHO.iter().find(|(_, forms)| forms.contains(&name)) else {
                rest.push(word);
                continue;
            };

            if let Some(value) = glued.or_else(|| words.next()) {
                who.insert(*key, value);
            }
        }

        Line { who, options, rest }
    }
}

/// The configuration, warnings about its file, and the words that are the command's.
pub fn read(words: Vec<String>) -> Result<(Conf, Vec<String>, Vec<String>), Fail> {
    let env = Line::read(runtime::escaped::env_words("CEPH_ARGS"));
    let mut line = Line::read(words);
    for (key, value) in env.who {
        line.who.entry(key).or_insert(value);
    }

    let who = |key: &str| line.who.get(key).map(String::as_str);
    let name = match who("id") {
        Some(id) => format!("client.{id}"),
        None => who("name").unwrap_or("client.admin").to_owned(),
    };

    let bad = |e: ConfError| Fail { text: format!("rbd: {e}"), code: 1 };
    let conf = Conf::new(&name, who("cluster").unwrap_or("ceph")).map_err(bad)?;
    let warnings = conf.read_optional_file(who("conf")).map_err(|e| match e {
        ConfError::NoFile(list) => {
            Fail { text: format!("global_init: unable to open config file from search list {list}"), code: 1 }
        }
        e => bad(e),
    })?;

    conf.read_env().map_err(bad)?;
    conf.set_all(Source::CmdLine, &line.options).map_err(bad)?;
    Ok((conf, warnings, line.rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_commands_words_are_left() {
        let words = "-c /c --id=x ls --rbd_default_pool p -l -n client.y -m 1.2.3.4 -- --id z";
        let line = Line::read(words.split(' ').map(str::to_owned).collect());
        assert_eq!(line.rest.join(" "), "ls -l -- --id z");
        assert_eq!(
            (line.who["conf"].as_str(), line.who["id"].as_str(), line.who["name"].as_str()),
            ("/c", "x", "client.y")
        );
        assert_eq!(line.options.len(), 2);
    }
}
