//! [`Table`]: rows with search, sorting, paging and actions on many of them.

use crate::cell::{Cell, Html};
use crate::view::{Action, Block};
use crate::visit::Visit;
use askama::Template;

/// Rows on one page of a list.
pub const PAGE_ROWS: usize = 100;

/// What the URL of a list asks for.
#[derive(Clone, Debug, Default)]
pub struct ListQuery {
    /// Text to search for.
    pub search: String,
    /// The key of a column; empty for the default order.
    pub sort: String,
    /// The direction.
    pub is_descending: bool,
    /// Where the page begins; empty for the first.
    pub marker: String,
}

impl ListQuery {
    /// That of a visit.
    pub fn of(visit: &Visit) -> ListQuery {
        let [search, sort, marker] = ["q", "sort", "marker"].map(|name| visit.value(name).trim().to_owned());
        ListQuery { search, sort, marker, is_descending: visit.value("dir") == "desc" }
    }

    fn direction(&self) -> &'static str {
        if self.is_descending { "desc" } else { "" }
    }

    fn url(&self, marker: &str) -> String {
        let pairs =
            [("q", &*self.search), ("sort", &self.sort), ("dir", self.direction()), ("marker", marker)];
        let given = pairs.into_iter().filter(|(_, value)| !value.is_empty());
        form_urlencoded::Serializer::for_suffix("?".to_owned(), 1).extend_pairs(given).finish()
    }
}

/// A heading, and the key that its column is sorted by. An empty key does not sort.
#[derive(Clone, Copy, Debug)]
pub struct Column(pub &'static str, pub &'static str);

#[derive(Clone, Debug)]
pub struct Row {
    id: String,
    cells: Vec<Cell>,
    actions: Vec<Action>,
}

impl Row {
    /// Actions on many rows get `id`. The first cell names the row.
    pub fn new(id: impl Into<String>, cells: impl Into<Vec<Cell>>) -> Row {
        Row { id: id.into(), cells: cells.into(), actions: Vec::new() }
    }

    /// With a button at its end.
    pub fn action(mut self, action: Action) -> Row {
        self.actions.push(action);
        self
    }

    fn name(&self) -> &str {
        self.cells.first().map_or("", Cell::plain)
    }
}

/// See the module's documentation. A page may have one table with search and paging.
#[derive(Clone, Debug, Template)]
#[template(path = "table.html")]
pub struct Table {
    name: &'static str,
    columns: Vec<Column>,
    rows: Vec<Row>,
    query: Option<ListQuery>,
    previous: Option<String>,
    next: Option<String>,
    bulk: Vec<Action>,
    empty: String,
}

impl Table {
    /// All of a few rows. `name` is a plural, such as `servers`.
    pub fn new(name: &'static str, columns: &[Column], rows: impl IntoIterator<Item = Row>) -> Table {
        let columns = columns.to_vec();
        let rows = rows.into_iter().collect();
        let empty = format!("No {name}.");
        Table { name, columns, rows, query: None, previous: None, next: None, bulk: Vec::new(), empty }
    }

    /// The rows are the page that `query` asks for, between the pages with these markers.
    pub fn page_of(self, query: ListQuery, previous: Option<String>, next: Option<String>) -> Table {
        Table { query: Some(query), previous, next, ..self }
    }

    /// Searches, sorts and pages the rows as the visit asks.
    pub fn paged(mut self, visit: &Visit) -> Table {
        let query = ListQuery::of(visit);
        let search = query.search.to_lowercase();
        self.rows.retain(|row| row.cells.iter().any(|cell| cell.plain().to_lowercase().contains(&search)));

        if let Some(at) = self.columns.iter().position(|c| !c.1.is_empty() && c.1 == query.sort) {
            self.rows.sort_by_cached_key(|row| row.cells.get(at).map(Cell::sort_key));
            if query.is_descending {
                self.rows.reverse();
            }
        }

        let from = query.marker.parse().unwrap_or(0).min(self.rows.len());
        let next = (self.rows.len() - from > PAGE_ROWS).then(|| (from + PAGE_ROWS).to_string());
        self.rows = self.rows.into_iter().skip(from).take(PAGE_ROWS).collect();
        self.page_of(query, (from > 0).then(|| from.saturating_sub(PAGE_ROWS).to_string()), next)
    }

    /// With an action on the selected rows. Its URL gets a GET with each `id`, and should ask before it acts.
    pub fn bulk(mut self, action: Action) -> Table {
        self.bulk.push(action);
        self
    }

    /// What an empty table says: how to begin.
    pub fn empty(self, text: impl Into<String>) -> Table {
        Table { empty: text.into(), ..self }
    }

    fn is_narrowed(&self) -> bool {
        self.query.as_ref().is_some_and(|q| !q.search.is_empty() || !q.marker.is_empty())
    }

    fn has_actions(&self) -> bool {
        self.rows.iter().any(|row| !row.actions.is_empty())
    }

    fn order(&self, column: &Column) -> Option<&'static str> {
        let query = self.query.as_ref().filter(|q| !q.sort.is_empty() && q.sort == column.1)?;
        Some(if query.is_descending { "descending" } else { "ascending" })
    }

    fn sort_url(&self, column: &Column) -> Option<String> {
        let query = self.query.clone().filter(|_| !column.1.is_empty())?;
        let is_descending = self.order(column) == Some("ascending");
        Some(ListQuery { sort: column.1.to_owned(), is_descending, ..query }.url(""))
    }
}

impl From<Table> for Block {
    fn from(table: Table) -> Block {
        Html::of(&table).into()
    }
}
