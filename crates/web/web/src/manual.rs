//! The manual's site, served from the package's files. It is public, so it needs no login.

use bytes::Bytes;
use http::{Reply, Source};
use http_core::Answer;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;

/// The site's first page.
pub const URL: &str = "/dashboard/manual/";
/// Where the package puts the site.
const FOLDER: &str = "/usr/share/loligo/manual";

/// The site shares the origin of the sessions, so a query or a page's text must never run as a script.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self' \
                      data:; font-src 'self'; form-action 'none'; base-uri 'none'; frame-ancestors 'none'";

/// The search index has megabytes. A slow client holds only a few pieces of it in memory.
const PIECE_BYTES: u64 = 64 << 10;

const MEDIA_TYPES: [(&str, &str); 7] = [
    ("html", "text/html; charset=utf-8"),
    ("css", "text/css; charset=utf-8"),
    ("js", "text/javascript; charset=utf-8"),
    ("txt", "text/plain; charset=utf-8"),
    ("png", "image/png"),
    ("svg", "image/svg+xml"),
    ("woff2", "font/woff2"),
];

/// False for a program that was not installed from the package.
pub fn is_installed() -> bool {
    Path::new(FOLDER).is_dir()
}

/// The file and its media type for a path below [`URL`]. Nothing is decoded, and no part begins with a dot.
fn locate(name: &str) -> Option<(PathBuf, &'static str)> {
    let name = if name.is_empty() { "index.html" } else { name };
    if name.split('/').any(|part| part.is_empty() || part.starts_with('.')) {
        return None;
    }

    let (_, extension) = name.rsplit_once('.')?;
    let (_, media_type) = MEDIA_TYPES.into_iter().find(|(known, _)| *known == extension)?;
    Some((Path::new(FOLDER).join(name), media_type))
}

fn open(path: &Path) -> io::Result<(File, u64)> {
    let file = File::open(path)?;
    let length = file.metadata()?.len();
    Ok((file, length))
}

/// After a failed read the body is shorter than its length, which breaks the connection.
async fn send(mut file: File, to: mpsc::Sender<Bytes>) {
    loop {
        let read = spawn_blocking(move || {
            let mut piece = Vec::new();
            let outcome = file.by_ref().take(PIECE_BYTES).read_to_end(&mut piece);
            outcome.map(|_| (file, piece))
        });
        let Ok(Ok((rest, piece))) = read.await else { return };

        if piece.is_empty() || to.send(piece.into()).await.is_err() {
            return;
        }
        file = rest;
    }
}

/// The response for a path below [`URL`]; inside a `LocalSet`.
pub async fn serve(name: &str) -> Reply {
    let Some((path, media_type)) = locate(name) else {
        return Answer::empty(404).into();
    };
    let Ok(Ok((file, length))) = spawn_blocking(move || open(&path)).await else {
        return Answer::empty(404).into();
    };

    let (to, pieces) = mpsc::channel(1);
    runtime::spawn_local(send(file, to));

    // The names of scripts, styles and fonts change with their content.
    let keep = if media_type.starts_with("text/html") { "no-cache" } else { "max-age=86400" };
    let answer = Answer::text(200, media_type, "")
        .with("content-security-policy", POLICY)
        .with("x-content-type-options", "nosniff")
        .with("referrer-policy", "same-origin")
        .with("cache-control", keep);
    Reply { answer, file: Some(Source { length, pieces }) }
}
