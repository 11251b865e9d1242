//! A host's knowledge of itself, and of its consoles.

use crate::folder::Folder;
use crate::host_usage::meminfo_mib;
use host_state::{Facts, Question, QuestionKind};
use serde_json::{Value, json};
use std::fs::File;
use std::io::{ErrorKind, Read, Seek, SeekFrom};
use std::path::Path;
use uuid::Uuid;

/// Bytes of JSON for all replies in one request. It is Nova's `MAX_CONSOLE_BYTES`, and the cloud takes a body
/// of that size.
pub const REPLY_BYTES: usize = 100 << 10;

/// This host, for the cloud.
pub fn facts() -> Facts {
    let text = std::fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let vcpus = std::thread::available_parallelism().map_or(1, |n| u32::try_from(n.get()).unwrap_or(1));
    Facts {
        vcpus,
        memory_mib: meminfo_mib(&text, "MemTotal:").unwrap_or(0),
        hypervisor: "QEMU".to_owned(),
        cpu: json!({"arch": std::env::consts::ARCH, "topology": {"sockets": 1, "cores": vcpus, "threads": 1}}),
        ..Facts::default()
    }
}

/// True if the processors are shared out by cgroup v2. In a hybrid hierarchy, version 1 has them.
pub fn has_cgroup_v2() -> bool {
    Path::new("/sys/fs/cgroup/cgroup.controllers").exists()
}

/// The end of a file. It is missing if the guest has never run here.
fn tail(path: &Path) -> std::io::Result<Vec<u8>> {
    let mut file = match File::open(path) {
        Err(e) if e.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        other => other?,
    };
    let len = file.metadata()?.len();
    file.seek(SeekFrom::Start(len.saturating_sub(REPLY_BYTES as u64)))?;

    let mut bytes = Vec::new();
    file.take(REPLY_BYTES as u64).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// The end of a server's console log, which goes on through live migrations.
pub fn console(folder: &Folder, server: Uuid) -> std::io::Result<String> {
    let bytes = [tail(&folder.earlier_console(server))?, tail(&folder.console(server))?].concat();
    Ok(String::from_utf8_lossy(&bytes[bytes.len().saturating_sub(REPLY_BYTES)..]).into_owned())
}

/// All lines without a number. As in Nova, the empty text after a last newline counts as a line.
fn last_lines(text: &str, lines: Option<u32>) -> String {
    let all: Vec<&str> = text.split('\n').collect();
    all[lines.map_or(0, |lines| all.len().saturating_sub(lines as usize))..].join("\n")
}

/// The longest end of a text that has at most so many bytes in JSON. The guest chooses the characters.
fn fitting(text: &str, bytes: usize) -> &str {
    let mut used = 0;
    let first_too_many = text.char_indices().rfind(|(_, c)| {
        used += match c {
            '"' | '\\' | '\n' | '\r' | '\t' => 2,
            ..' ' => 6,
            _ => c.len_utf8(),
        };
        used > bytes
    });
    first_too_many.map_or(text, |(at, c)| &text[at + c.len_utf8()..])
}

fn uptime() -> Result<Value, String> {
    match std::process::Command::new("uptime").env("LC_ALL", "C").output() {
        Ok(output) if output.status.success() => Ok(String::from_utf8_lossy(&output.stdout).into()),
        Ok(output) => Err(format!("The host's uptime has failed: {}", output.status)),
        Err(e) => Err(format!("The host cannot run uptime: {e}")),
    }
}

/// Answers a question about a server or the host, in at most so many bytes.
pub fn answer(folder: &Folder, question: &Question, bytes: usize) -> Result<Value, String> {
    let server = || question.server.parse().map_err(|_| "There is no such server.");
    match question.about {
        QuestionKind::Uptime => uptime(),
        QuestionKind::Console(lines) => match console(folder, server()?) {
            Ok(text) => Ok(fitting(&last_lines(&text, lines), bytes).into()),
            Err(e) => Err(format!("The console cannot be read: {e}")),
        },
        QuestionKind::Usage(seconds) => Ok(serde_json::json!(crate::usage::read(folder, server()?, seconds))),
        QuestionKind::HostUsage(seconds) => Ok(json!(crate::usage::read_ring(&folder.host_usage(), seconds))),
        // Only a cloud of release adac8ea brings such a question here.
        _ => Err("This needs a newer cloud.".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_console_is_read_from_its_end() {
        let dir = tempfile::tempdir().unwrap();
        let folder = Folder(dir.path().into());
        let id = Uuid::from_u128(1);
        folder.add(id).unwrap();
        std::fs::write(folder.console(id), "one\ntwo\nthree").unwrap();

        let of = |server, lines| {
            answer(&folder, &Question { id: 1, server, about: QuestionKind::Console(lines) }, 100)
        };
        assert_eq!(of(id.to_string(), Some(2)), Ok("two\nthree".into()));
        assert_eq!(of(id.to_string(), None), Ok("one\ntwo\nthree".into()));
        assert!(of(format!("../servers/{id}"), None).is_err());

        std::fs::write(folder.console(id), "one\ntwo\nthree\n").unwrap();
        assert_eq!(of(id.to_string(), Some(3)), Ok("two\nthree\n".into()));
        assert_eq!(of(id.to_string(), Some(0)), Ok("".into()));

        for byte in [0, b'"', b'a', 0xff] {
            std::fs::write(folder.console(id), [byte; 1000]).unwrap();
            let json = of(id.to_string(), None).unwrap().to_string();
            assert!((96..=102).contains(&json.len()), "{json}");
        }

        assert_eq!(meminfo_mib("MemFree: 1 kB\nMemTotal:       2048 kB\n", "MemTotal:"), Some(2));
    }
}
