//! The cloud's folder: its secret, its store, its options, and the files with which clients log in.
//!
//! The first start writes the store last, and whole. A start that was cut off before that begins again, with
//! the same secret and a new password.

use crate::backends::{Definitions, ini};
use crate::random::random;
use crate::{folder, passwords};
use anyhow::{Context, ensure};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use cloud_core::compute::TlsSettings;
use cloud_core::identity::BootstrapOptions;
use cloud_core::identity::Provider;
use cloud_core::identity::administrators::AdminLogin;
use cloud_core::image::ImageOptions;
use cloud_core::members::Secrets;
use cloud_core::storage::Owner;
use cloud_core::{Cloud, HostFailure, Options};
use host_state::cpu::{BadCpuChoice, CPU_KEYS, CpuChoice};
use raft_group::store;
use runtime::{System, write_secret};
use std::fs;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;
use types::conf::ConfFile;

const REGION: &str = "RegionOne";

/// The cloud's secret. With it the store can be read, and without it the store is worth nothing.
pub fn secret(dir: &Path) -> anyhow::Result<Secrets> {
    let path = dir.join(folder::SECRET);
    if !path.exists() {
        ensure!(
            !folder::has_store(dir),
            "{} is missing, and the store cannot be read without it: put it back from your backup",
            path.display()
        );
        write_secret(&path, &format!("{}\n", URL_SAFE_NO_PAD.encode(random())))?;
    }

    let text = fs::read_to_string(&path).with_context(|| path.display().to_string())?;
    Secrets::parse(&text).with_context(|| format!("{} holds no secret", path.display()))
}

/// The choice in a file's `[libvirt]`, if it has one. The case of sections and keys does not count.
fn cpu_choice(file: &ConfFile) -> Result<Option<CpuChoice>, BadCpuChoice> {
    let get = |key: &str| {
        let sections = file.sections.iter().filter(|(name, _)| name.eq_ignore_ascii_case("libvirt"));
        let mut values = sections.flat_map(|(_, values)| values).filter(|(_, value)| !value.is_empty());
        values.find(|(name, _)| name.eq_ignore_ascii_case(key)).map(|(_, value)| value.as_str())
    };

    let [mode, models, flags] = CPU_KEYS.map(get);
    let values = [mode, models.or(get(ini::OLD_MODELS_KEY)), flags];
    let is_set = values.iter().any(Option::is_some);
    is_set.then(|| CpuChoice::parse(values.map(Option::unwrap_or_default))).transpose()
}

