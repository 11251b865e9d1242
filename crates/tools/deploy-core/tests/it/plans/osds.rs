//! Encrypted OSDs, indexes on flash, and several OSDs on one disk.

use super::*;
use deploy_core::Step;
use deploy_core::disks::Disks;
use deploy_core::layout::{Layout, share_mib};
use deploy_core::path_info::{OsdPaths, Stray};

/// The file, with more items for the host `a`.
pub fn with(items: &str) -> String {
    SPEC.replacen("'sdb'", &format!("'sdb', {items}"), 1)
}

pub fn disks(item: &str) -> Disks {
    Spec::parse(&SPEC.replacen("'sdb'", item, 1)).unwrap().hosts["a"].osds[0].clone()
}

pub const THREE: &str = "{ data = 'sdc', osds_per_device = 3 }";

/// The host `a` has an OSD in each of these shares of sdc. Its number is the share's plus 10.
pub fn divided(shares: &[u32]) -> World {
    let mut world = running();
    for &share in shares {
        let id = 10 + share;
        let uuid = format!("share{share}");
        let osd = Osd { id, uuid: uuid.clone(), host: Some("a".into()), is_up: true, device_class: None };
        world
            .hosts
            .values_mut()
            .flatten()
            .flat_map(|h| &mut h.cluster)
            .for_each(|c| c.osds.push(osd.clone()));

        let a = host(&mut world, "a");
        let record = Record { uuid, id: Some(id), requested: disks(THREE), share, ..a.osds[0].clone() };
        a.daemons.push((Daemon::Osd(id), State::Running));
        a.paths[1].content = Some("Has partitions".into());
        for list in [&mut a.osds, &mut a.paths[1].osds] {
            list.push(record.clone());
        }

        a.paths[1].owners.push(record);
    }

    world
}

#[test]
fn a_table_in_the_file_says_what_the_flags_say() {
    let all = "/dev/sdc:/dev/sdd --block-db /dev/sde --dmcrypt --osds-per-device 2";
    for item in [
        "{ data = 'sdc', journal = 'sdd', block_db = 'sde', dmcrypt = true, osds_per_device = 2 }",
        "{osds_per_device=2,dmcrypt=true,block_db=\"/dev/sde/\",data=\"/dev/sdc:sdd\"},\r\n",
    ] {
        assert_eq!(disks(item).to_string(), all);
    }
    assert_eq!(disks("{ data = 'sdc', journal = 'sdc', dmcrypt = false }"), disks("'sdc'"));

    let sections = "[hosts.a]\nroles = ['mon']\n[[hosts.a.osds]]\ndata = 'sdc'\nosds_per_device = 3\n";
    assert_eq!(Spec::parse(sections).unwrap().hosts["a"].osds, [disks(THREE)]);
}

#[test]
fn a_slip_in_such_a_table_is_refused_with_its_cause() {
    for (item, cause) in [
        ("{ data = 'sdc', encrypted = true }", "unknown field `encrypted`, expected one of"),
        ("{ data = 'sdc', block-db = 'sdd' }", "`block_db`"),
        ("{ data = 'sdc', block.db = 'sdd' }", "`block_db`"),
        ("{ data = 'sdc', DMCRYPT = true }", "`dmcrypt`"),
        ("{ data = 'sdc', dmcrypt = 'false' }", "expected a boolean"),
        ("{ data = 'sdc', dmcrypt = 1 }", "expected a boolean"),
        ("{ data = 'sdc', dmcrypt =\u{a0}true }", "a no-break space"),
        ("{ dmcrypt = true }", "missing field `data`"),
        ("{ data = ['sdc', 'sdd'] }", "expected a string"),
        ("{ data = 'sdc, sdd' }", "name each one by itself"),
        ("{ data = 'sdc', block_db = '' }", "is no disk"),
        ("{ data = 'sdc:sdd', journal = 'sde' }", "names a journal"),
        ("{ data = 'sdc', osds_per_device = 0 }", "1 to 16 OSDs, not 0"),
        ("{ data = 'sdc', osds_per_device = -2 }", "1 to 16 OSDs, not -2"),
        ("{ data = 'sdc', osds_per_device = 4294967298 }", "1 to 16 OSDs"),
        ("{ data = 'sdc', osds_per_device = 2.5 }", "invalid type"),
        ("{ data = 'sdc', osds_per_device = '2' }", "invalid type"),
        ("'sdc --dmcrypt'", "or a table such as"),
        ("2", "or a table such as"),
    ] {
        has_in_order(&Spec::parse(&with(item)).unwrap_err(), &["line 1", cause]);
    }
}

