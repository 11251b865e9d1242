//! What a rank reports to the monitors, by stock's kinds. Each text names the client and the file.

use crate::blocked::Blocked;
use crate::settings::COUNTED_PERCENT;
use crate::state::State;
use fs_types::{Caps, ClientId, Ino};
use messages::MdsHealthMetric;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;
use types::Utime;

// The numbers of `mds_metric_t`.
const TRIM: u16 = 1;
const CLIENT_RECALL: u16 = 2;
const CLIENT_LATE_RELEASE: u16 = 3;
const CLIENT_RECALL_MANY: u16 = 4;
const CLIENT_LATE_RELEASE_MANY: u16 = 5;
const CLIENT_OLDEST_TID: u16 = 6;
const CLIENT_OLDEST_TID_MANY: u16 = 7;
const DAMAGE: u16 = 8;
const SLOW_REQUEST: u16 = 10;
const CACHE_OVERSIZED: u16 = 11;
const SLOW_METADATA_IO: u16 = 12;

/// More clients with the same fault are reported as one line, which bounds a beacon.
const CLIENTS_MAX: usize = 10;
/// A client has so long to heed a recall.
const RECALL_TIME: Duration = Duration::from_secs(60);

fn warning(kind: u16, message: String) -> MdsHealthMetric {
    MdsHealthMetric { kind, severity: 1, message, metadata: BTreeMap::new() }
}

impl State {
    /// `client.4123 (web1:admin)`.
    pub(crate) fn describe_client(&self, client: ClientId) -> String {
        let Some((session, record)) = self.sessions.get(client).zip(self.store.session(client)) else {
            return client.to_string();
        };
        let host =
            record.metadata.get("hostname").map(|name| name[..name.len().min(64)].escape_ascii().to_string());
        format!("{client} ({}:{})", host.unwrap_or_else(|| record.inst.addr.to_string()), session.key_name)
    }

    /// `/a/b (0x10000000001)`, with only the end of a long path.
    pub(crate) fn describe(&self, ino: Ino) -> String {
        if self.store.node(ino).is_none() {
            return format!("inode {ino}");
        }
        let path = if ino == Ino::ROOT { b"/".to_vec() } else { self.store.path(ino) };
        format!("{} ({ino})", String::from_utf8_lossy(&path[path.len().saturating_sub(256)..]).escape_debug())
    }

    pub(crate) fn health(&self, now: Utime) -> Vec<MdsHealthMetric> {
        let mut metrics = Vec::new();
        self.client_health(now, &mut metrics);
        self.request_health(now, &mut metrics);

        let stats = self.store.stats();
        let limits = &self.settings.store;
        if stats.cache_bytes / 3 * 2 > limits.cache_bytes {
            let in_mib = |counted: u64| (counted / COUNTED_PERCENT * 100 + (1 << 19)) >> 20;
            let used = in_mib(stats.cache_bytes);
            let limit = in_mib(limits.cache_bytes);
            let caps = self.caps.len();
            let text = format!("MDS cache is too large ({used} MiB/{limit} MiB); clients hold {caps} caps");
            metrics.push(warning(CACHE_OVERSIZED, text));
        }

        let damaged = self.store.damage().count();
        if damaged > 0 {
            let text = format!("Metadata damage detected in {damaged} places: see `damage ls`");
            metrics.push(MdsHealthMetric { severity: 0, ..warning(DAMAGE, text) });
        }

        metrics
    }

    fn client_health(&self, now: Utime, metrics: &mut Vec<MdsHealthMetric>) {
        let timeout =
            Duration::from_secs(self.mdsmap.session_timeout.into()).min(self.settings.complaint_time);
        let mut oldest: BTreeMap<ClientId, (Utime, Ino, Caps)> = BTreeMap::new();
        for (ino, client, caps, since) in self.caps.revocations().filter(|r| now.since(r.3) > timeout) {
            let entry = oldest.entry(client).or_insert((since, ino, caps));
            if since < entry.0 {
                *entry = (since, ino, caps);
            }
        }
        let late = oldest.into_iter().map(|(client, (since, ino, caps))| {
            let file = self.describe(ino);
            let seconds = now.since(since).as_secs();
            let waiters = self.claims.get(&ino).map_or(String::new(), |claims| {
                format!(
                    "; {} requests wait, the first from {}",
                    claims.len(),
                    self.describe_client(claims[0].1)
                )
            });
            (client, format!("{caps} on {file} for {seconds} s{waiters}"))
        });
        self.blame(
            metrics,
            (CLIENT_LATE_RELEASE, CLIENT_LATE_RELEASE_MANY),
            "respond to capability release",
            late,
        );

        let deaf = self
            .sessions
            .iter()
            .filter(|(_, s)| s.recalled.is_some_and(|(since, _)| now.since(since) > RECALL_TIME));
        let deaf = deaf.map(|(client, _)| (client, format!("it holds {} caps", self.caps.count_of(client))));
        self.blame(metrics, (CLIENT_RECALL, CLIENT_RECALL_MANY), "respond to cache pressure", deaf);

        let counts = self.sessions.clients().map(|client| (client, self.remembered(client)));
        let stuck = counts.filter(|(_, count)| *count >= self.settings.max_completed_requests);
        let stuck = stuck.map(|(client, count)| (client, format!("{count} replies are not confirmed")));
        self.blame(
            metrics,
            (CLIENT_OLDEST_TID, CLIENT_OLDEST_TID_MANY),
            "advance its oldest client/flush tid",
            stuck,
        );
    }

