//! AWS's signatures, versions 4 and 2, in a header, a query or a form.

use crate::clock;
use crate::error::{Code, Error, Result};
use crate::request::{Head, Request, decode, encode, encode_path};
use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use sigv4::{CanonicalRequest, SigningKey, VERSION_4, sha256};
use std::collections::{BTreeMap, BTreeSet};

pub const UNSIGNED: &str = "UNSIGNED-PAYLOAD";
pub const EMPTY_SHA256: &str = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
pub const CONTENT_SHA256: &str = "x-amz-content-sha256";
/// The fields of a form that name its key, in versions 4 and 2.
pub const KEY_FIELDS: [&str; 2] = ["x-amz-credential", "awsaccesskeyid"];
const SKEW_MAX_MS: u64 = 15 * 60 * 1000;
const EXPIRES_MAX: u64 = 7 * 86_400;
/// The parameters that version 2 signs, beside those that begin with `response-`.
const SUBRESOURCES: &str = "accelerate acl analytics attributes cors delete encryption inventory legal-hold \
    lifecycle location logging metrics notification object-lock ownershipControls partNumber policy policyStatus \
    publicAccessBlock replication requestPayment restore retention select tagging torrent uploadId uploads \
    versionId versioning versions website";

/// Who a request says it is from, and its proof.
#[derive(Clone, Debug)]
pub struct Claim {
    pub access: String,
    pub signature: String,
    /// The strings that it may have signed. Clients differ in how they encode a path.
    pub texts: Vec<String>,
    /// Of version 4: `DATE/REGION/s3/aws4_request`.
    pub scope: Option<String>,
    /// As version 4 has signed it.
    pub time: String,
    pub is_presigned: bool,
    pub is_of_form: bool,
}

/// What policies and the access log learn of a right signature.
#[derive(Clone)]
pub struct Signature {
    pub access: String,
    /// `s3:authType`.
    pub place: &'static str,
    /// `s3:signatureversion`.
    pub version: &'static str,
    /// When it was made. A URL or form of version 2 does not say.
    pub time: String,
}

/// What a request is for.
#[derive(Clone, Copy)]
enum Service<'a> {
    S3,
    /// IAM, STS or SNS, with the SHA-256 of the body. Their clients sign it, and do not send it.
    Query(&'a str),
}

pub fn mismatch() -> Error {
    Error::new(Code::SignatureDoesNotMatch, "The signature is wrong. Check the secret key.")
}

fn malformed(message: &str) -> Error {
    Error::new(Code::AuthorizationHeaderMalformed, message)
}

fn check_skew(time: Option<u64>, now: u64) -> Result<()> {
    match time.ok_or_else(|| Error::denied("The request needs a valid Date or x-amz-date."))?.abs_diff(now) {
        0..=SKEW_MAX_MS => Ok(()),
        _ => {
            Err(Error::new(Code::RequestTimeTooSkewed, format!("The gateway's time is {}.", clock::iso(now))))
        }
    }
}

/// The access key and the scope.
fn split_credential(credential: &str, service: Service<'_>) -> Result<(String, String)> {
    // Some clients sign every call as one of S3.
    let is_wanted = |name| {
        name == "s3" || (matches!(service, Service::Query(_)) && ["iam", "sts", "sns"].contains(&name))
    };

    let mut parts = credential.rsplitn(5, '/');
    match [(); 5].map(|()| parts.next()) {
        [Some("aws4_request"), Some(name), Some(_), Some(date), Some(access)]
            if is_wanted(name) && date.len() == 8 =>
        {
            Ok((access.to_owned(), credential[access.len() + 1..].to_owned()))
        }
        _ => Err(malformed("A credential is KEY/DATE/REGION/s3/aws4_request.")),
    }
}

