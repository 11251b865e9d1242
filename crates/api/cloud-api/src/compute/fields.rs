//! The forms of fields that several of Nova's calls have.

use crate::{Id, Invalid, List, Minor, Parse, Text, Wire, choice};
use base64::Engine;
use base64::engine::general_purpose::{GeneralPurpose, PAD, STANDARD};
use core::net::IpAddr;
use serde_json::{Value as Json, json};
use std::collections::BTreeMap;

/// A name, which is not blank.
pub type Name = Text<1, 255>;
pub type Description = Text<0, 255>;

/// The longest label of a DNS name.
pub const LABEL_MAX: usize = 63;
/// The most tags of a server.
pub const TAGS_MAX: usize = 50;

choice! {
    /// `OS-DCF:diskConfig`.
    pub enum DiskConfig {
        Auto = "AUTO",
        Manual = "MANUAL",
    }
}

/// The id at the end of a URL, or the id itself.
pub(super) fn last_segment(reference: &str) -> String {
    reference.rsplit('/').next().unwrap_or_default().to_owned()
}

/// A flavor's id or URL. Its value is the id.
pub struct FlavorRef;

impl Wire for FlavorRef {
    type Value = String;

    fn schema(minor: Minor) -> Json {
        Id::schema(minor)
    }
}

impl Parse for FlavorRef {
    fn parse(json: &Json, minor: Minor) -> Result<String, Invalid> {
        Ok(last_segment(&Id::parse(json, minor)?))
    }
}

/// An address of IP version 4 or 6, or empty. Its value is the canonical spelling.
pub struct AccessIp<const VERSION: u8>;

impl<const VERSION: u8> Wire for AccessIp<VERSION> {
    type Value = String;

    fn schema(_: Minor) -> Json {
        json!({"anyOf": [{"type": "string", "format": format!("ipv{VERSION}")}, {"enum": [""]}]})
    }
}

impl<const VERSION: u8> Parse for AccessIp<VERSION> {
    fn parse(json: &Json, minor: Minor) -> Result<String, Invalid> {
        let text = Text::<0, 64>::parse(json, minor)?;
        match text.parse::<IpAddr>() {
            Ok(address) if address.is_ipv4() == (VERSION == 4) => Ok(address.to_string()),
            _ if text.is_empty() => Ok(text),
            _ => Err(Invalid::because(json, &format!("is not a 'ipv{VERSION}'"))),
        }
    }
}

/// One label of a DNS name, and from 2.94 a whole name.
pub struct Hostname;

impl Wire for Hostname {
    type Value = String;

    fn schema(_: Minor) -> Json {
        json!({"type": "string", "format": "hostname", "maxLength": 255})
    }
}

impl Parse for Hostname {
    fn parse(json: &Json, minor: Minor) -> Result<String, Invalid> {
        let name = Name::parse(json, minor)?;
        let is_label = |label: &str| {
            (1..=LABEL_MAX).contains(&label.len())
                && label.trim_matches('-') == label
                && label.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-')
        };

        if is_label(&name) || minor >= 94 && name.split('.').all(is_label) {
            return Ok(name);
        }

        let reason = "A host name has at most 63 letters, digits and inner dashes. Dots need version 2.94";
        Err(Invalid::new(json, reason))
    }
}

/// User data. Its value is canonical base64: encoders break lines, and agents decode strictly.
pub struct UserData;

type EncodedUserData = Text<0, 65_535>;

impl Wire for UserData {
    type Value = String;

    fn schema(minor: Minor) -> Json {
        EncodedUserData::schema(minor)
    }
}

impl Parse for UserData {
    fn parse(json: &Json, minor: Minor) -> Result<String, Invalid> {
        const LENIENT: GeneralPurpose =
            GeneralPurpose::new(&base64::alphabet::STANDARD, PAD.with_decode_allow_trailing_bits(true));
        let text: String = EncodedUserData::parse(json, minor)?.split_ascii_whitespace().collect();
        let data = LENIENT.decode(text).map_err(|_| Invalid::because(json, "is not a 'base64'"))?;
        Ok(STANDARD.encode(data))
    }
}

pub struct Tag;

impl Wire for Tag {
    type Value = String;

    fn schema(_: Minor) -> Json {
        json!({"type": "string", "pattern": "^[^,/]{1,60}$"})
    }
}

impl Parse for Tag {
    fn parse(json: &Json, _: Minor) -> Result<String, Invalid> {
        let tag = json.as_str().filter(|t| (1..=60).contains(&t.chars().count()) && !t.contains(['/', ',']));
        tag.map(str::to_owned).ok_or_else(|| Invalid::because(json, "does not match '^[^,/]{1,60}$'"))
    }
}

/// A server's tags. Its value has each one once.
pub struct Tags;

impl Wire for Tags {
    type Value = Vec<String>;

    fn schema(minor: Minor) -> Json {
        List::<Tag, TAGS_MAX>::schema(minor)
    }
}

impl Parse for Tags {
    fn parse(json: &Json, minor: Minor) -> Result<Vec<String>, Invalid> {
        let mut unique = Vec::new();
        for tag in List::<Tag, TAGS_MAX>::parse(json, minor)? {
            if !unique.contains(&tag) {
                unique.push(tag);
            }
        }

        Ok(unique)
    }
}

/// Texts under keys.
pub struct Metadata;

impl Metadata {
    const KEY_PATTERN: &str = "^[a-zA-Z0-9-_:. ]{1,255}$";

    /// True for a key of metadata or of a flavor's specs.
    pub fn is_key(text: &str) -> bool {
        (1..=255).contains(&text.len())
            && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_:. ".contains(c))
    }
}

impl Wire for Metadata {
    type Value = BTreeMap<String, String>;

    fn schema(minor: Minor) -> Json {
        let keys = json!({"pattern": Metadata::KEY_PATTERN});
        let values = Text::<0, 255>::schema(minor);
        json!({"type": "object", "propertyNames": keys, "additionalProperties": values})
    }
}

impl Parse for Metadata {
    fn parse(json: &Json, minor: Minor) -> Result<Self::Value, Invalid> {
        let item = |(key, value): (&String, &Json)| {
            if !Metadata::is_key(key) {
                let reason =
                    format!("'{key:.255}' does not match any of the regexes: '{}'", Metadata::KEY_PATTERN);
                return Err(Invalid::new(json, reason));
            }
            Ok((key.clone(), Text::<0, 255>::parse(value, minor).map_err(|invalid| invalid.within(key))?))
        };
        json.as_object().ok_or_else(|| Invalid::not_of_type(json, "object"))?.iter().map(item).collect()
    }
}
