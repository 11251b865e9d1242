//! The pages of one user's buckets and objects. They are a client of the gateway's Swift API.

use crate::cloud::{Json, no_page, submit};
use crate::format::escape;
use crate::{
    Action, Cell, Column, Field, Form, ListQuery, LocalFuture, PAGE_ROWS, Page, Response, Row, Table, Visit,
};
use http::{Body, DiscardLimit, Reply};
use http_core::Fault;
use serde_json::Value;
use std::time::Duration;

/// So far a refused upload may go on, and its sender still learns why it was refused.
const REFUSED_UPLOAD: DiscardLimit = DiscardLimit { bytes: 5 << 30, time: Duration::from_secs(300) };
const BUCKET_COLUMNS: [Column; 4] = [
    Column("Name", "name"),
    Column("Objects", "objects"),
    Column("Size", "size"),
    Column("Created", "created"),
];

/// A user's account at a gateway.
pub trait Account {
    /// Sends a request to a path below the account's. Each status is a reply.
    fn send<'a>(
        &'a self,
        method: &'a str,
        path: &'a str,
        file: Option<Body>,
    ) -> LocalFuture<'a, Result<Reply, Fault>>;
}

/// The pages of an account.
pub struct Buckets<'a> {
    pub account: &'a dyn Account,
    /// The URL of its list of buckets.
    pub root: &'a str,
}

type Outcome = Result<Response, Fault>;

