//! Sessions as the operator sees them: `session ls`, and the filters that it shares with `client evict`.

use super::table::{Session, Status};
use crate::state::State;
use fs_types::ClientId;
use fs_types::stored::SessionRecord;
use serde_json::{Map, Value, json};

type Filter<'a> = Box<dyn Fn(ClientId, &Session, &SessionRecord) -> bool + 'a>;

impl State {
    /// The state by stock's name.
    fn session_state(&self, client: ClientId, session: &Session) -> &'static str {
        match session.status {
            Status::Evicting => "killing",
            Status::Open if self.is_silent(client) => "stale",
            Status::Open | Status::Reconnecting => "open",
        }
    }

    /// The clients that pass all filters, such as `id=4305` or `client_metadata.root=/volumes/a`.
    pub(crate) fn filter_sessions(&self, filters: &[String]) -> Result<Vec<ClientId>, String> {
        let mut clients = self.sessions.select(|_, _| true);
        for filter in filters {
            let (key, value) = filter.split_once('=').unwrap_or(("id", filter));
            let passes: Filter<'_> = match key {
                "id" => {
                    let id =
                        value.parse().map_err(|_| format!("invalid filter '{filter}': an id is a number"))?;
                    Box::new(move |client, _, _| client == ClientId(id))
                }
                "auth_name" => Box::new(|_, session, _| session.key_name == value),
                "state" => Box::new(|client, session, _| self.session_state(client, session) == value),
                "reconnecting" => {
                    let wanted: bool =
                        value.parse().map_err(|_| format!("invalid filter '{filter}': true or false"))?;
                    Box::new(move |_, session, _| (session.status == Status::Reconnecting) == wanted)
                }
                _ => {
                    let key = key.strip_prefix("client_metadata.").ok_or_else(|| {
                        format!("invalid filter key '{key}': id, auth_name, state, reconnecting or client_metadata.KEY")
                    })?;
                    Box::new(move |_, _, record| record.metadata.get(key) == Some(value.as_bytes()))
                }
            };

            clients.retain(|client| {
                let both = self.sessions.get(*client).zip(self.store.session(*client));
                both.is_some_and(|(session, record)| passes(*client, session, record))
            });
        }

        Ok(clients)
    }

    /// One entry of `session ls`.
    pub(crate) fn session_json(&self, client: ClientId) -> Option<Value> {
        let session = self.sessions.get(client)?;
        let record = self.store.session(client)?;
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let mut metadata: Map<String, Value> =
            record.metadata.entries.iter().map(|(key, value)| (text(key), text(value).into())).collect();
        let bits = format!("{:#018x}", session.features.0.first().unwrap_or(&0));
        metadata.insert("client_features".into(), json!({"feature_bits": bits}));

        Some(json!({
            "id": client.0,
            "auth_name": {"type": types::EntityType::CLIENT.0, "id": session.key_name},
            "state": self.session_state(client, session),
            "num_leases": self.leases.count_of(client),
            "num_caps": self.caps.count_of(client),
            "uptime": self.now.since(session.opened).as_secs_f64(),
            "requests_in_flight": self.requests.index.get(&client).map_or(0, |own| own.numbers.len()),
            "num_completed_requests": record.completed_requests.len(),
            "num_completed_flushes": record.completed_flushes.len(),
            "reconnecting": session.status == Status::Reconnecting,
            "inst": format!("{client} {}", session.addr),
            "client_metadata": metadata,
        }))
    }
}
