//! What the registry stores about notifications, as JSON.

use crate::version::Attributes;
use serde::{Deserialize, Serialize};

/// A user's webhook, with a queue of its own.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Topic {
    /// Names the queue. It is random, so that a later topic of this name gets no events of this one.
    pub id: u64,
    pub owner: String,
    pub name: String,
    /// The webhook's URL, without a login. While it is empty, no events are queued.
    pub endpoint: String,
    /// The whole URL, sealed, if it has a login.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sealed_endpoint: Option<String>,
    /// Each message repeats it.
    pub opaque_data: String,
    /// An event is dropped after so many seconds. 0 is never.
    pub time_to_live: u32,
    /// An event is dropped after so many failed retries. 0 is never.
    pub max_retries: u32,
    /// The seconds before a retry. With 0 they double with each attempt.
    pub retry_seconds: u32,
}

/// Which changes of a bucket go to a topic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Notification {
    pub id: String,
    /// As it was written. It ends with the name of a topic of the bucket's owner.
    pub topic_arn: String,
    /// Such as `s3:ObjectCreated:*`.
    pub events: Vec<String>,
    pub prefix: Option<String>,
    pub suffix: Option<String>,
    /// The object has all of these headers.
    pub metadata: Vec<(String, String)>,
    /// The object has all of these tags.
    pub tags: Vec<(String, String)>,
}

impl Notification {
    pub fn topic_name(&self) -> &str {
        self.topic_arn.rsplit(':').next().unwrap_or_default()
    }

    pub(super) fn covers(&self, key: &str, attributes: &Attributes) -> bool {
        self.prefix.as_ref().is_none_or(|prefix| key.starts_with(prefix))
            && self.suffix.as_ref().is_none_or(|suffix| key.ends_with(suffix))
            && self.metadata.iter().all(|header| attributes.headers.contains(header))
            && self.tags.iter().all(|tag| attributes.tags.contains(tag))
    }
}

/// The operator's decision on a network as the destination of webhooks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct WebhookRule {
    /// In CIDR notation.
    pub network: String,
    /// `None` is each port.
    pub port: Option<u16>,
    pub allows: bool,
}
