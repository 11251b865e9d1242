//! A notice as the chats and ntfy take it. Its findings are defused already. Where a service has an element
//! for literal text, they also go into that.

use super::Request;
use crate::notice::{Line, Notice, Tone, plain_text};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

/// Slack names no limit for rich text. This is the one of its Markdown blocks.
const SLACK_BYTES_MAX: usize = 12_000;
/// Teams takes 28 KB, and may count two bytes for a character.
const TEAMS_BYTES_MAX: usize = 14_000;
/// Of 32,000, which include what Google adds.
const GOOGLE_CHAT_BYTES_MAX: usize = 16_000;
/// From 4,096 bytes on, ntfy makes an attachment of a message.
const NTFY_BYTES_MAX: usize = 4000;

fn is_command(line: &Line) -> bool {
    matches!(line, Line::Command(_))
}

fn text(line: &Line) -> &str {
    match line {
        Line::Blank => "",
        Line::Finding(text) | Line::Prose(text) | Line::Command(text) => text,
    }
}

/// The runs of commands and of other lines, each as one text, with whether it is of commands.
fn runs(lines: &[Line]) -> impl Iterator<Item = (bool, String)> {
    let runs = lines.chunk_by(|a, b| is_command(a) == is_command(b));
    runs.map(|run| (is_command(&run[0]), Vec::from_iter(run.iter().map(text)).join("\n")))
}

pub(super) fn slack(notice: &Notice) -> String {
    // `text` is only what a notification shows. Slack reads entities there.
    let preview = notice.subject.replace('&', "&amp;").replace('>', "&gt;");
    let title = json!({"type": "text", "text": notice.subject, "style": {"bold": true}});
    let title =
        json!({"type": "rich_text", "elements": [{"type": "rich_text_section", "elements": [title]}]});

    notice.fit(SLACK_BYTES_MAX, |lines| {
        let element = |(is_command, text): (bool, String)| {
            let kind = if is_command { "rich_text_preformatted" } else { "rich_text_section" };
            json!({"type": kind, "elements": [{"type": "text", "text": text}]})
        };
        let body = json!({"type": "rich_text", "elements": Value::from_iter(runs(lines).map(element))});
        json!({"text": preview, "mrkdwn": false, "blocks": [title, body]}).to_string()
    })
}

/// An Adaptive Card. A `TextBlock` would read Markdown, and a `TextRun` does not.
pub(super) fn teams(notice: &Notice) -> String {
    let color = match notice.tone {
        Tone::Error => "Attention",
        Tone::Warning => "Warning",
        Tone::Calm => "Good",
    };
    let title = json!({"type": "TextRun", "text": notice.subject, "weight": "Bolder", "color": color});

    notice.fit(TEAMS_BYTES_MAX, |lines| {
        let mut body = vec![json!({"type": "RichTextBlock", "inlines": [title]})];
        for paragraph in lines.split(|line| *line == Line::Blank) {
            for (n, line) in paragraph.iter().enumerate() {
                let font = if is_command(line) { "Monospace" } else { "Default" };
                let run = json!({"type": "TextRun", "text": text(line), "fontType": font});
                let spacing = if n == 0 { "Medium" } else { "None" };
                body.push(json!({"type": "RichTextBlock", "spacing": spacing, "inlines": [run]}));
            }
        }

        let card = json!({
            "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
            "type": "AdaptiveCard",
            "version": "1.2",
            "msteams": {"width": "Full"},
            "body": body,
        });
        let attachment = json!({"contentType": "application/vnd.microsoft.card.adaptive", "content": card});
        json!({"type": "message", "attachments": [attachment]}).to_string()
    })
}

/// Google Chat answers 400 to any field that it does not know.
pub(super) fn google_chat(notice: &Notice) -> String {
    notice.fit(GOOGLE_CHAT_BYTES_MAX, |lines| {
        let run = |(is_command, text)| if is_command { format!("```\n{text}\n```") } else { text };
        let body = Vec::from_iter(runs(lines).map(run)).join("\n");
        json!({"text": format!("*{}*\n{body}", notice.subject)}).to_string()
    })
}

pub(super) fn ntfy(notice: &Notice) -> Request {
    let (priority, tag) = match notice.tone {
        Tone::Error => ("5", "rotating_light"),
        Tone::Warning => ("4", "warning"),
        Tone::Calm => ("3", "white_check_mark"),
    };

    // A header holds only ASCII. ntfy decodes RFC 2047, also where a name merely looks like it.
    let title = match &notice.subject {
        subject if subject.is_ascii() && !subject.contains("=?") => subject.clone(),
        subject => format!("=?UTF-8?B?{}?=", STANDARD.encode(subject)),
    };

    let headers = vec![
        ("content-type", "text/plain; charset=utf-8".to_owned()),
        ("x-title", title),
        ("x-priority", priority.to_owned()),
        ("x-tags", tag.to_owned()),
    ];
    Request { method: "POST", headers, body: notice.fit(NTFY_BYTES_MAX, plain_text) }
}
