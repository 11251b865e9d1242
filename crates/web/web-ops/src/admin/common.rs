//! What the pages of hosts, users and projects share.

use http_core::{Fault, Method};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use web::cloud::{Json, Session, no_page, submit};
use web::format::escape;
use web::{Action, Cell, Field, Form, Page, Response, Tone, Visit};

pub type Outcome = Result<Response, Fault>;

/// The URL of a resource below that of its list.
pub fn below(list: &str, id: &str) -> String {
    format!("{list}/{}", escape(id))
}

/// A link to a resource of identity.
pub fn link(list: &str, resource: &Value) -> Cell {
    Cell::link(resource.text("name"), below(list, resource.text("id")))
}

pub fn enabled(resource: &Value) -> Cell {
    if resource["enabled"] == true {
        Cell::badge("Enabled", Tone::Ok)
    } else {
        Cell::badge("Disabled", Tone::Idle)
    }
}

/// Names by id, of all resources of one of identity's lists.
pub async fn names(session: &Session, list: &str) -> Result<BTreeMap<String, String>, Fault> {
    let all = session.get(&format!("/identity/v3/{list}")).await?;
    Ok(all.items(list).iter().map(|one| (one.text("id").to_owned(), one.text("name").to_owned())).collect())
}

/// A choice among resources, in the order of their names.
pub fn select(name: &'static str, label: &'static str, all: BTreeMap<String, String>) -> Field {
    let mut all = Vec::from_iter(all);
    all.sort_by_cached_key(|(_, name)| name.to_lowercase());
    Field::select(name, label, all)
}

/// A user or a project.
pub struct Resource {
    /// `user` or `project`.
    pub noun: &'static str,
    /// The URL of its list.
    pub list: &'static str,
    pub value: Value,
}

impl Resource {
    pub async fn get(
        session: &Session,
        noun: &'static str,
        list: &'static str,
        id: &str,
    ) -> Result<Resource, Fault> {
        let value = session.get(&format!("/identity/v3/{noun}s/{}", escape(id))).await?[noun].take();
        Ok(Resource { noun, list, value })
    }
    pub fn id(&self) -> &str {
        self.value.text("id")
    }
    pub fn name(&self) -> &str {
        self.value.text("name")
    }
    pub fn url(&self) -> String {
        below(self.list, self.id())
    }
    fn path(&self) -> String {
        format!("/identity/v3/{}s/{}", self.noun, escape(self.id()))
    }

    /// A page below its own.
    pub fn subpage(&self, title: &str) -> Page {
        Page::new(title).under(self.name(), self.url())
    }

    /// Changes some fields, and gives its URL.
    pub async fn update(&self, session: &Session, fields: Value) -> Result<String, Fault> {
        session.send(Method::Patch, &self.path(), json!({self.noun: fields})).await.map(|_| self.url())
    }

    /// The buttons for [`Resource::act`].
    pub fn actions(&self) -> [Action; 2] {
        let switch = match self.value["enabled"] == true {
            true => Action::link("Disable", self.url() + "/disable"),
            false => Action::post("Enable", self.url() + "/enable"),
        };
        [switch, Action::link("Delete", self.url() + "/delete").danger()]
    }

    /// Enables, disables or deletes it. `loss` says what a deletion does.
    pub async fn act(&self, session: &Session, visit: &Visit, action: &str, loss: &str) -> Outcome {
        let ask = |verb: &str, effect: &str| {
            let question = format!("{verb} this {}? {effect}", self.noun);
            Form::new(visit, verb, [])
                .confirm(question, vec![Cell::text(self.name())])
                .danger()
                .cancel(self.url())
        };
        match action {
            "enable" if visit.is_post() => {
                self.update(session, json!({"enabled": true})).await.map(Response::Redirect)
            }
            "disable" => {
                let disable = async |_: &Form| self.update(session, json!({"enabled": false})).await;
                submit(self.subpage("Disable"), ask("Disable", "Its tokens end at once."), disable).await
            }
            "delete" => {
                let delete = async |_: &Form| {
                    session
                        .send(Method::Delete, &self.path(), Value::Null)
                        .await
                        .map(|_| self.list.to_owned())
                };
                submit(self.subpage("Delete"), ask("Delete", loss), delete).await
            }
            _ => Err(no_page()),
        }
    }
}
