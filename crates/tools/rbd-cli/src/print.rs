//! How `rbd` shows things: [`Node`] as JSON or XML, tables, and progress on stderr.

use super::args::Args;
use super::fail::{Done, Fail, io_errno};
use command::print;
use serde_json::Value;
use std::cell::Cell;
use std::io::{self, ErrorKind, Write};

pub use command::print::{Align, TextTable, byte_u};

/// Writes bytes to stdout. A reader that is gone is no error.
pub fn put(bytes: &[u8]) -> Done {
    let mut out = io::stdout().lock();
    match out.write_all(bytes).and_then(|()| out.flush()) {
        Err(e) if e.kind() != ErrorKind::BrokenPipe => Err(Fail::at("rbd: stdout", io_errno(&e))),
        _ => Ok(()),
    }
}

/// Writes a line to stdout.
pub fn say(line: &str) -> Done {
    put(format!("{line}\n").as_bytes())
}

/// A value with names, as JSON and XML need them.
#[derive(Clone, Debug, PartialEq)]
pub enum Node {
    Text(String),
    Number(u64),
    Bool(bool),
    /// Fields in order.
    Object(Vec<(String, Node)>),
    /// Elements, and how XML calls each.
    Array(Vec<(&'static str, Node)>),
}

impl From<&str> for Node {
    fn from(text: &str) -> Node {
        Node::Text(text.to_owned())
    }
}

impl From<String> for Node {
    fn from(text: String) -> Node {
        Node::Text(text)
    }
}

impl From<u64> for Node {
    fn from(n: u64) -> Node {
        Node::Number(n)
    }
}

impl From<bool> for Node {
    fn from(b: bool) -> Node {
        Node::Bool(b)
    }
}

/// Fields one after the other: `Fields::new().with("name", "a")`.
#[derive(Default)]
pub struct Fields(Vec<(String, Node)>);

impl Fields {
    /// None yet.
    pub fn new() -> Fields {
        Fields::default()
    }

    /// Adds one.
    pub fn with(mut self, name: &str, value: impl Into<Node>) -> Fields {
        self.0.push((name.to_owned(), value.into()));
        self
    }

    /// Adds one if there is a value.
    pub fn maybe(self, name: &str, value: Option<impl Into<Node>>) -> Fields {
        match value {
            Some(v) => self.with(name, v),
            None => self,
        }
    }
}

impl From<Fields> for Node {
    fn from(fields: Fields) -> Node {
        Node::Object(fields.0)
    }
}

/// `true` and `false` as text, as some fields have them.
pub fn truth(b: bool) -> &'static str {
    if b { "true" } else { "false" }
}

impl Node {
    /// An array of nodes that each field list makes.
    pub fn array(element: &'static str, nodes: impl IntoIterator<Item = impl Into<Node>>) -> Node {
        Node::Array(nodes.into_iter().map(|n| (element, n.into())).collect())
    }

    fn json(&self) -> Value {
        match self {
            Node::Text(t) => Value::from(t.as_str()),
            Node::Number(n) => Value::from(*n),
            Node::Bool(b) => Value::from(*b),
            Node::Object(fields) => fields.iter().map(|(k, v)| (k.clone(), v.json())).collect(),
            Node::Array(all) => all.iter().map(|(_, n)| n.json()).collect(),
        }
    }

    fn xml(&self, name: &str, depth: Option<usize>, out: &mut String) {
        let indent = |depth: usize| " ".repeat(depth);
        let (before, after) = match depth {
            Some(d) => (indent(d), "\n"),
            None => (String::new(), ""),
        };

        let children: Vec<(&str, &Node)> = match self {
            Node::Object(fields) => fields.iter().map(|(k, v)| (k.as_str(), v)).collect(),
            Node::Array(all) => all.iter().map(|(element, v)| (*element, v)).collect(),
            leaf => {
                let text = match leaf {
                    Node::Text(t) => escaped(t),
                    other => print::compact(&other.json()),
                };
                out.push_str(&format!("{before}<{name}>{text}</{name}>{after}"));
                return;
            }
        };

        out.push_str(&format!("{before}<{name}>{after}"));
        for (name, child) in children {
            child.xml(name, depth.map(|d| d + 1), out);
        }

        out.push_str(&format!("{before}</{name}>{after}"));
    }
}

fn escaped(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '&' => out.push_str("&amp;"),
            '\'' => out.push_str("&apos;"),
            '"' => out.push_str("&quot;"),
            c => out.push(c),
        }
    }

    out
}

