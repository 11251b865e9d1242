//! The header of version 2: 4096 bytes of fixed fields and a text of JSON, twice one behind the other.
//!
//! | at | field |
//! |---|---|
//! | 0 | `LUKS\xba\xbe`, in the second one `SKUL\xba\xbe`; version (u16) |
//! | 8 | bytes of fields and text together; number of changes (u64 each) |
//! | 24 | label (48 bytes), name of the checksum (32), salt (64), UUID (40), subsystem (48) |
//! | 256 | offset of this header (u64) |
//! | 448 | checksum of fields and text, taken while it was zero (64 bytes) |
//!
//! The header with more changes counts: the other one may be of a change that was cut short.

use crate::error::LuksError;
use crate::header::{Digest, Header, Slot, Version};
use crate::kdf::{Cost, Hash, Kdf};
use crate::new::{New, Parts};
use crate::split::STRIPES;
use crate::v1::{MAGIC, text};
use base64::Engine;
use serde_json::{Map, Value, json};

/// How the second header begins.
pub const SECOND: &[u8; 6] = b"SKUL\xba\xbe";
/// Bytes of the fixed fields.
pub const FIELDS: usize = 4096;
/// Where the checksum is.
pub const CHECKSUM: std::ops::Range<usize> = 448..512;
/// The usual length of a header.
pub const LENGTH: u64 = 16384;
/// The longest one.
const LENGTH_MAX: u64 = 4 << 20;
/// Where the data begins at the earliest, on new disks.
pub const DATA: u64 = 16 << 20;
/// Slots that a header can have.
const SLOTS_MAX: usize = 32;
/// The only cipher, for disks and areas.
pub const CIPHER: &str = "aes-xts-plain64";

fn number(disk: &[u8], at: usize) -> u64 {
    disk.iter().skip(at).take(8).fold(0, |n, b| n << 8 | u64::from(*b))
}

/// The text of a header that is whole, with its number of changes.
fn part<'a>(disk: &'a [u8], at: usize, magic: &[u8]) -> Result<(u64, &'a [u8]), LuksError> {
    let head = disk.get(at..).unwrap_or_default();
    if !head.starts_with(magic) {
        return Err(LuksError::Absent);
    }

    let length = number(head, 8);
    if !(LENGTH..=LENGTH_MAX).contains(&length) || !length.is_power_of_two() {
        return Err(LuksError::Damaged("its length"));
    }

    // (Both headers: they are as long as each other.)
    let head = head.get(..length as usize).ok_or(LuksError::Short(2 * length))?;
    if head[6..8] != [0, 2] || number(head, 256) != at as u64 {
        return Err(LuksError::Damaged("its fields"));
    }

    let sum = Hash::named(text(&head[72..104]))?.digest(&[
        &head[..CHECKSUM.start],
        &[0; CHECKSUM.end - CHECKSUM.start],
        &head[CHECKSUM.end..],
    ]);

    if head[CHECKSUM.start..].starts_with(&sum) {
        Ok((number(head, 16), &head[FIELDS..]))
    } else {
        Err(LuksError::Damaged("its checksum"))
    }
}

pub fn decode(disk: &[u8]) -> Result<Header, LuksError> {
    if disk.len() < 2 * LENGTH as usize {
        return Err(LuksError::Short(2 * LENGTH));
    }

    let first = part(disk, 0, MAGIC);
    if let Err(e @ LuksError::Short(_)) = first {
        return Err(e);
    }

    // Without the first one, nothing tells where the second begins: its length is one of nine.
    let lengths = (0..9).map(|i| (LENGTH << i) as usize).take_while(|at| *at < disk.len());
    let second = lengths.filter_map(|at| part(disk, at, SECOND).ok()).next();
    let text = match (first, second) {
        (Ok((a, _)), Some((b, text))) if b > a => text,
        (Ok((_, text)), _) | (Err(_), Some((_, text))) => text,
        (Err(e), None) => return Err(e),
    };

    let text = text.split(|b| *b == 0).next().unwrap_or_default();
    let json: Value = serde_json::from_slice(text).map_err(|_| LuksError::Damaged("its JSON"))?;
    described(&json)
}

// ---- JSON -------------------------------------------------------------------------------------------------

