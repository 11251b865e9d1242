//! [`Fault`]: a refusal, before it is clear how a service says it. [`Form`]: how each service says it.
//!
//! Clients read these bodies: they print the message, and some of them test the kind.

use crate::{Answer, Request};
use serde_json::{Value, json};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    /// HTTP's status code.
    pub status: u16,
    /// For people. No secrets, and no reason that helps to guess one.
    pub message: String,
    /// The name of the exception, which clients of the network service test (`NetworkInUse`).
    pub kind: &'static str,
    /// Headers that belong to it.
    pub headers: Vec<(String, String)>,
}

impl Fault {
    /// With this status and message.
    pub fn new(status: u16, message: impl Into<String>) -> Fault {
        Fault { status, message: message.into(), kind: "", headers: Vec::new() }
    }

    /// The request is wrong in itself.
    pub fn bad_request(message: impl Into<String>) -> Fault {
        Fault::new(400, message)
    }

    /// Nobody is logged in. There is one text for all reasons.
    pub fn unauthorized() -> Fault {
        Fault::new(401, "The request you have made requires authentication.")
    }

    /// The caller may not do this.
    pub fn forbidden(message: impl Into<String>) -> Fault {
        Fault::new(403, message)
    }

    /// It is not there.
    pub fn not_found(message: impl Into<String>) -> Fault {
        Fault::new(404, message)
    }

    /// It does not fit to what is there.
    pub fn conflict(message: impl Into<String>) -> Fault {
        Fault::new(409, message)
    }

    /// Stock has it, and this release does not.
    pub fn absent(what: &str) -> Fault {
        Fault::new(501, format!("This cloud does not have {what} yet."))
    }

    /// Not now; the client may ask again.
    pub fn busy(message: impl Into<String>) -> Fault {
        Fault::new(503, message).with("retry-after", "1")
    }

    pub fn kind(mut self, kind: &'static str) -> Fault {
        self.kind = kind;
        self
    }

    /// With a header.
    pub fn with(mut self, name: &str, value: impl Into<String>) -> Fault {
        self.headers.push((name.to_owned(), value.into()));
        self
    }
}

/// HTTP's reason phrase for a status.
pub fn title(status: u16) -> &'static str {
    match status {
        300 => "Multiple Choices",
        400 => "Bad Request",
        401 => "Unauthorized",
        403 => "Forbidden",
        404 => "Not Found",
        405 => "Method Not Allowed",
        406 => "Not Acceptable",
        408 => "Request Timeout",
        409 => "Conflict",
        410 => "Gone",
        412 => "Precondition Failed",
        413 => "Request Entity Too Large",
        415 => "Unsupported Media Type",
        416 => "Requested Range Not Satisfiable",
        429 => "Too Many Requests",
        501 => "Not Implemented",
        503 => "Service Unavailable",
        _ => "Internal Server Error",
    }
}

/// A service's way to say that something is wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// `{"error": {code, message, title}}`.
    Identity,
    /// `{"itemNotFound": {code, message}}`: compute and volume.
    Keyed,
    /// `{"NeutronError": {type, message, detail}}`.
    Network,
    /// `{"errors": [{status, title, detail, request_id}]}`.
    Placement,
    /// `{"faultcode", "faultstring", "debuginfo"}`.
    Balancer,
    /// `{"code", "title", "description"}`.
    KeyManager,
    /// As `Accept` wants it: JSON, HTML, or text.
    Image,
}

fn key(status: u16) -> &'static str {
    match status {
        400 => "badRequest",
        401 => "unauthorized",
        403 => "forbidden",
        404 => "itemNotFound",
        405 => "badMethod",
        409 => "conflictingRequest",
        413 | 429 => "overLimit",
        415 => "badMediaType",
        501 => "notImplemented",
        503 => "serviceUnavailable",
        _ => "computeFault",
    }
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

