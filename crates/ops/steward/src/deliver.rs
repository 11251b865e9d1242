//! A message's words, and its way by mail or webhook.

use anyhow::{Context, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use lettre::message::header::ContentType;
use lettre::transport::smtp::authentication::Credentials;
use lettre::transport::smtp::client::{Certificate, CertificateStore, Tls, TlsParameters};
use lettre::transport::smtp::extension::ClientId;
use lettre::{SmtpTransport, Transport};
use serde_json::{Value, json};
use std::time::Duration;
use steward_core::Target;
use steward_core::alerts::{Message, Problem};
use url::{Position, Url};

const TIMEOUT: Duration = Duration::from_secs(20);
/// The code of what `loligo notify test` sends.
pub const TEST: &str = "TEST";

fn advice(problem: &Problem) -> &'static str {
    if problem.code == TEST { "Nothing: this way works." } else { observer::advice(&problem.code) }
}

fn subject(fsid: &str, message: &Message) -> String {
    let worst = message.problems.iter().rev().max_by_key(|problem| problem.is_error);
    let (word, first, count) = match worst {
        Some(problem) => {
            (if problem.is_error { "Error" } else { "Warning" }, Some(problem), message.problems.len())
        }
        None => (
            if message.open == 0 { "All clear" } else { "Over" },
            message.resolved.first(),
            message.resolved.len(),
        ),
    };
    let more = if count > 1 { format!(" (and {} more)", count - 1) } else { String::new() };
    let text = first.map_or(String::new(), |problem| problem.text.replace(char::is_control, " "));
    format!("[loligo {fsid:.8}] {word}: {text:.100}{more}")
}

fn body(fsid: &str, message: &Message) -> String {
    let mut text = String::new();
    for same in message.problems.chunk_by(|a, b| a.code == b.code) {
        text.extend(same.iter().map(|problem| format!("{}: {}\n", problem.code, problem.text)));
        text += &format!("What to do: {}\n\n", advice(&same[0]));
    }
    text.extend(message.resolved.iter().map(|problem| format!("Over: {}: {}\n", problem.code, problem.text)));
    let (time, open) = (schedule::timestamp(message.time), message.open);
    format!(
        "{}\n\nCluster {fsid}, {time}. Open problems: {open}. `ceph health detail` lists them.\n",
        text.trim_end()
    )
}

fn mail(target: &Target, url: &Url, fsid: &str, message: &Message) -> anyhow::Result<()> {
    let from = target.from.as_ref().or(target.mail.first()).context("it has no recipient")?;
    let mut mail = lettre::Message::builder().from(from.parse()?).subject(subject(fsid, message));
    for to in &target.mail {
        mail = mail.to(to.parse()?);
    }
    let mail =
        mail.message_id(Some(format!("<{}@{fsid}.invalid>", message.id))).header(ContentType::TEXT_PLAIN);

    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    let secure = || {
        let cas = Certificate::from_pem(target.ca.clone().map_or_else(tls::system_cas, Ok)?.as_bytes())?;
        let tls = TlsParameters::builder(host.to_owned()).certificate_store(CertificateStore::None);
        anyhow::Ok(tls.add_root_certificate(cas).build()?)
    };
    let (port, tls) = match url.scheme() {
        "smtps" => (465, Tls::Wrapper(secure()?)),
        "smtp" => (587, Tls::Required(secure()?)),
        _ => (25, Tls::None),
    };
    let mut server = SmtpTransport::builder_dangerous(host).port(url.port().unwrap_or(port)).tls(tls);
    if let Some((user, password)) = target.user.clone().zip(target.password.clone()) {
        server = server.credentials(Credentials::new(user, password));
    }
    let server = server.timeout(Some(TIMEOUT)).hello_name(ClientId::Domain(runtime::short_host())).build();
    server.send(&mail.body(body(fsid, message))?)?;
    Ok(())
}

async fn post(target: &Target, url: &Url, fsid: &str, message: &Message) -> anyhow::Result<()> {
    let describe = |problem: &Problem| {
        let severity = if problem.is_error { "error" } else { "warning" };
        json!({"code": problem.code, "subject": problem.subject, "severity": severity, "message": problem.text, "advice": advice(problem)})
    };
    let [problems, resolved] =
        [&message.problems, &message.resolved].map(|all| Value::from_iter(all.iter().map(describe)));
    // Chat servers show `text`, and take angle brackets there for mentions and links.
    let text = format!("{}\n{}", subject(fsid, message), body(fsid, message)).replace('<', "‹");
    let time = schedule::timestamp(message.time).to_string();
    let body = json!({"id": message.id, "cluster": fsid, "time": time, "text": text, "problems": problems, "resolved": resolved, "open": message.open});

    let login = target.user.as_ref().zip(target.password.as_ref());
    let login =
        login.map(|(user, password)| format!("Basic {}", STANDARD.encode(format!("{user}:{password}"))));
    let mut headers = vec![("content-type", "application/json")];
    headers.extend(login.as_deref().map(|login| ("authorization", login)));
    let client = http::Client::foreign(url, target.ca.as_deref(), TIMEOUT)?;
    let answer = client
        .ask("POST", &url[Position::BeforePath..Position::AfterQuery], &headers, body.to_string().into())
        .await?;
    ensure!((200..300).contains(&answer.status), "it answers {}", answer.status);
    Ok(())
}

/// Sends a message. An error names only the server, since a webhook's path is a secret.
pub async fn send(target: Target, fsid: String, message: Message) -> anyhow::Result<()> {
    let url = target.url().map_err(anyhow::Error::msg)?;
    let server = url.host_str().unwrap_or_default().to_owned();
    let sent = match target.smtp {
        Some(_) => tokio::task::spawn_blocking(move || mail(&target, &url, &fsid, &message)).await?,
        None => post(&target, &url, &fsid, &message).await,
    };
    sent.context(server)
}
