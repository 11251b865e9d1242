//! Checks that an imported public key is whole. A guest ignores a damaged one, and its user is locked out.
//!
//! SSH's formats are those of RFC 4253 (6.6), 5656, 8709, and OpenSSH's `PROTOCOL.u2f` and
//! `PROTOCOL.certkeys`.

use aws_lc_rs::signature::{self, EcdsaVerificationAlgorithm, ParsedPublicKey};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// Why a text is no public key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    #[error("it does not begin with a known type of key, such as ssh-ed25519 or ssh-rsa")]
    UnknownType,
    #[error("it is not valid base64, and may be cut off")]
    Base64,
    #[error("the key is not of the type that stands before it")]
    OtherType,
    #[error("the key is cut off")]
    Truncated,
    #[error("the key is damaged")]
    Malformed,
    #[error("it has no whole certificate in PEM")]
    Certificate,
}

#[derive(Clone, Copy)]
enum Algorithm {
    Rsa,
    Dsa,
    Ecdsa(&'static str, &'static EcdsaVerificationAlgorithm),
    Ed25519,
}

/// What the name of an SSH key's type says.
#[derive(Clone, Copy)]
struct SshType {
    algorithm: Algorithm,
    /// The private key is in a FIDO token.
    is_security_key: bool,
    is_certificate: bool,
}

impl SshType {
    fn parse(name: &str) -> Option<SshType> {
        let certified = name.strip_suffix("-cert-v01@openssh.com");
        let on_token = certified.or(name.strip_suffix("@openssh.com")).and_then(|n| n.strip_prefix("sk-"));
        let algorithm = match on_token.or(certified).unwrap_or(name) {
            "ssh-rsa" => Algorithm::Rsa,
            "ssh-dss" => Algorithm::Dsa,
            "ecdsa-sha2-nistp256" => Algorithm::Ecdsa("nistp256", &signature::ECDSA_P256_SHA256_FIXED),
            "ecdsa-sha2-nistp384" => Algorithm::Ecdsa("nistp384", &signature::ECDSA_P384_SHA384_FIXED),
            "ecdsa-sha2-nistp521" => Algorithm::Ecdsa("nistp521", &signature::ECDSA_P521_SHA512_FIXED),
            "ssh-ed25519" => Algorithm::Ed25519,
            _ => return None,
        };
        Some(SshType { algorithm, is_security_key: on_token.is_some(), is_certificate: certified.is_some() })
    }
}

/// The bytes of an SSH key that are not read yet.
struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn bytes(&mut self, len: usize) -> Result<&'a [u8], KeyError> {
        self.0.split_off(..len).ok_or(KeyError::Truncated)
    }

    fn string(&mut self) -> Result<&'a [u8], KeyError> {
        let len = self.bytes(4)?.iter().fold(0, |len, byte| len << 8 | usize::from(*byte));
        self.bytes(len)
    }

    fn skip_strings(&mut self, count: usize) -> Result<(), KeyError> {
        (0..count).try_for_each(|_| self.string().map(drop))
    }

    /// An `mpint` above zero.
    fn positive(&mut self) -> Result<&'a [u8], KeyError> {
        let number = self.string()?;
        ensure(number.iter().any(|byte| *byte > 0) && number[0] < 0x80).map(|()| number)
    }

    fn key(&mut self, algorithm: Algorithm) -> Result<(), KeyError> {
        match algorithm {
            Algorithm::Rsa => {
                let exponent = self.positive()?;
                let modulus = self.positive()?;
                ensure([exponent, modulus].iter().all(|n| n.last().is_some_and(|byte| byte % 2 == 1)))
            }
            Algorithm::Dsa => (0..4).try_for_each(|_| self.positive().map(drop)),
            Algorithm::Ecdsa(curve, verifier) => {
                const UNCOMPRESSED: u8 = 4;
                let named = self.string()?;
                let point = self.string()?;
                let is_on_curve =
                    point.first() == Some(&UNCOMPRESSED) && ParsedPublicKey::new(verifier, point).is_ok();
                ensure(named == curve.as_bytes() && is_on_curve)
            }
            Algorithm::Ed25519 => ensure(self.string()?.len() == 32),
        }
    }
}

fn ensure(is_sound: bool) -> Result<(), KeyError> {
    if is_sound { Ok(()) } else { Err(KeyError::Malformed) }
}

/// The bytes of the first SSH key in a text.
pub fn ssh_bytes(text: &str) -> Result<Vec<u8>, KeyError> {
    let word = text.split_whitespace().nth(1).ok_or(KeyError::Truncated)?;
    STANDARD.decode(word).map_err(|_| KeyError::Base64)
}

fn ssh_type(line: &str) -> Option<(&str, SshType)> {
    let name = line.split_whitespace().next()?;
    Some((name, SshType::parse(name)?))
}