    /// One warning for each client, or one for all if there are many.
    fn blame(
        &self,
        metrics: &mut Vec<MdsHealthMetric>,
        (one, many): (u16, u16),
        duty: &str,
        clients: impl Iterator<Item = (ClientId, String)>,
    ) {
        let clients: Vec<_> = clients.collect();
        let shown = if clients.len() > CLIENTS_MAX { 1 } else { clients.len() };
        for (client, detail) in &clients[..shown] {
            let text = format!("Client {} failing to {duty}: {detail}", self.describe_client(*client));
            let mut metric = match clients.len() - shown {
                0 => warning(one, text),
                more => warning(many, format!("{text}; and {more} more clients")),
            };
            metric.metadata.insert("client_id".into(), client.0.to_string());
            metrics.push(metric);
        }
    }

    fn request_health(&self, now: Utime, metrics: &mut Vec<MdsHealthMetric>) {
        let limit = self.settings.complaint_time;
        let seconds = self.settings.complaint_time.as_secs();

        // A wait for a file lock may last as long as its holder likes, and a pause until it expires.
        let is_meant =
            |blocked| matches!(blocked, Some(Blocked::FileLock(..) | Blocked::LockGrace | Blocked::Quiesce));
        let waiting = self.requests.waiting.values().filter(|request| !is_meant(request.blocked));
        let mut slow = waiting.filter(|request| now.since(request.arrived) > limit);
        if let Some(oldest) = slow.next() {
            let count = 1 + slow.count();
            let op = oldest.message.op.name();
            let client = self.describe_client(oldest.client);
            let cause = self.cause(oldest.blocked);
            let text = format!(
                "{count} slow requests are blocked > {seconds} secs; the oldest, {op} of {client}, is {cause}"
            );
            metrics.push(warning(SLOW_REQUEST, text));

            if oldest.blocked == Some(Blocked::Journal) {
                let segments = self.store.stats().segments;
                let max = self.settings.store.max_segments;
                metrics.push(warning(TRIM, format!("Behind on trimming ({segments}/{max})")));
            }
        }

        if self.store.durable() < self.store.last_seq() && now.since(self.journal_progress) > limit {
            metrics.push(warning(
                SLOW_METADATA_IO,
                format!("A write of the journal is blocked > {seconds} secs"),
            ));
        }
    }

    fn cause(&self, blocked: Option<Blocked>) -> String {
        match blocked {
            Some(Blocked::Store(_)) => "waiting for a read of the metadata pool".into(),
            Some(Blocked::Journal) => "waiting for space in the journal".into(),
            Some(Blocked::Caps(ino)) => format!("waiting for caps or leases of {}", self.describe(ino)),
            Some(Blocked::FileLock(ino, holder)) => {
                format!("waiting for a lock of {holder} on {}", self.describe(ino))
            }
            Some(Blocked::LockGrace) => "waiting for NFS clients to reclaim their locks".into(),
            Some(Blocked::SnapAck(writer)) => format!("waiting for {writer} to acknowledge a snapshot"),
            Some(Blocked::Recall) => "waiting for its client to give caps back".into(),
            Some(Blocked::OldestRequest) => "waiting for an older request of its client".into(),
            Some(Blocked::OsdMap(epoch)) => format!("waiting for OSD map {}", epoch.0),
            Some(Blocked::MdsMap(epoch)) => format!("waiting for MDS map {}", epoch.0),
            Some(Blocked::Rejoin) => "waiting for the inodes of reconnected caps".into(),
            Some(Blocked::Quiesce) => "waiting for the end of a quiesce set".into(),
            None => "waiting for its turn".into(),
        }
    }

    /// The output of `ops`.
    pub(crate) fn ops_json(&self) -> Value {
        let ops = self.requests.waiting.values().map(|request| {
            let id = format!("{}:{}", request.client, request.tid);
            let op = request.message.op.name();
            let path = &request.message.path;
            json!({
                "description": format!("client_request({id} {op} #{}/{})", path.ino, path.path.escape_ascii()),
                "initiated_at": request.arrived.to_string(),
                "age": self.now.since(request.arrived).as_secs_f64(),
                "type_data": {"flag_point": self.cause(request.blocked), "reqid": id, "op_type": "client_request"},
            })
        });
        json!({"ops": ops.collect::<Vec<_>>(), "num_ops": self.requests.waiting.len()})
    }
}
