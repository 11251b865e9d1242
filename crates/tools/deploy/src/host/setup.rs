//! A host's packages, its `ceph.conf`, its keys and its name.

use super::system::{self, TIMEOUT, entries, exists, put, read_output, read_trimmed, run, say, wait};
use super::{devices, units};
use crate::link::{SENT_LIBRARY, SENT_MANUAL};
use crate::package::{INSTALLED, THIS_PROGRAM};
use crate::wire::Level;
use crate::{client_lib, manual};
use anyhow::{Context, ensure};
use deploy_core::conf::Conf;
use deploy_core::facts::Package;
use deploy_core::spec::CLIENT_LIB;
use std::path::PathBuf;
use std::{env, fs};

const CONF: &str = "/etc/ceph/ceph.conf";
/// Texts of `CONF` that are a deployer's work.
const PUSHED: &str = "/var/lib/loligo/pushed.json";
/// The package is built here.
const WORK: &str = "/var/cache/loligo-deploy";
/// The key with which `ceph-volume` makes OSDs.
pub const BOOTSTRAP_KEYRING: &str = "/var/lib/ceph/bootstrap-osd/ceph.keyring";
/// Stock's MDS brings these. Stock's clients stay, since other programs may need them.
const STOCK_DAEMONS: [&str; 7] =
    ["ceph-mds", "ceph", "ceph-mgr", "ceph-mgr-modules-core", "ceph-mon", "ceph-osd", "ceph-base"];

/// dpkg's status of a package: `installed`, `half-configured`, `config-files`; empty if it knows none.
fn status(package: &str) -> String {
    let output = read_output(&["dpkg-query", "-W", "-f=${db:Status-Status}", package]).unwrap_or_default();
    match output.as_str() {
        "not-installed" => String::new(),
        "triggers-pending" | "triggers-awaited" => "installed".into(),
        _ => output,
    }
}

pub fn package() -> anyhow::Result<Package> {
    if status("loligo") != "installed" || !exists(INSTALLED) {
        return Ok(Package::Missing);
    }
    let is_same =
        system::is_same_file(INSTALLED, THIS_PROGRAM) || fs::read(INSTALLED)? == fs::read(THIS_PROGRAM)?;
    Ok(if is_same && env::var_os(SENT_LIBRARY).is_none() { Package::Same } else { Package::Other })
}

/// The packages that ours depends on, and that are not installed. Of alternatives it names the first.
pub fn missing_dependencies() -> anyhow::Result<Vec<String>> {
    let control = crate::package::text_of("/DEBIAN/control")?;
    let depends = control.lines().find_map(|line| line.strip_prefix("Depends:")).unwrap_or_default();

    let mut missing = Vec::new();
    for dependency in depends.split(',') {
        let names: Vec<&str> =
            dependency.split('|').filter_map(|one| one.split_whitespace().next()).collect();
        // A library has one status for each architecture.
        if !names.iter().any(|name| status(name).starts_with("installed")) {
            missing.extend(names.first().map(|name| (*name).to_owned()));
        }
    }
    Ok(missing)
}

/// False once the package has another program than this one, or none.
pub fn is_installed_program() -> bool {
    system::is_same_file(INSTALLED, THIS_PROGRAM)
}

/// Runs dpkg. It waits while another program installs, as on a host that has just booted.
fn dpkg(words: &[&str]) -> anyhow::Result<()> {
    wait(10 * TIMEOUT, || match run(&[&["dpkg"], words].concat()) {
        Err(e) if e.to_string().contains("locked by another process") => Err(e),
        end => Ok(end.map(drop)),
    })?
}

pub fn has_client_lib() -> bool {
    exists(&format!("{CLIENT_LIB}/{}", client_lib::FILE))
}

/// Whether guests can have the library after an `apply`, which installs only a missing package.
pub fn will_have_client_lib(package: Package) -> bool {
    has_client_lib() || (package == Package::Missing && env::var_os(SENT_LIBRARY).is_some())
}

/// A deployer without a client library leaves the host's in place, because guests may need it to start.
pub fn install() -> anyhow::Result<()> {
    let mut command = vec![THIS_PROGRAM, "package", "--uncompressed", "--out", WORK];
    if let Some(sent) = env::var_os(SENT_LIBRARY) {
        fs::create_dir_all(WORK)?;
        fs::copy(sent, format!("{WORK}/{}", client_lib::FILE))?;
        command.extend(["--client-lib", WORK]);
    } else if has_client_lib() {
        say(Level::Info, "the installed client library stays");
        command.extend(["--client-lib", CLIENT_LIB]);
    }

    let copy = format!("{WORK}/manual.tar.gz");
    if let Some(sent) = env::var_os(SENT_MANUAL) {
        fs::create_dir_all(WORK)?;
        fs::copy(sent, &copy)?;
        command.extend(["--manual", &copy]);
    } else if exists(manual::ARCHIVE) {
        command.extend(["--manual", manual::ARCHIVE]);
    }

    let deb = run(&command)?;
    let installed = dpkg(&["--install", "--force-confold", deb.trim()]);
    fs::remove_dir_all(WORK)?;
    installed
}