/// `cloud.conf`: options with the names that stock's `keystone.conf`, `neutron.conf` and `ml2_conf.ini` have,
/// and the sections about storage.
pub fn options(dir: &Path) -> anyhow::Result<(Options, Definitions)> {
    let path = dir.join(folder::OPTIONS);
    let mut options = Options { images: ImageOptions::standard(), ..Options::default() };
    if !path.exists() {
        return Ok((options, Definitions::default()));
    }

    let ini::Parsed { definitions: storage, warnings, rest } = ini::read(&path, Owner::CloudConf)?;
    let is_about_cpu =
        |warning: &String| ini::cpu_keys().any(|key| *warning == ini::meaningless("libvirt", key));
    for warning in warnings.iter().filter(|warning| !is_about_cpu(warning)) {
        tracing::warn!("{}: {warning}", path.display());
    }

    // Earlier releases start with any value of these keys, so a wrong one only gets a warning.
    match cpu_choice(&ConfFile::from_bytes(&fs::read(&path)?)?) {
        Ok(choice) => options.cpu = choice,
        Err(e) => tracing::warn!("{}: [libvirt] {e}: the CPU model stays as it is", path.display()),
    }

    for (section, values) in &rest {
        for (key, value) in values {
            let number: Result<u32, _> = value.parse();
            let number = number.with_context(|| format!("{}: [{section}] {key} = {value}", path.display()));
            let wrong = |why| anyhow::anyhow!("{}: [{section}] {key} = {value}: {why}", path.display());
            match (section.as_str(), key.as_str()) {
                ("identity", "password_hash_rounds") => {
                    let rounds = number?;
                    ensure!((4..=20).contains(&rounds), "password_hash_rounds is from 4 to 20, not {rounds}");
                    options.password_hash_rounds = rounds;
                }
                ("token", "expiration") => options.expiration = number?.max(1).into(),
                ("token", "session_lifetime") => options.session_lifetime = number?.into(),
                ("fernet_tokens", "max_active_keys") => options.max_active_keys = number?.max(2) as usize,
                ("security_compliance", _) => options.passwords.set(key, value).map_err(wrong)?,
                ("oslo_policy" | "resource", _) => options.roles.set(section, key, value).map_err(wrong)?,
                ("image_format" | "import_filtering_opts" | "image_catalog", _) => {
                    options.images.set(section, key, value).map_err(wrong)?;
                }
                ("DEFAULT", "global_physnet_mtu")
                | ("ml2", "path_mtu" | "physical_network_mtus" | "overlay_ip_version") => {
                    let set = options.mtu.set(key, value).map_err(anyhow::Error::msg);
                    set.with_context(|| format!("{}: [{section}] {key} = {value}", path.display()))?;
                }
                ("openid", _) => {
                    // Its value may be a secret.
                    let set = options.openid.get_or_insert_with(Provider::default).set(key, value);
                    set.map_err(|why| anyhow::anyhow!("{}: [openid] {key}: {why}", path.display()))?;
                }
                ("ldap", _) => anyhow::bail!(
                    "{}: move [ldap] into a file for `loligo cloud directory apply`, which encrypts its password",
                    path.display()
                ),
                ("api", "rate_limit_per_user") => options.rate_limit_per_user = number?,
                ("credential", "auth_ttl") => options.auth_ttl = Duration::from_secs(60 * u64::from(number?)),
                ("designate", _) => {
                    // Neutron's section has a password, which must not reach the log.
                    let set = options.designate.get_or_insert_default().set(key, value);
                    set.map_err(|why| anyhow::anyhow!("{}: [designate] {key}: {why}", path.display()))?;
                }
                ("host_failure", "enabled") => {
                    let enabled = http_core::query::parse_bool(value);
                    options.host_failure.enabled = enabled.with_context(|| {
                        format!("{}: [{section}] {key} is true or false, not {value}", path.display())
                    })?;
                }
                ("host_failure", "timeout") => {
                    let seconds = number?.into();
                    let least = HostFailure::TIMEOUT_MIN.as_secs();
                    ensure!(seconds >= least, "[{section}] {key} is at least {least} seconds, not {seconds}");
                    options.host_failure.timeout = Some(Duration::from_secs(seconds));
                }
                ("host_failure", "boot_timeout") => {
                    options.host_failure.boot_timeout = Duration::from_secs(number?.into());
                }
                ("DEFAULT", _) => tracing::warn!("{}: {}", path.display(), ini::meaningless(section, key)),
                _ => anyhow::bail!("{}: [{section}] {key} is no option of this cloud", path.display()),
            }
        }
    }

    if let Some(designate) = &options.designate {
        crate::designate::check(designate).with_context(|| format!("{}: [designate]", path.display()))?;
    }
    if let Some(provider) = &options.openid {
        crate::openid::check(provider).with_context(|| format!("{}: [openid]", path.display()))?;
    }

    Ok((options, storage))
}

/// Where clients on this machine reach the cloud.
pub fn url(at: SocketAddr) -> String {
    let ip = match at.ip() {
        ip if !ip.is_unspecified() => ip,
        ip if ip.is_ipv4() => Ipv4Addr::LOCALHOST.into(),
        _ => Ipv6Addr::LOCALHOST.into(),
    };
    format!("http://{}/identity/v3", SocketAddr::new(ip, at.port()))
}

/// A name as one word of a shell.
fn shell_word(name: &str) -> String {
    if name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte)) {
        return name.to_owned();
    }
    format!("'{}'", name.replace('\'', r"'\''"))
}

/// The same for YAML, which takes some bare words for numbers or booleans.
fn yaml_word(name: &str) -> String {
    if ["admin", "Default"].contains(&name) { name.to_owned() } else { serde_json::json!(name).to_string() }
}

