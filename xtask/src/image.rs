//! The container image: one layer with the program and the little that it needs of the system.
//!
//! It is written without a container engine or a base image. The archive is an OCI image layout, with the
//! `manifest.json` that Docker reads.

use crate::{packages, util};
use anyhow::Context;
use serde_json::{Value, json};
use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

const VERSION: &str = env!("CARGO_PKG_VERSION");
const VOLUME: &str = "/var/lib/loligo";
/// The program is also each of these.
const ALIASES: [&str; 4] = ["ceph", "rados", "rbd", "radosgw-admin"];
/// `loligo support-bundle` runs them.
const TOOLS: [&str; 3] = ["/bin/tar", "/bin/sh", "/bin/gzip"];
const SYSTEM_CAS: &str = "/etc/ssl/certs/ca-certificates.crt";
/// The Debian packages whose files the image has.
const CREDITED: [&str; 9] = [
    "ca-certificates",
    "dash",
    "gzip",
    "libacl1",
    "libc6",
    "libgcc-s1",
    "libpcre2-8-0",
    "libselinux1",
    "tar",
];

fn install(root: &Path, file: &Path, path: &str) -> anyhow::Result<()> {
    let copy = root.join(path.trim_start_matches('/'));
    copy.parent().map(fs::create_dir_all).transpose()?;
    fs::copy(file, copy).with_context(|| format!("cannot copy {}", file.display()))?;
    Ok(())
}

fn install_program(root: &Path, program: &Path, path: &str) -> anyhow::Result<()> {
    let libraries = util::stdout(Command::new("ldd").arg(program))?;
    for library in libraries.split_whitespace().filter(|word| word.starts_with('/')) {
        install(root, Path::new(library), library)?;
    }

    install(root, program, path)
}

fn fill_root(root: &Path, program: &Path) -> anyhow::Result<()> {
    install_program(root, program, "/usr/bin/loligo")?;
    for alias in ALIASES {
        symlink("loligo", root.join("usr/bin").join(alias))?;
    }
    for tool in TOOLS {
        install_program(root, Path::new(tool), tool)?;
    }

    install(root, &util::root().join("LICENSE"), "/usr/share/doc/loligo/copyright")?;
    for package in CREDITED {
        let notice = format!("/usr/share/doc/{package}/copyright");
        install(root, Path::new(&notice), &notice)?;
    }

    for folder in ["/etc/ssl/certs", "/dev", "/proc", "/tmp", VOLUME] {
        fs::create_dir_all(root.join(&folder[1..]))?;
    }
    fs::set_permissions(root.join("tmp"), Permissions::from_mode(0o1777))?;
    fs::write(root.join("etc/passwd"), "root:x:0:0:root:/:/bin/false\n")?;
    fs::write(root.join("etc/group"), "root:x:0:\n")?;

    // Not this machine's bundle, which also has the CAs that only its owner trusts.
    let public_cas = crate::workspace::files_below(Path::new("/usr/share/ca-certificates/mozilla"), "crt");
    let bundle: String = public_cas.iter().map(fs::read_to_string).collect::<Result<_, _>>()?;
    Ok(fs::write(root.join(&SYSTEM_CAS[1..]), bundle)?)
}

/// Packs a folder so that equal files give an equal archive.
fn pack(folder: &Path, archive: &Path) -> anyhow::Result<()> {
    let mut tar = Command::new("tar");
    tar.args(["--sort=name", "--mtime=@0", "--owner=0", "--group=0", "--numeric-owner"]);
    tar.args([r"--transform=s,^\./,,", "--create", "--file"]).arg(archive);
    util::stdout(tar.arg("--directory").arg(folder).arg(".")).map(drop)
}

/// A file of the layout, which is named by its hash.
struct Blob {
    sha256: String,
    size: u64,
}

impl Blob {
    fn add(layout: &Path, write: impl FnOnce(&Path) -> anyhow::Result<()>) -> anyhow::Result<Blob> {
        let file = layout.join("blob");
        write(&file)?;

        let printed = util::stdout(Command::new("sha256sum").arg("blob").current_dir(layout))?;
        let (sha256, _) = printed.split_once(' ').context("sha256sum printed no hash")?;
        let blob = Blob { sha256: sha256.to_owned(), size: file.metadata()?.len() };
        fs::rename(file, layout.join(blob.path()))?;
        Ok(blob)
    }

    fn add_json(layout: &Path, document: &Value) -> anyhow::Result<Blob> {
        Blob::add(layout, |file| Ok(fs::write(file, document.to_string())?))
    }

    fn path(&self) -> String {
        format!("blobs/sha256/{}", self.sha256)
    }

    fn digest(&self) -> String {
        format!("sha256:{}", self.sha256)
    }

    fn descriptor(&self, kind: &str) -> Value {
        json!({"mediaType": format!("application/vnd.oci.image.{kind}"), "digest": self.digest(), "size": self.size})
    }
}

fn configuration(layer: &Blob) -> Value {
    let architecture = match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    };

    json!({
        "architecture": architecture,
        "os": "linux",
        "rootfs": {"type": "layers", "diff_ids": [layer.digest()]},
        "history": [{"created_by": "cargo xtask package"}],
        "config": {
            "Entrypoint": ["loligo", "up", "--foreground", "--dir", VOLUME, "--s3", "--port=3300", "--s3-port=7480"],
            "Env": ["PATH=/usr/bin:/bin", format!("LOLIGO_DIR={VOLUME}"), format!("CEPH_CONF={VOLUME}/ceph.conf")],
            "Volumes": {VOLUME: {}},
            "Labels": {"org.opencontainers.image.title": "loligo", "org.opencontainers.image.version": VERSION},
        },
    })
}

fn write_layout(layout: &Path, root: &Path) -> anyhow::Result<()> {
    fs::create_dir_all(layout.join("blobs/sha256"))?;
    let layer = Blob::add(layout, |file| pack(root, file))?;
    let config = Blob::add_json(layout, &configuration(&layer))?;
    let manifest = json!({
        "schemaVersion": 2,
        "mediaType": "application/vnd.oci.image.manifest.v1+json",
        "config": config.descriptor("config.v1+json"),
        "layers": [layer.descriptor("layer.v1.tar")],
    });

    let name = format!("localhost/loligo:{VERSION}");
    let mut entry = Blob::add_json(layout, &manifest)?.descriptor("manifest.v1+json");
    entry["annotations"] =
        json!({"org.opencontainers.image.ref.name": name, "io.containerd.image.name": name});

    for (file, document) in [
        ("oci-layout", json!({"imageLayoutVersion": "1.0.0"})),
        ("index.json", json!({"schemaVersion": 2, "manifests": [entry]})),
        ("manifest.json", json!([{"Config": config.path(), "RepoTags": [name], "Layers": [layer.path()]}])),
    ] {
        fs::write(layout.join(file), document.to_string())?;
    }
    Ok(())
}

/// Makes the image of a program, and answers the archive's path.
pub fn build(program: &Path) -> anyhow::Result<PathBuf> {
    packages::ensure(&CREDITED)?;

    let out = util::root().join("target/package");
    let work = out.join("image");
    if work.exists() {
        fs::remove_dir_all(&work)?;
    }

    let root = work.join("root");
    fill_root(&root, program)?;
    util::stdout(Command::new("strip").arg(root.join("usr/bin/loligo")))?;

    let layout = work.join("layout");
    let archive = out.join(format!("loligo_{VERSION}_image.tar"));
    write_layout(&layout, &root)?;
    pack(&layout, &archive)?;

    fs::remove_dir_all(work)?;
    Ok(archive)
}
