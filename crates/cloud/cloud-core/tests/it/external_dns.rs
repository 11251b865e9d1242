//! The jobs that publish the names of floating IPs. The script `cloud/other_services` runs them against
//! Designate.

use crate::world::World;
use cloud_core::jobs::{JobOutcome, JobSpec, JobTransition};
use cloud_core::network::external_dns::{DesignateOptions, DnsJob, NO_ZONE};
use cloud_core::{CloudEvent, Options};
use http_core::Method::{Delete, Get, Post, Put};
use replica::Event;
use serde_json::{Value, json};
use std::time::Duration;

/// A routed network with the domain `example.org.`, and its port `web`.
struct Rig {
    w: World,
    external: String,
    network: String,
    port: String,
}

fn create(w: &mut World, kind: &str, fields: Value) -> String {
    w.post(&format!("/network/v2.0/{kind}s"), json!({kind: fields}))[kind]["id"].as_str().unwrap().to_owned()
}

fn failed(why: &str, again: bool) -> JobOutcome {
    JobOutcome::Failed { why: why.into(), again }
}

impl Rig {
    fn new(designate: Option<DesignateOptions>) -> Rig {
        let mut w = World::with(2, Options { designate, ..Options::default() });
        let external = create(&mut w, "network", json!({"router:external": true}));
        create(&mut w, "subnet", json!({"network_id": external, "ip_version": 4, "cidr": "192.0.2.0/24"}));
        let router = create(&mut w, "router", json!({"external_gateway_info": {"network_id": external}}));

        let network = create(&mut w, "network", json!({"dns_domain": "example.org."}));
        let subnet =
            create(&mut w, "subnet", json!({"network_id": network, "ip_version": 4, "cidr": "10.0.0.0/24"}));
        let port = create(&mut w, "port", json!({"network_id": network, "dns_name": "web"}));

        let path = format!("/network/v2.0/routers/{router}/add_router_interface");
        w.ok(&w.admin.clone(), Put, &path, json!({"subnet_id": subnet}));
        Rig { w, external, network, port }
    }

    fn floating(&mut self, mut fields: Value) -> String {
        fields["floating_network_id"] = json!(self.external);
        fields["floating_ip_address"] = json!("192.0.2.9");
        create(&mut self.w, "floatingip", fields)
    }

    fn update(&mut self, kind: &str, id: &str, fields: Value) {
        self.w.ok(&self.w.admin.clone(), Put, &format!("/network/v2.0/{kind}s/{id}"), json!({kind: fields}));
    }

    fn delete(&mut self, floating: &str) {
        self.w.ok(
            &self.w.admin.clone(),
            Delete,
            &format!("/network/v2.0/floatingips/{floating}"),
            Value::Null,
        );
    }

    /// Lets a minute pass, ends the jobs that have begun with this outcome, and describes them.
    fn run(&mut self, outcome: &JobOutcome) -> Vec<String> {
        self.w.now = self.w.now + Duration::from_secs(60);
        self.w.tick();

        let mut jobs = Vec::new();
        for (member, turn) in std::mem::take(&mut self.w.turns) {
            let JobTransition::Begin(number, JobSpec::Dns(job)) = turn else { continue };
            self.w.event(member, Event::Own(CloudEvent::JobDone(number, outcome.clone())));
            jobs.push(match job {
                DnsJob::Publish { name, .. } => format!("+{} {}", name.fqdn, name.address),
                DnsJob::Withdraw(name) => format!("-{}", name.fqdn),
            });
        }

        jobs
    }

    /// All jobs, until none is left.
    fn settle(&mut self) -> Vec<String> {
        std::iter::from_fn(|| Some(self.run(&JobOutcome::Done)).filter(|jobs| !jobs.is_empty()))
            .flatten()
            .collect()
    }

    fn health(&mut self) -> Vec<String> {
        let health = self.w.ok(&self.w.admin.clone(), Get, "/compute/operator/health", Value::Null);
        let line = |check: &Value| format!("{}: {}", check["code"], check["message"]).replace('"', "");
        health["checks"].as_array().unwrap().iter().map(line).filter(|line| line.contains("DNS")).collect()
    }
}

const NOTHING: [&str; 0] = [];

#[test]
fn an_address_has_the_name_of_its_port_in_the_domain_of_that_ports_network() {
    let mut rig = Rig::new(Some(DesignateOptions::default()));
    let port = rig.port.clone();
    let network = rig.network.clone();
    let floating = rig.floating(json!({}));
    assert_eq!(rig.settle(), NOTHING);

    rig.update("floatingip", &floating, json!({"port_id": port}));
    assert_eq!(rig.settle(), ["+web.example.org. 192.0.2.9"]);

    rig.update("port", &port, json!({"dns_name": "db"}));
    assert_eq!(rig.settle(), ["-web.example.org.", "+db.example.org. 192.0.2.9"]);

    rig.update("network", &network, json!({"dns_domain": "example.com."}));
    assert_eq!(rig.settle(), ["-db.example.org.", "+db.example.com. 192.0.2.9"]);

    rig.update("floatingip", &floating, json!({"port_id": null}));
    assert_eq!(rig.settle(), ["-db.example.com."]);
    assert!(rig.w.members[0].state().network.publications.is_empty());
}

#[test]
fn its_own_name_comes_first_and_is_withdrawn_by_the_next_leader() {
    let mut rig = Rig::new(Some(DesignateOptions::default()));
    let floating =
        rig.floating(json!({"port_id": rig.port, "dns_name": "www", "dns_domain": "example.com."}));

    // The record may have been made although no answer came.
    assert_eq!(rig.run(&failed("no answer", true)), ["+www.example.com. 192.0.2.9"]);
    rig.delete(&floating);
    rig.w.elect(1);
    assert_eq!(rig.settle().last().unwrap(), "-www.example.com.");

    let half = json!({"floatingip": {"floating_network_id": rig.external, "dns_name": "www"}});
    assert_eq!(rig.w.call(&rig.w.admin.clone(), Post, "/network/v2.0/floatingips", half).status, 400);
}

#[test]
fn a_failure_stands_in_health_until_a_repetition_succeeds() {
    let mut rig = Rig::new(Some(DesignateOptions::default()));
    let floating = rig.floating(json!({"port_id": rig.port}));
    let line =
        |code: &str, end: &str| format!("{code}: 192.0.2.9 (floating IP): web.example.org. is not {end}");

    rig.run(&failed("no answer", true));
    assert_eq!(rig.health(), [line("CLOUD_DNS_FAILED", "published: no answer")]);
    rig.run(&failed("taken", false));
    assert_eq!(rig.health(), [line("CLOUD_DNS_REFUSED", "published: taken")]);
    rig.run(&failed(NO_ZONE, false));
    assert_eq!(rig.health(), NOTHING, "the domain may be meant for the network alone");
    assert_eq!(rig.settle().len(), 1);

    rig.delete(&floating);
    rig.run(&failed("no answer", true));
    assert_eq!(rig.health(), [line("CLOUD_DNS_FAILED", "withdrawn: no answer")]);
    assert_eq!(rig.settle().len(), 1);
    assert_eq!(rig.health(), NOTHING);
}

#[test]
fn nothing_is_published_without_designate() {
    let mut rig = Rig::new(None);
    rig.floating(json!({"port_id": rig.port}));
    assert_eq!(rig.settle(), NOTHING);
}
