//! `rbd watch`: shows the notifies of an image.

use super::call::Call;
use super::fail::{Done, Tried, errno_text};
use super::image::named;
use super::print::say;
use rados::{WatchEvent, Watched};
use rbd::LocalImage;
use rbd::notify::News;
use runtime::say::aside;
use std::time::Duration;
use types::Errno;

pub async fn watch(call: &Call) -> Done {
    let names = named(call)?;
    call.with_image(&names, true, async |image| {
        let pool = image.pool();
        let header = rbd::names::header(image.id());
        let watched = pool.watch(header.clone(), Duration::ZERO).await.tried("rbd: watch failed")?;
        say("press enter to exit...")?;

        // (On another thread, or nothing would be heard.)
        let enter = tokio::task::spawn_blocking(|| std::io::stdin().read_line(&mut String::new()));
        tokio::select! {
            _ = enter => {}
            heard = receive_notifies(image, &names.image, &watched) => heard.tried("rbd: watch failed")?,
        }
        pool.unwatch(header, watched.id).await.tried("rbd: unwatch failed")
    })
    .await
}

/// Says what comes, until the watch ends.
async fn receive_notifies(image: &LocalImage, name: &str, watched: &Watched) -> Result<(), Errno> {
    while let Some(event) = watched.next().await {
        let cookie = watched.id.0;
        match event {
            WatchEvent::Notified { notify, by, payload } => {
                let op = News::read(&payload).map_or("Unknown", |n| n.name());
                let length = payload.len();
                let line = format!(
                    "{name} received notification: notify_id={notify}, cookie={cookie}, notifier_id={by}, bl.length={length}, notify_op={op}"
                );
                say(&line).map_err(|f| f.errno())?;
                let header = rbd::names::header(image.id());
                image.pool().notify_ack(header, notify, watched.id, &[]).await?;
            }
            WatchEvent::Lost(e) => {
                aside(&format!("{name} received error: cookie={cookie}, err={}", errno_text(e)));
                return Err(e);
            }
        }
    }

    Ok(())
}
