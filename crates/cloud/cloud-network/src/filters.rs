//! The filters of Neutron's lists. An item must match each key of the query, by one of the key's values.

use crate::input::bad;
use http_core::query::{TagFilter, boolean, invalid, parse_bool, timestamp, unsigned};
use http_core::{Fault, Request, time};
use ipnet::IpNet;
use serde_json::Value;
use std::collections::BTreeMap;
use types::Utime;

/// Keys of a query that are no filters.
const NOT_FILTERS: &[&str] = &["fields", "limit", "marker", "page_reverse", "sort_key", "sort_dir"];

/// One value of a filter, converted to the type of its attribute.
enum FilterValue {
    Text(String),
    /// Text whose case does not count.
    CaseInsensitive(String),
    Substring(String),
    Bool(bool),
    Number(u64),
    Prefix(IpNet),
    Time(Utime),
    Since(Utime),
}

/// An address counts as a prefix of full length.
fn prefix(text: &str) -> Option<IpNet> {
    text.parse().ok().or_else(|| text.parse::<core::net::IpAddr>().ok().map(IpNet::from))
}

impl FilterValue {
    fn parse(key: &str, text: String) -> Result<FilterValue, Fault> {
        Ok(match key {
            "admin_state_up"
            | "alive"
            | "default"
            | "distributed"
            | "enable_dhcp"
            | "ha"
            | "is_default"
            | "port_security_enabled"
            | "router:external"
            | "shared"
            | "stateful" => FilterValue::Bool(boolean(key, &text)?),
            "changed_since" => FilterValue::Since(timestamp(key, &text)?),
            _ if is_null(&text) => FilterValue::Text(text),
            "default_quota"
            | "ip_version"
            | "mtu"
            | "port_range_max"
            | "port_range_min"
            | "provider:segmentation_id"
            | "revision_number" => FilterValue::Number(unsigned(key, &text)?),
            "created_at" | "updated_at" => FilterValue::Time(timestamp(key, &text)?),
            "mac_address" => FilterValue::CaseInsensitive(text.replace('-', ":")),
            "ethertype" | "protocol" => FilterValue::CaseInsensitive(text),
            "ip_address_substr" => FilterValue::Substring(text),
            "cidr"
            | "fixed_ip_address"
            | "floating_ip_address"
            | "gateway_ip"
            | "ip_address"
            | "normalized_cidr"
            | "remote_ip_prefix" => prefix(&text).map_or(FilterValue::Text(text), FilterValue::Prefix),
            _ => FilterValue::Text(text),
        })
    }

    fn matches(&self, value: &Value) -> bool {
        match (self, value) {
            (_, Value::Array(all)) => all.iter().any(|v| self.matches(v)),
            (FilterValue::Bool(wanted), Value::Bool(have)) => wanted == have,
            (FilterValue::Number(wanted), Value::Number(have)) => have.as_u64() == Some(*wanted),
            (FilterValue::Text(wanted), Value::Null) => is_null(wanted),
            (FilterValue::Text(wanted), Value::Number(have)) => *wanted == have.to_string(),
            (FilterValue::Text(wanted), Value::Bool(have)) => parse_bool(wanted) == Some(*have),
            (FilterValue::Text(wanted), Value::String(have)) => wanted == have,
            // `allowed_address_pairs=ip_address=10.0.0.1`
            (FilterValue::Text(wanted), Value::Object(have)) => {
                wanted.split_once('=').is_some_and(|(key, text)| {
                    have.get(key).is_some_and(|v| FilterValue::Text(text.to_owned()).matches(v))
                })
            }
            (FilterValue::CaseInsensitive(wanted), Value::String(have)) => wanted.eq_ignore_ascii_case(have),
            (FilterValue::Substring(wanted), Value::String(have)) => have.contains(wanted),
            (FilterValue::Prefix(wanted), Value::String(have)) => prefix(have) == Some(*wanted),
            (FilterValue::Time(wanted), Value::String(have)) => time::parse(have) == Some(*wanted),
            (FilterValue::Since(wanted), Value::String(have)) => {
                time::parse(have).is_some_and(|t| t.sec >= wanted.sec)
            }
            _ => false,
        }
    }
}

fn is_null(text: &str) -> bool {
    text.is_empty() || text == "None"
}

/// All filters of a request.
pub struct Filters {
    attributes: BTreeMap<String, Vec<FilterValue>>,
    /// By the keys inside of `fixed_ips=ip_address=10.0.0.1`. Each may match another address of the port.
    fixed_ips: BTreeMap<String, Vec<FilterValue>>,
    tags: TagFilter,
}

impl Filters {
    /// Reads them. A key for which `is_attribute` is false is refused, unless `ignores_unknown`.
    pub fn parse(
        request: &Request,
        is_attribute: impl Fn(&str) -> bool,
        ignores_unknown: bool,
    ) -> Result<Filters, Fault> {
        let has_tags = TagFilter::KEYS.iter().any(|key| request.query(key).is_some()) && is_attribute("tags");
        let tags = if has_tags { TagFilter::of(request) } else { TagFilter::default() };
        let mut all = Filters { attributes: BTreeMap::new(), fixed_ips: BTreeMap::new(), tags };
        for (key, text) in request.queries() {
            if NOT_FILTERS.contains(&key.as_str()) || TagFilter::KEYS.contains(&key.as_str()) && has_tags {
                continue;
            }
            if !is_attribute(attribute(&key)) {
                if ignores_unknown {
                    continue;
                }
                return Err(bad(format!("['{key}'] is invalid attribute for filtering")));
            }

            let (filters, key, text) = match (key.as_str(), text.split_once('=')) {
                ("fixed_ips", Some((key @ ("ip_address" | "ip_address_substr" | "subnet_id"), text))) => {
                    (&mut all.fixed_ips, key, text)
                }
                ("fixed_ips", _) => {
                    return Err(invalid(&key, &text, "ip_address=, ip_address_substr= or subnet_id="));
                }
                (key, _) => (&mut all.attributes, key, text.as_str()),
            };
            filters.entry(key.to_owned()).or_default().push(FilterValue::parse(key, text.to_owned())?);
        }

        Ok(all)
    }

    pub fn matches(&self, item: &Value) -> bool {
        let has = |object: &Value, key: &str, values: &[FilterValue]| {
            object.get(attribute(key)).is_some_and(|have| values.iter().any(|v| v.matches(have)))
        };
        let list = |name: &str| item[name].as_array().into_iter().flatten();
        self.attributes.iter().all(|(key, values)| has(item, key, values))
            && self.fixed_ips.iter().all(|(key, values)| list("fixed_ips").any(|ip| has(ip, key, values)))
            && self.tags.matches(|wanted| list("tags").any(|tag| tag == wanted))
    }
}

/// The attribute that a filter looks at.
fn attribute(key: &str) -> &str {
    match key {
        "changed_since" => "updated_at",
        "ip_address_substr" => "ip_address",
        key => key,
    }
}