/// The access key that a request names in its header, its URL or its form. That proves nothing.
pub fn named_key(head: &Head) -> Option<&str> {
    if let Some(authorization) = head.header("authorization").filter(|value| !value.is_empty()) {
        return match authorization.strip_prefix("AWS ") {
            Some(rest) => Some(rest.rsplit_once(':')?.0),
            None => authorization.split_once("Credential=")?.1.split('/').next(),
        };
    }

    let in_url = head.parameter("X-Amz-Credential").or(head.parameter("AWSAccessKeyId"));
    let in_form = KEY_FIELDS.into_iter().find_map(|name| head.header(name));
    in_url.or(in_form)?.split('/').next()
}

/// The values of each name that `is_wanted`, joined.
fn header_lines(head: &Head, is_wanted: impl Fn(&str) -> bool, clean: fn(&str) -> String) -> String {
    let mut values = BTreeMap::<&str, Vec<String>>::new();
    for (name, value) in head.headers.iter().filter(|(name, _)| is_wanted(name)) {
        values.entry(name).or_default().push(clean(value));
    }
    values.iter().map(|(name, values)| format!("{name}:{}\n", values.join(","))).collect()
}

fn texts_4(head: &Head, signed: &str, payload: &str, time: &str, scope: &str) -> Result<Vec<String>> {
    let names: BTreeSet<&str> = signed.split(';').collect();
    let needs_signature =
        |name: &&String| *name == "host" || (name.starts_with("x-amz-") && *name != CONTENT_SHA256);
    if let Some(name) = head
        .headers
        .iter()
        .map(|(name, _)| name)
        .find(|name| needs_signature(name) && !names.contains(name.as_str()))
    {
        return Err(Error::denied(format!("The header {name} is not signed.")));
    }

    let headers = header_lines(
        head,
        |name| names.contains(name),
        |value| Vec::from_iter(value.split_ascii_whitespace()).join(" "),
    );

    let signed_parameters = head.parameters.iter().filter(|(name, _)| name != "X-Amz-Signature");
    let mut query: Vec<_> = signed_parameters.map(|(name, value)| (encode(name), encode(value))).collect();
    query.sort();

    let query = Vec::from_iter(query.iter().map(|(name, value)| format!("{name}={value}"))).join("&");
    let mut paths = vec![encode_path(&decode(&head.path)?), head.path.clone()];
    paths.dedup();

    let mut texts = Vec::new();
    for path in &paths {
        let request = CanonicalRequest {
            method: &head.method,
            path,
            query: &query,
            headers: &headers,
            signed_headers: signed,
            payload_hash: payload,
        };
        texts.push(request.string_to_sign(time, scope));
    }
    Ok(texts)
}

fn texts_2(head: &Head, date: &str, hosted: Option<&str>) -> Vec<String> {
    let [md5, media_type] = ["content-md5", "content-type"].map(|name| head.header(name).unwrap_or_default());
    let headers = header_lines(head, |name| name.starts_with("x-amz-"), |value| value.trim().to_owned());
    let is_signed =
        |name: &str| name.starts_with("response-") || SUBRESOURCES.split(' ').any(|known| known == name);
    let mut signed: Vec<_> = head.parameters.iter().filter(|(name, _)| is_signed(name)).collect();
    signed.sort();

    let pair = |(name, value): &&(String, String)| {
        if value.is_empty() { name.clone() } else { format!("{name}={value}") }
    };
    let query = if signed.is_empty() {
        String::new()
    } else {
        format!("?{}", Vec::from_iter(signed.iter().map(pair)).join("&"))
    };
    let path = hosted.map_or(head.path.clone(), |bucket| format!("/{bucket}{}", head.path));

    // Some clients sign a bucket's path with a slash that they do not send.
    let with_slash = (path.matches('/').count() == 1 && path.len() > 1).then(|| format!("{path}/"));
    let text = |path| format!("{}\n{md5}\n{media_type}\n{date}\n{headers}{path}{query}", head.method);
    [path].into_iter().chain(with_slash).map(text).collect()
}

