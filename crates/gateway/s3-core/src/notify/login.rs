//! A webhook's login is stored sealed, and opened for each delivery.

use super::endpoint::Endpoint;
use crate::error::Result;
use crate::vault::Vault;
use s3_store::notify::{Message, Outcome, Topic, WebhookRule, Webhooks};
use s3_store::{Io, LocalFuture, Store};
use std::rc::Rc;

/// The purpose for which [`Topic::sealed_endpoint`] is sealed.
pub const ENDPOINT_SECRET: &str = "webhook endpoint";

/// A topic as it is stored.
pub fn seal(master: &Vault, io: &dyn Io, mut topic: Topic) -> Topic {
    if let Ok(endpoint) = Endpoint::parse(&topic.endpoint)
        && endpoint.authorization.is_some()
    {
        topic.sealed_endpoint = Some(master.seal(io, ENDPOINT_SECRET, &topic.endpoint));
        topic.endpoint = endpoint.url_without_login();
    }
    topic
}

/// A topic with the login in its URL.
pub fn open(master: &Vault, mut topic: Topic) -> Result<Topic> {
    if let Some(sealed) = topic.sealed_endpoint.take() {
        topic.endpoint = master.open(ENDPOINT_SECRET, &sealed)?;
    }
    Ok(topic)
}

/// Gives `webhooks` each topic with the login in its URL.
pub struct WithLogins {
    pub store: Store,
    pub master: Rc<Vault>,
    pub webhooks: Box<dyn Webhooks>,
}

impl Webhooks for WithLogins {
    fn post<'a>(
        &'a self,
        topic: &'a Topic,
        rules: &'a [WebhookRule],
        messages: &'a [Message],
    ) -> LocalFuture<'a, Vec<Outcome>> {
        Box::pin(async move {
            if topic.sealed_endpoint.is_none() {
                return self.webhooks.post(topic, rules, messages).await;
            }

            // A gateway without requests has not yet taken up a new master key.
            let followed = self.master.follow(&self.store).await;
            match followed.and_then(|()| open(&self.master, topic.clone())) {
                Ok(topic) => self.webhooks.post(&topic, rules, messages).await,
                Err(error) => vec![Err(format!("cannot open the login: {}", error.message)); messages.len()],
            }
        })
    }
}
