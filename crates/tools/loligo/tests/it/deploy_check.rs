//! `deploy check`, and the same checks at the start of `apply`. The program has no `PATH` here, and each
//! `apply` must stop before it would look for ssh.

use crate::program::{Run, finish, loligo};
use serde_json::Value;
use tempfile::TempDir;

const HOSTS: &str = "[hosts.a]\nroles = ['mon', 'cloud']\nosds = ['sdb']\n";
const SCHEDULE: &str = "[schedules.s]\njob = 'snapshot'\nselect = ['cloud']\n";

fn folder(tables: &str, files: &[(&str, &str)]) -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("cluster.toml"), format!("{tables}\n{HOSTS}")).unwrap();
    for (name, text) in files {
        std::fs::write(dir.path().join(name), text).unwrap();
    }
    dir
}

fn deploy(dir: &TempDir, line: &str) -> Run {
    finish(loligo(&format!("deploy {line}")).env("PATH", "/nowhere").current_dir(dir))
}

#[test]
fn a_sound_file_passes_without_the_files_that_apply_makes() {
    let tables = format!(
        "{SCHEDULE}when = 'daily 02:30'\ntimezone = 'Europe/Berlin'\n[stores.nas]\nurl = '/mnt/nas'\n\
         [notify.chat]\nwebhook_file = 'hook'\n[backends.fast]\n\
         [backends.same]\nrbd_ceph_conf = 'ceph.conf'\nrbd_keyring_conf = 'ceph.client.cinder.keyring'\n\
         [backends.too]\nrbd_ceph_conf = 'ceph.conf'\nrbd_keyring_conf = 'ceph.client.cinder-fast.keyring'\n"
    );
    let dir = folder(&tables, &[("hook", "\u{feff}https://chat.example.org/x\r\n")]);

    let run = deploy(&dir, "check");
    assert_eq!(run.code, Some(0), "{run:?}");
    assert!(run.stdout.starts_with("cluster.toml has no errors"));
    assert_eq!(std::fs::read_dir(&dir).unwrap().count(), 2, "it has written a file");
}

#[test]
fn check_and_apply_name_each_fault() {
    let openid = "[openid]\nissuer = 'https://id'\nclient_id = 'c'\nclient_secret_file = 'secret'";
    let far = "[backends.far]\nrbd_ceph_conf = 'far.conf'\nrbd_keyring_conf = 'far.keyring'";
    let compute = |name| format!("[hosts.{name}]\nroles = ['compute']\ntunnel_address = '10.0.0.1'\n");
    for (tables, expected) in [
        ("tls = yes", "line 1"),
        ("dashbord = true", "unknown field `dashbord`"),
        ("[hosts.'b.example.org']", "no short host name"),
        (&format!("{SCHEDULE}when = 'daily 25:00'"), "25:00"),
        (&format!("{SCHEDULE}when = 'daily'\ntimezone = 'Europe/Berlim'"), "Europe/Berlim"),
        ("[notify.chat]\nwebhook_file = 'gone'", "gone is missing"),
        ("[notify.chat]\nwebhook_file = 'blank'", "blank is empty"),
        ("[notify.chat]\nwebhook_file = 'two-lines'", "[notify.chat]: its URL must begin"),
        ("restore_from = 'nas'\n[stores.nas]\nurl = '/mnt/nas'", "backup-nas.key is missing"),
        ("[initial]\nimages = { debian = 'gone.qcow2' }", "initial.images.debian"),
        (openid, "secret is missing"),
        (&openid.replace("'secret'", "'two-lines'"), "client_secret is not one line"),
        (far, "far.keyring is missing"),
        (&(compute("b") + &compute("c")), "b and c have the same tunnel_address"),
    ] {
        let dir = folder(tables, &[("blank", "\n"), ("two-lines", "hunter2\nhunter3\n")]);
        for line in ["check", "apply cluster.toml"] {
            let run = deploy(&dir, line);
            assert_eq!(run.code, Some(2), "{tables}: {run:?}");
            assert!(run.stderr.starts_with("error: cluster.toml: "), "{tables}: {run:?}");
            assert!(run.stderr.contains(expected), "{tables}: {run:?}");
            assert!(!run.stderr.contains("Usage"), "{tables}: {run:?}");
            assert!(!run.stderr.contains("hunter"), "{tables}: {run:?}");
        }
    }
}