impl Claim {
    fn version_4(
        head: &Head,
        [credential, signed, signature]: [&str; 3],
        time: &str,
        is_presigned: bool,
        service: Service<'_>,
    ) -> Result<Claim> {
        let (access, scope) = split_credential(credential, service)?;
        if time.get(..8) != scope.get(..8) {
            return Err(malformed("The credential is of another day than the request."));
        }

        let payload = match (head.header(CONTENT_SHA256), service) {
            (_, Service::Query(hash)) | (Some(hash), _) => hash,
            _ if is_presigned => UNSIGNED,
            _ => EMPTY_SHA256,
        };
        let texts = texts_4(head, signed, payload, time, &scope)?;
        Ok(Claim {
            access,
            signature: signature.to_owned(),
            texts,
            scope: Some(scope),
            time: time.to_owned(),
            is_of_form: false,
            is_presigned,
        })
    }

    fn version_2(access: &str, signature: &str, texts: Vec<String>, is_presigned: bool) -> Claim {
        Claim {
            access: access.to_owned(),
            signature: signature.to_owned(),
            texts,
            scope: None,
            time: String::new(),
            is_of_form: false,
            is_presigned,
        }
    }

    fn in_header(
        head: &Head,
        authorization: &str,
        hosted: Option<&str>,
        service: Service<'_>,
        now: u64,
    ) -> Result<Claim> {
        let date = head.header("x-amz-date").or(head.header("date")).unwrap_or_default();
        let time = clock::parse_iso(date).or_else(|| clock::parse_http(date));
        match authorization.split_once(' ') {
            Some((VERSION_4, rest)) => {
                let field = |name| rest.split(',').find_map(|part| part.trim().strip_prefix(name));
                let [Some(credential), Some(signed), Some(signature)] =
                    ["Credential=", "SignedHeaders=", "Signature="].map(field)
                else {
                    return Err(malformed("It needs Credential, SignedHeaders and Signature."));
                };

                check_skew(time, now)?;
                Claim::version_4(
                    head,
                    [credential, signed, signature],
                    &basic_time(time.unwrap_or_default()),
                    false,
                    service,
                )
            }
            Some(("AWS", rest)) => {
                let (access, signature) = rest
                    .rsplit_once(':')
                    .ok_or_else(|| Error::invalid("Authorization is AWS KEY:SIGNATURE."))?;
                check_skew(time, now)?;
                let date = if head.header("x-amz-date").is_some() { "" } else { date };
                let claim = Claim::version_2(access, signature, texts_2(head, date, hosted), false);
                Ok(Claim { time: clock::iso(time.unwrap_or_default()), ..claim })
            }
            Some(("AWS4-ECDSA-P256-SHA256", _)) => Err(Error::not_implemented("Signature version 4A")),
            _ => Err(Error::invalid("The scheme of Authorization is unknown.")),
        }
    }

    /// `None` for an anonymous request. `hosted` is the bucket in the name of the host.
    pub fn of(head: &mut Head, hosted: Option<&str>, now: u64) -> Result<Option<Claim>> {
        let expired = || Error::denied("The URL has expired.");
        if let Some(authorization) = head.header("authorization").filter(|value| !value.is_empty()) {
            return Claim::in_header(head, authorization, hosted, Service::S3, now).map(Some);
        } else if head.parameter("AWSAccessKeyId").is_some() {
            head.hoist();
            let [access, signature, expires] = ["AWSAccessKeyId", "Signature", "Expires"]
                .map(|name| head.parameter(name).unwrap_or_default());
            expires.parse().ok().filter(|end: &u64| *end > now / 1000).ok_or_else(expired)?;
            return Ok(Some(Claim::version_2(access, signature, texts_2(head, expires, hosted), true)));
        } else if head.parameter("X-Amz-Algorithm").is_none() {
            return Ok(None);
        }

        let names = ["Algorithm", "Credential", "SignedHeaders", "Signature", "Date", "Expires"];
        let fields = names.map(|name| head.parameter(&format!("X-Amz-{name}")));
        let [Some(VERSION_4), Some(credential), Some(signed), Some(signature), Some(time), Some(expires)] =
            fields
        else {
            let message = format!("A URL needs X-Amz-{}, of {VERSION_4}.", names.join(", X-Amz-"));
            return Err(Error::new(Code::AuthorizationQueryParametersError, message));
        };

        let expires = expires.parse::<u64>().ok().filter(|seconds| *seconds <= EXPIRES_MAX);
        let expires = expires
            .ok_or_else(|| Error::denied(format!("X-Amz-Expires is at most {EXPIRES_MAX} seconds.")))?;
        let is_valid = |start: &u64| *start <= now + SKEW_MAX_MS && now < start + expires * 1000;
        clock::parse_iso(time).filter(is_valid).ok_or_else(expired)?;

        let claim = Claim::version_4(head, [credential, signed, signature], time, true, Service::S3)?;
        head.hoist();
        Ok(Some(claim))
    }