/// The requested form of a command's output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// For people.
    Plain,
    /// JSON, indented or not.
    Json(bool),
    /// XML, indented or not.
    Xml(bool),
}

impl Form {
    /// By the options `--format` and `--pretty-format`.
    pub fn read(args: &Args) -> Result<Form, Fail> {
        let pretty = args.is("pretty-format");
        match args.number("format") {
            Some(1) => Ok(Form::Json(pretty)),
            Some(2) => Ok(Form::Xml(pretty)),
            _ if pretty => Err(Fail::wrong("--pretty-format only works when --format is json or xml")),
            _ => Ok(Form::Plain),
        }
    }

    /// Shows a node; its name is for XML. For people, `plain` is shown instead.
    pub fn show(self, name: &str, node: impl Into<Node>, plain: impl FnOnce() -> String) -> Done {
        let text = match self {
            Form::Plain => plain(),
            Form::Json(false) => print::compact(&node.into().json()) + "\n",
            Form::Json(true) => print::pretty(&node.into().json()),
            Form::Xml(pretty) => {
                let mut out = String::new();
                node.into().xml(name, pretty.then_some(0), &mut out);
                out + "\n"
            }
        };
        put(text.as_bytes())
    }
}

/// A table whose columns all stand at the left, but for those that `right` names.
pub fn table(headings: &[&str], right: &[&str]) -> TextTable {
    headings.iter().fold(TextTable::new(), |t, h| {
        let align = if right.contains(h) { Align::Right } else { Align::Left };
        t.column(h, Align::Left, align)
    })
}

/// `Image copy: 42% complete...` on stderr, on one line that is written over.
pub struct Progress {
    what: &'static str,
    on: bool,
    last: Cell<u64>,
}

impl Progress {
    /// Nothing is said until something changes. Off with `--no-progress`.
    pub fn new(args: &Args, what: &'static str) -> Progress {
        Progress { what, on: !args.is("no-progress"), last: Cell::new(0) }
    }

    /// One that says nothing.
    #[cfg(test)]
    pub fn silent() -> Progress {
        Progress { what: "", on: false, last: Cell::new(0) }
    }

    fn tell(&self, text: &str) {
        if self.on {
            // (That nobody can hear it changes nothing.)
            let _ = io::stderr().lock().write_all(format!("\r{}: {text}", self.what).as_bytes());
        }
    }

    /// So much of all is done.
    pub fn step(&self, done: u64, all: u64) {
        let percent = (u128::from(done) * 100).checked_div(u128::from(all)).unwrap_or(0) as u64;
        if percent > self.last.get() {
            self.last.set(percent);
            self.tell(&format!("{percent}% complete..."));
        }
    }

    /// Says how it ended, and gives the result on.
    pub fn end<T, E>(&self, result: Result<T, E>) -> Result<T, E> {
        match result {
            Ok(_) => self.tell("100% complete...done.\n"),
            Err(_) => self.tell(&format!("{}% complete...failed.\n", self.last.get())),
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn xml_names_each_element() {
        let node: Node = Fields::new().with("id", 4u64).with("tags", Node::array("tag", ["a<b"])).into();
        let mut out = String::new();
        node.xml("image", None, &mut out);
        assert_eq!(out, "<image><id>4</id><tags><tag>a&lt;b</tag></tags></image>");

        out.clear();
        node.xml("image", Some(0), &mut out);
        assert_eq!(out, "<image>\n <id>4</id>\n <tags>\n  <tag>a&lt;b</tag>\n </tags>\n</image>\n");
    }
}
