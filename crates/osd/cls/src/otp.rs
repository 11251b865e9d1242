//! Class `otp`: one-time passwords by time (TOTP, RFC 6238). The object gateway asks for them before
//! deletions (`radosgw-admin mfa`).
//!
//! It follows `cls/otp` and the parts of liboath that it uses. A check must both change the object and give
//! an answer, and a write cannot do both. So `otp_check` notes its result, and `otp_get_result` reads it.

use crate::rbd::util::bytes_of;
use crate::{Class, ClsContext, ClsError, Method};
use bytes::Bytes;
use data_encoding::HEXLOWER_PERMISSIVE;
use denc::{Decode, Decoder, DencError, Encode, Encoder, Features};
use hmac::{Hmac, KeyInit, Mac};
use sha1::Sha1;
use std::collections::BTreeSet;
use std::time::Duration;
use types::{Errno, Utime};

type Out = Result<Bytes, ClsError>;

const HEADER: &[u8] = b"header";
/// Checks that one step of time allows.
const ATTEMPTS_MAX: usize = 5;
/// `OATH_TOTP_DEFAULT_TIME_STEP_SIZE`, which stands for 0.
const STEP_DEFAULT: u32 = 30;
/// Steps around now that are tried, whatever the device's window: each costs two hashes. Stock has no limit.
const WINDOW_MAX: u32 = 1000;
const SEED_BASE32: u8 = 2;

const UNKNOWN: u8 = 0;
const SUCCESS: u8 = 1;
const FAIL: u8 = 2;

pub const CLASS: Class = Class {
    name: "otp",
    methods: &[
        Method::rw("otp_set", set),
        Method::r("otp_get", get),
        Method::rw("otp_check", check),
        Method::r("otp_get_result", get_result),
        Method::rw("otp_remove", remove),
        Method::r("get_current_time", get_current_time),
    ],
};

/// A device that makes passwords (`otp_info_t`).
#[derive(Clone)]
struct Device {
    kind: u8,
    id: Bytes,
    seed: Bytes,
    seed_kind: u8,
    /// The seed as bytes.
    key: Bytes,
    /// Seconds that the device's clock begins later.
    offset: i32,
    /// Seconds that a password is good for.
    step: u32,
    /// Passwords before and after the current one that count.
    window: u32,
}

impl Encode for Device {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.u8(self.kind);
            e.put(&self.id);
            e.put(&self.seed);
            e.u8(self.seed_kind);
            e.put(&self.key);
            e.i32(self.offset);
            e.u32(self.step);
            e.u32(self.window);
        });
    }
}

impl Decode for Device {
    const MIN_SIZE: usize = 32;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("otp_info_t", 1)?;
        Ok(Device {
            kind: d.u8()?,
            id: d.blob()?,
            seed: d.blob()?,
            seed_kind: d.u8()?,
            key: d.blob()?,
            offset: d.get()?,
            step: d.u32()?,
            window: d.u32()?,
        })
    }
}

/// The result of a check (`otp_check_t`), by the token that the caller chose.
#[derive(Clone)]
struct Check {
    token: Bytes,
    time: Utime,
    result: u8,
}

impl Encode for Check {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.put(&self.token);
            e.put(&self.time);
            e.u8(self.result);
        });
    }
}

impl Decode for Check {
    const MIN_SIZE: usize = 19;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("otp_check_t", 1)?;
        Ok(Check { token: d.blob()?, time: d.get()?, result: d.u8()? })
    }
}

/// `otp_instance`.
struct Instance {
    device: Device,
    checks: Vec<Check>,
    /// The step of the last password that was right: neither it nor an earlier one counts again.
    last_step: u64,
}

impl Encode for Instance {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.put(&self.device);
            e.put(&self.checks);
            e.u64(self.last_step);
        });
    }
}

impl Decode for Instance {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("otp_instance", 1)?;
        Ok(Instance { device: d.get()?, checks: d.get()?, last_step: d.u64()? })
    }
}

impl Instance {
    fn step(&self) -> u32 {
        if self.device.step == 0 { STEP_DEFAULT } else { self.device.step }
    }

