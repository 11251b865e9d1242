//! What a balancer becomes on its host: rules, a configuration, and the verdicts of its monitors.

use super::settings::*;
use super::*;

fn item<T>(number: u8, parent: u8, settings: T) -> Item<T> {
    let id = |n: u8| format!("{n:08x}-0000-4000-8000-000000000000");
    Item { id: id(number), parent: id(parent), settings }
}

/// One listener, and a pool with members of these weights. The last is a backup.
fn balancer(protocol: Protocol, weights: &[u16]) -> Balancer {
    let pool = item(2, 0, Pool { protocol, algorithm: Algorithm::RoundRobin, persistence: None, tls: None });
    let listener = Listener {
        protocol,
        port: 80,
        connection_limit: None,
        default_pool: Some(pool.id.clone()),
        allowed_cidrs: Vec::new(),
        insert_headers: BTreeMap::new(),
        header_spellings: BTreeMap::new(),
        timeouts: Timeouts::default(),
        tls: None,
    };

    let member = |(n, weight): (u8, &u16)| {
        let address = [10, 0, 0, n].into();
        let is_backup = usize::from(n) == 9 + weights.len();
        let (subnet, monitor_address, monitor_port, spellings) = Default::default();
        item(
            n,
            2,
            Member {
                address,
                port: 80,
                subnet,
                weight: *weight,
                is_backup,
                monitor_address,
                monitor_port,
                spellings,
            },
        )
    };

    Balancer {
        id: pool.parent.clone(),
        revision: 1,
        address: [10, 0, 0, 1].into(),
        interfaces: Vec::new(),
        listeners: vec![item(1, 0, listener)],
        pools: vec![pool],
        members: (10..).zip(weights).map(member).collect(),
        monitors: Vec::new(),
        policies: Vec::new(),
        rules: Vec::new(),
        files: BTreeMap::new(),
    }
}

#[test]
fn shares_follow_the_weights_and_a_backup_waits_for_all_others() {
    let b = balancer(Protocol::Tcp, &[30, 10, 0, 1]);
    let choice = |down: &[usize]| {
        let health = down.iter().map(|n| (b.members[*n].id.clone(), false)).collect();
        let text = rules::rules(&b, &health).replace("-0000-4000-8000-000000000000", "");
        text.lines()
            .find_map(|line| Some(line.strip_prefix("numgen inc ")?.replace("jump member-000000", "")))
    };

    assert_eq!(choice(&[]).unwrap(), "mod 4 vmap { 0-2 : 0a, 3 : 0b }");
    assert_eq!(choice(&[0]).unwrap(), "mod 1 vmap { 0 : 0b }");
    assert_eq!(choice(&[0, 1]).unwrap(), "mod 1 vmap { 0 : 0d }");
    assert_eq!(choice(&[0, 1, 3]), None);
    assert_eq!(proxy::configuration(&b), None);
}

#[test]
fn a_new_table_deletes_only_the_objects_that_it_lacks() {
    let [old, new] =
        [&[1, 1, 1][..], &[1, 0, 1]].map(|w| rules::rules(&balancer(Protocol::Udp, w), &Health::new()));
    let text = rules::replacement(&old, &new);
    let deleted: Vec<_> = text.lines().filter(|line| line.starts_with("delete")).collect();
    assert_eq!(deleted, ["delete chain inet balancer member-0000000b-0000-4000-8000-000000000000"]);
}

#[test]
fn users_text_is_no_configuration() {
    let text = "x\nprogram evil # \"$HOME\" %[env(HOME)] \\";
    let mut b = balancer(Protocol::Http, &[1]);
    b.policies.push(item(3, 1, Policy { position: 1, action: Action::Url(text.into(), 302) }));

    let kind = RuleType::Header;
    let comparison = Comparison::EqualTo;
    b.rules.push(item(
        4,
        3,
        Rule { kind, comparison, key: Some("k".into()), value: text.into(), is_inverted: false },
    ));

    let configuration = proxy::configuration(&b).unwrap();
    assert!(b.is_well_formed() && configuration.contains("\\x25\\x25\\x5b"));
    assert!(!["evil", "HOME", "#", "\""].iter().any(|word| configuration.contains(word)), "{configuration}");
    b.rules[0].settings.key = Some("k),lua".into());
    assert!(!b.is_well_formed());
}

#[test]
fn health_changes_after_enough_results_in_a_row() {
    let monitor = Monitor {
        kind: MonitorType::Tcp,
        delay: 1,
        timeout: 1,
        max_retries: 2,
        max_retries_down: 3,
        http: None,
    };

    let mut tracker = health::Tracker::default();
    let changes = "+--+---+-++".chars().map(|c| match tracker.note(&monitor, c == '+') {
        Some(true) => '+',
        Some(false) => '-',
        None => '.',
    });
    assert_eq!(changes.collect::<String>(), "+.....-...+");
    assert_eq!(health::statuses("200, 202"), Some(vec![200..=200, 202..=202]));
    assert!(["", "20", "204-200", "200-", "200,x"].iter().all(|text| health::statuses(text).is_none()));
}

