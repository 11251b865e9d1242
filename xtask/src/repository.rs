//! The signed apt repository of `cargo xtask package`: a folder that any web server can serve.

use crate::{packages, util};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

/// Without `$KEY` it uses a key in `$OWN`, which it makes once.
const BUILD: &str = r#"if [ -z "$KEY" ]; then
  export GNUPGHOME="$OWN"; KEY=loligo; mkdir -p -m 700 "$OWN"; trap 'gpgconf --kill gpg-agent' EXIT
  gpg -K loligo >/dev/null 2>&1 || gpg -q --batch --passphrase '' --quick-generate-key loligo ed25519 sign never
fi
rm -f InRelease; apt-ftparchive packages . >Packages; gzip -9nkf Packages
release=$(apt-ftparchive -o APT::FTPArchive::Release::Origin=loligo release .)
echo "$release" | gpg -q --local-user "$KEY" --digest-algo SHA512 --clearsign -o InRelease
gpg --export "$KEY" >loligo.gpg"#;

/// Adds a package to the repository beside it, and signs that with a key of the user's GnuPG, or its own.
/// Earlier versions stay, for rollbacks.
pub fn build(package: &Path, key: Option<&str>) -> anyhow::Result<PathBuf> {
    packages::ensure(&["apt-utils", "gpg", "gpg-agent"])?;
    let folder = package.with_file_name("apt");
    std::fs::create_dir_all(&folder)?;
    std::fs::copy(package, folder.join(package.file_name().unwrap_or_default()))?;

    let mut script = Command::new("sh");
    script.args(["-ec", BUILD]).current_dir(&folder);
    script.env("KEY", key.unwrap_or_default()).env("OWN", package.with_file_name("signing-key"));
    util::run_limited(&mut script, Duration::from_secs(600))?;
    Ok(folder)
}
