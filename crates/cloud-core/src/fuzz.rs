//! For the fuzzer: whatever a client sends, there is an answer, and no panic.

use crate::here::{Ceph, Options};
use crate::identity::{First, Scope, Token};
use crate::machine::{Cloud, CloudEffect, CloudEvent};
use crate::wire::{Asked, Edge, Told};
use crate::work::{Done, Work};
use bytes::Bytes;
use http_core::{Answer, Method, Request};
use replica::{Effect, Event, Machine, QuorumInfo, Stored};
use types::Utime;

const NOW: Utime = Utime { sec: 1_800_000_000, nsec: 0 };

fn keys() -> Stored {
    let first = First { now: NOW, dice: [5; 32], password: "p".into(), region: "RegionOne".into() };
    Cloud::first(&[1; 32], &first)
}

/// A cloud of one member that serves.
fn cloud() -> Cloud {
    let mut c = Cloud::load(keys(), ["a".to_owned()].into(), &[1; 32], Options::default(), [2; 32]);
    c.handle(NOW, Event::Quorum(QuorumInfo::alone("a", 1, NOW)));
    c.handle(NOW, Event::Readable(true));
    c.handle(NOW, Event::Own(CloudEvent::Ceph(Ceph::default())));
    c
}

/// Gives the answer to one request; every password is right.
fn answer(c: &mut Cloud, request: Request) -> Option<Answer> {
    let mut events = vec![Event::Own(CloudEvent::Request(1, request))];
    let mut answer = None;
    while let Some(event) = events.pop() {
        for effect in c.handle(NOW, event) {
            match effect {
                Effect::Propose(p) => events.push(Event::Committed(p)),
                Effect::Own(CloudEffect::Answer(_, a)) => answer = Some(a),
                Effect::Own(CloudEffect::Work(number, work)) => {
                    let done = match work {
                        Work::Hash { .. } => Done::Hash("h".into()),
                        Work::Check { .. } => Done::Check(true),
                    };
                    events.push(Event::Own(CloudEvent::Done(number, done)));
                }
                _ => {}
            }
        }
    }
    answer
}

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
    };
    let sealed = token.seal(&cloud().state().identity.keys, [1; 16]);
    vec![sealed.into_bytes(), denc::to_bytes(&token, denc::Features::ALL).to_vec()]
}

/// A request of the administrator: the first line is method and path, the rest is the body. `$admin` in it is
/// the id of the user `admin`, `$project` that of his project, `$type` that of a volume type.
pub fn fuzz_request(data: &[u8]) {
    let mut c = cloud();
    let users = &c.state().identity.users;
    let admin = users.iter().next().map(|u| u.id.clone()).unwrap_or_default();
    let projects = c.state().identity.projects.iter().find(|p| p.name == "admin").map(|p| p.id.clone());
    let project = projects.clone().unwrap_or_default();
    let kind = c.state().volume.types.iter().next().map(|t| t.id.clone()).unwrap_or_default();
    let text = String::from_utf8_lossy(data).replace("$admin", &admin).replace("$project", &project);
    let text = text.replace("$type", &kind);
    let (line, body) = text.split_once('\n').unwrap_or((&text, ""));
    let (method, target) = line.split_once(' ').unwrap_or(("GET", line));
    let micros = u64::from(NOW.sec) * 1_000_000;
    let token = Token {
        user: admin,
        scope: Scope::Project(projects.unwrap_or_default()),
        methods: vec!["password".into()],
        issued: micros,
        expires: micros + 1,
        audit: vec!["a".into()],
        credential: None,
    };
    let token = token.seal(&c.state().identity.keys, [0; 16]);
    let mut r = Request::new(Method::parse(method).unwrap_or(Method::Post), target);
    r.headers = vec![("x-subject-token".into(), token.clone()), ("x-auth-token".into(), token)];
    r.port_of = "identity".into();
    r.body = body.to_owned().into();
    let answer = answer(&mut c, r).expect("every request has an answer");
    assert!(matches!(answer.status, 200..=499 | 501), "{line}: {}", answer.status);
}

