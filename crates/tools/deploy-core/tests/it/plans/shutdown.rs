//! `deploy shutdown`.

use super::{has_in_order, host, plan, running};
use deploy_core::facts::State;
use deploy_core::{Daemon, Failure, Planner, World};
use host_state::shutdown_order::OrderedGuest;

#[test]
fn guests_stop_after_the_cloud_and_before_the_storage_also_without_a_quorum() {
    let mut world = running();
    host(&mut world, "b").daemons.push((Daemon::Agent, State::Running));
    world.hosts.insert("c".into(), Err(Failure::new("no route", "")));
    world.hosts.values_mut().flatten().for_each(|host| host.cluster = None);

    let text = plan(&world, |p| p.shut_down(45));
    let steps = [
        "b: stop alerts and schedules; \n",
        "a: stop the cloud and its agents; b: stop the cloud and its agents; \n",
        "b: give the guests 45 s to shut down; \n",
        "stop the gateways; \n",
        "stop the file systems; \n",
        "a: power off; b: power off; \n",
        "it is left as it is: no route",
    ];
    has_in_order(&text, &steps);
}

#[test]
fn a_host_that_is_left_running_makes_the_shutdown_fail() {
    let failed_hosts = |world: &World| {
        let mut planner = Planner::new(world);
        planner.shut_down(45).unwrap();
        Vec::from_iter(planner.finish().failures.into_iter().filter_map(|failure| failure.host))
    };
    let mut world = running();
    assert!(failed_hosts(&world).is_empty());

    world.hosts.insert("c".into(), Err(Failure::new("no route", "")));
    assert_eq!(failed_hosts(&world), ["c"]);
}

#[test]
fn guests_stop_in_the_reverse_of_their_start_order_across_hosts() {
    let guest = |id: &str, order| OrderedGuest { id: id.to_owned(), project: "shop".to_owned(), order };
    let mut world = running();
    for (name, guests) in [("a", vec![guest("nfs", 1), guest("web", 3)]), ("b", vec![guest("db", 2)])] {
        host(&mut world, name).daemons.push((Daemon::Agent, State::Running));
        host(&mut world, name).ordered_guests = guests;
    }

    let steps = [
        "c: stop the cloud and its agents; \n",
        "a: give web 45 s to shut down first; \n",
        "b: give db 45 s to shut down first; \n",
        "a: give the guests 45 s to shut down; b: give the guests 45 s to shut down; \n",
    ];
    has_in_order(&plan(&world, |p| p.shut_down(45)), &steps);
}