    fn forget_old_checks(&mut self, now: Utime) {
        let step = Duration::from_secs(self.step().into());
        let old = self.checks.iter().take_while(|c| now.since(c.time) > step).count();
        self.checks.drain(..old);
    }

    /// True for a right password that was not used before.
    fn verify(&mut self, now: Utime, password: &[u8]) -> bool {
        let password = password.split(|c| *c == 0).next().unwrap_or_default();
        if !(6..=8).contains(&password.len()) {
            return false;
        }

        let step = self.step();
        let current = (i64::from(now.sec) - i64::from(self.device.offset)) / i64::from(step);
        let right = |n: i64| hotp(&self.device.key, n as u64, password.len()).as_bytes() == password;
        let window = i64::from(self.device.window.min(WINDOW_MAX));
        let Some(away) = (0..=window).find(|away| right(current + away) || right(current - away)) else {
            return false;
        };

        // As in stock, an early password counts as a late one here.
        let used = u64::from(now.sec.wrapping_sub(self.device.offset as u32) / step) + away as u64;
        if used <= self.last_step {
            return false;
        }

        self.last_step = used;
        true
    }
}

/// The one-time password of RFC 4226.
pub fn hotp(key: &[u8], counter: u64, digits: usize) -> String {
    let mut mac = Hmac::<Sha1>::new_from_slice(key).expect("any length will do");
    mac.update(&counter.to_be_bytes());
    let hash = mac.finalize().into_bytes();
    let at = usize::from(hash[19] & 15);
    let n = u32::from_be_bytes([hash[at], hash[at + 1], hash[at + 2], hash[at + 3]]) & 0x7fff_ffff;
    format!("{:0digits$}", n % 10u32.pow(digits as u32))
}

/// The seed's bytes. Hexadecimal unless it says otherwise.
fn parse_seed(seed: &[u8], kind: u8) -> Option<Bytes> {
    if kind == SEED_BASE32 {
        return base32(seed).map(Bytes::from);
    }

    let text = seed.split(|c| *c == 0).next().unwrap_or_default();
    HEXLOWER_PERMISSIVE.decode(text).ok().map(Bytes::from)
}

/// Base32 as people write it: spaces, small letters, padding left out. Blocks with padding may be followed by
/// more.
fn base32(text: &[u8]) -> Option<Vec<u8>> {
    let mut text: Vec<u8> = text.iter().filter(|c| **c != b' ').map(u8::to_ascii_uppercase).collect();
    if matches!(text.len() % 8, 2 | 4 | 5 | 7) {
        text.resize(text.len().next_multiple_of(8), b'=');
    }

    let mut out = Vec::new();
    for block in text.chunks(8) {
        let len = block.iter().position(|c| *c == b'=').unwrap_or(block.len());
        let padding = block[len..].iter().all(|c| *c == b'=');
        if block.len() != 8 || !padding || !matches!(len, 2 | 4 | 5 | 7 | 8) {
            return None;
        }

        let mut bits = 0u64;
        for c in &block[..len] {
            let v = match c {
                b'A'..=b'Z' => c - b'A',
                b'2'..=b'7' => c - b'2' + 26,
                _ => return None,
            };
            bits = bits << 5 | u64::from(v);
        }

        bits <<= 5 * (8 - len);
        out.extend_from_slice(&bits.to_be_bytes()[3..][..len * 5 / 8]);
    }

    Some(out)
}

fn device_key(id: &[u8]) -> Vec<u8> {
    [b"otp/", id].concat()
}

/// `ENOENT` when there is none.
fn load(ctx: &mut dyn ClsContext, id: &[u8]) -> Result<Instance, ClsError> {
    denc::from_bytes(&ctx.omap_get_val(&device_key(id))?).map_err(|_| Errno::EIO.into())
}

fn store(ctx: &mut dyn ClsContext, instance: &Instance) -> Result<(), ClsError> {
    Ok(ctx.omap_set_val(&device_key(&instance.device.id), bytes_of(instance))?)
}

