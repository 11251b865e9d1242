//! A browser's upload: the fields of `multipart/form-data`, its file as a stream, and the form's policy.

use crate::clock;
use crate::error::{Code, Error, Result};
use crate::request::Body;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::{Buf, Bytes, BytesMut};
use memchr::memmem;
use s3_store::LocalFuture;
use serde_json::Value;
use std::ops::RangeInclusive;

/// Of all that comes before the file.
const FIELDS_BYTES_MAX: usize = 64 << 10;
const FIELDS_MAX: usize = 200;
/// Fields that a policy need not name.
const FREE: [&str; 5] = ["policy", "signature", "x-amz-signature", "awsaccesskeyid", "file"];

/// With names in lower case.
pub type Fields = Vec<(String, String)>;

fn malformed(what: &str) -> Error {
    Error::new(
        Code::MalformedPOSTRequest,
        format!("The body is not multipart/form-data with a file: {what}."),
    )
}

/// The value of `name=` among a header's parameters.
fn parameter<'a>(header: &'a str, name: &str) -> Option<&'a str> {
    let mut rest = header.split_once(';')?.1;
    loop {
        let (key, behind) = rest.split_once('=')?;
        let (value, next) = match behind.strip_prefix('"') {
            Some(quoted) => quoted.split_once('"')?,
            None => behind.split_once([';', '\r']).unwrap_or((behind, "")),
        };
        if key.trim_start_matches([';', ' ']).eq_ignore_ascii_case(name) {
            return Some(value);
        }
        rest = next;
    }
}

/// The body of a form. As a [`Body`] it is the current part.
pub struct Form {
    body: Box<dyn Body>,
    buffer: BytesMut,
    /// What ends the current part.
    end: Vec<u8>,
    is_at_end: bool,
    length: u64,
    /// The lengths that the part may have.
    pub allowed: RangeInclusive<u64>,
}

impl Form {
    /// Reads the fields up to the file, and gives them with the file's name.
    pub async fn open(body: Box<dyn Body>, media_type: &str) -> Result<(Form, Fields, String)> {
        let boundary = parameter(media_type, "boundary")
            .filter(|b| (1..=70).contains(&b.len()))
            .ok_or_else(|| malformed("no boundary"))?;
        let boundary = format!("\r\n--{boundary}");
        let buffer = BytesMut::from("\r\n");
        let mut form = Form {
            body,
            buffer,
            end: Vec::new(),
            is_at_end: true,
            length: 0,
            allowed: 0..=FIELDS_BYTES_MAX as u64,
        };

        let mut fields = Fields::new();
        form.text_until(&boundary).await?;
        while fields.len() < FIELDS_MAX {
            let headers = form.text_until("\r\n\r\n").await?;
            let disposition = headers
                .lines()
                .find(|line| line.to_ascii_lowercase().starts_with("content-disposition:"))
                .unwrap_or_default();
            let name = parameter(disposition, "name")
                .ok_or_else(|| malformed("a field has no name"))?
                .to_ascii_lowercase();

            if name == "file" {
                (form.end, form.is_at_end, form.length, form.allowed) =
                    (boundary.into_bytes(), false, 0, 0..=u64::MAX);
                let file_name =
                    parameter(disposition, "filename").and_then(|path| path.rsplit(['/', '\\']).next());
                return Ok((form, fields, file_name.unwrap_or_default().to_owned()));
            } else if fields.iter().any(|(known, _)| *known == name) {
                return Err(Error::invalid(format!("The field {name} is there twice.")));
            }

            fields.push((name, form.text_until(&boundary).await?));
        }

        Err(malformed("too many fields"))
    }

    async fn text_until(&mut self, end: &str) -> Result<String> {
        (self.end, self.is_at_end) = (end.into(), false);
        let mut text = Vec::new();
        while let Some(piece) = self.piece().await? {
            text.extend_from_slice(&piece);
        }
        String::from_utf8(text).map_err(|_| malformed("a field is not UTF-8"))
    }

