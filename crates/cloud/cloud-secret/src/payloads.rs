//! The bytes of a secret: as a part of JSON, and as a body of their own. No message quotes them.

use crate::entity::{of_path, store, to_change};
use crate::policy;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cloud_api::{Minor, NoContent, secret as api};
use cloud_route::{Input, Output, Refusal};
use cloud_state::key_manager::{Payload, Secret};
use cloud_state::service::{Content, Entry, Signature};
use cloud_state::{Ctx, Halt, State};
use http_core::{Answer, Fault, Method, Route};

/// Barbican's default is 20,000 before decoding.
const BYTES_MAX: usize = 32 << 10;

const TEXT: &str = "text/plain";
const TYPES: [&str; 3] = [TEXT, "application/octet-stream", "application/pkcs8"];

/// True for the route of this service whose body is no JSON.
pub fn takes_bytes(route: &Route<Entry>) -> bool {
    (route.method, route.path) == (Method::Put, "/v1/secrets/{id}")
}

/// One of [`TYPES`]. Text is UTF-8.
fn known_type(given: &str) -> Option<&'static str> {
    let given = given.to_ascii_lowercase().replace(' ', "");
    let bare = given.strip_suffix(";charset=utf-8").unwrap_or(&given);
    TYPES.into_iter().find(|known| *known == bare)
}

/// The type of payload that the client asks for, if it names one.
pub fn accepted_type(ctx: &Ctx<'_>) -> Option<&'static str> {
    known_type(ctx.request.header("accept")?)
}

fn checked(content_type: &str, given: &[u8], is_base64: bool) -> Result<Payload, Fault> {
    if is_base64 && content_type == TEXT {
        return Err(Fault::bad_request("A payload of text/plain has no encoding."));
    }

    let mut bytes = given.to_vec();
    if is_base64 {
        // The program `base64` breaks its lines.
        bytes.retain(|byte| !byte.is_ascii_whitespace());
        bytes = STANDARD.decode(bytes).map_err(|_| Fault::bad_request("The payload is no base64."))?;
    }

    if bytes.is_empty() {
        return Err(Fault::bad_request("The payload is empty."));
    }
    if bytes.len() > BYTES_MAX {
        return Err(Fault::new(413, format!("A payload has at most {BYTES_MAX} bytes.")));
    }
    if content_type == TEXT && str::from_utf8(&bytes).is_err() {
        return Err(Fault::bad_request("A payload of text/plain must be UTF-8."));
    }
    Ok(Payload::new(content_type, &bytes))
}

/// That of a new secret, if it has one.
pub fn of_json(new: &api::NewSecret) -> Result<Option<Payload>, Fault> {
    let is_base64 = new.payload_content_encoding.is_some();
    let (text, given_type) = match (&new.payload, &new.payload_content_type) {
        (Some(text), Some(given_type)) => (text, given_type),
        (None, None) if !is_base64 => return Ok(None),
        _ => return Err(Fault::bad_request("'payload' and 'payload_content_type' come together.")),
    };

    let unknown = || Fault::bad_request(format!("'payload_content_type' is not one of {TYPES:?}."));
    let content_type = known_type(given_type).ok_or_else(unknown)?;
    if content_type != TEXT && !is_base64 {
        return Err(Fault::bad_request("A binary payload needs the 'payload_content_encoding' base64."));
    }
    checked(content_type, text.as_bytes(), is_base64).map(Some)
}

/// A payload as the body of a request.
pub struct Upload(Payload);

impl Input for Upload {
    fn read(ctx: &Ctx<'_>, _: Refusal) -> Result<Upload, Fault> {
        let request = ctx.request;
        let unknown = || Fault::new(415, format!("The Content-Type of a payload is one of {TYPES:?}."));
        let content_type = request.header("content-type").and_then(known_type).ok_or_else(unknown)?;

        let is_base64 = match request.header("content-encoding").unwrap_or_default() {
            "" | "binary" => false,
            encoding if encoding.eq_ignore_ascii_case("base64") => true,
            _ => return Err(Fault::bad_request("The only Content-Encoding of a payload is base64.")),
        };
        checked(content_type, &request.body, is_base64).map(Upload)
    }

    fn describe(_: Minor, signature: &mut Signature) {
        signature.request = Some(Content::bytes());
    }
}

/// A payload as the body of a response.
pub struct Download {
    content_type: String,
    bytes: Vec<u8>,
}

impl Output for Download {
    fn into_answer(self, _: Minor) -> Answer {
        let charset = if self.content_type == TEXT { "; charset=UTF-8" } else { "" };
        Answer::text(200, &format!("{}{charset}", self.content_type), self.bytes)
            .with("cache-control", "no-store")
    }

    fn describe(_: Minor, signature: &mut Signature) {
        signature.responses.push((200, Some(Content::bytes())));
    }
}

pub fn put(ctx: &Ctx<'_>, state: &mut State, Upload(payload): Upload) -> Result<NoContent, Halt> {
    let mut secret = to_change::<Secret>(ctx, state, policy::MANAGE)?;
    if secret.details.payload.replace(payload).is_some() {
        return Err(Fault::conflict("Secret already has data, cannot modify it.").into());
    }

    secret.updated = ctx.now.into();
    store(state, secret);
    Ok(NoContent::EMPTY)
}

pub fn get(ctx: &Ctx<'_>, state: &State) -> Result<Download, Halt> {
    let secret = of_path::<Secret>(ctx, state, policy::DECRYPT)?;
    let payload =
        secret.details.payload.as_ref().ok_or_else(|| Fault::not_found("The secret has no payload."))?;

    let content_type = accepted_type(ctx).unwrap_or(&payload.content_type).to_owned();
    let bytes = payload.bytes();
    if content_type == TEXT && str::from_utf8(&bytes).is_err() {
        return Err(Fault::new(406, "The payload is no text. Ask for application/octet-stream.").into());
    }
    Ok(Download { content_type, bytes })
}
