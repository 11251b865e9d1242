//! [`Download`], and its way to a client of HTTP.

use anyhow::Context;
use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::LocalBoxStream;
use http::Source;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::spawn_local;
use tokio::time::timeout;

/// A download holds its appliance, however slowly its client reads.
const DOWNLOAD_MAX: Duration = Duration::from_secs(4 * 3600);

/// A file or an archive. It ends with an error unless it is whole.
pub type Download = LocalBoxStream<'static, anyhow::Result<Bytes>>;

/// Feeds the pieces of a [`Source`], and breaks that off unless the download is whole in time.
pub async fn send_download(mut download: Download, to: mpsc::Sender<Bytes>) -> anyhow::Result<()> {
    let send_all = async {
        while let Some(piece) = download.next().await {
            let piece = piece?;
            if !piece.is_empty() && to.send(piece).await.is_err() {
                break;
            }
        }
        anyhow::Ok(())
    };

    let sent = timeout(DOWNLOAD_MAX, send_all).await.context("the download has taken too long").flatten();
    if sent.is_err() {
        // A client that does not read must not hold the appliance either.
        spawn_local(Source::break_off(to));
    }
    sent
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::stream;
    use tokio::task::LocalSet;
    use tokio::time::{Instant, sleep};

    /// Sends 100 pieces to a client that pauses before each. Gives the minutes until the sender has ended,
    /// whether it has succeeded, and the client's last piece.
    async fn send_to_slow_client(pause_minutes: u64) -> (u64, bool, Option<Bytes>) {
        let download = stream::repeat_with(|| Ok(Bytes::from("piece"))).take(100).boxed_local();
        let (to, mut pieces) = mpsc::channel(1);
        let client = spawn_local(async move {
            let mut last = None;
            loop {
                sleep(Duration::from_secs(60 * pause_minutes)).await;
                let Some(piece) = pieces.recv().await else { return last };
                last = Some(piece);
            }
        });

        let began = Instant::now();
        let sent = send_download(download, to).await;
        (began.elapsed().as_secs() / 60, sent.is_ok(), client.await.unwrap())
    }

    #[tokio::test(start_paused = true)]
    async fn a_download_is_broken_off_after_four_hours_whether_its_client_reads_or_not() {
        let local = LocalSet::new();
        assert_eq!(local.run_until(send_to_slow_client(2)).await, (198, true, Some("piece".into())));

        // The empty piece tells the server not to end the response as a whole one.
        for pause_minutes in [7, 1000] {
            let ending = local.run_until(send_to_slow_client(pause_minutes)).await;
            assert_eq!(ending, (240, false, Some(Bytes::new())));
        }
    }
}
