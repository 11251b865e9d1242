//! [`Resource`]: the list, the operations and the forms that all types of resources share.

use super::json::Json;
use super::session::Session;
use crate::format::{escape, words};
use crate::{
    Action, Block, Cell, Column, Field, Form, ListQuery, Live, PAGE_ROWS, Page, Response, Row, Table, Tone,
    Visit,
};
use http_core::{Fault, Method};
use serde_json::{Value, json};

/// What a page's function returns.
pub type Outcome = Result<Response, Fault>;

/// The largest page that the API gives.
const API_PAGE: usize = 1000;
/// A list that the API cannot search is read up to here.
const ITEMS_MAX: usize = 10_000;
/// Begins the marker of a page that ends before an item.
const BACKWARDS: &str = "before-";

/// Who searches, sorts and pages a list.
#[derive(Clone, Copy)]
pub enum Listing {
    /// The API does. The function makes the query that searches for some text.
    Api(fn(&str) -> String),
    /// The page does, of all items of this query that pass the test.
    Here(&'static str, fn(&Session, &Value) -> bool),
}

/// A change that needs no input, of one or many resources. It names them, and asks.
pub struct Operation {
    /// Its segment in URLs.
    pub name: &'static str,
    pub label: &'static str,
    /// What follows from it.
    pub warning: &'static str,
    /// The body to post to the resource's `action`. Without one, it deletes the resource.
    pub body: Option<fn() -> Value>,
}

impl Operation {
    pub const fn delete(warning: &'static str) -> Operation {
        Operation { name: "delete", label: "Delete", warning, body: None }
    }
    fn button(&self, url: String) -> Action {
        let action = Action::link(self.label, url);
        if self.body.is_none() { action.danger() } else { action }
    }
}

/// See the module's documentation.
pub struct Resource {
    pub title: &'static str,
    /// Singular and plural, within a sentence.
    pub noun: (&'static str, &'static str),
    /// Of its list.
    pub url: &'static str,
    /// Its collection in the API.
    pub api: &'static str,
    /// The keys around one item and around a list in the API's bodies.
    pub keys: (&'static str, &'static str),
    pub listing: Listing,
    /// The first one has the name. With [`Listing::Api`], their keys are the API's.
    pub columns: &'static [Column],
    pub row: fn(&Value) -> Row,
    /// The label of the button that leads to `new`; empty without one.
    pub create: &'static str,
    /// How to begin.
    pub empty: &'static str,
    /// Those that the list offers.
    pub operations: &'static [Operation],
}

/// The fault for a path that has no page.
pub fn no_page() -> Fault {
    Fault::not_found("There is no such page.")
}

/// The color of any service's status.
pub fn tone(status: &str) -> Tone {
    let status = status.to_lowercase();
    match status.as_str() {
        "active" | "available" | "in-use" => Tone::Ok,
        "killed" | "unknown" => Tone::Bad,
        "rescue" | "verify_resize" | "deactivated" | "maintenance" | "awaiting-transfer" => Tone::Warn,
        "shutoff" | "paused" | "suspended" | "down" | "queued" | "reserved" => Tone::Idle,
        _ if status.starts_with("error") => Tone::Bad,
        _ if status.starts_with("shelved") => Tone::Idle,
        _ => Tone::Busy,
    }
}

/// The badge of an item's status. A server shows its task while it has one.
pub fn status(item: &Value) -> Cell {
    match (item.text("status"), item.text("OS-EXT-STS:task_state")) {
        (status, task) if task.is_empty() || status == "ERROR" => Cell::badge(words(status), tone(status)),
        (_, task) => Cell::badge(words(task), Tone::Busy),
    }
}

/// Ids and names for a field.
pub fn choices<'a>(items: impl IntoIterator<Item = &'a Value>) -> Vec<(&'a str, &'a str)> {
    items.into_iter().map(|item| (item.id(), item.name())).collect()
}

pub fn name_field() -> Field {
    Field::text("name", "Name")
}

/// Shows a form. Once it is valid, `act` runs, and gives the URL to go to. A refusal shows the form again.
pub async fn submit(
    page: Page,
    form: Form,
    act: impl AsyncFnOnce(&Form) -> Result<String, Fault>,
) -> Outcome {
    if !form.is_valid() {
        return Ok(page.with(form).into());
    }
    let result = act(&form).await;
    match result {
        Ok(url) => Ok(Response::Redirect(url)),
        Err(fault) if fault.status == 401 => Err(fault),
        Err(fault) => Ok(page.with(form.refused(&fault)).into()),
    }
}

