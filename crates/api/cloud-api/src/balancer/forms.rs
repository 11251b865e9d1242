//! Values in the bodies of this service.

use crate::object::enum_schema;
use crate::{Cause, Decode, Invalid, Json, Minor, Nullable, Parse, Render, Timestamp, Wire, choice};
use core::marker::PhantomData;
use core::net::IpAddr;
use hostnet_core::balancer::settings::{
    Algorithm, Alpn, ClientAuthentication, Comparison, HttpMethod, MonitorType, PersistenceType, Protocol,
    RuleType, TlsVersion,
};
use serde_json::json;
use types::Utime;

/// The start of [`Invalid::reason`] for a value that Octavia has and this cloud does not.
pub const UNSUPPORTED: &str = "The provider does not support";

fn unsupported(json: &Json, what: &str) -> Invalid {
    Invalid { cause: Cause::Value, ..Invalid::new(json, format!("{UNSUPPORTED} {what}.")) }
}

/// The forms of enums that hosts know. Behind each stand the values that only Octavia has.
macro_rules! enum_forms {
    ($($type:ident $(| $absent:literal)*,)*) => {$(
        impl Wire for $type {
            type Value = $type;
            fn schema(_: Minor) -> Json {
                enum_schema(&$type::ALL.iter().map(|(_, word)| *word).collect::<Vec<_>>())
            }
        }
        impl Parse for $type {
            fn parse(json: &Json, _: Minor) -> Result<$type, Invalid> {
                $(if json == $absent {
                    return Err(unsupported(json, $absent));
                })*
                let found = $type::ALL.iter().find(|(_, word)| json == word).map(|(value, _)| *value);
                found.ok_or_else(|| Invalid::not_one_of(json, &$type::ALL.iter().map(|(_, w)| *w).collect::<Vec<_>>()))
            }
        }
        impl Render for $type {
            fn render(value: $type, _: Minor) -> Json {
                value.word().into()
            }
        }
        impl Decode for $type {
            fn decode(json: &Json, minor: Minor) -> Result<$type, Invalid> {
                <$type as Parse>::parse(json, minor)
            }
        }
    )*};
}

enum_forms! {
    Protocol | "SCTP" | "PROMETHEUS",
    MonitorType | "SCTP",
    RuleType | "SSL_CONN_HAS_CERT" | "SSL_VERIFY_RESULT" | "SSL_DN_FIELD",
    TlsVersion | "SSLv3" | "TLSv1" | "TLSv1.1",
    Algorithm, PersistenceType, HttpMethod, Comparison, Alpn, ClientAuthentication,
}

choice! {
    /// Whether the host has applied a resource.
    pub enum Provisioning {
        Active = "ACTIVE",
        PendingCreate = "PENDING_CREATE",
        PendingUpdate = "PENDING_UPDATE",
        Error = "ERROR",
    }

    /// Whether a resource carries traffic.
    pub enum Operating {
        Online = "ONLINE",
        Offline = "OFFLINE",
        Degraded = "DEGRADED",
        Error = "ERROR",
        Draining = "DRAINING",
        NoMonitor = "NO_MONITOR",
    }

    /// What an L7 policy does.
    pub enum ActionType {
        Reject = "REJECT",
        Pool = "REDIRECT_TO_POOL",
        Url = "REDIRECT_TO_URL",
        Prefix = "REDIRECT_PREFIX",
    }
}

/// A setting that Octavia has and this cloud does not. Clients send it empty, and that is accepted.
pub struct Unsupported;

impl Wire for Unsupported {
    type Value = ();

    fn schema(_: Minor) -> Json {
        json!({"enum": [null, false, "", "NONE", []]})
    }
}

impl Parse for Unsupported {
    fn parse(json: &Json, minor: Minor) -> Result<(), Invalid> {
        let is_empty = Self::schema(minor)["enum"].as_array().is_some_and(|all| all.contains(json));
        if is_empty { Ok(()) } else { Err(unsupported(json, "this setting")) }
    }

    fn absent(_: Minor) -> Option<()> {
        Some(())
    }
}

/// A setting of TLS. It is [`Nullable`], and clients also clear it as they do an [`Unsupported`] one.
pub struct Clearable<T>(PhantomData<T>);

impl<T: Wire> Wire for Clearable<T> {
    type Value = Option<Option<T::Value>>;

    fn schema(minor: Minor) -> Json {
        json!({"anyOf": [T::schema(minor), Unsupported::schema(minor)]})
    }
}

impl<T: Parse> Parse for Clearable<T> {
    fn parse(json: &Json, minor: Minor) -> Result<Self::Value, Invalid> {
        match Unsupported::parse(json, minor) {
            Ok(()) => Ok(Some(None)),
            Err(_) => Nullable::<T>::parse(json, minor),
        }
    }

    fn absent(minor: Minor) -> Option<Self::Value> {
        Nullable::<T>::absent(minor)
    }

    fn null(minor: Minor) -> Option<Self::Value> {
        Nullable::<T>::null(minor)
    }
}

/// An address of either family.
pub struct IpAddress;

impl Wire for IpAddress {
    type Value = IpAddr;

    fn schema(_: Minor) -> Json {
        json!({"type": "string", "anyOf": [{"format": "ipv4"}, {"format": "ipv6"}]})
    }
}

impl Parse for IpAddress {
    fn parse(json: &Json, _: Minor) -> Result<IpAddr, Invalid> {
        json.as_str()
            .and_then(|text| text.parse().ok())
            .ok_or_else(|| Invalid::because(json, "is no IP address"))
    }
}

/// An address, with its text.
pub struct SpelledAddress;

impl Wire for SpelledAddress {
    type Value = (IpAddr, String);

    fn schema(minor: Minor) -> Json {
        IpAddress::schema(minor)
    }
}

impl Parse for SpelledAddress {
    fn parse(json: &Json, minor: Minor) -> Result<Self::Value, Invalid> {
        Ok((IpAddress::parse(json, minor)?, json.as_str().unwrap_or_default().to_owned()))
    }
}

/// 1.0 or 1.1, as a number or as text. The value is true for 1.1.
pub struct HttpVersion;

impl Wire for HttpVersion {
    type Value = bool;

    fn schema(_: Minor) -> Json {
        json!({"enum": [1, 1.1, "1.0", "1.1"]})
    }
}

impl Parse for HttpVersion {
    fn parse(json: &Json, _: Minor) -> Result<bool, Invalid> {
        match json.as_f64().or_else(|| json.as_str()?.parse().ok()) {
            Some(1.0) => Ok(false),
            Some(1.1) => Ok(true),
            _ => Err(Invalid::not_one_of(json, &["1.0", "1.1"])),
        }
    }
}

/// `2026-01-02T03:04:05`, which is UTC without saying so.
pub struct Time;

impl Wire for Time {
    type Value = Utime;

    fn schema(_: Minor) -> Json {
        json!({"type": "string", "pattern": r"^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d$"})
    }
}

impl Render for Time {
    fn render(value: Utime, _: Minor) -> Json {
        format!("{:.19}", http_core::time::plain(value)).into()
    }
}

impl Decode for Time {
    fn decode(json: &Json, minor: Minor) -> Result<Utime, Invalid> {
        Timestamp::parse(json, minor)
    }
}
