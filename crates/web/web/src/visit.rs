//! [`Visit`]: one request of a browser. [`Chrome`]: what surrounds its page.

use crate::cell::Cell;
use http::Body;
use http_core::{Method, Request};

/// The first page.
pub const ROOT: &str = "/dashboard/";
/// A site shows its login form here.
pub const LOGIN: &str = "/dashboard/login";

/// Links in the side bar, under one heading.
#[derive(Clone, Debug)]
pub struct NavGroup {
    /// The heading.
    pub title: &'static str,
    /// Labels and URLs.
    pub links: Vec<(&'static str, &'static str)>,
}

/// Running or failed work, in the strip at the bottom.
#[derive(Clone, Debug)]
pub struct Work {
    /// A link to the resource.
    pub subject: Cell,
    pub state: Cell,
    /// Why it has failed.
    pub reason: String,
}

/// What surrounds a page. The site fills it in once it knows the user, so error pages have it too.
#[derive(Clone, Debug, Default)]
pub struct Chrome {
    /// The user's name. Empty before the login.
    pub user: String,
    /// The user's id. Live pages are limited by it.
    pub user_id: String,
    /// Where the user's name leads.
    pub account: Option<&'static str>,
    /// The name of the current project, and the URL that switches to another.
    pub project: Option<(String, &'static str)>,
    /// The URL of the search.
    pub search: Option<&'static str>,
    /// While somebody works in the page, its script asks for `/dashboard/session` every so many seconds.
    pub renewal_seconds: Option<u32>,
    /// The tabs above the side bar: label, URL, and whether the page is in that one.
    pub areas: Vec<(&'static str, &'static str, bool)>,
    /// The side bar.
    pub nav: Vec<NavGroup>,
    /// The strip.
    pub work: Vec<Work>,
}

/// See the module's documentation. One that is no GET has passed the CSRF check.
pub struct Visit {
    pub request: Request,
    /// The value that the site gave at the login. It comes from the browser, so the site must verify it.
    pub session: Option<String>,
    /// The site's new value for the same session. The browser keeps it, and its open forms stay valid.
    pub renewed: Option<String>,
    pub chrome: Chrome,
    /// The file of an upload.
    pub file: Option<Body>,
    /// The query's values, then those of a posted form.
    pub(crate) values: Vec<(String, String)>,
    /// How many of them are the query's.
    pub(crate) queried: usize,
    pub(crate) csrf: String,
}

impl Visit {
    /// True when a form was submitted.
    pub fn is_post(&self) -> bool {
        !matches!(self.request.method, Method::Get | Method::Head)
    }

    /// False for a stream, which cannot change a cookie and needs no user at the page. An upload ends so late
    /// that its cookie would replace a newer one.
    pub(crate) fn may_renew(&self) -> bool {
        !self.is_post() && !self.wants_stream()
    }

    pub(crate) fn wants_stream(&self) -> bool {
        !self.is_post() && self.request.header("accept") == Some("text/event-stream")
    }

    /// The same visit as if it only asked for the page, so that a form shows its defaults.
    pub(crate) fn unposted(&self) -> Visit {
        Visit {
            request: Request { method: Method::Get, ..self.request.clone() },
            session: self.session.clone(),
            renewed: None,
            chrome: Chrome::default(),
            file: None,
            values: Vec::new(),
            queried: 0,
            csrf: self.csrf.clone(),
        }
    }

    /// The path below [`ROOT`], decoded: `["servers", ID]`.
    pub fn path(&self) -> Vec<String> {
        let segments = self.request.path.split('/').filter(|s| !s.is_empty()).skip(1);
        segments.map(|s| percent_encoding::percent_decode_str(s).decode_utf8_lossy().into_owned()).collect()
    }

    /// The last value of this name in the query or the form; empty without one.
    pub fn value(&self, name: &str) -> &str {
        self.values.iter().rfind(|(n, _)| n == name).map_or("", |(_, value)| value)
    }

    /// All values of this name.
    pub fn values(&self, name: &str) -> Vec<&str> {
        self.values.iter().filter(|(n, _)| n == name).map(|(_, value)| value.as_str()).collect()
    }

    /// The values for a form's field. A form posts to its own URL, whose query a stranger's link may have
    /// chosen. Only an upload has its fields there.
    pub(crate) fn entered(&self, name: &str) -> Vec<&str> {
        let first = if self.request.method == Method::Post { self.queried } else { 0 };
        self.values[first..].iter().filter(|(n, _)| n == name).map(|(_, value)| value.as_str()).collect()
    }

    /// The page that was wanted before the login. It is never one of another site.
    pub fn next(&self) -> String {
        let is_ours = |url: &&str| url.starts_with(ROOT) && url.bytes().all(|b| b.is_ascii_graphic());
        Some(self.value("next")).filter(is_ours).unwrap_or(ROOT).to_owned()
    }

    /// The path with its query.
    pub(crate) fn url(&self) -> String {
        match self.request.query.as_str() {
            "" => self.request.path.clone(),
            query => format!("{}?{query}", self.request.path),
        }
    }
}
