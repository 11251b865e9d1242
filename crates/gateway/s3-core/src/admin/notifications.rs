//! Commands about topics, buckets' notifications, and the addresses that webhooks may have.

use super::arguments::Admin;
use crate::error::{Code, Error, Result};
use crate::notify::configuration::filter_parts;
use crate::notify::topic::{arn, not_found};
use crate::notify::{message_body, parse_network};
use s3_store::notify::{Notification, Topic, WebhookRule};
use s3_store::records::{Bucket, Config, User, tenant_of};
use s3_store::registry::{Update, key};
use serde_json::{Map, Value, json};
use std::num::{NonZeroU16, NonZeroU32};
use std::str::FromStr;

const DUMPED_DEFAULT: u32 = 1000;

fn parsed<T: FromStr>(admin: &Admin<'_>, name: &str) -> Result<Option<T>> {
    let parse = |text: &str| text.parse().map_err(|_| Error::invalid(format!("{name} cannot be {text:?}.")));
    admin.get(name).map(parse).transpose()
}

async fn stats_json(admin: &Admin<'_>, topic: &Topic) -> Result<Value> {
    let stats = admin.store.queue_stats(topic).await?;
    Ok(json!({
        "Reservations": 0,
        "Size": stats.bytes,
        "Entries": stats.messages,
        "Full": stats.is_full,
        "Delivered": stats.state.delivered,
        "Dropped": stats.state.dropped,
        "LastError": stats.state.last_error,
    }))
}

async fn topic_json(admin: &Admin<'_>, topic: &Topic) -> Result<Value> {
    let destination = json!({
        "push_endpoint": topic.endpoint,
        "push_endpoint_args": "",
        "push_endpoint_topic": topic.name,
        "stored_secret": topic.sealed_endpoint.is_some(),
        "persistent": true,
        "time_to_live": topic.time_to_live.to_string(),
        "max_retries": topic.max_retries.to_string(),
        "retry_sleep_duration": topic.retry_seconds.to_string(),
    });
    let stats = stats_json(admin, topic).await?;
    let owner = admin.store.registry.get::<User>(&key::user(&topic.owner)).await?.unwrap_or_default();
    Ok(json!({
        "owner": topic.owner,
        "name": topic.name,
        "dest": destination,
        "arn": arn(&owner, &topic.name),
        "opaqueData": topic.opaque_data,
        "policy": "",
        "stats": stats,
    }))
}

pub async fn topic(admin: &Admin<'_>, verb: &str) -> Result<Value> {
    let mut topics = admin.store.topics(admin.user_id().as_deref()).await?;
    topics.retain(|topic| admin.get("tenant").is_none_or(|tenant| tenant == tenant_of(&topic.owner)));
    if verb == "list" {
        let mut all = Vec::new();
        for topic in &topics {
            all.push(topic_json(admin, topic).await?);
        }
        return Ok(json!({"topics": all}));
    }

    let name = admin.need("topic")?;
    topics.retain(|topic| topic.name == name);
    let topic = match &topics[..] {
        [] => return Err(not_found(name)),
        [topic] => topic,
        _ => {
            return Err(Error::invalid(format!("Several users have a topic {name}: the command needs uid.")));
        }
    };

    match verb {
        "get" => topic_json(admin, topic).await,
        "stats" => stats_json(admin, topic).await.map(|stats| json!({"Topic Stats": stats})),
        "dump" => {
            let max = parsed(admin, "max-entries")?.map_or(DUMPED_DEFAULT, NonZeroU32::get);
            let messages = admin.store.queued_messages(topic, max).await?;
            Ok(messages.iter().map(|message| message_body(topic, message)).collect())
        }
        _ => Ok(admin.store.delete_topic(topic).await.map(|()| Value::Null)?),
    }
}

fn notification_json(notification: &Notification) -> Value {
    let mut filter = Map::new();
    for (part, rules) in filter_parts(notification) {
        let rules: Value = rules.iter().map(|(name, value)| json!({"Name": name, "Value": value})).collect();
        filter.insert(part.to_owned(), json!({"FilterRules": rules}));
    }

    let Notification { id, topic_arn, events, .. } = notification;
    json!({"TopicArn": topic_arn, "Id": id, "Events": events, "Filter": filter})
}

pub async fn notification(admin: &Admin<'_>, verb: &str) -> Result<Value> {
    let bucket = admin.bucket().await?;
    let find = |id: &str| {
        let found = bucket.notifications.iter().find(|entry| entry.id == id);
        found.ok_or_else(|| Error::new(Code::NotFound, format!("The bucket has no notification {id:?}.")))
    };

    match verb {
        "list" => {
            Ok(json!({"notifications": Value::from_iter(bucket.notifications.iter().map(notification_json))}))
        }
        "get" => find(admin.need("notification-id")?).map(notification_json),
        _ => {
            let only = admin.get("notification-id").map(find).transpose()?;
            let remove = |bucket: &mut Bucket| {
                bucket.notifications.retain(|entry| only.is_some_and(|only| entry.id != only.id));
                Ok::<_, Error>(())
            };
            admin.store.update_bucket(&bucket, &remove).await.map(|()| Value::Null)
        }
    }
}

/// Each verb gives the rules as they are afterwards.
pub async fn webhook(admin: &Admin<'_>, verb: &str) -> Result<Value> {
    if admin.get("uid").or(admin.get("tenant")).is_some() {
        return Err(Error::invalid("The rules for webhooks hold for all users."));
    }
    if verb == "list" {
        let config = admin.store.config().await?;
        return Ok(json!(config.webhook_rules));
    }

    let rule = WebhookRule {
        network: parse_network(admin.need("network")?)?.to_string(),
        port: parsed(admin, "port")?.map(NonZeroU16::get),
        allows: verb == "allow",
    };
    admin.store.require_level_4("A rule for webhooks").await?;

    let apply = async |update: &mut Update<'_>| {
        let mut config: Config = update.get(key::CONFIG).await?.ok_or(s3_store::Error::Unprepared)?;
        let rules = &mut config.webhook_rules;
        let present = rules.iter().position(|old| old.network == rule.network && old.port == rule.port);
        match (verb, present) {
            ("rm", None) => return Err(Error::new(Code::NotFound, "No rule has this network and port.")),
            ("rm", Some(at)) => _ = rules.remove(at),
            (_, Some(at)) => rules[at].allows = rule.allows,
            (_, None) => rules.push(rule.clone()),
        }

        update.put(key::CONFIG, &config);
        Ok(json!(config.webhook_rules))
    };
    admin.store.registry.update(apply).await
}
