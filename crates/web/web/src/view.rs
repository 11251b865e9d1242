//! [`Page`] and its [`Block`]s.

use crate::cell::{Cell, Html, Tone};
use askama::Template;
use askama::filters::HtmlSafe;
use std::time::Duration;

/// When an open page is rendered again. The browser gets it only if it has changed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Live {
    /// Never.
    #[default]
    No,
    /// When [`crate::Site::revision`] has changed.
    OnChange,
    /// By the clock.
    Every(Duration),
}

/// A button.
#[derive(Clone, Debug, Template)]
#[template(path = "action.html")]
pub struct Action {
    pub(crate) label: String,
    pub(crate) url: String,
    pub(crate) class: &'static str,
    is_post: bool,
}

impl HtmlSafe for Action {}

impl Action {
    /// Leads to a page.
    pub fn link(label: impl Into<String>, url: impl Into<String>) -> Action {
        Action { label: label.into(), url: url.into(), class: "", is_post: false }
    }

    /// Posts to a URL at once.
    pub fn post(label: impl Into<String>, url: impl Into<String>) -> Action {
        Action { is_post: true, ..Action::link(label, url) }
    }

    /// The main one of its page.
    pub fn primary(self) -> Action {
        Action { class: "primary", ..self }
    }

    /// It destroys something.
    pub fn danger(self) -> Action {
        Action { class: "danger", ..self }
    }
}

/// How much of something is in use.
#[derive(Clone, Debug)]
pub struct Meter {
    /// Its name, or a link.
    pub label: Cell,
    /// The amount in use.
    pub used: u64,
    /// `None` without a limit.
    pub limit: Option<u64>,
    /// Writes an amount.
    pub format: fn(u64) -> String,
}

impl Meter {
    fn percent(&self) -> u64 {
        let share = |limit: u64| (u128::from(self.used) * 100).div_ceil(limit.max(1).into()).min(100) as u64;
        self.limit.map_or(0, share)
    }

    fn tone(&self) -> &'static str {
        match self.percent() {
            0..80 => "",
            80..100 => "warn",
            _ => "bad",
        }
    }

    fn amount(&self) -> String {
        (self.format)(self.used)
    }

    fn bound(&self) -> String {
        self.limit.map_or("no limit".to_owned(), |limit| format!("of {}", (self.format)(limit)))
    }
}

/// A part of a page. Tables, forms and sections convert into one.
#[derive(Clone, Debug, Template)]
#[template(path = "block.html")]
pub enum Block {
    /// Names and values.
    Facts(Vec<(&'static str, Cell)>),
    /// Tiles with a bar each.
    Meters(Vec<Meter>),
    /// A message in a box.
    Notice(Tone, String),
    /// A paragraph.
    Text(String),
    /// Preformatted text, with its name for screen readers.
    Log(&'static str, String),
    /// Anything else.
    Html(Html),
}

impl HtmlSafe for Block {}

impl From<Html> for Block {
    fn from(html: Html) -> Block {
        Block::Html(html)
    }
}

/// Blocks under a heading.
#[derive(Clone, Debug, Template)]
#[template(path = "section.html")]
pub struct Section {
    title: String,
    actions: Vec<Action>,
    blocks: Vec<Block>,
}

impl Section {
    pub fn new(title: impl Into<String>) -> Section {
        Section { title: title.into(), actions: Vec::new(), blocks: Vec::new() }
    }

    /// With a button beside the heading.
    pub fn action(mut self, action: Action) -> Section {
        self.actions.push(action);
        self
    }

    /// With one more block.
    pub fn with(mut self, block: impl Into<Block>) -> Section {
        self.blocks.push(block.into());
        self
    }
}

impl From<Section> for Block {
    fn from(section: Section) -> Block {
        Html::of(&section).into()
    }
}

/// The content of a page.
#[derive(Clone, Debug, Default)]
pub struct Page {
    pub(crate) title: String,
    pub(crate) parent: Option<Cell>,
    pub(crate) state: Option<Cell>,
    pub(crate) actions: Vec<Action>,
    pub(crate) menu: Vec<Action>,
    pub(crate) blocks: Vec<Block>,
    pub(crate) live: Live,
    pub(crate) framed: Option<String>,
}

impl Page {
    pub fn new(title: impl Into<String>) -> Page {
        Page { title: title.into(), ..Page::default() }
    }

    /// With a link up, above the title.
    pub fn under(self, label: impl Into<String>, url: impl Into<String>) -> Page {
        Page { parent: Some(Cell::link(label, url)), ..self }
    }

    /// With a badge beside the title.
    pub fn state(self, badge: Cell) -> Page {
        Page { state: Some(badge), ..self }
    }

    /// With a button.
    pub fn action(mut self, action: Action) -> Page {
        self.actions.push(action);
        self
    }

    /// With entries in the menu "More".
    pub fn menu(mut self, actions: impl IntoIterator<Item = Action>) -> Page {
        self.menu.extend(actions);
        self
    }

    /// With one more block.
    pub fn with(mut self, block: impl Into<Block>) -> Page {
        self.blocks.push(block.into());
        self
    }

    /// It updates itself.
    pub fn live(self, live: Live) -> Page {
        Page { live, ..self }
    }

    /// It may show this origin in an `iframe`.
    pub fn framing(self, origin: impl Into<String>) -> Page {
        Page { framed: Some(origin.into()), ..self }
    }
}
