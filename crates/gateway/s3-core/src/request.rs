//! [`Request`]: what a client has sent. [`Head`]: the same with its query decoded.

use crate::checksum;
use crate::error::{Code, Error, Result};
use bytes::Bytes;
use core::net::IpAddr;
use data_encoding::HEXLOWER;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use s3_store::LocalFuture;
use std::ops::Deref;
use std::str::FromStr;

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
const RESERVED_IN_PATH: &AsciiSet = &RESERVED.remove(b'/');
pub(crate) const KEY_BYTES_MAX: usize = 1024;
const PARAMETERS_MAX: usize = 200;
/// HTTP's own headers that the query of a signed URL may set for an upload.
const CONTENT_HEADERS: [&str; 6] = [
    "content-type",
    "content-md5",
    "cache-control",
    "content-disposition",
    "content-encoding",
    "content-language",
];

/// What a client has sent, without the body.
#[derive(Clone, Debug)]
pub struct Request {
    /// Such as `GET`.
    pub method: String,
    /// Still encoded.
    pub path: String,
    /// Still encoded, and without its `?`.
    pub query: String,
    /// With names in lower case.
    pub headers: Vec<(String, String)>,
    /// Where it came from.
    pub client: IpAddr,
    /// It came by TLS.
    pub is_tls: bool,
}

impl Request {
    /// One from this machine, without headers. `target` may have a query.
    pub fn new(method: &str, target: &str) -> Request {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let [method, path, query] = [method, path, query].map(str::to_owned);
        Request { method, path, query, headers: Vec::new(), client: [127, 0, 0, 1].into(), is_tls: false }
    }

    /// With one more header.
    #[must_use]
    pub fn with(mut self, name: &str, value: impl ToString) -> Request {
        self.headers.push((name.to_owned(), value.to_string()));
        self
    }

    /// The first header of this name.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }
}

/// Bytes that come piece by piece.
pub trait Body {
    /// The next piece; `None` at the end.
    fn next(&mut self) -> LocalFuture<'_, Result<Option<Bytes>>>;

    /// A header that has come behind the last piece.
    fn trailer(&self, _name: &str) -> Option<&str> {
        None
    }
}

impl Body for Bytes {
    fn next(&mut self) -> LocalFuture<'_, Result<Option<Bytes>>> {
        Box::pin(async { Ok(Some(std::mem::take(self)).filter(|bytes| !bytes.is_empty())) })
    }
}

/// A request with its query decoded.
pub(crate) struct Head {
    pub request: Request,
    pub parameters: Vec<(String, String)>,
}

impl Deref for Head {
    type Target = Request;

    fn deref(&self) -> &Request {
        &self.request
    }
}

impl Head {
    pub fn new(request: Request) -> Result<Head> {
        Ok(Head { parameters: parse_query(&request.query)?, request })
    }

    pub fn parameter(&self, name: &str) -> Option<&str> {
        self.parameters.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    /// A parameter that is not empty.
    pub fn given(&self, name: &str) -> Option<&str> {
        self.parameter(name).filter(|value| !value.is_empty())
    }

    pub fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>> {
        self.given(name).map(|text| number(name, text)).transpose()
    }

    pub fn header_number<T: FromStr>(&self, name: &str) -> Result<Option<T>> {
        self.header(name).map(|text| number(name, text)).transpose()
    }

    /// Presigned URLs have headers in their query.
    pub fn hoist(&mut self) {
        let is_upload = ["PUT", "POST"].contains(&self.method.as_str());
        for (name, value) in &self.parameters {
            let name = name.to_ascii_lowercase();
            let is_header =
                name.starts_with("x-amz-") || (is_upload && CONTENT_HEADERS.contains(&name.as_str()));

            // SDKs add a checksum of their own choice when they sign, and have no bytes for it yet.
            let is_placeholder =
                name == "x-amz-sdk-checksum-algorithm" || checksum::is_of_no_bytes(&name, value);
            if is_header
                && !is_placeholder
                && !value.contains(['\r', '\n'])
                && self.request.header(&name).is_none()
            {
                self.request.headers.push((name, value.clone()));
            }
        }
    }
}

fn number<T: FromStr>(name: &str, text: &str) -> Result<T> {
    text.trim()
        .parse()
        .map_err(|_| Error::invalid(format!("{name} must be a number in its range, not {text:?}.")))
}

pub(crate) fn decode(text: &str) -> Result<String> {
    let decoded = percent_decode_str(text).decode_utf8().ok().filter(|text| !text.contains('\0'));
    Ok(decoded
        .ok_or_else(|| Error::new(Code::InvalidURI, "The URI must be UTF-8, without a zero byte."))?
        .into_owned())
}

pub(crate) fn parse_query(query: &str) -> Result<Vec<(String, String)>> {
    let pairs = query.split('&').filter(|pair| !pair.is_empty());
    if pairs.clone().count() > PARAMETERS_MAX {
        return Err(Error::invalid(format!("A query may have {PARAMETERS_MAX} parameters.")));
    }

    let parse = |pair: &str| {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        Ok((decode(&name.replace('+', " "))?, decode(&value.replace('+', " "))?))
    };
    pairs.map(parse).collect()
}

pub(crate) fn encode(text: &str) -> String {
    utf8_percent_encode(text, RESERVED).to_string()
}

/// Text as a path of a URL.
pub fn encode_path(text: &str) -> String {
    utf8_percent_encode(text, RESERVED_IN_PATH).to_string()
}

pub(crate) fn check_key(key: &str) -> Result<()> {
    match key.len() {
        1..=KEY_BYTES_MAX if !key.contains('\0') => Ok(()),
        0..=KEY_BYTES_MAX => Err(Error::invalid("A key cannot be empty, or have a zero byte.")),
        _ => Err(Error::new(Code::KeyTooLongError, format!("A key may have {KEY_BYTES_MAX} bytes."))),
    }
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    HEXLOWER.encode(bytes)
}
