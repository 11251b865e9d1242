//! [`Table`]: a table of nftables' bridge family, as a value that can be printed and compared.

use std::collections::BTreeMap;
use std::fmt::{self, Display};

/// A named set or map.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Set {
    /// The type of its keys.
    pub key: String,
    /// Its keys lead to chains.
    pub is_map: bool,
    /// More of its declaration, such as its size.
    pub options: String,
    /// Its keys. In a map, each has the chain that it jumps to.
    pub elements: BTreeMap<String, Option<String>>,
}

impl Set {
    /// An empty set of this type.
    pub fn of(key: &str) -> Set {
        Set { key: key.to_owned(), is_map: false, options: String::new(), elements: BTreeMap::new() }
    }

    /// With these elements.
    pub fn with(self, keys: impl IntoIterator<Item = impl Display>) -> Set {
        Set { elements: keys.into_iter().map(|key| (key.to_string(), None)).collect(), ..self }
    }

    /// A set of devices.
    pub fn devices(names: impl IntoIterator<Item = impl Display>) -> Set {
        Set::of("ifname").with(names.into_iter().map(|name| format!("\"{name}\"")))
    }

    /// A map from devices to chains.
    pub fn jumps(pairs: impl IntoIterator<Item = (String, String)>) -> Set {
        let elements = pairs.into_iter().map(|(device, chain)| (format!("\"{device}\""), Some(chain)));
        Set { is_map: true, elements: elements.collect(), ..Set::of("ifname") }
    }
}

/// The first line of a chain that packets enter at a hook.
pub fn hook(name: &str, priority: i32) -> String {
    format!("{HOOK}{name} priority {priority}; policy accept;")
}

const HOOK: &str = "type filter hook ";

/// True for the lines of a chain that begins with [`hook`].
pub fn is_hooked(lines: &[String]) -> bool {
    lines.first().is_some_and(|line| line.starts_with(HOOK))
}

/// It prints as the block that adds all of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Table {
    pub name: String,
    /// Its sets and maps, by their names.
    pub sets: BTreeMap<String, Set>,
    /// The lines of its chains, by their names.
    pub chains: BTreeMap<String, Vec<String>>,
}

impl Table {
    pub fn new(name: &str) -> Table {
        Table { name: name.to_owned(), sets: BTreeMap::new(), chains: BTreeMap::new() }
    }

    pub fn set(&mut self, name: impl Into<String>, set: Set) {
        self.sets.insert(name.into(), set);
    }

    pub fn chain(&mut self, name: impl Into<String>, lines: impl IntoIterator<Item = String>) {
        self.chains.insert(name.into(), lines.into_iter().collect());
    }
}

impl Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "table bridge {} {{", self.name)?;
        for (name, Set { key, is_map, options, elements }) in &self.sets {
            let (kind, value) = if *is_map { ("map", " : verdict") } else { ("set", "") };
            write!(f, "{kind} {name} {{ type {key}{value};{options}")?;
            for (n, (key, chain)) in elements.iter().enumerate() {
                write!(f, "{}{key}", if n == 0 { " elements = { " } else { ", " })?;
                chain.iter().try_for_each(|chain| write!(f, " : jump {chain}"))?;
            }
            writeln!(f, "{} }}", if elements.is_empty() { "" } else { " };" })?;
        }

        for (name, lines) in &self.chains {
            writeln!(f, "chain {name} {{")?;
            lines.iter().try_for_each(|line| writeln!(f, "{line}"))?;
            writeln!(f, "}}")?;
        }

        writeln!(f, "}}")
    }
}
