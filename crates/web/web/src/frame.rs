//! [`Frame`]: all that lies between a browser's request and a [`Site`].

use crate::assets;
use crate::cell::{Html, Tone};
use crate::format::escape;
use crate::live::{Streams, event};
use crate::manual;
use crate::view::{Action, Block, Live, Page};
use crate::visit::{Chrome, LOGIN, ROOT, Visit};
use askama::Template;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use http::{Body, Reply, Source};
use http_core::{Answer, Fault, Method, Request};
use runtime::System;
use sha2::{Digest, Sha256};
use std::rc::Rc;
use std::time::Duration;
use subtle::ConstantTimeEq;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep};

/// Begins the cookie of a browser that has not logged in. The login form's CSRF token comes from it.
const ANONYMOUS: &str = "anonymous.";
/// Begins the cookie of a renewed session. The CSRF token of its first cookie follows, and then its value.
const RENEWED: &str = "renewed.";
/// How often a live page compares revisions. Changes in between share one rendering.
const LIVE_POLL: Duration = Duration::from_millis(500);
/// A live page is rendered at least so often. That ends the streams of expired sessions and dead browsers.
const LIVE_IDLE: Duration = Duration::from_secs(20);
/// How often a page is tried again that has failed on our side.
const LIVE_RETRY: Duration = Duration::from_secs(2);
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
                      connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'";

/// True for a path of the web page.
pub fn is_page(path: &str) -> bool {
    path.starts_with(ROOT) || path == ROOT.trim_end_matches('/')
}

/// For [`http::IsFile`].
pub fn is_upload(request: &Request) -> bool {
    request.method == Method::Put && is_page(&request.path)
}

/// For [`http::Limits::more_headers`]. The APIs never see a cookie.
pub fn browser_headers(path: &str) -> &'static [&'static str] {
    if is_page(path) { &["cookie", "sec-fetch-site", "x-csrf-token"] } else { &[] }
}

/// What a site answers.
#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "it is rendered at once")]
pub enum Response {
    Page(Page),
    /// The browser goes to this URL.
    Redirect(String),
    /// The browser keeps this session, and goes to this URL.
    Login(String, String),
    /// The browser forgets its session.
    Logout,
    /// The browser saves this body under this name, and never shows it.
    Download(String, Reply),
}

impl From<Page> for Response {
    fn from(page: Page) -> Response {
        Response::Page(page)
    }
}

/// The pages inside a [`Frame`].
pub trait Site: 'static {
    /// Answers a visit. A GET must change nothing. A fault becomes an error page; 401 leads to [`LOGIN`].
    fn handle(&self, visit: &mut Visit) -> impl Future<Output = Result<Response, Fault>>;

    /// A number that changes when a page with [`Live::OnChange`] may have changed.
    fn revision(&self) -> u64 {
        0
    }
}

#[derive(Template)]
#[template(path = "main.html")]
struct Main<'a> {
    page: &'a Page,
    chrome: &'a Chrome,
}

#[derive(Template)]
#[template(path = "layout.html")]
struct Layout<'a> {
    title: &'a str,
    path: &'a str,
    chrome: &'a Chrome,
    csrf: &'a str,
    assets: &'a str,
    /// The URL of the manual, if it is installed.
    manual: Option<&'a str>,
    is_live: bool,
    main: Html,
}

impl Layout<'_> {
    /// True for the longest link of the side bar that the path begins with.
    fn is_current(&self, url: &str) -> bool {
        let urls = self.chrome.nav.iter().flat_map(|group| &group.links).map(|link| link.1);
        let above = urls.filter(|url| self.path == *url || *url != ROOT && self.path.starts_with(url));
        above.max_by_key(|url| url.len()) == Some(url)
    }
}

pub struct Frame<S> {
    site: S,
    cookie: &'static str,
    streams: Streams,
    is_closed: watch::Sender<bool>,
}

impl<S: Site> Frame<S> {
    /// `cookie` begins the name of the session's cookie.
    pub fn new(site: S, cookie: &'static str) -> Rc<Frame<S>> {
        Rc::new(Frame { site, cookie, streams: Streams::default(), is_closed: watch::Sender::new(false) })
    }

    /// Ends all live streams, so that a server that stops need not wait for them.
    pub fn close(&self) {
        self.is_closed.send_replace(true);
    }

