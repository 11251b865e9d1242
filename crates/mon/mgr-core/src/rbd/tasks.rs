//! [`Tasks`]: the queue of work with images. Pure data: time comes in, and whoever asks does what is due.
//!
//! Mirrors stock's `rbd_support/task.py`. A task is kept in the pool of its image until it is done, so
//! another manager goes on with it. Of each pool one task runs at a time, in the order in which they were
//! added; one that failed lets the others pass and is tried again. (In stock one runs at a time in the whole
//! cluster.)

use super::action::Action;
use super::job::{JobId, PoolNamespace};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;
use types::{PoolId, Utime};

/// The wait after a first failure. It grows by as much with each one more, up to the second.
const RETRY: Duration = Duration::from_secs(30);
const RETRY_MAX: Duration = Duration::from_secs(300);
/// Tasks that are remembered when they are done: a client whose answer was lost asks again.
const DONE_MAX: usize = 50;

/// The work of a task and its image. Two tasks with the same are the same.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Refs {
    pub action: Action,
    pub pool: String,
    pub namespace: String,
    /// `None` for an image in the trash.
    pub name: Option<String>,
    /// `None` when nobody knows it: there is no image of that name.
    pub id: Option<String>,
}

impl Refs {
    fn read(v: &Value) -> Option<Refs> {
        let text = |key: &str| v[key].as_str().map(str::to_owned);
        Some(Refs {
            action: Action::read(v["action"].as_str()?)?,
            pool: text("pool_name")?,
            namespace: text("pool_namespace")?,
            name: text("image_name"),
            id: text("image_id"),
        })
    }

    /// As stock writes it.
    pub fn json(&self) -> Value {
        let action = self.action.name();
        let mut v = json!({"action": action, "pool_name": self.pool, "pool_namespace": self.namespace});
        let more = [("image_name", &self.name), ("image_id", &self.id)];
        for (key, text) in more.into_iter().filter_map(|(k, t)| Some((k, t.as_ref()?))) {
            v[key] = text.as_str().into();
        }

        v
    }

    /// True for the refs of an image that may have gone meanwhile, with its id.
    fn is(&self, requested: &Refs) -> bool {
        match &requested.id {
            Some(_) => self == requested,
            None => Refs { id: None, ..self.clone() } == *requested,
        }
    }
}

/// The way that a task has gone.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum State {
    /// Its key is being written. These commands wait for that.
    New(Vec<u64>),
    /// It may begin at this time.
    Waits(Utime),
    /// A job does it, and has done this part.
    Runs(JobId, f64),
    /// It is done, or failed for good with this text. Its key is being removed.
    Ends(Option<String>),
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Task {
    pub id: String,
    pub message: String,
    pub refs: Refs,
    /// Where its key is.
    pub at: PoolNamespace,
    pub state: State,
    /// Somebody canceled it while it ran.
    pub canceled: bool,
    sequence: u64,
    attempts: u32,
    /// The last failure.
    failure: Option<String>,
}

impl Task {
    /// A task as it is kept.
    fn read(at: PoolNamespace, text: &str) -> Option<Task> {
        let v: Value = serde_json::from_str(text).ok()?;
        Some(Task {
            id: v["id"].as_str()?.to_owned(),
            message: v["message"].as_str()?.to_owned(),
            refs: Refs::read(&v["refs"])?,
            at,
            state: State::Waits(Utime::ZERO),
            canceled: false,
            sequence: v["sequence"].as_u64()?,
            attempts: 0,
            failure: None,
        })
    }

    /// As stock shows it.
    pub fn json(&self) -> Value {
        let mut v = json!({
            "sequence": self.sequence, "id": self.id, "message": self.message, "refs": self.refs.json(),
        });
        if let Some(why) = &self.failure {
            v["retry_message"] = why.as_str().into();
        }

        if self.attempts > 0 {
            v["retry_attempts"] = self.attempts.into();
        }

        match &self.state {
            State::Waits(until) if !until.is_zero() => {
                v["retry_time"] = until.to_string().trim_end_matches("+0000").into();
            }
            State::Runs(_, done) => {
                v["in_progress"] = true.into();
                v["progress"] = (*done).into();
            }
            _ => {}
        }

        if self.canceled {
            v["canceled"] = true.into();
        }

        v
    }

