//! Quiesce sets: their states and errors, and what clients can do meanwhile.

use crate::lab::*;
use crate::paths::{at, set_xattr};
use fs_types::client::*;
use fs_types::{Caps, Ino, Mode};
use mds_core::Settings;
use serde_json::{Value, json};
use types::Errno;

const OK: Option<Errno> = None;

impl Lab {
    /// The error and the sets of a command's answer, if it is there.
    fn answer(&mut self, ticket: u64) -> Option<(Option<Errno>, Value)> {
        let output = self.rank.quiesce_answer(ticket)?.unwrap();
        let listing: Value = serde_json::from_slice(&output.data).unwrap();
        Some(((output.ret != 0).then(|| Errno::new(-output.ret)), listing["sets"].clone()))
    }

    /// Begins a command about the set `s`.
    fn begin_on_set(&mut self, mut arguments: Value) -> u64 {
        arguments["set_id"] = "s".into();
        self.begin_quiesce(arguments).unwrap()
    }

    fn on_set(&mut self, arguments: Value) -> (Option<Errno>, Value) {
        let ticket = self.begin_on_set(arguments);
        let (errno, sets) = self.answer(ticket).expect("an answer");
        (errno, sets["s"].clone())
    }

    /// A command about the set `s` ends at once, with this error and state.
    #[track_caller]
    fn expect(&mut self, arguments: Value, errno: Option<Errno>, state: &str) {
        let (found, set) = self.on_set(arguments);
        assert_eq!((found, set["state"]["name"].as_str().unwrap_or_default()), (errno, state));
    }

    #[track_caller]
    fn expect_state(&mut self, state: &str) {
        self.expect(json!({"query": true}), OK, state);
    }

    /// Begins the set `s`, and awaits it.
    fn pause(&mut self, roots: &[&str]) -> u64 {
        self.begin_on_set(json!({"roots": roots, "timeout": 100, "expiration": 10, "await": true}))
    }

    fn pause_fully(&mut self, roots: &[&str]) {
        let ticket = self.pause(roots);
        self.obey_all();
        assert_eq!(self.errno(ticket), OK);
    }

    fn errno(&mut self, ticket: u64) -> Option<Errno> {
        self.answer(ticket).expect("an answer").0
    }

    /// `Y` makes a file, and keeps it open.
    fn writer(&mut self, path: &str) -> Ino {
        let request = at(self, create(Ino::ROOT, "").op, path);
        target(&self.call(Y, &request)).ino
    }

    fn may_write(&mut self, client: u64, ino: Ino) -> bool {
        self.cap(client, ino).caps.intersects(Caps::ANY_WR)
    }

    fn two_names(&mut self, op: Op, from: &str, to: &str) -> MClientRequest {
        let path2 = at(self, Op::Link, from).path;
        MClientRequest { path2, ..at(self, op, to) }
    }
}

fn lab_with(dirs: &[&str]) -> Lab {
    let mut lab = Lab::new();
    lab.mkdirs(dirs);
    lab
}

fn release() -> Value {
    json!({"release": true, "await": true})
}

#[test]
fn writers_flush_and_become_readers_until_the_release() {
    let mut lab = lab_with(&["a", "a/deep", "b"]);
    let inside = lab.writer("a/deep/f");
    let outside = lab.writer("b/f");

    let ticket = lab.pause(&["a"]);
    lab.wait(2);
    assert!(lab.answer(ticket).is_none());
    assert_eq!(lab.bits(Y, inside), "pAsLsXsFscr");
    assert!(lab.may_write(Y, outside));

    let flush = lab.flush(Y, inside, 7);
    lab.send(Y, &flush, 1);
    lab.obey_all();
    assert_eq!(lab.errno(ticket), OK);
    assert_eq!(lab.stat("a/deep/f").unwrap().size, 7);

    lab.open(X, inside, OpenFlags::RDWR);
    assert_eq!(lab.bits(X, inside), "pAsLsXsFscr");

    lab.expect(release(), OK, "RELEASED");
    lab.obey_all();
    assert_eq!([lab.bits(X, inside), lab.bits(Y, inside)], ["pAsLsXsFrw"; 2]);
}

