//! [`Cell`]: one value on a page. [`Html`]: the output of a template.

use crate::format;
use askama::Template;
use askama::filters::HtmlSafe;
use std::fmt;

/// Markup that a template has made.
#[derive(Clone, Debug, Default)]
pub struct Html(String);

impl Html {
    /// Renders a template.
    pub fn of(template: &impl Template) -> Html {
        Html(template.render().expect("writing to a string does not fail"))
    }
}

impl fmt::Display for Html {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl HtmlSafe for Html {}

/// The color of a state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tone {
    Ok,
    Busy,
    Warn,
    Bad,
    Idle,
}

impl Tone {
    /// Its class in the style sheet.
    pub fn class(self) -> &'static str {
        ["ok", "busy", "warn", "bad", "idle"][self as usize]
    }
}

#[derive(Clone, Debug, Template)]
#[template(path = "cell.html")]
pub enum Cell {
    /// Plain text. Empty text shows as a dash.
    Text(String),
    /// An id, an address or a command.
    Code(String),
    /// Text that sorts by a number.
    Number(String, u64),
    /// Text and its URL.
    Link(String, String),
    /// A state.
    Badge(String, Tone),
    /// A time in ISO 8601, UTC. The browser shows it in its own zone.
    Time(String),
    /// Several values.
    List(Vec<Html>, String),
}

impl HtmlSafe for Cell {}

impl Cell {
    pub fn text(text: impl Into<String>) -> Cell {
        Cell::Text(text.into())
    }

    pub fn code(text: impl Into<String>) -> Cell {
        Some(text.into()).filter(|t| !t.is_empty()).map_or(Cell::text(""), Cell::Code)
    }

    pub fn number(n: u64) -> Cell {
        Cell::Number(format::count(n), n)
    }

    pub fn bytes(n: u64) -> Cell {
        Cell::Number(format::bytes(n), n)
    }

    pub fn link(text: impl Into<String>, url: impl Into<String>) -> Cell {
        Cell::Link(text.into(), url.into())
    }

    pub fn badge(text: impl Into<String>, tone: Tone) -> Cell {
        Cell::Badge(text.into(), tone)
    }

    pub fn time(iso: &str) -> Cell {
        iso.get(..19).map_or(Cell::text(""), |seconds| Cell::Time(format!("{seconds}Z")))
    }

    pub fn list(cells: impl IntoIterator<Item = Cell>) -> Cell {
        let (html, plain): (Vec<_>, Vec<_>) =
            cells.into_iter().map(|c| (Html::of(&c), c.plain().to_owned())).unzip();
        if html.is_empty() { Cell::text("") } else { Cell::List(html, plain.join(" ")) }
    }

    /// Its text without markup, to search and sort by.
    pub fn plain(&self) -> &str {
        match self {
            Cell::Text(t) | Cell::Code(t) | Cell::Time(t) | Cell::List(_, t) => t,
            Cell::Number(t, _) | Cell::Link(t, _) | Cell::Badge(t, _) => t,
        }
    }

    pub(crate) fn sort_key(&self) -> (u64, String) {
        match self {
            Cell::Number(_, n) => (*n, String::new()),
            _ => (0, self.plain().to_lowercase()),
        }
    }
}
