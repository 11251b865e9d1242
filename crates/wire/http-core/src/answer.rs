//! [`Answer`]: what a client is told.

use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder};
use serde_json::Value;
use std::fmt;

#[derive(Clone, PartialEq, Eq)]
pub struct Answer {
    /// HTTP's status code.
    pub status: u16,
    /// Names in lower case, with values.
    pub headers: Vec<(String, String)>,
    pub body: Bytes,
}

impl fmt::Debug for Answer {
    /// Without its headers, which may hold a token.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({} bytes)", self.status, self.body.len())
    }
}

impl Answer {
    /// Without a body.
    pub fn empty(status: u16) -> Answer {
        Answer { status, headers: Vec::new(), body: Bytes::new() }
    }

    pub fn json(status: u16, body: &Value) -> Answer {
        // `to_string` would pass each small piece through a formatter.
        Answer::text(status, "application/json", serde_json::to_vec(body).expect("a value is JSON"))
    }

    /// Text of this type.
    pub fn text(status: u16, kind: &str, body: impl Into<Bytes>) -> Answer {
        Answer { body: body.into(), ..Answer::empty(status) }.with("content-type", kind)
    }

    /// With one more header.
    pub fn with(mut self, name: &str, value: impl Into<String>) -> Answer {
        self.headers.push((name.to_owned(), value.into()));
        self
    }

    /// The first header of this name.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(n, _)| n == name).map(|(_, v)| v.as_str())
    }

    /// The body as JSON; null when it is none.
    pub fn value(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or(Value::Null)
    }
}

impl Encode for Answer {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.u16(self.status);
            e.count(self.headers.len());
            for (k, v) in &self.headers {
                e.put(k);
                e.put(v);
            }
            e.put(&self.body);
        });
    }
}

impl Decode for Answer {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("answer", 1)?;
        let status = d.u16()?;
        let mut headers = Vec::new();
        for _ in 0..d.count("headers of an answer", 8)? {
            headers.push((d.get()?, d.get()?));
        }

        Ok(Answer { status, headers, body: d.get()? })
    }
}
