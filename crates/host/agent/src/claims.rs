//! The agent's loop that claims the addresses of its routers and balancers: see [`hostnet::claims`].

use crate::isolation::Isolation;
use hostnet::claims::{self, Claim};
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};

/// So often the rules are loaded again, since a host's own firewall may have flushed them.
const RELOAD: Duration = Duration::from_secs(60);

/// The rules by which the kernel heeds other hosts' claims.
struct Rules {
    tag: String,
    loaded: Option<(Vec<Claim>, Instant)>,
    /// The last failure.
    logged: String,
}

impl Rules {
    async fn keep(&mut self, wanted: &[Claim]) -> anyhow::Result<()> {
        let is_fresh = |at: &Instant| wanted.is_empty() || at.elapsed() < RELOAD;
        if self.loaded.as_ref().is_some_and(|(loaded, at)| loaded == wanted && is_fresh(at)) {
            return Ok(());
        }

        let tag = self.tag.clone();
        let claims = wanted.to_vec();
        spawn_blocking(move || claims::heed(&tag, &claims)).await??;
        self.loaded = Some((wanted.to_vec(), Instant::now()));
        Ok(())
    }
}

/// `planned` changes with each desired state. Until the first, the rules of an earlier agent stay.
pub async fn run(tag: String, mut planned: watch::Receiver<Vec<Claim>>, isolation: Isolation) {
    let mut rules = Rules { tag, loaded: None, logged: String::new() };

    while planned.changed().await.is_ok() {
        loop {
            let wanted = planned.borrow_and_update().clone();
            if let Err(e) = rules.keep(&wanted).await
                && rules.logged != e.to_string()
            {
                tracing::warn!("other hosts cannot silence this host's routers: {e:#}");
                rules.logged = e.to_string();
            }

            if wanted.is_empty() {
                break;
            }
            if isolation.may_claim() {
                drop(spawn_blocking(move || send(&wanted)).await);
            }
            sleep(claims::INTERVAL).await;
        }
    }
}

fn send(claims: &[Claim]) {
    for claim in claims {
        // An interface that has failed is reported with its router or balancer.
        if let Err(e) = claims::send(claim) {
            tracing::debug!("no claim from {}: {e}", claim.netns);
        }
    }
}
