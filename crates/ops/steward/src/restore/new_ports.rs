//! The ports of a server that is restored as a new one.
//!
//! A port begins without an address or a security group, and so admits nothing. It then gets its saved fields
//! one by one, with the user's rights, so that a refusal costs only that field.

use super::audit::{Audit, Successor, attempt, comparable_port, port_label};
use super::leftovers::unless_gone;
use super::observer::{Declined, Observer};
use crate::cloud::{items, text};
use anyhow::{bail, ensure};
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
const NETWORK_IS_GONE: &str = "is gone, or is no longer shared with the project";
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
    /// The id or name of the network for the cards whose saved network cannot be used.
    pub other_network: Option<&'a str>,
}

/// The work on one port.
struct NewPort<'a> {
    all: &'a NewPorts<'a>,
    saved: &'a Value,
    id: IdOf<Port>,
    network: Network,
}

impl NewPorts<'_> {
    /// How the card's port would be related to the saved one.
    pub async fn relation_of(&self, card: &Card) -> anyhow::Result<Relation> {
        let Some(original) = unless_gone(self.admin.show::<Port>(&card.port.as_str().into()).await)? else {
            return Ok(Relation::Replacement);
        };

        // A port that its user has made outlives its server, and still has the addresses.
        let is_waiting = original.device_id.is_empty() && self.is_own(&original.standard.project_id);
        Ok(if self.relation == Relation::Replacement && is_waiting { Relation::Same } else { Relation::Copy })
    }

    /// An external network is visible to all, but takes only its owner's ports.
    async fn takes_ports(&self, network: &Network) -> anyhow::Result<bool> {
        let is_open = !network.external || network.shared || self.is_own(&network.standard.project_id);
        Ok(is_open || self.user.backup_rights().await?.is_admin)
    }

    /// The saved network, or else the one that the user has named.
    pub async fn choose_network(&self, saved: &Value) -> anyhow::Result<Network> {
        let saved_id = text(&saved["network_id"]);
        if let Some(network) = unless_gone(self.user.show::<Network>(&saved_id.into()).await)?
            && self.takes_ports(&network).await?
        {
            return Ok(network);
        }

        let Some(wanted) = self.other_network else {
            bail!(Declined {
                reason: format!("the server needs another network, since {saved_id} {NETWORK_IS_GONE}"),
                advice: "name one with --network",
            });
        };

        let mut found = self.user.list::<Network>(&[]).await?;
        found.retain(|network| network.id.as_str() == wanted || network.name == wanted);
        ensure!(
            found.len() <= 1,
            Declined::because(format!("several networks are named {wanted:?}: give an id"))
        );
        if let Some(network) = found.pop()
            && self.takes_ports(&network).await?
        {
            return Ok(network);
        }
        bail!(Declined::because(format!("the project can use no network {wanted:?}")))
    }

    /// A port like the saved one.
    pub async fn restore(
        &self,
        saved: &Value,
        card: &Card,
        created: &mut Created,
    ) -> anyhow::Result<Successor> {
        let relation = self.relation_of(card).await?;
        if relation == Relation::Same {
            return Ok(Successor { id: card.port.clone(), relation });
        }

        let network = self.choose_network(saved).await?;
        let id = self.create(saved, &network).await?;
        created.ports.push(id.to_string());
        self.observer.created(created).await?;

        let port = NewPort { all: self, saved, id, network };
        port.explain("network_id", &format!("the network {NETWORK_IS_GONE}"));
        port.set_filters().await?;
        port.set_mac_address().await?;
        port.set_fixed_ips().await?;
        port.set_plain_fields().await?;
        if relation == Relation::Replacement {
            port.set_dns_name(card).await?;
            port.bind_floating_ips(card).await?;
        }
        Ok(Successor { id: port.id.to_string(), relation })
    }

    fn is_own(&self, project: &str) -> bool {
        project == self.user.project.as_str()
    }

    async fn create(&self, saved: &Value, network: &Network) -> anyhow::Result<IdOf<Port>> {
        let mut fields = Map::new();
        for field in ["name", "description", "admin_state_up"] {
            fields.insert(field.into(), saved[field].clone());
        }
        fields.insert("network_id".into(), network.id.as_str().into());
        fields.insert("security_groups".into(), json!([]));
        fields.insert("fixed_ips".into(), json!([]));

        Ok(self.user.recreate_port(fields).await?)
    }

    /// Why a saved floating IP cannot lead to a new port.
    async fn floating_ip_obstacle(&self, id: &str) -> anyhow::Result<Option<&'static str>> {
        let floating = unless_gone(self.user.show::<FloatingIp>(&id.into()).await)?;
        Ok(match floating.filter(|floating| self.is_own(&floating.standard.project_id)) {
            None => Some("the project no longer has the floating IP"),
            Some(floating) if floating.port_id.is_some() => Some("it leads to another port"),
            Some(_) => None,
        })
    }

    /// A project's ports may share a DNS name, and a new one would draw a part of the other's traffic.
    async fn is_dns_name_taken(&self, name: &Value, network: &Network) -> anyhow::Result<bool> {
        let neighbours = self.user.list::<Port>(&[("network_id", network.id.as_str())]).await?;
        Ok(neighbours.iter().any(|port| *name == port.dns_name))
    }

    /// For a dry run: names what the card's new port would lack. Gives the id of its network.
    pub async fn foresee_losses(&self, saved: &Value, card: &Card) -> anyhow::Result<String> {
        let relation = self.relation_of(card).await?;
        if relation == Relation::Same {
            return Ok(text(&saved["network_id"]).to_owned());
        }

        let lose = |field: &str, reason: &str| {
            self.observer.leave_out(&format!("the {field} of {}", port_label(saved)), reason);
        };
        let network = self.choose_network(saved).await?;
        if saved["network_id"] != network.id.as_str() {
            lose("network_id", &format!("the network {NETWORK_IS_GONE}"));
        }
        for group in items(&saved["security_groups"]).iter().map(text) {
            if unless_gone(self.user.show::<Group>(&group.into()).await)?.is_none() {
                lose("security_groups", &format!("the group {group} is gone"));
            }
        }

        if let Some(policy) = saved["qos_policy_id"].as_str()
            && unless_gone(self.user.find_qos_policy(policy).await)?.is_none()
        {
            lose("qos_policy_id", "the policy is gone, or the project may not use it");
        }

        let has_pairs = !items(&saved["allowed_address_pairs"]).is_empty();
        if has_pairs
            && !self.is_own(&network.standard.project_id)
            && !self.user.backup_rights().await?.is_admin
        {
            lose("allowed_address_pairs", "only the network's owner may set them");
        }

        // All else stays with an original that still exists.
        if relation == Relation::Copy {
            return Ok(network.id.to_string());
        }

        let dns_name = &saved["dns_name"];
        let is_chosen = !card.is_named_after_server && !text(dns_name).is_empty();
        if is_chosen && self.is_dns_name_taken(dns_name, &network).await? {
            lose("dns_name", "another port has it");
        }

        let neighbours = self.admin.list::<Port>(&[("network_id", network.id.as_str())]).undecoded().await?;
        let neighbours = items(&neighbours);
        if neighbours.iter().any(|port| port["mac_address"] == saved["mac_address"]) {
            lose("mac_address", "another port has it");
        }
        for fixed in items(&saved["fixed_ips"]) {
            if !network.subnets.iter().any(|subnet| fixed["subnet_id"] == subnet.as_str()) {
                lose("fixed_ips", "its subnet is gone");
            } else if neighbours.iter().any(|port| items(&port["fixed_ips"]).contains(fixed)) {
                lose("fixed_ips", "another port has it");
            }
        }
        if !saved["trunk_details"].is_null() {
            lose("trunk_details", "a trunk is not made anew");
        }

        let floating = card.floating_ips.iter().map(|floating| ("floating_ips", &floating.id));
        let forwarded = card.port_forwardings.iter().map(|rule| ("port_forwardings", &rule.floating_ip));
        for (field, id) in floating.chain(forwarded) {
            if let Some(reason) = self.floating_ip_obstacle(id).await? {
                lose(field, reason);
            }
        }
        Ok(network.id.to_string())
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

        // Its subnets were replaced, or its network.
        if granted.is_empty()
            && !saved.is_empty()
            && let Some(subnet) = self.network.subnets.first()
        {
            self.add_any_address(&mut granted, &json!(subnet.as_str())).await?;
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

        if self.all.is_dns_name_taken(name, &self.network).await? {
            self.explain("dns_name", "another port has it");
            return Ok(());
        }
        self.set_or_explain(self.all.user, "dns_name", name).await
    }

    /// A floating IP that the project still has, and that leads nowhere else.
    async fn free_floating_ip(&self, id: &str, field: &str) -> anyhow::Result<Option<IdOf<FloatingIp>>> {
        let Some(obstacle) = self.all.floating_ip_obstacle(id).await? else { return Ok(Some(id.into())) };
        self.explain(field, obstacle);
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
