//! The digests of a body: MD5 for its entity tag, and the checksum of the client's choice.

use crate::error::{Code, Error, Result};
use crate::request::{Body, Request};
use aws_lc_rs::digest;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use crc_fast::CrcAlgorithm;
use md5::{Digest, Md5};
use s3_store::{Checksum, Part};

const ALGORITHMS: [Algorithm; 6] = [
    Algorithm("CRC32", Kind::Crc(CrcAlgorithm::Crc32IsoHdlc, 4)),
    Algorithm("CRC32C", Kind::Crc(CrcAlgorithm::Crc32Iscsi, 4)),
    Algorithm("CRC64NVME", Kind::Crc(CrcAlgorithm::Crc64Nvme, 8)),
    Algorithm("SHA1", Kind::Sha(&digest::SHA1_FOR_LEGACY_USE_ONLY)),
    Algorithm("SHA256", Kind::Sha(&digest::SHA256)),
    Algorithm("SHA512", Kind::Sha(&digest::SHA512)),
];
const PREFIX: &str = "x-amz-checksum-";

#[derive(Clone, Copy)]
enum Kind {
    /// With its width in bytes.
    Crc(CrcAlgorithm, usize),
    Sha(&'static digest::Algorithm),
}

#[derive(Clone, Copy)]
pub struct Algorithm(pub &'static str, Kind);

enum Hasher {
    Crc(Box<crc_fast::Digest>, usize),
    Sha(Box<digest::Context>),
}

fn crc_bytes(crc: u64, width: usize) -> Bytes {
    Bytes::copy_from_slice(&crc.to_be_bytes()[8 - width..])
}

impl Hasher {
    fn update(&mut self, bytes: &[u8]) {
        match self {
            Hasher::Crc(crc, _) => crc_fast::Digest::update(crc, bytes),
            Hasher::Sha(sha) => sha.update(bytes),
        }
    }

    fn finish(self) -> Bytes {
        match self {
            Hasher::Crc(crc, width) => crc_bytes(crc_fast::Digest::finalize(&crc), width),
            Hasher::Sha(sha) => Bytes::copy_from_slice(sha.finish().as_ref()),
        }
    }
}

impl Algorithm {
    pub fn named(name: &str) -> Result<Algorithm> {
        let known = ALGORITHMS.into_iter().find(|algorithm| algorithm.0.eq_ignore_ascii_case(name));
        known.ok_or_else(|| Error::not_implemented(&format!("The checksum {name:?}")))
    }

    /// That of a request's checksum, in a header or a trailer.
    pub fn sent(request: &Request) -> Result<Option<Algorithm>> {
        let names =
            request.headers.iter().map(|(name, _)| name.as_str()).chain(request.header("x-amz-trailer"));
        let mut names = names
            .filter_map(|name| name.strip_prefix(PREFIX))
            .filter(|rest| !["algorithm", "type", "mode"].contains(rest));
        match (names.next(), names.next()) {
            (Some(one), Some(other)) if one != other => {
                Err(Error::bad_request("A request may have one checksum."))
            }
            (name, _) => name.map(Algorithm::named).transpose(),
        }
    }

    /// The same, or the one that the request wants to be computed.
    pub fn requested(request: &Request) -> Result<Option<Algorithm>> {
        let named =
            request.header("x-amz-checksum-algorithm").or(request.header("x-amz-sdk-checksum-algorithm"));
        Ok(Algorithm::sent(request)?.or(named.map(Algorithm::named).transpose()?))
    }

    fn hasher(self) -> Hasher {
        match self.1 {
            Kind::Crc(algorithm, width) => Hasher::Crc(crc_fast::Digest::new(algorithm).into(), width),
            Kind::Sha(algorithm) => Hasher::Sha(digest::Context::new(algorithm).into()),
        }
    }

    /// The checksum that an upload begins with, of the type that `x-amz-checksum-type` names.
    pub fn for_upload(self, of_type: Option<&str>) -> Result<Checksum> {
        let is_composite = match (of_type, self.1) {
            (None | Some("FULL_OBJECT"), Kind::Crc(_, 8)) | (Some("FULL_OBJECT"), Kind::Crc(..)) => false,
            (None | Some("COMPOSITE"), Kind::Crc(_, 4) | Kind::Sha(_)) => true,
            _ => return Err(Error::bad_request(format!("{} has no such type of checksum.", self.0))),
        };
        Ok(Checksum { algorithm: self.0.to_owned(), is_composite, digest: Bytes::new() })
    }
}

/// The checksum of an object from those of its parts, unless one lacks it.
pub fn combine(wanted: &Checksum, parts: &[Part]) -> Option<Checksum> {
    let digest = |part: &Part| {
        Some(part.checksum.as_ref().filter(|sum| sum.algorithm == wanted.algorithm)?.digest.clone())
    };
    let digests = parts.iter().map(digest).collect::<Option<Vec<_>>>()?;

    let algorithm = Algorithm::named(&wanted.algorithm).ok()?;
    let digest = match algorithm.1 {
        Kind::Crc(crc, width) if !wanted.is_composite => {
            let number = |digest: &Bytes| digest.iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte));
            let mut all = digests.iter().map(number).zip(parts);
            let first = all.next()?.0;
            crc_bytes(
                all.fold(first, |sum, (next, part)| crc_fast::checksum_combine(crc, sum, next, part.size)),
                width,
            )
        }
        _ => {
            let mut hasher = algorithm.hasher();
            digests.iter().for_each(|digest| hasher.update(digest));
            hasher.finish()
        }
    };
    Some(Checksum { digest, ..wanted.clone() })
}