    /// The key under which it is kept.
    pub fn key(&self) -> String {
        format!("{:016X}", self.sequence)
    }

    /// It did not work. It is tried again later.
    pub fn failed(&mut self, now: Utime, why: String) {
        self.attempts = self.attempts.saturating_add(1);
        self.failure = Some(why);
        self.state = State::Waits(now + (RETRY * self.attempts.min(1000)).min(RETRY_MAX));
    }
}

#[derive(Default)]
pub(super) struct Tasks {
    all: BTreeMap<String, Task>,
    done: VecDeque<Task>,
    sequence: u64,
    loaded: BTreeSet<PoolId>,
}

impl Tasks {
    /// Takes in the tasks that a pool keeps. A pool may be read again, and its tasks may have ended since.
    pub fn load(&mut self, pool: PoolId, kept: Vec<(String, String)>) {
        if !self.loaded.insert(pool) {
            return;
        }

        for (namespace, text) in kept {
            let Some(task) = Task::read(PoolNamespace { pool, namespace }, &text) else { continue };
            self.sequence = self.sequence.max(task.sequence);
            self.all.entry(task.id.clone()).or_insert(task);
        }
    }

    /// A task that does the same, or did a moment ago. One that is canceled will not do it.
    pub fn find(&mut self, refs: &Refs) -> Option<&mut Task> {
        let of_all =
            self.all.values_mut().filter(|t| !t.canceled && t.refs.is(refs)).max_by_key(|t| t.sequence);
        of_all.or_else(|| self.done.iter_mut().rev().find(|t| t.refs.is(refs)))
    }

    /// A new task for which `token` waits.
    pub fn add(&mut self, at: PoolNamespace, refs: Refs, message: String, id: String, token: u64) -> &Task {
        self.sequence += 1;
        let task = Task {
            id: id.clone(),
            message,
            refs,
            at,
            state: State::New(vec![token]),
            canceled: false,
            sequence: self.sequence,
            attempts: 0,
            failure: None,
        };
        self.all.entry(id).or_insert(task)
    }

    pub fn get(&mut self, id: &str) -> Option<&mut Task> {
        self.all.get_mut(id)
    }

    /// All, in the order in which they were added.
    pub fn list(&self) -> Vec<&Task> {
        let mut all: Vec<&Task> = self.all.values().collect();
        all.sort_by_key(|t| t.sequence);
        all
    }

    /// The tasks that may begin now.
    pub fn due(&self, now: Utime) -> Vec<String> {
        let is_busy = |t: &&Task| matches!(t.state, State::Runs(..) | State::Ends(_));
        let busy: BTreeSet<PoolId> = self.all.values().filter(is_busy).map(|t| t.at.pool).collect();
        let mut next: BTreeMap<PoolId, &Task> = BTreeMap::new();
        for t in self.all.values().filter(|t| !busy.contains(&t.at.pool)) {
            let is_due = !t.canceled && matches!(t.state, State::Waits(until) if until <= now);
            if is_due && next.get(&t.at.pool).is_none_or(|n| t.sequence < n.sequence) {
                next.insert(t.at.pool, t);
            }
        }

        next.into_values().map(|t| t.id.clone()).collect()
    }

