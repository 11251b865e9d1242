//! The ports of a server that is restored as a new one.
//!
//! A port begins without an address or a security group, and so admits nothing. It then gets its saved fields
//! one by one, with the user's rights, so that a refusal costs only that field.

use super::audit::{Audit, Successor, attempt, comparable_port, port_label};
use super::leftovers::unless_gone;
use super::observer::Observer;
use crate::cloud::{items, text};
use backup_api::saved::Card;
use cloud_api::IdOf;
use cloud_api::network::floating::FloatingIp;
use cloud_api::network::groups::Group;
use cloud_api::network::networks::Network;
use cloud_api::network::ports::Port;
use cloud_api::network::subnets::Subnet;
use cloud_client::Api;
use http_core::Fault;
use serde_json::{Map, Value, json};
use std::net::IpAddr;
use steward_core::differences::Relation;
use steward_core::restores::Created;

const SECURITY: &str = "port_security_enabled";
/// Of the MAC addresses that the cloud makes. Another may be that of a physical machine.
const MAC_PREFIX: &str = "fa:16:3e:";
/// These need no more than the request.
const PLAIN_FIELDS: [&str; 6] = [
    "allowed_address_pairs",
    "extra_dhcp_opts",
    "qos_policy_id",
    "propagate_uplink_status",
    "binding:profile",
    "tags",
];

pub struct NewPorts<'a> {
    pub user: &'a Api,
    pub admin: &'a Api,
    pub audit: &'a Audit<'a>,
    pub observer: &'a dyn Observer,
    /// That of the new server to the saved one.
    pub relation: Relation,
}

/// The work on one port.
struct NewPort<'a> {
    all: &'a NewPorts<'a>,
    saved: &'a Value,
    id: IdOf<Port>,
}

impl NewPorts<'_> {
    /// A port like the saved one. `None` if the user can have none in its network.
    pub async fn restore(
        &self,
        saved: &Value,
        card: &Card,
        created: &mut Created,
    ) -> anyhow::Result<Option<Successor>> {
        let original = unless_gone(self.admin.show::<Port>(&card.port.as_str().into()).await)?;

        // A port that its user has made outlives its server, and still has the addresses.
        let is_waiting = |port: &Port| port.device_id.is_empty() && self.is_own(&port.standard.project_id);
        if self.relation == Relation::Replacement && original.as_ref().is_some_and(is_waiting) {
            return Ok(Some(Successor { id: card.port.clone(), relation: Relation::Same }));
        }
        let relation = if original.is_some() { Relation::Copy } else { Relation::Replacement };

        let Some(id) = self.create(saved).await? else { return Ok(None) };
        created.ports.push(id.to_string());
        self.observer.created(created).await?;

        let port = NewPort { all: self, saved, id };
        port.set_filters().await?;
        port.set_mac_address().await?;
        port.set_fixed_ips().await?;
        port.set_plain_fields().await?;
        if relation == Relation::Replacement {
            port.set_dns_name(card).await?;
            port.bind_floating_ips(card).await?;
        }
        Ok(Some(Successor { id: port.id.to_string(), relation }))
    }

    fn is_own(&self, project: &str) -> bool {
        project == self.user.project.as_str()
    }

    async fn create(&self, saved: &Value) -> anyhow::Result<Option<IdOf<Port>>> {
        let mut fields = Map::new();
        for field in ["network_id", "name", "description", "admin_state_up"] {
            fields.insert(field.into(), saved[field].clone());
        }
        fields.insert("security_groups".into(), json!([]));
        fields.insert("fixed_ips".into(), json!([]));

        match self.user.recreate_port(fields).await {
            Ok(id) => Ok(Some(id)),
            Err(error) if matches!(error.status(), Some(403 | 404)) => {
                let network = text(&saved["network_id"]);
                let reason =
                    format!("the network {network} is gone, or is no longer shared with the project");
                self.observer.leave_out(&format!("the {}", port_label(saved)), &reason);
                Ok(None)
            }
            Err(error) => Err(error.into()),
        }
    }
}

