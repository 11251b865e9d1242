//! [`CommandRequest`]: a command as it arrives. Its JSON is parsed once, and arguments are read leniently:
//! numbers may come as text, and the other way round.

use bytes::Bytes;
use serde_json::{Map, Value};

/// Which of stock's renderings is requested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Tables and sentences.
    Plain,
    /// One line of JSON.
    Json,
    /// Indented JSON.
    JsonPretty,
}

/// How stock ends the JSON of a command's answer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum JsonEnd {
    /// As the formatter leaves it: the indented form ends in a newline, the other does not.
    #[default]
    Bare,
    /// A newline follows the form of one line.
    Newline,
    /// A newline follows both forms, so that the indented one has two.
    Newlines,
}

/// A parsed command. Its sender's rights and data are filled in by whoever received it.
#[derive(Clone, Debug, Default)]
pub struct CommandRequest {
    /// Its `prefix`.
    pub prefix: String,
    /// All members.
    pub map: Map<String, Value>,
    /// Data that came with it (`-i FILE`).
    pub input: Bytes,
    /// The requester, such as `client.admin`.
    pub entity: String,
    /// It was told to this daemon alone.
    pub is_tell: bool,
    /// The requester may see the values of secret options.
    pub secrets: bool,
    /// Names of the file systems that the requester may see; `None` for all.
    pub file_systems: Option<Vec<String>>,
    /// The end of its JSON; a fact of the command that whoever looks it up fills in.
    pub json_end: JsonEnd,
}

/// Longest command text that is parsed.
const COMMAND_BYTES_MAX: usize = 4 << 20;

impl CommandRequest {
    /// Parses the command strings of a message (stock concatenates them).
    pub fn parse(cmd: &[String]) -> Result<CommandRequest, String> {
        let text = cmd.concat();
        if text.is_empty() {
            return Err("no command".into());
        }
        if text.len() > COMMAND_BYTES_MAX {
            return Err("command is too long".into());
        }

        // Stock reads one value and no further: `rbd perf image iostat` has a quotation mark behind it.
        let value = serde_json::Deserializer::from_str(&text).into_iter().next();
        let Some(Ok(Value::Object(map))) = value else {
            return Err("command not understood".into());
        };
        let Some(prefix) = map.get("prefix").and_then(Value::as_str) else {
            return Err("command prefix not found".into());
        };
        let prefix = prefix.to_owned();
        Ok(CommandRequest { prefix, map, ..CommandRequest::default() })
    }

    /// `format`, plain without.
    pub fn format(&self) -> Format {
        match self.map.get("format").and_then(Value::as_str) {
            Some("json") => Format::Json,
            Some("json-pretty") => Format::JsonPretty,
            _ => Format::Plain,
        }
    }

    /// Text of an argument.
    pub fn str(&self, name: &str) -> Option<String> {
        match self.map.get(name)? {
            Value::String(s) => Some(s.clone()),
            Value::Number(n) => Some(n.to_string()),
            Value::Bool(b) => Some(b.to_string()),
            Value::Array(a) => Some(a.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(" ")),
            _ => None,
        }
    }

    /// Text, empty when absent.
    pub fn text(&self, name: &str) -> String {
        self.str(name).unwrap_or_default()
    }

    /// An integer.
    pub fn int(&self, name: &str) -> Option<i64> {
        match self.map.get(name)? {
            Value::Number(n) => n.as_i64().or_else(|| n.as_f64().map(|f| f as i64)),
            Value::String(s) => s.trim().parse().ok(),
            _ => None,
        }
    }

    pub fn float(&self, name: &str) -> Option<f64> {
        match self.map.get(name)? {
            Value::Number(n) => n.as_f64(),
            Value::String(s) => s.trim().parse().ok(),
            _ => None,
        }
    }

    /// A switch: true, or a choice word such as `--yes-i-really-mean-it`.
    pub fn flag(&self, name: &str) -> bool {
        match self.map.get(name) {
            Some(Value::Bool(b)) => *b,
            Some(Value::String(s)) => !matches!(s.as_str(), "false" | "0" | "no" | ""),
            Some(Value::Number(n)) => n.as_i64() != Some(0),
            _ => false,
        }
    }

    /// True when the argument is there at all.
    pub fn has(&self, name: &str) -> bool {
        self.map.contains_key(name)
    }

    /// A list of texts; a single value counts as one.
    pub fn list(&self, name: &str) -> Vec<String> {
        match self.map.get(name) {
            Some(Value::Array(a)) => a
                .iter()
                .map(|v| match v {
                    Value::String(s) => s.clone(),
                    other => other.to_string(),
                })
                .collect(),
            Some(Value::String(s)) => vec![s.clone()],
            Some(Value::Number(n)) => vec![n.to_string()],
            _ => Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_may_be_text() {
        let a = CommandRequest::parse(&["{\"prefix\":\"x\",\"n\":\"3\",\"f\":1,\"l\":[1,\"2\"]}".to_owned()])
            .unwrap();
        assert_eq!(a.int("n"), Some(3));
        assert_eq!(a.float("f"), Some(1.0));
        assert_eq!(a.list("l"), ["1", "2"]);
        assert_eq!(a.str("none"), None);
    }

    #[test]
    fn what_stands_behind_a_command_is_not_read() {
        // Stock's `rbd perf image iostat` sends this.
        let a = CommandRequest::parse(&["\n{\n  \"prefix\": \"x\",\n  \"n\": \"\"\n}\"".to_owned()]).unwrap();
        assert_eq!((a.prefix.as_str(), a.text("n").as_str()), ("x", ""));
        for bad in ["", "x", "[1]", "{\"prefix\": \"x\"", "\"x\""] {
            assert!(CommandRequest::parse(&[bad.to_owned()]).is_err(), "{bad}");
        }
    }
}
