//! [`AuditEntry`]: a line of the audit log, which tells who changed what.
//!
//! It takes only ids, names and the action's name: no header, query or other part of a body. So it holds no
//! secret. [`events`] gives the lines of what the cloud does by itself about failed hosts.

mod logins;
mod text;

pub use logins::{LoginEntry, LoginLines};

use cloud_state::State;
use cloud_state::compute::{Fence, Migration, MigrationKind};
use cloud_state::feed::Changes;
use cloud_state::identity::Token;
use cloud_state::table::Row;
use http_core::{Answer, CLIENT_HEADER, Method, Request};
use replica::Batch;
use serde::Serialize;
use serde_json::{Value, json};
use text::{Named, ascii_line, cut, time};
use types::Utime;

/// The web page asks here whether its user may change the cluster.
const CLUSTER_CHANGE_PATH: &str = "/compute/operator/cluster";

/// One request that may change something.
#[derive(Serialize, Debug)]
pub struct AuditEntry {
    time: String,
    request: String,
    client: Option<String>,
    user: Option<Named>,
    project: Option<Named>,
    #[serde(skip_serializing_if = "Option::is_none")]
    application_credential: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    trust: Option<String>,
    /// Who really acts, if the token impersonates `user`.
    #[serde(skip_serializing_if = "Option::is_none")]
    trustee: Option<String>,
    method: &'static str,
    path: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    action: Option<String>,
    /// None if the client left first; the change may have been made all the same.
    status: Option<u16>,
    /// Of the resource in the response.
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<String>,
    /// Of the first resource in the path, before the change; or else of the resource in the response.
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<String>,
    #[serde(skip)]
    token: Option<String>,
}

/// The name of the first resource in a path: empty if it is gone or has none. `None` if the path has no
/// resource of these types.
fn name_in_path(state: &State, path: &str) -> Option<String> {
    let State { identity, image, volume, network, compute, .. } = state;
    let segments = Vec::from_iter(path.split('/').filter(|segment| !segment.is_empty()));
    let name = segments.windows(2).find_map(|pair| {
        let id = pair[1];
        Some(match pair[0] {
            "projects" | "domains" | "quotas" | "os-quota-sets" => {
                identity.projects.get(id).map(|p| p.name.clone())
            }
            "users" => identity.users.get(id).map(|u| u.name.clone()),
            "groups" => identity.groups.get(id).map(|g| g.name.clone()),
            "roles" => identity.roles.get(id).map(|r| r.name.clone()),
            "images" => image.images.get(id).and_then(|i| i.name.clone()),
            "volumes" => volume.volumes.get(id).and_then(|v| v.name.clone()),
            "snapshots" => volume.snapshots.get(id).and_then(|s| s.name.clone()),
            "backups" => volume.backups.get(id).and_then(|b| b.name.clone()),
            "types" => volume.types.get(id).map(|t| t.name.clone()),
            "networks" => network.networks.get(id).map(|n| n.name.clone()),
            "subnets" => network
                .subnets
                .get(id)
                .map(|s| if s.name.is_empty() { s.cidr.to_string() } else { s.name.clone() }),
            "ports" => network.ports.get(id).map(|p| p.name.clone()),
            "routers" => network.routers.get(id).map(|r| r.name.clone()),
            "security-groups" => network.groups.get(id).map(|g| g.name.clone()),
            "floatingips" => network.floating.get(id).map(|f| f.address.to_string()),
            "servers" => compute.servers.get(id).map(|s| s.name.clone()),
            "flavors" => compute.flavors.get(id).map(|f| f.name.clone()),
            _ => return None,
        })
    });
    name.map(|name| cut(&name.unwrap_or_default()))
}

/// False if a commit surely has no [`events`].
pub(crate) fn has_events(batch: &Batch) -> bool {
    batch.changes.keys().any(|key| key.starts_with(Fence::PREFIX) || key.starts_with(Migration::PREFIX))
}

/// The lines for the fences that a commit raises or lifts, and for the moves that the cloud begins.
pub(crate) fn events(now: Utime, batch: &Batch, before: &State, after: &State) -> Vec<String> {
    let before = &before.compute;
    let after = &after.compute;
    let mut changes = Changes::default();
    changes.add(batch);

    let fences = changes.of::<Fence>().filter_map(|host| {
        let (event, fence) = match (before.is_fenced(host), after.is_fenced(host)) {
            (false, true) => ("fence", after.fences.get(host)?),
            (true, false) if after.hosts.get(host).is_some() => ("unfence", before.fences.get(host)?),
            _ => return None,
        };

        let mut line = json!({"time": time(now), "event": event, "host": host, "addresses": fence.addresses});
        if let Some(identity) = fence.target(&None).and_then(|target| target.identity) {
            line["identity"] = json!(identity.address());
        }
        Some(line)
    });

    let new = changes.of::<Migration>().filter(|key| before.migrations.get(key).is_none());
    let moves = new.filter_map(|key| after.migrations.get(key)).filter_map(|m| {
        let event = match m.kind {
            MigrationKind::Evacuation if m.user.is_none() => "restart",
            _ if m.is_rebalancing => "rebalance",
            _ => return None,
        };
        Some(json!({"time": time(now), "event": event, "host": m.source, "id": m.server, "target": m.target}))
    });
    fences.chain(moves).map(|event| format!("{event}\n")).collect()
}

