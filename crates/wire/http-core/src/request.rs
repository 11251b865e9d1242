//! [`Request`]: what a client asks, with all that a pure machine cannot get for itself.

use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder};
use percent_encoding::percent_decode_str;
use std::fmt;

/// The headers that a service sees. All others are dropped where the request comes in: headers that claim an
/// identity (`X-User-Id`, `X-Roles`) most of all, which stock's services believe when their middleware lets
/// them pass (CVE-2026-22797).
pub const KEPT_HEADERS: &[&str] = &[
    "accept",
    "authorization",
    "content-encoding",
    "content-range",
    "content-type",
    "idempotency-key",
    "if-match",
    "if-none-match",
    "if-range",
    "if-unmodified-since",
    "openstack-api-version",
    "openstack-identity-access-rules",
    "range",
    "x-auth-token",
    "x-openstack-append",
    "x-openstack-nova-api-version",
    "x-openstack-request-id",
    "x-service-token",
    "x-subject-token",
    "openstack-auth-receipt",
    "x-loligo-ca-sha256",
    levels::HEADER,
];

/// The server puts the client's IP address into this header. It is not kept from a client.
pub const CLIENT_HEADER: &str = "x-loligo-client";

/// An HTTP method. Services know no others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Method {
    Get,
    Head,
    Post,
    Put,
    Patch,
    Delete,
}

const METHODS: [(Method, &str); 6] = [
    (Method::Get, "GET"),
    (Method::Head, "HEAD"),
    (Method::Post, "POST"),
    (Method::Put, "PUT"),
    (Method::Patch, "PATCH"),
    (Method::Delete, "DELETE"),
];

impl Method {
    /// By its name.
    pub fn parse(name: &str) -> Option<Method> {
        METHODS.iter().find(|(_, n)| *n == name).map(|(m, _)| *m)
    }

    pub fn name(self) -> &'static str {
        METHODS.iter().find(|(m, _)| *m == self).map_or("", |(_, n)| n)
    }
}

#[derive(Clone, PartialEq, Eq)]
pub struct Request {
    /// `req-` and a UUID, new for each request: the thread through the logs.
    pub id: String,
    /// Random bytes of the system. Every id and secret that the request makes comes out of them, so a service
    /// needs no random number generator, and a request that is worked on again makes the same ones.
    pub random: [u8; 32],
    pub method: Method,
    /// Path as it was sent, without the query.
    pub path: String,
    /// Behind the `?`, as it was sent.
    pub query: String,
    /// Name in lower case and value; only those of [`KEPT_HEADERS`].
    pub headers: Vec<(String, String)>,
    pub body: Bytes,
    /// Scheme and host as the client knows them, for links: `http://10.0.0.1:5000`.
    pub host: String,
    /// The service (by its type) whose own port the request came to: its paths begin at `/` there.
    pub port_of: String,
}

impl fmt::Debug for Request {
    /// Without headers and body: they hold tokens and passwords.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.id, self.method.name(), self.path)
    }
}

impl Request {
    /// A request without a body; the rest is for the caller to fill in.
    pub fn new(method: Method, target: &str) -> Request {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        Request {
            id: String::new(),
            random: [0; 32],
            method,
            path: path.to_owned(),
            query: query.to_owned(),
            headers: Vec::new(),
            body: Bytes::new(),
            host: String::new(),
            port_of: String::new(),
        }
    }

    /// The first header of this name (in lower case).
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(n, _)| n == name).map(|(_, v)| v.as_str())
    }

    /// All of the query, in order.
    pub fn queries(&self) -> impl Iterator<Item = (String, String)> {
        form_urlencoded::parse(self.query.as_bytes()).map(|(k, v)| (k.into_owned(), v.into_owned()))
    }

    /// All values of a query key, in order.
    pub fn query_all(&self, name: &str) -> Vec<String> {
        let pairs = form_urlencoded::parse(self.query.as_bytes());
        pairs.filter(|(k, _)| k == name).map(|(_, v)| v.into_owned()).collect()
    }

    /// The value of a query key: of several the last, as in WebOb. A key without a value has an empty one.
    pub fn query(&self, name: &str) -> Option<String> {
        self.query_all(name).pop()
    }

    /// Bytes that it holds.
    pub fn len_bytes(&self) -> usize {
        let headers: usize = self.headers.iter().map(|(k, v)| k.len() + v.len()).sum();
        self.path.len() + self.query.len() + headers + self.body.len()
    }
}

/// One part of a path, as text.
pub(crate) fn decoded(segment: &str) -> String {
    percent_decode_str(segment).decode_utf8_lossy().into_owned()
}

impl Encode for Request {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.put(&self.id);
            e.put(&Bytes::copy_from_slice(&self.random));
            e.put(&self.method.name().to_owned());
            e.put(&self.path);
            e.put(&self.query);
            e.count(self.headers.len());

            for (k, v) in &self.headers {
                e.put(k);
                e.put(v);
            }

            e.put(&self.body);
            e.put(&self.host);
            e.put(&self.port_of);
        });
    }
}

impl Decode for Request {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("request", 1)?;
        let id = d.get()?;
        let random: Bytes = d.get()?;
        let random = random[..].try_into().map_err(|_| DencError::Invalid {
            what: "random bytes of a request",
            value: random.len() as u64,
        })?;

        let method: String = d.get()?;
        let method =
            Method::parse(&method).ok_or(DencError::Invalid { what: "method of a request", value: 0 })?;
        let path = d.get()?;
        let query = d.get()?;
        let mut headers = Vec::new();
        for _ in 0..d.count("headers of a request", 8)? {
            headers.push((d.get()?, d.get()?));
        }

        let body = d.get()?;
        let host = d.get()?;
        let port_of = d.get()?;
        Ok(Request { id, random, method, path, query, headers, body, host, port_of })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_survives_its_way_to_another_member_and_no_cut_of_it_does() {
        let r = Request {
            id: "req-1".into(),
            random: [7; 32],
            headers: vec![("x-auth-token".into(), "t".into())],
            body: Bytes::from_static(b"{}"),
            host: "http://h".into(),
            ..Request::new(Method::Post, "/v3/users?a=1")
        };
        let bytes = denc::to_bytes(&r, denc::Features::ALL);
        assert_eq!(denc::from_bytes_exact::<Request>(&bytes).unwrap(), r);

        for n in 0..bytes.len() {
            assert!(denc::from_bytes_exact::<Request>(&bytes.slice(..n)).is_err());
        }
        assert!(!format!("{r:?}").contains("x-auth-token"));
    }

    #[test]
    fn a_query_is_read_as_clients_write_it() {
        let r = Request::new(Method::Get, "/v3/users?name=a%20b+c&effective&enabled=False&x=%FF");
        assert_eq!(r.query("name").as_deref(), Some("a b c"));
        assert_eq!((r.flag("effective"), r.flag("enabled"), r.flag("none")), (Some(true), Some(false), None));
        assert_eq!(r.query("x").as_deref(), Some("\u{fffd}"));
    }
}
