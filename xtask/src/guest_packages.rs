//! The Debian packages that guests are made of, in a local apt repository.
//!
//! `loligo up --cloud` downloads some of them at its first start. With this repository it needs no network.
//! They are fetched once, and without root.

use crate::util;
use anyhow::Context;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

/// Downloads the packages into `pool`, and writes its index. Only root may update the machine's lists, so
/// this has lists of its own, and runs none of the machine's hooks.
const DOWNLOAD: &str = r#"mkdir -p pool mirror/lists/partial
cat >mirror/apt.conf <<END
Dir::State "$PWD/mirror";
Dir::State::lists "$PWD/mirror/lists";
Dir::State::status "/dev/null";
Dir::Cache "$PWD/mirror";
Acquire::Languages "none";
#clear APT::Update;
END
cd pool

# Another source than Debian's may be broken. Without Debian's, the next step fails.
apt-get -c ../mirror/apt.conf -qq update || :
depends=$(apt-cache -c ../mirror/apt.conf depends linux-image-cloud-amd64 open-iscsi)
kernel=$(echo "$depends" | sed -n 's/^ *Depends: linux-image/linux-image/p')
isns=$(echo "$depends" | grep -om1 'libisns.*')
apt-get -c ../mirror/apt.conf -qq download \
  linux-image-cloud-amd64 "$kernel" busybox-static novnc open-iscsi libopeniscsiusr "$isns"
rm -r ../mirror

for deb in *.deb; do
  dpkg-deb --field "$deb"
  echo "Filename: ./$deb"
  echo "Size: $(stat -c %s "$deb")"
  echo "SHA256: $(sha256sum <"$deb" | cut -d ' ' -f 1)"
  echo
done >Packages"#;

/// Makes `pool` the only source of an apt whose configuration is `$0`, and reads its index.
const REGISTER: &str = r#"mkdir -p etc/apt.conf.d etc/preferences.d etc/sources.list.d lists/partial
echo "deb [trusted=yes] \"copy:$PWD/pool\" ./" >etc/sources.list
printf %s "$0" >apt.conf.partial
APT_CONFIG=$PWD/apt.conf.partial apt-get -qq update
mv apt.conf.partial apt.conf"#;

/// With an empty status, no installed version hides the repository's. The user `_apt` may not get into a home
/// directory.
fn config_text(folder: &Path) -> String {
    let folder = folder.display();
    format!(
        r#"Dir::Etc "{folder}/etc";
Dir::State "{folder}";
Dir::State::status "/dev/null";
Dir::Cache "{folder}";
Dir::Cache::pkgcache "";
Dir::Cache::srcpkgcache "";
APT::Sandbox::User "root";
"#
    )
}

fn folder() -> PathBuf {
    util::root().join("target/guest-packages")
}

/// The repository's folder. The first call fills it.
fn repository() -> anyhow::Result<PathBuf> {
    let folder = folder();
    let config = config_text(&folder);

    // The configuration is written last. That of a clone which has moved names another folder.
    let is_complete = || fs::read_to_string(folder.join("apt.conf")).is_ok_and(|text| text == config);
    if is_complete() {
        return Ok(folder);
    }

    // Another job may be downloading.
    fs::create_dir_all(util::root().join("target"))?;
    let lock = fs::File::create(folder.with_extension("lock"))?;
    lock.lock()?;
    if is_complete() {
        return Ok(folder);
    }

    eprintln!("downloading the guests' kernel and tools from Debian's mirror");
    let _ = fs::remove_dir_all(&folder);
    fs::create_dir(&folder).with_context(|| format!("cannot make {}", folder.display()))?;

    let mut script = Command::new("sh");
    script.args(["-ec", &format!("{DOWNLOAD}\ncd ..\n{REGISTER}"), &config]).current_dir(&folder);
    util::with_heartbeat("downloading", || util::run_limited(&mut script, Duration::from_secs(600)))
        .context("cannot download the guests' kernel and tools: apt must reach a mirror of Debian")?;
    Ok(folder)
}

/// The folder with the packages' files.
pub fn pool() -> anyhow::Result<PathBuf> {
    Ok(repository()?.join("pool"))
}

/// A file for `APT_CONFIG`, with which apt knows only this repository.
pub fn apt_config() -> anyhow::Result<PathBuf> {
    repository()?;
    Ok(apt_config_path())
}

/// Where that file is once [`apt_config`] has made it.
pub fn apt_config_path() -> PathBuf {
    folder().join("apt.conf")
}