impl AuditEntry {
    /// None for a request that only reads, and for those of agents.
    pub fn begin(now: Utime, request: &Request, state: &State) -> Option<AuditEntry> {
        if matches!(request.method, Method::Get | Method::Head)
            || request.path.starts_with("/compute/agents/")
        {
            return None;
        }

        let is_action = request.path.trim_end_matches('/').ends_with("/action");
        let body = is_action.then(|| serde_json::from_slice::<Value>(&request.body).ok()).flatten();

        // A decoy before the real action does not hide it.
        let action = body
            .as_ref()
            .and_then(Value::as_object)
            .map(|body| cut(&body.keys().map(String::as_str).collect::<Vec<_>>().join(",")));

        let mut entry = AuditEntry {
            time: time(now),
            request: request.id.clone(),
            client: request.header(CLIENT_HEADER).map(str::to_owned),
            user: None,
            project: None,
            application_credential: None,
            trust: None,
            trustee: None,
            method: request.method.name(),
            path: cut(&request.path),
            action,
            status: None,
            id: None,
            name: name_in_path(state, &request.path).filter(|name| !name.is_empty()),
            token: request.header("x-auth-token").map(str::to_owned),
        };
        entry.identify(now, state);
        Some(entry)
    }

    /// Makes it the line of a change of the cluster, which the web page makes without the API.
    pub fn of_cluster_change(self, action: &str, name: &str, status: Option<u16>) -> AuditEntry {
        AuditEntry { action: Some(cut(action)), name: Some(cut(name)), status, ..self }
    }

    /// Before the change, which may delete the user; or after it, if this member lagged behind the login.
    fn identify(&mut self, now: Utime, state: &State) {
        let all = &state.identity;
        let token = self.token.as_ref().and_then(|text| Token::open(&all.keys, text));
        let Some(caller) = token.and_then(|token| all.caller(&token, now)) else { return };
        let named = |id: &str, name: Option<&String>| Named { id: id.to_owned(), name: name.cloned() };
        self.user = Some(named(&caller.token.user, all.users.get(&caller.token.user).map(|u| &u.name)));
        self.project = caller.project().map(|id| named(id, all.projects.get(id).map(|p| &p.name)));

        let trust = caller.token.trust.as_ref().and_then(|id| all.trusts.get(id));
        self.trustee = trust.filter(|trust| trust.impersonation).map(|trust| trust.trustee.clone());
        (self.application_credential, self.trust, self.token) =
            (caller.token.credential, caller.token.trust, None);
    }

    /// Notes the response.
    pub fn answered(&mut self, now: Utime, answer: &Answer, state: &State) {
        self.identify(now, state);
        self.status = Some(answer.status);
        if self.method == "POST" && answer.status < 300 {
            let body: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
            let resources = body.as_object().into_iter().flat_map(|body| body.values());
            let resources = std::iter::once(&body).chain(resources);
            let field = |key: &str| resources.clone().find_map(|resource| resource[key].as_str()).map(cut);
            // The key manager names a resource only by its URL.
            let url = field("secret_ref").or_else(|| field("container_ref"));
            self.id = field("id").or_else(|| Some(url?.rsplit_once('/')?.1.to_owned()));

            if name_in_path(state, &self.path).is_none() {
                // A new server's response has no name.
                let made =
                    self.id.as_ref().and_then(|id| name_in_path(state, &format!("{}/{id}", self.path)));
                self.name = made.or_else(|| field("name")).filter(|name| !name.is_empty());
            }
        }
    }

    /// None if nobody was logged in: then only a user's own password can change.
    pub fn line(&self) -> Option<String> {
        let is_password = self.path.trim_end_matches('/').ends_with("/password");
        if self.user.is_none() && !(is_password && self.status.is_none_or(|status| status < 300)) {
            return None;
        }

        // Only a refusal is worth a line. The change that follows an admission gets its own.
        if self.path == CLUSTER_CHANGE_PATH && self.status == Some(204) {
            return None;
        }

        ascii_line(self)
    }
}
