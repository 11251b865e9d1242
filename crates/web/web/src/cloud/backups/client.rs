//! Calls of the steward's API of backups, which the cloud relays.

use crate::cloud::session::Session;
use crate::format::escape;
use backup_api::{Backup, BackupResponse, Item, Kind, NewRestore, NewRun, ROOT, Restore, RestoreResponse};
use cloud_api::compute::servers::Server;
use cloud_api::volume::volumes::Volume;
use cloud_client::{Method, Request, refusal_message};
use http::Reply;
use http_core::{Answer, Fault};
use serde::de::DeserializeOwned;

/// The status of a call that must be repeated, since the backup is still being opened.
const NOT_READY: u16 = 202;

fn accept(response: &Answer) -> Result<(), Fault> {
    match response.status {
        200..300 => Ok(()),
        status => {
            let title = || http_core::title(status).to_owned();
            Err(Fault::new(status, refusal_message(response).unwrap_or_else(title)))
        }
    }
}

fn decode<T: DeserializeOwned>(response: &Answer) -> Result<T, Fault> {
    accept(response)?;
    serde_json::from_slice(&response.body)
        .map_err(|error| Fault::new(502, format!("The steward's response cannot be read: {error}.")))
}

fn request(path: &str) -> Request {
    Request::new(Method::Get, format!("{ROOT}{path}"))
}

/// `path` is escaped already.
pub async fn get<T: DeserializeOwned>(s: &Session, path: &str) -> Result<T, Fault> {
    decode(&s.api.send(request(path)).await?)
}

/// `None` if it is not ready yet.
pub async fn poll<T: DeserializeOwned>(s: &Session, path: &str) -> Result<Option<T>, Fault> {
    let response = s.api.send(request(path)).await?;
    if response.status == NOT_READY { Ok(None) } else { decode(&response).map(Some) }
}

/// Likewise for a file.
pub async fn download(s: &Session, path: &str) -> Result<Option<Reply>, Fault> {
    let reply = s.download(request(path)).await;
    accept(&reply.answer)?;
    Ok(Some(reply).filter(|reply| reply.answer.status != NOT_READY))
}

pub async fn backup(s: &Session, id: &str) -> Result<Backup, Fault> {
    Ok(get::<BackupResponse>(s, &format!("/backups/{}", escape(id))).await?.backup)
}

pub async fn restore(s: &Session, id: &str) -> Result<Restore, Fault> {
    Ok(get::<RestoreResponse>(s, &format!("/restores/{}", escape(id))).await?.restore)
}

pub async fn start_restore(s: &Session, restore: &NewRestore) -> Result<Restore, Fault> {
    let body = serde_json::json!(restore).to_string().into();
    let request = Request { body, ..Request::new(Method::Post, format!("{ROOT}/restores")) };
    Ok(decode::<RestoreResponse>(&s.api.send(request).await?)?.restore)
}

pub async fn start_run(s: &Session, run: &NewRun) -> Result<(), Fault> {
    let body = serde_json::json!(run).to_string().into();
    accept(&s.api.send(Request { body, ..Request::new(Method::Post, format!("{ROOT}/runs")) }).await?)
}

/// False if a saved server or volume was deleted since, or given to another project.
pub async fn exists(s: &Session, item: &Item) -> Result<bool, Fault> {
    let shown = match item.kind {
        Kind::Server => s.api.show::<Server>(&item.id.as_str().into()).await.map(drop),
        Kind::Volume => s.api.show::<Volume>(&item.id.as_str().into()).await.map(drop),
    };

    match shown {
        Ok(()) => Ok(true),
        Err(error) if error.status() == Some(404) => Ok(false),
        Err(error) => Err(error.into()),
    }
}
