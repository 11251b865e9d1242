//! The calls of SNS by which RADOS Gateway's users manage their topics.

use super::login;
use super::topic::{self, invalid, not_found};
use crate::call::Call;
use crate::error::{Code, Error, Result};
use crate::iam::query::Parameters;
use s3_store::notify::Topic;
use s3_store::records::User;
use serde_json::{Value, json};
use std::collections::BTreeMap;

pub const NAMESPACE: &str = "https://sns.amazonaws.com/doc/2010-03-31/";
/// The calls that are implemented. `GetTopic` is RADOS Gateway's own.
pub const ACTIONS: [&str; 6] =
    ["CreateTopic", "DeleteTopic", "GetTopic", "GetTopicAttributes", "ListTopics", "SetTopicAttributes"];
/// `CreateTopic` also takes these as plain parameters, as RADOS Gateway does.
const PLAIN_ATTRIBUTES: [&str; 8] = [
    "OpaqueData",
    "cloudevents",
    "max_retries",
    "persistent",
    "push-endpoint",
    "retry_sleep_duration",
    "time_to_live",
    "verify-ssl",
];

fn authorize(call: &Call, action: &str, resource: &str) -> Result<()> {
    let verdict = call.check_in_account("sns", action, resource);
    verdict.map_err(|denial| Error::new(Code::AuthorizationError, denial.message))
}

fn given_attributes(parameters: &Parameters) -> Result<BTreeMap<&str, &str>> {
    let plain = PLAIN_ATTRIBUTES.into_iter().filter_map(|name| Some((name, parameters.get(name)?)));
    let mut attributes = BTreeMap::from_iter(plain);
    for number in 1.. {
        let Some(name) = parameters.get(&format!("Attributes.entry.{number}.key")) else { break };
        let value = parameters.need(&format!("Attributes.entry.{number}.value"))?;
        if attributes.insert(name, value).is_some() {
            return Err(invalid(format!("The attribute {name} is there twice.")));
        }
    }
    Ok(attributes)
}

/// As in RADOS Gateway, it replaces the attributes of a topic that exists. The queue stays.
async fn create(call: &Call, owner: &User, parameters: &Parameters) -> Result<Value> {
    let name = parameters.need("Name")?;
    topic::check_name(name)?;
    let arn = topic::arn(owner, name);
    authorize(call, "CreateTopic", &arn)?;

    let attributes = given_attributes(parameters)?;
    parameters.check_all_used()?;

    let config = call.store.config().await?;
    let mut new = Topic { owner: owner.id.clone(), name: name.to_owned(), ..Topic::default() };
    for (attribute, value) in &attributes {
        topic::set_attribute(&mut new, attribute, value, &config.webhook_rules)?;
    }

    let sealed = login::seal(&call.master, &*call.store.io, new.clone());
    let is_same =
        |old: &Topic| login::open(&call.master, old.clone()) == Ok(Topic { id: old.id, ..new.clone() });
    let replace = |old: Option<Topic>| match old {
        None => Ok(sealed.clone()),
        // Programs call it with only a name to learn a topic's ARN.
        Some(old) if attributes.is_empty() || is_same(&old) => Ok(old),
        Some(_) => authorize(call, "SetTopicAttributes", &arn).map(|()| sealed.clone()),
    };
    call.store.put_topic(&owner.id, name, &replace).await?;
    Ok(json!({"TopicArn": arn}))
}

async fn set_attribute(call: &Call, owner: &User, name: &str, parameters: &Parameters) -> Result<()> {
    let attribute = parameters.need("AttributeName")?;
    let value = parameters.get("AttributeValue").unwrap_or_default();
    parameters.check_all_used()?;

    let config = call.store.config().await?;
    let change = |old: Option<Topic>| {
        let mut topic = old.ok_or_else(|| not_found(name))?;
        topic::set_attribute(&mut topic, attribute, value, &config.webhook_rules)?;
        Ok(login::seal(&call.master, &*call.store.io, topic))
    };
    call.store.put_topic(&owner.id, name, &change).await
}

