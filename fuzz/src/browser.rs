//! Targets for what a browser sends to the web page: cookies and forms. They pass the real [`Frame`].

use crate::mutate::with_words;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http_core::{Answer, Fault, Method, Request};
use std::cell::RefCell;
use std::pin::pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use web::format::escape;
use web::{Field, Form, Frame, Page, ROOT, Response, Site, Table, Visit};

const COOKIE: &str = "loligo-5000";
const SESSION: &str = "a session";
const FIELDS: [&str; 6] = ["text", "area", "number", "select", "checks", "password"];
/// The characters that end a text or an attribute in HTML.
const MARKUP: [char; 4] = ['<', '>', '"', '\''];

/// What the site got of a request.
struct Received {
    session: Option<String>,
    form: Form,
    next: String,
    /// The values of all names that the page shows.
    values: Vec<(&'static str, String)>,
}

/// A site with a field of each type and a list. With `login` it starts that session.
struct Probe {
    login: Option<String>,
    received: Rc<RefCell<Option<Received>>>,
}

impl Site for Probe {
    async fn handle(&self, visit: &mut Visit) -> Result<Response, Fault> {
        let choices = [("a", "A"), ("b", "B")];
        let fields = [
            Field::text("text", "Text"),
            Field::area("area", "Area").optional(),
            Field::number("number", "Number", 1),
            Field::select("select", "Select", choices).optional(),
            Field::checks("checks", "Checks", choices),
            Field::password("password", "Password").optional(),
        ];

        let form = Form::new(visit, "Send", fields);
        let names = FIELDS.into_iter().chain(["q", "sort", "dir", "marker"]);
        let values = names.flat_map(|name| visit.values(name).into_iter().map(move |v| (name, v.to_owned())));
        let session = visit.session.clone();
        let next = visit.next();
        let values = values.collect();
        self.received.replace(Some(Received { session, form: form.clone(), next, values }));

        Ok(match &self.login {
            Some(session) => Response::Login(session.clone(), visit.next()),
            None => Page::new("Probe").with(form).with(Table::new("rows", &[], []).paged(visit)).into(),
        })
    }
}

/// The response, and what the site got, unless the frame refused the request.
fn serve(request: Request, login: Option<&str>) -> (Answer, Option<Received>) {
    let received = Rc::default();
    let frame =
        Frame::new(Probe { login: login.map(str::to_owned), received: Rc::clone(&received) }, "loligo");
    match pin!(frame.serve(request, None)).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(reply) => (reply.answer, received.take()),
        Poll::Pending => panic!("a page without I/O waits"),
    }
}

fn request(method: Method, cookie: &str) -> Request {
    let headers = vec![("cookie".to_owned(), cookie.to_owned())];
    Request { host: "https://cloud.example:5000".into(), headers, ..Request::new(method, ROOT) }
}

fn cookie_of(session: &str) -> String {
    format!("{COOKIE}={}", URL_SAFE_NO_PAD.encode(session))
}

fn session_in(cookie: &str) -> Option<String> {
    serve(request(Method::Get, cookie), None).1.expect("a GET reaches the site").session
}

/// The header `Cookie`, which other programs of the same host fill, too.
pub fn cookie(data: &[u8]) {
    let header = with_words(data, &[COOKIE, "loligo", "=", "; ", "\"", "é", "\u{a0}", "\u{fffd}"]);
    if let Some(session) = session_in(&header) {
        let is_sent = header.split(';').any(|pair| pair.trim() == cookie_of(&session));
        assert!(is_sent, "{session:?} is not the value of our cookie");
    }
    assert!(serve(request(Method::Post, &header), None).1.is_none(), "a cookie alone allows a change");

    let foreign = header.replace(COOKIE, "other");
    let beside = session_in(&format!("{foreign}; {}; {foreign}", cookie_of(SESSION)));
    assert_eq!(beside.as_deref(), Some(SESSION), "other cookies hide ours");

    // Any text can be a session, and none can add an attribute.
    let session = format!("s{header}");
    let (answer, _) = serve(request(Method::Get, ""), Some(&session));
    let (pair, attributes) = answer.header("set-cookie").and_then(|c| c.split_once(';')).expect("a cookie");
    assert_eq!(attributes, " Path=/dashboard/; HttpOnly; SameSite=Lax; Secure");
    assert_eq!(session_in(pair), Some(session));
}

