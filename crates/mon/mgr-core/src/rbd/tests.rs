//! Tasks and schedules from the command to the end, with a worker whose images are a list.

use super::*;
use crate::testing::{POOL, World};
use command::Answer;
use std::collections::{BTreeMap, VecDeque};

/// The pool, and the worker that looks after it.
struct Harness {
    w: World,
    /// Images by name.
    images: BTreeMap<String, ImageInfo>,
    /// Ids in the trash.
    trash: Vec<String>,
    namespaces: Vec<String>,
    /// Keys of objects with their values.
    kept: BTreeMap<(&'static str, String, String), String>,
    /// Jobs that have not been done.
    jobs: VecDeque<(JobId, Job)>,
    /// Jobs that are to end.
    ends: Vec<JobId>,
    answers: BTreeMap<u64, Answer>,
    /// All that the worker was asked to do with images.
    done: Vec<String>,
    last_token: u64,
}

fn image(id: &str) -> ImageInfo {
    ImageInfo { id: id.to_owned(), ..ImageInfo::default() }
}

impl Harness {
    fn new() -> Harness {
        let mut w = World::new(1, 1);
        w.for_images();
        Harness {
            w,
            images: BTreeMap::new(),
            trash: Vec::new(),
            namespaces: Vec::new(),
            kept: BTreeMap::new(),
            jobs: VecDeque::new(),
            ends: Vec::new(),
            answers: BTreeMap::new(),
            done: Vec::new(),
            last_token: 0,
        }
    }

    fn take(&mut self, effects: ManagerEffects) {
        for request in effects.jobs {
            match request {
                WorkerRequest::Begin(id, job) => self.jobs.push_back((id, job)),
                WorkerRequest::End(id) => self.ends.push(id),
                WorkerRequest::Stop | WorkerRequest::Volumes(_) => {}
            }
        }

        for (token, answer) in effects.answers {
            assert!(self.answers.insert(token, answer).is_none(), "two answers");
        }
    }

    fn image_of(&mut self, job: &Job) -> Result<Done, Errno> {
        let Job::Work { action, name, id, .. } = job else { panic!("{job:?}") };
        self.done.push(format!("{} {name}{id}", action.name()));
        match action {
            Action::TrashRemove => self.trash.retain(|i| i != id),
            Action::Flatten => match self.images.get_mut(name) {
                Some(i) if i.id == *id && i.has_parent => i.has_parent = false,
                Some(i) if i.id == *id => return Err(Errno::EINVAL),
                _ => return Err(Errno::ENOENT),
            },
            _ if self.images.get(name).is_some_and(|i| i.id == *id) => drop(self.images.remove(name)),
            _ => return Err(Errno::ENOENT),
        }

        Ok(Done::Nothing)
    }

    /// Does one job.
    fn step(&mut self) -> bool {
        self.step_at(0)
    }

    fn step_at(&mut self, at: usize) -> bool {
        let Some((id, job)) = self.jobs.remove(at) else { return false };
        let result = match &job {
            Job::ReadPool(POOL) => {
                let of = |object| self.kept.iter().filter(move |((o, _, _), _)| *o == object);
                Ok(Done::Pool(PoolContents {
                    namespaces: self.namespaces.clone(),
                    tasks: of(TASKS).map(|((_, n, _), v)| (n.clone(), v.clone())).collect(),
                    schedules: of(TRASH_SCHEDULES).map(|((_, _, k), v)| (k.clone(), v.clone())).collect(),
                    ..PoolContents::default()
                }))
            }
            Job::StatImage(_, name) => self.images.get(name).cloned().map(Done::Image).ok_or(Errno::ENOENT),
            Job::FindInTrash(_, id) => self.trash.contains(id).then_some(Done::Nothing).ok_or(Errno::ENOENT),
            Job::Keep { at, object, key, value } => {
                let key = (*object, at.namespace.clone(), key.clone());
                match value {
                    Some(v) => drop(self.kept.insert(key, v.clone())),
                    None => drop(self.kept.remove(&key)),
                }
                Ok(Done::Nothing)
            }
            Job::Work { .. } if self.ends.contains(&id) => Err(Errno::ECANCELED),
            Job::Work { .. } => self.image_of(&job),
            Job::Purge(pool_namespace) => {
                self.done.push(format!("purge {}", pool_namespace.namespace));
                Ok(Done::Nothing)
            }
            job => panic!("{job:?}"),
        };

        let effects = self.w.worked(id, result);
        self.take(effects);
        true
    }

