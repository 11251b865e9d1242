//! The Debian package. It has the running program, the client library, the manual, and the files of the
//! folder `debian`.

use crate::{client_lib, daemons, manual};
use anyhow::{Context, ensure};
use deploy_core::spec::CLIENT_LIB;
use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

/// The running program. The path holds also when its file was deleted or replaced.
pub(crate) const THIS_PROGRAM: &str = "/proc/self/exe";
/// The installed program.
pub const INSTALLED: &str = "/usr/bin/loligo";

const LINKS: [&str; 4] =
    ["/usr/bin/ceph-mon", "/usr/bin/ceph-osd", "/usr/bin/ceph-deploy", "/usr/sbin/ceph-volume"];

const HARDENING: &str = include_str!("../debian/hardening");

const FILES: &[(&str, &str)] = &[
    ("/DEBIAN/control", include_str!("../debian/control")),
    ("/DEBIAN/conffiles", include_str!("../debian/conffiles")),
    ("/DEBIAN/triggers", include_str!("../debian/triggers")),
    ("/DEBIAN/preinst", include_str!("../debian/preinst")),
    ("/DEBIAN/postinst", include_str!("../debian/postinst")),
    ("/DEBIAN/prerm", include_str!("../debian/prerm")),
    ("/DEBIAN/postrm", include_str!("../debian/postrm")),
    ("/etc/dpkg/dpkg.cfg.d/loligo", include_str!("../debian/dpkg.cfg")),
    ("/usr/lib/loligo/dpkg-hook", include_str!("../debian/dpkg-hook")),
    ("/etc/needrestart/conf.d/loligo.conf", include_str!("../debian/needrestart")),
    ("/etc/logrotate.d/00-loligo", include_str!("../debian/logrotate")),
    ("/usr/lib/systemd/system/ceph.target", include_str!("../debian/ceph.target")),
    ("/usr/lib/systemd/system/ceph-mon.target", include_str!("../debian/ceph-mon.target")),
    ("/usr/lib/systemd/system/ceph-osd.target", include_str!("../debian/ceph-osd.target")),
    ("/usr/lib/systemd/system/loligo.slice", include_str!("../debian/loligo.slice")),
    ("/usr/lib/systemd/system/ceph-mon@.service", include_str!("../debian/ceph-mon@.service")),
    ("/usr/lib/systemd/system/ceph-osd@.service", include_str!("../debian/ceph-osd@.service")),
    ("/usr/lib/systemd/system/loligo-mds@.service", include_str!("../debian/loligo-mds@.service")),
    ("/usr/lib/systemd/system/loligo-cloud.service", include_str!("../debian/loligo-cloud.service")),
    ("/usr/lib/systemd/system/loligo-agent.service", include_str!("../debian/loligo-agent.service")),
    ("/usr/lib/systemd/system/loligo-nfs.service", include_str!("../debian/loligo-nfs.service")),
    ("/usr/lib/systemd/system/loligo-s3.service", include_str!("../debian/loligo-s3.service")),
    ("/usr/lib/systemd/system/loligo-iscsi.service", include_str!("../debian/loligo-iscsi.service")),
    (
        "/usr/lib/systemd/system/loligo-dashboard@.service",
        include_str!("../debian/loligo-dashboard@.service"),
    ),
    ("/usr/lib/systemd/system/loligo-steward@.service", include_str!("../debian/loligo-steward@.service")),
    ("/usr/lib/systemd/system/loligo-disks.service", include_str!("../debian/loligo-disks.service")),
    ("/usr/lib/systemd/system/loligo-mirror@.service", include_str!("../debian/loligo-mirror@.service")),
    ("/usr/lib/systemd/system/loligo-smart.service", include_str!("../debian/loligo-smart.service")),
    ("/usr/lib/systemd/system/loligo-smart.timer", include_str!("../debian/loligo-smart.timer")),
    ("/usr/share/loligo/prometheus-rules.yml", include_str!("../debian/prometheus-rules.yml")),
    ("/usr/share/loligo/grafana-dashboard.json", include_str!("../debian/grafana-dashboard.json")),
    ("/usr/lib/sysctl.d/30-loligo.conf", include_str!("../debian/sysctl")),
    ("/usr/lib/sysusers.d/loligo.conf", include_str!("../debian/sysusers")),
    ("/usr/lib/tmpfiles.d/loligo.conf", include_str!("../debian/tmpfiles")),
    ("/usr/share/doc/loligo/copyright", include_str!("../../../../LICENSE")),
];

/// The text of one of the package's units or settings.
pub(crate) fn text_of(path: &str) -> anyhow::Result<String> {
    let (_, text) = FILES.iter().find(|(own, _)| *own == path).with_context(|| format!("no file {path}"))?;
    Ok(text.replace("@HARDENING@", HARDENING))
}

