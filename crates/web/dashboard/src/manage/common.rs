//! What these pages share.

use bytes::Bytes;
use http_core::Fault;
use rados::Local;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;
use steward_core::{Entry, check_name};
use web::cloud::submit;
use web::{Cell, Column, Form, Live, Page, Response, Row, Table, Visit};

pub type Outcome = Result<Response, Fault>;

pub const LIVE: Live = Live::Every(Duration::from_secs(2));
const TIMEOUT: Duration = Duration::from_secs(30);

pub fn table(name: &'static str, columns: &[&'static str], rows: impl IntoIterator<Item = Row>) -> Table {
    Table::new(name, &Vec::from_iter(columns.iter().map(|column| Column(column, ""))), rows)
}

/// The user's session with the monitors.
pub struct Ceph(pub Local);

impl Ceph {
    pub async fn run(&self, command: Value) -> Result<Bytes, Fault> {
        match tokio::time::timeout(TIMEOUT, observer::command(&self.0, &command)).await {
            Ok(Ok(output)) => Ok(output),
            Ok(Err(e @ observer::Error::Denied(_))) => Err(Fault::forbidden(e.to_string())),
            Ok(Err(e)) => Err(Fault::conflict(e.to_string())),
            Err(_) => Err(Fault::busy("The cluster does not answer. The change may still be made.")),
        }
    }

    pub async fn keys(&self, prefix: &str) -> Result<BTreeMap<String, String>, Fault> {
        let output = self.run(json!({"prefix": "config-key dump", "key": prefix, "format": "json"})).await?;
        serde_json::from_slice(&output).map_err(|e| Fault::new(502, format!("The monitors' keys: {e}")))
    }

    pub async fn set(&self, key: &str, value: &impl serde::Serialize) -> Result<(), Fault> {
        self.run(json!({"prefix": "config-key set", "key": key, "val": json!(value).to_string()}))
            .await
            .map(drop)
    }

    /// Writes a line to the cluster's log, for a change that the audit log leaves out. It comes first, so a
    /// user who may not log changes nothing.
    pub async fn note(&self, line: String) -> Result<(), Fault> {
        self.run(json!({"prefix": "log", "logtext": [line]})).await.map(drop)
    }

    /// Stores a new setting of the steward.
    pub async fn add<T: Entry>(&self, name: &str, entry: &T) -> Result<(), Fault> {
        check_name(name).and(entry.check()).map_err(Fault::bad_request)?;
        if self.keys(&T::key(name)).await?.contains_key(&T::key(name)) {
            return Err(Fault::conflict("This name is taken."));
        }
        self.note(format!("the web page sets {}", T::key(name))).await?;
        self.set(&T::key(name), entry).await
    }

    /// Asks, and removes one. Then the browser goes to `list`.
    pub async fn remove<T: Entry>(&self, visit: &Visit, name: &str, question: &str, list: &str) -> Outcome {
        let form =
            Form::new(visit, "Remove", []).confirm(question, vec![Cell::text(name)]).danger().cancel(list);
        submit(Page::new(format!("Remove {name}")), form, async |_| {
            check_name(name).map_err(Fault::bad_request)?;
            self.note(format!("the web page removes {}", T::key(name))).await?;
            self.run(json!({"prefix": "config-key rm", "key": T::key(name)})).await.map(|_| list.to_owned())
        })
        .await
    }
}