    fn settle(&mut self) {
        while self.step() {}
    }

    /// Does jobs until one works with an image.
    fn until_work(&mut self) -> JobId {
        loop {
            if let Some((id, Job::Work { .. })) = self.jobs.front() {
                return *id;
            }
            assert!(self.step(), "no work came");
        }
    }

    /// Asks; the answer is there after some jobs.
    fn submit(&mut self, json: &str) -> u64 {
        self.last_token += 1;
        let effects = self.w.submit(self.last_token, None, json);
        self.take(effects);
        self.last_token
    }

    fn answer(&mut self, token: u64) -> Result<String, (Errno, String)> {
        let answer = self.answers.remove(&token).expect("an answer");
        let text = |o: command::Output| String::from_utf8(o.data).unwrap().trim_end_matches('\n').to_owned();
        answer.map(text)
    }

    /// Asks, and does jobs until the answer is there, but no work of tasks.
    fn command(&mut self, json: &str) -> Result<String, (Errno, String)> {
        let token = self.submit(json);
        while !self.answers.contains_key(&token) {
            let next = self.jobs.iter().position(|(_, j)| !matches!(j, Job::Work { .. }));
            self.step_at(next.unwrap_or_else(|| panic!("{json} is not answered")));
        }
        self.answer(token)
    }

    fn tick(&mut self, secs: u64) {
        let effects = self.w.tick(secs);
        self.take(effects);
    }