fn names(login: &AdminLogin, quote: fn(&str) -> String) -> [String; 4] {
    [&login.user, &login.user_domain, &login.project, &login.project_domain].map(|name| quote(name))
}

fn openrc(url: &str, login: &AdminLogin, password: &str) -> String {
    let [user, user_domain, project, project_domain] = names(login, shell_word);
    format!(
        "# Log in as the cloud's administrator:  . openrc; openstack token issue
export OS_AUTH_URL={url}
export OS_IDENTITY_API_VERSION=3
export OS_USERNAME={user}
export OS_PASSWORD={password}
export OS_PROJECT_NAME={project}
export OS_USER_DOMAIN_NAME={user_domain}
export OS_PROJECT_DOMAIN_NAME={project_domain}
export OS_REGION_NAME={REGION}
"
    )
}

fn clouds_yaml(url: &str, login: &AdminLogin, password: &str) -> String {
    let [user, user_domain, project, project_domain] = names(login, yaml_word);
    format!(
        "# For openstack --os-cloud loligo, terraform, and everything on openstacksdk.
clouds:
  loligo:
    auth:
      auth_url: {url}
      username: {user}
      password: \"{password}\"
      project_name: {project}
      user_domain_name: {user_domain}
      project_domain_name: {project_domain}
    region_name: {REGION}
    identity_api_version: 3
"
    )
}

/// A random password for the administrator.
pub struct NewPassword {
    text: String,
    pub hash: String,
}

impl NewPassword {
    pub fn draw(rounds: u32) -> anyhow::Result<NewPassword> {
        let text = URL_SAFE_NO_PAD.encode(&random()[..18]);
        let salt = random()[..16].try_into().unwrap_or_default();
        let hash = passwords::hash(text.as_bytes(), rounds, salt)?;
        Ok(NewPassword { text, hash })
    }
}

/// Writes the clients' files.
pub fn write_login(dir: &Path, url: &str, login: &AdminLogin, password: &NewPassword) -> anyhow::Result<()> {
    write_secret(&dir.join("openrc"), &openrc(url, login, &password.text))?;
    write_secret(&dir.join("clouds.yaml"), &clouds_yaml(url, login, &password.text))
}

/// Makes a new cloud in the folder, if there is none.
pub fn begin(dir: &Path, secret: &Secrets, options: &Options, url: &str, tls: bool) -> anyhow::Result<()> {
    if folder::has_store(dir) {
        return Ok(());
    }

    let password = NewPassword::draw(options.password_hash_rounds)?;
    write_login(dir, url, &AdminLogin::default(), &password)?;

    let password = password.hash;
    let first = BootstrapOptions { now: System::now(), random: random(), password, region: REGION.into() };
    let cas = tls.then(|| tls::authority::create(tls::now())).transpose()?;
    let tls = cas.map(|cas| TlsSettings::new(tls_core::Mode::Required, cas));
    store::create(dir, &Cloud::first_strict(secret.current(), &first, tls), folder::new_node(), true)?;
    println!("a new cloud is in {0}; to use it: . {0}/openrc; openstack token issue", dir.display());
    Ok(())
}

