//! The hashes that an import brings from Keystone, in the forms of its library passlib.

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use cloud_core::import::hashes::{BCRYPT_COST_MAX, PBKDF2_ROUNDS_MAX, SCRYPT_BYTES_MAX, SCRYPT_PASSES_MAX};
use hmac::{Hmac, KeyInit, Mac};
use sha2::{Digest, Sha256, Sha512};
use subtle::ConstantTimeEq;

/// Some releases of 2023 cut a password after so many characters.
const SHORT_CUT: usize = 54;
/// A shorter sum would take other passwords, too.
const SUM_BYTES_MIN: usize = 16;

/// The most work that a hash may ask for.
struct Limits {
    bcrypt_cost: u32,
    pbkdf2_rounds: u32,
    scrypt_bytes: u64,
}

impl Limits {
    fn allows_bcrypt(&self, cost: &str) -> bool {
        cost.parse().is_ok_and(|cost: u32| cost <= self.bcrypt_cost)
    }
}

/// For pbkdf2, passlib writes `.` in place of `+`.
fn decode(text: &str) -> Option<Vec<u8>> {
    STANDARD_NO_PAD.decode(text.replace('.', "+")).ok().filter(|bytes| !bytes.is_empty())
}

fn setting<'s>(settings: &'s str, name: &str) -> Option<&'s str> {
    settings.split(',').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))
}

fn bcrypt_sha256(password: &str, settings: &str, salt: &str, sum: &str, limits: &Limits) -> Option<bool> {
    let (digest, rounds) = match setting(settings, "r") {
        Some(rounds) => (
            Hmac::<Sha256>::new_from_slice(salt.as_bytes())
                .ok()?
                .chain_update(password)
                .finalize()
                .into_bytes(),
            rounds,
        ),
        None => (Sha256::digest(password), settings.split_once(',')?.1),
    };
    let hash = limits.allows_bcrypt(rounds).then(|| format!("$2b${rounds:0>2}${salt}{sum}"))?;
    bcrypt::verify(STANDARD.encode(digest), &hash).ok()
}

/// `None` for a hash that cannot be read, or would take many seconds.
pub fn is_right(password: &str, hash: &str) -> Option<bool> {
    let limits = Limits {
        bcrypt_cost: BCRYPT_COST_MAX,
        pbkdf2_rounds: PBKDF2_ROUNDS_MAX,
        scrypt_bytes: SCRYPT_BYTES_MAX,
    };
    verify(password, hash, &limits)
}

fn verify(password: &str, hash: &str, limits: &Limits) -> Option<bool> {
    let mut derived = [0; 64];
    let sum = match hash.split('$').collect::<Vec<_>>()[..] {
        ["", "2a" | "2b" | "2y", cost, _] if limits.allows_bcrypt(cost) => {
            // bcrypt itself cuts at 72 bytes.
            let short: String = password.chars().take(SHORT_CUT).collect();
            let matches = |text: &str| bcrypt::verify(text, hash).ok();
            return Some(matches(password)? || short != password && matches(&short)?);
        }
        ["", "bcrypt-sha256", settings, salt, sum] => {
            return bcrypt_sha256(password, settings, salt, sum, limits);
        }
        ["", "pbkdf2-sha512", rounds, salt, sum] => {
            pbkdf2::pbkdf2_hmac::<Sha512>(
                password.as_bytes(),
                &decode(salt)?,
                rounds.parse().ok().filter(|rounds| *rounds <= limits.pbkdf2_rounds)?,
                &mut derived,
            );
            decode(sum)?
        }
        ["", "scrypt", settings, salt, sum] => {
            let [log, r, p] = ["ln", "r", "p"].map(|name| setting(settings, name)?.parse::<u8>().ok());
            let (log, r) = log
                .zip(r)
                .filter(|&(log, r)| log < 32 && (128 * u64::from(r)) << log <= limits.scrypt_bytes)?;
            let p = p.filter(|p| *p <= SCRYPT_PASSES_MAX)?;
            let params = scrypt::Params::new(log, r.into(), p.into()).ok()?;
            scrypt::scrypt(password.as_bytes(), &decode(salt)?, &params, &mut derived).ok()?;
            decode(sum)?
        }
        _ => return None,
    };
    Some(derived.get(..sum.len()).filter(|_| sum.len() >= SUM_BYTES_MIN)?.ct_eq(&sum).into())
}

/// Made by passlib 1.7.4. The second is of the first 54 characters.
const HASHES: &[&str] = &[
    "$2b$04$IkyZwIIi.Mz1XxjP9GpKruwYHTEelbLFlXIvZp8eP2Hyx1dNNSzKy",
    "$2b$04$7PSgIzzc1DnocrifBwZPAOSO2xeMrTKwsCqu.38or3qyuWFV4Jy6y",
    "$bcrypt-sha256$v=2,t=2b,r=4$8kIbLbymA9q5/JV88yP0XO$GO.Ik7D8RragRHBBvgQrEIdZcR0HsFK",
    "$bcrypt-sha256$2b,4$mknA/7hf/IQsMxRIKSO8d.$dBoHDYkqxJaYLpK1TIJCX4tHc0uYoUK",
    "$scrypt$ln=4,r=8,p=1$w7jX2jsn5DwHwPj/v/e+tw$zRrO0bctMIzN7F0Pgu08GKTeFrj9qWOe93cXkszB4VQ",
    "$pbkdf2-sha512$10$w/gfwzinlPJeS4kRIgSAEA$pZB0QVNl1.yXz8vRKiD7e2bguMMfbRGOGTu7B1cmLlVDy4z6BNmr.A42HvG8LAdIf7jcYtY1WpAMmCpbOxxnng",
];

/// For fuzzing: no text is the hash of this password. The limits are low, so that each input is quick.
pub fn fuzz(data: &[u8]) {
    let limits = Limits { bcrypt_cost: 4, pbkdf2_rounds: 10, scrypt_bytes: 1 << 16 };
    assert_ne!(verify("a wrong password", &String::from_utf8_lossy(data), &limits), Some(true));
}

/// A hash of each form.
pub fn samples() -> Vec<Vec<u8>> {
    HASHES.iter().map(|hash| hash.as_bytes().to_vec()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_form_takes_its_long_password_and_no_other() {
        let password = "pässword ".repeat(10);
        for hash in HASHES {
            assert_eq!(is_right(&password, hash), Some(true), "{hash}");
            assert_eq!(is_right(&password[1..], hash), Some(false), "{hash}");
        }
    }

    #[test]
    fn a_hash_that_cannot_be_read_takes_no_password() {
        for hash in ["", "$6$x$y", "$pbkdf2-sha512$1$YQ$", "$scrypt$ln=30,r=8,p=1$YQ$YQ", "$2b$04$short"] {
            assert_eq!(is_right("", hash), None, "{hash}");
        }
    }

    #[test]
    fn a_hash_that_takes_hours_or_has_a_short_sum_takes_no_password() {
        let changes =
            [(0, "$04$", "$31$"), (2, "r=4", "r=31"), (4, "p=1", "p=255"), (5, "$10$", "$4000000000$")];
        let slow = changes.map(|(n, cheap, dear)| HASHES[n].replace(cheap, dear));
        for hash in slow.iter().map(String::as_str).chain(["$pbkdf2-sha512$1$YQ$YQ"]) {
            assert_eq!(is_right("", hash), None, "{hash}");
        }
    }
}
