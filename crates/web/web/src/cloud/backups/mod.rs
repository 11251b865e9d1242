//! The backups in the steward's stores: their lists, their restores, and the files in them.
//!
//! Cinder's backups, which stay in the cluster, share the first page and the URLs below it.

mod client;
mod files;
mod links;
mod lists;
mod on_request;
mod restores;
mod sections;

pub use on_request::{back_up, server_section};
pub use restores::work;
pub use sections::{cinder_section, section};

use super::resource::{Outcome, no_page};
use super::session::Session;
use super::volumes;
use crate::Visit;
use backup_api::Mode;

/// `path` begins with `backups`.
pub async fn route(s: &Session, visit: &Visit, path: &[&str]) -> Outcome {
    match path[1..] {
        [] => lists::overview(s, visit).await,
        ["all"] => lists::all_projects(s, visit).await,
        ["cinder"] => lists::cinder(s, visit).await,
        ["of", id] => lists::of_item(s, visit, id).await,
        ["restores", id] => restores::show(s, id).await,
        ["stored", id, ref rest @ ..] => {
            let backup = &client::backup(s, id).await?;
            match rest {
                [] => lists::show(s, backup).await,
                ["in-place", disk @ ..] => restores::form(s, visit, backup, Mode::InPlace, disk).await,
                ["new", disk @ ..] => restores::form(s, visit, backup, Mode::New, disk).await,
                ["files", ..] => files::browse(s, visit, backup).await,
                ["download", _, ..] => files::download(s, visit, backup).await,
                ["prepare", _, ..] => files::prepare(s, visit, backup).await,
                _ => Err(no_page()),
            }
        }
        _ => volumes::route(s, visit, path).await,
    }
}
