//! [`Notice`]: a message in words. Mail and each chat lay out the same subject and lines.

use crate::Origin;
use crate::advice::{Advice, Part, Templates};
use crate::alerts::{Message, Problem, STEWARD_DOWN, TEST};
use crate::text::{shorten, shorten_error};

/// In characters. Mail programs and phones show little more of a subject.
const HEADLINE_MAX: usize = 120;
const CAUSE_MAX: usize = 80;
/// So many problems of one check get their own advice.
const ADVISED_MAX: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tone {
    Error,
    Warning,
    Calm,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Line {
    Blank,
    /// A check's text. It may hold names that tenants have chosen.
    Finding(String),
    Prose(String),
    Command(String),
}

#[derive(Clone, Debug)]
pub struct Notice {
    pub subject: String,
    pub tone: Tone,
    body: Vec<Line>,
    /// It stays when the body is cut.
    footer: Vec<Line>,
}

/// What has happened, for a reader who does not see the check's code.
pub(crate) fn headline(Problem { code, text, .. }: &Problem) -> String {
    let failure = |kind: &str| {
        let (name, rest) = text.split_once(" failed at ")?;
        let (_time, failures) = rest.split_once(": ")?;
        let first = failures.split("; ").next()?;
        Some(format!("{kind} schedule {name} failed: {}", shorten_error(first, CAUSE_MAX)))
    };

    let headline = match code.as_str() {
        "BACKUP_FAILED" | "BACKUP_INCOMPLETE" => failure("backup"),
        "DRILL_FAILED" => failure("drill"),
        "SNAPSHOT_FAILED" => failure("snapshot"),
        "NOTIFY_FAILED" => Some(format!("alert target {text}")),
        code if code.starts_with("SCHEDULE_") => Some(format!("schedule {text}")),
        _ => None,
    };
    shorten(headline.as_ref().unwrap_or(text), HEADLINE_MAX)
}

/// That a problem has ended. Its own text would read as a second alarm.
fn ending(Problem { code, subject, .. }: &Problem) -> String {
    let what = match code.as_str() {
        STEWARD_DOWN => return "the steward runs again, after an outage".to_owned(),
        "MON_QUORUM_LOST" => return "the monitors have a quorum again".to_owned(),
        "CLOUD_DOWN" => "the outage of the cloud's API".to_owned(),
        "BACKUP_FAILED" | "BACKUP_INCOMPLETE" => format!("the alert about backup schedule {subject}"),
        code if ["SNAPSHOT_FAILED", "DRILL_FAILED"].contains(&code) || code.starts_with("SCHEDULE_") => {
            format!("the alert about schedule {subject}")
        }
        code if subject.is_empty() => format!("the alert {code}"),
        code if code.ends_with("_DOWN") => format!("the outage of {subject}"),
        _ => format!("the alert about {subject}"),
    };
    format!("{what} is over")
}

fn subject(message: &Message, origin: &Origin) -> (String, Tone) {
    let more = |all: &[Problem]| match all.len() {
        0 | 1 => String::new(),
        count => format!(" (and {} more)", count - 1),
    };

    if let Some(worst) = message.problems.iter().rev().max_by_key(|problem| problem.is_error) {
        let (label, tone) = match worst {
            _ if worst.code == TEST => ("Test", Tone::Calm),
            _ if worst.is_error => ("Error", Tone::Error),
            _ => ("Warning", Tone::Warning),
        };
        return (format!("{label}: {}{}", headline(worst), more(&message.problems)), tone);
    }

    let is_muted = |problem: &&Problem| origin.muted.contains(&problem.code);
    let text = match (message.resolved.iter().find(is_muted), message.resolved.first()) {
        (Some(muted), _) => format!("Muted: no more alerts about {}", muted.code),
        // A steward that has just returned does not know yet whether all is clear.
        (_, Some(first)) if first.code == STEWARD_DOWN => format!("Resolved: {}", ending(first)),
        (_, Some(first)) if message.open > 0 => {
            format!("Resolved, {} still open: {}", message.open, ending(first))
        }
        (_, Some(first)) => format!("All clear: {}", ending(first)),
        (_, None) => "All clear".to_owned(),
    };
    (text + &more(&message.resolved), Tone::Calm)
}

/// Each command gets a line of its own, so that it can be copied.
fn advice_lines(Advice(parts): Advice) -> Vec<Line> {
    let line = |(n, part)| match part {
        Part::Command(command) => Some(Line::Command(command)),
        Part::Prose(prose) if n == 0 => {
            Some(Line::Prose(format!("What to do: {prose}").trim_end().to_owned()))
        }
        Part::Prose(prose) => {
            let prose = prose.trim_start_matches(['.', ',']).trim();
            (!prose.is_empty()).then(|| Line::Prose(prose.to_owned()))
        }
    };
    parts.into_iter().enumerate().filter_map(line).collect()
}

impl Notice {
    pub fn new(message: &Message, origin: &Origin, templates: Templates) -> Notice {
        let mut body = Vec::new();
        for same in message.problems.chunk_by(|a, b| a.code == b.code) {
            for (n, problem) in same.iter().enumerate() {
                body.push(Line::Finding(format!("{}: {}", problem.code, problem.text)));
                if n < ADVISED_MAX {
                    body.extend(advice_lines(Advice::new(problem, origin, templates)));
                }
                if n < ADVISED_MAX || n + 1 == same.len() {
                    body.push(Line::Blank);
                }
            }
        }

        for Problem { code, text, .. } in &message.resolved {
            let state = if origin.muted.contains(code) { "Muted" } else { "Over" };
            body.push(Line::Finding(format!("{state}: {code}. It was: {text}")));
        }
        body.extend((!message.resolved.is_empty()).then_some(Line::Blank));

        let time = schedule::timestamp(message.time);
        let mut footer = vec![Line::Prose(format!("Cluster {} ({}), {time}.", origin.name, origin.fsid))];
        if message.problems.iter().all(|problem| problem.code != TEST) {
            footer.push(Line::Prose(format!("Open problems: {}. To list them:", message.open)));
            footer.push(Line::Command(Advice::health_command(origin)));
        }

        let (subject, tone) = subject(message, origin);
        Notice { subject: format!("[loligo {}] {subject}", origin.name), tone, body, footer }
    }

    /// With `escape` applied to all that a tenant may have written.
    pub(crate) fn escaped(mut self, escape: fn(&str) -> String) -> Notice {
        self.subject = escape(&self.subject);
        for line in &mut self.body {
            if let Line::Finding(text) = line {
                *text = escape(text);
            }
        }

        self
    }

    /// Lays it out by `render`, without its last lines if the result would exceed `bytes_max`.
    pub(crate) fn fit(&self, bytes_max: usize, render: impl Fn(&[Line]) -> String) -> String {
        let mut kept = self.body.len();
        loop {
            let mut lines = self.body[..kept].to_vec();
            if kept < self.body.len() {
                lines.push(Line::Prose("The rest does not fit into this message.".to_owned()));
            }
            lines.extend_from_slice(&self.footer);

            let rendered = render(&lines);
            if rendered.len() <= bytes_max || kept == 0 {
                return rendered;
            }
            kept = kept * 3 / 4;
        }
    }

    /// All of its lines, for a mail.
    pub fn text(&self) -> String {
        self.fit(usize::MAX, plain_text)
    }
}

pub(crate) fn plain_text(lines: &[Line]) -> String {
    let text = |line: &Line| match line {
        Line::Blank => "\n".to_owned(),
        Line::Finding(text) | Line::Prose(text) => format!("{text}\n"),
        Line::Command(command) => format!("    {command}\n"),
    };
    lines.iter().map(text).collect()
}