#[test]
fn changes_wait_while_reads_and_snapshots_go_on() {
    let mut lab = lab_with(&["up", "up/a", "up/a/d", "b"]);
    let file = lab.file("up/a/f", 3);
    for path in ["up/a/removed", "up/a/leaving", "b/entering", "b/linked"] {
        lab.file(path, 0);
    }

    let chmod = SetattrArgs { mask: SetattrMask::MODE, mode: Mode(0o600), ..Default::default() };
    let changes = [
        at(&mut lab, Op::Mkdir(Mode(0o755)), "up/a/d/new"),
        at(&mut lab, Op::Unlink, "up/a/removed"),
        at(&mut lab, Op::Open(open_args(OpenFlags::RDWR | OpenFlags::TRUNC)), "up/a/f"),
        setattr(file, chmod),
        set_xattr(file, "user.k", "v", XattrFlags::NONE),
        lab.two_names(Op::Rename, "up/a/leaving", "b/left"),
        lab.two_names(Op::Rename, "b/entering", "up/a/entered"),
        lab.two_names(Op::Link, "b/linked", "up/a/link"),
        lab.two_names(Op::Link, "up/a/f", "b/link"),
        lab.two_names(Op::Rename, "up/a", "b/a"),
        lab.two_names(Op::Rename, "up", "moved"),
    ];

    lab.pause_fully(&["/up/a"]);
    let tids = changes.map(|change| lab.submit(Y, &change));
    lab.obey_all();
    assert_eq!(tids.map(|tid| lab.reply(Y, tid).is_some()), [false; 11]);

    lab.mkdirs(&["b/free", "up/free"]);
    lab.setxattr("up/a", "ceph.quota.max_files", "100").unwrap();
    lab.run(Op::Mksnap, "up/a/.snap/s").unwrap();
    assert_eq!(lab.ls("up/a"), ["d", "f", "leaving", "removed"]);
    assert_eq!(lab.stat("up/a/.snap/s/f").unwrap().size, 3);

    lab.expect(release(), OK, "RELEASED");
    lab.obey_all();
    assert_eq!(tids.map(|tid| lab.reply(Y, tid).map(|reply| reply.result)), [Some(0); 11]);
}

#[test]
fn a_file_is_paused_through_any_of_its_names() {
    let mut lab = lab_with(&["a", "b", "own", "other"]);
    lab.setxattr("own", "ceph.dir.subvolume", "1").unwrap();
    lab.setxattr("other", "ceph.dir.subvolume", "1").unwrap();
    lab.mkdirs(&["own/data"]);

    let links = [("b/f", "a/f"), ("b/stray", "a/stray"), ("own/f", "own/data/f"), ("other/f", "other/g")];
    let files = links.map(|(first, second)| {
        let file = lab.writer(first);
        lab.two(Op::Link, first, second).unwrap();
        file
    });

    // The writer's lease on the name runs out.
    lab.wait(11);
    lab.run(Op::Unlink, "b/stray").unwrap();

    lab.pause_fully(&["a", "own/data"]);
    assert_eq!(files.map(|file| lab.may_write(Y, file)), [false, false, false, true]);

    lab.expect(release(), OK, "RELEASED");
    assert_eq!(files.map(|file| lab.may_write(Y, file)), [true; 4]);
}

#[test]
fn a_silent_writer_makes_a_set_time_out_or_is_fenced_first() {
    let mut lab = lab_with(&["a"]);
    let file = lab.writer("a/f");
    lab.write_data(file, 9);
    lab.client(Y).is_silent = true;

    let ticket = lab.begin_on_set(json!({"roots": ["a"], "timeout": 5, "await": true}));
    lab.obey_all();
    lab.wait(5);
    assert_eq!(lab.errno(ticket), Some(Errno::ETIMEDOUT));
    lab.expect(release(), Some(Errno::EPERM), "TIMEDOUT");

    lab.blocklisting = Some(Vec::new());
    lab.expect(json!({"reset": true, "roots": ["a"], "timeout": 200, "expiration": 10}), OK, "QUIESCING");
    lab.wait(70);
    lab.expect_state("QUIESCING");

    lab.blocklist(addr(Y));
    lab.settle();
    lab.expect_state("QUIESCED");
    assert_eq!(lab.rank.store().node(file).unwrap().inode().size, 9);
}

#[test]
fn a_writer_that_is_evicted_without_a_fence_fails_the_set() {
    let mut lab = Lab::with(Settings { blocklist_on_timeout: false, ..Settings::default() });
    lab.mkdirs(&["a"]);
    lab.writer("a/f");
    lab.client(Y).is_silent = true;

    let ticket = lab.pause(&["a"]);
    lab.obey_all();
    lab.wait(70);
    assert_eq!(lab.errno(ticket), Some(Errno::EBADF));
    lab.expect_state("FAILED");
}