    /// Answers a request whose path [`is_page`]; inside a `LocalSet`.
    pub async fn serve(self: Rc<Self>, request: Request, file: Option<Body>) -> Reply {
        if let Some(name) = request.path.strip_prefix("/dashboard/static/") {
            return assets::file(name, &request.query).into();
        }
        if let Some(name) = request.path.strip_prefix(manual::URL) {
            return manual::serve(name).await;
        }
        if !request.path.starts_with(ROOT) {
            return redirect(ROOT).into();
        }

        let sent = self.cookie_of(&request);
        let cookie = sent.clone().unwrap_or_else(anonymous);
        let mut visit = visit(request, &cookie, file);
        if visit.wants_stream() {
            return self.stream(visit);
        }

        let response = match check_encoding(&visit.request).and_then(|()| check_csrf(&visit)) {
            Ok(()) => self.site.handle(&mut visit).await,
            Err(fault) => Err(fault),
        };

        if let Some(unread) = visit.file.take() {
            unread.refuse().await;
        }

        let cookie =
            visit.renewed.take().map_or(cookie, |session| format!("{RENEWED}{}.{session}", visit.csrf));
        let (answer, cookie) = match response {
            Ok(Response::Page(page)) => (render(200, &page, &visit), cookie),
            Ok(Response::Redirect(url)) => (redirect(&url), cookie),
            Ok(Response::Login(session, url)) => (redirect(&url), session),
            Ok(Response::Download(name, reply)) => return attachment(&name, reply),
            Ok(Response::Logout) => (redirect(LOGIN), anonymous()),
            Err(fault) if fault.status == 401 && (visit.is_post() || visit.request.path == ROOT) => {
                (redirect(LOGIN), cookie)
            }
            Err(fault) if fault.status == 401 => {
                (redirect(&format!("{LOGIN}?next={}", escape(&visit.url()))), cookie)
            }
            Err(fault) => (render(fault.status, &error_page(&fault), &visit), cookie),
        };

        // Another site's POST comes without the cookie. Its refusal must not replace the session.
        if sent.map_or(visit.is_post(), |sent| sent == cookie) {
            return answer.into();
        }

        let secure = if visit.request.host.starts_with("https:") { "; Secure" } else { "" };
        let name = self.cookie_name(&visit.request);
        let value = URL_SAFE_NO_PAD.encode(cookie);
        answer
            .with("set-cookie", format!("{name}={value}; Path={ROOT}; HttpOnly; SameSite=Lax{secure}"))
            .into()
    }

    /// Browsers share cookies between the ports of a host, and several clusters may run on one.
    fn cookie_name(&self, request: &Request) -> String {
        let port = request.host.rsplit(':').next().and_then(|port| port.parse::<u16>().ok());
        port.map_or(self.cookie.to_owned(), |port| format!("{}-{port}", self.cookie))
    }

    fn cookie_of(&self, request: &Request) -> Option<String> {
        let name = self.cookie_name(request);
        let mut pairs = request.header("cookie")?.split(';').filter_map(|pair| pair.trim().split_once('='));
        let (_, value) = pairs.find(|(n, value)| *n == name && !value.is_empty())?;
        String::from_utf8(URL_SAFE_NO_PAD.decode(value).ok()?).ok()
    }

    /// Server-sent events with the page's content, whenever that changes.
    fn stream(self: Rc<Self>, visit: Visit) -> Reply {
        let (to, pieces) = mpsc::channel(1);
        runtime::spawn_local(async move {
            let mut is_closed = self.is_closed.subscribe();
            tokio::select! {
                _ = self.follow(visit, &to) => {}
                () = to.closed() => {}
                _ = is_closed.wait_for(|is| *is) => {}
            }
        });

        let answer = Answer::text(200, "text/event-stream", "").with("x-accel-buffering", "no");
        Reply { answer: protect(answer, None), file: Some(Source { length: Source::UNKNOWN_LENGTH, pieces }) }
    }

    /// Each rendering checks the session and the rights anew, as a reload would.
    async fn follow(&self, mut visit: Visit, to: &mpsc::Sender<Bytes>) -> Option<()> {
        let send = async |text: String| to.send(text.into()).await.ok();
        let mut permit = None;
        let mut shown = String::new();
        loop {
            visit.chrome = Chrome::default();
            let rendering = async {
                let revision = self.site.revision();
                let page = match self.site.handle(&mut visit).await {
                    Ok(Response::Page(page)) => page,
                    Err(fault) if fault.status >= 500 => error_page(&fault),
                    Err(fault) if fault.status != 401 => error_page(&fault).live(Live::OnChange),
                    _ => return Err(event("reload", "")),
                };
                let main = Html::of(&Main { page: &page, chrome: &visit.chrome });
                Ok((revision, page.live, event("page", &main.to_string())))
            };

            let (revision, live, content) = match self.streams.pace(rendering).await {
                Ok(rendered) => rendered,
                Err(last) => return send(last).await,
            };
            send(if content == shown { ":\n\n".to_owned() } else { content.clone() }).await?;
            shown = content;
            permit = permit.or_else(|| self.streams.admit(&visit.chrome.user_id));

            if permit.is_none() || live == Live::No {
                // The browser comes again, so the page is still updated, only slowly.
                return send("retry: 15000\n\n".to_owned()).await;
            }

            let due = Instant::now() + if let Live::Every(period) = live { period } else { LIVE_IDLE };
            loop {
                sleep(LIVE_POLL).await;
                if Instant::now() >= due || live == Live::OnChange && self.site.revision() != revision {
                    break;
                }
            }
        }
    }
}

