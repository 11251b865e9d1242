//! What a balancer becomes on its host: rules, a configuration, and the verdicts of its monitors.

use super::settings::*;
use super::*;

fn item<T>(number: u8, parent: u8, settings: T) -> Item<T> {
    let id = |n: u8| format!("{n:08x}-0000-4000-8000-000000000000");
    Item { id: id(number), parent: id(parent), settings }
}

/// One listener, and a pool with members of these weights. The last is a backup.
fn balancer(protocol: Protocol, weights: &[u16]) -> Balancer {
    let pool = item(2, 0, Pool { protocol, algorithm: Algorithm::RoundRobin, persistence: None });
    let listener = Listener {
        protocol,
        port: 80,
        connection_limit: None,
        default_pool: Some(pool.id.clone()),
        allowed_cidrs: Vec::new(),
        insert_headers: BTreeMap::new(),
        timeouts: Timeouts::default(),
    };
    let member = |(n, weight): (u8, &u16)| {
        let (address, is_backup) = ([10, 0, 0, n].into(), usize::from(n) == 9 + weights.len());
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
    }
}

#[test]
fn shares_follow_the_weights_and_a_backup_waits_for_all_others() {
    let b = balancer(Protocol::Tcp, &[30, 10, 0, 1]);
    let choice = |down: &[usize]| {
        let health = down.iter().map(|n| (b.members[*n].id.clone(), false)).collect();
        let text = rules::rules(&b, &health).replace("-0000-4000-8000-000000000000", "");
        text.lines()
            .find_map(|line| Some(line.strip_prefix("numgen inc ")?.replace("goto member-000000", "")))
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
    let (kind, comparison) = (RuleType::Header, Comparison::EqualTo);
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
