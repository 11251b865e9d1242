//! The plans of the iSCSI gateways.

use super::{SPEC, apply, has_in_order, host, plan, running};
use deploy_core::facts::{Package, State};
use deploy_core::spec::Spec;
use deploy_core::{Daemon, Planner, Stage, Step, files};

#[test]
fn iscsi_gateways_share_an_address_which_the_clouds_backends_hand_out() {
    let mut world = running();
    let hosts = SPEC.replacen("'mon'", "'mon', 'iscsi'", 2).replacen("'mon'", "'mon', 'cloud'", 1);
    let file = |address: &str, more: &str| {
        format!("iscsi_pools = ['san']\niscsi_address = '{address}'\n{more}\n{hosts}")
    };
    let backends = "backends.fast = {}\nbackends.san.target_protocol = 'iscsi'\n\
                    backends.single.target_ip_address = '10.0.0.1'";
    let spec = file("10.0.0.9", backends);

    // One after the other, and before the cloud names the address.
    let steps = [
        "a: run the iSCSI gateway at 10.0.0.0, with the shared address 10.0.0.9; \n",
        "b: run the iSCSI gateway at 10.0.0.1, with the shared address 10.0.0.9; \n",
        "configure the backends",
    ];
    has_in_order(&apply(&world, &spec), &steps);

    let mut planner = Planner::new(&world);
    planner.apply(&Spec::parse(&spec).unwrap()).unwrap();
    let plan = planner.finish();
    let warnings: Vec<_> = plan.warnings.iter().filter(|(_, text)| text.contains("one gateway")).collect();
    assert!(matches!(warnings[..], [(_, text)] if text.starts_with("backend single ")), "{warnings:?}");

    let mut conf = String::new();
    for stage in &plan.stages {
        let Stage::Hosts(all) = stage else { continue };
        for step in all.values().flatten() {
            if let Step::ApplyBackends(backends) = step {
                assert!(backends.files().contains(&files::ISCSI.to_owned()));
                conf = backends.cinder_conf();
            }
        }
    }
    let portals: Vec<&str> =
        conf.lines().filter(|l| l.starts_with('[') || l.contains("_ip_address")).collect();
    let expected = [
        "[DEFAULT]",
        "[fast]",
        "[san]",
        r#"target_ip_address = "10.0.0.9""#,
        r#"target_secondary_ip_addresses = "10.0.0.0,10.0.0.1""#,
        "[single]",
        r#"target_ip_address = "10.0.0.1""#,
    ];
    assert_eq!(portals, expected);

    for bad in [
        format!("iscsi_address = '10.0.0.9'\n{SPEC}"),
        file("127.0.0.9", ""),
        file("10.0.1.9", "public_network = '10.0.0.0/24'"),
        file("10.0.0.255", "public_network = '10.0.0.0/24'"),
        file("10.0.0.9", "cloud_address = '10.0.0.9'"),
    ] {
        assert!(Spec::parse(&bad).unwrap_err().contains("iscsi_address"), "{bad}");
    }
    assert!(Spec::parse(&file("10.0.0.9", "public_network = '10.0.0.0/24'")).is_ok());
    has_in_order(&apply(&world, &file("10.0.0.1", "")), &["refused: 10.0.0.1 is its own address"]);

    host(&mut world, "b").package = Package::Other;
    has_in_order(&apply(&world, &spec), &["refused: it has another build"]);
}

#[test]
fn iscsi_gateways_come_and_go_with_their_role_and_are_upgraded_after_the_osds() {
    let mut world = running();
    let with_role = SPEC.replacen("'mon'", "'mon', 'iscsi'", 2);
    let steps =
        ["use the pools one, two", "a: run the iSCSI gateway at 10.0.0.0", "b: run the iSCSI gateway"];
    has_in_order(&apply(&world, &format!("iscsi_pools = ['two', 'one']\n{with_role}")), &steps);

    for bad in [
        with_role.clone(),
        format!("iscsi_pools = ['one']\n{SPEC}"),
        format!("iscsi_pools = ['a, allow *']\n{with_role}"),
    ] {
        assert!(Spec::parse(&bad).unwrap_err().contains("iscsi_pools"), "{bad}");
    }

    host(&mut world, "a").daemons.push((Daemon::Iscsi, State::Running));
    has_in_order(&apply(&world, SPEC), &["a: retire iscsi"]);
    world.hosts.values_mut().flatten().for_each(|host| host.package = Package::Other);
    has_in_order(&plan(&world, |p| p.upgrade()), &["restart osd.2", "restart iscsi"]);
}