#[test]
fn no_truncated_answer_of_the_kernel_causes_a_panic() {
    let message = counters::delete_request(7);
    for length in 0..message.len() {
        let mut stats = BTreeMap::new();
        counters::read(&message[..length], &mut stats);
        assert!(stats.is_empty());
    }
}

fn add_policy(b: &mut Balancer, action: Action, kind: RuleType, value: &str, is_inverted: bool) {
    let position = u8::try_from(b.policies.len()).unwrap() + 1;
    let rule = Rule { kind, comparison: Comparison::EqualTo, key: None, value: value.into(), is_inverted };
    b.policies.push(item(100 + position, 1, Policy { position: position.into(), action }));
    b.rules.push(item(200 + position, 100 + position, rule));
}

#[test]
fn rejections_come_first_and_a_disabled_pool_is_passed_over() {
    let mut b = balancer(Protocol::Http, &[1]);
    let to_pool = Action::Pool(b.pools[0].id.clone());
    for action in [Action::Pool("disabled".into()), to_pool, Action::Url("u".into(), 302), Action::Reject] {
        add_policy(&mut b, action, RuleType::Path, "/", false);
    }

    let configuration = proxy::configuration(&b).unwrap();
    let conditions: Vec<_> =
        configuration.lines().filter_map(|line| Some(line.split_once(" if ")?.1)).collect();
    assert_eq!(conditions, ["rule-3-0", "rule-2-0", "rule-1-0"]);
}

#[test]
fn a_rejection_has_no_more_exceptions_than_in_octavia() {
    let mut b = balancer(Protocol::Http, &[1]);
    add_policy(&mut b, Action::Reject, RuleType::HostName, "\"a\"", true);

    let configuration = proxy::configuration(&b).unwrap();
    let acls: Vec<_> = configuration.lines().filter(|line| line.starts_with("acl ")).collect();
    assert_eq!(acls, ["acl rule-0-0 req.hdr(host) -i -m str -- \\x61"]);
}

#[test]
fn a_probe_has_the_proxy_header_unless_it_has_a_target_of_its_own() {
    let mut b = balancer(Protocol::Proxy, &[1, 1, 1]);
    let kind = MonitorType::Tcp;
    let monitor = Monitor { kind, delay: 1, timeout: 1, max_retries: 1, max_retries_down: 1, http: None };
    b.monitors.push(item(3, 2, monitor));
    b.members[1].settings.monitor_port = Some(81);
    b.members[2].settings.monitor_address = Some([10, 0, 0, 99].into());

    let headers: Vec<_> = b.probes().into_values().map(|probe| probe.proxy_header).collect();
    assert_eq!(headers, [Some(health::ProxyHeader::V1), None, None]);

    let line = health::ProxyHeader::V1.bytes("[fd00::1]:9".parse().unwrap(), "[fd00::2]:80".parse().unwrap());
    assert_eq!(line, b"PROXY TCP6 fd00::1 fd00::2 9 80\r\n");
}

#[test]
fn replaced_proxies_are_bounded_by_their_memory() {
    const MIB: u64 = 1 << 20;
    assert_eq!(proxy::draining_count([8 * MIB; 100]), 100);
    assert_eq!(proxy::draining_count([8 * MIB; 200]), 128);
    assert_eq!(proxy::draining_count([2000 * MIB, MIB]), 1);
    assert_eq!(proxy::draining_count([proxy::worst_case_bytes(20 * MIB, 20_000); 50]), 3);
}

/// One whose listener ends TLS with the files of these names.
fn with_certificates(names: &[&str]) -> Balancer {
    let mut balancer = balancer(Protocol::Http, &[1]);
    let secret = |name: &&str| SecretRef { reference: "a user's\ntext".into(), file: (*name).into() };
    let listener = &mut balancer.listeners[0].settings;
    listener.protocol = Protocol::TerminatedHttps;
    listener.tls = Some(ListenerTls { sni: names.iter().map(secret).collect(), ..ListenerTls::default() });
    balancer.files = names.iter().map(|name| ((*name).into(), settings::Pem("hush".into()))).collect();
    balancer
}

#[test]
fn another_certificate_is_another_configuration() {
    let [old, new] = [["aa", "bb"], ["aa", "cc"]].map(|names| with_certificates(&names));
    let text = proxy::configuration(&old).unwrap();
    assert_ne!(Some(&text), proxy::configuration(&new).as_ref());
    assert!(!text.contains("user's") && !format!("{text}{old:?}").contains("hush"));

    let mut paths = BTreeMap::new();
    let mut last = String::new();
    for (number, (name, text)) in old.proxy_files().into_iter().enumerate() {
        last = tls::with_paths(&text, &paths);
        paths.insert(name, format!("/{number}"));
    }
    assert_eq!(last, "/0\n/1\n");
    assert!(tls::with_paths(&text, &paths).contains(" ssl crt-list /2 "));
}

#[test]
fn a_host_checks_the_texts_of_tls_itself() {
    assert!(with_certificates(&["aa"]).is_well_formed());
    assert!(!with_certificates(&["aa\nlua-load x"]).is_well_formed());

    let mut balancer = with_certificates(&["aa"]);
    balancer.listeners[0].settings.tls.as_mut().unwrap().common.ciphers =
        Some("AES128-SHA\nlua-load x".into());
    assert!(!balancer.is_well_formed());
}