#[test]
fn a_file_that_names_a_disk_twice_is_refused() {
    for (items, cause) in [
        ("'sdb'", "/dev/sdb is named twice, as data and as data"),
        ("'/dev//./sdb/'", "/dev/sdb is named twice"),
        ("'/srv/osd', '/srv/osd/'", "/srv/osd is named twice"),
        ("'sdc:sdb'", "as data and as journal"),
        ("'sdc:sdd', 'sdd'", "as journal and as data"),
        ("{ data = 'sdc', block_db = 'sdb' }", "as data and as block_db"),
        ("{ data = 'sdc', block_db = 'sdc' }", "as data and as block_db"),
        ("'sdc:sde1', 'sdd:sde1'", "only a whole disk"),
        ("'sdc:/srv/journal', 'sdd:/srv/journal'", "only a whole disk"),
        ("'sdc:/dev/disk/by-partlabel/j', 'sdd:/dev/disk/by-partlabel/j'", "only a whole disk"),
        ("{ data = 'sdc:nvme0n1p1', block_db = 'nvme0n1p1' }", "as journal and as block_db"),
        ("'sdb1'", "by its partition /dev/sdb1"),
        ("'sdc:nvme0n1p12', 'nvme0n1'", "by its partition /dev/nvme0n1p12"),
        ("'/dev/disk/by-id/x1', '/dev/disk/by-id/x1-part2'", "by its partition"),
    ] {
        has_in_order(&Spec::parse(&with(items)).unwrap_err(), &["hosts.a.osds", cause]);
    }

    for items in [
        "'sdc:nvme0n1', { data = 'sdd:nvme0n1', block_db = 'nvme0n1' }",
        "'sdc:loop1', 'sdd:loop1'",
        "'sdc:sde', 'sdd:sde1'",
        "'sdc1:sdc2', 'sdba', 'nvme0n1', 'nvme0n11', '/srv/1', '/srv/1p1'",
    ] {
        assert_eq!(Spec::parse(&with(items)).err(), None);
    }
}

#[test]
fn a_record_of_an_earlier_release_means_one_plain_osd() {
    let text = "uuid = 'u'\nid = 1\nis_ready = true\nhome = 'h'\nblock = 'b'\nasked = { data = '/dev/sdc' }";
    let record: Record = toml::from_str(text).unwrap();
    assert_eq!((record.share, record.db, record.requested), (0, None, disks("'sdc'")));
}

#[test]
fn a_host_is_checked_for_luks_before_anything_goes() {
    let world = running();
    let secret = disks("{ data = 'sdc', dmcrypt = true }");
    let create = plan(&world, |p| p.zap_for("a", &secret).and_then(|()| p.prepare("a", &secret, None)));
    assert_eq!(
        create,
        "a: see to cryptsetup and dm-crypt; a: wipe /dev/sdc; a: prepare an OSD on /dev/sdc --dmcrypt; "
    );

    let replace = plan(&world, |p| p.replace_osd(0, "a", &secret, false));
    has_in_order(&replace, &["cryptsetup", "\n", "move all data", "destroy osd.0", "prepare osd.0"]);
    assert!(!apply(&world, &with("'sdc'")).contains("cryptsetup"));

    let mut world = running();
    host(&mut world, "a").package = Package::Other;
    has_in_order(&plan(&world, |p| p.prepare("a", &secret, None)), &["refused", "deploy upgrade"]);
}