pub fn header_name(algorithm: &str) -> String {
    format!("{PREFIX}{}", algorithm.to_ascii_lowercase())
}

/// Whether a header is a checksum, and that of an empty body.
pub fn is_of_no_bytes(header: &str, value: &str) -> bool {
    let algorithm = header.strip_prefix(PREFIX).and_then(|name| Algorithm::named(name).ok());
    algorithm.is_some_and(|algorithm| STANDARD.encode(algorithm.hasher().finish()) == value)
}

/// As clients see it, for an object of so many parts.
pub fn text(checksum: &Checksum, parts: u32) -> String {
    let text = STANDARD.encode(&checksum.digest);
    if checksum.is_composite { format!("{text}-{parts}") } else { text }
}

pub fn type_name(checksum: &Checksum) -> &'static str {
    if checksum.is_composite { "COMPOSITE" } else { "FULL_OBJECT" }
}

pub fn bad_digest(name: &str) -> Error {
    Error::new(Code::BadDigest, format!("The {name} of the request is not that of the data."))
}

/// Computes a body's digests, and compares them with the request's.
pub struct Digester {
    md5: Md5,
    chosen: Option<(Algorithm, Hasher)>,
}

impl Digester {
    pub fn new(algorithm: Option<Algorithm>) -> Digester {
        Digester { md5: Md5::new(), chosen: algorithm.map(|algorithm| (algorithm, algorithm.hasher())) }
    }

    pub fn update(&mut self, bytes: &[u8]) {
        self.md5.update(bytes);
        self.chosen.iter_mut().for_each(|(_, hasher)| hasher.update(bytes));
    }

    /// `claims` has the headers that the digests must match.
    pub fn finish(self, claims: Option<&Request>, body: &dyn Body) -> Result<([u8; 16], Option<Checksum>)> {
        let md5: [u8; 16] = self.md5.finalize().into();
        match claims.and_then(|request| request.header("content-md5")).map(|text| STANDARD.decode(text)) {
            Some(Ok(sent)) if sent.len() == md5.len() && sent != md5 => {
                return Err(bad_digest("Content-MD5"));
            }
            Some(sent) if !sent.as_ref().is_ok_and(|sent| *sent == md5) => {
                return Err(Error::new(Code::InvalidDigest, "Content-MD5 is not 16 bytes in base64."));
            }
            _ => {}
        }

        let Some((Algorithm(name, _), hasher)) = self.chosen else { return Ok((md5, None)) };
        let checksum = Checksum { algorithm: name.to_owned(), is_composite: false, digest: hasher.finish() };
        let header = header_name(name);
        let sent = claims.and_then(|request| match request.header("x-amz-trailer") {
            Some(_) => Some(body.trailer(&header).or(request.header(&header)).unwrap_or_default()),
            None => request.header(&header),
        });
        if sent.is_some_and(|sent| sent != text(&checksum, 0)) {
            Err(bad_digest(name))
        } else {
            Ok((md5, Some(checksum)))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checksum(name: &str, bytes: &[u8]) -> Option<Checksum> {
        let mut digester = Digester::new(Algorithm::named(name).ok());
        digester.update(bytes);
        digester.finish(None, &Bytes::new()).unwrap().1
    }

    #[test]
    fn crcs_have_their_check_values_also_from_parts() {
        for (name, check) in
            [("CRC32", "cbf43926"), ("CRC32C", "e3069283"), ("CRC64NVME", "ae8b14860a799888")]
        {
            let whole = checksum(name, b"123456789").unwrap();
            assert_eq!(crate::request::hex(&whole.digest), check);
            let part = |bytes: &[u8]| Part {
                size: bytes.len() as u64,
                checksum: checksum(name, bytes),
                ..Part::default()
            };
            assert_eq!(combine(&whole, &[part(b"12"), part(b"3456789"), part(b"")]), Some(whole));
        }
    }
}