/// Ours alone, among others, and as a stranger has it.
pub fn cookie_samples() -> Vec<Vec<u8>> {
    let ours = cookie_of(SESSION);
    let among = format!("theme=\"dark; blue\"; {COOKIE}=; loligo=YQ; {COOKIE}0=Yg;{ours}; flag");
    [among, ours, cookie_of("anonymous.1")].map(String::into_bytes).into()
}

fn text(answer: &Answer) -> &str {
    str::from_utf8(&answer.body).expect("a page is UTF-8")
}

/// The token in the form that [`SESSION`] gets.
fn csrf_token() -> String {
    let (page, _) = serve(request(Method::Get, &cookie_of(SESSION)), None);
    let value = text(&page).split_once("name=\"csrf\" value=\"").and_then(|(_, rest)| rest.split_once('"'));
    value.expect("a form has a token").0.to_owned()
}

fn post(query: &str, body: &str, headers: &[(&str, &str)]) -> (Answer, Option<Received>) {
    let mut request = request(Method::Post, &cookie_of(SESSION));
    request.headers.extend(headers.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())));
    serve(Request { query: query.to_owned(), body: body.to_owned().into(), ..request }, None)
}

/// A posted form: its query up to the first line's end, then its body.
pub fn form(data: &[u8]) {
    thread_local!(static TOKEN: String = csrf_token());
    let token = TOKEN.with(String::clone);
    let words =
        ["&text=", "&area=", "&number=", "&q=", "&next=", "&csrf=", "%3C", "%22", "%FF", "%0D%0A", "é"];
    let input = with_words(data, &words);
    let (query, body) = input.split_once('\n').unwrap_or(("", &input));
    assert!(post(query, body, &[]).1.is_none(), "a form without its token is taken");

    // The page has no parser of multipart bodies. None may be mistaken for pairs of names and values.
    let multipart = [("x-csrf-token", &*token), ("content-type", "Multipart/form-data; boundary=b")];
    assert_eq!(post(query, body, &multipart).0.status, 415);

    let signed = [("x-csrf-token", &*token)];
    let (page, received) = post(query, body, &signed);
    let Received { form, next, values, .. } = received.expect("a form with its token is refused");
    assert!(next.starts_with(ROOT) && next.bytes().all(|b| b.is_ascii_graphic()), "it leads to {next:?}");
    if form.is_valid() {
        assert!(form.given("text").is_some() && form.number("number").is_some_and(|n| n >= 1), "{form:?}");
    }

    let taken = |query, body| post(query, body, &signed).1.expect("a form with its token is refused");
    let fields = |form: &Form| ["text", "area", "number", "password"].map(|name| form.all(name).to_vec());
    assert_eq!(fields(&form), fields(&taken("", body).form), "the query fills a field");

    let parts = [taken(query, "").values, taken("", body).values];
    let encoded = |change: fn(&str, &str) -> String| {
        let pair = |(name, value): &(&str, String)| format!("{name}={}", escape(&change(name, value)));
        let [query, body] = parts.each_ref().map(|part| Vec::from_iter(part.iter().map(pair)).join("&"));
        post(&query, &body, &signed)
    };
    // The values survive their encoding, and the page does not depend on the password.
    let (_, again) = encoded(|_, value| value.to_owned());
    assert!(again.is_some_and(|again| again.values == values), "the values change on their way");
    let (other, _) =
        encoded(|name, value| if name == "password" { format!("{value}!") } else { value.into() });
    assert_eq!(text(&other), text(&page), "the page shows the password");
    // Users' text stays text: the page has the same markup without their special characters.
    let (plain, _) = encoded(|_, value| value.replace(MARKUP, "x"));
    let markup = |page: &Answer| String::from_iter(text(page).matches(MARKUP));
    assert_eq!(markup(&plain), markup(&page), "a value has become markup");
}

/// Valid and wrong forms, and one in multipart.
pub fn form_samples() -> Vec<Vec<u8>> {
    let all = [
        "next=%2Fdashboard%2Fkeys&q=a+b&sort=name&dir=desc&marker=100\n\
         text=caf%C3%A9&area=one%0D%0Atwo&number=7&select=a&checks=a&checks=b&password=secret",
        "next=//other.example/&q=%22%3E%3Cb%3E\ntext='\"><script>&area=</textarea>&number=-0&csrf=&text=%",
        "\n--b\r\nContent-Disposition: form-data; name=\"text\"\r\n\r\na&number=1&text=b\r\n--b--\r\n",
    ];
    all.map(Vec::from).into()
}
