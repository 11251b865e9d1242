//! The syntax of a guest's `.fw` file and of `cluster.fw`: sections of options, rules, aliases and IP sets.

use std::collections::BTreeMap;

/// A rule that is switched on, such as `IN SSH(ACCEPT) -source +office`.
#[derive(Clone)]
pub struct Rule {
    /// As it is written, for notes.
    pub text: String,
    /// `in`, `out`, `forward` or `group`.
    pub kind: String,
    /// Such as `accept` or `ssh(accept)`, or the name of a group.
    pub action: String,
    /// By their names without hyphens.
    pub options: BTreeMap<String, String>,
}

/// Names in it are in lower case.
#[derive(Default)]
pub struct FirewallFile {
    pub(super) options: BTreeMap<String, String>,
    pub(super) rules: Vec<Rule>,
    pub(super) groups: BTreeMap<String, Vec<Rule>>,
    pub(super) aliases: BTreeMap<String, String>,
    /// An entry with `!` is an exception.
    pub(super) sets: BTreeMap<String, Vec<String>>,
}

fn rule(line: &str) -> Option<Rule> {
    let lower = line.to_lowercase();
    let words = Vec::from_iter(lower.split_whitespace());
    let [kind @ ("in" | "out" | "forward" | "group"), action, rest @ ..] = &words[..] else { return None };

    let mut options = BTreeMap::new();
    for pair in rest.chunks(2) {
        let [flag, value] = pair else { return None };
        let name = flag.strip_prefix('-')?.trim_start_matches('-');
        options.insert(if name == "p" { "proto" } else { name }.to_owned(), (*value).to_owned());
    }
    Some(Rule { text: line.to_owned(), kind: (*kind).to_owned(), action: (*action).to_owned(), options })
}

impl FirewallFile {
    /// `None` if the line does not fit its section.
    fn add(&mut self, section: &[String], line: &str) -> Option<()> {
        let lower = line.to_lowercase();
        match Vec::from_iter(section.iter().map(String::as_str))[..] {
            ["options"] => {
                let (key, value) = lower.split_once(':')?;
                self.options.insert(key.trim().to_owned(), value.trim().to_owned());
            }
            ["aliases"] => {
                let (name, address) = lower.split_once(char::is_whitespace)?;
                self.aliases.insert(name.to_owned(), address.trim().to_owned());
            }
            ["ipset", name] => self.sets.get_mut(name)?.push(lower.replace(char::is_whitespace, "")),
            // The bar switches a rule off.
            ["rules"] | ["group", _] if line.starts_with('|') => {}
            ["rules"] => self.rules.push(rule(line)?),
            ["group", name] => self.groups.get_mut(name)?.push(rule(line)?),
            _ => return None,
        }
        Some(())
    }

    /// Proxmox skips a line that it cannot read. Here that is an error, since the line may drop traffic.
    pub fn parse(text: &str) -> Result<FirewallFile, String> {
        let mut file = FirewallFile::default();
        let mut section = Vec::new();
        for (number, line) in (1..).zip(text.lines()) {
            let line = line.split('#').next().unwrap_or_default().trim();
            if let Some(title) = line.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
                section = Vec::from_iter(title.split_whitespace().map(str::to_lowercase));
                match &section[..] {
                    [kind, name] if kind == "ipset" => drop(file.sets.insert(name.clone(), Vec::new())),
                    [kind, name] if kind == "group" => drop(file.groups.insert(name.clone(), Vec::new())),
                    _ => {}
                }
            } else if !line.is_empty() && file.add(&section, line).is_none() {
                return Err(format!("line {number} is no option, rule, alias or member of an IP set"));
            }
        }

        // Else a wrong file would pass for that of a firewall that is off.
        if section.is_empty() { Err("it has no section, such as [OPTIONS]".to_owned()) } else { Ok(file) }
    }

    pub(super) fn is_enabled(&self) -> bool {
        self.options.get("enable").is_some_and(|value| value != "0")
    }
}