#[test]
fn a_flush_during_the_pause_fails_the_set() {
    let mut lab = lab_with(&["a"]);
    let file = lab.writer("a/f");
    lab.pause_fully(&["a"]);

    let flush = lab.flush(Y, file, 7);
    lab.send(Y, &flush, 1);
    lab.expect(release(), Some(Errno::EPERM), "FAILED");
}

#[test]
fn a_daemon_that_cannot_write_its_journal_confirms_nothing() {
    let mut lab = lab_with(&["a"]);
    lab.pause_fully(&["a"]);

    lab.is_stalled = true;
    let tickets =
        [json!({"query": true}), json!({"await": true}), release()].map(|each| lab.begin_on_set(each));
    assert_eq!(tickets.map(|ticket| lab.answer(ticket)), [None, None, None]);

    lab.is_stalled = false;
    lab.settle();
    assert_eq!(tickets.map(|ticket| lab.errno(ticket)), [OK; 3]);
}

#[test]
fn a_failover_ends_all_sets_and_the_next_finds_the_reconnected_writers() {
    let mut lab = lab_with(&["a"]);
    let file = lab.writer("a/f");
    lab.pause_fully(&["a"]);

    for _ in 0..2 {
        lab.fail_over();
        lab.come_back(X);
        lab.come_back(Y);
    }
    assert!(lab.may_write(Y, file));
    lab.expect(release(), Some(Errno::ENOENT), "");

    let ticket = lab.pause(&["a"]);
    assert!(lab.answer(ticket).is_none());
    lab.obey_all();
    assert_eq!((lab.errno(ticket), lab.may_write(Y, file)), (OK, false));
}

#[test]
fn an_await_postpones_the_expiration() {
    let mut lab = lab_with(&["a"]);
    let file = lab.writer("a/f");
    lab.pause_fully(&["a"]);

    lab.wait(9);
    lab.expect(json!({"await": true}), OK, "QUIESCED");
    lab.wait(9);
    lab.expect_state("QUIESCED");

    lab.wait(1);
    assert!(lab.may_write(Y, file));
    lab.expect(json!({"await": true}), Some(Errno::EPERM), "EXPIRED");
    lab.expect(release(), Some(Errno::EPERM), "EXPIRED");
}

#[test]
fn a_set_goes_through_stocks_states() {
    let mut lab = lab_with(&["a", "b"]);
    lab.drop_caps();
    lab.expect(json!({"query": true}), OK, "");
    lab.expect(json!({"roots": ["a"], "if_version": 1}), Some(Errno::ENOENT), "");

    let (_, set) = lab.on_set(json!({"roots": ["file://files/b/..//a/"], "if_version": 0}));
    let member = json!({"excluded": false, "state": {"name": "QUIESCING", "age": 0.0}});
    let state = json!({"name": "TIMEDOUT", "age": 0.0});
    let expected = json!({
        "version": 1, "age_ref": 0.0, "state": state, "timeout": 0.0, "expiration": 0.0,
        "members": {"file:/a": member},
    });
    assert_eq!(set, expected);

    lab.expect(json!({"timeout": 10}), Some(Errno::EPERM), "TIMEDOUT");
    lab.expect(json!({"roots": ["a"], "reset": true, "if_version": 0}), Some(Errno::ESTALE), "TIMEDOUT");
    lab.expect(json!({"roots": ["a"], "reset": true, "timeout": 9, "expiration": 9}), OK, "QUIESCING");
    lab.expect(json!({"roots": ["a"]}), OK, "QUIESCED");
    lab.expect(json!({"roots": ["b"]}), OK, "QUIESCING");

    let version = lab.on_set(json!({})).1["version"].clone();
    let (_, set) = lab.on_set(json!({"roots": ["a"], "exclude": true}));
    assert_eq!(set["members"]["file:/a"]["excluded"], true);
    lab.mkdirs(&["a/free"]);

    lab.expect(json!({"release": true, "if_version": version}), Some(Errno::ESTALE), "QUIESCED");
    lab.expect(json!({"release": true, "if_version": set["version"]}), OK, "RELEASING");
    lab.expect(release(), OK, "RELEASED");
    lab.expect(json!({"cancel": true}), Some(Errno::EPERM), "RELEASED");

    lab.expect(json!({"roots": ["missing"], "reset": true, "await": true}), Some(Errno::EBADF), "FAILED");
    lab.expect(json!({"roots": ["a"], "reset": true}), OK, "QUIESCING");
    lab.expect(json!({"cancel": true, "await": true}), Some(Errno::EPERM), "CANCELED");
}

