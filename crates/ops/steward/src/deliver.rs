//! The delivery of a message by mail or webhook. An error names only the server, since a webhook's path is a
//! secret.

use crate::smtp;
use anyhow::{Context, anyhow, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use lettre::message::header::ContentType;
use std::time::Duration;
use steward_core::advice;
use steward_core::alerts::Message;
use steward_core::notice::Notice;
use steward_core::webhook::Request;
use steward_core::{Origin, Target};
use url::{Position, Url};

const TIMEOUT: Duration = Duration::from_secs(20);
const USER_AGENT: &str = concat!("loligo/", env!("CARGO_PKG_VERSION"));

/// lettre's errors have their causes both in their texts and as their sources.
fn name_server(url: &Url, error: &anyhow::Error) -> anyhow::Error {
    let mut causes: Vec<String> = error.chain().map(ToString::to_string).collect();
    causes.dedup_by(|cause, effect| effect.contains(cause.as_str()));
    anyhow!("{}: {}", url.host_str().unwrap_or_default(), causes.join(": "))
}

fn mail(target: &Target, url: &Url, origin: &Origin, message: &Message) -> anyhow::Result<Vec<String>> {
    let notice = Notice::new(message, origin, advice::for_check);
    let from = target.from.as_ref().or(target.mail.first()).context("it has no recipient")?;
    let mut mail = lettre::Message::builder().from(from.parse()?).subject(notice.subject.clone());
    for to in &target.mail {
        mail = mail.to(to.parse()?);
    }

    let id = format!("<{}@{}.invalid>", message.id, origin.fsid);
    let mail = mail.message_id(Some(id)).header(ContentType::TEXT_PLAIN).body(notice.text())?;
    smtp::send(target, url, &mail, TIMEOUT)
}

async fn exchange(target: &Target, url: &Url, request: Request) -> anyhow::Result<()> {
    let authorization = match (&target.token, &target.user, &target.password) {
        (Some(token), ..) => Some(format!("Bearer {token}")),
        (_, Some(user), Some(password)) => {
            Some(format!("Basic {}", STANDARD.encode(format!("{user}:{password}"))))
        }
        _ => None,
    };
    let mut headers = vec![("user-agent", USER_AGENT)];
    headers.extend(request.headers.iter().map(|(name, value)| (*name, value.as_str())));
    headers.extend(authorization.as_deref().map(|value| ("authorization", value)));

    let client = http::Client::foreign(url, target.ca.as_deref(), TIMEOUT)?;
    let path = &url[Position::BeforePath..Position::AfterQuery];
    let answer = client.request(request.method, path, &headers, request.body.into()).await?;
    ensure!((200..300).contains(&answer.status), "it answers {}", answer.status);
    Ok(())
}

/// Sends a request to a target's webhook. Its result is that of [`send`], and never has a line.
pub async fn call(target: Target, request: Request) -> anyhow::Result<Vec<String>> {
    let url = target.url().map_err(anyhow::Error::msg)?;
    exchange(&target, &url, request).await.map_err(|error| name_server(&url, &error))?;
    Ok(Vec::new())
}

/// Sends a message, and returns a line for each recipient that a mail server has refused while it took the
/// others.
pub async fn send(target: Target, origin: Origin, message: Message) -> anyhow::Result<Vec<String>> {
    if let Some(format) = target.webhook_format() {
        return call(target, Request::new(format, &message, &origin, advice::for_check)).await;
    }

    let url = target.url().map_err(anyhow::Error::msg)?;
    let send = move || mail(&target, &url, &origin, &message).map_err(|error| name_server(&url, &error));
    tokio::task::spawn_blocking(send).await?
}