fn anonymous() -> String {
    let mut random = [0; 24];
    System::random(&mut random);
    format!("{ANONYMOUS}{}", URL_SAFE_NO_PAD.encode(random))
}

fn visit(request: Request, cookie: &str, file: Option<Body>) -> Visit {
    // Only who knows the cookie can derive it. So no member keeps anything for a session.
    let derived = URL_SAFE_NO_PAD.encode(Sha256::new_with_prefix("csrf ").chain_update(cookie).finalize());
    let renewed = cookie.strip_prefix(RENEWED).and_then(|rest| rest.split_once('.'));
    let (csrf, session) = renewed.unwrap_or((&derived, cookie));

    let posted = form_urlencoded::parse(&request.body).into_owned();
    Visit {
        values: request.queries().chain(posted).collect(),
        queried: request.queries().count(),
        csrf: csrf.to_owned(),
        session: (!session.starts_with(ANONYMOUS)).then(|| session.to_owned()),
        renewed: None,
        chrome: Chrome::default(),
        request,
        file,
    }
}

/// Read as pairs of names and values, a multipart body would give fields that nobody has filled in.
fn check_encoding(request: &Request) -> Result<(), Fault> {
    let media_type = request.header("content-type").unwrap_or_default().to_ascii_lowercase();
    if request.method == Method::Post && media_type.starts_with("multipart/") {
        return Err(Fault::new(415, "Send the form as application/x-www-form-urlencoded, not as multipart."));
    }
    Ok(())
}

fn check_csrf(visit: &Visit) -> Result<(), Fault> {
    let token = visit.request.header("x-csrf-token").unwrap_or(visit.value("csrf"));

    // Another port of this host could have planted a cookie whose token it knows.
    let is_ours = visit.request.header("sec-fetch-site").is_none_or(|site| site == "same-origin");
    if !visit.is_post() || is_ours && bool::from(token.as_bytes().ct_eq(visit.csrf.as_bytes())) {
        return Ok(());
    }

    Err(Fault::forbidden("This form belongs to another session. Load its page again."))
}

/// It replaces a live page too: old states must not pass for the present. After an outage the page returns.
fn error_page(fault: &Fault) -> Page {
    let title = match fault.status {
        // The failure is that of something behind the page, such as a backup's store or a missing tool.
        502 | 504 => "Service Unavailable",
        status => http_core::title(status),
    };

    Page::new(title)
        .live(if fault.status >= 500 { Live::Every(LIVE_RETRY) } else { Live::No })
        .with(Block::Notice(Tone::Bad, fault.message.clone()))
        .action(Action::link("To the overview", ROOT))
}

fn render(status: u16, page: &Page, visit: &Visit) -> Answer {
    let layout = Layout {
        title: &page.title,
        path: &visit.request.path,
        chrome: &visit.chrome,
        csrf: &visit.csrf,
        assets: &assets::VERSION,
        manual: manual::is_installed().then_some(manual::URL),
        is_live: page.live != Live::No && !visit.is_post() && !visit.chrome.user.is_empty(),
        main: Html::of(&Main { page, chrome: &visit.chrome }),
    };
    let answer = Answer::text(status, "text/html; charset=utf-8", Html::of(&layout).to_string());
    protect(answer, page.framed.as_deref())
}

/// Of the reply only its bytes are kept. So an uploaded page never runs in this origin.
fn attachment(name: &str, Reply { answer, file }: Reply) -> Reply {
    let answer = Answer::text(200, "application/octet-stream", answer.body)
        .with("content-disposition", format!("attachment; filename*=UTF-8''{}", escape(name)))
        .with("content-security-policy", "sandbox");
    Reply { answer: protect(answer, None), file }
}

fn redirect(url: &str) -> Answer {
    protect(Answer::empty(303).with("location", url), None)
}

fn protect(answer: Answer, framed: Option<&str>) -> Answer {
    let is_origin = |o: &&str| o.bytes().all(|b| b.is_ascii_alphanumeric() || b".-:/[]".contains(&b));
    let frames = match framed.filter(is_origin) {
        // A policy cannot name an IPv6 address.
        Some(origin) if origin.contains('[') => origin.split_inclusive(':').next().unwrap_or("'none'"),
        origin => origin.unwrap_or("'none'"),
    };

    answer
        .with("content-security-policy", format!("{POLICY}; frame-src {frames}"))
        .with("x-content-type-options", "nosniff")
        .with("referrer-policy", "same-origin")
        .with("cache-control", "no-store")
}
