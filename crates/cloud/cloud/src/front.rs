//! The shell's part in a client's request: the audit log, the page of metrics, the steward's backup,
//! invitations of new members, and new settings of TLS.

use crate::audit::{AuditLog, Pending, PendingLogin};
use crate::folder::CommonFiles;
use crate::requests::unavailable;
use crate::shell::Shell;
use crate::{backup, backup_relay, flows, invitations, large_bodies};
use backup_api::PoolLogin;
use backup_core::Key;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cloud_core::audit::{AuditEntry, LoginEntry};
use cloud_core::metrics::MeasuredUsage;
use cloud_core::storage::{Backend, Storage};
use cloud_core::{members, metrics};
use http::{Body, Limits, Reply};
use http_core::{Answer, Fault, Form, Method, Request};
use runtime::System;
use serde_json::json;
use std::rc::Rc;
use tokio::time::timeout;

const RECORDS_PATH: &str = "/compute/operator/records";
/// A scrape lets other work run after so many lines.
const LINES_AT_ONCE: usize = 64;

/// Answers a client.
pub async fn serve(
    shell: Rc<Shell>,
    log: Rc<AuditLog>,
    mut request: Request,
    mut file: Option<Body>,
) -> Reply {
    let Some(body) = file.take_if(|_| large_bodies::applies_to(&request)) else {
        return respond(shell, log, request, file).await;
    };
    request.body = match large_bodies::read(&shell, &request, body).await {
        Ok(bytes) => bytes,
        Err(refusal) => return refusal.into(),
    };

    // The server bounds the wait only for requests whose bodies it has read itself.
    let reply = timeout(Limits::default().answer_time, respond(shell, log, request, None)).await;
    reply.unwrap_or_else(|_| unavailable("The cloud is busy, or has no majority. Ask again later.").into())
}

async fn respond(shell: Rc<Shell>, log: Rc<AuditLog>, request: Request, file: Option<Body>) -> Reply {
    if request.path == metrics::PATH && request.method == Method::Get {
        return scrape(&shell, request).await.into();
    }
    if request.path == RECORDS_PATH && request.method == Method::Get {
        return records(&shell, request).await.into();
    }
    if let Some(rest) = request.path.strip_prefix(invitations::PATH).filter(|_| request.method == Method::Get)
    {
        return invitations::serve(&shell, rest).into();
    }

    let raft_group = &shell.requests.raft_group;
    let entry = AuditEntry::begin(System::now(), &request, raft_group.machine().state());
    let pending = entry.map(|entry| Pending { log: &log, entry });
    let login = LoginEntry::begin(System::now(), &request, raft_group.machine().state());
    let login = login.map(|entry| PendingLogin { log: &log, entry });

    let is_of_tls = request.path.starts_with("/compute/tls");
    let reply = if backup_relay::applies_to(&request) {
        shell.backups.serve(&shell.requests, request).await
    } else {
        flows::serve(shell.clone(), request, file).await
    };
    if is_of_tls {
        shell.refresh_tls();
    }

    if let Some(mut pending) = pending {
        pending.entry.answered(System::now(), &reply.answer, raft_group.machine().state());
        pending.finish().await;
    }
    if let Some(mut login) = login {
        login.entry.answered(&reply.answer, raft_group.machine().state());
        login.finish().await;
    }

    reply
}

/// The logins of the backends in other clusters.
fn pool_logins(storage: &Storage) -> Vec<PoolLogin> {
    let login = |backend: &Backend| {
        let account = &backend.pool.account;
        let cluster = account.cluster.clone()?;
        let mut options = storage.clusters.get(&cluster)?.options.clone();
        options.extend(storage.key_of(account).map(|key| ("key".to_owned(), key.0.clone())));
        Some(PoolLogin { cluster, pool: backend.pool.name.clone(), user: account.user.clone(), options })
    };
    storage.backends.values().filter_map(login).collect()
}