#[test]
fn an_await_says_why_it_has_ended() {
    let mut lab = lab_with(&["a", "b"]);
    lab.writer("a/f");

    let first = lab.pause(&["a"]);
    let limited = lab.begin_on_set(json!({"await_for": 2}));
    lab.wait(2);
    assert_eq!(lab.errno(limited), Some(Errno::EINPROGRESS));
    lab.expect(release(), Some(Errno::EPERM), "QUIESCING");

    let second = lab.pause(&["b"]);
    assert_eq!(lab.errno(first), Some(Errno::EINTR));

    lab.begin_quiesce(json!({"cancel": true, "all": true})).unwrap();
    assert_eq!(lab.errno(second), Some(Errno::ECANCELED));
}

#[test]
fn a_root_stays_paused_while_any_set_has_it() {
    let mut lab = lab_with(&["a"]);
    let file = lab.writer("a/f");
    lab.pause_fully(&["a"]);

    let ticket = lab.begin_quiesce(json!({"roots": ["a"], "timeout": 9, "expiration": 5})).unwrap();
    let (_, created) = lab.answer(ticket).unwrap();
    lab.expect(release(), OK, "RELEASED");
    assert!(!lab.may_write(Y, file));

    let ids = |sets: Value| sets.as_object().unwrap().keys().cloned().collect::<Vec<_>>();
    let [active, all] = [false, true].map(|all| lab.begin_quiesce(json!({"all": all})).unwrap());
    assert_eq!(ids(lab.answer(active).unwrap().1), ids(created));
    assert_eq!(ids(lab.answer(all).unwrap().1).len(), 2);

    lab.wait(5);
    assert!(lab.may_write(Y, file));
}

#[test]
fn contradictory_arguments_are_refused() {
    let mut lab = Lab::new();
    for arguments in [
        json!({"set_id": "s", "release": true, "cancel": true}),
        json!({"set_id": "s", "release": true, "roots": ["a"]}),
        json!({"set_id": "s", "query": true, "roots": ["a"]}),
        json!({"set_id": "s", "exclude": true}),
        json!({"set_id": "s", "reset": true}),
        json!({"set_id": "s".repeat(257)}),
        json!({"reset": true, "roots": ["a"]}),
        json!({"release": true}),
        json!({"cancel": true}),
        json!({"await": true}),
        json!({"roots": ["a"], "if_version": 1}),
        json!({"roots": ["a"], "if_version": -1}),
        json!({"roots": ["a"], "timeout": -1}),
        json!({"roots": ["a"], "expiration": "NaN"}),
        json!({"roots": ["inode:1"]}),
        json!({"roots": ["file://another/a"]}),
    ] {
        assert_eq!(lab.begin_quiesce(arguments.clone()), Err(Errno::EINVAL), "{arguments}");
    }

    lab.expect(
        json!({"roots": ["/"], "timeout": 1e300, "expiration": 1e300, "await_for": 1e300}),
        OK,
        "QUIESCED",
    );
}

#[test]
fn a_thousand_sets_are_remembered() {
    let mut lab = lab_with(&["a"]);
    lab.pause_fully(&["a"]);
    for number in 0..1001 {
        lab.begin_quiesce(json!({"set_id": format!("{number}"), "roots": ["a"]})).unwrap();
    }

    let ticket = lab.begin_quiesce(json!({"all": true})).unwrap();
    let (_, sets) = lab.answer(ticket).unwrap();
    assert_eq!(["s", "1", "2", "1000"].map(|id| sets[id].is_object()), [true, false, true, true]);
}

#[test]
fn the_release_of_an_earlier_runs_id_is_refused() {
    let mut lab = Lab::new();
    lab.mkdirs(&["a"]);
    lab.pause_fully(&["a"]);
    lab.expect(release(), OK, "RELEASED");
    lab.expect(release(), OK, "RELEASED");

    lab.expect(json!({"roots": ["a"], "await": true}), Some(Errno::EPERM), "RELEASED");
    lab.expect(release(), Some(Errno::EPERM), "RELEASED");

    // The next run's first command may not even have reached the MDS.
    lab.expect(json!({"roots": ["a"], "reset": true, "await": true}), OK, "QUIESCED");
    lab.expect(release(), OK, "RELEASED");
    lab.expect(release(), OK, "RELEASED");
    lab.wait(601);
    lab.expect(release(), Some(Errno::EPERM), "RELEASED");
}
