//! From health checks to messages: each problem is reported once, and once when it is over.
//!
//! The [`Damper`] is a steward's own memory of how long problems have lasted. The [`Ledger`] is stored, so
//! the next leader reports nothing again.

use crate::Damping;
use crate::text::shorten;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The code of what `loligo notify test` sends.
pub const TEST: &str = "TEST";
/// The monitors' check that no steward leads.
pub(crate) const STEWARD_DOWN: &str = "STEWARD_DOWN";
/// The characters of a check's line.
pub(crate) const LINE_MAX: usize = 500;

/// The checks that have a line for each subject. A second such subject is another problem.
const BY_LINE: &[&str] = &[
    "MON_DOWN",
    "OSD_DISK_STALLED",
    "OSD_LIMPING",
    "DEVICE_HEALTH",
    "DEVICE_WEAR",
    "DEVICE_UNWATCHED",
    "RBD_MIRROR_DOWN",
    "DISK_SERVICE_DOWN",
    "CLOUD_MEMBER_DOWN",
    "CLOUD_STORE_DAMAGED",
    "CLOUD_HOST_DOWN",
    "CLOUD_HOST_MEMORY_LOW",
    "CLOUD_FAILOVER_NO_ROOM",
    "CLOUD_BACKEND_DOWN",
    "CLOUD_DIRECTORY_DOWN",
    "CLOUD_DNS_FAILED",
    "CLOUD_DNS_REFUSED",
    "CLOUD_AGENT_UNKNOWN",
    "CLOUD_SERVER_CRASHED",
    "CLOUD_ROUTER_FAILED",
    "CLOUD_NETWORK_FAILED",
    "CLOUD_CERTIFICATE_EXPIRING",
    "CLOUD_CERTIFICATE_EXPIRED",
    "GATEWAY_DOWN",
    "NFS_EXPORT_FAILED",
    "S3_WEBHOOK_BACKLOG",
    "CERTIFICATE_EXPIRING",
    "ACME_FAILED",
    "ACME_EXPIRING",
    "BACKUP_FAILED",
    "BACKUP_INCOMPLETE",
    "SNAPSHOT_FAILED",
    "DRILL_FAILED",
    "SCHEDULE_STALLED",
    "SCHEDULE_OVERDUE",
    "SCHEDULE_MISSED",
    "SCHEDULE_EMPTY",
    "VERIFY_OVERDUE",
    "BACKUP_STORE_DAMAGED",
    "NOTIFY_FAILED",
    "HEARTBEAT_FAILED",
    "STEWARD_STANDBY_DOWN",
];
const OSD_DOWN: &str = "OSD_DOWN";
/// What follows from a down OSD. It is not reported by itself then, and holds that all-clear back.
const AFTER_OSD_DOWN: [&str; 5] =
    ["PG_DEGRADED", "OSD_HOST_DOWN", "OSD_RACK_DOWN", "OSD_ROOT_DOWN", "OBJECT_MISPLACED"];
/// Of each check.
const SUBJECTS_MAX: usize = 50;
/// Messages that wait for a target. The oldest go.
const OUTBOX_MAX: usize = 20;

/// One thing that is wrong.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct Problem {
    /// Its check.
    pub code: String,
    /// The daemon, disk or schedule; empty if the check is about the whole.
    pub subject: String,
    /// It is more than a warning.
    pub is_error: bool,
    /// One line.
    pub text: String,
}

impl Problem {
    fn key(&self) -> (String, String) {
        (self.code.clone(), self.subject.clone())
    }
}