/// Fields of an object. Numbers of 64 bits are texts.
trait Fields {
    fn text(&self, key: &str) -> Result<&str, LuksError>;
    fn u32(&self, key: &str) -> Result<u32, LuksError>;
    fn u64(&self, key: &str) -> Result<u64, LuksError>;
    fn bytes(&self, key: &str) -> Result<Vec<u8>, LuksError>;
    fn hash(&self, key: &str) -> Result<Hash, LuksError>;

    /// True when a list has this text.
    fn lists(&self, key: &str, text: &str) -> bool;

    fn members(&self, key: &str) -> Result<&Map<String, Value>, LuksError>;
}

const MISSING: LuksError = LuksError::Damaged("a field is missing");

impl Fields for Value {
    fn text(&self, key: &str) -> Result<&str, LuksError> {
        self[key].as_str().ok_or(MISSING)
    }

    fn u32(&self, key: &str) -> Result<u32, LuksError> {
        self[key].as_u64().and_then(|n| n.try_into().ok()).ok_or(MISSING)
    }

    fn u64(&self, key: &str) -> Result<u64, LuksError> {
        self.text(key)?.parse().map_err(|_| MISSING)
    }

    fn bytes(&self, key: &str) -> Result<Vec<u8>, LuksError> {
        base64::engine::general_purpose::STANDARD.decode(self.text(key)?).map_err(|_| MISSING)
    }

    fn hash(&self, key: &str) -> Result<Hash, LuksError> {
        Hash::named(self.text(key)?)
    }

    fn lists(&self, key: &str, text: &str) -> bool {
        self[key].as_array().is_some_and(|all| all.iter().any(|x| x == text))
    }

    fn members(&self, key: &str) -> Result<&Map<String, Value>, LuksError> {
        self[key].as_object().ok_or(MISSING)
    }
}

fn described(json: &Value) -> Result<Header, LuksError> {
    let needs = &json["config"]["requirements"]["mandatory"];
    if needs.as_array().is_some_and(|all| !all.is_empty()) {
        return Err(LuksError::Unsupported("a feature that it requires"));
    }

    let segments = json.members("segments")?;
    let (Some((segment_name, segment)), 1) = (segments.iter().next(), segments.len()) else {
        return Err(LuksError::Unsupported("data in several parts"));
    };

    if segment.text("type")? != "crypt"
        || segment.text("encryption")? != CIPHER
        || segment.text("size")? != "dynamic"
        || segment.u64("iv_tweak")? != 0
        || !segment["integrity"].is_null()
    {
        return Err(LuksError::Unsupported("its cipher"));
    }

    let digests = json.members("digests")?;
    let digest = digests.values().find(|d| d.lists("segments", segment_name)).ok_or(MISSING)?;
    if digest.text("type")? != "pbkdf2" {
        return Err(LuksError::Unsupported("the key's digest"));
    }

    let mut slots = Vec::new();
    let mut key_size = None;
    for (name, slot) in json.members("keyslots")?.iter().take(SLOTS_MAX) {
        // Slots of other digests hold other keys; the lowest priority is for those that are asked for by
        // name.
        let priority = slot["priority"].as_u64().unwrap_or(1);
        if !digest.lists("keyslots", name) || slot.text("type")? != "luks2" || priority == 0 {
            continue;
        }

        let length = slot.u32("key_size")? as usize;
        if *key_size.get_or_insert(length) != length {
            return Err(LuksError::Damaged("keys of several lengths"));
        }

        slots.push((std::cmp::Reverse(priority), slot_of(slot)?));
    }

    slots.sort_by_key(|(priority, _)| *priority);
    let key_size = key_size.unwrap_or(64);
    if !matches!(key_size, 32 | 64) {
        return Err(LuksError::Unsupported("the key's length"));
    }

    let cost = Cost::Pbkdf2 { hash: digest.hash("hash")?, rounds: digest.u32("iterations")? };
    let value = digest.bytes("digest")?;
    if !(16..=64).contains(&value.len()) {
        return Err(LuksError::Damaged("the key's digest"));
    }

    Ok(Header {
        version: Version::Two,
        data_offset: segment.u64("offset")?,
        sector_size: match segment.u32("sector_size")? {
            size @ (512 | 1024 | 2048 | 4096) => size as usize,
            _ => return Err(LuksError::Unsupported("the sectors' size")),
        },
        slots: slots.into_iter().map(|(_, slot)| slot).collect(),
        key_size,
        digest: Digest { kdf: Kdf::new(cost, digest.bytes("salt")?)?, value },
    })
}

