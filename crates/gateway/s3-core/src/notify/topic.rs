//! A topic's ARN and attributes, by RADOS Gateway's names.

use super::destinations::is_allowed;
use super::endpoint::Endpoint;
use crate::error::{Code, Error, Result};
use core::net::IpAddr;
use s3_store::notify::{Topic, WebhookRule};
use s3_store::records::{User, tenant_of};

/// The name of RADOS Gateway's first zonegroup. An ARN may name any region.
pub const REGION: &str = "default";
const NAME_BYTES_MAX: usize = 256;
const OPAQUE_BYTES_MAX: usize = 1024;

pub fn invalid(message: impl Into<String>) -> Error {
    Error::new(Code::InvalidParameter, message)
}

pub fn not_found(name: &str) -> Error {
    Error::new(Code::NotFound, format!("The topic {name} does not exist."))
}

pub fn check_name(name: &str) -> Result<()> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    if (1..=NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_plain) {
        return Ok(());
    }
    Err(invalid(format!(
        "A topic's name has 1 to {NAME_BYTES_MAX} letters, digits, hyphens and underscores."
    )))
}

pub fn arn(owner: &User, name: &str) -> String {
    format!("arn:aws:sns:{REGION}:{}:{name}", owner.account.as_deref().unwrap_or_default())
}

/// The name in a topic's ARN. `None` if the topic is another user's.
///
/// Programs for RADOS Gateway build ARNs with a tenant in place of the account. Those name the user's own.
pub fn own_name<'a>(arn: &'a str, user: &User) -> Result<Option<&'a str>> {
    let ["arn", "aws", "sns", _region, account, name] = Vec::from_iter(arn.splitn(6, ':'))[..] else {
        return Err(invalid("A topic's ARN is arn:aws:sns:REGION:ACCOUNT:NAME."));
    };
    check_name(name)?;

    let is_own = user.account.as_deref() == Some(account) || account == tenant_of(&user.id);
    Ok(is_own.then_some(name))
}

/// Tells a tenant at once what would fail at each delivery. Only then are names resolved.
fn check_endpoint(url: &str, rules: &[WebhookRule]) -> Result<()> {
    let endpoint = Endpoint::parse(url)?;
    let may_be_allowed = match endpoint.host.parse::<IpAddr>() {
        Ok(address) => is_allowed(rules, (address, endpoint.port).into()),
        Err(_) => rules.iter().any(|rule| rule.allows && rule.port.is_none_or(|port| port == endpoint.port)),
    };

    if may_be_allowed {
        return Ok(());
    }
    let authority = endpoint.authority;
    Err(invalid(format!(
        "The operator has not allowed webhooks at {authority}: see `radosgw-admin webhook`."
    )))
}

pub fn set_attribute(topic: &mut Topic, name: &str, value: &str, rules: &[WebhookRule]) -> Result<()> {
    let number = || value.parse::<u32>().map_err(|_| invalid(format!("{name} is a number, not {value:?}.")));
    match (name, value.to_ascii_lowercase().as_str()) {
        ("push-endpoint", _) => {
            if !value.is_empty() {
                check_endpoint(value, rules)?;
            }
            topic.endpoint = value.to_owned();
            topic.sealed_endpoint = None;
        }
        ("OpaqueData", _) if value.len() > OPAQUE_BYTES_MAX => {
            return Err(invalid(format!("OpaqueData may have {OPAQUE_BYTES_MAX} bytes.")));
        }
        ("OpaqueData", _) => topic.opaque_data = value.to_owned(),
        ("time_to_live", _) => topic.time_to_live = number()?,
        ("max_retries", _) => topic.max_retries = number()?,
        ("retry_sleep_duration", _) => topic.retry_seconds = number()?,

        // Harmless: each topic is persistent, which delivers all that another would.
        ("persistent", "true" | "false") => {}
        // These ask for what always holds.
        ("verify-ssl", "true") | ("cloudevents", "false") | ("Policy", "") => {}
        _ => return Err(invalid(format!("The attribute {name} is not implemented with this value."))),
    }
    Ok(())
}
