//! [`Answer`]: the outcome of a command, and the short ways to make one.

use crate::print::{compact, pretty};
use crate::request::{CommandRequest, Format, JsonEnd};
use serde_json::Value;
use types::Errno;

/// Output of a command that succeeded, or that failed and has output all the same.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Output {
    /// Status text.
    pub outs: String,
    /// Output.
    pub data: Vec<u8>,
    /// For a failure that has output too: its code as it goes out (a negative errno).
    pub ret: i32,
}

/// A handler's result: output, or an errno with stock's text.
pub type Answer = Result<Output, (Errno, String)>;

/// Success with a status text.
pub fn done(outs: impl Into<String>) -> Answer {
    Ok(Output { outs: outs.into(), ..Output::default() })
}

/// Success with output.
pub fn text(data: impl Into<String>) -> Answer {
    text_outs(data, "")
}

/// Success with output and a status text.
pub fn text_outs(data: impl Into<String>, outs: impl Into<String>) -> Answer {
    Ok(Output { outs: outs.into(), data: data.into().into_bytes(), ret: 0 })
}

/// Failure.
pub fn fail(e: Errno, outs: impl Into<String>) -> Answer {
    Err((e, outs.into()))
}

/// JSON in the requested format; plain text where none is requested.
pub fn render(a: &CommandRequest, v: &Value, plain: impl FnOnce() -> String) -> Answer {
    match a.format() {
        Format::Plain => text(plain()),
        _ => as_json(a, v),
    }
}

/// JSON in any case; who asks for plain text gets the indented form.
pub fn as_json(a: &CommandRequest, v: &Value) -> Answer {
    let (json, newline) = match a.format() {
        Format::Json => (compact(v), a.json_end != JsonEnd::Bare),
        _ => (pretty(v), a.json_end == JsonEnd::Newlines),
    };
    text(json + if newline { "\n" } else { "" })
}

fn missing(name: &str) -> (Errno, String) {
    (Errno::EINVAL, format!("bad or missing field '{name}'"))
}

/// The argument, or stock's complaint.
pub fn need(a: &CommandRequest, name: &str) -> Result<String, (Errno, String)> {
    a.str(name).ok_or_else(|| missing(name))
}

/// An integer argument, or stock's complaint.
pub fn need_int(a: &CommandRequest, name: &str) -> Result<i64, (Errno, String)> {
    a.int(name).ok_or_else(|| missing(name))
}

/// A float argument, or stock's complaint.
pub fn need_float(a: &CommandRequest, name: &str) -> Result<f64, (Errno, String)> {
    a.float(name).ok_or_else(|| missing(name))
}