/// A backup of the records, or with `only=pool_logins` that part. Both have secrets that no administrator of
/// the API may see, so they are sealed with a key that comes from the cloud's own.
async fn records(shell: &Shell, request: Request) -> Answer {
    let is_whole = match request.query("only").as_deref() {
        None => true,
        Some("pool_logins") => false,
        Some(_) => return Form::Identity.answer(&Fault::bad_request("No such part."), &request, ""),
    };

    // The rule is checked on a state with every acknowledged change.
    let admission = shell.requests.request(request).await;
    if admission.status != 204 {
        return admission;
    }

    let sealed = async {
        let raft_group = &shell.requests.raft_group;
        let state = if is_whole { Some(raft_group.snapshot().await?) } else { None };
        let logins = pool_logins(raft_group.machine().state().storage());
        let files = CommonFiles::read(&shell.dir)?;
        tokio::task::spawn_blocking(move || {
            let mut bytes = Vec::new();
            let mut nonce = [0; 16];
            match state {
                Some(state) => _ = backup::write(&mut bytes, &files, |sink| state.for_each(sink))?,
                None => serde_json::to_writer(&mut bytes, &logins)?,
            }
            System::random(&mut nonce);
            anyhow::Ok(
                Key::derive(members::records_key(files.secret()?.current()).as_bytes()).seal(nonce, bytes),
            )
        })
        .await?
    };

    match sealed.await {
        Ok(bytes) => {
            let headers = vec![("content-type".into(), "application/octet-stream".into())];
            Answer { status: 200, headers, body: bytes.into() }
        }
        Err(e) => unavailable(&format!("The records cannot be read: {e:#}.")),
    }
}

/// The login for `Authorization: Basic`, which holds an application credential. Prometheus cannot log in.
fn login(request: &Request) -> Option<Request> {
    let pair = STANDARD.decode(request.header("authorization")?.strip_prefix("Basic ")?).ok()?;
    let (id, secret) = str::from_utf8(&pair).ok()?.split_once(':')?;
    let identity = json!({"methods": ["application_credential"], "application_credential": {"id": id, "secret": secret}});
    let mut login = Request::new(Method::Post, "/identity/v3/auth/tokens?nocatalog");
    System::random(&mut login.random);
    login.headers.push(("content-type".into(), "application/json".into()));
    login.body = json!({"auth": {"identity": identity}}).to_string().into();
    Some(Request { id: request.id.clone(), host: request.host.clone(), ..login })
}

async fn scrape(shell: &Shell, mut request: Request) -> Answer {
    if let Some(login) = login(&request) {
        let answer = shell.requests.request(login).await;
        let Some(token) = answer.header("x-subject-token") else { return answer };
        request.headers = vec![("x-auth-token".into(), token.to_owned())];
    }

    let mut usage = MeasuredUsage::default();
    let mut answer = loop {
        let marker = usage.servers.keys().next_back().map_or("", String::as_str);
        request.query = format!("{}={marker}", MeasuredUsage::MARKER);
        System::random(&mut request.random);
        let answer = shell.requests.request(request.clone()).await;
        if answer.status != 200 {
            return answer;
        }

        // A leader of release 0.5 sends no body.
        let part: MeasuredUsage = serde_json::from_slice(&answer.body).unwrap_or_default();
        let is_last = part.servers.len() < MeasuredUsage::PAGE;
        usage.servers.extend(part.servers);
        usage.hosts = part.hosts;
        if is_last {
            break answer;
        }
    };

    let snapshot = shell.requests.raft_group.machine().metrics(usage);
    let mut page = String::new();
    for (n, line) in metrics::page(&snapshot).enumerate() {
        page += &line;
        if n % LINES_AT_ONCE == 0 {
            tokio::task::yield_now().await;
        }
    }

    answer.headers.retain(|(name, _)| name != "content-type");
    answer.headers.push(("content-type".into(), "text/plain; version=0.0.4; charset=utf-8".into()));
    answer.body = page.into();
    answer
}
