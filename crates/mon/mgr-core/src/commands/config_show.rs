//! `config show`: the options of a running daemon, by its own report.
//!
//! A daemon that reports nothing, such as another monitor, is shown with its values of the central
//! configuration.

use super::run::Run::{self, Read};
use crate::secrets::shown;
use crate::{Cluster, DaemonConfig, Manager};
use command::print::{Align, TextTable};
use command::{Answer, CommandRequest, fail, need, render, text};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use types::{Errno, options};

pub(super) const TABLE: &[(&str, Run)] =
    &[("config show", Read(show)), ("config show-with-defaults", Read(show_with_defaults))];

/// The value of each source, by stock's number of it.
type Layers = BTreeMap<i32, String>;

/// Level of the central configuration.
const MON: i32 = 1;

/// The options of daemon `who`.
fn config_of(mgr: &Manager, cluster: &Cluster<'_>, who: &str) -> Result<DaemonConfig, (Errno, String)> {
    let daemon = mgr.daemons.values().find(|d| d.name == who);
    if let Some(d) = daemon.filter(|d| d.config != DaemonConfig::default()) {
        return Ok(d.config.clone());
    }

    let central = (cluster.options_of)(who);
    if daemon.is_none() && central.is_none() {
        return Err((Errno::ENOENT, format!("no config state for daemon {who}")));
    }

    let central = central.unwrap_or_default();
    let mut values: BTreeMap<String, Layers> =
        central.into_iter().map(|(k, v)| (k, Layers::from([(MON, v)]))).collect();

    // The leading monitor's own process is this one.
    if who.strip_prefix("mon.") == Some(&cluster.mgrmap.active_name) {
        for (name, layers) in &cluster.settings.layers {
            values.entry(name.clone()).or_default().extend(layers.clone());
        }
    }

    Ok(DaemonConfig { values, ignored: BTreeMap::new() })
}

/// Both forms of the list.
struct Rows {
    table: TextTable,
    json: Vec<Value>,
    /// The requester may see secrets.
    secrets: bool,
}

impl Rows {
    fn new(secrets: bool) -> Rows {
        let l = Align::Left;
        let heads = ["NAME", "VALUE", "SOURCE", "OVERRIDES", "IGNORES"];
        let table = heads.iter().fold(TextTable::new(), |t, h| t.column(h, l, l));
        Rows { table, json: Vec::new(), secrets }
    }

    fn add(&mut self, name: &str, layers: &Layers, ignored: bool) {
        let all = layers.iter().map(|(l, v)| (DaemonConfig::source(*l), shown(name, v, self.secrets)));
        let mut below: Vec<(&str, &str)> = all.collect();
        let Some((source, value)) = below.pop() else { return };
        let mut j = json!({"name": name, "value": value, "source": source});
        if !below.is_empty() {
            j["overrides"] = below.iter().map(|(s, v)| json!({"source": s, "value": v})).collect();
        }

        if ignored {
            j["ignores"] = "mon".into();
        }
        self.json.push(j);

        // The nearest comes first; one of the same value stands in parentheses.
        let words: Vec<String> = below
            .iter()
            .rev()
            .map(|(s, v)| if *v == value { format!("({s}[{v}])") } else { format!("{s}[{v}]") })
            .collect();

        let ignores = if ignored { "mon" } else { "" };
        let cells = [name, value, source, &words.join(","), ignores];
        self.table.row(cells.map(str::to_owned));
    }

    fn answer(self, a: &CommandRequest) -> Answer {
        render(a, &Value::Array(self.json), || self.table.to_string())
    }
}

/// `config show WHO [KEY]`.
fn show(mgr: &Manager, cluster: &Cluster<'_>, a: &CommandRequest) -> Answer {
    let config = config_of(mgr, cluster, &need(a, "who")?)?;
    if let Some(key) = a.str("key") {
        let key = options::normalize(&key);
        if key == "fsid" {
            return text(cluster.fsid.to_string() + "\n");
        }
        let value = config.values.get(&key).and_then(|l| l.values().next_back()).cloned();
        return match value.or_else(|| options::find(&key).map(|o| o.default.to_owned())) {
            Some(v) => text(shown(&key, &v, a.secrets).to_owned() + "\n"),
            None => fail(Errno::ENOENT, ""),
        };
    }

    let mut rows = Rows::new(a.secrets);
    for (name, layers) in &config.values {
        rows.add(name, layers, config.ignored.contains_key(name));
    }

    rows.answer(a)
}

/// `config show-with-defaults WHO`: every option of stock's.
fn show_with_defaults(mgr: &Manager, cluster: &Cluster<'_>, a: &CommandRequest) -> Answer {
    let config = config_of(mgr, cluster, &need(a, "who")?)?;
    let mut all: BTreeMap<String, Layers> =
        options::all().map(|o| (o.name.to_owned(), Layers::from([(0, o.default.to_owned())]))).collect();

    // A default is no override: stock names only the sources that the daemon reported.
    all.extend(config.values.iter().filter(|(_, l)| !l.is_empty()).map(|(k, l)| (k.clone(), l.clone())));
    let mut rows = Rows::new(a.secrets);
    for (name, layers) in &all {
        rows.add(name, layers, config.ignored.contains_key(name));
    }

    rows.answer(a)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_overridden_is_told_nearest_first() {
        let layers = Layers::from([(0, "1/5".to_owned()), (1, "22/22".to_owned()), (5, "99/99".to_owned())]);
        let bytes = denc::to_bytes(&BTreeMap::from([("debug_asok".to_owned(), layers)]), denc::Features::ALL);
        let config = DaemonConfig::read(&bytes).expect("it decodes");
        let mut rows = Rows::new(true);
        rows.add("debug_asok", &config.values["debug_asok"], false);
        assert!(
            rows.table.to_string().contains("99/99  override  mon[22/22],default[1/5]"),
            "{}",
            rows.table
        );

        assert_eq!(rows.json[0]["overrides"][1], json!({"source": "mon", "value": "22/22"}));
        assert!(DaemonConfig::read(&bytes::Bytes::new()).is_none());
    }

    #[test]
    fn secrets_are_for_those_who_may_see_them() {
        for (secrets, value) in [(false, "***"), (true, "hunter2")] {
            let mut rows = Rows::new(secrets);
            rows.add("mgr/influx/password", &Layers::from([(1, "hunter2".to_owned())]), false);
            assert_eq!(rows.json[0]["value"], value);
        }
    }
}
