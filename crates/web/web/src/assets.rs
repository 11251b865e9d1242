//! The static files. They are inside the program.

use http_core::Answer;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::LazyLock;

const STYLE: &str = concat!(include_str!("../static/style.css"), include_str!("../static/ops.css"));

/// Names, types and contents.
const FILES: [(&str, &str, &str); 3] = [
    ("style.css", "text/css; charset=utf-8", STYLE),
    ("script.js", "text/javascript; charset=utf-8", include_str!("../static/script.js")),
    ("icon.svg", "image/svg+xml", include_str!("../static/icon.svg")),
];

/// The query of their URLs. It changes with their content, so browsers may keep them.
pub static VERSION: LazyLock<String> = LazyLock::new(|| {
    let mut hasher = DefaultHasher::new();
    FILES.hash(&mut hasher);
    format!("{:x}", hasher.finish())
});

/// The response for a file.
pub fn file(name: &str, query: &str) -> Answer {
    let Some((_, media_type, content)) = FILES.iter().find(|file| file.0 == name) else {
        return Answer::empty(404);
    };

    // During an upgrade, a page of one member may ask another for its files.
    let keep = if query == *VERSION { "max-age=31536000, immutable" } else { "no-store" };
    Answer::text(200, media_type, *content)
        .with("cache-control", keep)
        .with("x-content-type-options", "nosniff")
}
