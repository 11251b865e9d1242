//! [`Resource`]: the list, the operations and the forms that all types of resources share.

use super::item::{Calls, Item};
use super::refusals::reworded;
use super::session::Session;
use crate::format::escape;
use crate::{
    Action, Block, Cell, Column, Field, Form, ListQuery, Live, PAGE_ROWS, Page, Response, Row, Table, Tone,
    Visit,
};
use cloud_client::ServerAction;
use http_core::Fault;

/// What a page's function returns.
pub type Outcome = Result<Response, Fault>;

/// Begins the marker of a page that ends before an item.
const BACKWARDS: &str = "before-";

/// Who searches, sorts and pages a list.
#[derive(Clone, Copy)]
pub enum Listing {
    /// The API does. The function makes the key and the value of the query that searches for some text.
    Api(fn(&str) -> (&'static str, String)),
    /// The page does, of the project's own items. The API would show an administrator those of all projects.
    Own,
    /// The page does, of all items that the API shows and [`Item::is_listed`].
    Visible,
}

/// A change that needs no input, of one or many resources. It names them, and asks.
pub struct Operation {
    /// Its segment in URLs.
    pub name: &'static str,
    pub label: &'static str,
    /// What follows from it.
    pub warning: &'static str,
    /// Data can be lost by it.
    pub is_danger: bool,
    /// Without one, it deletes the resource.
    pub action: Option<ServerAction<'static>>,
}

impl Operation {
    pub const fn delete(warning: &'static str) -> Operation {
        Operation { name: "delete", label: "Delete", warning, is_danger: true, action: None }
    }

    pub fn button(&self, url: String) -> Action {
        let button = Action::link(self.label, url);
        if self.action.is_none() { button.danger() } else { button }
    }
}

pub struct Resource {
    pub title: &'static str,
    /// Singular and plural, within a sentence.
    pub noun: (&'static str, &'static str),
    /// Of its list.
    pub url: &'static str,
    pub calls: Calls,
    pub listing: Listing,
    /// The first one has the name. With [`Listing::Api`], their keys are the API's.
    pub columns: &'static [Column],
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
        Err(fault) => Ok(page.with(form.refused(&reworded(fault))).into()),
    }
}

impl Resource {
    /// The URL of an item's page.
    pub fn url_of(&self, id: &str) -> String {
        format!("{}/{}", self.url, escape(id))
    }

    pub fn link(&self, item: &dyn Item) -> Cell {
        Cell::link(item.name(), self.url_of(item.key()))
    }

    /// A link to an item by its name. One that is gone or hidden shows as its id.
    pub async fn link_to(&self, s: &Session, id: &str) -> Cell {
        (self.calls.get)(s, id).await.map_or_else(|_| Cell::code(id), |item| self.link(&*item))
    }

    /// A button that leads to a form of an item.
    pub fn form_button(&self, label: &str, item: &dyn Item, form: &str) -> Action {
        Action::link(label, format!("{}/{form}", self.url_of(item.key())))
    }

    /// A button that leads to an operation on one item.
    pub fn button(&self, operation: &Operation, id: &str) -> Action {
        operation.button(format!("{}/{}?id={}", self.url, operation.name, escape(id)))
    }

    pub fn delete_button(&self, id: &str) -> Action {
        self.button(&Operation::delete(""), id)
    }

    /// A plain table of some items.
    pub fn table(&self, items: &[Box<dyn Item>]) -> Table {
        Table::new(self.noun.1, self.columns, items.iter().map(|item| item.row()))
    }