fn check_ssh_line(line: &str) -> Result<(), KeyError> {
    let (name, SshType { algorithm, is_security_key, is_certificate }) =
        ssh_type(line).ok_or(KeyError::UnknownType)?;
    let bytes = ssh_bytes(line)?;
    let mut reader = Reader(&bytes);
    if reader.string()? != name.as_bytes() {
        return Err(KeyError::OtherType);
    }

    // A certificate's nonce.
    reader.skip_strings(is_certificate.into())?;
    reader.key(algorithm)?;

    // A token's application.
    reader.skip_strings(is_security_key.into())?;
    if is_certificate {
        // Serial and type; id and principals; two times; options, extensions, a reserve, signer and
        // signature.
        reader.bytes(12)?;
        reader.skip_strings(2)?;
        reader.bytes(16)?;
        reader.skip_strings(5)?;
    }

    ensure(reader.0.is_empty())
}

/// Checks a text for `authorized_keys`. Its first line is a key, and each later key is whole, too.
pub fn check_ssh(text: &str) -> Result<(), KeyError> {
    let mut lines = text.trim_start().lines();
    check_ssh_line(lines.next().unwrap_or_default())?;
    lines.filter(|line| ssh_type(line).is_some()).try_for_each(check_ssh_line)
}

/// The DER of the first certificate in a text.
pub fn x509_bytes(text: &str) -> Result<Vec<u8>, KeyError> {
    let (_, rest) = text.split_once("-----BEGIN CERTIFICATE-----").ok_or(KeyError::Certificate)?;
    let (body, _) = rest.split_once("-----END CERTIFICATE-----").ok_or(KeyError::Certificate)?;
    STANDARD.decode(body.split_whitespace().collect::<String>()).map_err(|_| KeyError::Base64)
}

/// Checks that a certificate has its three parts (RFC 5280, 4.1), and nothing behind them.
pub fn check_x509(text: &str) -> Result<(), KeyError> {
    let parsed = yasna::parse_der(&x509_bytes(text)?, |certificate| {
        certificate.read_sequence(|parts| {
            let _signed = parts.next().read_der()?;
            let _algorithm = parts.next().read_der()?;
            parts.next().read_bitvec_bytes()
        })
    });
    parsed.map(drop).map_err(|_| KeyError::Certificate)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One key of each type. `ssh-keygen` has made them, or prints their fingerprints.
    const SSH_KEYS: &str = include_str!("../../tests/golden/authorized_keys");
    const CERTIFICATE: &str = include_str!("../../tests/golden/certificate.pem");

    /// Each shorter beginning of the bytes, and the bytes with one more.
    fn damaged(bytes: &[u8]) -> impl Iterator<Item = String> {
        let cut = (0..bytes.len()).map(|len| STANDARD.encode(&bytes[..len]));
        cut.chain([STANDARD.encode([bytes, &[0]].concat())])
    }

    #[test]
    fn an_ssh_key_passes_only_whole() {
        assert_eq!(check_ssh(&SSH_KEYS.replace('\n', " Zoë's laptop\r\n# more\n")), Ok(()));
        for key in SSH_KEYS.lines() {
            let (name, _) = ssh_type(key).unwrap();
            for bytes in damaged(&ssh_bytes(key).unwrap()) {
                assert!(check_ssh(&format!("{name} {bytes}")).is_err(), "{name} {bytes}");
            }
        }
    }

    #[test]
    fn a_refusal_names_its_cause() {
        let of_type = |name| SSH_KEYS.lines().find(|key| key.starts_with(name)).unwrap();
        let rsa = of_type("ssh-rsa ");
        let ecdsa = of_type("ecdsa-sha2-nistp256 ");
        let mut off_curve = ssh_bytes(ecdsa).unwrap();
        *off_curve.last_mut().unwrap() ^= 1;

        for (text, error) in [
            (String::new(), KeyError::UnknownType),
            (format!("# made by a tool\n{rsa}"), KeyError::UnknownType),
            (rsa.replacen("ssh-rsa", "ssh-ed25519", 1), KeyError::OtherType),
            (rsa[..207].to_owned(), KeyError::Base64),
            (format!("{}\n{}", &rsa[..208], &rsa[208..]), KeyError::Truncated),
            (format!("{ecdsa}\n{}", &rsa[..208]), KeyError::Truncated),
            (format!("ecdsa-sha2-nistp256 {}", STANDARD.encode(off_curve)), KeyError::Malformed),
        ] {
            assert_eq!(check_ssh(&text), Err(error), "{text}");
        }
    }

    #[test]
    fn a_certificate_passes_only_whole() {
        assert_eq!(check_x509(&CERTIFICATE.replace('\n', "\r\n")), Ok(()));
        for bytes in damaged(&x509_bytes(CERTIFICATE).unwrap()) {
            let text = format!("-----BEGIN CERTIFICATE-----\n{bytes}\n-----END CERTIFICATE-----\n");
            assert_eq!(check_x509(&text), Err(KeyError::Certificate), "{bytes}");
        }
    }
}
