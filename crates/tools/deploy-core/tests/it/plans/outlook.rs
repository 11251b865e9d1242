//! What `deploy status` probes, and the warnings that no lab can cause.

use super::{host, running};
use deploy_core::conf::Conf;
use deploy_core::facts::State;
use deploy_core::outlook::{Answer, Readings, warnings};
use deploy_core::{Daemon, Planner};
use std::collections::BTreeMap;

#[test]
fn only_those_who_need_a_port_probe_it() {
    let mut world = running();
    let conf = format!("{}cluster_network = 10.1.0.0/24\n", world.conf.as_ref().unwrap().text());
    world.conf = Conf::parse(&conf).ok();
    host(&mut world, "a").addresses.push([10, 1, 0, 1].into());
    host(&mut world, "a").daemons.push((Daemon::Cloud, State::Running));
    host(&mut world, "b").daemons = vec![(Daemon::Agent, State::Running)];

    let endpoints = Planner::new(&world).endpoints();
    let of_a = |user| Vec::from_iter(endpoints.iter().filter(|e| e.host == "a").map(|e| e.ports_for(user)));
    assert_eq!(of_a("a"), [vec![3300, 5000, 5001, 6789, 6800, 7300], vec![6800, 7300]]);
    assert_eq!(of_a("b"), [vec![3300, 5000, 6789, 6800, 7300], vec![]]);
    assert_eq!(of_a("c"), [vec![3300, 6789, 6800, 7300], vec![6800, 7300]]);
}

#[test]
fn a_clock_is_compared_with_the_other_hosts_and_a_slow_link_is_no_skew() {
    // The deployer's clock is an hour behind.
    let answer = |lead: i64, delay: i64| {
        let asked = 3_600_000 + lead + delay;
        Answer {
            readings: Readings { clock: (asked, asked + 2000), ..Readings::default() },
            clock: (0, 2000 + 2 * delay),
        }
    };
    let hosts = [("a", answer(0, 1)), ("b", answer(40, 1)), ("c", answer(0, 3000)), ("d", answer(9000, 1))];
    let mut answers = BTreeMap::from(hosts.map(|(name, answer)| (name.to_owned(), answer)));
    answers.insert("e".into(), answer(-2000, 1));

    let found = ["a", "b", "c", "d", "e"].map(|name| warnings(name, &[], &answers).concat());
    assert_eq!(found[..3], [""; 3]);
    assert!(found[3].starts_with("its clock is 9.0 s ahead of that of a"), "{found:?}");
    assert!(found[4].starts_with("its clock is 2.0 s behind that of a"), "{found:?}");
}
