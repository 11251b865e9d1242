//! [`Decoder`] of `aws-chunked` bodies, signed or not, with or without a trailer.
//!
//! A chunk's bytes are handed on before its signature is checked, so that no chunk is held whole. Nothing
//! counts before the body's end has been accepted.

use crate::error::{Code, Error, Result};
use crate::request::hex;
use crate::signature::{Claim, EMPTY_SHA256, mismatch};
use aws_lc_rs::digest::{Context, SHA256};
use bytes::{Buf, Bytes};
use sigv4::{SigningKey, VERSION_4, sha256};

const LINE_MAX: usize = 512;
const TRAILERS_MAX: usize = 8;

/// Each signature signs the one before.
pub struct Chain {
    key: SigningKey,
    /// Time and scope.
    context: String,
    previous: String,
}

impl Chain {
    pub fn new(claim: &Claim, key: SigningKey) -> Chain {
        let context = format!("{}\n{}", claim.time, claim.scope.as_deref().unwrap_or_default());
        Chain { key, context, previous: claim.signature.clone() }
    }

    fn check(&mut self, kind: &str, hashes: &str, signature: &str) -> Result<()> {
        let text = format!("{VERSION_4}-{kind}\n{}\n{}\n{hashes}", self.context, self.previous);
        self.previous = signature.to_owned();
        if self.key.has_signed(&text, signature) { Ok(()) } else { Err(mismatch()) }
    }
}

enum State {
    Size,
    Data(u64),
    DataEnd,
    Trailer,
}

pub struct Decoder {
    chain: Option<Chain>,
    state: State,
    line: Vec<u8>,
    /// Of the current chunk, if it is signed: its hash so far, and its signature.
    chunk: Option<(Context, String)>,
    pub trailers: Vec<(String, String)>,
}

fn bad(what: &str) -> Error {
    Error::new(Code::IncompleteBody, format!("The body is not aws-chunked: {what}."))
}

impl Decoder {
    pub fn new(chain: Option<Chain>) -> Decoder {
        Decoder { chain, state: State::Size, line: Vec::new(), chunk: None, trailers: Vec::new() }
    }

    /// Takes input until it has data. `None` when the input is used up.
    pub fn decode(&mut self, input: &mut Bytes) -> Result<Option<Bytes>> {
        while !input.is_empty() {
            if let State::Data(left) = self.state {
                let data = input.split_to(left.min(input.len() as u64) as usize);
                self.chunk.iter_mut().for_each(|(hash, _)| hash.update(&data));
                let left = left - data.len() as u64;
                self.state = if left == 0 { State::DataEnd } else { State::Data(left) };
                return Ok(Some(data));
            }

            match input.get_u8() {
                b'\n' => self.end_line()?,
                _ if self.line.len() >= LINE_MAX => return Err(bad("a line is too long")),
                byte => self.line.push(byte),
            }
        }

        Ok(None)
    }

    fn end_chunk(&mut self) -> Result<()> {
        let (Some(chain), Some((hash, signature))) = (&mut self.chain, self.chunk.take()) else {
            return Ok(());
        };
        chain.check("PAYLOAD", &format!("{EMPTY_SHA256}\n{}", hex(hash.finish().as_ref())), &signature)
    }

    fn end_line(&mut self) -> Result<()> {
        let line = String::from_utf8(std::mem::take(&mut self.line)).map_err(|_| bad("a line is no text"))?;
        match (&self.state, line.trim_end_matches('\r')) {
            (State::Size, line) => {
                let (size, signature) = line.split_once(";chunk-signature=").unwrap_or((line, ""));
                let size = u64::from_str_radix(size, 16).map_err(|_| bad("a chunk has no size"))?;
                self.chunk = self.chain.as_ref().map(|_| (Context::new(&SHA256), signature.to_owned()));
                self.state = if size == 0 { State::Trailer } else { State::Data(size) };
                if size == 0 { self.end_chunk() } else { Ok(()) }
            }
            (State::DataEnd, "") => {
                self.state = State::Size;
                self.end_chunk()
            }
            (State::Trailer, "") => Ok(()),
            (State::Trailer, line) if self.trailers.len() < TRAILERS_MAX => {
                let (name, value) = line.split_once(':').ok_or_else(|| bad("a trailer is no header"))?;
                self.trailers.push((name.to_ascii_lowercase(), value.trim().to_owned()));
                Ok(())
            }
            _ => Err(bad("it has more than it says")),
        }
    }

    /// The input has ended.
    pub fn finish(&mut self) -> Result<()> {
        if !matches!(self.state, State::Trailer) {
            return Err(Error::incomplete());
        }

        self.end_line()?;
        let signature = self.trailers.pop_if(|(name, _)| name == "x-amz-trailer-signature");
        let Some(chain) = self.chain.as_mut().filter(|_| !self.trailers.is_empty()) else { return Ok(()) };
        let lines: String = self.trailers.iter().map(|(name, value)| format!("{name}:{value}\n")).collect();
        chain.check("TRAILER", &sha256(lines.as_bytes()), &signature.ok_or_else(mismatch)?.1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::signature::tests::SECRET;

    fn decode(body: &str, piece: usize) -> Result<usize, &'static str> {
        let text = "AWS4-HMAC-SHA256\n20130524T000000Z\n20130524/us-east-1/s3/aws4_request\n\
                    cee3fed04b70f867d036f722359b0b1f2f0e5dc0efadbc082b76c4c60e316455";
        let claim = Claim {
            access: String::new(),
            signature: "4f232c4386841ef735655705268965c44a0e4690baa4adea153f7db9fa80a0a9".into(),
            texts: vec![text.into()],
            scope: Some("20130524/us-east-1/s3/aws4_request".into()),
            time: "20130524T000000Z".into(),
            is_presigned: false,
            is_of_form: false,
        };

        let mut decoder = Decoder::new(Some(Chain::new(&claim, claim.verify(SECRET).unwrap().unwrap())));
        let mut length = 0;
        for mut input in body.as_bytes().chunks(piece).map(Bytes::copy_from_slice) {
            while let Some(data) = decoder.decode(&mut input).map_err(|e| e.code.name())? {
                length += data.len();
            }
        }

        decoder.finish().map(|()| length).map_err(|e| e.code.name())
    }

    #[test]
    fn amazons_example_is_read_in_any_pieces_and_no_change_of_it() {
        let last =
            "0;chunk-signature=b6c6ea8a5354eaf15b3cb7646744f4275b71ea724fed81ceb9323e279d449df9\r\n\r\n";
        let body = format!(
            "10000;chunk-signature=ad80c730a21e5b8d04586a2213dd63b9a0e99e0e2307b0ade35a65485a288648\r\n{}\r\n\
             400;chunk-signature=0055627c9e194cb4542bae2aa5492e3c1575bbb81b612b7d234b86a503ef5497\r\n{}\r\n{last}",
            "a".repeat(65_536),
            "a".repeat(1024)
        );

        assert_eq!([7, 100_000].map(|piece| decode(&body, piece)), [Ok(66_560); 2]);
        assert_eq!(decode(&body.replacen("aaaa", "aaab", 1), 1000), Err("SignatureDoesNotMatch"));
        assert_eq!(decode(&body.replace(last, ""), 1000), Err("IncompleteBody"));
        assert_eq!(
            decode(&format!("{body}x-amz-checksum-crc32:AAAAAA==\r\n"), 1000),
            Err("SignatureDoesNotMatch")
        );
    }
}