    /// Of a call of IAM, STS or SNS. Its body says what it does, so only a signature of the body counts.
    pub fn of_call(head: &Head, body: &[u8], now: u64) -> Result<Option<Claim>> {
        let Some(authorization) = head.header("authorization") else { return Ok(None) };
        if !authorization.starts_with(VERSION_4) {
            return Err(malformed("This call needs a signature of version 4."));
        }
        Claim::in_header(head, authorization, None, Service::Query(&sha256(body)), now).map(Some)
    }

    pub fn signature(&self) -> Signature {
        let place = match (self.is_of_form, self.is_presigned) {
            (true, _) => "POST",
            (_, true) => "REST-QUERY-STRING",
            _ => "REST-HEADER",
        };
        let version = if self.scope.is_some() { VERSION_4 } else { "AWS" };
        Signature { access: self.access.clone(), place, version, time: self.time.clone() }
    }

    /// Of a form, whose fields are the request's headers by now. It signs its policy.
    pub fn of_form(head: &Head, policy: &str) -> Result<Claim> {
        let need = |name| {
            head.header(name)
                .ok_or_else(|| Error::invalid(format!("A form with a policy needs the field {name}.")))
        };
        let texts = vec![policy.to_owned()];
        if head.header("x-amz-algorithm").is_none() {
            let claim = Claim::version_2(need("awsaccesskeyid")?, need("signature")?, texts, true);
            return Ok(Claim { is_of_form: true, ..claim });
        }

        let (access, scope) = split_credential(need("x-amz-credential")?, Service::S3)?;
        let time = head.header("x-amz-date").unwrap_or_default().to_owned();
        Ok(Claim {
            scope: Some(scope),
            time,
            is_of_form: true,
            ..Claim::version_2(&access, need("x-amz-signature")?, texts, true)
        })
    }

    pub fn is_signed_by(&self, key: &SigningKey) -> bool {
        self.texts.iter().any(|text| key.has_signed(text, &self.signature))
    }

    /// Gives the key of version 4, for the chunks of the body.
    pub fn verify(&self, secret: &str) -> Result<Option<SigningKey>> {
        let key = self.scope.as_ref().map(|scope| SigningKey::derive(secret, scope));
        let is_right = key.as_ref().map(|key| self.is_signed_by(key)).unwrap_or_else(|| {
            let key = hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, secret.as_bytes());
            let signature = STANDARD.decode(&self.signature).unwrap_or_default();
            self.texts.iter().any(|text| hmac::verify(&key, text.as_bytes(), &signature).is_ok())
        });
        if is_right { Ok(key) } else { Err(mismatch()) }
    }
}

fn basic_time(time: u64) -> String {
    format!("{}Z", &clock::iso(time).replace(['-', ':'], "")[..15])
}

/// Signs a request by version 4, without its body, at a time in milliseconds. For tests and benchmarks.
pub fn sign(request: Request, access: &str, secret: &str, now: u64) -> Result<Request> {
    sign_with_hash(request, UNSIGNED, access, secret, now)
}

