//! [`Api`]: a client of the cloud with one token. [`Project`]: a tenant with a network and an image.

use anyhow::{Context, ensure};
use http::Client;
use http_core::Answer;
use levels::{CloudLevel, Level};
use serde_json::{Value, json};
use std::time::Duration;

/// They share a network and a security group, so each is news for the hosts of the others.
pub const SERVERS_PER_PROJECT: usize = 100;
pub const JSON: &str = "application/json";
const FLAVOR: &str = "scale";
const TIMEOUT: Duration = Duration::from_secs(90);

/// Requests as one user or agent.
#[derive(Clone)]
pub struct Api {
    client: Client,
    token: String,
}

/// A project, seen by a member.
pub struct Project {
    pub api: Api,
    network: String,
    image: String,
}

fn id(thing: &Value) -> anyhow::Result<String> {
    thing["id"].as_str().map(str::to_owned).with_context(|| format!("no id in {thing}"))
}

impl Api {
    /// As the administrator of an `openrc`.
    pub async fn log_in(openrc: &str) -> anyhow::Result<Api> {
        let text = std::fs::read_to_string(openrc).with_context(|| openrc.to_owned())?;
        let value = |name: &str| {
            let start = format!("export {name}=");
            text.lines()
                .find_map(|line| line.strip_prefix(&start))
                .with_context(|| format!("{openrc}: no {name}"))
        };
        let url = value("OS_AUTH_URL")?.trim_end_matches("/identity/v3");
        let nobody = Api { client: Client::new(url, TIMEOUT).context("OS_AUTH_URL")?, token: String::new() };
        let user = json!({"name": "admin", "domain": {"id": "default"}, "password": value("OS_PASSWORD")?});
        nobody.scoped(json!({"methods": ["password"], "password": {"user": user}}), "admin").await
    }
    async fn scoped(&self, identity: Value, project: &str) -> anyhow::Result<Api> {
        let scope = json!({"project": {"name": project, "domain": {"id": "default"}}});
        let body = json!({"auth": {"identity": identity, "scope": scope}}).to_string();
        let answer = self.send("POST", "/identity/v3/auth/tokens", JSON, body.into()).await?;
        Ok(self.with_token(answer.header("x-subject-token").context("no token")?))
    }
    /// It keeps its connections, as an agent with TLS does.
    pub fn with_token(&self, token: &str) -> Api {
        Api { client: self.client.keeping_connections(), token: token.to_owned() }
    }

    /// A refusal is an error.
    pub async fn send(&self, method: &str, path: &str, kind: &str, body: Vec<u8>) -> anyhow::Result<Answer> {
        let level = CloudLevel::NEWEST.to_string();
        let headers = [
            ("content-type", kind),
            ("x-auth-token", &self.token),
            ("openstack-api-version", "compute 2.79"),
            (levels::HEADER, &level),
        ];
        let answer =
            self.client.ask(method, path, &headers, body.into()).await.with_context(|| path.to_owned())?;
        ensure!(answer.status < 400, "{method} {path}: {}", String::from_utf8_lossy(&answer.body));
        Ok(answer)
    }
    pub async fn call(&self, method: &str, path: &str, body: Value) -> anyhow::Result<Value> {
        Ok(self.send(method, path, JSON, body.to_string().into()).await?.value())
    }
    pub async fn get(&self, path: &str) -> anyhow::Result<Value> {
        Ok(self.send("GET", path, JSON, Vec::new()).await?.value())
    }
    /// Makes a thing, and gives its id.
    async fn make(&self, path: &str, name: &str, fields: Value) -> anyhow::Result<String> {
        id(&self.call("POST", path, json!({name: fields})).await?[name])
    }

    /// Makes the flavor and the quota, and keeps servers from the hosts that are not the crowd's.
    pub async fn prepare(&self) -> anyhow::Result<()> {
        let flavor = json!({"id": FLAVOR, "name": FLAVOR, "vcpus": 1, "ram": 512, "disk": 1});
        self.make("/compute/v2.1/flavors", "flavor", flavor).await?;
        let limits =
            json!({"quota_class_set": {"instances": SERVERS_PER_PROJECT, "cores": SERVERS_PER_PROJECT}});
        self.call("PUT", "/compute/v2.1/os-quota-class-sets/default", limits).await?;
        let services = self.get("/compute/v2.1/os-services?binary=nova-compute").await?;
        for service in services["services"].as_array().into_iter().flatten() {
            let path = format!("/compute/v2.1/os-services/{}", id(service)?);
            self.call("PUT", &path, json!({"status": "disabled"})).await?;
        }
        Ok(())
    }

    pub async fn new_project(&self, number: usize) -> anyhow::Result<Project> {
        let name = format!("project-{number}");
        let project = self.make("/identity/v3/projects", "project", json!({"name": name})).await?;
        let user = id(&self.get("/identity/v3/users?name=admin").await?["users"][0])?;
        let role = id(&self.get("/identity/v3/roles?name=member").await?["roles"][0])?;
        self.call("PUT", &format!("/identity/v3/projects/{project}/users/{user}/roles/{role}"), json!({}))
            .await?;
        let api = self.scoped(json!({"methods": ["token"], "token": {"id": self.token}}), &name).await?;
        let network = api.make("/network/v2.0/networks", "network", json!({})).await?;
        let subnet = json!({"network_id": network, "ip_version": 4, "cidr": "10.0.0.0/24"});
        api.make("/network/v2.0/subnets", "subnet", subnet).await?;
        let image = json!({"disk_format": "raw", "container_format": "bare"});
        let image = id(&api.call("POST", "/image/v2/images", image).await?)?;
        api.send("PUT", &format!("/image/v2/images/{image}/file"), "application/octet-stream", vec![1; 4096])
            .await?;
        Ok(Project { api, network, image })
    }
}

impl Project {
    /// Servers, by one request.
    pub async fn create(&self, count: usize) -> anyhow::Result<()> {
        let server = json!({
            "name": "server", "flavorRef": FLAVOR, "imageRef": self.image, "networks": [{"uuid": self.network}],
            "min_count": count,
        });
        self.api.make("/compute/v2.1/servers", "server", server).await.map(drop)
    }
}
