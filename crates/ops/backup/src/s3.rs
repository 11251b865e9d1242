//! The files of a store in an S3 bucket.

use anyhow::{Context, anyhow, bail, ensure};
use bytes::Bytes;
use http::Client;
use http_core::Answer;
use rusty_s3::actions::ListObjectsV2;
use rusty_s3::{Credentials, S3Action, UrlStyle};
use std::ops::Range;
use std::time::Duration;
use url::{Position, Url};

const TIMEOUT: Duration = Duration::from_secs(300);
const SIGNATURE_LIFETIME: Duration = Duration::from_secs(900);
/// A request is repeated after each of these pauses, in seconds.
const PAUSES: [u64; 5] = [0, 1, 2, 5, 10];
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
}

pub struct Bucket {
    bucket: rusty_s3::Bucket,
    /// Empty, or with a slash at its end.
    prefix: String,
    credentials: Credentials,
    client: Client,
}

/// The error of a response, by S3's code.
fn refusal(answer: &Answer) -> anyhow::Error {
    let text = String::from_utf8_lossy(&answer.body);
    let code = text.split_once("<Code>").and_then(|(_, rest)| rest.split_once('<')).map(|(code, _)| code);
    anyhow!(
        "the server answers {} {:.64}",
        answer.status,
        code.unwrap_or_default().escape_debug().to_string()
    )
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
        Ok(Bucket {
            client: Client::foreign(&endpoint, access.ca.as_deref(), TIMEOUT)?,
            bucket: rusty_s3::Bucket::new(endpoint, UrlStyle::Path, name.to_owned(), region)?,
            prefix: prefix.to_owned(),
            credentials: Credentials::new(id, secret),
        })
    }

    /// All our requests can be repeated. A status of 400 or more is an error, but for those in `expected`.
    async fn send(
        &self,
        method: &str,
        url: Url,
        headers: &[(&str, &str)],
        body: Bytes,
        expected: &[u16],
    ) -> anyhow::Result<Answer> {
        let mut pauses = PAUSES.into_iter();
        loop {
            let error = match self
                .client
                .request(method, &url[Position::BeforePath..], headers, body.clone())
                .await
            {
                Ok(answer) if answer.status < 300 || expected.contains(&answer.status) => return Ok(answer),
                Ok(answer) if answer.status < 500 && answer.status != 429 => return Err(refusal(&answer)),
                Ok(answer) => refusal(&answer),
                Err(e) => e.into(),
            };
            tokio::time::sleep(Duration::from_secs(pauses.next().ok_or(error)?)).await;
        }
    }

    pub async fn put(&self, path: &str, bytes: Bytes) -> anyhow::Result<()> {
        let key = format!("{}{path}", self.prefix);
        let url = self.bucket.put_object(Some(&self.credentials), &key).sign(SIGNATURE_LIFETIME);
        self.send("PUT", url, &[], bytes, &[]).await.map(drop)
    }

    pub async fn get(&self, path: &str, mut range: Range<u64>) -> anyhow::Result<Option<Bytes>> {
        let key = format!("{}{path}", self.prefix);
        let mut parts = Vec::new();
        while !range.is_empty() {
            let url = self.bucket.get_object(Some(&self.credentials), &key).sign(SIGNATURE_LIFETIME);
            let length = PART_BYTES.min(range.end - range.start);
            let header = format!("bytes={}-{}", range.start, range.start + length - 1);
            let answer = self.send("GET", url, &[("range", &header)], Bytes::new(), &[404, 416]).await?;
            match answer.status {
                // Without its bucket, no file is known to be missing.
                404 if String::from_utf8_lossy(&answer.body).contains("NoSuchBucket") => {
                    return Err(refusal(&answer));
                }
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

    pub async fn list(&self, folder: &str) -> anyhow::Result<Vec<(String, u64)>> {
        let mut all = Vec::new();
        let mut token = None::<String>;
        loop {
            let mut action = self.bucket.list_objects_v2(Some(&self.credentials));
            action.with_prefix(format!("{}{folder}/", self.prefix));
            token.iter().for_each(|token| action.with_continuation_token(token.clone()));

            let answer = self.send("GET", action.sign(SIGNATURE_LIFETIME), &[], Bytes::new(), &[]).await?;
            let page = ListObjectsV2::parse_response(str::from_utf8(&answer.body)?)?;
            let name = |key: &str| key.rsplit('/').next().unwrap_or(key).to_owned();
            all.extend(page.contents.iter().map(|file| (name(&file.key), file.size.unwrap_or(0))));
            match page.next_continuation_token.filter(|next| !next.is_empty()) {
                None => return Ok(all),
                next => ensure!(std::mem::replace(&mut token, next) != token, "the listing does not advance"),
            }
        }
    }

    pub async fn remove(&self, path: &str) -> anyhow::Result<()> {
        let key = format!("{}{path}", self.prefix);
        let url = self.bucket.delete_object(Some(&self.credentials), &key).sign(SIGNATURE_LIFETIME);
        self.send("DELETE", url, &[], Bytes::new(), &[404]).await.map(drop)
    }
}