#[test]
fn nothing_stays_plain_unnoticed_that_is_asked_to_be_encrypted() {
    let mut world = running();
    let edited = SPEC.replacen("'sdb'", "{ data = 'sdb', dmcrypt = true }", 1);
    assert!(apply(&world, &edited).starts_with(&format!("{IDLE}\nosd.0 is not encrypted")));

    let again = plan(&world, |p| p.prepare("a", &disks("{ data = 'sdb', dmcrypt = true }"), None));
    has_in_order(&again, &["refused", "osd.0, which is not encrypted"]);
    host(&mut world, "a").osds[0].requested.is_encrypted = true;
    has_in_order(
        &plan(&world, |p| p.replace_osd(0, "a", &disks("'sdc'"), false)),
        &["refused", "add --dmcrypt"],
    );
    host(&mut world, "a").lost.insert(0);
    has_in_order(&apply(&world, &edited), &["osd replace 0 a:/dev/sdb --dmcrypt"]);
}

#[test]
fn each_part_needs_a_path_of_the_right_kind() {
    for (kind, item, why) in [
        (PathKind::Folder, "{ data = 'sdd', dmcrypt = true }", "cannot be encrypted"),
        (PathKind::NewFile, "{ data = 'sdc:sdd', dmcrypt = true }", "cannot be encrypted"),
        (PathKind::Partition, "{ data = 'sdd', osds_per_device = 2 }", "cannot serve several"),
        (PathKind::Partition, "{ data = 'sdc:sdd', osds_per_device = 2 }", "cannot serve several"),
        (
            PathKind::Partition,
            "{ data = 'sdc', block_db = 'sdd', osds_per_device = 2 }",
            "cannot serve several",
        ),
        (PathKind::Partition, "{ data = 'sdc:sdd', block_db = 'sdd' }", "the place of the journal"),
        (PathKind::Disk, "{ data = 'sdd', block_db = 'sdd-link' }", "the place of the data"),
        (PathKind::Disk, "{ data = 'sdc', block_db = 'sdb-link' }", "in use by osd.0"),
        (PathKind::Disk, "{ data = 'sdc', block_db = 'sdd' }, 'sdd-link'", "named for two OSDs"),
        (PathKind::Disk, &format!("{THREE}, {}", THREE.replace("sdc", "sdc-link")), "named for two OSDs"),
        (PathKind::NewFile, "{ data = 'sdc', block_db = 'sdd' }", "is no disk and no partition"),
        (PathKind::Missing, "{ data = 'sdc', block_db = 'sdd' }", "does not exist"),
    ] {
        let mut world = running();
        let paths = &mut host(&mut world, "a").paths;
        paths[2].kind = kind;
        for target in paths.clone() {
            paths.push(PathInfo { path: format!("{}-link", target.path), ..target });
        }

        has_in_order(&apply(&world, &with(item)), &["refused", why]);
    }

    let both = apply(&running(), &with("{ data = 'sdc:sdd', block_db = 'sdd', osds_per_device = 2 }"));
    has_in_order(&both, &["share 1 of /dev/sdc:/dev/sdd --block-db /dev/sdd", "share 2 of", "activate"]);
}

fn layout(conf: &str, item: &str, bytes: u64, share: u32) -> Result<Layout, Failure> {
    let osd_paths = OsdPaths::of(&disks(item), |path| PathInfo { bytes, ..blank(path) });
    Layout::new(&Conf::parse(&format!("[osd]\n{conf}\n")).unwrap(), &disks(item), &osd_paths, share)
}

