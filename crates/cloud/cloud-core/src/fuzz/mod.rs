//! For the fuzzer: whatever a client sends, there is an answer, and no panic.

mod scene;

pub use scene::{Scene, of_admin, of_member};

use crate::wire::{Edge, ForwardedRequest, ForwardedResponse};
use bytes::Bytes;
use cloud_state::identity::{Scope, Token};
use http_core::{Answer, Method, Request};
use replica::{Event, Machine};
use scene::{NOW, cloud};
use tls_core::bundle::{Bundle, Converted};

/// The text as a token, and the bytes as what is inside of one.
pub fn fuzz_token(data: &[u8]) {
    let c = cloud();
    let keys = &c.state().identity.keys;
    let _ = Token::open(keys, &String::from_utf8_lossy(data));
    if let Ok(token) = denc::from_bytes_exact::<Token>(&Bytes::copy_from_slice(data)) {
        assert_eq!(Token::open(keys, &token.seal(keys, [0; 16])), Some(token.clone()));
        let _ = c.state().identity.caller(&token, NOW);
    }
}

/// Samples for [`fuzz_token`].
pub fn token_samples() -> Vec<Vec<u8>> {
    let token = Token {
        user: "u".into(),
        scope: Scope::Project("p".into()),
        methods: vec!["password".into()],
        issued: 1,
        expires: 2,
        audit: vec!["a".into()],
        credential: None,
        trust: None,
        session_end: None,
    };
    let sealed = token.seal(&cloud().state().identity.keys, [1; 16]);
    vec![sealed.into_bytes(), denc::to_bytes(&token, denc::Features::ALL).to_vec()]
}

/// Up to three requests in a [`Scene`]. The administrator repeats those that a member is refused.
pub fn fuzz_request(data: &[u8]) {
    let mut scene = Scene::default();
    for line in String::from_utf8_lossy(data).lines().take(3) {
        for user in ["member", "admin"] {
            let answer = scene.call(user, line);
            let status = answer.status;
            // Neutron answers so when no VLAN is free.
            let is_exhausted =
                status == 503 && answer.value()["NeutronError"]["type"] == "NoNetworkAvailable";
            assert!(matches!(status, 200..=499 | 501) || is_exhausted, "{line}: {status}");
            if status < 400 {
                break;
            }
        }

        assert_eq!(scene.state().faults(), [""; 0], "{line}");
    }
}

/// Samples for [`fuzz_request`].
pub fn request_samples() -> Vec<Vec<u8>> {
    let samples = [
        "POST /v3/auth/tokens {\"auth\":{\"identity\":{\"methods\":[\"password\"],\"password\":{\"user\":{\"name\":\"admin\",\"domain\":{\"id\":\"default\"},\"password\":\"x\"}}},\"scope\":{\"system\":{\"all\":true}}}}",
        "PATCH /v3/users/$admin {\"user\":{\"default_project_id\":null,\"description\":\"d\"}}",
        "POST /v3/projects {\"project\":{\"name\":\"p\",\"tags\":[\"a\"],\"parent_id\":\"default\",\"is_domain\":false}}",
        "PATCH /v3/domains/default {\"domain\":{\"options\":{\"immutable\":true},\"enabled\":false}}",
        "POST /v3/users/$admin/application_credentials {\"application_credential\":{\"name\":\"c\",\"roles\":[{\"name\":\"admin\"}],\"expires_at\":\"2099-01-01T00:00:00Z\",\"access_rules\":[{\"service\":\"identity\",\"method\":\"GET\",\"path\":\"/**\"}]}}",
        "POST /v3/endpoints {\"endpoint\":{\"interface\":\"public\",\"service_id\":\"x\",\"url\":\"$(project_id)s\"}}",
        "GET /v3/role_assignments?effective&include_names=True&user.id=$admin",
        r#"POST /v3/ec2tokens {"ec2Credentials":{"access":"a","signature":"s","verb":"PUT","host":"h:1","path":"/","params":{"SignatureVersion":"2"}}}"#,
        "GET /v3/auth/catalog",
        "PUT /v3/regions/a%20b {\"region\":{\"parent_region_id\":\"RegionOne\"}}",
        "DELETE /v3/domains/default",
        "POST /compute/v2.1/os-keypairs {\"keypair\":{\"name\":\"k\",\"public_key\":\"ssh-rsa AAAA\"}}",
        "GET /placement/allocation_candidates?resources=VCPU:1&required=A,!B&member_of=in:a,b&limit=1",
        "PUT /image/v2/uploads {\"ticket\":\"t\",\"content\":{\"size\":1,\"checksum\":\"\",\"sha512\":\"\"}}",
        r#"POST /compute/agents/node/told {"host":{"address":"::1","vcpus":1,"memory_mib":1,"disk_gib":1,"hypervisor":"QEMU","version":1},"wired":["$os-interface"],"servers":[{"id":"$servers","wish":2,"done":false,"power":"off","started":1,"ended":true,"tries":9}]}"#,
        r#"POST /compute/agents/node/sync {"version":"v","generations":[1],"replies":[{"id":1,"said":{"Err":"no"}}]}"#,
        r#"POST /compute/agents/node/questions [{"id":1,"said":{"Ok":"text"}}]"#,
        r#"POST /compute/agents/node/load {"guests":{"$servers":1500},"available_mib":1,"usage":{"$servers":[1,2,3,4,5,6,7]},"status":{"version":"1","kernel":"1","memory_used":8589934592}}"#,
        r#"POST /compute/agents/node/ceph-addresses ["192.0.2.1","::1"]"#,
        r#"POST@29 /compute/v2.1/servers/$servers/action {"evacuate":{"host":"node","force":true}}"#,
    ];
    let written = samples.into_iter().chain(of_member()).chain(of_admin()).map(str::to_owned);
    written.chain(Scene::default().of_other_routes()).map(String::into_bytes).collect()
}

