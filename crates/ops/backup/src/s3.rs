//! The files of a store in an S3 bucket.

use crate::retry::{Failure, Retrier};
use anyhow::{Context, bail, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::Client;
use http_core::Answer;
use md5::{Digest, Md5};
use rusty_s3::actions::ListObjectsV2;
use rusty_s3::{Credentials, S3Action, UrlStyle};
use std::cell::Cell;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::time::Duration;
use tokio::task::spawn_blocking;
use url::{Position, Url};

/// Of one attempt.
const TIMEOUT: Duration = Duration::from_secs(300);
const SIGNATURE_LIFETIME: Duration = Duration::from_secs(900);
/// S3's codes for a request that may succeed when it is repeated, though its status is below 500.
const TRANSIENT_CODES: [&str; 6] =
    ["RequestTimeout", "IncompleteBody", "BadDigest", "OperationAborted", "SlowDown", "Throttling"];
/// The codes of Ceph and of MinIO for a bucket that is over its quota.
const QUOTA_CODES: [&str; 2] = ["QuotaExceeded", "XMinioAdminBucketQuotaExceeded"];
const DAY: i64 = 86_400;
/// One response has at most so many bytes.
const PART_BYTES: u64 = 32 << 20;

/// The login at an S3 server.
#[derive(Clone, Debug, Default)]
pub struct S3Access {
    /// Its id.
    pub access_key: Option<String>,
    pub secret_key: Option<String>,
    /// `us-east-1` by default.
    pub region: Option<String>,
    /// The server's CA in PEM, in place of the system's.
    pub ca: Option<String>,
    /// The bucket's name goes before the server's, and not into the path.
    pub virtual_host: bool,
}

/// What a bucket with Object Lock gives each new file.
pub struct DefaultRetention {
    pub mode: String,
    pub seconds: i64,
}

/// True if the login lacks the right to a request.
pub fn is_denied(error: &anyhow::Error) -> bool {
    error.downcast_ref().map(io::Error::kind) == Some(ErrorKind::PermissionDenied)
}

pub struct Bucket {
    bucket: rusty_s3::Bucket,
    /// Empty, or with a slash at its end.
    prefix: String,
    credentials: Credentials,
    client: Client,
    retrier: Retrier,
    keeps_versions: Cell<bool>,
}

/// The text of an element in the body of an error.
fn element(answer: &Answer, name: &str) -> Option<String> {
    const ENTITIES: [(&str, &str); 7] = [
        ("&apos;", "'"),
        ("&#39;", "'"),
        ("&quot;", "\""),
        ("&#34;", "\""),
        ("&lt;", "<"),
        ("&gt;", ">"),
        ("&amp;", "&"),
    ];

    let body = String::from_utf8_lossy(&answer.body);
    let (text, _) = body.split_once(&format!("<{name}>"))?.1.split_once('<')?;
    let text = String::from_iter(text.chars().take(300)).replace(char::is_control, " ");
    Some(ENTITIES.iter().fold(text, |text, (entity, sign)| text.replace(entity, sign)))
}

/// The error of a response, in S3's words.
fn refusal(answer: &Answer) -> anyhow::Error {
    let code = element(answer, "Code");
    let advice = match (code.as_deref(), answer.header("x-amz-bucket-region")) {
        (Some("NoSuchBucket"), _) => Some(" (create the bucket first)".to_owned()),
        (_, Some(region)) if matches!(answer.status, 301 | 400) => {
            Some(format!(" (its region is {region:.64})"))
        }
        _ => None,
    };

    let kind = match (answer.status, code.as_deref().unwrap_or_default()) {
        (507, _) => ErrorKind::StorageFull,
        (_, code) if QUOTA_CODES.contains(&code) => ErrorKind::QuotaExceeded,
        (403, "AccessDenied") => ErrorKind::PermissionDenied,
        _ => ErrorKind::Other,
    };

    let parts = [
        code.map(|code| format!(" {code}")),
        element(answer, "Message").map(|text| format!(": {text}")),
        advice,
    ];
    let text =
        format!("the server answers {}{}", answer.status, String::from_iter(parts.into_iter().flatten()));
    io::Error::new(kind, text).into()
}

/// Judges one attempt. A status of 300 or more is a failure, but for those in `expected`.
fn judge(response: io::Result<Answer>, expected: &[u16]) -> Result<Answer, Failure> {
    let answer = response.map_err(|error| match error.kind() {
        // A certificate that is not trusted, or a proxy that refuses.
        ErrorKind::InvalidData | ErrorKind::InvalidInput | ErrorKind::PermissionDenied => {
            Failure::Permanent(error.into())
        }
        _ => Failure::Unreachable(error.into()),
    })?;
    if answer.status < 300 {
        return Ok(answer);
    }

    let code = element(&answer, "Code").unwrap_or_default();
    match answer.status {
        // Without its bucket, no file is known to be missing.
        status if expected.contains(&status) && code != "NoSuchBucket" => Ok(answer),
        // The request is not implemented, or the server is full.
        501 | 505 | 507 => Err(Failure::Permanent(refusal(&answer))),
        408 | 429 | 500.. => Err(Failure::Busy(refusal(&answer))),
        _ if TRANSIENT_CODES.contains(&code.as_str()) => Err(Failure::Busy(refusal(&answer))),
        _ => Err(Failure::Permanent(refusal(&answer))),
    }
}

impl Bucket {
    pub fn new(url: &str, access: &S3Access) -> anyhow::Result<Bucket> {
        let form = || format!("s3:{url} is not of the form s3:https://HOST/BUCKET[/PREFIX]");
        let mut endpoint = Url::parse(url).with_context(form)?;
        let path = format!("{}/", endpoint.path().trim_matches('/'));
        let (name, prefix) = path.split_once('/').filter(|(name, _)| !name.is_empty()).with_context(form)?;
        ensure!(!path.contains('%') && endpoint.query().is_none() && endpoint.username().is_empty(), form());
        endpoint.set_path("/");

        let keys = access.access_key.as_ref().zip(access.secret_key.as_ref());
        let (id, secret) = keys.context("an S3 store needs an access key and a secret key")?;
        let region = access.region.clone().unwrap_or("us-east-1".into());
        let style = if access.virtual_host { UrlStyle::VirtualHost } else { UrlStyle::Path };
        ensure!(
            !access.virtual_host || endpoint.domain().is_some(),
            "a virtual host needs a server's name, not its address"
        );
        let bucket = rusty_s3::Bucket::new(endpoint, style, name.to_owned(), region)?;
        Ok(Bucket {
            client: Client::foreign(bucket.base_url(), access.ca.as_deref(), TIMEOUT)?,
            bucket,
            prefix: prefix.to_owned(),
            credentials: Credentials::new(id, secret),
            retrier: Retrier::default(),
            keeps_versions: Cell::new(false),
        })
    }

    /// True once a removal has only hidden its file behind a delete marker.
    pub fn keeps_versions(&self) -> bool {
        self.keeps_versions.get()
    }

    /// All our requests can be repeated. Each attempt is signed anew, as an outage may outlast a signature.
    async fn send(
        &self,
        method: &str,
        sign: &dyn Fn() -> Url,
        headers: &[(&str, &str)],
        body: Bytes,
        expected: &[u16],
    ) -> anyhow::Result<Answer> {
        let attempt = async || {
            let url = sign();
            judge(
                self.client.request(method, &url[Position::BeforePath..], headers, body.clone()).await,
                expected,
            )
        };
        self.retrier.run(self.client.authority(), attempt).await
    }

    pub async fn put(&self, path: &str, bytes: Bytes) -> anyhow::Result<()> {
        // The server checks the body against it, and a bucket with Object Lock takes none without.
        let to_hash = bytes.clone();
        let digest = spawn_blocking(move || STANDARD.encode(Md5::digest(&to_hash))).await?;

        let key = format!("{}{path}", self.prefix);
        let mut action = self.bucket.put_object(Some(&self.credentials), &key);
        action.headers_mut().insert("content-md5", digest.as_str());
        let sign = || action.sign(SIGNATURE_LIFETIME);
        self.send("PUT", &sign, &[("content-md5", &digest)], bytes, &[]).await.map(drop)
    }

    pub async fn get(&self, path: &str, mut range: Range<u64>) -> anyhow::Result<Option<Bytes>> {
        let key = format!("{}{path}", self.prefix);
        let sign = || self.bucket.get_object(Some(&self.credentials), &key).sign(SIGNATURE_LIFETIME);
        let mut parts = Vec::new();
        while !range.is_empty() {
            let length = PART_BYTES.min(range.end - range.start);
            let header = format!("bytes={}-{}", range.start, range.start + length - 1);
            let answer = self.send("GET", &sign, &[("range", &header)], Bytes::new(), &[404, 416]).await?;
            match answer.status {
                404 => return Ok(None),
                416 => break,
                200 if range.start > 0 => bail!("the server ignores ranges"),
                _ => {}
            }

            range.start = if answer.body.len() as u64 == length { range.start + length } else { range.end };
            parts.push(answer.body);
        }

        Ok(Some(if parts.len() == 1 { parts.remove(0) } else { parts.concat().into() }))
    }

    /// The files whose paths begin so.
    pub async fn list(&self, start: &str) -> anyhow::Result<Vec<(String, u64)>> {
        let mut all = Vec::new();
        let mut token = None::<String>;
        loop {
            let mut action = self.bucket.list_objects_v2(Some(&self.credentials));
            action.with_prefix(format!("{}{start}", self.prefix));
            token.iter().for_each(|token| action.with_continuation_token(token.clone()));

            let answer =
                self.send("GET", &|| action.sign(SIGNATURE_LIFETIME), &[], Bytes::new(), &[]).await?;
            let page = ListObjectsV2::parse_response(str::from_utf8(&answer.body)?)?;
            let name = |key: &str| key.rsplit('/').next().unwrap_or(key).to_owned();
            all.extend(page.contents.iter().map(|file| (name(&file.key), file.size.unwrap_or(0))));
            match page.next_continuation_token.filter(|next| !next.is_empty()) {
                None => return Ok(all),
                next => ensure!(std::mem::replace(&mut token, next) != token, "the listing does not advance"),
            }
        }
    }

    /// Reads a subresource of a file, or with an empty key of the bucket.
    async fn get_setting(&self, key: &str, name: &str, expected: &[u16]) -> anyhow::Result<Answer> {
        let mut action = self.bucket.get_object(Some(&self.credentials), key);
        action.query_mut().insert(name, "");
        self.send("GET", &|| action.sign(SIGNATURE_LIFETIME), &[], Bytes::new(), expected).await
    }

    pub async fn default_retention(&self) -> anyhow::Result<Option<DefaultRetention>> {
        // A bucket without Object Lock, and a server that knows none.
        let answer = self.get_setting("", "object-lock", &[400, 404, 405, 501]).await?;
        let number = |name| element(&answer, name)?.parse::<i32>().ok().filter(|n| *n > 0).map(i64::from);

        let days = number("Days").or(number("Years").map(|years| years * 366));
        let mode = element(&answer, "Mode").filter(|mode| ["GOVERNANCE", "COMPLIANCE"].contains(&&**mode));
        Ok(mode.zip(days).map(|(mode, days)| DefaultRetention { mode, seconds: days * DAY }))
    }

    async fn put_retention(&self, key: &str, mode: &str, until: jiff::Timestamp) -> anyhow::Result<()> {
        let fields = format!("<Mode>{mode}</Mode><RetainUntilDate>{until}</RetainUntilDate>");
        let body =
            format!(r#"<Retention xmlns="http://s3.amazonaws.com/doc/2006-03-01/">{fields}</Retention>"#);
        let digest = STANDARD.encode(Md5::digest(&body));

        let mut action = self.bucket.put_object(Some(&self.credentials), key);
        action.query_mut().insert("retention", "");
        action.headers_mut().insert("content-md5", digest.as_str());
        let sign = || action.sign(SIGNATURE_LIFETIME);
        // The file is missing, or behind a delete marker.
        self.send("PUT", &sign, &[("content-md5", &digest)], body.into(), &[404, 405]).await.map(drop)
    }

    pub async fn retain(&self, path: &str, mode: &str, until: i64) -> anyhow::Result<()> {
        let key = format!("{}{path}", self.prefix);
        let until = jiff::Timestamp::from_second(until)?;
        let Err(refused) = self.put_retention(&key, mode, until).await else { return Ok(()) };

        // A lock is never shortened, and keeps its mode. The file may have one from an earlier rule.
        let Ok(present) = self.get_setting(&key, "retention", &[]).await else { return Err(refused) };
        let end = element(&present, "RetainUntilDate").and_then(|text| text.parse::<jiff::Timestamp>().ok());
        match element(&present, "Mode") {
            _ if end >= Some(until) => Ok(()),
            Some(own) if own != mode => self.put_retention(&key, &own, until).await,
            _ => Err(refused),
        }
    }

    pub async fn remove(&self, path: &str) -> anyhow::Result<()> {
        let key = format!("{}{path}", self.prefix);
        let sign = || self.bucket.delete_object(Some(&self.credentials), &key).sign(SIGNATURE_LIFETIME);
        let answer = self.send("DELETE", &sign, &[], Bytes::new(), &[404]).await?;

        if answer.header("x-amz-delete-marker") == Some("true") {
            self.keeps_versions.set(true);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error(status: u16, code: &str, message: &str) -> Answer {
        let body = format!("<Error><Code>{code}</Code><Message>{message}</Message></Error>");
        Answer { body: body.into(), ..Answer::empty(status) }
    }

    #[test]
    fn only_what_may_pass_is_repeated() {
        let is_repeated =
            |response| matches!(judge(response, &[]), Err(Failure::Busy(_) | Failure::Unreachable(_)));

        for (status, code) in [(400, "RequestTimeout"), (429, ""), (500, "InternalError"), (503, "SlowDown")]
        {
            assert!(is_repeated(Ok(error(status, code, ""))), "{status} {code}");
        }
        for (status, code) in
            [(301, ""), (400, "InvalidRequest"), (403, "AccessDenied"), (501, ""), (507, "")]
        {
            assert!(!is_repeated(Ok(error(status, code, ""))), "{status} {code}");
        }
        assert!(is_repeated(Err(ErrorKind::ConnectionReset.into())));
        assert!(!is_repeated(Err(ErrorKind::InvalidData.into())));

        assert!(judge(Ok(error(404, "NoSuchKey", "")), &[404]).is_ok());
        assert!(judge(Ok(error(404, "NoSuchBucket", "")), &[404]).is_err());
    }

    #[test]
    fn an_error_has_the_servers_message_as_one_line() {
        let mut answer = error(400, "Malformed", "expecting &apos;eu-west-1&#39;\n\x1b&amp;lt;");
        answer.headers.push(("x-amz-bucket-region".into(), "eu-west-1".into()));
        assert_eq!(
            refusal(&answer).to_string(),
            "the server answers 400 Malformed: expecting 'eu-west-1'  &lt; (its region is eu-west-1)"
        );
        assert_eq!(refusal(&Answer::empty(502)).to_string(), "the server answers 502");
    }
}
