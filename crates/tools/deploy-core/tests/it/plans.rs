//! Plans and refusals for a cluster of three hosts. `tests/deploy` runs such plans on real ones.

mod acme;
mod client_lib;
mod drift;
mod drives;
mod iscsi;
mod last_copies;
mod osds;
mod outlook;
mod proxy;
mod replicas;
mod shutdown;
mod volumes;

use deploy_core::conf::Conf;
use deploy_core::cpu::{CpuChoice, CpuProposal, CpuReport, advice};
use deploy_core::disks::Record;
use deploy_core::facts::{Cluster, ConfigEntry, Host, Osd, Package, State};
use deploy_core::path_info::{PathInfo, PathKind};
use deploy_core::spec::Spec;
use deploy_core::{Daemon, Failure, MdsProgram, Networks, Planner, Stage, World, files};

const CONF: &str =
    "[global]\nfsid = F\nmon_initial_members = a, b, c\nmon_host = 10.0.0.0,10.0.0.1,10.0.0.2\n";
const SPEC: &str = "hosts.a = { roles = ['mon'], osds = ['sdb'] }
hosts.b = { roles = ['mon'], osds = ['sdb'] }
hosts.c = { roles = ['mon'], osds = ['sdb'] }";

fn blank(path: &str) -> PathInfo {
    PathInfo {
        path: path.into(),
        real: path.into(),
        drive: Some(path.into()),
        kind: PathKind::Disk,
        bytes: 1 << 40,
        ..PathInfo::default()
    }
}

/// Each host has a monitor, an OSD on sdb, and the blank disks sdc and sdd.
fn running() -> World {
    let mut world = World { conf: Conf::parse(CONF).ok(), new_fsid: "G".into(), ..World::default() };
    world.files =
        files::GATHERED.into_iter().chain([files::CONF, "backup-local.key"]).map(String::from).collect();

    let mut cluster = Cluster { fsid: "F".into(), ..Cluster::default() };
    for (n, name) in (0u8..).zip(["a", "b", "c"].map(String::from)) {
        let id = n.into();
        let ip = [10, 0, 0, n].into();
        let requested = "sdb".parse().unwrap();
        let record = Record {
            uuid: name.clone(),
            id: Some(id),
            is_ready: true,
            requested,
            home: "h".into(),
            block: Some("b".into()),
            journal: None,
            db: None,
            share: 0,
        };

        let sdb = PathInfo { osds: vec![record.clone()], owners: vec![record.clone()], ..blank("/dev/sdb") };
        let host = Host {
            hostname: name.clone(),
            addresses: vec![ip],
            memory_mib: 65_536,
            cpus: 16,
            package: Package::Same,
            conf: Some(CONF.into()),
            pushed: vec![CONF.into()],
            daemons: vec![(Daemon::Mon(name.clone()), State::Running), (Daemon::Osd(id), State::Running)],
            osds: vec![record],
            serves_disks: true,
            paths: vec![sdb, blank("/dev/sdc"), blank("/dev/sdd")],
            ..Host::default()
        };

        cluster.mons.push((name.clone(), ip));
        cluster.osds.push(Osd {
            id,
            uuid: name.clone(),
            host: Some(name.clone()),
            is_up: true,
            device_class: None,
        });
        cluster.buckets.insert(name.clone());
        world.hosts.insert(name, Ok(host));
    }

    world.hosts.values_mut().flatten().for_each(|host| host.cluster = Some(cluster.clone()));
    world
}

fn bare() -> World {
    let mut world = World { conf: None, files: [].into(), ..running() };
    for host in world.hosts.values_mut().flatten() {
        let Host { hostname, addresses, memory_mib, cpus, .. } = host.clone();
        *host =
            Host { hostname, addresses, memory_mib, cpus, paths: vec![blank("/dev/sdb")], ..Host::default() };
    }

    world
}

fn host<'w>(world: &'w mut World, name: &str) -> &'w mut Host {
    world.hosts.get_mut(name).unwrap().as_mut().unwrap()
}

fn osd_dies(world: &mut World, id: usize) {
    world.hosts.values_mut().flatten().flat_map(|h| &mut h.cluster).for_each(|c| c.osds[id].is_up = false);
}

/// A plan as text with one line a stage, or its refusal.
fn plan(world: &World, request: impl FnOnce(&mut Planner) -> Result<(), Failure>) -> String {
    let mut planner = Planner::new(world);
    if let Err(failure) = request(&mut planner) {
        return format!("refused: {}; {}", failure.why, failure.next);
    }

    let plan = planner.finish();
    let line = |stage: &Stage| match stage {
        Stage::Hosts(all) => {
            all.iter().flat_map(|(h, steps)| steps.iter().map(move |s| format!("{h}: {s}; "))).collect()
        }
        other => format!("{other:?}"),
    };

    plan.stages
        .iter()
        .map(line)
        .chain(plan.warnings.iter().map(|w| w.1.clone()))
        .collect::<Vec<_>>()
        .join("\n")
}

fn apply(world: &World, spec: &str) -> String {
    plan(world, |p| p.apply(&Spec::parse(spec).unwrap()))
}

#[track_caller]
fn has_in_order(text: &str, parts: &[&str]) {
    let mut rest = text;
    for part in parts {
        rest = rest.split_once(part).unwrap_or_else(|| panic!("no {part:?} in its place:\n{text}")).1;
    }
}

const IDLE: &str = "a: gather keys; \na: serve the web page at 10.0.0.0:8443; \
    b: serve the web page at 10.0.0.1:8443; c: serve the web page at 10.0.0.2:8443; \n\
    a: set targets, stores and schedules; \na: run the steward; b: run the steward; \
    c: run the steward; \na: keep a copy of the file in the cluster; \na: check the cluster's health; ";