    /// One page as the API cuts it. A marker with [`BACKWARDS`] gets the page before that item.
    async fn api_page(
        &self,
        s: &Session,
        wanted: ListQuery,
        search: fn(&str) -> (&'static str, String),
    ) -> Result<Table, Fault> {
        let before = wanted.marker.strip_prefix(BACKWARDS);
        let (key, is_descending) = match wanted.sort.as_str() {
            "" => ("created_at", true),
            key => (key, wanted.is_descending),
        };
        let direction = if is_descending == before.is_none() { "desc" } else { "asc" };
        let limit = (PAGE_ROWS + 1).to_string();
        let (search_key, pattern) = search(&wanted.search);

        let mut query = vec![("limit", limit.as_str()), ("sort_key", key), ("sort_dir", direction)];
        if !wanted.search.is_empty() {
            query.push((search_key, &pattern));
        }
        if !wanted.marker.is_empty() {
            query.push(("marker", before.unwrap_or(&wanted.marker)));
        }
        let mut items = (self.calls.list)(s, &query).await?;

        let mut has_previous = !wanted.marker.is_empty();
        let mut has_next = items.len() > PAGE_ROWS;
        items.truncate(PAGE_ROWS);
        if before.is_some() {
            items.reverse();
            (has_previous, has_next) = (has_next, has_previous);
        }
        let previous =
            items.first().filter(|_| has_previous).map(|item| format!("{BACKWARDS}{}", item.key()));
        let next = items.last().filter(|_| has_next).map(|item| item.key().to_owned());

        let mut rows = Vec::new();
        for item in &items {
            rows.push(item.full_row(s).await);
        }
        Ok(Table::new(self.noun.1, self.columns, rows).page_of(wanted, previous, next))
    }

    /// The table of the list's page.
    pub async fn list_table(&self, s: &Session, visit: &Visit) -> Result<Table, Fault> {
        let table = match self.listing {
            Listing::Own | Listing::Visible => self.table(&(self.calls.all)(s).await?).paged(visit),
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
    pub fn item_page(&self, item: &dyn Item) -> Page {
        let page = Page::new(item.name()).under(self.title, self.url).live(Live::OnChange);
        match item.status() {
            Some(status) => page.state(status),
            None => page,
        }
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
        item: &dyn Item,
        title: &str,
        fields: impl IntoIterator<Item = Field>,
    ) -> (Page, Form) {
        let url = self.url_of(item.key());
        (Page::new(title).under(item.name(), &url), Form::new(visit, title, fields).cancel(url))
    }

    /// The form that renames an item whose name is `present`.
    pub async fn rename(&self, s: &Session, visit: &Visit, item: &dyn Item, present: &str) -> Outcome {
        let (page, form) = self.item_form(visit, item, "Rename", [name_field().value(present)]);
        submit(page, form, async |f| {
            (self.calls.rename)(s, item.key(), f.get("name")).await?;
            Ok(self.url_of(item.key()))
        })
        .await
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
        self.operate_under(s, visit, operation, (self.title, self.url)).await
    }

    /// The same for any list of such items, by its title and URL.
    pub async fn operate_under(
        &self,
        s: &Session,
        visit: &Visit,
        operation: &Operation,
        (list, list_url): (&str, &str),
    ) -> Outcome {
        let ids = visit.values("id");
        if !(1..=PAGE_ROWS).contains(&ids.len()) {
            return Err(Fault::bad_request(format!("Select between 1 and {PAGE_ROWS} {}.", self.noun.1)));
        }

        let mut items = Vec::new();
        for id in ids {
            items.push((self.calls.get)(s, id).await?);
        }

        let (title, back) = match &items[..] {
            [one] if operation.action.is_some() && list_url == self.url => {
                (self.noun.0.to_owned(), self.url_of(one.key()))
            }
            [_] => (self.noun.0.to_owned(), list_url.to_owned()),
            _ => (format!("{} {}", items.len(), self.noun.1), list_url.to_owned()),
        };

        let label = operation.label;
        let title = if label.contains(' ') { label.to_owned() } else { format!("{label} {title}") };
        let page = Page::new(title).under(list, list_url);
        if !visit.is_post() {
            let mut names = Vec::new();
            for item in &items {
                names.push(Cell::text(item.name()));
                if operation.action.is_none() {
                    names.extend(item.deletion_effects(s).await);
                }
            }
            let form = Form::new(visit, operation.label, []).confirm(operation.warning, names).cancel(back);
            return Ok(page.with(if operation.is_danger { form.danger() } else { form }).into());
        }

        let mut refused = Vec::new();
        for item in &items {
            let call = match operation.action {
                Some(action) => s.api.act_on_server(&item.key().into(), action),
                None => (self.calls.delete)(s, item.key()),
            };
            if let Err(error) = call.await {
                let reason = Cell::text(reworded(error.into()).message);
                refused.push(Row::new(item.key(), [Cell::text(item.name()), reason]));
            }
        }

        if refused.is_empty() {
            return Ok(Response::Redirect(back));
        }

        let summary = format!("Refused: {}. Accepted: {}.", refused.len(), items.len() - refused.len());
        let reasons = Table::new("refusals", &[Column("Name", ""), Column("Reason", "")], refused);
        Ok(page.with(Block::Notice(Tone::Bad, summary)).with(reasons).into())
    }
}
