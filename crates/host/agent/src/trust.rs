//! [`Trust`]: the CA by which the agent knows its cloud.
//!
//! With a CA the agent speaks only TLS, for good. Without one it speaks plain HTTP until a response offers a
//! CA, and the cloud proves over TLS that it is its own (`tls_core::token`). It takes a later CA only from a
//! server that has one which it knows.

use anyhow::{Context, anyhow, ensure};
use bytes::Bytes;
use http::Client;
use http_core::Answer;
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError};
use tls_core::api::Proof;
use tls_core::{Fingerprint, OFFER_HEADER, Pins, token};
use tokio::sync::watch;

/// The file in the agent's folder that keeps the CAs that were offered. If the token pins any, a second line
/// has those, so that a new token outranks the file.
const FILE: &str = "ca-sha256";
const SILENT: &str = "the cloud does not answer";

/// All of the agent's requests pass it.
pub struct Trust {
    token: String,
    proof_path: String,
    file: PathBuf,
    /// `--cloud` says `https`: the token is never sent in the clear.
    needs_tls: bool,
    ca: watch::Sender<Option<Pins>>,
    /// The last response came from a cloud without TLS.
    is_cloud_plain: AtomicBool,
    /// By the server's address.
    pinned: Mutex<BTreeMap<String, Client>>,
}

impl std::fmt::Debug for Trust {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Trust").field(&*self.ca.borrow()).finish()
    }
}

impl Trust {
    /// The CAs that an earlier run with this token kept in `dir`, or else the token's.
    pub fn open(dir: &Path, host: &str, token: &str, needs_tls: bool) -> anyhow::Result<Trust> {
        let file = dir.join(FILE);
        let mut ca = token::pinned(token).map_err(|e| anyhow!("the agent's secret is damaged: {e}"))?;
        match std::fs::read_to_string(&file) {
            Ok(text) if ca.is_none() || text.lines().nth(1).and_then(|line| line.parse().ok()) == ca => {
                let kept = text.lines().next().unwrap_or_default().parse();
                ca = Some(kept.map_err(|e| anyhow!("{}: {e}", file.display()))?);
            }
            Err(e) if e.kind() != ErrorKind::NotFound => {
                return Err(e).with_context(|| file.display().to_string());
            }
            _ => {}
        }

        let (is_cloud_plain, pinned) = Default::default();
        let token = token.to_owned();
        let proof_path = format!("/agents/{host}/ca-proof");
        let ca = watch::Sender::new(ca);
        Ok(Trust { token, proof_path, file, needs_tls, ca, is_cloud_plain, pinned })
    }

    /// The CA, once there is one.
    pub fn ca(&self) -> watch::Receiver<Option<Pins>> {
        self.ca.subscribe()
    }

    /// Sends a request with the agent's token to the server of `client`.
    pub async fn request(
        &self,
        client: &Client,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: Bytes,
    ) -> anyhow::Result<Answer> {
        let headers = [headers, &[("x-auth-token", &self.token)]].concat();
        if self.ca.borrow().is_none() && !self.is_cloud_plain.load(Relaxed) {
            // The cloud may have switched meanwhile, so this goes without the token.
            let response =
                client.request("GET", &self.proof_path, &[], Bytes::new()).await.context(SILENT)?;
            if !self.follow_offer(client, &response).await? {
                ensure!(response.status < 500, "the cloud answers {}", response.status);
                ensure!(!self.needs_tls, "--cloud says https, but the cloud has no TLS");
            }
        }

        if self.ca.borrow().is_none() {
            let response = client.request(method, path, &headers, body.clone()).await;
            let response =
                response.inspect_err(|_| self.is_cloud_plain.store(false, Relaxed)).context(SILENT)?;
            let is_refused = response.status == 400;
            match self.follow_offer(client, &response).await {
                Ok(true) if is_refused => {}
                Err(e) if is_refused => return Err(e),
                // The request was served. The next one tries the offer again.
                _ => return Ok(response),
            }
        }

        let pins = self.ca.borrow().as_ref().map(Pins::to_string).unwrap_or_default();
        let headers = [&headers[..], &[(OFFER_HEADER, &pins)]].concat();
        let response = self.secured(client).request(method, path, &headers, body).await;
        let response = response.context("the cloud does not answer by TLS")?;

        if let Some(Ok(offered)) =
            response.header(OFFER_HEADER).filter(|offer| *offer != pins).map(str::parse)
        {
            // The response holds all the same, and the next one brings the offer again.
            self.keep(offered).unwrap_or_else(|e| tracing::error!("{e:#}"));
        }

        Ok(response)
    }

    fn keep(&self, pins: Pins) -> anyhow::Result<()> {
        if self.ca.borrow().as_ref() != Some(&pins) {
            let of_token =
                self.token.split_once('.').map(|(_, pins)| format!("{pins}\n")).unwrap_or_default();
            runtime::write_secret(&self.file, &format!("{pins}\n{of_token}"))?;
            tracing::info!("the cloud has TLS, and plain HTTP is not used again; its CA is {pins}");
            let mut pinned = self.pinned.lock().unwrap_or_else(PoisonError::into_inner);
            self.ca.send_replace(Some(pins));
            pinned.clear();
        }

        Ok(())
    }

    /// The same client with TLS, if there is a CA.
    pub fn secured(&self, client: &Client) -> Client {
        let mut pinned = self.pinned.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(ca) = self.ca.borrow().clone() else { return client.clone() };
        pinned.entry(client.authority().to_owned()).or_insert_with(|| client.pinned(ca)).clone()
    }