#[test]
fn monitors_hosts_serve_the_web_page_unless_the_cloud_does_or_the_file_forbids_it() {
    let off = apply(&running(), &format!("dashboard = false\n{SPEC}"));
    assert!(off.contains("c: serve no web page") && !off.contains("8443"), "{off}");
    assert!(apply(&running(), &format!("dashboard_port = 9443\n{SPEC}")).contains("10.0.0.2:9443"));

    has_in_order(&apply(&bare(), SPEC), &["user for the disk jobs of b", "b: take the web page's disk jobs"]);
    assert!(off.contains("b: take no more disk jobs"), "{off}");

    let with_cloud = SPEC.replacen("'mon'", "'mon', 'cloud'", 1);
    assert!(!apply(&running(), &with_cloud).contains("web page"));
    assert!(apply(&running(), &format!("dashboard = true\n{with_cloud}")).contains("10.0.0.2:8443"));
}

#[test]
fn only_the_clouds_nodes_get_the_operator_tabs_key_and_the_file_can_withhold_it() {
    let with_cloud = SPEC.replacen("'mon'", "'mon', 'cloud'", 1);
    let granted = apply(&running(), &with_cloud);
    let steps =
        ["make the Operator tab's user", "a: write the Operator tab's key", "Delete(\"ceph.client.cloud-op"];
    has_in_order(&granted, &steps);
    assert_eq!(granted.matches("the Operator tab's key").count(), 1, "{granted}");
    has_in_order(&apply(&bare(), &with_cloud), &["b: take the web page's disk jobs"]);

    let withheld = format!("manage_from_cloud = false\n{with_cloud}");
    let steps = ["remove the Operator tab's user", "a: remove the Operator tab's key"];
    has_in_order(&apply(&running(), &withheld), &steps);
    assert!(!apply(&bare(), &withheld).contains("disk jobs"));

    assert!(Spec::parse(&format!("manage_from_cloud = false\n{SPEC}")).is_err());
}

#[test]
fn a_directory_is_connected_once_its_password_is_in_the_folder() {
    let table =
        "[ldap.corp]\nurl = 'ldaps://a.test'\nsuffix = 'dc=test'\nuser = 'u'\npassword_file = 'secret'";
    let spec = format!("{}\n{table}", SPEC.replacen("'mon'", "'mon', 'cloud'", 1));
    let mut world = running();
    has_in_order(&apply(&world, &spec), &["refused: secret is missing"]);

    world.files.insert("secret".into());
    has_in_order(&apply(&world, &spec), &["a: connect the domains [\"corp\"] to LDAP"]);
}

#[test]
fn the_steward_watches_each_web_page() {
    let watched = |spec: &str| {
        let world = running();
        let mut planner = Planner::new(&world);
        planner.apply(&Spec::parse(spec).unwrap()).unwrap();

        let mut names = Vec::new();
        for stage in planner.finish().stages {
            let Stage::Hosts(hosts) = stage else { continue };
            for step in hosts.into_values().flatten() {
                if let deploy_core::Step::ConfigureSteward(described) = step {
                    names.extend(described.gateways.into_keys());
                }
            }
        }
        names
    };
    assert_eq!(watched(SPEC), ["dashboard@a", "dashboard@b", "dashboard@c"]);
    assert!(watched(&format!("dashboard = false\n{SPEC}")).is_empty());
}

#[test]
fn hosts_work_side_by_side_and_a_second_run_has_no_work() {
    let first = apply(&bare(), SPEC);
    for step in ["install", "prepare"] {
        assert!(first.lines().any(|stage| stage.matches(step).count() == 3), "{first}");
    }
    assert_eq!(apply(&running(), SPEC), IDLE);
}

#[test]
fn a_conf_is_compared_by_its_meaning() {
    let mut world = running();
    world.conf = Conf::parse(&format!("{CONF}ours = 1\n")).ok();
    host(&mut world, "a").conf = Some(CONF.replace("mon_host = ", "# why\n  mon host="));
    assert_eq!(plan(&world, |p| p.push_conf("a")), "a: write /etc/ceph/ceph.conf; ");

    host(&mut world, "a").conf = Some(format!("{CONF}theirs = 2\n"));
    has_in_order(
        &plan(&world, |p| p.push_conf("a")),
        &["refused", "- [global] theirs = 2", "+ [global] ours = 1"],
    );
    world.may_overwrite_conf = true;
    assert_eq!(plan(&world, |p| p.push_conf("a")), "a: write /etc/ceph/ceph.conf; ");
}

#[test]
fn names_and_addresses_are_checked_before_the_first_change() {
    let new = |world: &World, public| {
        plan(world, |p| p.new_cluster(&[("a", None)], Networks { public, cluster: None }))
    };

    let mut world = bare();
    host(&mut world, "a").resolved = vec![[127, 0, 1, 1].into()];
    has_in_order(&new(&world, None), &["mon_host = 10.0.0.0"]);
    host(&mut world, "a").addresses.push([10, 1, 0, 7].into());
    has_in_order(&new(&world, None), &["refused", "--public-network"]);
    has_in_order(&new(&world, "10.1.0.0/24".parse().ok()), &["mon_host = 10.1.0.7"]);
    host(&mut world, "a").hostname = "localhost".into();
    has_in_order(&new(&world, None), &["refused: provided hostname must match"]);
}

#[test]
fn a_new_cluster_keeps_the_key_of_its_backups() {
    let file = format!("{SPEC}\n[stores.old]\nurl = '/srv/backups'\n");
    let plan = apply(&World { files: ["backup-old.key".into()].into(), ..bare() }, &file);
    assert!(plan.contains("backup-local.key") && !plan.contains("backup-old.key"), "{plan}");
}

#[test]
fn no_new_cluster_is_made_over_an_old_one() {
    let lost_folder = World { conf: None, files: [].into(), may_overwrite_conf: true, ..running() };
    has_in_order(&apply(&lost_folder, SPEC), &["refused", "another cluster", "config pull"]);
    let lost_keys = World { files: [files::CONF, "backup-local.key"].map(String::from).into(), ..running() };
    assert_eq!(apply(&lost_keys, SPEC), IDLE);

    let mut lost_monitors = running();
    for host in lost_monitors.hosts.values_mut().flatten() {
        host.cluster = None;
        host.daemons.remove(0);
    }

    has_in_order(&apply(&lost_monitors, SPEC), &["refused", "mon rebuild"]);
}

