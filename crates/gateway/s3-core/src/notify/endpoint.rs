//! [`Endpoint`]: a webhook's URL, in the parts that a request needs.

use crate::error::{Code, Error, Result};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::percent_decode_str;
use url::{Position, Url};

const URL_BYTES_MAX: usize = 2048;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    pub is_tls: bool,
    /// A name, or an address in its usual notation and without brackets.
    pub host: String,
    pub port: u16,
    /// For the header `Host`.
    pub authority: String,
    /// The path with the query.
    pub target: String,
    /// For the header `Authorization`, if the URL has a user or a password.
    pub authorization: Option<String>,
}

impl Endpoint {
    pub fn parse(text: &str) -> Result<Endpoint> {
        let invalid = |why: &str| Error::new(Code::InvalidParameter, format!("push-endpoint {why}."));
        if text.len() > URL_BYTES_MAX {
            return Err(invalid(&format!("may have {URL_BYTES_MAX} bytes")));
        }

        let url = Url::parse(text).map_err(|error| invalid(&format!("is no URL: {error}")))?;
        if !["http", "https"].contains(&url.scheme()) {
            return Err(invalid("must begin with http:// or https://"));
        }
        if url.fragment().is_some() {
            return Err(invalid("cannot have a fragment: write # as %23"));
        }

        let login = format!("{}:{}", url.username(), url.password().unwrap_or_default());
        let basic = || format!("Basic {}", STANDARD.encode(Vec::from_iter(percent_decode_str(&login))));
        Ok(Endpoint {
            is_tls: url.scheme() == "https",
            host: url.host_str().unwrap_or_default().trim_matches(['[', ']']).to_owned(),
            port: url.port_or_known_default().unwrap_or_default(),
            authority: url[Position::BeforeHost..Position::AfterPort].to_owned(),
            target: url[Position::BeforePath..].to_owned(),
            authorization: (login != ":").then(basic),
        })
    }

    pub(crate) fn url_without_login(&self) -> String {
        let scheme = if self.is_tls { "https" } else { "http" };
        format!("{scheme}://{}{}", self.authority, self.target)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_becomes_a_header() {
        let endpoint = Endpoint::parse("https://a:b%40@[2001:db8::1]/c d?e").unwrap();
        assert_eq!((endpoint.host.as_str(), endpoint.port), ("2001:db8::1", 443));
        assert_eq!(endpoint.authorization.as_deref(), Some("Basic YTpiQA=="));
        assert_eq!(endpoint.url_without_login(), "https://[2001:db8::1]/c%20d?e");
    }

    #[test]
    fn a_host_that_is_not_ascii_is_refused() {
        assert!(Endpoint::parse("http://A\u{e9}/").is_err());
    }

    #[test]
    fn each_spelling_of_an_address_gives_that_address() {
        for host in ["127.1", "2130706433", "0x7f.0.0.1", "0177.0.0.1", "example.com@127.0.0.1"] {
            assert_eq!(Endpoint::parse(&format!("http://{host}/")).unwrap().host, "127.0.0.1", "{host}");
        }
    }
}