/// The problems in `health detail` and `osd dump`. A check that is muted has none.
pub fn problems(health: &Value, osd_map: &Value) -> Vec<Problem> {
    let text = |value: &Value| value.as_str().unwrap_or_default().trim().to_owned();
    let mut all = Vec::new();
    let checks = health["checks"].as_object().into_iter().flatten();
    // Down OSDs follow below. The steward that reads this runs, and reports its absence by itself.
    let checks = checks.filter(|(code, _)| ![OSD_DOWN, STEWARD_DOWN].contains(&code.as_str()));
    for (code, check) in checks.filter(|(_, check)| check["muted"] != true) {
        let problem = |subject: &str, text: &str| Problem {
            code: code.clone(),
            subject: subject.to_owned(),
            is_error: check["severity"] == "HEALTH_ERR",
            text: shorten(text, LINE_MAX),
        };

        let lines =
            check["detail"].as_array().filter(|lines| BY_LINE.contains(&code.as_str()) && !lines.is_empty());
        match lines {
            Some(lines) => all.extend(lines.iter().take(SUBJECTS_MAX).map(|line| {
                let line = text(&line["message"]);
                problem(line.split(' ').next().unwrap_or_default(), &line)
            })),
            None => {
                // A summary only counts. The first detail names a pool, a PG or a daemon.
                let summary = text(&check["summary"]["message"]);
                let first = text(&check["detail"][0]["message"]);
                let line = if summary.contains(&first) { summary } else { format!("{summary}: {first}") };
                all.push(problem("", &line));
            }
        }
    }

    // The check ends when a dead OSD is marked out, and its disk is as dead as before.
    let is_muted = muted(health).contains(OSD_DOWN);
    let is_down = |osd: &&Value| {
        let is_unused =
            osd["state"].as_array().into_iter().flatten().any(|state| state == "new" || state == "destroyed");
        osd["up"] == 0 && !is_unused && !is_muted
    };

    for osd in osd_map["osds"].as_array().into_iter().flatten().filter(is_down).take(SUBJECTS_MAX) {
        let subject = format!("osd.{}", osd["osd"]);
        let lines = health["checks"][OSD_DOWN]["detail"]
            .as_array()
            .into_iter()
            .flatten()
            .map(|line| text(&line["message"]));
        let line = lines.into_iter().find(|line| line.split(' ').next() == Some(&subject));
        let text = line.unwrap_or(format!("{subject} is down, and out"));
        all.push(Problem { code: OSD_DOWN.into(), subject, is_error: false, text });
    }

    all
}

/// The codes that are muted in `health detail`.
pub fn muted(health: &Value) -> BTreeSet<String> {
    let mutes = health["mutes"].as_array().into_iter().flatten();
    mutes.filter_map(|mute| Some(mute["code"].as_str()?.to_owned())).collect()
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// It stays when the message is sent again.
    pub id: String,
    /// When it was made.
    pub time: i64,
    /// What is new.
    pub problems: Vec<Problem>,
    /// What is over.
    pub resolved: Vec<Problem>,
    /// The number of problems that were reported, and go on.
    pub open: usize,
}

/// What was reported, and what waits for delivery.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct Ledger {
    #[serde(rename = "told")]
    notified: Vec<Problem>,
    /// Oldest first, each with the targets that lack it.
    outbox: Vec<(Message, BTreeSet<String>)>,
}

impl Ledger {
    /// The problems that were reported, and are not over.
    pub fn open(&self) -> &[Problem] {
        &self.notified
    }

    /// Tells the targets that no steward has led between `since` and the time of the stamp.
    pub fn report_absence(&mut self, since: i64, (time, id): (i64, String), targets: BTreeSet<String>) {
        let [from, to] = [since, time].map(schedule::timestamp);
        let text = format!("no steward ran from {from} to {to}, so no alert was sent and no schedule ran");
        let resolved = vec![Problem { code: STEWARD_DOWN.into(), text, ..Problem::default() }];
        self.post(Message { id, time, problems: Vec::new(), resolved, open: self.notified.len() }, targets);
    }

    fn post(&mut self, message: Message, targets: BTreeSet<String>) {
        self.outbox.push((message, targets));
        self.outbox.drain(..self.outbox.len().saturating_sub(OUTBOX_MAX));
    }

    /// The next message for a target.
    pub fn next_for(&self, target: &str) -> Option<&Message> {
        self.outbox.iter().find(|(_, targets)| targets.contains(target)).map(|(message, _)| message)
    }

    /// A target has a message.
    pub fn delivered(&mut self, target: &str, id: &str) {
        self.outbox.retain_mut(|(message, targets)| {
            !(message.id == id && targets.remove(target) && targets.is_empty())
        });
    }
}

