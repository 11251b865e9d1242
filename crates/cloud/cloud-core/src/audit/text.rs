//! What the lines of both logs are made of.

use serde::Serialize;
use std::fmt::Write;
use types::Utime;

/// Characters of a text that a client has chosen.
const TEXT_MAX: usize = 512;

#[derive(Serialize, Debug)]
pub struct Named {
    pub id: String,
    pub name: Option<String>,
}

pub fn cut(text: &str) -> String {
    text.chars().take(TEXT_MAX).collect()
}

pub fn time(now: Utime) -> String {
    cloud_state::Timestamp::from(now).micros() + "Z"
}

/// JSON in ASCII, so that no name can end the line or steer a terminal.
pub fn ascii_line(entry: &impl Serialize) -> Option<String> {
    let mut line = String::new();
    for unit in serde_json::to_string(entry).ok()?.encode_utf16() {
        match u8::try_from(unit) {
            Ok(byte @ ..0x7f) => line.push(byte.into()),
            _ => write!(line, "\\u{unit:04x}").ok()?,
        }
    }

    Some(line + "\n")
}