#[test]
fn an_index_gets_a_hundredth_of_its_data_unless_ceph_conf_has_a_size() {
    let mib = |conf, keys, bytes| {
        layout(conf, &format!("{{ data = 'sdc', block_db = 'sdd'{keys} }}"), bytes, 0).ok()?.db?.mib
    };
    assert_eq!(mib("", "", 1 << 40), Some(10_485));
    assert_eq!(mib("", ", osds_per_device = 4", 1 << 40), Some(2621));
    assert_eq!(mib("bluestore_block_db_size = 0", "", 4 << 30), Some(256));
    assert_eq!(mib("bluestore block db size = 30G", "", 1 << 40), Some(30 << 10));
    assert_eq!(mib("bluestore_block_db_size = 4194304", ", dmcrypt = true", 1 << 40), Some(4 + 16));

    for bad in ["bluestore_block_db_size = 1024", "bluestore_block_db_size = much"] {
        assert_eq!(mib(bad, "", 1 << 40), None);
    }
}

#[test]
fn a_lost_index_is_replaced_without_a_move_of_data() {
    let mut world = running();
    let replace = |world: &World, path| plan(world, |p| p.replace_db(0, "a", path));
    has_in_order(&replace(&world, "/dev/sdd"), &["refused: osd.0 has no block.db"]);
    host(&mut world, "a").osds[0].db = Some("/dev/disk/by-partuuid/index".into());
    has_in_order(
        &replace(&world, "/dev/sdd"),
        &["osd.0 may stop", "stop osd.0", "a new index", "start osd.0"],
    );

    has_in_order(&replace(&world, "/dev/sdb"), &["refused", "in use by osd.0"]);
    host(&mut world, "a").paths[2].guids.push("index".into());
    assert_eq!(replace(&world, "/dev/sdd"), "/dev/sdd has the index of osd.0 already");

    osd_dies(&mut world, 0);
    host(&mut world, "a").lost.insert(0);
    assert!(replace(&world, "/dev/sdc").starts_with("a: stop osd.0"));
    has_in_order(&apply(&world, SPEC), &["osd replace 0", "osd replace-db 0 a:"]);
}

#[test]
fn shares_are_equal_and_fill_their_disk() {
    let bytes = 1_000_204_886_016;
    let mut next = 1;
    for share in 0..3 {
        let Layout { home, journal, block, .. } = layout("", THREE, bytes, share).unwrap();
        for extent in [home, journal, block] {
            assert_eq!(extent.start_mib, Some(next));
            next += extent.mib.unwrap();
        }
        assert_eq!(next, share_mib(bytes, 3, share).end);
    }

    assert!((1..=3).contains(&((bytes >> 20) - next)));
    assert!(layout("osd_journal_size = 2000", THREE, 6 << 30, 0).is_err());

    let mut world = running();
    host(&mut world, "a").paths[1].bytes = 5 << 30;
    has_in_order(&apply(&world, &with(THREE)), &["refused", "insufficient space"]);
}

#[test]
fn apply_makes_the_osds_that_a_disk_lacks_and_keeps_the_others() {
    assert_eq!(apply(&divided(&[0, 1, 2]), &with(THREE)), IDLE);
    let mut world = divided(&[0, 2]);
    let text = apply(&world, &with(THREE));
    assert!(text.matches("prepare").count() == 1 && !text.contains("remove"), "{text}");
    has_in_order(&text, &["share 2 of", "activate"]);

    let stray = Stray { path: "/dev/sdc4".into(), mib: share_mib(1 << 40, 3, 1), is_free: false };
    host(&mut world, "a").paths[1].strays.push(stray);
    has_in_order(&apply(&world, &with(THREE)), &["refused: share 2", "disk zap a /dev/sdc4"]);
    host(&mut world, "a").paths[1].strays[0].is_free = true;
    assert_eq!(apply(&world, &with(THREE)), text);

    // Another disk has got the name.
    host(&mut world, "a").paths[1] = blank("/dev/sdc");
    assert!(apply(&world, &with(THREE)).starts_with(&format!("{IDLE}\nthe disk that was /dev/sdc lacks")));
}