fn describe(owner: &User, topic: &Topic) -> Value {
    let endpoint = json!({
        "EndpointAddress": topic.endpoint,
        "EndpointArgs": "",
        "EndpointTopic": topic.name,
        "HasStoredSecret": topic.sealed_endpoint.is_some(),
        "Persistent": true,
        "TimeToLive": topic.time_to_live.to_string(),
        "MaxRetries": topic.max_retries.to_string(),
        "RetrySleepDuration": topic.retry_seconds.to_string(),
    });
    json!({
        "User": topic.owner,
        "Name": topic.name,
        "EndPoint": endpoint,
        "TopicArn": topic::arn(owner, &topic.name),
        "OpaqueData": topic.opaque_data,
        "Policy": "",
    })
}

async fn get_attributes(call: &Call, owner: &User, topic: &Topic) -> Result<Value> {
    let stats = call.store.queue_stats(topic).await?;
    let mut attributes = describe(owner, topic);
    attributes["EndPoint"] = attributes["EndPoint"].to_string().into();
    attributes["QueuedEvents"] = stats.messages.into();
    attributes["QueueFull"] = stats.is_full.into();
    attributes["DeliveredEvents"] = stats.state.delivered.into();
    attributes["DroppedEvents"] = stats.state.dropped.into();
    attributes["LastError"] = stats.state.last_error.into();

    let pairs = attributes.as_object().into_iter().flatten();
    let entries: Value = pairs.map(|(key, value)| json!({"key": key, "value": value})).collect();
    Ok(json!({"Attributes": entries}))
}

/// All of a user's topics fit into one page.
async fn list(call: &Call, owner: &User, parameters: &Parameters) -> Result<Value> {
    authorize(call, "ListTopics", &topic::arn(owner, "*"))?;
    if parameters.get("NextToken").is_some_and(|token| !token.is_empty()) {
        return Err(invalid("No listing has given this NextToken."));
    }
    parameters.check_all_used()?;

    let topics = call.store.topics(Some(&owner.id)).await?;
    let member = |topic: &Topic| json!({"Name": topic.name, "TopicArn": topic::arn(owner, &topic.name)});
    Ok(json!({"Topics": Value::from_iter(topics.iter().map(member))}))
}

/// Runs one of [`ACTIONS`], and gives its result.
pub async fn run(call: &Call, action: &str, parameters: &Parameters) -> Result<Value> {
    let owner = call.who.user.as_deref().ok_or_else(|| Error::denied("The call needs a signature."))?;
    match action {
        "CreateTopic" => return create(call, owner, parameters).await,
        "ListTopics" => return list(call, owner, parameters).await,
        _ => {}
    }

    let Some(name) = topic::own_name(parameters.need("TopicArn")?, owner)? else {
        return Err(Error::new(Code::AuthorizationError, "The topic is of another account."));
    };

    // A policy sees one spelling of the ARN, and one name for reading.
    let right = if action == "GetTopic" { "GetTopicAttributes" } else { action };
    authorize(call, right, &topic::arn(owner, name))?;
    if action == "SetTopicAttributes" {
        return set_attribute(call, owner, name, parameters).await.map(|()| Value::Null);
    }

    parameters.check_all_used()?;
    match (action, call.store.topic(&owner.id, name).await?) {
        ("DeleteTopic", None) => Ok(Value::Null),
        ("DeleteTopic", Some(topic)) => Ok(call.store.delete_topic(&topic).await.map(|()| Value::Null)?),
        (_, None) => Err(not_found(name)),
        ("GetTopic", Some(topic)) => Ok(json!({"Topic": describe(owner, &topic)})),
        (_, Some(topic)) => get_attributes(call, owner, &topic).await,
    }
}
