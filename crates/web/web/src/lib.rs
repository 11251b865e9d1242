//! The web page (`docs/design/dashboard.md`).
//!
//! Ring 3. A [`Site`] answers a [`Visit`] with a [`Page`] of [`Block`]s. The [`Frame`] around it does what
//! all sites share: the session's cookie, CSRF tokens, security headers, static files and live updates.
//!
//! Text becomes HTML only in compiled templates, which escape it. No function turns a string into [`Html`].

mod assets;
pub mod buckets;
mod cell;
pub mod cloud;
mod form;
pub mod format;
mod frame;
pub mod live;
mod manual;
pub mod plots;
mod table;
mod view;
mod visit;

pub use cell::{Cell, Html, Tone};
pub use form::{Field, Form};
pub use frame::{Frame, Response, Site, browser_headers, is_page, is_upload};
pub use table::{Column, ListQuery, PAGE_ROWS, Row, Table};
pub use view::{Action, Block, Live, Meter, Page, Section};
pub use visit::{Chrome, LOGIN, NavGroup, ROOT, Visit, Work};

/// A future that stays on its thread.
pub type LocalFuture<'a, T> = std::pin::Pin<Box<dyn Future<Output = T> + 'a>>;