/// The cloud listens elsewhere than before: the clients' files say so.
pub fn follow(dir: &Path, url: &str) -> anyhow::Result<()> {
    for (name, before) in [("openrc", "export OS_AUTH_URL="), ("clouds.yaml", "auth_url: ")] {
        let path = dir.join(name);
        // (Somebody may have put it elsewhere.)
        let Ok(text) = fs::read_to_string(&path) else { continue };
        let line = |l: &str| match l.split_once(before) {
            Some((head, old)) if old.contains("https://") => {
                format!("{head}{before}{}\n", url.replacen("http", "https", 1))
            }
            Some((head, _)) => format!("{head}{before}{url}\n"),
            None => format!("{l}\n"),
        };

        let new: String = text.lines().map(line).collect();
        if new != text {
            write_secret(&path, &new)?;
        }
    }

    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn a_new_cloud_is_made_once_and_its_files_follow_its_address() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        let key = secret(dir).unwrap();
        let options = Options { password_hash_rounds: 4, ..Options::default() };
        begin(dir, &key, &options, "http://127.0.0.1:1/identity/v3", false).unwrap();

        let read = |name: &str| fs::read_to_string(dir.join(name)).unwrap();
        let rc = read("openrc");
        let yaml = read("clouds.yaml");
        begin(dir, &secret(dir).unwrap(), &options, "http://127.0.0.1:2/identity/v3", false).unwrap();
        follow(dir, "http://127.0.0.1:2/identity/v3").unwrap();
        assert_eq!(read("openrc"), rc.replace(":1/", ":2/"));
        assert_eq!(read("clouds.yaml"), yaml.replace(":1/", ":2/"));

        for name in ["openrc", "clouds.yaml", "secret"] {
            assert_eq!(fs::metadata(dir.join(name)).unwrap().permissions().mode() & 0o777, 0o600, "{name}");
        }
        fs::remove_file(dir.join("secret")).unwrap();
        assert!(secret(dir).unwrap_err().to_string().contains("backup"), "no new secret for an old store");
    }

    #[test]
    fn options_have_stocks_names_and_what_is_unknown_is_reported() {
        let dir = tempfile::tempdir().unwrap();
        let with = |text: &str| {
            fs::write(dir.path().join("cloud.conf"), text).unwrap();
            options(dir.path()).map(|(options, _)| options)
        };
        let o =
            with("[token]\nexpiration = 60\n[security_compliance]\nlockout_failure_attempts = 3\n").unwrap();
        assert_eq!((o.expiration, o.passwords.lockout_failure_attempts), (60, Some(3)));

        let o = with("[security_compliance]\npassword_regex = ^(?=.*\\d)(?=.*[#;]).{7,}$\n").unwrap();
        assert_eq!(["abcdef#1", "abcdefg1"].map(|p| o.passwords.check_strength(p).is_ok()), [true, false]);
        assert!(with("[token]\nexpiration = soon\n").is_err() && with("[token]\nprovider = uuid\n").is_err());
        assert!(with("[identity]\npassword_hash_rounds = 31\n").is_err());

        let o = with("[DEFAULT]\nglobal_physnet_mtu = 9000\n[ml2]\npath_mtu = 1600\n").unwrap();
        assert_eq!((o.mtu.global_physnet_mtu, o.mtu.path_mtu), (9000, Some(1600)));
        assert!(with("[DEFAULT]\nglobal_physnet_mtu = 90000\n").is_err());

        let cpu = |keys: &str| with(&format!("[libvirt]\n{keys}")).unwrap().cpu.map(|cpu| cpu.to_string());
        let custom = "cpu_mode = custom\ncpu_models = EPYC, Haswell\ncpu_model_extra_flags = -mpx, pcid\n";
        assert_eq!(cpu(custom).unwrap(), "EPYC or Haswell with -mpx,+pcid");
        assert_eq!(cpu("rbd_user = nova\ncpu_mode = \"custom\"\ncpu_model = EPYC\n").unwrap(), "EPYC");
        assert_eq!([cpu("cpu_mode = host-passthrough\n"), cpu("cpu_mode =\n")], [None, None]);
        assert_eq!(with("[api]\nrate_limit_per_user = 0\n").unwrap().rate_limit_per_user, 0);

        let o =
            with("\u{feff}[host_failure]\r\nenabled = False\r\ntimeout = 90\r\nboot_timeout = 0").unwrap();
        let timeout = Some(Duration::from_secs(90));
        assert_eq!(o.host_failure, HostFailure { enabled: false, timeout, boot_timeout: Duration::ZERO });
        assert!(
            with("[host_failure]\ntimeout = 14").is_err() && with("[host_failure]\nenabled = 2").is_err()
        );
    }

    #[test]
    fn a_listener_on_all_addresses_is_reached_on_this_machine() {
        assert_eq!(url("0.0.0.0:80".parse().unwrap()), "http://127.0.0.1:80/identity/v3");
        assert_eq!(url("[::]:80".parse().unwrap()), "http://[::1]:80/identity/v3");
    }
}