/// Messages between members.
pub fn fuzz_wire(data: &[u8]) {
    let bytes = Bytes::copy_from_slice(data);
    if let Ok(request) = denc::from_bytes_exact::<ForwardedRequest>(&bytes) {
        let again = denc::to_bytes(&request, denc::Features::ALL);
        assert_eq!(
            denc::from_bytes_exact::<ForwardedRequest>(&again).expect("what was encoded decodes"),
            request
        );
        let mut c = cloud();
        c.handle(NOW, Event::Opened(1 << 62, Edge));
        c.handle(NOW, Event::Message(1 << 62, replica::message(&request)));
    }

    let _ = denc::from_bytes_exact::<ForwardedResponse>(&bytes);
}

/// Samples for [`fuzz_wire`].
pub fn wire_samples() -> Vec<Vec<u8>> {
    let request = ForwardedRequest(Request::new(Method::Post, "/v3/auth/tokens"));
    let response = ForwardedResponse(Answer::empty(204).with("a", "b").into());
    vec![
        denc::to_bytes(&request, denc::Features::ALL).to_vec(),
        denc::to_bytes(&response, denc::Features::ALL).to_vec(),
    ]
}

/// A bundle's text stands for its PEM. One with `damaged` in it is refused, and one with `brief` ends a day
/// after the scene's time.
fn converted(bundle: &Bundle) -> Result<Converted, String> {
    let pem = match bundle {
        Bundle::Pem(identity) => format!("{}{}", identity.chain, identity.key),
        Bundle::Pkcs12(bytes) | Bundle::Authorities(bytes) | Bundle::Revocations(bytes) => {
            String::from_utf8_lossy(bytes).into_owned()
        }
    };
    if pem.contains("damaged") {
        return Err("it is damaged".into());
    }

    let days = if pem.contains("brief") { 1 } else { 365 };
    let not_after = i64::from(NOW.sec) + days * 86_400;
    Ok(Converted { pem, validity: tls_core::Validity { names: vec!["www.example.com".into()], not_after } })
}

/// Work on certificates where there is no randomness: each is a text, and the operator's is refused.
pub fn tls_without_keys(work: &tls_core::work::Work) -> crate::WorkResult {
    use tls_core::work::{Output, Work};
    let named =
        |name: &str| tls_core::Identity { chain: format!("{name} chain"), key: format!("{name} key") };
    crate::WorkResult::Tls(match work {
        Work::CreateCas => {
            let fingerprint = tls_core::Fingerprint::of(b"api chain");
            Ok(Output::Cas(tls_core::Authorities {
                api: named("api"),
                fingerprint,
                console: named("console"),
            }))
        }
        Work::Check(_) => Err("it is no certificate".into()),
        Work::Issue { ca, address } => Ok(Output::Issued(named(&format!("{address} by {}", ca.chain)))),
        Work::Convert { bundle, .. } => converted(bundle).map(Output::Converted),
        Work::KeyPair { is_x509, .. } => {
            let certificate = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
            let chain = if *is_x509 { certificate } else { "ssh-rsa AAAAB3NzaC1yc2E=" }.to_owned();
            Ok(Output::KeyPair(tls_core::Identity { chain, ..named("user") }))
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "slow: CI runs it"]
    fn the_samples_are_what_they_shall_be() {
        token_samples().iter().for_each(|s| fuzz_token(s));
        request_samples().iter().for_each(|s| fuzz_request(s));
        wire_samples().iter().for_each(|s| fuzz_wire(s));
    }
}