#[test]
fn another_count_changes_no_disk_that_has_osds() {
    let world = divided(&[0, 1, 2]);
    for item in ["'sdc'", &THREE.replace('3', "2"), &THREE.replace('3', "4")] {
        let text = apply(&world, &with(item));
        assert!(text.starts_with(&format!("{IDLE}\n/dev/sdc keeps osds_per_device = 3")), "{text}");
        has_in_order(&plan(&world, |p| p.prepare("a", &disks(item), None)), &["refused", "remove 10 11 12"]);
    }

    let one = apply(&world, &with(THREE).replacen("'sdb'", "{ data = 'sdb', osds_per_device = 2 }", 1));
    assert!(one.starts_with(&format!("{IDLE}\n/dev/sdb keeps osds_per_device = 1")), "{one}");
    has_in_order(&apply(&world, SPEC), &["away from the OSDs [10, 11, 12]", "remove osd.12"]);
}

#[test]
fn the_osds_of_a_dead_disk_get_their_old_shares_of_a_new_one() {
    let mut world = divided(&[0, 1, 2]);
    host(&mut world, "a").paths[1] = blank("/dev/sdc");
    host(&mut world, "a").lost.extend([10, 11, 12]);

    let text = apply(&world, &with(THREE));
    assert!(
        !text.contains("prepare") && text.matches("a:/dev/sdc --osds-per-device 3").count() == 3,
        "{text}"
    );

    has_in_order(&plan(&world, |p| p.replace_osd(11, "a", &disks(THREE), false)), &["osd.11 on share 2"]);
    let beside = |world: &World| plan(world, |p| p.replace_osd(0, "a", &disks(THREE), false));
    has_in_order(&beside(&divided(&[0, 1])), &["destroy osd.0", "osd.0 on share 3", "activate"]);
    has_in_order(&beside(&divided(&[0, 1, 2])), &["refused: /dev/sdc has another OSD"]);
}

#[test]
fn a_compute_host_reserves_memory_for_each_osd_of_a_disk() {
    let reserved = |world: &World, item| apply(world, &CONVERGED.replace("'sdc'", item));
    // One OSD on sdc would make it 10240 MiB and 3 processors.
    for (world, item) in [(running(), THREE), (divided(&[1]), THREE), (divided(&[0, 1, 2]), "'sdc'")] {
        has_in_order(&reserved(&world, item), &["reserve 18432 MiB and 5 processors of a"]);
    }
}

#[test]
fn a_passphrase_is_saved_when_its_osd_is_made_and_by_gatherkeys() {
    let prepare = |item| Step::Prepare { disks: disks(item), share: 0, id: None, fs_type: None };

    assert!(prepare("{ data = 'sdc', dmcrypt = true }").gives_passphrases());
    assert!(Step::GatherKeys.gives_passphrases());
    assert!(!prepare("'sdc'").gives_passphrases());
}

#[test]
fn a_saved_passphrase_goes_with_its_osd_and_in_no_other_way() {
    let mut world = running();
    let saved = files::of_encrypted_osd(&host(&mut world, "a").osds[0].uuid);
    world.files.extend(saved.clone());
    let deleted = format!("Delete({:?})", saved[0]);

    has_in_order(&plan(&world, |p| p.remove_osds(&[0])), &["osd.0", &deleted]);
    has_in_order(
        &plan(&world, |p| p.replace_osd(0, "a", &disks("'sdc'"), false)),
        &["destroy osd.0", &deleted],
    );
    assert!(!plan(&world, |p| p.remove_osds(&[1])).contains(&deleted));
    assert!(!saved.iter().any(|name| files::is_key(name)));
}

#[test]
fn a_host_cannot_pass_another_file_off_as_a_passphrase() {
    let uuid = "5a1c9e1e-0000-4000-8000-00000000000a";
    assert!(files::of_encrypted_osd(uuid).iter().all(|name| files::is_of_encrypted_osd(name)));

    for name in
        ["ceph.conf", "dmcrypt.x.json", &format!("dmcrypt.{uuid}.json/../x"), &format!("/a.{uuid}.json")]
    {
        assert!(!files::is_of_encrypted_osd(name), "{name}");
    }
}