#[derive(Debug, Default)]
struct Presence {
    /// All the time in which it was there.
    lasted: Duration,
    /// The time since it last was.
    gone_for: Duration,
}

/// How long each problem has lasted, or been gone.
#[derive(Debug, Default)]
pub struct Damper(BTreeMap<(String, String), Presence>);

/// One observation of the problems.
pub struct Observation<'a> {
    /// All that there are now.
    pub problems: &'a [Problem],
    /// The time since the last observation.
    pub elapsed: Duration,
    /// The time, and a new id, for a message.
    pub stamp: (i64, String),
    /// The names of all targets.
    pub targets: BTreeSet<String>,
    /// The operator's.
    pub damping: Damping,
}

impl Damper {
    fn count(&mut self, observation: &Observation<'_>, notified: &[Problem]) {
        let present: BTreeSet<_> = observation.problems.iter().map(Problem::key).collect();
        for (key, presence) in &mut self.0 {
            match (present.contains(key), presence.gone_for.is_zero()) {
                (true, true) => presence.lasted += observation.elapsed,
                (true, false) => presence.gone_for = Duration::ZERO,
                (false, _) => presence.gone_for += observation.elapsed.max(Duration::from_nanos(1)),
            }
        }

        let notified: BTreeSet<_> = notified.iter().map(Problem::key).collect();
        let forget_after = Duration::from_secs(observation.damping.clear_after.secs().unsigned_abs());
        self.0.retain(|key, presence| notified.contains(key) || presence.gone_for < forget_after);
        for key in present.iter().chain(&notified) {
            let gone_for = Duration::from_nanos((!present.contains(key)).into());
            self.0.entry(key.clone()).or_insert(Presence { gone_for, ..Presence::default() });
        }
    }

