//! Policies see a trusted proxy's client, and nobody else can claim an address or TLS.

use crate::rig::{Rig, element, policy, request};
use s3_core::{Request, Settings, TrustedProxies, Vault};
use serde_json::{Value, json};

const PROXY: [u8; 4] = [10, 0, 0, 1];
const STRANGER: [u8; 4] = [203, 0, 113, 9];

/// Everybody may read `bucket/key` under a condition.
fn behind_proxy(condition: Value) -> Rig {
    let proxies = TrustedProxies(vec!["10.0.0.0/24".parse().unwrap()]);
    let rig = Rig::new().another_gateway(Vault::new(b"master"), Settings { proxies, ..Settings::default() });
    rig.ok(request("PUT /bucket"), "");
    rig.ok(request("PUT /bucket/key"), "");

    let statement = json!({"Effect": "Allow", "Action": "s3:GetObject", "Condition": condition});
    rig.ok(request("PUT /bucket?policy"), policy(&[statement]));
    rig
}

fn from(peer: [u8; 4], line: &str) -> Request {
    Request { client: peer.into(), ..request(line) }
}

#[test]
fn the_client_is_the_last_hop_that_is_no_proxy() {
    let rig = behind_proxy(json!({"IpAddress": {"aws:SourceIp": "10.0.0.0/8"}}));
    for (peer, lines, status) in [
        (PROXY, &["10.1.1.1"][..], 200),
        (PROXY, &["203.0.113.9, [::ffff:10.1.1.1]:443"], 200),
        (PROXY, &["203.0.113.9"], 403),
        (PROXY, &["10.1.1.1, 203.0.113.9, 10.0.0.2"], 403),
        (PROXY, &["10.1.1.1", "203.0.113.9"], 403),
        (PROXY, &["10.1.1.1, unknown"], 403),
        (STRANGER, &["10.1.1.1"], 403),
    ] {
        let get =
            lines.iter().fold(from(peer, "GET /bucket/key"), |get, line| get.with("x-forwarded-for", line));
        assert_eq!(rig.send("", get, "").status, status, "{peer:?} {lines:?}");
    }
}

#[test]
fn only_a_proxy_vouches_for_tls() {
    let rig = behind_proxy(json!({"Bool": {"aws:SecureTransport": "true"}}));
    for (peer, is_tls, scheme, status) in [
        (PROXY, false, "https", 200),
        (PROXY, true, "http", 403),
        (PROXY, false, "https, http", 403),
        (STRANGER, false, "https", 403),
    ] {
        let get = Request { is_tls, ..from(peer, "GET /bucket/key") }.with("x-forwarded-proto", scheme);
        assert_eq!(rig.send("", get, "").status, status, "{peer:?} {scheme}");
    }

    for (scheme, code) in [("https", ""), ("http", "InvalidRequest")] {
        let put = crate::responses::with_customer_key(from(PROXY, "PUT /bucket/secret"));
        assert_eq!(element(&rig.send("alice", put.with("x-forwarded-proto", scheme), ""), "Code"), code);
    }
}
