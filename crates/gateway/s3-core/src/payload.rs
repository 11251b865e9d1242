//! [`Payload`]: a request's body, decoded and checked against its signature and length.

use crate::chunked::{Chain, Decoder};
use crate::error::{Code, Error, Result};
use crate::request::{Body, Head, hex};
use crate::signature::{CONTENT_SHA256, Claim, EMPTY_SHA256, UNSIGNED};
use aws_lc_rs::digest::{Context, SHA256};
use bytes::{Bytes, BytesMut};
use s3_store::LocalFuture;
use sigv4::SigningKey;
use std::cell::Cell;
use std::rc::Rc;

/// The last call of [`Body::next`] fails if the length or the signature was wrong. So a handler must read to
/// the end before it commits anything.
pub struct Payload {
    body: Box<dyn Body>,
    input: Bytes,
    decoder: Option<Decoder>,
    /// The SHA-256 of the bytes so far, and the one that was signed.
    hash: Option<(Context, String)>,
    /// As the request says it.
    pub length: Option<u64>,
    /// Bytes so far. The count outlives the body.
    received: Rc<Cell<u64>>,
}

impl Payload {
    pub fn plain(body: Box<dyn Body>, length: Option<u64>, received: Rc<Cell<u64>>) -> Payload {
        Payload { body, input: Bytes::new(), decoder: None, hash: None, length, received }
    }

    /// Sets the checks that a request's headers ask for.
    pub fn expect(&mut self, head: &Head, claim: Option<&Claim>, key: Option<SigningKey>) -> Result<()> {
        // Version 4 in a header always signs a hash of the body. A signed URL is made before the body.
        let signs_body = claim.is_some_and(|claim| claim.scope.is_some() && !claim.is_presigned);
        let default_hash = if signs_body { EMPTY_SHA256 } else { UNSIGNED };

        let chunk_signatures = match head.header(CONTENT_SHA256).unwrap_or(default_hash) {
            UNSIGNED => return Ok(()),
            "STREAMING-UNSIGNED-PAYLOAD-TRAILER" => None,
            "STREAMING-AWS4-HMAC-SHA256-PAYLOAD" | "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER" => {
                let Some((claim, key)) = claim.zip(key) else {
                    return Err(Error::bad_request("Signed chunks need a signature of version 4."));
                };
                Some(Chain::new(claim, key))
            }
            hash if hash.len() == 64 => {
                self.hash = Some((Context::new(&SHA256), hash.to_ascii_lowercase()));
                return Ok(());
            }
            other => return Err(Error::invalid(format!("{CONTENT_SHA256} cannot be {other:?}."))),
        };

        // The body is aws-chunked, and Content-Length counts its framing too.
        self.length = head.header_number("x-amz-decoded-content-length")?;
        self.decoder = Some(Decoder::new(chunk_signatures));
        Ok(())
    }

    fn check_at_end(&mut self) -> Result<()> {
        if self.length.is_some_and(|length| self.received.get() < length) {
            return Err(Error::incomplete());
        }

        if let Some((hash, signed)) = self.hash.take()
            && hex(hash.finish().as_ref()) != signed
        {
            let message = format!("The body does not match {CONTENT_SHA256}.");
            return Err(Error::new(Code::XAmzContentSHA256Mismatch, message));
        }
        Ok(())
    }

    async fn piece(&mut self) -> Result<Option<Bytes>> {
        let Some(decoder) = &mut self.decoder else { return self.body.next().await };
        loop {
            if let Some(data) = decoder.decode(&mut self.input)? {
                return Ok(Some(data));
            }
            let Some(input) = self.body.next().await? else { return decoder.finish().map(|()| None) };
            self.input = input;
        }
    }

    /// All of it, if it has at most so many bytes.
    pub async fn whole(&mut self, max: usize) -> Result<Bytes> {
        let mut all = BytesMut::new();
        while self.length.unwrap_or(0).max(self.received.get()) <= max as u64 {
            let Some(piece) = self.next().await? else { return Ok(all.freeze()) };
            all.extend_from_slice(&piece);
        }
        Err(Error::new(Code::MaxMessageLengthExceeded, format!("The body may have {max} bytes.")))
    }
}

impl Body for Payload {
    fn next(&mut self) -> LocalFuture<'_, Result<Option<Bytes>>> {
        Box::pin(async {
            let Some(piece) = self.piece().await? else {
                self.check_at_end()?;
                return Ok(None);
            };

            self.received.update(|count| count + piece.len() as u64);
            if let Some((hash, _)) = &mut self.hash {
                hash.update(&piece);
            }

            if self.length.is_some_and(|length| self.received.get() > length) {
                return Err(Error::bad_request("The body is longer than the request says."));
            }
            Ok(Some(piece))
        })
    }

    fn trailer(&self, name: &str) -> Option<&str> {
        self.decoder
            .as_ref()?
            .trailers
            .iter()
            .find(|(known, _)| known == name)
            .map(|(_, value)| value.as_str())
    }
}
