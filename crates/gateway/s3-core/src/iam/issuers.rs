//! [`Issuers`]: checks a token against the keys of its OIDC issuer.
//!
//! The only URL that is ever fetched is the one that the operator has stored. A token only selects it.

use super::jwt::{Jwt, KeySet, bad_token};
use crate::error::{Code, Error, Result};
use crate::keystone::Transport;
use futures_util::lock::Mutex;
use s3_store::Store;
use s3_store::iam::IssuerKeys;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

/// So long a key that the issuer has withdrawn still works.
const KEPT_MS: u64 = 300_000;
/// A token of an unknown key causes a fetch, but anybody can send one.
const RETRY_MS: u64 = 10_000;

#[derive(Default)]
struct Fetched {
    /// With the time of their fetch.
    keys: RefCell<Option<(u64, KeySet)>>,
    /// When the last fetch ended. It is locked during a fetch, so that requests share one.
    attempt: Mutex<u64>,
}

impl Fetched {
    /// `None` without fresh keys.
    fn has_signed(&self, token: &Jwt<'_>, now: u64) -> Option<bool> {
        let keys = self.keys.borrow();
        let (_, set) = keys.as_ref().filter(|(time, _)| now.abs_diff(*time) < KEPT_MS)?;
        Some(set.has_signed(token))
    }
}

/// By the URL of the keys.
#[derive(Default)]
pub struct KeyCache(RefCell<BTreeMap<String, Rc<Fetched>>>);

#[derive(Clone, Copy)]
pub struct Issuers<'a> {
    pub cache: &'a KeyCache,
    pub transport: &'a dyn Transport,
}

impl Issuers<'_> {
    pub async fn verify(self, store: &Store, token: &Jwt<'_>) -> Result<()> {
        let config = store.config().await?;
        let is_signed = match config.issuers.get(token.text("iss")?) {
            None => return Err(bad_token("is of an issuer that the operator has not allowed")),
            Some(IssuerKeys::Fixed(keys)) => KeySet::parse(keys)?.has_signed(token),
            Some(IssuerKeys::Fetched { url, ca }) => {
                self.is_signed_at(store, url, ca.as_deref(), token).await?
            }
        };

        if !is_signed {
            return Err(bad_token("is not signed by its issuer"));
        }
        token.check_time(store.now())
    }

    async fn is_signed_at(self, store: &Store, url: &str, ca: Option<&str>, token: &Jwt<'_>) -> Result<bool> {
        let fetched = self.cache.0.borrow_mut().entry(url.to_owned()).or_default().clone();
        if fetched.has_signed(token, store.now()) == Some(true) {
            return Ok(true);
        }

        let mut attempt = fetched.attempt.lock().await;
        if store.now().abs_diff(*attempt) >= RETRY_MS {
            let text = self.transport.fetch_issuer_keys(url, ca).await;
            *attempt = store.now();
            match text.and_then(|text| KeySet::parse(&text).map_err(std::io::Error::other)) {
                Ok(keys) => *fetched.keys.borrow_mut() = Some((store.now(), keys)),
                Err(error) => tracing::warn!("the keys of an OIDC issuer at {url}: {error}"),
            }
        }

        let unreachable = || Error::new(Code::IDPCommunicationError, "The issuer's keys cannot be fetched.");
        fetched.has_signed(token, store.now()).ok_or_else(unreachable)
    }
}