impl NewPort<'_> {
    fn explain(&self, field: &str, cause: &str) {
        self.all.audit.explain(text(&self.saved["id"]), field, cause);
    }

    async fn show(&self) -> anyhow::Result<Value> {
        Ok(self.all.admin.show(&self.id).undecoded().await?)
    }

    async fn set(&self, api: &Api, field: &str, value: &Value) -> anyhow::Result<Result<(), Fault>> {
        Ok(attempt(api.set_port_field(&self.id, field, value)).await?)
    }

    async fn set_or_explain(&self, api: &Api, field: &str, value: &Value) -> anyhow::Result<()> {
        if let Err(refusal) = self.set(api, field, value).await? {
            self.explain(field, &refusal.message);
        }
        Ok(())
    }

    /// Only a network's owner chooses addresses in it. The steward gives a project back those that it had,
    /// if the cloud could as well have given them to it by chance.
    async fn set_address(&self, field: &str, value: &Value, is_usual: bool) -> anyhow::Result<bool> {
        let mut outcome = self.set(self.all.user, field, value).await?;

        let is_forbidden = |outcome: &Result<(), Fault>| outcome.as_ref().is_err_and(|it| it.status == 403);
        if is_forbidden(&outcome) && is_usual && self.all.is_own(text(&self.saved["project_id"])) {
            outcome = self.set(self.all.admin, field, value).await?;
        }

        match &outcome {
            _ if is_forbidden(&outcome) => self.explain(field, "only the network's owner may choose it"),
            Err(refusal) => self.explain(field, &refusal.message),
            Ok(()) => {}
        }
        Ok(outcome.is_ok())
    }

    async fn set_filters(&self) -> anyhow::Result<()> {
        let NewPorts { user, admin, .. } = *self.all;

        // Turning it off takes a right. Without turning it on, a port that was filtered would be open.
        let is_secured = &self.saved[SECURITY];
        if self.show().await?[SECURITY] != *is_secured {
            if *is_secured == true {
                admin.set_port_field(&self.id, SECURITY, is_secured).await?;
            } else {
                self.set_or_explain(user, SECURITY, is_secured).await?;
            }
        }

        // Without a group a port admits less, never more.
        let mut groups = Vec::new();
        for group in items(&self.saved["security_groups"]).iter().map(text) {
            match unless_gone(user.show::<Group>(&group.into()).await)? {
                Some(_) => groups.push(group),
                None => self.explain("security_groups", &format!("the group {group} is gone")),
            }
        }
        if !groups.is_empty() {
            self.set_or_explain(user, "security_groups", &json!(groups)).await?;
        }
        Ok(())
    }

    async fn set_mac_address(&self) -> anyhow::Result<()> {
        let mac = &self.saved["mac_address"];
        self.set_address("mac_address", mac, text(mac).starts_with(MAC_PREFIX)).await.map(drop)
    }

    async fn is_in_a_pool(&self, fixed: &Value) -> anyhow::Result<bool> {
        let subnet = IdOf::<Subnet>::from(text(&fixed["subnet_id"]));
        let Some(subnet) = unless_gone(self.all.user.show(&subnet).await)? else { return Ok(false) };

        let address: IpAddr = text(&fixed["ip_address"]).parse()?;
        Ok(subnet.allocation_pools.iter().any(|pool| (pool.start..=pool.end).contains(&address)))
    }

    /// Adds one to the addresses that the port has, if it can get one in this subnet.
    async fn add_any_address(&self, granted: &mut Vec<Value>, subnet: &Value) -> anyhow::Result<()> {
        granted.push(json!({"subnet_id": subnet}));
        if self.set(self.all.user, "fixed_ips", &json!(granted)).await?.is_err() {
            granted.pop();
        }
        Ok(())
    }

    async fn set_fixed_ips(&self) -> anyhow::Result<()> {
        let saved = items(&self.saved["fixed_ips"]);
        let mut granted = Vec::new();
        let mut refused = Vec::new();

        for fixed in saved {
            granted.push(fixed.clone());
            if !self.set_address("fixed_ips", &json!(granted), self.is_in_a_pool(fixed).await?).await? {
                refused.extend(granted.pop());
            }
        }

        // These come second, so that none of them happens to take a saved address.
        for fixed in &refused {
            self.add_any_address(&mut granted, &fixed["subnet_id"]).await?;
        }

        // Its subnets were replaced.
        if granted.is_empty() && !saved.is_empty() {
            let network = IdOf::<Network>::from(text(&self.saved["network_id"]));
            let network = self.all.user.show(&network).undecoded().await?;
            if let Some(subnet) = items(&network["subnets"]).first() {
                self.add_any_address(&mut granted, subnet).await?;
            }
        }
        Ok(())
    }

    async fn set_plain_fields(&self) -> anyhow::Result<()> {
        let saved = comparable_port(self.saved);
        let present = comparable_port(&self.show().await?);

        for field in PLAIN_FIELDS {
            if let Some(value) = saved.get(field).filter(|value| **value != present[field]) {
                self.set_or_explain(self.all.user, field, value).await?;
            }
        }
        Ok(())
    }

    async fn set_dns_name(&self, card: &Card) -> anyhow::Result<()> {
        let name = &self.saved["dns_name"];
        if card.is_named_after_server || text(name).is_empty() {
            return Ok(());
        }

        // A project's ports may share a name, and this one would draw a part of the other's traffic.
        let network = text(&self.saved["network_id"]);
        let neighbours = self.all.user.list::<Port>(&[("network_id", network)]).await?;
        if neighbours.iter().any(|port| *name == port.dns_name) {
            self.explain("dns_name", "another port has it");
            return Ok(());
        }
        self.set_or_explain(self.all.user, "dns_name", name).await
    }

    /// A floating IP that the project still has, and that leads nowhere else.
    async fn free_floating_ip(&self, id: &str, field: &str) -> anyhow::Result<Option<IdOf<FloatingIp>>> {
        let floating = unless_gone(self.all.user.show::<FloatingIp>(&id.into()).await)?;
        match floating.filter(|floating| self.all.is_own(&floating.standard.project_id)) {
            None => self.explain(field, "the project no longer has the floating IP"),
            Some(floating) if floating.port_id.is_some() => self.explain(field, "it leads to another port"),
            Some(floating) => return Ok(Some(floating.id)),
        }
        Ok(None)
    }

    async fn bind_floating_ips(&self, card: &Card) -> anyhow::Result<()> {
        let user = self.all.user;
        let port = self.show().await?;
        let has = |address: &&str| items(&port["fixed_ips"]).iter().any(|it| it["ip_address"] == *address);

        // These come first: an address that has a floating IP takes no new forwarding.
        for saved in &card.port_forwardings {
            let Some(id) = self.free_floating_ip(&saved.floating_ip, "port_forwardings").await? else {
                continue;
            };
            let mut fields = json!({
                "protocol": saved.protocol, "external_port": saved.external_port,
                "internal_port_id": self.id.as_str(), "internal_port": saved.internal_port,
                "description": saved.description,
            });
            if has(&saved.internal_address.as_str()) {
                fields["internal_ip_address"] = saved.internal_address.as_str().into();
            }

            if let Err(refusal) = attempt(user.recreate_port_forwarding(&id, fields)).await? {
                self.explain("port_forwardings", &refusal.message);
            }
        }

        for saved in &card.floating_ips {
            let Some(id) = self.free_floating_ip(&saved.id, "floating_ips").await? else { continue };
            let address = Some(saved.fixed_address.as_str()).filter(has);
            if let Err(refusal) = attempt(user.bind_floating_ip(&id, &self.id, address)).await? {
                self.explain("floating_ips", &refusal.message);
            }
        }
        Ok(())
    }
}
