//! A host's knowledge of itself, and of its consoles.

use host_state::{About, Facts};
use serde_json::{Value, json};
use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::Path;

/// Nova's `MAX_CONSOLE_BYTES`.
const CONSOLE_BYTES: u64 = 100 << 10;

/// Memory in MiB, out of `/proc/meminfo`.
fn memory_mib(text: &str) -> Option<u64> {
    let line = text.lines().find_map(|l| l.strip_prefix("MemTotal:"))?;
    Some(line.split_whitespace().next()?.parse::<u64>().ok()? / 1024)
}

/// This host, for the cloud.
pub fn facts() -> Facts {
    let text = std::fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let vcpus = std::thread::available_parallelism().map_or(1, |n| u32::try_from(n.get()).unwrap_or(1));
    Facts {
        vcpus,
        memory_mib: memory_mib(&text).unwrap_or(0),
        hypervisor: "QEMU".to_owned(),
        cpu: json!({"arch": std::env::consts::ARCH, "topology": {"sockets": 1, "cores": vcpus, "threads": 1}}),
        ..Facts::default()
    }
}

/// The last lines of a console; all that is kept without a number.
fn console(path: &Path, lines: Option<u32>) -> std::io::Result<String> {
    let mut file = File::open(path)?;
    let len = file.metadata()?.len();
    file.seek(SeekFrom::Start(len.saturating_sub(CONSOLE_BYTES)))?;
    let mut bytes = Vec::new();
    file.take(CONSOLE_BYTES).read_to_end(&mut bytes)?;
    let text = String::from_utf8_lossy(&bytes);
    let Some(lines) = lines else { return Ok(text.into_owned()) };
    let all: Vec<&str> = text.split_inclusive('\n').collect();
    Ok(all[all.len().saturating_sub(lines as usize)..].concat())
}

/// Answers a question about a server.
pub fn answer(dir: &Path, server: &str, about: About) -> Result<Value, String> {
    match about {
        // (The id is the cloud's, and a UUID: it leads to no other file.)
        About::Console(lines) if server.bytes().all(|b| b.is_ascii_hexdigit() || b == b'-') => {
            let path = dir.join("consoles").join(format!("{server}.log"));
            console(&path, lines).map(Value::from).map_err(|e| format!("The console cannot be read: {e}"))
        }
        About::Console(_) => Err("There is no such server.".to_owned()),
        About::Diagnostics => Err("This host does not count yet what its servers do.".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_console_is_read_from_its_end() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("consoles")).unwrap();
        std::fs::write(dir.path().join("consoles/ab.log"), "one\ntwo\nthree").unwrap();
        let of = |server: &str, lines| answer(dir.path(), server, About::Console(lines));
        assert_eq!(of("ab", Some(2)), Ok("two\nthree".into()));
        assert_eq!(of("ab", None), Ok("one\ntwo\nthree".into()));
        assert!(of("cd", None).is_err() && of("../ab", None).is_err());
        assert_eq!(memory_mib("MemFree: 1 kB\nMemTotal:       2048 kB\n"), Some(2));
    }
}