/// Samples for [`fuzz_request`].
pub fn request_samples() -> Vec<Vec<u8>> {
    let samples = [
        "POST /v3/auth/tokens\n{\"auth\":{\"identity\":{\"methods\":[\"password\"],\"password\":{\"user\":{\"name\":\"admin\",\"domain\":{\"id\":\"default\"},\"password\":\"x\"}}},\"scope\":{\"system\":{\"all\":true}}}}",
        "POST /v3/users\n{\"user\":{\"name\":\"u\",\"password\":\"p\",\"options\":{},\"email\":\"e\",\"enabled\":true}}",
        "PATCH /v3/users/$admin\n{\"user\":{\"default_project_id\":null,\"description\":\"d\"}}",
        "POST /v3/projects\n{\"project\":{\"name\":\"p\",\"tags\":[\"a\"],\"parent_id\":\"default\",\"is_domain\":false}}",
        "PATCH /v3/domains/default\n{\"domain\":{\"options\":{\"immutable\":true},\"enabled\":false}}",
        "POST /v3/users/$admin/application_credentials\n{\"application_credential\":{\"name\":\"c\",\"roles\":[{\"name\":\"admin\"}],\"expires_at\":\"2099-01-01T00:00:00Z\",\"access_rules\":[{\"service\":\"identity\",\"method\":\"GET\",\"path\":\"/**\"}]}}",
        "POST /v3/endpoints\n{\"endpoint\":{\"interface\":\"public\",\"service_id\":\"x\",\"url\":\"$(project_id)s\"}}",
        "GET /v3/role_assignments?effective&include_names=True&user.id=$admin\n",
        "GET /v3/auth/catalog\n",
        "PUT /v3/regions/a%20b\n{\"region\":{\"parent_region_id\":\"RegionOne\"}}",
        "DELETE /v3/domains/default\n",
        "POST /compute/v2.1/flavors\n{\"flavor\":{\"id\":\"1\",\"name\":\"f\",\"ram\":\"64\",\"vcpus\":1,\"disk\":1,\"swap\":8}}",
        "POST /compute/v2.1/servers\n{\"server\":{\"name\":\"s\",\"flavorRef\":1,\"imageRef\":\"\",\"min_count\":\"2\",\"block_device_mapping_v2\":[{\"source_type\":\"blank\",\"destination_type\":\"local\",\"boot_index\":\"0\",\"volume_size\":1}],\"metadata\":{\"a\":\"b\"},\"user_data\":\"eA==\"},\"os:scheduler_hints\":{\"group\":\"x\"}}",
        "POST /compute/v2.1/os-keypairs\n{\"keypair\":{\"name\":\"k\",\"public_key\":\"ssh-rsa AAAA\"}}",
        "PUT /compute/v2.1/os-quota-sets/p?user_id=u\n{\"quota_set\":{\"ram\":\"5\",\"force\":true}}",
        "POST /compute/v2.1/os-aggregates\n{\"aggregate\":{\"name\":\"a\",\"availability_zone\":\"z\"}}",
        "POST /compute/agents\n{\"agent\":{\"host\":\"node-1\"}}",
        "GET /compute/v2.1/servers/detail?all_tenants=1&name=%5Ea&ip=1&status=ERROR&sort_key=uuid&limit=1&changes-since=2026-01-01T00:00:00Z\n",
        "GET /placement/allocation_candidates?resources=VCPU:1&required=A,!B&member_of=in:a,b&limit=1\n",
        "POST /image/v2/images\n{\"name\":\"i\",\"disk_format\":\"raw\",\"container_format\":\"bare\",\"tags\":[\"a\"],\"os_distro\":\"x\",\"min_disk\":1}",
        "GET /image/v2/images?sort=name:asc&limit=2&created_at=gt:2026-01-02T03:04:05Z&size_min=1&tag=a\n",
        "PUT /image/v2/uploads\n{\"ticket\":\"t\",\"content\":{\"size\":1,\"checksum\":\"\",\"sha512\":\"\"}}",
        "POST /volume/v3/$project/volumes\n{\"volume\":{\"size\":\"1\",\"name\":\"v\",\"volume_type\":\"$type\",\"metadata\":{\"k\":\"v\"},\"availability_zone\":null}}",
        "GET /volume/v3/$project/volumes/detail?all_tenants=1&metadata={'k':'v'}&offset=1&sort_key=size\n",
        "POST /volume/v3/$project/types/$type/extra_specs\n{\"extra_specs\":{\"multiattach\":\"<is> True\"}}",
        "PUT /volume/v3/$project/os-quota-sets/$project\n{\"quota_set\":{\"volumes\":-1,\"gigabytes\":\"5\"}}",
        "POST /volume/v3/$project/qos-specs\n{\"qos_specs\":{\"name\":\"q\",\"consumer\":\"both\",\"a\":\"b\"}}",
        "POST /network/v2.0/networks\n{\"network\":{\"name\":\"n\",\"shared\":true,\"mtu\":1400,\"provider:network_type\":\"vxlan\",\"provider:segmentation_id\":7}}",
        "POST /network/v2.0/subnetpools\n{\"subnetpool\":{\"name\":\"p\",\"prefixes\":[\"10.0.0.0/8\",\"10.1.0.0/16\"],\"default_prefixlen\":\"26\",\"is_default\":true,\"default_quota\":9}}",
        "POST /network/v2.0/security-groups\n{\"security_groups\":[{\"name\":\"g\"},{\"name\":\"h\"}]}",
        "POST /network/v2.0/routers\n{\"router\":{\"external_gateway_info\":{\"network_id\":\"x\",\"external_fixed_ips\":[{\"ip_address\":\"10.0.0.1\"}]},\"routes\":[]}}",
        "GET /network/v2.0/ports?fields=id&fixed_ips=ip_address=10.0.0.1&limit=2&marker=x&page_reverse=True&sort_key=id\n",
        "PUT /network/v2.0/quotas/x\n{\"quota\":{\"network\":-1}}",
    ];
    samples.iter().map(|s| s.as_bytes().to_vec()).collect()
}

/// Messages between members.
pub fn fuzz_wire(data: &[u8]) {
    let bytes = Bytes::copy_from_slice(data);
    if let Ok(asked) = denc::from_bytes_exact::<Asked>(&bytes) {
        let again = denc::to_bytes(&asked, denc::Features::ALL);
        assert_eq!(denc::from_bytes_exact::<Asked>(&again).expect("what was encoded decodes"), asked);
        let mut c = cloud();
        c.handle(NOW, Event::Opened(1 << 62, Edge));
        c.handle(NOW, Event::Message(1 << 62, replica::message(&asked)));
    }
    let _ = denc::from_bytes_exact::<Told>(&bytes);
}

/// Samples for [`fuzz_wire`].
pub fn wire_samples() -> Vec<Vec<u8>> {
    let asked = Asked(Request::new(Method::Post, "/v3/auth/tokens"));
    let told = Told(Answer::empty(204).with("a", "b"));
    vec![
        denc::to_bytes(&asked, denc::Features::ALL).to_vec(),
        denc::to_bytes(&told, denc::Features::ALL).to_vec(),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_samples_are_what_they_shall_be() {
        token_samples().iter().for_each(|s| fuzz_token(s));
        request_samples().iter().for_each(|s| fuzz_request(s));
        wire_samples().iter().for_each(|s| fuzz_wire(s));
    }
}