#[test]
fn acme_is_checked_with_its_files_and_the_roles() {
    let files = [("hook", "\u{feff}#!/bin/sh\r\n"), ("key", "+/+/AA==\r\n"), ("words", "hunter 2\n")];
    let check = |lines: &str| {
        let table = format!("[acme]\ndirectory = 'https://ca.example.org/dir'\n{lines}");
        deploy(&folder(&table, &files), "check")
    };
    let sound = "agree_tos = true\ncloud = ['Cloud.example.org']";

    let run = check(&format!("{sound}\ndns_hook_file = 'hook'\neab_kid = 'k'\neab_key_file = 'key'"));
    assert_eq!(run.code, Some(0), "{run:?}");

    let run = check(&format!("{sound}\n[hosts.b]\nroles = ['cloud']"));
    assert!(run.stdout.contains("names that lead to b, forward port 80"), "{run:?}");

    for (lines, expected) in [
        ("cloud = ['a.example.org']", "terms of service"),
        ("agree_tos = true", "give names"),
        ("agree_tos = true\ncloud = ['*.example.org']", "needs the DNS challenge"),
        ("agree_tos = true\ncloud = ['192.0.2.1']", "is an address"),
        ("agree_tos = true\ncloud = ['https://a.example.org']", "no DNS name"),
        (&format!("{sound}\ncontact = ['mailto:a@example.org']"), "not one mail address"),
        (&format!("{sound}\ns3 = ['s3.example.org']"), "role \"s3\""),
        (&format!("{sound}\ndashboard = ['a.example.org']"), "dashboard = true"),
        (&format!("{sound}\nconsole_domain = 'example.org'"), "compute hosts"),
        (&format!("{sound}\nchallenge = 'dns'"), "dns_hook_file"),
        (&format!("{sound}\ndns_hook_file = 'gone'"), "gone is missing"),
        (&format!("{sound}\ndns_hook_file = 'words'"), "begins with #!"),
        (&format!("{sound}\nca_file = 'words'"), "BEGIN CERTIFICATE"),
        (&format!("{sound}\neab_kid = 'k'"), "both the key id and the key"),
        (&format!("{sound}\neab_kid = 'k'\neab_key = 'hunter'"), "eab_key_file"),
        (&format!("{sound}\neab_kid = 'k'\neab_key_file = 'words'"), "base64"),
    ] {
        let run = check(lines);
        assert_eq!(run.code, Some(2), "{lines}: {run:?}");
        assert!(run.stderr.contains(expected), "{lines}: {run:?}");
        assert!(!run.stderr.contains("hunter"), "{lines}: {run:?}");
    }
}

#[test]
fn a_file_that_would_work_badly_gets_a_warning() {
    let network = "public_network = '10.0.0.0/24'";
    let three = "hosts.b.roles = ['mon', 'cloud']\nhosts.c.roles = ['mon', 'cloud']";
    let two_nodes = "hosts.b.roles = ['mon', 'cloud']\nhosts.c.roles = ['mon']";
    for (tables, expected) in [
        ("[hosts.b]\nroles = ['mon']".to_owned(), "two monitors"),
        (format!("cloud_address = '10.0.0.9'\n{two_nodes}"), "two cloud nodes"),
        (three.to_owned(), "no cloud_address"),
        (format!("{network}\ncloud_address = '10.0.1.9'\n{three}"), "outside public_network"),
        (format!("{network}\ncloud_address = '10.0.0.255'\n{three}"), "last address"),
        (SCHEDULE.replace("'cloud'", "'server:web'") + "when = 'daily'", "server:web selects by id"),
    ] {
        let run = deploy(&folder(&tables, &[]), "check");
        assert_eq!(run.code, Some(0), "{tables}: {run:?}");
        assert!(run.stdout.starts_with("warning: cluster.toml: "), "{tables}: {run:?}");
        assert!(run.stdout.contains(expected), "{tables}: {run:?}");
    }
}

#[test]
fn json_lists_all_problems() {
    let dir =
        folder(&format!("{SCHEDULE}when = 'daily'\ntimezone = 'CEST'\n[notify.c]\nwebhook_file = 'f'"), &[]);
    let verdict: Value = serde_json::from_str(&deploy(&dir, "check --json").stdout).unwrap();
    assert_eq!(verdict["is_ok"], false);
    assert_eq!(verdict["problems"].as_array().unwrap().len(), 2, "{verdict}");
}

#[test]
fn the_working_folder_comes_from_the_flag_or_the_variable() {
    let working = folder("[notify.chat]\nwebhook_file = 'hook'", &[("hook", "https://chat.example.org")]);
    let other = folder("[notify.chat]\nwebhook_file = 'hook'", &[]);
    let empty = tempfile::tempdir().unwrap();
    let with_variable = |dir: &TempDir, line: &str| {
        finish(loligo(line).env("PATH", "/nowhere").env("LOLIGO_DIR", working.path()).current_dir(dir))
    };

    assert_eq!(with_variable(&empty, "deploy check").code, Some(0));
    assert_eq!(with_variable(&working, "deploy check").code, Some(0));
    assert!(with_variable(&other, "deploy check --dir .").stderr.contains("hook is missing"));

    // The named file is the caller's, and the files that it names are the working folder's.
    std::fs::write(empty.path().join("next.toml"), format!("[notify.c]\nwebhook_file = 'hook'\n{HOSTS}"))
        .unwrap();
    assert_eq!(with_variable(&empty, "deploy check next.toml").code, Some(0));

    for (dir, line) in [(&other, "deploy apply cluster.toml"), (&empty, "deploy new a")] {
        let run = with_variable(dir, line);
        assert!(run.stderr.contains("the current folder may be meant"), "{run:?}");
    }
}
