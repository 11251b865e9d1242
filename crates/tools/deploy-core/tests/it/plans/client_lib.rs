//! Which hosts give their guests loligo's librbd.

use super::*;
use deploy_core::Step;

/// The hosts `a`, `b` and `c` have the library, and their agents use it or not.
fn with_agents(uses: [Option<bool>; 3]) -> World {
    let mut world = running();
    for (host, uses_client_lib) in world.hosts.values_mut().flatten().zip(uses) {
        host.has_client_lib = true;
        host.uses_client_lib = uses_client_lib;
    }
    world
}

/// The hosts whose agents get the library, if `a` has one more key.
fn users(world: &World, key: &str) -> String {
    let file = format!(
        "hosts.b = {{ roles = ['mon', 'compute'], osds = ['sdb'] }}
        hosts.c = {{ roles = ['mon', 'compute'], osds = ['sdb'] }}
        [hosts.a]
        roles = ['mon', 'cloud', 'compute']
        osds = ['sdb']
        {key}"
    );
    let mut planner = Planner::new(world);
    planner.apply(&Spec::parse(&file).unwrap()).unwrap();

    let mut names = String::new();
    for stage in planner.finish().stages {
        let Stage::Hosts(steps) = stage else { continue };
        for step in steps.into_values().flatten() {
            if let Step::StartAgent(name, flags) = step
                && flags.iter().any(|flag| flag == "--client-lib=/usr/lib/loligo")
            {
                names += &name;
            }
        }
    }
    names
}

#[test]
fn a_new_cloud_gets_the_library_where_the_package_has_it() {
    let mut world = with_agents([None; 3]);
    assert_eq!(users(&world, ""), "abc");
    assert_eq!(users(&world, "client_lib = false"), "bc");
    assert_eq!(users(&world, "hypervisor = 'fake'"), "bc");

    host(&mut world, "b").has_client_lib = false;
    assert_eq!(users(&world, ""), "ac");
}

#[test]
fn only_the_file_changes_a_hosts_library() {
    assert_eq!(users(&with_agents([Some(false), Some(true), Some(false)]), ""), "b");
    assert_eq!(users(&with_agents([Some(false); 3]), "client_lib = true"), "a");
    assert_eq!(users(&with_agents([Some(true); 3]), "client_lib = false"), "bc");
}

#[test]
fn a_new_host_follows_the_others() {
    for (uses, key, expected) in [
        ([Some(true), None, None], "", "abc"),
        ([Some(false), None, None], "", ""),
        ([Some(false), None, None], "client_lib = false", ""),
        ([Some(true), Some(false), None], "client_lib = true", "a"),
        ([Some(false), Some(true), None], "client_lib = false", "bc"),
    ] {
        assert_eq!(users(&with_agents(uses), key), expected, "{uses:?} {key}");
    }
}
