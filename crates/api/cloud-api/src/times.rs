//! Times. Requests may have any form of ISO 8601; each service writes its own.

use crate::wire::{Invalid, Minor, Parse, Render, Wire};
use http_core::time;
use serde_json::{Value as Json, json};
use types::Utime;

/// A time in a request. In a response it is `2026-01-02T03:04:05.000000Z`, as identity writes it.
pub struct Timestamp;

impl Wire for Timestamp {
    type Value = Utime;

    fn schema(_: Minor) -> Json {
        json!({"type": "string", "format": "date-time"})
    }
}

impl Parse for Timestamp {
    fn parse(json: &Json, _: Minor) -> Result<Utime, Invalid> {
        json.as_str().and_then(time::parse).ok_or_else(|| Invalid::because(json, "is not a 'date-time'"))
    }
}

impl Render for Timestamp {
    fn render(value: Utime, _: Minor) -> Json {
        time::zulu(value).into()
    }
}

/// `2026-01-02T03:04:05Z`: image and network.
pub struct SecondsTimestamp;

impl Wire for SecondsTimestamp {
    type Value = Utime;

    fn schema(minor: Minor) -> Json {
        Timestamp::schema(minor)
    }
}

impl Render for SecondsTimestamp {
    fn render(value: Utime, _: Minor) -> Json {
        format!("{:.19}Z", time::plain(value)).into()
    }
}

/// `2026-01-02T03:04:05.000000`, which is UTC without saying so: volume and compute.
pub struct NaiveTimestamp;

impl Wire for NaiveTimestamp {
    type Value = Utime;

    fn schema(_: Minor) -> Json {
        json!({"type": "string", "pattern": r"^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{6}$"})
    }
}

impl Render for NaiveTimestamp {
    fn render(value: Utime, _: Minor) -> Json {
        time::plain(value).into()
    }
}