    /// Another manager begins: of the jobs of this one nobody hears.
    fn next_manager(&mut self) {
        self.jobs.clear();
        self.w.restart();
        self.tick(1);
    }
}

fn add(what: &str, image: &str) -> String {
    let argument = if what == "trash remove" { "image_id_spec" } else { "image_spec" };
    format!(r#"{{"prefix":"rbd task add {what}","{argument}":"{image}"}}"#)
}

const LIST: &str = r#"{"prefix":"rbd task list"}"#;

#[test]
fn an_image_goes_by_a_task() {
    let mut y = Harness::new();
    y.images.insert("a".into(), image("1a"));
    let output = y.command(&add("remove", "p/a")).unwrap();
    let refs = r#""refs": {"action": "remove", "pool_name": "p", "pool_namespace": "", "image_name": "a", "image_id": "1a"}"#;
    assert!(output.starts_with(r#"{"sequence": 1, "id": ""#), "{output}");
    assert!(output.ends_with(&format!(r#""message": "Removing image p/a", {refs}}}"#)), "{output}");
    assert_eq!(y.kept.values().collect::<Vec<_>>(), [&output]);

    y.settle();
    assert!(y.images.is_empty() && y.kept.is_empty());
    assert_eq!(y.command(LIST).unwrap(), "[]");

    // Whose answer was lost asks again, and hears of the same task.
    assert_eq!(y.command(&add("remove", "p/a")).unwrap(), output);

    let shown = y.w.json(r#"{"prefix":"progress json"}"#);
    assert_eq!(shown["completed"][0]["message"], "Removing image p/a");
    assert_eq!(shown["completed"][0]["refs"]["origin"], "rbd_support");
    assert_eq!(y.done, ["remove a1a"]);
}

#[test]
fn what_cannot_be_done_is_refused_in_stocks_words() {
    let mut y = Harness::new();
    y.images.insert("a".into(), image("1a"));
    y.images.insert("s".into(), ImageInfo { has_snaps: true, ..image("1s") });

    let not = |e: Errno, text: &str| Err((e, text.to_owned()));
    let no = |what: &str| not(Errno::ENOENT, &format!("[errno 2] RBD image not found ({what})"));
    assert_eq!(y.command(&add("remove", "p/b")), no("Image p/b does not exist"));
    assert_eq!(y.command(&add("flatten", "p/n/b")), no("Image p/n/b does not exist"));
    assert_eq!(y.command(&add("flatten", "p/a")), no("Image p/a does not have a parent"));
    assert_eq!(y.command(&add("trash remove", "p/1")), no("error retrieving image from trash"));

    let busy = "[errno 16] RBD image is busy (Image p/s has snapshots)";
    assert_eq!(y.command(&add("remove", "p/s")), not(Errno::EBUSY, busy));

    let no_pool = "[errno 2] RADOS object not found (error opening pool 'rbd')";
    assert_eq!(y.command(&add("remove", "a")), not(Errno::ENOENT, no_pool));
    assert_eq!(y.command(r#"{"prefix":"rbd task add remove"}"#), not(Errno::ENOENT, "'image_spec'"));
    assert_eq!(y.command(r#"{"prefix":"rbd task cancel"}"#), not(Errno::ENOENT, "'task_id'"));

    let cancel = r#"{"prefix":"rbd task cancel","task_id":"x"}"#;
    assert_eq!(y.command(cancel), not(Errno::ENOENT, "No such task x"));

    let still = "[errno 22] RBD invalid argument (Image p/a is not migrating)";
    assert_eq!(y.command(&add("migration execute", "p/a")), not(Errno::EINVAL, still));
    y.images.insert("m".into(), ImageInfo { migrates: true, ..image("1m") });
    assert_eq!(y.command(&add("migration commit", "p/m")).unwrap_err().0, Errno::EOPNOTSUPP);

    let effects = y.w.submit(99, Some("q"), &add("remove", "p/a"));
    let why = "not authorized on pool=p, namespace=";
    assert_eq!(effects.answers, [(99, Err((Errno::EACCES, why.to_owned())))]);
    assert!(y.done.is_empty() && y.kept.is_empty());
}

#[test]
fn the_next_manager_goes_on_where_this_one_ended() {
    let mut y = Harness::new();
    y.namespaces.push("n".into());
    y.images.insert("c".into(), ImageInfo { has_parent: true, ..image("1c") });
    y.command(&add("flatten", "p/n/c")).unwrap();

    let job = y.until_work();
    y.w.advanced(job, 0.5);
    let shown = y.command(LIST).unwrap();
    assert!(shown.contains("\"in_progress\": true") && shown.contains("\"progress\": 0.5"), "{shown}");
    y.next_manager();

    // A command that comes before the pools are read waits for that.
    let list = y.submit(LIST);
    assert!(!y.answers.contains_key(&list));

    let late = y.w.worked(job, Ok(Done::Nothing));
    assert!(late.jobs.is_empty() && late.answers.is_empty(), "a job of the manager before this one");
    y.settle();
    assert!(y.answer(list).unwrap().contains("Flattening image p/n/c"));
    assert_eq!((y.images["c"].has_parent, y.kept.len()), (false, 0));

    // Numbers go on behind those that were there.
    y.kept.insert((TASKS, String::new(), "0000000000000007".into()), {
        let refs = r#"{"action": "remove", "pool_name": "p", "pool_namespace": "", "image_name": "x", "image_id": "1"}"#;
        format!(r#"{{"sequence": 7, "id": "seven", "message": "", "refs": {refs}}}"#)
    });
    y.next_manager();
    y.settle();
    assert!(y.kept.is_empty(), "there is no such image");

    let output = y.command(&add("flatten", "p/c"));
    assert!(output.is_err());
    y.images.insert("d".into(), image("1d"));
    assert!(y.command(&add("remove", "p/d")).unwrap().starts_with(r#"{"sequence": 8, "#));
}

#[test]
fn a_failure_that_may_pass_is_tried_again() {
    let mut y = Harness::new();
    y.trash.push("1t".into());
    y.command(&add("trash remove", "p/1t")).unwrap();

    let job = y.until_work();
    y.jobs.clear();
    let effects = y.w.worked(job, Err(Errno::EPERM));
    y.take(effects);

    let shown = y.command(LIST).unwrap();
    let why = "[errno 1] RBD permission error (error deleting image from trash)";
    assert!(shown.contains(why) && shown.contains("\"retry_attempts\": 1"), "{shown}");

    y.tick(29);
    assert!(y.jobs.is_empty());
    y.tick(1);
    y.settle();
    assert!(y.trash.is_empty() && y.kept.is_empty());

    // A pool that goes takes its tasks along.
    y.trash.push("2t".into());
    y.command(&add("trash remove", "p/2t")).unwrap();

    let job = y.until_work();
    y.jobs.clear();
    assert!(y.w.worked(job, Err(Errno::EBUSY)).jobs.is_empty());

    y.w.change(|m| drop(std::sync::Arc::make_mut(&mut m.pools).remove(&POOL)));
    y.tick(60);
    assert_eq!(y.command(LIST).unwrap(), "[]");
}

#[test]
fn a_task_can_be_canceled_while_it_runs_and_while_it_waits() {
    let mut y = Harness::new();
    for name in ["a", "b"] {
        y.images.insert(name.into(), image(name));
    }

    let ids = ["a", "b"].map(|i| {
        let output = y.command(&add("remove", &format!("p/{i}"))).unwrap();
        output.split('"').nth(5).unwrap().to_owned()
    });
    y.until_work();

    for id in &ids {
        let cancel = format!(r#"{{"prefix":"rbd task cancel","task_id":"{id}"}}"#);
        let token = y.submit(&cancel);
        // The work is still going on when the command is answered.
        assert!(y.step_at(1));
        assert_eq!(y.answer(token).unwrap(), "");
    }

    assert!(y.command(LIST).unwrap().contains("\"canceled\": true"));
    y.settle();
    assert_eq!((y.images.len(), y.kept.len(), y.done.len()), (2, 0, 0));
    assert_eq!(y.command(LIST).unwrap(), "[]");

    let shown = y.w.json(r#"{"prefix":"progress json"}"#);
    assert_eq!(shown["completed"][0]["failure_message"], "Operation canceled");
    assert_eq!(shown["completed"].as_array().unwrap().len(), 2);
}

#[test]
fn the_trash_is_purged_when_its_schedule_says_so() {
    let mut y = Harness::new();
    let schedule = |verb: &str, level: &str, every: &str| {
        format!(
            r#"{{"prefix":"rbd trash purge schedule {verb}","level_spec":"{level}","interval":"{every}"}}"#
        )
    };
    assert_eq!(y.command(&schedule("add", "p/", "1h")).unwrap(), "");
    assert_eq!(y.kept[&(TRASH_SCHEDULES, String::new(), "1".to_owned())].lines().count(), 6);

    // A namespace that was made a moment ago is found.
    y.namespaces.push("n".into());
    assert_eq!(y.command(&schedule("add", "p/n/", "1m")).unwrap(), "");

    let why = "Invalid level spec p/m/: namespace m does not exist";
    assert_eq!(y.command(&schedule("add", "p/m/", "1m")), Err((Errno::EINVAL, why.to_owned())));
    assert_eq!(y.command(&schedule("add", "p/", "x")).unwrap_err().1, "Invalid interval (x)");

    let add = r#"{"prefix":"rbd trash purge schedule add"}"#;
    assert_eq!(y.command(add), Err((Errno::ENOENT, "'interval'".to_owned())));

    let status = y.command(r#"{"prefix":"rbd trash purge schedule status"}"#).unwrap();
    assert_eq!(status.matches("schedule_time").count(), 2, "{status}");

    for _ in 0..3 {
        y.tick(60);
        y.settle();
    }
    assert_eq!(y.done, ["purge n"; 3]);

    // The next manager knows the schedules.
    y.next_manager();
    assert_eq!(y.command(&schedule("remove", "p/n/", "1m")).unwrap(), "");

    y.done.clear();
    for _ in 0..61 {
        y.tick(60);
        y.settle();
    }
    y.done.sort();
    assert_eq!(y.done, ["purge ", "purge n"]);
}

#[test]
fn the_schedule_of_all_pools_is_an_option() {
    let mut y = Harness::new();
    let option = "mgr/rbd_support/trash_purge_schedule";
    let add = r#"{"prefix":"rbd trash purge schedule add","interval":"1d","start_time":"10:00"}"#;
    y.command(add).unwrap();
    assert!(y.w.options[option].contains("\"interval\": \"1d\""));

    let list = r#"{"prefix":"rbd trash purge schedule list"}"#;
    assert!(y.command(list).unwrap().starts_with("{\n    \"\": {\n        \"name\": \"\","));
    y.w.options.insert(option.into(), r#"[{"interval": "2d", "start_time": null}]"#.into());
    assert!(y.command(list).unwrap().contains("\"2d\""), "somebody else changed it");

    y.command(r#"{"prefix":"rbd trash purge schedule remove"}"#).unwrap();
    assert!(!y.w.options.contains_key(option));
    assert_eq!(y.command(list).unwrap(), "{}");
}