    /// Takes the CA that a plain response offers. False if it offers none.
    async fn follow_offer(&self, client: &Client, response: &Answer) -> anyhow::Result<bool> {
        let offer = response.header(OFFER_HEADER);
        self.is_cloud_plain.store(offer.is_none() && response.status < 500 && !self.needs_tls, Relaxed);

        let Some(offer) = offer else { return Ok(false) };
        let ca: Fingerprint = offer.parse().map_err(|e| anyhow!("the cloud's offer of TLS: {e}"))?;
        let response =
            client.pinned(ca.clone().into()).request("GET", &self.proof_path, &[], Bytes::new()).await;
        let response = response.context("the cloud offers TLS, but does not answer by it")?;
        let proof: Option<Proof> = serde_json::from_slice(&response.body).ok();
        let proof = proof.with_context(|| format!("the cloud answers {} for its CA", response.status))?.proof;
        ensure!(
            token::is_proven(&self.token, &ca, &proof),
            "the CA {ca} is not taken: its server does not know this host's secret"
        );

        if self.ca.borrow().is_none() {
            self.keep(ca.into())?;
        }

        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::{Handler, Limits, Server};
    use std::cell::RefCell;
    use std::rc::Rc;
    use std::time::Duration;
    use tls::{Acceptor, INTERNAL_NAME, authority};

    const TOKEN: &str = "secret";

    /// A cloud that knows one token. It notes the scheme of each request that brings a token.
    struct Mock {
        client: Client,
        acceptor: Acceptor,
        schemes: Rc<RefCell<Vec<String>>>,
        _server: Server,
    }

    impl Mock {
        async fn start(known: &'static str) -> Mock {
            let acceptor = Acceptor::default();
            let schemes = Rc::<RefCell<Vec<String>>>::default();
            let tls = acceptor.clone();
            let noted = schemes.clone();
            let handler: Handler = Rc::new(move |request, _| {
                let scheme = request.host.split(':').next().unwrap().to_owned();
                noted.borrow_mut().extend(request.header("x-auth-token").map(|_| scheme));
                let proof = tls.ca().map(|ca| token::proof(&token::hash(known), &ca));
                Box::pin(async move { Answer::json(200, &serde_json::json!({"proof": proof})).into() })
            });

            let at = ([127, 0, 0, 1], 0).into();
            let server =
                Server::listen(at, "", Limits::default(), |_| false, handler, &acceptor).await.unwrap();
            let client = Client::new(&format!("http://{}", server.addr()), Duration::from_secs(20)).unwrap();
            Mock { client, acceptor, schemes, _server: server }
        }

        fn enable_tls(&self) -> Fingerprint {
            let cas = authority::create(tls::now()).unwrap();
            let own = authority::issue(&cas.api, &[INTERNAL_NAME.into()], tls::now()).unwrap();
            self.acceptor.serve(&own, None).unwrap();
            cas.fingerprint
        }

        /// The schemes by which the token came, or the error.
        async fn requested_by(&self, trust: &Trust) -> String {
            let result = trust.request(&self.client, "GET", "/state", &[], Bytes::new()).await;
            let schemes = self.schemes.take().join(" ");
            assert!(result.is_ok() || schemes.is_empty(), "the token went by {schemes}");
            result.map_or_else(|e| format!("{e:#}"), |_| schemes)
        }
    }

    fn run(test: impl AsyncFnOnce(&Path)) {
        let rt = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        tokio::task::LocalSet::new().block_on(&rt, test(tempfile::tempdir().unwrap().path()));
    }

    #[test]
    fn a_running_agent_follows_the_switch_without_a_failed_request_and_never_goes_back() {
        run(async |dir| {
            let cloud = Mock::start(TOKEN).await;
            let trust = Trust::open(dir, "h", TOKEN, false).unwrap();
            assert_eq!(cloud.requested_by(&trust).await, "http");
            cloud.enable_tls();
            cloud.acceptor.refuse_plain(true);
            assert_eq!(cloud.requested_by(&trust).await, "https");

            let other = Mock::start(TOKEN).await;
            let restarted = Trust::open(dir, "h", TOKEN, false).unwrap();
            assert!(other.requested_by(&restarted).await.contains("by TLS"));
            other.enable_tls();
            assert!(other.requested_by(&restarted).await.contains("pinned CA"));
        });
    }

    #[test]
    fn an_agent_that_was_down_takes_only_a_proven_ca_and_sends_no_token_before() {
        run(async |dir| {
            let stranger = Mock::start("another").await;
            let cloud = Mock::start(TOKEN).await;
            let trust = Trust::open(dir, "h", TOKEN, true).unwrap();
            assert!(cloud.requested_by(&trust).await.contains("has no TLS"));

            let trust = Trust::open(dir, "h", TOKEN, false).unwrap();
            stranger.enable_tls();
            assert!(stranger.requested_by(&trust).await.contains("is not taken"));
            assert!(!dir.join(FILE).exists());
            cloud.enable_tls();
            assert_eq!(cloud.requested_by(&trust).await, "https");
        });
    }

    #[test]
    fn a_join_token_pins_the_ca_from_the_first_request_on() {
        run(async |dir| {
            let plain = Mock::start(TOKEN).await;
            let cloud = Mock::start(TOKEN).await;
            let trust =
                Trust::open(dir, "h", &token::new(TOKEN, Some(&cloud.enable_tls().into())), false).unwrap();
            assert!(plain.requested_by(&trust).await.contains("by TLS"));
            assert_eq!(cloud.requested_by(&trust).await, "https");

            std::fs::write(dir.join(FILE), "").unwrap();
            assert!(
                Trust::open(dir, "h", TOKEN, false).is_err(),
                "a damaged file is no way back to plain HTTP"
            );
        });
    }
}
