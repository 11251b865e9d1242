//! The text format of Prometheus.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

/// The text being written: series are grouped under their `HELP` and `TYPE` lines.
#[derive(Default)]
pub(super) struct Page(BTreeMap<String, (&'static str, String, Vec<String>)>);

/// A label's value as the format wants it.
fn quoted(v: &str) -> String {
    v.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

impl Page {
    pub fn add(&mut self, name: &str, kind: &'static str, help: &str, labels: &[(&str, &str)], value: f64) {
        let series =
            self.0.entry(format!("ceph_{name}")).or_insert_with(|| (kind, help.to_owned(), Vec::new()));
        let list: Vec<String> = labels.iter().map(|(k, v)| format!("{k}=\"{}\"", quoted(v))).collect();
        let labels = if list.is_empty() { String::new() } else { format!("{{{}}}", list.join(",")) };
        series.2.push(format!("ceph_{name}{labels} {value:?}"));
    }

    pub fn gauge(&mut self, name: &str, help: &str, labels: &[(&str, &str)], value: f64) {
        self.add(name, "gauge", help, labels, value);
    }

    pub fn untyped(&mut self, name: &str, help: &str, labels: &[(&str, &str)], value: f64) {
        self.add(name, "untyped", help, labels, value);
    }

    pub fn counter(&mut self, name: &str, help: &str, labels: &[(&str, &str)], value: f64) {
        self.add(name, "counter", help, labels, value);
    }

    /// Names that are on the page, without `ceph_`.
    pub fn names(&self) -> BTreeSet<String> {
        self.0.keys().filter_map(|n| n.strip_prefix("ceph_")).map(str::to_owned).collect()
    }

    pub fn text(self) -> String {
        let mut out = String::new();
        for (name, (kind, help, lines)) in self.0 {
            let help = help.replace('\\', "\\\\").replace('\n', "\\n");
            let _ = write!(out, "# HELP {name} {help}\n# TYPE {name} {kind}\n");
            lines.iter().for_each(|l| out += &format!("{l}\n"));
        }

        out
    }
}

/// A counter's path as the name of a metric, as stock's exporter makes it; what else a name may not have
/// becomes `_`.
pub(super) fn metric_name(path: &str) -> String {
    let name = path.replace('.', "_").replace('+', "_plus").replace("::", "_").replace(' ', "_");
    let name = match name.strip_suffix('-') {
        Some(n) => format!("{n}_minus"),
        None => name.replace('-', "_"),
    };
    name.chars().map(|c| if c.is_ascii_alphanumeric() || c == '_' { c } else { '_' }).collect()
}
