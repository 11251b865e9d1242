//! One order at the CA (RFC 8555, 7.4), from the account to the checked certificate.

use super::transport::Transport;
use super::{Round, dns_hook};
use crate::cluster::{read, to_json};
use anyhow::{Context, anyhow, bail};
use instant_acme::{
    Account, AccountCredentials, AuthorizationStatus, ChallengeType, Error, ExternalAccountKey, Identifier,
    NewAccount, NewOrder, Order, OrderStatus, RetryPolicy,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::time::Duration;
use steward_core::acme::{Acme, Challenge};
use steward_core::certificates::{ACCOUNTS, CHALLENGES, Challenges, REPORTS, StewardReport, TxtRecord};
use tls::SigningRequest;
use tls_core::{Checked, Fingerprint};
use tokio::time::sleep;

/// The wait for the CA's validation, and that for its certificate.
const POLLING: RetryPolicy = RetryPolicy::new().backoff(1.5).timeout(Duration::from_secs(300));
/// In rounds: the shortest and the longest wait for the stewards' listeners. In the shortest, one that has
/// only just seen the settings makes itself known.
const LISTENER_ROUNDS_MIN: u32 = 2;
const LISTENER_ROUNDS_MAX: u32 = 6;
const PROBLEM_PREFIX: &str = "urn:ietf:params:acme:error:";

#[derive(Serialize, Deserialize)]
pub struct StoredAccount {
    pub credentials: AccountCredentials,
    /// What the CA has been told.
    contact: Vec<String>,
}

/// The library words all that the CA refuses as "API error".
pub fn describe(error: Error) -> anyhow::Error {
    match error {
        Error::Api(problem) => anyhow!(problem.to_string().replacen("API error", "the CA says", 1)),
        other => other.into(),
    }
}

pub fn is_problem(error: &Error, kind: &str) -> bool {
    matches!(error, Error::Api(problem) if problem.r#type == Some(format!("{PROBLEM_PREFIX}{kind}")))
}

/// Each CA and binding has an account of its own, so a trial of another CA loses none.
pub fn account_key(acme: &Acme) -> String {
    let identity = to_json(&(&acme.directory, &acme.eab_kid));
    format!("{ACCOUNTS}{}", Fingerprint::of(identity.as_bytes()))
}

/// What the CA has against the first name that it has refused.
async fn refused_challenge(order: &mut Order) -> Option<anyhow::Error> {
    let mut authorizations = order.authorizations();
    while let Some(Ok(mut authorization)) = authorizations.next().await {
        let state = authorization.refresh().await.ok()?;
        if let Some(problem) = state.challenges.iter().find_map(|challenge| challenge.error.clone()) {
            return Some(describe(Error::Api(problem)).context(state.identifier().to_string()));
        }
    }
    None
}

pub struct Orderer<'a> {
    pub round: &'a Round,
    pub acme: &'a Acme,
    pub transport: Transport,
}

impl Orderer<'_> {
    fn contact_urls(&self) -> Vec<String> {
        self.acme.contact.iter().map(|address| format!("mailto:{address}")).collect()
    }

    async fn store_account(&self, credentials: AccountCredentials) -> anyhow::Result<()> {
        let stored = StoredAccount { credentials, contact: self.acme.contact.clone() };
        self.round.cluster.change(&[(account_key(self.acme), Some(to_json(&stored)))].into()).await
    }

    async fn register(&self) -> anyhow::Result<Account> {
        let directory = self.acme.directory_url().map_err(anyhow::Error::msg)?;
        let directory: hyper::Uri = directory.as_str().parse().context("the directory's URL")?;
        let binding = self.acme.external_account().map_err(anyhow::Error::msg)?;
        let binding = binding.map(|(id, key)| ExternalAccountKey::new(id.to_owned(), &key));

        let contact = self.contact_urls();
        let new = NewAccount {
            contact: &Vec::from_iter(contact.iter().map(String::as_str)),
            terms_of_service_agreed: self.acme.agree_tos,
            only_return_existing: false,
        };
        let builder = Account::builder_with_http(Box::new(self.transport.clone()));
        let created = builder.create(&new, directory.to_string(), binding.as_ref()).await;
        let (account, credentials) = created.map_err(describe).context("cannot register an account")?;

        self.store_account(credentials).await?;
        Ok(account)
    }

    /// Begins an order with the stored account. `None` if there is none, or the CA has forgotten it.
    async fn begin_with_account(&self, new: &NewOrder<'_>) -> anyhow::Result<Option<Order>> {
        let key = account_key(self.acme);
        let keys = self.round.cluster.keys(&key).await?;
        let Some(stored) = read::<StoredAccount>(&keys, &key) else { return Ok(None) };

        let builder = Account::builder_with_http(Box::new(self.transport.clone()));
        let account = builder.from_credentials(stored.credentials).await.map_err(describe)?;
        let order = match account.new_order(new).await {
            Err(error) if is_problem(&error, "accountDoesNotExist") => return Ok(None),
            order => order.map_err(describe)?,
        };

        // The credentials cannot be cloned, so they are read again.
        if stored.contact != self.acme.contact
            && let Some(StoredAccount { credentials, .. }) = read(&keys, &key)
        {
            let contact = self.contact_urls();
            let contact = Vec::from_iter(contact.iter().map(String::as_str));
            account.update_contacts(&contact).await.map_err(describe).context("cannot change the contact")?;
            self.store_account(credentials).await?;
        }
        Ok(Some(order))
    }

    fn challenge_type(&self) -> ChallengeType {
        match self.acme.challenge {
            Challenge::Http => ChallengeType::Http01,
            Challenge::Dns => ChallengeType::Dns01,
        }
    }

    /// The challenges of the names that the CA has not validated lately.
    async fn challenges(&self, order: &mut Order, names: &BTreeSet<String>) -> anyhow::Result<Challenges> {
        let mut challenges = Challenges { order: order.url().to_owned(), ..Challenges::default() };
        let mut authorizations = order.authorizations();
        while let Some(authorization) = authorizations.next().await {
            let mut authorization = authorization.map_err(describe)?;
            let name = authorization.identifier().to_string().to_ascii_lowercase();
            match authorization.status {
                // The hook must not be given a name of the CA's choice.
                _ if !names.contains(&name) => bail!("the CA asks for {name:?}, which was not ordered"),
                AuthorizationStatus::Valid => continue,
                AuthorizationStatus::Pending => {}
                status => bail!("the CA's authorization of {name} is {status:?}"),
            }

            let challenge = authorization.challenge(self.challenge_type());
            let challenge =
                challenge.with_context(|| format!("the CA offers no such challenge for {name}"))?;
            let response = challenge.key_authorization();
            match self.acme.challenge {
                Challenge::Http => {
                    challenges.http.insert(challenge.token.clone(), response.as_str().to_owned());
                }
                Challenge::Dns => {
                    let name = format!("_acme-challenge.{}.", name.trim_start_matches("*."));
                    challenges.dns.push(TxtRecord { name, value: response.dns_value() });
                }
            }
        }

        Ok(challenges)
    }

    /// Waits until the stewards answer an order's HTTP challenges, and tells of those that do not. A name
    /// leads to only some of them, so the order goes on in any case.
    async fn await_listeners(&self, order: &str) -> anyhow::Result<Vec<String>> {
        let mut problems = Vec::new();
        for rounds in 1..=LISTENER_ROUNDS_MAX {
            sleep(self.round.interval).await;
            let stored = self.round.cluster.keys(REPORTS).await?;
            let mut reports = StewardReport::read_all(&stored);
            reports.retain(|steward, _| self.round.stewards.contains(*steward));

            problems.clear();
            let mut is_one_late = false;
            for (steward, report) in reports {
                if report.order.as_deref() != Some(order) {
                    is_one_late = true;
                    problems.push(format!("the steward {steward} does not run"));
                } else if let Some(error) = report.listen_error {
                    problems.push(format!("the steward {steward} {error}"));
                }
            }

            if rounds >= LISTENER_ROUNDS_MIN && !is_one_late {
                break;
            }
        }

        Ok(problems)
    }

    /// Shows the challenges to the CA, and tells of the stewards that do not. [`clean_up`] ends that.
    async fn present(&self, challenges: &Challenges) -> anyhow::Result<Vec<String>> {
        if challenges.http.is_empty() && challenges.dns.is_empty() {
            return Ok(Vec::new());
        }

        self.round.cluster.change(&[(CHALLENGES.into(), Some(to_json(challenges)))].into()).await?;
        if self.acme.challenge == Challenge::Http {
            return self.await_listeners(&challenges.order).await;
        }

        for record in &challenges.dns {
            dns_hook::present(&self.round.dir, record).await?;
        }
        sleep(Duration::from_secs(self.acme.dns_delay().secs().unsigned_abs())).await;
        Ok(Vec::new())
    }

    async fn validate(&self, order: &mut Order) -> anyhow::Result<()> {
        let mut authorizations = order.authorizations();
        while let Some(authorization) = authorizations.next().await {
            let mut authorization = authorization.map_err(describe)?;
            if authorization.status == AuthorizationStatus::Pending
                && let Some(mut challenge) = authorization.challenge(self.challenge_type())
            {
                challenge.set_ready().await.map_err(describe)?;
            }
        }

        let failure = match order.poll_ready(&POLLING).await {
            Ok(OrderStatus::Ready) => return Ok(()),
            Ok(_) => anyhow!("the CA has refused the order"),
            Err(error) => describe(error),
        };
        Err(refused_challenge(order).await.unwrap_or(failure))
    }

    /// Gets a certificate with a new key.
    pub async fn order(&self, names: &BTreeSet<String>) -> anyhow::Result<Checked> {
        let identifiers = Vec::from_iter(names.iter().cloned().map(Identifier::Dns));
        let new = NewOrder::new(&identifiers);
        let mut order = match self.begin_with_account(&new).await? {
            Some(order) => order,
            None => self.register().await?.new_order(&new).await.map_err(describe)?,
        };

        let challenges = self.challenges(&mut order, names).await?;
        let problems = self.present(&challenges).await?;
        match self.validate(&mut order).await {
            Err(error) if !problems.is_empty() => bail!("{}; {error:#}", problems.join("; ")),
            validated => validated?,
        }

        let request = SigningRequest::new(names.iter().cloned().collect())?;
        order.finalize_csr(&request.der).await.map_err(describe)?;
        let chain = order.poll_certificate(&POLLING).await.map_err(describe)?;
        request.accept(chain, tls::now()).context("the CA's certificate is refused")
    }
}

/// Withdraws the challenges of the last order, which may have been another leader's.
pub async fn clean_up(round: &Round) -> anyhow::Result<()> {
    let stored = round.cluster.keys(CHALLENGES).await?;
    let Some(text) = stored.get(CHALLENGES) else { return Ok(()) };

    // A record that stays does no harm, so it must not keep certificates from being renewed.
    for record in read::<Challenges>(&stored, CHALLENGES).unwrap_or_default().dns {
        if let Err(e) = dns_hook::clean_up(&round.dir, &record).await {
            tracing::warn!("ACME: {e:#}");
        }
    }

    round.cluster.swap(CHALLENGES, Some(text), &[(CHALLENGES.into(), None)].into()).await.map(drop)
}