impl Resource {
    /// The URL of an item's page.
    pub fn url_of(&self, id: &str) -> String {
        format!("{}/{}", self.url, escape(id))
    }
    /// The path of an item in the API.
    pub fn api_of(&self, id: &str) -> String {
        format!("{}/{}", self.api, escape(id))
    }
    pub fn link(&self, item: &Value) -> Cell {
        Cell::link(item.name(), self.url_of(item.id()))
    }
    /// A link to an item by its name. One that is gone or hidden shows as its id.
    pub async fn link_to(&self, s: &Session, id: &str) -> Cell {
        self.get(s, id).await.map_or_else(|_| Cell::code(id), |item| self.link(&item))
    }
    /// A button that leads to a form of an item.
    pub fn form_button(&self, label: &str, item: &Value, form: &str) -> Action {
        Action::link(label, format!("{}/{form}", self.url_of(item.id())))
    }
    /// A button that leads to an operation on one item.
    pub fn button(&self, operation: &Operation, id: &str) -> Action {
        operation.button(format!("{}/{}?id={}", self.url, operation.name, escape(id)))
    }
    pub fn delete_button(&self, id: &str) -> Action {
        self.button(&Operation::delete(""), id)
    }

    fn unwrap(&self, mut body: Value) -> Value {
        let mut item = body.get_mut(self.keys.0).filter(|v| v.is_object()).map(Value::take).unwrap_or(body);
        // The API names a key pair by its name.
        if self.keys.0 == "keypair" && item.is_object() {
            item["id"] = item["name"].clone();
        }
        item
    }
    pub async fn get(&self, s: &Session, id: &str) -> Result<Value, Fault> {
        let gone = || Fault::not_found(format!("This {} does not exist, or no longer.", self.noun.0));
        if id.is_empty() {
            return Err(gone());
        }
        // Only the load-balancing service says that another project has it.
        let is_gone =
            |fault: &Fault| fault.status == 404 || fault.status == 403 && self.keys.0 == "loadbalancer";
        let body =
            s.get(&self.api_of(id)).await.map_err(|fault| if is_gone(&fault) { gone() } else { fault })?;
        Ok(self.unwrap(body))
    }
    /// Makes an item of these fields, without those that are null.
    pub async fn post(&self, s: &Session, mut fields: Value) -> Result<Value, Fault> {
        if let Some(fields) = fields.as_object_mut() {
            fields.retain(|_, value| !value.is_null());
        }
        Ok(self.unwrap(s.send(Method::Post, self.api, json!({self.keys.0: fields})).await?))
    }
    pub async fn put(&self, s: &Session, id: &str, fields: Value) -> Result<String, Fault> {
        s.send(Method::Put, &self.api_of(id), json!({self.keys.0: fields})).await?;
        Ok(self.url_of(id))
    }
    /// Posts to an item's `action`, and gives the URL of its page.
    pub async fn act(&self, s: &Session, id: &str, body: Value) -> Result<String, Fault> {
        s.send(Method::Post, &format!("{}/action", self.api_of(id)), body).await?;
        Ok(self.url_of(id))
    }
    /// The items of one request.
    pub async fn query(&self, s: &Session, query: &str) -> Result<Vec<Value>, Fault> {
        let detail = if matches!(self.listing, Listing::Api(_)) { "/detail" } else { "" };
        let items = s.list(&format!("{}{detail}?{query}", self.api), self.keys.1).await?;
        Ok(items.into_iter().map(|item| self.unwrap(item)).collect())
    }
    /// The project's items, by name.
    pub async fn all(&self, s: &Session) -> Result<Vec<Value>, Fault> {
        let mut all = Vec::<Value>::new();
        let filter = if let Listing::Here(filter, _) = self.listing { filter } else { "" };
        while all.len() < ITEMS_MAX {
            let marker = all.last().map(|last| format!("&marker={}", escape(last.id()))).unwrap_or_default();
            let page = self.query(s, &format!("{filter}limit={API_PAGE}{marker}")).await?;
            let is_last = page.len() < API_PAGE;
            all.extend(page);
            if is_last {
                break;
            }
        }
        if let Listing::Here(_, is_listed) = self.listing {
            all.retain(|item| is_listed(s, item));
        }
        all.sort_by_cached_key(|item| item.name().to_lowercase());
        Ok(all)
    }