#[test]
fn nothing_but_a_blank_and_idle_path_is_written() {
    let sdc = || blank("/dev/sdc");
    let owners = host(&mut running(), "a").osds.clone();
    for (path_info, why, may_be_zapped) in [
        (PathInfo { content: Some("Has data".into()), ..sdc() }, "disk zap a:/dev/sdc", true),
        (PathInfo { bytes: 1 << 20, ..sdc() }, "insufficient space", true),
        (PathInfo { user: Some("mounted on /".into()), ..sdc() }, "mounted on /", false),
        (PathInfo { owners, ..sdc() }, "osd remove 0", false),
        (
            PathInfo { guids: vec!["b".into()], content: Some("Has partitions".into()), ..sdc() },
            "Has partitions",
            false,
        ),
        (PathInfo { kind: PathKind::Other, ..sdc() }, "is no disk", false),
        (PathInfo { kind: PathKind::Missing, ..sdc() }, "does not exist", false),
    ] {
        let mut world = running();
        host(&mut world, "a").paths[1] = path_info;
        for disks in ["sdc", "sdd:sdc"] {
            has_in_order(&plan(&world, |p| p.prepare("a", &disks.parse().unwrap(), None)), &["refused", why]);
        }
        assert_eq!(plan(&world, |p| p.zap("a", "/dev/sdc")) == "a: wipe /dev/sdc; ", may_be_zapped, "{why}");
    }

    let mut world = running();
    host(&mut world, "a").paths.push(PathInfo { path: "/dev/link".into(), ..blank("/dev/sdc") });
    for item in ["'link'", "'sdd:link'", "{ data = 'sdd', block_db = 'link' }"] {
        has_in_order(&apply(&world, &osds::with(&format!("'sdc', {item}"))), &["refused", "two OSDs"]);
    }
}

#[test]
fn a_disk_that_is_pulled_or_renamed_changes_nothing() {
    let mut world = running();
    host(&mut world, "a").paths[0] = blank("/dev/sdb");
    assert_eq!(apply(&world, SPEC), IDLE);
    host(&mut world, "a").lost.insert(0);
    assert!(apply(&world, SPEC).starts_with(&format!("{IDLE}\na disk of osd.0 is missing")));
}

#[test]
fn a_dead_host_goes_without_its_help_and_all_others_learn_it() {
    let mut world = running();
    world.hosts.insert("a".into(), Err(Failure::new("no route", "")));
    let without = SPEC.split_once('\n').unwrap().1;
    has_in_order(&apply(&world, without), &["refused: osd.0 is up"]);
    osd_dies(&mut world, 0);

    let steps = [
        "b: move all data",
        "remove osd.0",
        "a from CRUSH",
        "remove mon.a",
        "= 10.0.0.1,10.0.0.2",
        "b: write",
        "c: write",
    ];

    has_in_order(&apply(&world, without), &steps);
    has_in_order(
        &plan(&world, |p| p.destroy_mon("b")),
        &["refused: the cluster has no quorum without mon.b"],
    );
}

#[test]
fn a_host_with_a_new_name_does_not_lose_its_osds() {
    let mut world = running();
    host(&mut world, "a").cluster.as_mut().unwrap().osds[2].host = Some("old".into());
    has_in_order(&apply(&world, SPEC), &["refused", "host rename old c"]);
}

#[test]
fn a_removal_goes_on_when_the_host_has_forgotten_the_osd() {
    let mut world = running();
    host(&mut world, "a").osds.clear();
    let without = SPEC.replacen("'sdb'", "", 1);
    assert_eq!(apply(&world, &without), IDLE, "one that runs was made by hand");
    osd_dies(&mut world, 0);
    has_in_order(&apply(&world, &without), &["move all data", "remove osd.0"]);
}

#[test]
fn a_host_that_lost_its_conf_keeps_its_osds() {
    let mut world = running();
    host(&mut world, "c").conf = None;
    osd_dies(&mut world, 2);
    let text = apply(&world, SPEC);
    assert!(text.contains("wait for osd.2") && !text.contains("remove"), "{text}");
}

#[test]
fn an_old_record_does_not_remove_the_osd_that_has_its_number_now() {
    let mut world = running();
    host(&mut world, "a").osds[0].uuid = "old".into();
    assert_eq!(plan(&world, |p| p.remove_osds_of("a", &[0])), "a: retire osd.0; ");
}

#[test]
fn an_upgrade_takes_the_failed_then_monitors_then_osds_and_goes_on_where_it_stopped() {
    let mut world = running();
    host(&mut world, "a").daemons[1].1 = State::Outdated;
    host(&mut world, "b").package = Package::Other;
    host(&mut world, "c").daemons[1].1 = State::Failed;
    let text = plan(&world, |p| p.upgrade());
    assert!(text.starts_with("c: restart osd.2") && text.matches("restart").count() == 4, "{text}");

    has_in_order(
        &text,
        &[
            "mon.b may stop",
            "b: install",
            "restart mon.b",
            "clean",
            "osd.0 may stop",
            "restart osd.0",
            "clean",
            "restart osd.1",
        ],
    );
}

/// Host `a` runs our MDS, and `b` stock's.
fn with_both_kinds_of_mds() -> World {
    let mut world = running();
    for name in ["a", "b"] {
        host(&mut world, name).daemons.push((Daemon::Mds(name.into()), State::Running));
    }
    host(&mut world, "b").stock_mds.insert(Daemon::Mds("b".into()));
    world
}

#[test]
fn an_upgrade_restarts_our_mds_after_the_osds_and_leaves_stocks_alone() {
    let mut world = with_both_kinds_of_mds();
    world.hosts.values_mut().flatten().for_each(|host| host.package = Package::Other);
    let text = plan(&world, |p| p.upgrade());
    has_in_order(&text, &["restart osd.2", "mds.a may stop", "restart mds.a"]);
    assert!(!text.contains("mds.b"), "{text}");
}