    /// The task is over: it is forgotten, or remembered as done.
    pub fn remove(&mut self, id: &str, is_done: bool) -> Option<Task> {
        let task = self.all.remove(id)?;
        if is_done {
            self.done.push_back(Task { state: State::Waits(Utime::ZERO), ..task.clone() });
            self.done.drain(..self.done.len().saturating_sub(DONE_MAX));
        }
        Some(task)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use command::print::python;

    const ONE: PoolId = PoolId(1);

    fn at(pool: PoolId) -> PoolNamespace {
        PoolNamespace { pool, namespace: String::new() }
    }

    fn refs(image: &str, id: Option<&str>) -> Refs {
        Refs {
            action: Action::Remove,
            pool: "p".into(),
            namespace: String::new(),
            name: Some(image.into()),
            id: id.map(str::to_owned),
        }
    }

    fn add(t: &mut Tasks, pool: PoolId, image: &str) -> String {
        let id = format!("{}-{image}", pool.0);
        t.add(at(pool), refs(image, Some("1")), format!("Removing image p/{image}"), id.clone(), 0);
        t.get(&id).unwrap().state = State::Waits(Utime::ZERO);
        id
    }

    /// As 16.2.15 kept it.
    const KEPT: &str = r#"{"sequence": 5, "id": "df951916-d94f-48ef-9535-59ffa4da403f", "message": "Removing image p/held", "refs": {"action": "remove", "pool_name": "p", "pool_namespace": "", "image_name": "held", "image_id": "10489f92b0ac"}}"#;

    #[test]
    fn a_task_is_kept_and_shown_as_stock_does() {
        let mut t = Tasks::default();
        let bad = r#"{"sequence": 9, "id": "x", "message": "", "refs": {"action": "eat"}}"#;
        t.load(
            ONE,
            vec![(String::new(), KEPT.into()), (String::new(), bad.into()), ("n".into(), "[".into())],
        );
        assert_eq!(t.list().len(), 1);

        let task = t.get("df951916-d94f-48ef-9535-59ffa4da403f").unwrap();
        assert_eq!((python(&task.json()), task.key()), (KEPT.to_owned(), "0000000000000005".to_owned()));

        let why = "[errno 16] RBD image is busy (error removing image)";
        task.failed(Utime { sec: 1_797_942_355, nsec: 859_980_000 }, why.into());
        let shown = python(&task.json());
        let more = r#", "retry_message": "[errno 16] RBD image is busy (error removing image)", "retry_attempts": 1, "retry_time": "2026-12-22T12:26:25.859980"}"#;
        assert_eq!(shown, KEPT[..KEPT.len() - 1].to_owned() + more);

        task.state = State::Runs(JobId(1), 0.81);
        assert!(
            python(&task.json()).ends_with(r#""retry_attempts": 1, "in_progress": true, "progress": 0.81}"#)
        );
        assert_eq!(t.add(at(ONE), refs("a", None), String::new(), "y".into(), 0).key(), "0000000000000006");
    }

    #[test]
    fn one_task_runs_at_a_time_in_each_pool_and_failures_let_others_pass() {
        let mut t = Tasks::default();
        let now = Utime::from_secs(1000);
        let a = add(&mut t, ONE, "a");
        let b = add(&mut t, ONE, "b");
        let c = add(&mut t, PoolId(2), "c");
        assert_eq!(t.due(now), [a.clone(), c.clone()]);

        t.get(&a).unwrap().state = State::Runs(JobId(1), 0.0);
        assert_eq!(t.due(now), std::slice::from_ref(&c));
        t.get(&a).unwrap().failed(now, "busy".into());
        assert_eq!(t.due(now), [b.clone(), c.clone()]);

        t.get(&b).unwrap().state = State::Ends(None);
        assert_eq!(t.due(now + RETRY), std::slice::from_ref(&c));
        t.remove(&b, true);
        assert_eq!(t.due(now + RETRY), [a.clone(), c]);

        // Each failure more makes the wait longer, up to five minutes.
        let waits = |t: &mut Tasks| {
            t.get(&a).unwrap().failed(now, "busy".into());
            let State::Waits(until) = t.get(&a).unwrap().state else { panic!("it waits") };
            until.since(now).as_secs()
        };
        let all: Vec<u64> = (0..10).map(|_| waits(&mut t)).collect();
        assert_eq!(all, [60, 90, 120, 150, 180, 210, 240, 270, 300, 300]);
    }

    #[test]
    fn the_same_work_is_one_task_also_when_the_image_is_gone() {
        let mut t = Tasks::default();
        let a = add(&mut t, ONE, "a");
        assert_eq!(t.find(&refs("a", Some("1"))).unwrap().id, a);
        assert!(t.find(&refs("a", Some("2"))).is_none(), "another image of that name");
        assert_eq!(t.find(&refs("a", None)).unwrap().id, a);
        t.remove(&a, true);
        assert_eq!(t.find(&refs("a", None)).unwrap().id, a, "it was done a moment ago");

        for n in 0..DONE_MAX {
            let id = add(&mut t, ONE, &format!("n{n}"));
            t.remove(&id, true);
        }
        assert!(t.find(&refs("a", None)).is_none());

        let b = add(&mut t, ONE, "b");
        t.remove(&b, false);
        assert!(t.find(&refs("b", None)).is_none(), "it failed: who asks again wants it done again");
    }
}
