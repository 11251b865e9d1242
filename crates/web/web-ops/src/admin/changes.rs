//! The log of changes: the end of this member's audit log.

use super::common::Outcome;
use super::sentence::Sentence;
use askama::Template;
use http_core::Fault;
use serde_json::Value;
use std::time::Duration;
use web::cloud::Json;
use web::{Block, Cell, Column, Html, Live, Page, Row, Table, Tone, Visit};

/// About 1,500 lines.
pub const TAIL_BYTES: u64 = 512 << 10;
const COLUMNS: [Column; 6] = [
    Column("Time", ""),
    Column("User", "user"),
    Column("Project", "project"),
    Column("Change", "change"),
    Column("Result", "result"),
    Column("From", "from"),
];

#[derive(Template)]
#[template(path = "change.html")]
struct Change {
    sentence: Sentence,
    /// The request as it was made, in small print.
    detail: String,
}

impl Change {
    /// A search finds both its sentence and its detail.
    fn cell(&self) -> Cell {
        let Sentence { text, name } = &self.sentence;
        Cell::List(vec![Html::of(self)], format!("{text} {name} {}", self.detail))
    }
}

fn row(line: &Value) -> Row {
    let words = |keys: &[&str]| Vec::from_iter(keys.iter().filter_map(|key| line[key].as_str())).join(" ");
    let (user, sentence, result) = match (line["event"].is_string(), line["status"].as_u64()) {
        (true, _) => ("the cloud", Sentence::of_event(line), Cell::text("")),
        (false, status) => {
            let result = match status {
                Some(status @ ..400) => Cell::badge(status.to_string(), Tone::Ok),
                Some(status) => Cell::badge(format!("{status} refused"), Tone::Bad),
                None => Cell::badge("Unknown", Tone::Idle),
            };
            (line["user"].text("name"), Sentence::of_request(line), result)
        }
    };

    let detail = match line["target"].as_str() {
        Some(target) => format!("from {} to {target}", line.text("host")),
        None => words(&["method", "path", "action", "id"]),
    };
    let change = Change { sentence, detail };
    let time = Cell::time(line.text("time"));
    let project = Cell::text(line["project"].text("name"));
    Row::new("", [time, Cell::text(user), project, change.cell(), result, Cell::code(line.text("client"))])
}

pub fn list(visit: &Visit, tail: std::io::Result<String>) -> Outcome {
    let tail = tail.map_err(|e| Fault::new(500, format!("The log cannot be read: {e}")))?;
    let rows = tail.lines().rev().filter_map(|line| serde_json::from_str(line).ok()).map(|line| row(&line));
    let page = Page::new("Changes").live(Live::Every(Duration::from_secs(5)));
    let page = page.with(Block::Text(
        "The latest changes through this member of the cloud. Each member keeps its own log.".into(),
    ));
    Ok(page.with(Table::new("changes", &COLUMNS, rows).paged(visit)).into())
}