fn apt(words: &[&str]) -> anyhow::Result<String> {
    run(&[&["apt-get", "-qq", "-oDPkg::Lock::Timeout=600", "-oDPkg::Options::=--force-confold"], words]
        .concat())
}

/// Unpacks one of Debian's packages into a new folder, whole or not at all. Nothing is installed.
pub fn apt_unpack(package: &str, to: &str) -> anyhow::Result<()> {
    let temporary = format!("{to}.unpacking");
    if exists(&temporary) {
        fs::remove_dir_all(&temporary)?;
    }

    fs::create_dir_all(&temporary)?;
    let download = || run(&["env", "-C", &temporary, "apt-get", "-qq", "download", package]);
    download().or_else(|_| apt(&["update"]).and_then(|_| download()))?;

    let deb = entries(&temporary).pop().context("apt-get has fetched no package")?;
    run(&["dpkg-deb", "--extract", &deb.to_string_lossy(), &temporary])?;
    fs::remove_file(deb)?;
    system::sync()?;
    Ok(fs::rename(temporary, to)?)
}

/// Installs those of Debian's packages that are missing.
pub fn apt_install(packages: &[&str]) -> anyhow::Result<()> {
    if packages.iter().all(|p| status(p) == "installed") {
        return Ok(());
    }

    say(Level::Info, &format!("installing by apt-get: {}", packages.join(" ")));
    let install =
        || apt(&[&["install", "--fix-broken", "--no-install-recommends", "--no-remove"], packages].concat());

    // apt does nothing after a power cut until dpkg has run. dpkg may fail for the packages that apt brings.
    let _ = dpkg(&["--configure", "--pending"]);
    install().or_else(|_| apt(&["update"]).and_then(|_| install())).map(drop).with_context(|| {
        let missing: Vec<&str> = packages.iter().copied().filter(|p| status(p) != "installed").collect();
        format!("cannot install {}", missing.join(" "))
    })
}

/// `how` is `--remove` or `--purge`. A host without loligo keeps all of stock's packages.
pub fn uninstall(how: &str) -> anyhow::Result<()> {
    if status("loligo").is_empty() {
        return Ok(());
    }

    let stock: Vec<&str> = STOCK_DAEMONS.into_iter().filter(|p| !status(p).is_empty()).collect();
    let homes = [entries("/var/lib/ceph/mds"), entries("/var/lib/ceph/mds-removed")].concat();
    let was_stock = |home: &PathBuf| stock.contains(&"ceph-mds") || !home.join(units::OUR_MDS).exists();
    if !stock.is_empty() && homes.iter().any(was_stock) {
        run(&["systemctl", "stop", "ceph-mds@*.service"])?;
        dpkg(&[&[how], &stock[..]].concat())?;
    }

    dpkg(&[how, "--force-remove-reinstreq", "loligo"])
}

pub fn purge_data() -> anyhow::Result<()> {
    for package in ["loligo", "ceph-base"] {
        let is_gone = ["", "config-files"].contains(&status(package).as_str());
        ensure!(is_gone, "refusing to purge data while the package {package} is still installed");
    }

    // cephadm's daemons run without any package.
    let running =
        read_output(&["systemctl", "list-units", "--plain", "--no-legend", "--state=running", "ceph*"])?;
    ensure!(running.trim().is_empty(), "refusing to purge data while daemons run:\n{running}");
    for folder in entries("/var/lib/ceph/osd") {
        devices::unmount(&folder.to_string_lossy())?;
    }

    run(&["rm", "-rf", "--one-file-system", "/var/lib/ceph", "/var/lib/loligo", "/etc/ceph", WORK]).map(drop)
}

pub fn conf_text() -> anyhow::Result<Option<String>> {
    exists(CONF).then(|| fs::read_to_string(CONF)).transpose().context(CONF)
}

pub fn conf() -> anyhow::Result<Conf> {
    Ok(Conf::parse(&read_trimmed(CONF)?)?)
}

pub fn pushed() -> Vec<String> {
    read_trimmed(PUSHED).ok().and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default()
}

/// Both texts count as ours while the file changes. So a power cut leaves nothing that looks foreign.
pub fn push_conf(text: &str) -> anyhow::Result<()> {
    let note = |texts: &[&str]| put(PUSHED, &serde_json::to_string(texts)?, 0o600, "root");
    note(&[text, &conf_text()?.unwrap_or_default()])?;
    put(CONF, text, 0o644, "root")?;
    note(&[text])
}

/// Writes a keyring beside `ceph.conf`. One with this text keeps the owner and mode that it has.
pub fn push_key(name: &str, text: &str, user: &str) -> anyhow::Result<()> {
    let path = format!("/etc/ceph/{name}");
    if !fs::read_to_string(&path).is_ok_and(|old| old == text) {
        put(&path, text, 0o600, user)?;
    }
    Ok(())
}

/// A domain behind the name stays.
pub fn set_hostname(name: &str) -> anyhow::Result<()> {
    let old = read_trimmed("/etc/hostname").unwrap_or_default();
    let new = format!("{name}{}", old.find('.').map_or("", |dot| &old[dot..]));
    put("/etc/hostname", &format!("{new}\n"), 0o644, "root")?;
    Ok(rustix::system::sethostname(new.as_bytes())?)
}