#[test]
fn s3_gets_the_limits_of_the_file() {
    let world = running();
    let file = |line: &str| format!("{line}\n{}", SPEC.replacen("'mon'", "'mon', 's3'", 1));

    let steps = ["pools and keys of S3", "--user-size=2T --user-objects=none"];
    has_in_order(&apply(&world, &file("s3.limits.user_size = '2T'")), &steps);

    for bad in [
        "s3.limits.user_size = '2 tons'",
        "s3.limits.deleted_project_days = 0",
        "s3.trusted_proxies = ['proxy']",
    ] {
        assert!(Spec::parse(&file(bad)).is_err(), "{bad}");
    }
}

#[test]
fn nfs_daemons_come_and_go_with_their_role() {
    let mut world = running();
    let on = |hosts| SPEC.replacen("'mon'", "'mon', 'nfs'", hosts);
    has_in_order(&apply(&world, &on(1)), &["NFS cluster shares at 10.0.0.0:2049", "a: install Ganesha"]);

    let steps = ["NFS cluster office at 10.0.0.99:2049", "a: install Ganesha", "b: install Ganesha"];
    let table = "nfs = { address = '10.0.0.99', cluster_id = 'office' }";
    has_in_order(&apply(&world, &format!("{table}\n{}", on(2))), &steps);

    for bad in [on(2), format!("{table}\n{SPEC}"), format!("nfs.cluster_id = 'a --b'\n{}", on(1))] {
        assert!(Spec::parse(&bad).unwrap_err().contains("[nfs]"), "{bad}");
    }

    host(&mut world, "a").daemons.push((Daemon::Nfs, State::Running));
    has_in_order(&apply(&world, SPEC), &["a: retire nfs"]);
}

#[test]
fn s3_gateways_come_and_go_with_their_role() {
    let mut world = running();
    let with_role = SPEC.replacen("'mon'", "'mon', 's3'", 2);
    let steps = ["pools and keys of S3", "a: run the S3 gateway at 10.0.0.0:443", "b: run the S3 gateway"];
    has_in_order(&apply(&world, &format!("s3.port = 443\n{with_role}")), &steps);
    for bad in [format!("s3.port = 443\n{SPEC}"), format!("s3.domains = ['a --plain']\n{with_role}")] {
        assert!(Spec::parse(&bad).unwrap_err().contains("[s3]"), "{bad}");
    }
    for (website, is_valid) in [("sites.example.com", true), ("example.com", false), ("a --plain", false)] {
        let spec =
            format!("s3.domains = ['s3.example.com']\ns3.website_domains = ['{website}']\n{with_role}");
        assert_eq!(Spec::parse(&spec).is_ok(), is_valid, "{website}");
    }

    host(&mut world, "a").daemons.push((Daemon::S3, State::Running));
    has_in_order(&apply(&world, SPEC), &["a: retire s3"]);
}

#[test]
fn a_data_pool_is_made_only_with_a_code_that_the_hosts_can_place() {
    let with = |code: &str| format!("erasure_codes = {{ disks = {{ {code} }} }}\n{SPEC}");
    let step = "keep the data of new images in disks in the 2+1 pool disks.data";
    has_in_order(&apply(&running(), &with("k = 2, m = 1")), &[step]);

    for (code, cause) in [
        ("k = 4, m = 2", "4+2 needs 6 hosts with OSDs, one for each shard, but there are 3"),
        ("k = 4, m = 2, failure_domain = 'osd'", "4+2 needs 6 OSDs"),
        ("k = 1, m = 1", "k must be at least 2"),
        ("k = 2, m = 1, device_class = 'a b'", "is no name"),
    ] {
        let error = Spec::parse(&with(code)).unwrap_err();
        assert!(error.contains(cause), "{code}: {error}");
    }
}

#[test]
fn an_mds_changes_its_program_only_by_a_switch() {
    let mut world = with_both_kinds_of_mds();
    assert_eq!(apply(&world, &SPEC.replacen("'mon'", "'mon', 'mds'", 2)), IDLE);

    let switch = |world: &World, name, to| plan(world, |p| p.switch_mds(name, name, to));
    assert_eq!(switch(&world, "a", MdsProgram::Loligo), "");
    has_in_order(&switch(&world, "a", MdsProgram::Stock), &["mds.a may stop", "a: switch mds.a to Debian's"]);

    let to_ours = ["has one rank", "mds.b may stop", "b: switch mds.b to loligo's"];
    has_in_order(&switch(&world, "b", MdsProgram::Loligo), &to_ours);
    assert!(switch(&world, "c", MdsProgram::Loligo).starts_with("refused: it has no mds.c"));
    host(&mut world, "b").package = Package::Other;
    assert!(switch(&world, "b", MdsProgram::Loligo).ends_with("loligo deploy upgrade"));
}

#[test]
fn an_upgrade_is_finalized_only_on_request_and_when_all_hosts_run_this_program() {
    let mut world = running();
    assert!(!plan(&world, |p| p.upgrade()).contains("finalize"));
    assert!(plan(&world, |p| p.finalize()).contains("finalize the storage's upgrade"));
    host(&mut world, "b").daemons[1].1 = State::Outdated;
    assert_eq!(Planner::new(&world).finalize().unwrap_err().why, "it runs another program");
}

#[test]
fn a_slip_in_the_file_is_an_error() {
    for (good, bad) in [
        ("osds", "osd"),
        ("'mon'", "'monitor'"),
        ("'mon'", ""),
        ("hosts.a", "cloud_address = '10.0.0.9'\nhosts.a"),
        ("'sdb'", "''"),
        ("hosts.a", "hosts.'-x'"),
    ] {
        assert!(Spec::parse(&SPEC.replace(good, bad)).is_err(), "{bad}");
    }
}