impl Form {
    /// The answer. `login` is where a client logs in, for those that should.
    pub fn answer(self, fault: &Fault, request: &Request, login: &str) -> Answer {
        let status = fault.status;
        let title = title(fault.status);
        let identity = || json!({"error": {"code": status, "message": fault.message, "title": title}});
        let mut answer = match self {
            Form::Image => self.image(fault, request),
            // (Stock's middleware answers for all of these services, in the form of identity.)
            _ if status == 401 => Answer::json(status, &identity()),
            Form::Identity => Answer::json(status, &identity()),
            Form::Keyed => {
                let mut inner = json!({"code": status, "message": fault.message});
                if let Some((_, after)) = fault.headers.iter().find(|(n, _)| n == "retry-after") {
                    inner["retryAfter"] = after.as_str().into();
                }
                let mut body = serde_json::Map::new();
                body.insert(key(status).to_owned(), inner);
                Answer::json(status, &Value::Object(body))
            }
            Form::Network => {
                let kind = match (fault.kind, status) {
                    ("", 400) => "HTTPBadRequest",
                    ("", 403) => "PolicyNotAuthorized",
                    ("", 404) => "HTTPNotFound",
                    ("", _) => "HTTPError",
                    (kind, _) => kind,
                };
                let error = json!({"type": kind, "message": fault.message, "detail": ""});
                Answer::json(status, &json!({"NeutronError": error}))
            }
            Form::Balancer => {
                let code = if status < 500 { "Client" } else { "Server" };
                Answer::json(
                    status,
                    &json!({"faultcode": code, "faultstring": fault.message, "debuginfo": null}),
                )
            }
            Form::KeyManager => {
                Answer::json(status, &json!({"code": status, "title": title, "description": fault.message}))
            }
            Form::Placement => {
                let error = json!({
                    "status": status, "title": title, "detail": fault.message, "request_id": request.id,
                });
                Answer::json(status, &json!({"errors": [error]}))
            }
        };

        if status == 401 {
            answer = answer.with("www-authenticate", format!("Keystone uri=\"{login}\""));
        }
        answer.headers.extend(fault.headers.iter().cloned());
        answer
    }

    fn image(self, fault: &Fault, request: &Request) -> Answer {
        let code = format!("{} {}", fault.status, title(fault.status));
        let message = &fault.message;
        let accept = request.header("accept").unwrap_or_default();
        if accept.contains("application/json") {
            let message = format!("{message}<br /><br />");
            let body = json!({"message": message, "code": code, "title": title(fault.status)});
            return Answer::json(fault.status, &body);
        }

        if accept.contains("*/*") || accept.contains("text/html") {
            let text = escaped(message);
            let html = format!(
                "<html>\n <head>\n  <title>{code}</title>\n </head>\n <body>\n  <h1>{code}</h1>\n  {text}<br /><br />\n </body>\n</html>"
            );
            return Answer::text(fault.status, "text/html; charset=UTF-8", html);
        }

        Answer::text(fault.status, "text/plain; charset=UTF-8", format!("{code}\n\n{message}\n"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Method;

    #[test]
    fn each_service_says_it_in_its_own_form() {
        let mut r = Request::new(Method::Get, "/");
        r.id = "req-1".into();
        let fault = Fault::not_found("No x.").kind("XNotFound");
        let render = |form: Form, r: &Request| form.answer(&fault, r, "http://h/v3");
        let error = json!({"code": 404, "message": "No x.", "title": "Not Found"});
        assert_eq!(render(Form::Identity, &r).value(), json!({"error": error}));

        let item = json!({"itemNotFound": {"code": 404, "message": "No x."}});
        assert_eq!(render(Form::Keyed, &r).value(), item);

        let error = json!({"type": "XNotFound", "message": "No x.", "detail": ""});
        assert_eq!(render(Form::Network, &r).value(), json!({"NeutronError": error}));

        let error = json!({"status": 404, "title": "Not Found", "detail": "No x.", "request_id": "req-1"});
        assert_eq!(render(Form::Placement, &r).value(), json!({"errors": [error]}));
        assert!(render(Form::Image, &r).body.starts_with(b"404 Not Found\n\nNo x."));
        r.headers.push(("accept".into(), "*/*".into()));
        assert!(render(Form::Image, &r).body.starts_with(b"<html>"));
    }

    #[test]
    fn who_is_not_logged_in_is_told_where_to_do_it() {
        let r = Request::new(Method::Get, "/");
        for form in [Form::Identity, Form::Keyed, Form::Network, Form::Placement] {
            let a = form.answer(&Fault::unauthorized(), &r, "http://h/v3");
            assert_eq!(a.header("www-authenticate"), Some("Keystone uri=\"http://h/v3\""));
            assert_eq!(a.value()["error"]["code"], 401);
        }

        let full = Form::Keyed.answer(&Fault::new(413, "full").with("retry-after", "0"), &r, "");
        assert_eq!(full.value()["overLimit"]["retryAfter"], "0");
    }
}
