//! Refusing a command whose image has a holder, with the holder's reason.

use super::fail::{Done, Fail, Tried};
use rados::{Local, Pool};
use rbd::holders::{self, Command, Holder};
use rbd::{directory, names};

/// Fails if a holder stops the command. `failed` is the command's last line.
pub async fn check(pool: &Pool<Local>, id: &str, command: Command, failed: &str) -> Done {
    match holders::find(pool, id, command).await.tried(failed)? {
        Some(holder) => Err(refusal(pool, id, holder).await.and(failed)),
        None => Ok(()),
    }
}

/// The refusal of a removal by a holder that Ceph's `rbd` has no words for.
pub async fn explain_removal(pool: &Pool<Local>, id: &str) -> Option<Fail> {
    match holders::find(pool, id, Command::Remove).await {
        Ok(Some(holder @ (Holder::ManualExport | Holder::Lock))) => Some(refusal(pool, id, holder).await),
        _ => None,
    }
}

async fn refusal(pool: &Pool<Local>, id: &str, holder: Holder) -> Fail {
    let name = directory::name_of(pool, id).await.unwrap_or_else(|_| id.to_owned());
    let mut text = format!("rbd: image {name} {}", holder.reason());
    if holder == Holder::ManualExport
        && let Ok(iqn) = pool.get_xattr(names::header(id), holders::EXPORT_MARK).await
    {
        text += &format!(" ({})", String::from_utf8_lossy(&iqn));
    }
    Fail::new(holders::errno(holder), text)
}