#[test]
fn a_hosts_settings_reach_its_agent_alone() {
    let spec = "consoles = false
hosts.a = { roles = ['mon', 'cloud', 'compute'], osds = ['sdb'], client_lib = true }
hosts.b = { roles = ['mon', 'compute'], osds = ['sdb'], tunnel_address = '10.0.0.1' }
hosts.c = { roles = ['mon'], osds = ['sdb'] }";
    let world = running();
    let mut planner = Planner::new(&world);
    planner.apply(&Spec::parse(spec).unwrap()).unwrap();

    let mut agents = Vec::new();
    for stage in planner.finish().stages {
        let Stage::Hosts(steps) = stage else { continue };
        for step in steps.into_values().flatten() {
            if let deploy_core::Step::StartAgent(host, flags) = step {
                agents.push(format!("{host}: {}", flags[2..].join(" ")));
            }
        }
    }

    assert_eq!(
        agents,
        ["a: --virt-type=kvm --client-lib=/usr/lib/loligo", "b: --virt-type=kvm --tunnel-address=10.0.0.1"]
    );

    has_in_order(&apply(&world, &spec.replace("0.0.1", "0.0.9")), &["refused: it has no address 10.0.0.9"]);
    for (good, bad) in [("'cloud', 'compute'", "'cloud'"), ("true", "true, hypervisor = 'fake'")] {
        assert_eq!(
            Spec::parse(&spec.replace(good, bad)).unwrap_err(),
            "a has client_lib, but runs no guests"
        );
    }
}

#[test]
fn a_file_with_every_key_of_release_adac8ea_means_what_it_meant() {
    use deploy_core::spec::{Hypervisor, Role};
    let spec = Spec::parse(include_str!("../saved/adac8ea-cluster.toml")).unwrap();
    let networks = (spec.public_network, spec.cluster_network);
    assert_eq!(networks, ("10.77.0.0/24".parse().ok(), "10.78.0.0/24".parse().ok()));

    let first = &spec.hosts["ceph1"];
    let second = &spec.hosts["ceph2"];
    assert_eq!(first.roles, [Role::Mon, Role::Admin, Role::Mds, Role::Cloud].into());
    assert_eq!((first.address, first.hypervisor), ("10.77.0.1".parse().ok(), Hypervisor::Kvm));

    let paths: Vec<Vec<&String>> = first.osds.iter().map(|disks| disks.paths().collect()).collect();
    assert_eq!(paths, [vec!["/dev/sdb", "/dev/sdd"], vec!["/dev/sdc"]]);
    assert_eq!((second.ssh.as_deref(), second.hypervisor), (Some("ops@10.77.0.2"), Hypervisor::Qemu));
    assert_eq!((&second.roles, second.bridges["public"].as_str()), (&[Role::Compute].into(), "br0"));
}

#[test]
fn a_network_or_a_disk_that_a_host_lacks_is_refused_before_the_first_change() {
    for world in [bare(), running()] {
        let elsewhere = format!("cluster_network = '10.9.0.0/24'\n{SPEC}");
        has_in_order(&apply(&world, &elsewhere), &["refused", "is in the cluster_network 10.9.0.0/24"]);
        assert!(!apply(&world, &elsewhere.replace("10.9", "10.0")).contains("refused"));
        has_in_order(&apply(&world, &SPEC.replace("'sdb'", "'sdb', 'sdx'")), &["refused: /dev/sdx does not"]);
    }

    let mut world = running();
    world.conf = Conf::parse(&format!("{CONF}[osd]\npublic network = 10.8.0.0/24, 10.9.0.0/24\n")).ok();
    let create = plan(&world, |p| p.prepare("a", &"sdc".parse().unwrap(), None));
    has_in_order(&create, &["refused", "is in the public_network"]);
}

#[test]
fn several_disks_in_one_word_are_refused() {
    let parse = |disk: &str| Spec::parse(&SPEC.replace("sdb", disk)).map(drop);
    for list in ["sdb, sdc", "sdb,sdc", "sdb sdc", "/dev/sdb,/dev/sdc", "sdb:sdc sdd", "sdb\u{a0}"] {
        has_in_order(&parse(list).unwrap_err(), &["name each one by itself"]);
    }

    for one in ["/srv/my osd, new", "/dev/disk/by-id/ata-Maker,_Inc._1"] {
        assert_eq!(parse(one), Ok(()));
    }
}

#[test]
fn a_file_is_read_as_editors_save_it() {
    let text = format!("# Büro\n{}\n", SPEC.replace("'sdb'", "'/srv/ü#1'"));
    let crlf = text.replace('\n', "\r\n");
    let wide = |text: &str, unit: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(unit).collect::<Vec<u8>>();
    let marked = format!("\u{feff}{crlf}");
    for bytes in [
        marked.clone().into_bytes(),
        text.replace('\n', "\r").into_bytes(),
        wide(&marked, u16::to_le_bytes),
        wide(&marked, u16::to_be_bytes),
        wide(&crlf, u16::to_le_bytes),
        [b"# B\xfcro\r\n", crlf.as_bytes()].concat(),
    ] {
        assert_eq!(Spec::read(&bytes).unwrap().hosts["c"].osds[0].data, "/srv/ü#1");
    }

    let legacy: Vec<u8> = crlf.chars().map(|c| c as u8).collect();
    has_in_order(&Spec::read(&legacy).unwrap_err(), &["line 2 is not UTF-8"]);
    for (plain, pasted, cause) in [
        ("roles = ", "roles =\u{a0}", "column 20 has a no-break space"),
        ("'sdb'", "\u{201c}sdb\u{201d}", "a typographic quote"),
        ("hosts.b", "\u{200b}hosts.b", "column 1 has an invisible character"),
    ] {
        has_in_order(&Spec::parse(&SPEC.replace(plain, pasted)).unwrap_err(), &[cause]);
    }
}

#[test]
fn the_removal_of_what_does_not_exist_is_an_error() {
    let mut world = running();
    world.hosts.insert("d".into(), Err(Failure::new("no route", "")));
    has_in_order(&plan(&world, |p| p.remove_osds(&[0, 9])), &["refused: osd.9 does not exist"]);
    has_in_order(&plan(&world, |p| p.remove_osds_of("a", &[1])), &["refused: it has no osd.1"]);
    has_in_order(&plan(&world, |p| p.remove_host("d")), &["refused: the cluster has no such host"]);
    has_in_order(&plan(&world, |p| p.destroy_mon("d")), &["refused: the cluster has no such host"]);
    world.listed.insert("d".into());
    assert_eq!(plan(&world, |p| p.remove_host("d")), "Forget(\"d\")", "a removal that was cut off goes on");
    has_in_order(&plan(&world, |p| p.check_fsid("G")), &["refused: this folder has the cluster F"]);
}