fn slot_of(slot: &Value) -> Result<Slot, LuksError> {
    let kdf = &slot["kdf"];
    let split = &slot["af"];
    let area = &slot["area"];
    if split.text("type")? != "luks1" || split.u32("stripes")? as usize != STRIPES {
        return Err(LuksError::Unsupported("the split of its keys"));
    }

    let area_key = area.u32("key_size")? as usize;
    if area.text("type")? != "raw" || area.text("encryption")? != CIPHER || !matches!(area_key, 32 | 64) {
        return Err(LuksError::Unsupported("the cipher of its keys"));
    }

    let cost = match kdf.text("type")? {
        "pbkdf2" => Cost::Pbkdf2 { hash: kdf.hash("hash")?, rounds: kdf.u32("iterations")? },
        kind @ ("argon2i" | "argon2id") => Cost::Argon2 {
            id: kind == "argon2id",
            passes: kdf.u32("time")?,
            memory: kdf.u32("memory")?,
            lanes: kdf.u32("cpus")?,
        },
        _ => return Err(LuksError::Unsupported("the way to its keys")),
    };
    let kdf = Kdf::new(cost, kdf.bytes("salt")?)?;
    Ok(Slot { kdf, area_key, hash: split.hash("hash")?, offset: area.u64("offset")? })
}

// ---- new headers ------------------------------------------------------------------------------------------

/// Both headers of a new disk.
pub fn encode(new: &New, parts: &Parts, random: &mut dyn FnMut(&mut [u8])) -> Vec<u8> {
    let text = describe(new, parts).to_string();
    let mut out = Vec::with_capacity(2 * LENGTH as usize);
    for (at, magic) in [(0, MAGIC), (LENGTH, SECOND)] {
        let mut head = vec![0; LENGTH as usize];
        let mut put = |at: usize, bytes: &[u8]| head[at..at + bytes.len()].copy_from_slice(bytes);
        let mut salt = [0; 64];
        random(&mut salt);
        put(0, magic);
        put(6, &2u16.to_be_bytes());

        put(8, &LENGTH.to_be_bytes());
        put(16, &1u64.to_be_bytes());
        put(72, b"sha256");
        put(104, &salt);
        put(168, parts.uuid.as_bytes());
        put(256, &at.to_be_bytes());
        put(FIELDS, text.as_bytes());

        let sum = Hash::Sha256.digest(&[&head]);
        head[CHECKSUM][..sum.len()].copy_from_slice(&sum);
        out.extend_from_slice(&head);
    }

    out
}

fn describe(new: &New, parts: &Parts) -> Value {
    let base64 = |bytes: &[u8]| base64::engine::general_purpose::STANDARD.encode(bytes);
    let salt = base64(&parts.slot_salt);
    let kdf = match parts.work.cost {
        Cost::Pbkdf2 { hash, rounds } => {
            json!({"type": "pbkdf2", "hash": hash.name(), "iterations": rounds, "salt": salt})
        }
        Cost::Argon2 { id, passes, memory, lanes } => {
            let kind = if id { "argon2id" } else { "argon2i" };
            json!({"type": kind, "time": passes, "memory": memory, "cpus": lanes, "salt": salt})
        }
    };

    json!({
        "keyslots": {"0": {
            "type": "luks2",
            "key_size": new.key_size,
            "af": {"type": "luks1", "stripes": STRIPES, "hash": "sha256"},
            "area": {
                "type": "raw",
                "offset": new.areas().to_string(),
                "size": new.area().to_string(),
                "encryption": CIPHER,
                "key_size": new.key_size,
            },
            "kdf": kdf,
        }},
        "tokens": {},
        "segments": {"0": {
            "type": "crypt",
            "offset": new.data_offset().to_string(),
            "size": "dynamic",
            "iv_tweak": "0",
            "encryption": CIPHER,
            "sector_size": new.sector_size(),
        }},
        "digests": {"0": {
            "type": "pbkdf2",
            "keyslots": ["0"],
            "segments": ["0"],
            "hash": "sha256",
            "iterations": parts.work.digest_rounds,
            "salt": base64(&parts.digest_salt),
            "digest": base64(&parts.digest),
        }},
        "config": {
            "json_size": (LENGTH as usize - FIELDS).to_string(),
            "keyslots_size": (DATA - new.areas()).to_string(),
        },
    })
}