    /// A plain table of some items.
    pub fn table(&self, items: &[Value]) -> Table {
        Table::new(self.noun.1, self.columns, items.iter().map(self.row))
    }
    /// One page as the API cuts it. A marker with [`BACKWARDS`] gets the page before that item.
    async fn api_page(
        &self,
        s: &Session,
        wanted: ListQuery,
        search: fn(&str) -> String,
    ) -> Result<Table, Fault> {
        let before = wanted.marker.strip_prefix(BACKWARDS);
        let (key, is_descending) = match wanted.sort.as_str() {
            "" => ("created_at", true),
            key => (key, wanted.is_descending),
        };
        let direction = if is_descending == before.is_none() { "desc" } else { "asc" };
        let mut query = format!("limit={}&sort_key={}&sort_dir={direction}", PAGE_ROWS + 1, escape(key));
        if !wanted.search.is_empty() {
            query += &format!("&{}", search(&wanted.search));
        }
        if !wanted.marker.is_empty() {
            query += &format!("&marker={}", escape(before.unwrap_or(&wanted.marker)));
        }
        let mut items = self.query(s, &query).await?;
        let (mut has_previous, mut has_next) = (!wanted.marker.is_empty(), items.len() > PAGE_ROWS);
        items.truncate(PAGE_ROWS);
        if before.is_some() {
            items.reverse();
            (has_previous, has_next) = (has_next, has_previous);
        }
        let previous = items.first().filter(|_| has_previous).map(|item| format!("{BACKWARDS}{}", item.id()));
        let next = items.last().filter(|_| has_next).map(|item| item.id().to_owned());
        Ok(self.table(&items).page_of(wanted, previous, next))
    }
    /// The table of the list's page.
    pub async fn list_table(&self, s: &Session, visit: &Visit) -> Result<Table, Fault> {
        let table = match self.listing {
            Listing::Here(..) => self.table(&self.all(s).await?).paged(visit),
            Listing::Api(search) => self.api_page(s, ListQuery::of(visit), search).await?,
        };
        let buttons = self.operations.iter().map(|op| op.button(format!("{}/{}", self.url, op.name)));
        Ok(buttons.fold(table.empty(self.empty), Table::bulk))
    }
    /// The list's page, still without its table.
    pub fn list_page(&self) -> Page {
        let page = Page::new(self.title).live(Live::OnChange);
        match self.create {
            "" => page,
            label => page.action(Action::link(label, format!("{}/new", self.url)).primary()),
        }
    }
    /// The page of an item, with its name and status.
    pub fn item_page(&self, item: &Value) -> Page {
        let page = Page::new(item.name()).under(self.title, self.url).live(Live::OnChange);
        if item["status"].is_null() { page } else { page.state(status(item)) }
    }
    /// The form of `new`.
    pub fn create_form(&self, visit: &Visit, fields: impl IntoIterator<Item = Field>) -> (Page, Form) {
        let page = Page::new(self.create).under(self.title, self.url);
        (page, Form::new(visit, self.create, fields).cancel(self.url))
    }
    /// A form that concerns an item.
    pub fn item_form(
        &self,
        visit: &Visit,
        item: &Value,
        title: &str,
        fields: impl IntoIterator<Item = Field>,
    ) -> (Page, Form) {
        let url = self.url_of(item.id());
        (Page::new(title).under(item.name(), &url), Form::new(visit, title, fields).cancel(url))
    }
    pub async fn rename(&self, s: &Session, visit: &Visit, item: &Value) -> Outcome {
        let (page, form) = self.item_form(visit, item, "Rename", [name_field().value(item.text("name"))]);
        submit(page, form, async |f| self.put(s, item.id(), json!({"name": f.get("name")})).await).await
    }

    /// True when the path below the list's URL is the list, or one of its operations.
    pub fn has(&self, path: &[&str]) -> bool {
        path.is_empty() || self.operations.iter().any(|op| path == [op.name])
    }
    /// Answers a path that it [`Resource::has`].
    pub async fn serve(&self, s: &Session, visit: &Visit, path: &[&str]) -> Outcome {
        match self.operations.iter().find(|op| path == [op.name]) {
            Some(operation) => self.operate(s, visit, operation).await,
            None if path.is_empty() => Ok(self.list_page().with(self.list_table(s, visit).await?).into()),
            None => Err(no_page()),
        }
    }

    /// Asks for an operation on the items that the query names, and then carries it out.
    pub async fn operate(&self, s: &Session, visit: &Visit, operation: &Operation) -> Outcome {
        let ids = visit.values("id");
        if !(1..=PAGE_ROWS).contains(&ids.len()) {
            return Err(Fault::bad_request(format!("Select between 1 and {PAGE_ROWS} {}.", self.noun.1)));
        }
        let mut items = Vec::new();
        for id in ids {
            items.push(self.get(s, id).await?);
        }
        let (title, back) = match &items[..] {
            [one] if operation.body.is_some() => (self.noun.0.to_owned(), self.url_of(one.id())),
            [_] => (self.noun.0.to_owned(), self.url.to_owned()),
            _ => (format!("{} {}", items.len(), self.noun.1), self.url.to_owned()),
        };
        let label = operation.label;
        let title = if label.contains(' ') { label.to_owned() } else { format!("{label} {title}") };
        let page = Page::new(title).under(self.title, self.url);
        if !visit.is_post() {
            let names = items.iter().map(|item| Cell::text(item.name())).collect();
            let form = Form::new(visit, operation.label, []).confirm(operation.warning, names).cancel(back);
            return Ok(page.with(if operation.body.is_none() { form.danger() } else { form }).into());
        }
        let mut refused = Vec::new();
        for item in &items {
            let result = match operation.body {
                Some(body) => self.act(s, item.id(), body()).await.map(drop),
                None => s.send(Method::Delete, &self.api_of(item.id()), Value::Null).await.map(drop),
            };
            let row =
                |fault: Fault| Row::new(item.id(), [Cell::text(item.name()), Cell::text(fault.message)]);
            refused.extend(result.err().map(row));
        }
        if refused.is_empty() {
            return Ok(Response::Redirect(back));
        }
        let summary = format!("Refused: {}. Accepted: {}.", refused.len(), items.len() - refused.len());
        let reasons = Table::new("refusals", &[Column("Name", ""), Column("Reason", "")], refused);
        Ok(page.with(Block::Notice(Tone::Bad, summary)).with(reasons).into())
    }
}