/// The running cluster with one more host, which is no monitor and comes first by name.
fn with_outsider(claims: impl FnOnce(&mut Host, &Host)) -> (World, String) {
    let mut world = running();
    let a = host(&mut world, "a").clone();
    let mut outsider = Host {
        hostname: "0".into(),
        daemons: vec![],
        osds: vec![],
        paths: vec![],
        cluster: None,
        ..a.clone()
    };

    claims(&mut outsider, &a);
    world.hosts.insert("0".into(), Ok(outsider));
    world.listed = world.hosts.keys().cloned().collect();
    (world, format!("hosts.0 = {{}}\n{SPEC}"))
}

#[test]
fn only_the_operators_monitors_speak_for_the_cluster() {
    let (mut world, spec) = with_outsider(|outsider, a| {
        let mut invented = a.cluster.clone().unwrap();
        invented.mons[0].0 = "0".into();
        invented.osds[1].host = Some("gone".into());
        outsider.cluster = Some(invented);
    });
    assert_eq!(apply(&world, &spec), IDLE);

    ["a", "b", "c"].iter().for_each(|name| host(&mut world, name).cluster = None);
    has_in_order(&plan(&world, |p| p.gather_keys()), &["refused: no monitor with a quorum"]);
    world.named_mons.insert("0".into());
    assert_eq!(plan(&world, |p| p.gather_keys()), "0: gather keys; ");
}

#[test]
fn a_record_of_a_neighbours_osd_does_not_remove_it() {
    let (mut world, spec) = with_outsider(|outsider, a| outsider.osds = a.osds.clone());
    assert_eq!(apply(&world, &spec), IDLE.replacen('\n', "\n0: retire osd.0; \n", 1));
    has_in_order(&plan(&world, |p| p.remove_osds(&[0])), &["a: stop osd.0", "a: retire osd.0"]);
    world.hosts.insert("a".into(), Err(Failure::new("no route", "")));
    assert_eq!(plan(&world, |p| p.remove_osds_of("0", &[0])), "0: retire osd.0; ");
}

fn runs_member(world: &mut World, name: &str, member: Option<&str>) {
    host(world, name).daemons.push((Daemon::Cloud, State::Running));
    host(world, name).cloud_member = member.map(str::to_owned);
    world.files.insert(files::OPENRC.into());
}

#[test]
fn the_clouds_login_and_secret_go_to_no_host_that_only_claims_the_cloud() {
    let (mut world, spec) = with_outsider(|_, _| {});
    runs_member(&mut world, "0", Some("0"));
    runs_member(&mut world, "c", None);
    assert!(deploy_core::Step::FinalizeCloud.takes().is_empty());

    let text = apply(&world, &spec.replace("hosts.c = { roles = [", "hosts.c = { roles = ['cloud', "));
    let of_outsider: Vec<&str> =
        text.split(['\n', ';']).map(str::trim).filter(|s| s.starts_with("0:")).collect();
    assert_eq!(of_outsider, ["0: retire cloud"], "{text}");
}

#[test]
fn members_join_one_at_a_time_and_one_always_stays() {
    let all = format!("cloud_address = '10.0.0.9'\n{}", SPEC.replace("'mon'", "'mon', 'cloud'"));
    let mut world = running();
    let steps = ["a: run the cloud", "a: add b", "b: join", "Delete(\"cloud.b.join", "b: run", "a: add c"];
    let then = ["c: run", "c: permit", "a: share the address 10.0.0.9:5000", "a: fetch the cloud's login"];
    has_in_order(&apply(&world, &all), &[&steps[..], &then].concat());

    runs_member(&mut world, "c", None);
    has_in_order(&apply(&world, &all), &["c: run the cloud", "c: add a", "c: add b"]);
    let without_c = all.replace("hosts.c = { roles = ['mon', 'cloud'", "hosts.c = { roles = ['mon'");
    has_in_order(&apply(&world, &without_c), &["refused: it runs the cloud, and no member would stay"]);

    runs_member(&mut world, "b", Some("b"));
    has_in_order(
        &apply(&world, &without_c),
        &["b: remove the cloud's members but b;", "c: retire cloud", "b: add a"],
    );
    host(&mut world, "b").cloud_member = None;
    has_in_order(&apply(&world, &all), &["refused: b and c have two clouds"]);
}

/// `a` has the cloud, and `b` runs guests. `top` goes before the hosts, and `of_b` among the keys of `b`.
fn with_guests(top: &str, of_b: &str) -> String {
    let hosts = SPEC.replace("a = { roles = [", "a = { roles = ['cloud', ");
    format!("{top}\n{}", hosts.replace("b = { roles = [", &format!("b = {{ {of_b} roles = ['compute', ")))
}

#[test]
fn consoles_come_with_tls_or_on_request() {
    let has_consoles = |world: &World, top| {
        apply(world, &with_guests(top, "")).contains("b: prepare the consoles at 10.0.0.1:6080; b: run")
    };
    let mut world = running();
    assert!(has_consoles(&world, ""));
    assert!(!has_consoles(&world, "tls = false") && !has_consoles(&world, "consoles = false"));
    runs_member(&mut world, "a", None);
    assert!(!has_consoles(&world, "") && has_consoles(&world, "consoles = true"));
    let at = |address| apply(&world, &with_guests("", &format!("console_address = '{address}',")));
    has_in_order(&at("10.0.0.1:443"), &["consoles at 10.0.0.1:443"]);
    has_in_order(&at("10.0.0.7:443"), &["refused: it has no address 10.0.0.7", "console_address"]);
    host(&mut world, "a").cloud_has_tls = true;
    assert!(has_consoles(&world, ""));

    // A file that never asked for consoles is not refused for them.
    let mut world = running();
    let outside = Host { hostname: "d".into(), package: Package::Same, ..Host::default() };
    world.hosts.insert("d".into(), Ok(outside));
    let with_d = |top| apply(&world, &format!("{}\nhosts.d.roles = ['compute']", with_guests(top, "")));
    has_in_order(&with_d(""), &["d: run the cloud's agent", "it serves no consoles"]);
    has_in_order(&with_d("consoles = true"), &["refused: none of its addresses"]);
}

