//! Watches and notifies.

use super::fail::{Fail, why};
use super::print::hexdump;
use super::work::Work;
use bytes::Bytes;
use denc::{Encoder, Features};
use rados::WatchEvent;
use std::io::Read;
use std::time::Duration;

/// Watchers have so long to reply, as with stock.
const REPLIES: Duration = Duration::from_secs(10);

pub async fn list(w: &mut Work<'_>) -> Result<(), Fail> {
    let ((name, pool), Some(object)) = (w.pool()?, w.words.get(1)) else { return Err(Fail::Usage) };
    let found = pool.watchers(object.bytes()).await;
    let found = found.map_err(|e| Fail::with(format_args!("error listing watchers {name}/{object}"), e))?;
    for x in found {
        let addr = command::print::bare(&x.addr);
        writeln!(w.out, "watcher={addr} client.{} cookie={}", x.name.num, x.cookie)?;
    }

    Ok(())
}

pub async fn notify(w: &mut Work<'_>) -> Result<(), Fail> {
    let ((_, pool), [_, object, message, ..]) = (w.pool()?, &w.words[..]) else { return Err(Fail::Usage) };
    let mut payload = Encoder::new(Features::ALL);
    payload.blob(&message.bytes());

    let (done, replies) = pool.notify(object.bytes(), payload.finish(), REPLIES).await;
    for ((client, cookie), reply) in &replies.replies {
        let length = reply.len();
        write!(w.out, "reply client.{client} cookie {cookie} : {length} bytes\n{}", hexdump(reply))?;
    }

    for (client, cookie) in &replies.missing {
        writeln!(w.out, "timeout client.{client} cookie {cookie}")?;
    }

    done.map_err(|e| Fail::number("error calling notify", e))
}

pub async fn watch(w: &mut Work<'_>) -> Result<(), Fail> {
    let ((_, pool), Some(object)) = (w.pool()?, w.words.get(1)) else { return Err(Fail::Usage) };
    let watch = pool.watch(object.bytes(), Duration::ZERO).await;
    let watch = watch.map_err(|e| Fail::number("error calling watch", e))?;
    w.out.write_all(b"press enter to exit...\n")?;
    w.out.flush()?;

    let (enter, mut entered) = tokio::sync::oneshot::channel();
    std::thread::spawn(move || {
        // (Its end is a key, too.)
        let _ = std::io::stdin().lock().read(&mut [0]);
        let _ = enter.send(());
    });

    loop {
        let event = tokio::select! {
            _ = &mut entered => break,
            event = watch.next() => event,
        };
        match event {
            Some(WatchEvent::Notified { notify, by, payload }) => {
                let cookie = watch.id.0;
                writeln!(w.out, "NOTIFY cookie {cookie} notify_id {notify} from {by}")?;
                w.out.write_all(hexdump(&payload).as_bytes())?;
                let reply: &Bytes = &payload;
                // (Whoever notifies hears of a lost reply.)
                let _ = pool.notify_ack(object.bytes(), notify, watch.id, reply).await;
            }
            Some(WatchEvent::Lost(e)) => writeln!(w.out, "ERROR cookie {} err {}", watch.id.0, why(e))?,
            None => {
                // Nothing more will come. The user ends it.
                drop((&mut entered).await);
                break;
            }
        }

        w.out.flush()?;
    }

    // (A watch that was lost is no more there.)
    let _ = pool.unwatch(object.bytes(), watch.id).await;
    Ok(())
}
