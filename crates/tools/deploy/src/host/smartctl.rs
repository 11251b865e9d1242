//! Calls of `smartctl`, which answers in JSON.

use super::system;
use anyhow::Context;
use serde_json::Value;
use std::process::Stdio;

fn call(words: &[&str]) -> anyhow::Result<Value> {
    // Its exit code has a bit for each kind of finding, and a dying disk may never answer.
    let output =
        system::output(&[&["timeout", "60", "smartctl", "--json=c"], words].concat(), Stdio::null())?;
    let answer = serde_json::from_str(&String::from_utf8_lossy(&output.stdout)).ok();
    answer.filter(Value::is_object).with_context(|| {
        let message = String::from_utf8_lossy(&output.stderr);
        format!("smartctl gives no report ({}) {}", output.status, message.trim())
    })
}

/// All that is known of the disk that these words name.
pub fn report(disk: &[&str]) -> anyhow::Result<Value> {
    call(&[&["-x"], disk].concat())
}

/// The host's disks, with those behind a MegaRAID.
pub fn scan() -> anyhow::Result<Value> {
    call(&["--scan-open"])
}