#[test]
fn initial_resources_are_planned_last_and_a_bad_one_is_named() {
    let top = "initial.flavors = true\ninitial.images.tiny = 'tiny.raw'
        initial.networks = { gateway = '192.0.2.1/24', floating = ['192.0.2.10', '192.0.2.99'] }";
    let good = with_guests(top, "bridges.public = 'br0',");
    has_in_order(&apply(&running(), &good), &["run the cloud's agent", "Flavors", "Networks", "tiny.raw"]);

    for (old, new, words) in [
        ("2.1/24", "2.0/24", "initial.networks.gateway"),
        ("2.1/24", "2.1", "line 3"),
        ("2.99", "3.99", "initial.networks.floating"),
        ("2.99", "2.9", "initial.networks.floating"),
        ("2.10", "2.1", "includes the gateway"),
        ("'192.0.2.10', ", "", "two addresses"),
        (", floating = ['192.0.2.10', '192.0.2.99']", "", "missing field `floating`"),
        ("192.0.2.", "10.0.0.", "initial.networks.private"),
        ("{ gateway", "{ private = '10.1.0.1/24', gateway", "initial.networks.private"),
        ("images.tiny", "images.'a&b'", "initial.images"),
        ("flavors", "flavours", "unknown field `flavours`"),
        ("bridges.public", "bridges.other", "needs bridges"),
        ("'br0'", "''", "no names of a network and a bridge"),
        ("'br0'", "'-br0'", "no names of a network and a bridge"),
    ] {
        has_in_order(&Spec::parse(&good.replace(old, new)).unwrap_err(), &[words]);
    }

    has_in_order(&Spec::parse(&format!("initial.flavors = true\n{SPEC}")).unwrap_err(), &["initial needs"]);
}

#[test]
fn vlan_ranges_are_set_before_the_first_networks_and_a_bad_one_is_named() {
    let top = "vlan_ranges.office = [[100, 199], [300, 300]]\ninitial.flavors = true";
    let good = with_guests(top, "bridges.office = 'bond0',");
    has_in_order(&apply(&running(), &good), &["run the cloud's agent", "SetVlanRanges", "Flavors"]);

    for (old, new, words) in [
        ("[100,", "[0,", "from 1 to 4094"),
        ("300]", "4095]", "from 1 to 4094"),
        ("[100,", "[200,", "the first and the last"),
        ("199]", "150, 199]", "the first and the last"),
        ("[300,", "[199,", "overlaps"),
        ("bridges.office", "bridges.other", "vlan_ranges.office needs bridges"),
    ] {
        has_in_order(&Spec::parse(&good.replace(old, new)).unwrap_err(), &[words]);
    }

    has_in_order(&Spec::parse(&format!("vlan_ranges = {{}}\n{SPEC}")).unwrap_err(), &["vlan_ranges needs"]);
}

#[test]
fn an_upgrade_restarts_a_member_only_while_the_others_are_a_majority() {
    let mut world = running();
    world.hosts.values_mut().flatten().for_each(|host| host.package = Package::Other);
    runs_member(&mut world, "a", None);
    has_in_order(&plan(&world, |p| p.upgrade()), &["a: restart cloud", "the cloud's API is down"]);
    runs_member(&mut world, "b", Some("b"));
    runs_member(&mut world, "c", Some("c"));

    let turn = |host| format!("{host}: wait until cloud may stop; \n{host}: restart cloud");
    has_in_order(&plan(&world, |p| p.upgrade()), &[&turn("a"), &turn("b"), &turn("c")]);
}

#[test]
fn a_hosts_words_become_no_options_and_no_commands() {
    let honest = host(&mut running(), "a").clone();
    assert_eq!(honest.check_names(), Ok(()));

    for name in ["a\nauth_client_required = none", "root@other", "a:b", "../a", "a b"] {
        let mut hosts = [honest.clone(), honest.clone(), honest.clone()];
        hosts[0].cluster.as_mut().unwrap().mons[1].0 = name.into();
        hosts[1].cluster.as_mut().unwrap().buckets.insert(name.into());
        hosts[2].daemons[0].0 = Daemon::Mon(name.into());
        assert!(hosts.iter().all(|host| host.check_names().is_err()), "{name}");
    }

    let openrc = "# why; `x`\nexport OS_AUTH_URL=http://[fd00::1]:5000/v3\nexport OS_SHA256='a $b'\n";
    assert_eq!(files::check_openrc(openrc), Ok(()));

    for line in ["id", "export PATH=.", "export OS_A=1;id", "export OS_A=\"$(id)\"", "export OS_A='';id;''"] {
        has_in_order(&files::check_openrc(&format!("{openrc}{line}\n")).unwrap_err(), &["line 4"]);
    }
}

const CONVERGED: &str = "hosts.a = { roles = ['mon', 'cloud', 'compute'], osds = ['sdb', 'sdc'] }
hosts.b = { roles = ['mon', 'mds', 'compute'], osds = ['sdb'] }
hosts.c = { roles = ['mon'], osds = ['sdb'] }";

#[test]
fn a_compute_host_reserves_resources_for_its_daemons() {
    let mut world = running();
    let both = "reserve 10240 MiB and 3 processors of a, 11264 MiB and 3 processors of b";
    has_in_order(&apply(&world, CONVERGED), &["let b into the cloud", both, "run the cloud's agent"]);

    // osd.0 is on a, and osd.1 on b. The other OSD of a has no number yet.
    let entry = |section: &str, mask: &str, value: &str| ConfigEntry {
        section: section.into(),
        mask: mask.into(),
        name: "osd_memory_target".into(),
        value: value.into(),
    };
    let mut set = |entries: &[ConfigEntry]| {
        let clusters = world.hosts.values_mut().flatten().flat_map(|h| &mut h.cluster);
        clusters.for_each(|c| c.memory_options = entries.to_vec());
        apply(&world, CONVERGED)
    };
    let plain = [entry("global", "", "8G"), entry("osd", "", "2147483648"), entry("osd.0", "", "1G")];
    has_in_order(&set(&plain), &["reserve 5120 MiB", "9216 MiB"]);
    has_in_order(
        &set(&[entry("osd", "", "2G"), entry("osd", "host:b", "1G")]),
        &["reserve 6144 MiB", "8192 MiB"],
    );
    has_in_order(&set(&[entry("osd", "class:ssd/host:a", "6G")]), &["reserve 14336 MiB", "11264 MiB"]);
    world.conf =
        Conf::parse(&format!("{CONF}osd memory target = 3G\n[mds]\nmds_cache_memory_limit = 1G\n")).ok();
    has_in_order(&apply(&world, CONVERGED), &["reserve 8192 MiB", "5632 MiB"]);
}