impl Buckets<'_> {
    async fn call(&self, method: &str, path: &str, file: Option<Body>) -> Result<Reply, Fault> {
        match self.account.send(method, path, file).await? {
            // The gateway's 401 is not the end of this page's session.
            Reply { answer, .. } if answer.status >= 300 => Err(Fault::new(
                if answer.status == 401 { 403 } else { answer.status },
                String::from_utf8_lossy(&answer.body),
            )),
            reply => Ok(reply),
        }
    }

    async fn list(&self, path: &str) -> Result<Vec<Value>, Fault> {
        let Reply { answer, file } = self.call("GET", path, None).await?;
        let mut body = answer.body.to_vec();
        let mut pieces = file.map(|file| file.pieces);
        while let Some(from) = &mut pieces
            && let Some(piece) = from.recv().await
        {
            body.extend(piece);
        }

        serde_json::from_slice(&body).map_err(|_| Fault::new(502, "The S3 gateway's listing broke off."))
    }

    /// The page at a path below the root. No bucket is called `-`.
    pub fn route<'a>(&'a self, visit: &'a mut Visit, path: &'a [&'a str]) -> LocalFuture<'a, Outcome> {
        Box::pin(async move {
            let key = visit.value("key").to_owned();
            match path {
                [] => self.buckets(visit).await,
                ["-"] => self.create(visit).await,
                [bucket, ..] if bucket.contains('/') => Err(no_page()),
                [bucket] => self.objects(visit, bucket).await,
                [bucket, "upload"] => self.upload(visit, bucket).await,
                [bucket, "delete"] => self.delete(visit, bucket, &key).await,
                [bucket, "download"] if !key.is_empty() => {
                    let reply =
                        self.call("GET", &format!("/{}/{}", escape(bucket), escape(&key)), None).await?;
                    Ok(Response::Download(key.rsplit('/').next().unwrap_or_default().to_owned(), reply))
                }
                _ => Err(no_page()),
            }
        })
    }

    fn url(&self, bucket: &str) -> String {
        format!("{}/{}", self.root, escape(bucket))
    }

    /// Of the folder that has a key.
    fn folder_url(&self, bucket: &str, key: &str) -> String {
        format!("{}?q={}", self.url(bucket), escape(folder(key)))
    }

    async fn buckets(&self, visit: &Visit) -> Outcome {
        let rows = self.list("?format=json").await?.into_iter().map(|bucket| {
            let name = bucket.text("name");
            let created = Cell::time(bucket.text("last_modified"));
            let cells = [
                Cell::link(name, self.url(name)),
                Cell::number(bucket.number("count")),
                Cell::bytes(bucket.number("bytes")),
                created,
            ];
            Row::new(name, cells).action(Action::link("Delete", self.url(name) + "/delete").danger())
        });

        let table = Table::new("buckets", &BUCKET_COLUMNS, rows)
            .paged(visit)
            .empty("No buckets yet. A new one is private.");
        Ok(Page::new("Buckets")
            .action(Action::link("Create bucket", format!("{}/-", self.root)).primary())
            .with(table)
            .into())
    }

    async fn create(&self, visit: &Visit) -> Outcome {
        let fields = [Field::text("name", "Name").hint("3 to 63 small letters, digits, dots and hyphens.")];
        let form = Form::new(visit, "Create bucket", fields).cancel(self.root);
        submit(Page::new("Create bucket").under("Buckets", self.root), form, async |form| {
            // Swift takes nearly any name, but S3's clients do not.
            let is_allowed = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'.' | b'-');
            let name = Some(form.get("name"))
                .filter(|name| (3..=63).contains(&name.len()) && name.bytes().all(is_allowed))
                .ok_or(Fault::bad_request(
                    "A bucket's name has 3 to 63 small letters, digits, dots and hyphens.",
                ))?;
            self.call("PUT", &format!("/{}", escape(name)), None).await.map(|_| self.url(name))
        })
        .await
    }

    /// The search is the beginning of the names, and so also the folder.
    async fn objects(&self, visit: &Visit, bucket: &str) -> Outcome {
        let [prefix, marker] = ["q", "marker"].map(|name| visit.value(name).to_owned());
        let query = format!(
            "format=json&delimiter=/&limit={}&prefix={}&marker={}",
            PAGE_ROWS + 1,
            escape(&prefix),
            escape(&marker)
        );

        let entries = self.list(&format!("/{}?{query}", escape(bucket))).await?;
        let url = self.url(bucket);
        let key = |entry: &Value| [entry.text("subdir"), entry.text("name")].concat();
        let rows = entries.iter().take(PAGE_ROWS).map(|entry| {
            let key = key(entry);
            let name = key.strip_prefix(folder(&prefix)).filter(|name| !name.is_empty()).unwrap_or(&key);
            if entry.get("subdir").is_some() {
                return Row::new(
                    &key,
                    [Cell::link(name, self.folder_url(bucket, &key)), Cell::text(""), Cell::text("")],
                );
            }

            let link = Cell::link(name, format!("{url}/download?key={}", escape(&key)));
            Row::new(
                &key,
                [link, Cell::bytes(entry.number("bytes")), Cell::time(entry.text("last_modified"))],
            )
            .action(Action::link("Delete", format!("{url}/delete?key={}", escape(&key))).danger())
        });

        let next = entries.get(PAGE_ROWS).map(|_| key(&entries[PAGE_ROWS - 1]));
        let first = (!marker.is_empty()).then(String::new);
        let current = folder(&prefix);
        let page = match current.strip_suffix('/') {
            Some(name) => Page::new(current).under(bucket, self.folder_url(bucket, name)),
            None => Page::new(bucket).under("Buckets", self.root),
        };
        let page =
            page.action(Action::link("Upload", format!("{url}/upload?key={}", escape(current))).primary());

        let table = Table::new(
            "objects",
            &[Column("Name", ""), Column("Size", ""), Column("Modified", "")],
            rows.collect::<Vec<_>>(),
        );

        Ok(page
            .with(table.page_of(ListQuery { search: prefix, marker, ..ListQuery::default() }, first, next))
            .into())
    }

    async fn upload(&self, visit: &mut Visit, bucket: &str) -> Outcome {
        let fields = [
            Field::file("file", "File"),
            Field::text("key", "Name").hint("An object of this name is replaced. Slashes make folders."),
        ];
        let form = Form::new(visit, "Upload", fields).cancel(self.url(bucket));
        let file = &mut visit.file;
        *file = file.take().map(|body| body.draining(REFUSED_UPLOAD));

        submit(Page::new("Upload").under(bucket, self.url(bucket)), form, async |form| {
            let key = form.get("key");
            self.call("PUT", &format!("/{}/{}", escape(bucket), escape(key)), file.take())
                .await
                .map(|_| self.folder_url(bucket, key))
        })
        .await
    }

    /// Without a key, the bucket.
    async fn delete(&self, visit: &Visit, bucket: &str, key: &str) -> Outcome {
        let (what, loss, name, back) = match key {
            "" => ("bucket", "It must be empty. Its settings are lost.", bucket, self.root.to_owned()),
            _ => (
                "object",
                "Its data is lost, unless the bucket keeps versions.",
                key,
                self.folder_url(bucket, key),
            ),
        };

        let form = Form::new(visit, "Delete", [])
            .confirm(format!("Delete this {what}? {loss}"), vec![Cell::text(name)])
            .danger()
            .cancel(&back);
        submit(Page::new(format!("Delete {what}")), form, async |_| {
            self.call("DELETE", &format!("/{}/{}", escape(bucket), escape(key)), None).await.map(|_| back)
        })
        .await
    }
}

/// A key up to its last slash.
fn folder(key: &str) -> &str {
    key.trim_end_matches(|letter| letter != '/')
}
