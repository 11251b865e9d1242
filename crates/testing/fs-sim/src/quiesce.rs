//! The operator who quiesces directories now and then, and the check that nothing changes in them meanwhile.
//!
//! A pause counts from the answer to its await until its release is sent, and only if the release succeeds.

use crate::client::{Call, CallId, name_text};
use crate::model::{Key, Model, NAMES, Node, ROOT, Stamp, is_dir};
use crate::net::Process;
use crate::world::{Ev, Pending, World};
use command::Answer;
use sim::clock::{MS, SEC};
use std::collections::BTreeSet;

/// After so long, a set has timed out or expired. Its daemon may never say so.
const PAUSE_MAX: u64 = 10 * SEC;

/// One quiesce set.
pub struct Pause {
    /// Its id, and the number of the command that awaits it.
    set: u64,
    /// The operator keeps to this daemon, also if it has been replaced.
    daemon: Process,
    started_at: u64,
    /// The names that lead to each root.
    roots: Vec<Vec<u8>>,
    /// Once it is quiesced: since when, and all nodes that surely have a name at or below a root.
    quiesced: Option<(Stamp, BTreeSet<Node>)>,
    /// The number of the command that releases it.
    release: Option<u64>,
    /// The first change that should have waited.
    breach: Option<String>,
}

/// What a name leads to, unless it is absent, changing or in doubt.
fn sure_child(model: &Model, dir: Node, name: u8) -> Option<Node> {
    match model.allowed(Key::Name(dir, name), model.now())[..] {
        [node] if node != 0 => Some(node as Node),
        _ => None,
    }
}

fn nodes_below(model: &Model, roots: &[Vec<u8>]) -> BTreeSet<Node> {
    let find = |path: &Vec<u8>| path.iter().try_fold(ROOT, |dir, name| sure_child(model, dir, *name));
    let mut queue: Vec<Node> = roots.iter().filter_map(find).collect();
    let mut nodes = BTreeSet::new();
    while let Some(node) = queue.pop() {
        if nodes.insert(node) && is_dir(node) {
            queue.extend((0..NAMES).filter_map(|name| sure_child(model, node, name)));
        }
    }

    nodes
}

/// A directory and those below it, each with the names that lead to it.
fn directories(model: &Model, dir: Node, path: Vec<u8>) -> Vec<(Node, Vec<u8>)> {
    let children = (0..NAMES).filter_map(|name| Some((name, sure_child(model, dir, name)?)));
    let subdirs = children.filter(|(_, node)| is_dir(*node));
    let mut all: Vec<_> =
        subdirs.flat_map(|(name, node)| directories(model, node, [&path[..], &[name]].concat())).collect();
    all.push((dir, path));
    all
}

fn has_links(model: &Model, node: Node) -> bool {
    model.value(Key::Links(node)) > 1
}

impl World {
    /// The names that lead to some directory, mostly a subdirectory with a hard link if there is one.
    fn draw_root(&mut self) -> Vec<u8> {
        let model = &self.model;
        let all = directories(model, ROOT, Vec::new());
        let holds_link = |dir| {
            (0..NAMES).any(|name| sure_child(model, dir, name).is_some_and(|node| has_links(model, node)))
        };
        let with_links: Vec<_> =
            all.iter().filter(|(dir, _)| *dir != ROOT && holds_link(*dir)).cloned().collect();

        let choices = if with_links.is_empty() || self.rng.one_in(5) { all } else { with_links };
        self.rng.pick(&choices).1.clone()
    }