/// The same with its body, as IAM, STS and SNS need it.
pub fn sign_call(request: Request, body: &[u8], access: &str, secret: &str, now: u64) -> Result<Request> {
    sign_with_hash(request, &sha256(body), access, secret, now)
}

fn sign_with_hash(request: Request, hash: &str, access: &str, secret: &str, now: u64) -> Result<Request> {
    let time = basic_time(now);
    let head = Head::new(request.with("x-amz-date", &time).with(CONTENT_SHA256, hash))?;
    let names: BTreeSet<&str> = head.headers.iter().map(|(name, _)| name.as_str()).collect();
    let signed = Vec::from_iter(names).join(";");

    let scope = format!("{}/us-east-1/s3/aws4_request", &time[..8]);
    let text = texts_4(&head, &signed, hash, &time, &scope)?.remove(0);
    let signature = SigningKey::derive(secret, &scope).sign(&text);
    let value =
        format!("{VERSION_4} Credential={access}/{scope}, SignedHeaders={signed}, Signature={signature}");
    Ok(head.request.with("authorization", value))
}

#[cfg(test)]
pub mod tests {
    use super::*;

    /// The key and time of the examples in Amazon's guide to S3.
    pub const SECRET: &str = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY";
    const NOW: u64 = 1_369_353_600_000;

    fn verdict(request: &Request, hosted: Option<&str>, now: u64) -> Result<(), &'static str> {
        let claim = Claim::of(&mut Head::new(request.clone()).unwrap(), hosted, now);
        claim.and_then(|claim| claim.unwrap().verify(SECRET)).map(drop).map_err(|e| e.code.name())
    }

    #[test]
    fn amazons_examples_are_accepted_and_changed_ones_are_not() {
        let authorization = "AWS4-HMAC-SHA256 Credential=K/20130524/us-east-1/s3/aws4_request,\
            SignedHeaders=host;range;x-amz-content-sha256;x-amz-date,\
            Signature=f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41";
        let host = |request: Request| request.with("host", "examplebucket.s3.amazonaws.com");
        let get = host(Request::new("GET", "/test.txt"))
            .with("range", "bytes=0-9")
            .with(CONTENT_SHA256, EMPTY_SHA256);
        let get = get.with("x-amz-date", "20130524T000000Z").with("authorization", authorization);
        assert_eq!(verdict(&get, None, NOW), Ok(()));
        assert_eq!(verdict(&get, None, NOW + SKEW_MAX_MS + 1), Err("RequestTimeTooSkewed"));
        assert_eq!(verdict(&get.clone().with("x-amz-acl", "public-read"), None, NOW), Err("AccessDenied"));
        assert_eq!(verdict(&Request { query: "acl".into(), ..get }, None, NOW), Err("SignatureDoesNotMatch"));

        let url = host(Request::new(
            "GET",
            "/test.txt?X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=AKIAIOSFODNN7EXAMPLE%2F20130524%2Fus-east-1%2Fs3\
             %2Faws4_request&X-Amz-Date=20130524T000000Z&X-Amz-Expires=86400&X-Amz-SignedHeaders=host\
             &X-Amz-Signature=aeeed9bbccd4d02ee5c0109b86d86835f995330da4c265957d157751f604d404",
        ));
        assert_eq!(
            [NOW, NOW + 86_400_000].map(|now| verdict(&url, None, now)),
            [Ok(()), Err("AccessDenied")]
        );

        let date = "Tue, 27 Mar 2007 19:36:42 +0000";
        let old = Request::new("GET", "/photos/puppy.jpg")
            .with("date", date)
            .with("authorization", "AWS K:bWq2s1WEIj+Ydj0vQ697zp+IXMU=");
        let then = clock::parse_http(date).unwrap();
        assert_eq!(
            ["johnsmith", "other"].map(|bucket| verdict(&old, Some(bucket), then)),
            [Ok(()), Err("SignatureDoesNotMatch")]
        );
    }
}