    async fn piece(&mut self) -> Result<Option<Bytes>> {
        while !self.is_at_end {
            let found = memmem::find(&self.buffer, &self.end);
            let piece = self
                .buffer
                .split_to(found.unwrap_or(self.buffer.len().saturating_sub(self.end.len())))
                .freeze();

            if found.is_some() {
                self.buffer.advance(self.end.len());
                self.is_at_end = true;
            } else if piece.is_empty() {
                self.buffer
                    .extend_from_slice(&self.body.next().await?.ok_or_else(|| malformed("it ends early"))?);
            }

            self.length += piece.len() as u64;
            if self.length > *self.allowed.end() {
                return Err(Error::new(
                    Code::EntityTooLarge,
                    format!("The form allows {} bytes here.", self.allowed.end()),
                ));
            } else if !piece.is_empty() {
                return Ok(Some(piece));
            }
        }

        Ok(None)
    }
}

impl Body for Form {
    fn next(&mut self) -> LocalFuture<'_, Result<Option<Bytes>>> {
        Box::pin(async {
            let piece = self.piece().await?;
            if piece.is_none() && self.length < *self.allowed.start() {
                return Err(Error::new(
                    Code::EntityTooSmall,
                    format!("The form needs {} bytes.", self.allowed.start()),
                ));
            }

            // What follows the file means nothing, but an unread body would cost the connection.
            let mut left = FIELDS_BYTES_MAX;
            while piece.is_none()
                && left > 0
                && let Some(rest) = self.body.next().await?
            {
                left = left.saturating_sub(rest.len().max(1));
            }

            Ok(piece)
        })
    }
}

/// Checks a form's fields against its policy, and gives the lengths that the file may have.
pub fn check_policy(policy: &str, fields: &Fields, now: u64) -> Result<RangeInclusive<u64>> {
    let bad = |what: &str| Error::new(Code::InvalidPolicyDocument, format!("The form's policy {what}."));
    let policy = STANDARD.decode(policy.replace(['\r', '\n'], "")).map_err(|_| bad("is not base64"))?;

    // A policy may escape a dollar, which JSON does not know.
    let policy: Value = serde_json::from_slice(&policy)
        .or_else(|_| serde_json::from_str(&String::from_utf8_lossy(&policy).replace("\\$", "$")))
        .map_err(|_| bad("is no JSON"))?;
    let expiration =
        policy["expiration"].as_str().filter(|text| text.contains('T')).and_then(clock::parse_iso);
    let expiration = expiration.ok_or_else(|| bad("has no valid expiration"))?;

    let conditions = policy["conditions"].as_array();
    let mut named = Vec::new();
    let mut lengths = 0..=u64::MAX;
    for condition in conditions.ok_or_else(|| bad("has no conditions"))? {
        let number = |at: usize| condition[at].as_u64().or_else(|| condition[at].as_str()?.parse().ok());
        let operator = condition[0].as_str().unwrap_or_default().to_ascii_lowercase();
        let (name, wanted) =
            match (condition.as_object(), condition[1].as_str().and_then(|name| name.strip_prefix('$'))) {
                _ if operator == "content-length-range" => {
                    lengths = number(1)
                        .zip(number(2))
                        .map(|(least, most)| least..=most)
                        .ok_or_else(|| bad("has a wrong range"))?;
                    continue;
                }
                (Some(pair), _) if pair.len() == 1 => pair
                    .iter()
                    .next()
                    .map(|(name, value)| (name.as_str(), value))
                    .ok_or_else(|| bad("is empty"))?,
                (None, Some(name)) if operator == "eq" || operator == "starts-with" => (name, &condition[2]),
                _ => return Err(bad(&format!("has the unknown condition {condition}"))),
            };

        let name = name.to_ascii_lowercase();
        let wanted = wanted.as_str().ok_or_else(|| bad("compares with no text"))?;
        let found = fields.iter().find(|(known, _)| *known == name).map_or("", |(_, value)| value);
        if !(found == wanted || (operator == "starts-with" && found.starts_with(wanted))) {
            return Err(Error::denied(format!("The form does not meet its policy's condition {condition}.")));
        }

        named.push(name);
    }

    let is_free = |name: &str| {
        FREE.contains(&name) || name.starts_with("x-ignore-") || name.starts_with("x-amz-checksum-")
    };
    match fields.iter().find(|(name, _)| !is_free(name) && !named.contains(name)) {
        _ if expiration <= now => Err(Error::denied("The form's policy has expired.")),
        Some((name, _)) => Err(Error::denied(format!("The form's policy does not name the field {name}."))),
        None => Ok(lengths),
    }
}