    /// Begins a set, unless one is under way.
    pub fn quiesce(&mut self) {
        let is_busy = self.pause.as_ref().is_some_and(|pause| self.now < pause.started_at + PAUSE_MAX);
        let Some(daemon) = self.active_daemon().filter(|_| !is_busy) else { return };

        let roots: Vec<Vec<u8>> = (0..*self.rng.pick(&[1, 1, 1, 2])).map(|_| self.draw_root()).collect();
        let path = |names: &Vec<u8>| names.iter().map(|name| name_text(*name)).collect::<Vec<_>>().join("/");
        let paths: Vec<String> = roots.iter().map(path).collect();

        let set = self.number();
        let started_at = self.now;
        self.pause =
            Some(Pause { set, daemon, started_at, roots, quiesced: None, release: None, breach: None });

        let arguments = format!(r#""set_id":"{set}","roots":{paths:?},"timeout":3,"expiration":4"#);
        self.tell(daemon, set, format!(r#"{{"prefix":"quiesce db",{arguments},"await":true}}"#));
    }

    pub fn release(&mut self, set: u64) {
        let id = self.number();
        let Some(pause) = self.pause.as_mut().filter(|pause| pause.set == set) else { return };
        pause.release = Some(id);

        let daemon = pause.daemon;
        if self.daemons.contains_key(&daemon) {
            let command =
                format!(r#"{{"prefix":"quiesce db","set_id":"{set}","release":true,"await":true}}"#);
            self.tell(daemon, id, command);
        }
    }

    /// Takes the answer to any command.
    pub fn quiesce_answered(&mut self, id: u64, answer: &Answer) {
        let Some(mut pause) = self.pause.take_if(|pause| pause.release.unwrap_or(pause.set) == id) else {
            return;
        };

        if !answer.as_ref().is_ok_and(|output| output.ret == 0) {
            self.count("quiesce sets broken off");
        } else if pause.release.is_none() {
            let nodes = nodes_below(&self.model, &pause.roots);
            if let Some(linked) = nodes.iter().find(|node| has_links(&self.model, **node)) {
                self.hot_nodes = [*linked; 3];
            }
            pause.breach = self.find_unflushed(&nodes);
            pause.quiesced = Some((self.model.now(), nodes));

            let longest = *self.rng.pick(&[50 * MS, 500 * MS, 5 * SEC]);
            let wait = self.rng.below(longest);
            self.after(wait, Ev::Release(pause.set));
            self.pause = Some(pause);
        } else if let Some(breach) = pause.breach {
            self.fail(format!("the set {} was quiesced until its release, but {breach}", pause.set));
        } else {
            self.count("quiesce sets released");
        }
    }

    /// A quiesced tree must have every change whose call has returned.
    fn find_unflushed(&self, nodes: &BTreeSet<Node>) -> Option<String> {
        for (id, mount) in self.mounts.iter().filter(|(_, mount)| !mount.is_evicted) {
            let mut inos = nodes.iter().filter_map(|node| self.inos.get(node));
            if let Some(ino) = inos.find(|ino| mount.client.has_unflushed(**ino)) {
                return Some(format!("client.{id} had not flushed {ino}"));
            }
        }
        None
    }

    /// A call has succeeded. One that began before the pause may have taken effect before it, too.
    pub fn note_change(&mut self, id: CallId, pending: &Pending) {
        if !matches!(pending.call, Call::Mksnap(..) | Call::Rmsnap(..)) {
            self.check_pause(id, |began, quiesced_since| began > quiesced_since);
        }
    }

    /// A client changes a file under its caps, at this moment.
    pub fn note_buffered(&mut self, id: CallId) {
        self.check_pause(id, |_, _| true);
    }

    fn check_pause(&mut self, call: CallId, is_in_pause: impl Fn(Stamp, Stamp) -> bool) {
        let Some(pause) = self.pause.as_mut().filter(|pause| pause.release.is_none()) else { return };
        let Some(((since, nodes), change)) = pause.quiesced.as_ref().zip(self.changes.get(&call)) else {
            return;
        };

        let (began, writes) = self.model.change(*change);
        let inside = writes.iter().find(|(key, _)| key.node().is_some_and(|node| nodes.contains(&node)));
        if let Some((key, _)) = inside.filter(|_| is_in_pause(began, *since)) {
            pause.breach.get_or_insert(format!("call {call} has changed {key:?}"));
        }
    }
}