/// Ids of all devices.
fn load_ids(ctx: &mut dyn ClsContext) -> Result<BTreeSet<Bytes>, ClsError> {
    let bytes = match ctx.omap_get_val(HEADER) {
        Ok(b) if !b.is_empty() => b,
        Ok(_) | Err(Errno::ENOENT) => return Ok(BTreeSet::new()),
        Err(e) => return Err(e.into()),
    };
    let ids = Decoder::new(&bytes).open("otp_header", 1).and_then(|(_, mut d)| d.get());
    ids.map_err(|_| Errno::EIO.into())
}

fn store_ids(ctx: &mut dyn ClsContext, ids: &BTreeSet<Bytes>) -> Out {
    ctx.omap_set_val(HEADER, versioned(|e| e.put(ids)))?;
    Ok(Bytes::new())
}

fn versioned(body: impl FnOnce(&mut Encoder)) -> Bytes {
    let mut e = Encoder::new(Features::ALL);
    e.versioned(1, 1, body);
    e.finish()
}

/// Adds devices, or changes them: what was checked stays.
fn set(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let (_, mut d) = Decoder::new(input).open("cls_otp_set_otp_op", 1)?;
    let devices: Vec<Device> = d.get()?;
    let mut ids = load_ids(ctx)?;
    for mut device in devices {
        let (checks, last_step) = match load(ctx, &device.id) {
            Ok(i) => (i.checks, i.last_step),
            Err(e) if e.errno == Errno::ENOENT => (Vec::new(), 0),
            Err(e) => return Err(e),
        };
        device.key = parse_seed(&device.seed, device.seed_kind).ok_or(Errno::EINVAL)?;
        ids.insert(device.id.clone());
        store(ctx, &Instance { device, checks, last_step })?;
    }

    store_ids(ctx, &ids)
}

fn remove(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let (_, mut d) = Decoder::new(input).open("cls_otp_remove_otp_op", 1)?;
    let gone: Vec<Bytes> = d.get()?;
    let mut ids = load_ids(ctx)?;
    let before = ids.len();

    for id in gone {
        if ids.remove(&id) {
            ctx.omap_rm_key(&device_key(&id))?;
        }
    }

    if ids.len() == before { Ok(Bytes::new()) } else { store_ids(ctx, &ids) }
}

fn get(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let (_, mut d) = Decoder::new(input).open("cls_otp_get_otp_op", 1)?;
    let all: bool = d.bool()?;
    let mut wanted: Vec<Bytes> = d.get()?;
    let ids = load_ids(ctx)?;
    if all {
        wanted = ids.iter().cloned().collect();
    }

    // One that is asked for twice is answered once, or a short request would have an answer without bound.
    let mut seen = BTreeSet::new();
    wanted.retain(|id| seen.insert(id.clone()));

    let mut found = Vec::new();
    for id in wanted.iter().filter(|id| ids.contains(*id)) {
        found.push(load(ctx, id)?.device);
    }

    Ok(versioned(|e| e.put(&found)))
}

/// Device, password, token.
fn check_op(input: &Bytes) -> Result<(Bytes, Bytes, Bytes), ClsError> {
    let (_, mut d) = Decoder::new(input).open("cls_otp_check_otp_op", 1)?;
    Ok((d.blob()?, d.blob()?, d.blob()?))
}

fn check(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let (id, password, token) = check_op(input)?;
    let mut instance = load(ctx, &id)?;
    let time = ctx.now();
    instance.forget_old_checks(time);

    if instance.checks.len() < ATTEMPTS_MAX {
        let result = if instance.verify(time, &password) { SUCCESS } else { FAIL };
        instance.checks.push(Check { token, time, result });
        store(ctx, &instance)?;
    }

    Ok(Bytes::new())
}

fn get_result(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let (id, _, token) = check_op(input)?;
    let mut instance = load(ctx, &id)?;
    let time = ctx.now();
    instance.forget_old_checks(time);

    let found = instance.checks.into_iter().rev().find(|c| c.token == token);
    let found = found.unwrap_or(Check { token, time, result: UNKNOWN });
    Ok(versioned(|e| e.put(&found)))
}

fn get_current_time(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    Decoder::new(input).open("cls_otp_get_current_time_op", 1)?;
    let now = ctx.now();
    Ok(versioned(|e| e.put(&now)))
}