fn output_of(command: &mut Command) -> anyhow::Result<String> {
    let out = command.output().with_context(|| format!("cannot run {command:?}"))?;
    ensure!(out.status.success(), "{command:?} failed: {}", String::from_utf8_lossy(&out.stderr));
    Ok(String::from_utf8_lossy(&out.stdout).trim().to_owned())
}

/// Builds the package in a folder, and answers its path. `pages` are more files, by their absolute paths.
/// `library` is a folder with the client library, and `site` the archive of the manual.
pub fn build(
    out: &Path,
    library: Option<&Path>,
    site: Option<&Path>,
    pages: &[(String, Vec<u8>)],
    is_compressed: bool,
) -> anyhow::Result<PathBuf> {
    rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o022));
    fs::create_dir_all(out).with_context(|| out.display().to_string())?;

    let work = tempfile::tempdir_in(out)?;
    let root = work.path().join("root");
    let inside = |path: &str| {
        let path = root.join(path.trim_start_matches('/'));
        fs::create_dir_all(path.parent().unwrap_or(&root)).map(|()| path)
    };

    let executable = || Permissions::from_mode(0o755);
    let mut bytes = fs::copy(THIS_PROGRAM, inside(INSTALLED)?)?;
    fs::set_permissions(inside(INSTALLED)?, executable())?;
    for link in LINKS {
        symlink("../bin/loligo", inside(link)?)?;
    }

    if let Some(folder) = library {
        let from = folder.join(client_lib::FILE);
        let to = inside(&format!("{CLIENT_LIB}/{}", client_lib::FILE))?;
        bytes += fs::copy(&from, &to).with_context(|| format!("cannot read {}", from.display()))?;
        fs::set_permissions(&to, Permissions::from_mode(0o644))?;
        for name in client_lib::SONAMES {
            symlink(client_lib::FILE, to.with_file_name(name))?;
        }
    }

    if let Some(from) = site {
        let archive = inside(manual::ARCHIVE)?;
        bytes += fs::copy(from, &archive).with_context(|| format!("cannot read {}", from.display()))?;
        fs::set_permissions(&archive, Permissions::from_mode(0o644))?;

        let folder = inside(manual::FOLDER)?;
        fs::create_dir(&folder)?;
        let mut unpack = Command::new("tar");
        unpack.args(["--extract", "--no-same-owner", "--file"]).arg(&archive);
        output_of(unpack.arg("--directory").arg(&folder))?;
        ensure!(folder.join("index.html").exists(), "{} is not the manual's archive", from.display());

        // The web page runs as a user of its own, whatever the umask of the site's builder was.
        output_of(Command::new("chmod").args(["--recursive", "u=rwX,go=rX"]).arg(&folder))?;
    }

    let version = env!("CARGO_PKG_VERSION");
    let arch = output_of(Command::new("dpkg").arg("--print-architecture"))?;
    let shared = FILES.iter().map(|(path, _)| *path).chain(LINKS).filter(|p| p.contains("/ceph"));

    // Debian 12 has its units in /lib, and 13 in /usr/lib. These are one folder, but dpkg compares names.
    let aliases: Vec<&str> = shared.clone().filter(|p| p.starts_with("/usr/lib/")).collect();
    let shared: Vec<&str> =
        shared.map(|p| if aliases.contains(&p) { &p["/usr".len()..] } else { p }).collect();
    for (path, text) in FILES {
        let text = text
            .replace("@VERSION@", version)
            .replace("@ARCH@", &arch)
            .replace("@KIB@", &(bytes >> 10).to_string())
            .replace("@DIVERTED@", &shared.join(" "))
            .replace("@ALIASES@", &aliases.join(" "))
            .replace("@ROTATED@", &daemons::rotated_units())
            .replace("@HARDENING@", HARDENING);

        fs::write(inside(path)?, &text)?;
        if text.starts_with("#!") {
            fs::set_permissions(inside(path)?, executable())?;
        }
    }

    for (path, page) in pages {
        fs::write(inside(path)?, page)?;
    }

    output_of(Command::new("gzip").arg("-9nr").arg(inside("/usr/share/man")?))?;
    let packed = work.path().join("package");
    let packing = if is_compressed { "-Zxz" } else { "-Znone" };
    let mut pack = Command::new("dpkg-deb");
    output_of(pack.args(["--root-owner-group", packing, "--build"]).args([&root, &packed]))?;

    // The package gets its name only when it is whole and durable.
    let deb = out.join(format!("loligo_{version}_{arch}.deb"));
    fs::File::open(&packed)?.sync_all()?;
    fs::rename(&packed, &deb).with_context(|| format!("cannot write {}", deb.display()))?;
    Ok(deb)
}
