//! [`FirstVariables`]: the UEFI variables with which a new guest with secure boot begins.
//!
//! Debian's `ovmf` enrolls only Microsoft's certificates of 2011, which expire in 2026. `virt-fw-vars` of
//! virt-firmware adds those of 2023 to a copy of its template. A guest that has variables keeps them.

use anyhow::{Context, bail, ensure};
use host_state::secure_boot::has_2023_certificates;
use serde_json::Value;
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::JoinHandle;

const TOOL: &str = "virt-fw-vars";
/// QEMU's descriptions of firmware. A file of the second folder replaces one of its name in the first.
const DESCRIPTORS: [&str; 2] = ["/usr/share/qemu/firmware", "/etc/qemu/firmware"];

pub struct FirstVariables {
    /// The folder in which the tool works.
    scratch: PathBuf,
    stage: Stage,
}

enum Stage {
    /// The tool was not installed when last looked for.
    NoTool,
    /// It takes seconds, for which the agent must not stand still.
    Making(JoinHandle<anyhow::Result<Vec<u8>>>),
    Made(Result<Vec<u8>, String>),
}

/// The template that libvirt takes for secure boot: that of the first description with enrolled keys.
fn template(folders: &[&Path]) -> anyhow::Result<PathBuf> {
    let entries = folders.iter().flat_map(fs::read_dir).flatten().flatten();
    let files = BTreeMap::from_iter(entries.map(|entry| (entry.file_name(), entry.path())));

    let items = |list: &Value| list.as_array().cloned().unwrap_or_default();
    let is_enrolled = |descriptor: &Value| {
        items(&descriptor["features"]).contains(&"enrolled-keys".into())
            && items(&descriptor["targets"]).iter().any(|target| target["architecture"] == "x86_64")
    };
    let mut descriptors =
        files.values().filter_map(|path| serde_json::from_slice(&fs::read(path).ok()?).ok());
    let found: Value = descriptors.find(is_enrolled).context("no firmware has enrolled keys")?;

    let template = &found["mapping"]["nvram-template"];
    ensure!(template["format"] == "raw", "the firmware's template is no raw file");
    Ok(template["filename"].as_str().context("the firmware has no template")?.into())
}

fn run_tool(scratch: &Path, template: &Path, arguments: &[&OsStr]) -> anyhow::Result<()> {
    let mut command = Command::new(TOOL);
    command.current_dir(scratch).arg("--input").arg(template).args(arguments);

    let output = command.output().with_context(|| format!("{TOOL} does not start"))?;
    let said = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{TOOL} has failed: {}", said.lines().last().unwrap_or_default());
    Ok(())
}

/// Enrolls the template's own platform key again. With it, the tool adds all of Microsoft's certificates.
fn enroll(scratch: &Path, template: &Path) -> anyhow::Result<Vec<u8>> {
    run_tool(scratch, template, &["--extract-certs".as_ref()])?;
    let mut names = fs::read_dir(scratch)?.flatten().map(|entry| entry.file_name());
    let platform_key = names.find(|name| name.as_encoded_bytes().starts_with(b"PK-"));
    let platform_key = platform_key.context("the firmware's template has no platform key")?;

    let output = "variables.fd";
    run_tool(
        scratch,
        template,
        &["--output".as_ref(), output.as_ref(), "--enroll-cert".as_ref(), &platform_key],
    )?;
    Ok(fs::read(scratch.join(output))?)
}

fn make(scratch: &Path) -> anyhow::Result<Vec<u8>> {
    let template = template(&DESCRIPTORS.map(Path::new))?;
    let original = fs::read(&template).with_context(|| template.display().to_string())?;
    if has_2023_certificates(&original) {
        return Ok(original);
    }

    let _ = fs::remove_dir_all(scratch);
    fs::create_dir_all(scratch)?;
    let enrolled = enroll(scratch, &template);
    let _ = fs::remove_dir_all(scratch);

    let enrolled = enrolled?;
    ensure!(enrolled.len() == original.len(), "{TOOL} has changed the template's size");
    ensure!(has_2023_certificates(&enrolled), "{TOOL} is too old to know them");
    Ok(enrolled)
}

fn has_tool() -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|folder| folder.join(TOOL).is_file())
}

impl FirstVariables {
    pub fn new(scratch: PathBuf) -> FirstVariables {
        FirstVariables { scratch, stage: Stage::NoTool }
    }

    /// Begins to make them, unless that was done before.
    pub fn prepare(&mut self) {
        if !matches!(self.stage, Stage::NoTool) || !has_tool() {
            return;
        }

        let scratch = self.scratch.clone();
        self.stage =
            match std::thread::Builder::new().name("secure-boot".into()).spawn(move || make(&scratch)) {
                Ok(thread) => Stage::Making(thread),
                Err(e) => Stage::Made(Err(e.to_string())),
            };
    }

    /// The variables, or `None` if the firmware's own template must do. It fails while they are being made.
    pub fn get(&mut self) -> anyhow::Result<Option<&[u8]>> {
        self.prepare();
        self.stage = match std::mem::replace(&mut self.stage, Stage::NoTool) {
            Stage::Making(thread) if thread.is_finished() => Stage::Made(match thread.join() {
                Ok(made) => made.map_err(|e| format!("{e:#}")),
                Err(_) => Err("its thread has panicked".into()),
            }),
            same => same,
        };

        let why = match &self.stage {
            Stage::Making(_) => bail!("Microsoft's certificates for secure boot are still being enrolled"),
            Stage::Made(Ok(variables)) => return Ok(Some(variables)),
            Stage::Made(Err(why)) => why,
            Stage::NoTool => "python3-virt-firmware is not installed",
        };
        tracing::warn!("a new guest's secure boot may lack Microsoft's certificates of 2023: {why}");
        Ok(None)
    }

    #[cfg(test)]
    pub fn made(variables: &[u8]) -> FirstVariables {
        FirstVariables { scratch: PathBuf::new(), stage: Stage::Made(Ok(variables.to_vec())) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn the_template_is_the_one_that_libvirt_takes() {
        let packaged = tempfile::tempdir().unwrap();
        let local = tempfile::tempdir().unwrap();
        let folders = [packaged.path(), local.path(), Path::new("/no/such/folder")];
        let describe = |folder: &Path, name: &str, architecture: &str, feature: &str| {
            let descriptor = json!({
                "features": [feature], "targets": [{"architecture": architecture}],
                "mapping": {"nvram-template": {"filename": name, "format": "raw"}},
            });
            fs::write(folder.join(name), descriptor.to_string()).unwrap();
        };
        assert!(template(&folders).is_err());

        describe(packaged.path(), "10", "aarch64", "enrolled-keys");
        describe(packaged.path(), "20", "x86_64", "secure-boot");
        describe(packaged.path(), "40", "x86_64", "enrolled-keys");
        describe(local.path(), "50", "x86_64", "enrolled-keys");
        assert_eq!(template(&folders).unwrap(), Path::new("40"));

        // An empty file hides the package's.
        fs::write(local.path().join("40"), "").unwrap();
        assert_eq!(template(&folders).unwrap(), Path::new("50"));
    }
}
