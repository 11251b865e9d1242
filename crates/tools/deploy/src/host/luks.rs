//! The partitions of an encrypted OSD: LUKS2 by cryptsetup, with one passphrase that the monitors keep.
//!
//! Each header has the OSD's uuid as its label. That of the home also has the key of the *lockbox*, a Ceph
//! user who may read nothing but this passphrase. So a disk opens on any host that reaches the monitors.

use super::cluster::Ceph;
use super::devices::{self, APPEARING, BY_GUID, BY_ID, Device, VOLUME_PREFIX};
use super::setup;
use super::system::{entries, exists, feed, name_of, read_output, run, wait};
use anyhow::{Context, anyhow};
use data_encoding::HEXLOWER;
use deploy_core::Failure;
use deploy_core::disks::Record;
use serde_json::{Value, json};
use std::fs::File;

/// blkid's `TYPE` of a header.
pub const SIGNATURE: &str = "crypto_LUKS";
const PACKAGE: &str = "cryptsetup-bin";
const MAPPER: &str = "/dev/mapper/";
/// An open partition has this name, followed by its id.
const PREFIX: &str = "loligo-osd-";

/// It has neither `Debug` nor `Display`, and reaches programs only on their stdin.
#[derive(Clone, PartialEq, Eq)]
pub struct Passphrase(String);

impl Passphrase {
    pub fn generate() -> Passphrase {
        let mut bytes = [0; 64];
        runtime::System::random(&mut bytes);
        Passphrase(HEXLOWER.encode(&bytes))
    }

    pub fn expose(&self) -> &str {
        &self.0
    }
}

/// The login that gets an OSD's passphrase from the monitors.
pub struct Lockbox {
    /// The OSD's.
    pub uuid: String,
    pub secret: String,
}

impl Lockbox {
    /// Reads it from the header of an OSD's home.
    pub fn on(home: &str) -> anyhow::Result<Lockbox> {
        let token = read_output(&["cryptsetup", "token", "export", "--token-id=0", home]);
        let token: Value = serde_json::from_str(&token.context("its LUKS header has no lockbox")?)?;
        let text = |key: &str| token[key].as_str().context("its lockbox is damaged");
        // The disk may be a stranger's, and both values go into a keyring.
        let uuid = text("osd_uuid")?.parse::<uuid::Uuid>()?.to_string();
        Ok(Lockbox { uuid, secret: cephx::CryptoKey::from_base64(text("secret")?)?.to_base64() })
    }

    fn write_to(&self, home: &str) -> anyhow::Result<()> {
        let token =
            json!({"type": "loligo-lockbox", "keyslots": [], "osd_uuid": self.uuid, "secret": self.secret});
        feed(&["cryptsetup", "token", "import", "--token-id=0", "--json-file=-", home], &token.to_string())
            .map(drop)
    }

    /// Asks the monitors once.
    pub fn passphrase(&self) -> anyhow::Result<Passphrase> {
        let Lockbox { uuid, secret } = self;
        let name = format!("client.osd-lockbox.{uuid}");
        let ceph = Ceph::login(&name, &format!("[{name}]\n\tkey = {secret}\n"))?;

        // The whole error names a temporary file, and each new name would count as progress of a wait.
        let answer =
            ceph.query(&["config-key", "get", &format!("dm-crypt/osd/{uuid}/luks")]).map_err(|e| {
                anyhow!(
                    "the monitors give no passphrase: {}",
                    e.to_string().lines().last().unwrap_or_default()
                )
            })?;
        Ok(Passphrase(answer.trim().into()))
    }

    /// Waits for the monitors. At a boot, the OSD's unit tries again when this gives up.
    pub fn await_passphrase(&self) -> anyhow::Result<Passphrase> {
        wait(APPEARING, || self.passphrase())
    }
}

fn has_cryptsetup() -> bool {
    read_output(&["cryptsetup", "--version"]).is_ok()
}