    /// Puts a message into the outbox, if one is due.
    pub fn observe(&mut self, ledger: &mut Ledger, observation: Observation<'_>) {
        self.count(&observation, &ledger.notified);
        ledger
            .outbox
            .iter_mut()
            .for_each(|(_, targets)| targets.retain(|name| observation.targets.contains(name)));
        ledger.outbox.retain(|(_, targets)| !targets.is_empty());
        if observation.targets.is_empty() {
            // The first target hears of all that is wrong then.
            return ledger.notified.clear();
        }
        let [after, clear_after] = [observation.damping.after, observation.damping.clear_after]
            .map(|span| Duration::from_secs(span.secs().unsigned_abs()));
        let follows = |p: &Problem| AFTER_OSD_DOWN.contains(&p.code.as_str());
        let is_notified = |p: &Problem| {
            ledger.notified.iter().any(|old| old.key() == p.key() && old.is_error >= p.is_error)
        };
        let has_cause = observation.problems.iter().chain(&ledger.notified).any(|p| p.code == OSD_DOWN);

        // What has begun since goes along with the first that is due.
        let mut problems = observation.problems.to_vec();
        problems.retain(|p| !(is_notified(p) || has_cause && follows(p)));
        if problems.iter().all(|p| self.0[&p.key()].lasted < after) {
            problems.clear();
        }
        let is_recovering = observation.problems.iter().any(follows)
            && observation.problems.iter().all(|p| p.code != OSD_DOWN);
        let gone_for =
            |p: &Problem| self.0[&p.key()].gone_for * u32::from(!(is_recovering && p.code == OSD_DOWN));
        let mut resolved = ledger.notified.clone();
        resolved.retain(|p| gone_for(p) >= clear_after / 2);
        if resolved.iter().all(|p| gone_for(p) < clear_after) {
            resolved.clear();
        }
        if problems.is_empty() && resolved.is_empty() {
            return;
        }
        ledger.notified.retain(|old| problems.iter().chain(&resolved).all(|p| p.key() != old.key()));
        ledger.notified.extend(problems.iter().cloned());
        for problem in &resolved {
            self.0.remove(&problem.key());
        }
        let (time, id) = observation.stamp;
        let open = ledger.notified.len();
        ledger.post(Message { id, time, problems, resolved, open }, observation.targets);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// Each phase has its seconds and its problems, as `CODE[/SUBJECT][!]`. `-` is a new leader.
    fn messages(phases: &[(u64, &str)]) -> Vec<String> {
        let mut damper = Damper::default();
        let mut ledger = Ledger::default();
        let mut now = 0;
        let mut sent = Vec::new();
        for (seconds, words) in phases {
            if *words == "-" {
                damper = Damper::default();
            }

            let problem = |word: &str| {
                let name = word.trim_end_matches('!');
                let (code, subject) = name.split_once('/').unwrap_or((name, ""));
                Problem {
                    code: code.into(),
                    subject: subject.into(),
                    is_error: word.ends_with('!'),
                    text: word.into(),
                }
            };

            let problems: Vec<Problem> = words.split_whitespace().map(problem).collect();
            for _ in 0..seconds / 5 {
                now += 5;
                let elapsed = Duration::from_secs(5);
                let targets = ["ops".to_owned()].into();
                let stamp = (now, now.to_string());
                damper.observe(
                    &mut ledger,
                    Observation { problems: &problems, elapsed, stamp, targets, damping: Damping::default() },
                );

                while let Some(message) = ledger.next_for("ops").cloned() {
                    let signed = |sign, all: &[Problem]| {
                        all.iter().map(|p| format!(" {sign}{}", p.text)).collect::<String>()
                    };
                    sent.push(format!(
                        "{now}{}{}",
                        signed('+', &message.problems),
                        signed('-', &message.resolved)
                    ));
                    ledger.delivered("ops", &message.id);
                }
            }
        }

        sent
    }

    #[test]
    fn a_dead_osd_is_one_message_and_one_all_clear_after_the_recovery() {
        let dead = "OSD_DOWN/1 OSD_HOST_DOWN PG_DEGRADED";
        let phases =
            [(10, "OSD_DOWN/1"), (500, dead), (0, "-"), (500, dead), (1000, "PG_DEGRADED"), (500, "")];
        assert_eq!(messages(&phases), ["65 +OSD_DOWN/1", "2015 -OSD_DOWN/1"]);
    }

    #[test]
    fn a_blip_is_not_told_and_flapping_is_told_once() {
        assert!(messages(&[(50, "A"), (400, ""), (50, "A"), (400, "")]).is_empty());
        let flapping = [[(30, "A"), (100, "")]; 20].concat();
        assert_eq!(messages(&[&flapping[..], &[(400, "")]].concat()), ["275 +A", "2800 -A"]);
    }

    #[test]
    fn a_second_subject_and_a_worse_state_are_reported() {
        let phases =
            [(20, "A/1"), (80, "A/1 B"), (100, "A/1 A/2 B"), (100, "A/1 A/2 B!"), (10, "A/1 B"), (400, "")];
        assert_eq!(messages(&phases), ["65 +A/1 +B", "165 +A/2", "205 +B!", "600 -A/1 -A/2 -B!"]);
    }

    #[test]
    fn checks_become_problems() {
        let check = |muted: bool, lines: &[&str]| {
            let detail: Vec<Value> = lines.iter().map(|line| json!({"message": line})).collect();
            json!({"severity": "HEALTH_WARN", "muted": muted, "summary": {"message": "sum"}, "detail": detail})
        };
        let health = json!({"checks": {
            "MON_DOWN": check(false, &["mon.b is down"]), "SLOW_OPS": check(false, &["x"]), "POOL_FULL": check(true, &[]),
            "OSD_DOWN": check(false, &["osd.1 (host=a) is down"]),
        }});

        let osd = |id, up, state| json!({"osd": id, "up": up, "state": ["exists", state]});
        let map = json!({"osds": [osd(0, 1, "up"), osd(1, 0, ""), osd(2, 0, "autoout"), osd(3, 0, "new")]});
        let found: Vec<String> =
            problems(&health, &map).iter().map(|p| format!("{}: {}", p.subject, p.text)).collect();
        assert_eq!(
            found,
            [
                "mon.b: mon.b is down",
                ": sum: x",
                "osd.1: osd.1 (host=a) is down",
                "osd.2: osd.2 is down, and out"
            ]
        );
    }
}