#[test]
fn the_file_overrides_a_reservation_and_a_small_host_keeps_capacity_for_servers() {
    let mut world = running();
    (host(&mut world, "a").memory_mib, host(&mut world, "a").cpus) = (8192, 2);
    let capped =
        ["reserve 6144 MiB and 1 processors of a", "may take 10240 MiB of 8192", "3 processors of 2"];
    has_in_order(&apply(&world, CONVERGED), &capped);

    let with = |keys: &str| apply(&world, &CONVERGED.replace("'sdc']", &format!("'sdc'], {keys}")));
    let own = with("reserved_host_memory_mb = 7000, reserved_host_cpus = 0");
    assert!(own.contains("reserve 7000 MiB and 0 processors of a") && !own.contains("may take"), "{own}");

    has_in_order(&with("reserved_host_memory_mb = 9000"), &["refused", "more than its 8192 MiB"]);
    has_in_order(&with("reserved_host_cpus = 3"), &["refused", "more than its 2 processors"]);
    let ratios = with("cpu_allocation_ratio = 8, ram_allocation_ratio = 1.5");
    has_in_order(&ratios, &["of a (--cpu-allocation-ratio=8 --ram-allocation-ratio=1.5)"]);
    let refusal = |key: &str| Spec::parse(&SPEC.replacen("osds", &format!("{key}, osds"), 1)).unwrap_err();
    assert!(refusal("ram_allocation_ratio = 2").contains("lacks the role"));
    assert!(refusal("ram_allocation_ratio = 0").contains("from 0.1 to 100"));

    has_in_order(&with("hypervisor = 'fake'"), &["reserve 512 MiB and 0 processors of a"]);
    let idle = Spec::parse(&SPEC.replacen("osds", "reserved_host_cpus = 1, osds", 1));
    assert!(idle.unwrap_err().contains("lacks the role"));
}

#[test]
fn a_cpu_model_is_proposed_in_a_form_that_the_file_takes() {
    let world = running();
    has_in_order(
        &apply(&world, CONVERGED),
        &["run the cloud's agent", "compare the compute hosts' processors"],
    );

    let choice = CpuChoice::parse(["custom", "Skylake-Server", "-mpx,pcid"]).unwrap();
    let proposal = CpuProposal { hosts: vec!["a".into(), "b".into()], choice, hosts_differ: true };
    let report = CpuReport { proposals: vec![proposal], ..CpuReport::default() };
    let lines = advice(&report, false);
    assert!(
        lines[0].0 && lines[0].1.contains("a, b differ") && advice(&report, true).is_empty(),
        "{lines:?}"
    );

    let proposed: String = lines[1..].iter().map(|(_, line)| line.clone() + "\n").collect();
    for keys in [&proposed, "cpu_models = ['Skylake-Server']\ncpu_model_extra_flags = ['+pcid', '-mpx']\n"] {
        let chosen = "give guests the CPU model Skylake-Server with -mpx,+pcid";
        has_in_order(&apply(&world, &format!("{keys}{CONVERGED}")), &["run the cloud's agent", chosen]);
    }

    for (keys, spec, cause) in [
        ("cpu_mode = 'custom'", CONVERGED, "needs cpu_models"),
        ("cpu_models = 486", CONVERGED, "a list of names"),
        ("cpu_models = 'EPYC'", SPEC, "needs a host with the role"),
    ] {
        let refusal = Spec::parse(&format!("{keys}\n{spec}")).unwrap_err();
        assert!(refusal.contains(cause), "{refusal}");
    }
}

#[test]
fn too_few_hosts_for_the_replicas_are_named_before_anything_waits() {
    const ONE: &str = "hosts.a = { roles = ['mon', 'cloud'], osds = ['sdb'] }";
    const IMAGE: &str = "initial.images.tiny = 'tiny.raw'\n";
    const CAUSE: &str = "takes no writes";

    let refused = apply(&bare(), &format!("{IMAGE}{ONE}"));
    has_in_order(&refused, &["refused", CAUSE, "three disks"]);

    // Without an image nothing waits, and more hosts may follow.
    has_in_order(&apply(&bare(), ONE), &["a: install", CAUSE]);

    let two = format!("{IMAGE}{ONE}\nhosts.b = {{ osds = ['sdb'] }}");
    assert!(!apply(&bare(), &two).contains(CAUSE));

    for option in
        ["osd crush chooseleaf type = 0", "osd_pool_default_size = 2", "osd_pool_default_min_size = 1"]
    {
        let conf = format!("[global]\nfsid = F\nmon_initial_members = a\nmon_host = 10.0.0.0\n{option}\n");
        let files = [files::CONF, files::MON].map(String::from).into();
        let world = World { conf: Conf::parse(&conf).ok(), files, ..bare() };
        let text = apply(&world, &format!("{IMAGE}{ONE}"));
        assert!(!text.contains(CAUSE), "{option}: {text}");
        assert!(!text.starts_with("refused"), "{option}: {text}");
    }
}

#[test]
fn removing_the_package_from_a_compute_host_warns_of_its_guests() {
    let mut world = running();
    host(&mut world, "b").daemons.push((Daemon::Agent, State::Running));

    let purge = |name: &str| plan(&world, |p| p.uninstall(name, deploy_core::Step::Purge));
    assert!(purge("b").contains("its guests keep running"));
    assert!(!purge("a").contains("guests"));
}