/// Refuses a host that cannot encrypt.
pub fn check_host() -> anyhow::Result<()> {
    let next = format!("on {}: apt-get install {PACKAGE}", Failure::HOST);
    if !has_cryptsetup() {
        return Err(Failure::new("an encrypted OSD needs cryptsetup, which is missing", next).into());
    }

    // The kernel loads the module when this is opened.
    File::open(format!("{MAPPER}control")).map(drop).map_err(|e| {
        let why = format!("an encrypted OSD needs the kernel's device-mapper: {MAPPER}control: {e}");
        Failure::new(why, format!("on {}: modprobe dm-crypt", Failure::HOST)).into()
    })
}

/// The same, after it has installed cryptsetup if that is missing.
pub fn equip_host() -> anyhow::Result<()> {
    if !has_cryptsetup() {
        setup::apt_install(&[PACKAGE]).map_err(|e| {
            let why = format!("an encrypted OSD needs cryptsetup, which cannot be installed: {e:#}");
            Failure::new(why, format!("install {PACKAGE} on {}", Failure::HOST))
        })?;
    }

    check_host()
}

fn name(part: &str) -> String {
    // With its prefix, the id of a logical volume would be too long for the device mapper.
    format!("{PREFIX}{}", devices::id_of(part).unwrap_or(part).trim_start_matches(VOLUME_PREFIX))
}

/// The device with an open partition's content.
pub fn inside(part: &str) -> String {
    format!("{MAPPER}{}", name(part))
}

/// The reverse of [`inside`].
pub fn outside(path: &str) -> Option<String> {
    let id = path.strip_prefix(MAPPER)?.strip_prefix(PREFIX)?;
    let is_partition = id.chars().all(|c| c.is_ascii_hexdigit() || c == '-');
    Some(if is_partition { format!("{BY_GUID}{id}") } else { format!("{BY_ID}{VOLUME_PREFIX}{id}") })
}

/// The path at which an OSD reads and writes one of its parts.
pub fn plain(record: &Record, part: &str) -> String {
    if record.requested.is_encrypted { inside(part) } else { part.into() }
}

/// False also for a mapping that a pulled disk has left behind.
pub fn is_open(part: &str) -> bool {
    Device::at(part).is_ok_and(|outer| Device::at(&inside(part)).is_ok_and(|inner| inner.lies_on(&outer)))
}

/// Encrypts a blank partition, and opens it. Its content begins with zeros, as that of a blank device does.
pub fn format(record: &Record, part: &str, lockbox: &Lockbox, passphrase: &Passphrase) -> anyhow::Result<()> {
    let cipher = ["--type=luks2", "--cipher=aes-xts-plain64", "--key-size=512"];

    // Nobody guesses 512 random bits. Argon2 would only cost each partition seconds and a GiB at each boot.
    let hash = ["--pbkdf=pbkdf2", "--pbkdf-force-iterations=1000"];
    let rest = ["--batch-mode", "--key-file=-", "--label", &record.uuid, part];
    feed(&[&["cryptsetup", "luksFormat"], &cipher[..], &hash, &rest].concat(), passphrase.expose())?;
    if part == record.home {
        lockbox.write_to(part)?;
    }

    open(part, passphrase)?;
    Device::at(&inside(part))?.wipe()
}

pub fn open(part: &str, passphrase: &Passphrase) -> anyhow::Result<()> {
    if is_open(part) {
        return Ok(());
    }
    close(part)?;
    let line = ["cryptsetup", "open", "--type=luks2", "--allow-discards", "--key-file=-", part, &name(part)];
    feed(&line, passphrase.expose()).map(drop)
}

pub fn close(part: &str) -> anyhow::Result<()> {
    if exists(&inside(part)) {
        run(&["cryptsetup", "close", &name(part)])?;
    }
    Ok(())
}

/// Closes the partitions of all OSDs, also of those without a record.
pub fn close_all() -> anyhow::Result<()> {
    let paths = entries(MAPPER).into_iter().map(|path| format!("{MAPPER}{}", name_of(&path)));
    paths.filter_map(|path| outside(&path)).try_for_each(|part| close(&part))
}
