//! [`Checksum`]: what a downloaded file must have, and the lists in which makers publish that.

use core::fmt;
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum Algorithm {
    Sha256,
    Sha512,
}

impl fmt::Display for Algorithm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Algorithm::Sha256 => "SHA-256",
            Algorithm::Sha512 => "SHA-512",
        })
    }
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Digest {
    pub algorithm: Algorithm,
    /// In lower case.
    pub hex: String,
}

impl Digest {
    /// Its length tells its algorithm.
    fn from_hex(hex: &str) -> Option<Digest> {
        let algorithm = match hex.len() {
            64 => Algorithm::Sha256,
            128 => Algorithm::Sha512,
            _ => return None,
        };
        hex.bytes().all(|b| b.is_ascii_hexdigit()).then(|| Digest { algorithm, hex: hex.to_lowercase() })
    }

    /// A line of `sha256sum`, also with `--tag`. A line with a checksum alone has an empty name.
    fn from_line(line: &str) -> Option<(Digest, &str)> {
        if let Some((call, hex)) = line.rsplit_once('=')
            && let Some((algorithm, name)) = call.trim_end().strip_suffix(')').and_then(|c| c.split_once('('))
        {
            let is_sha2 = ["SHA256", "SHA512", "SHA2-256", "SHA2-512"].contains(&algorithm.trim());
            return Digest::from_hex(hex.trim()).filter(|_| is_sha2).map(|digest| (digest, name));
        }

        let (hex, name) = line.split_once([' ', '\t']).unwrap_or((line, ""));
        Some((Digest::from_hex(hex)?, name.trim_start().trim_start_matches('*')))
    }

    /// That of a file, in a list such as `SHA256SUMS`. Comments and a signature around it are passed over.
    pub fn find(list: &[u8], file: &str) -> Result<Digest, String> {
        // PowerShell writes UTF-16, and Notepad a byte order mark.
        let text = String::from_utf8_lossy(list).replace(['\0', '\u{feff}', '\u{fffd}'], "");
        let lines =
            Vec::from_iter(text.split(['\r', '\n']).filter_map(|line| Digest::from_line(line.trim())));
        if let [(digest, "")] = &lines[..] {
            return Ok(digest.clone());
        }

        let mut named = lines.into_iter().filter(|(_, name)| name.trim_start_matches("./") == file);
        let (first, _) = named.next().ok_or_else(|| format!("has no SHA-256 or SHA-512 of {file:.255}"))?;
        if named.any(|(other, _)| other.algorithm == first.algorithm && other != first) {
            return Err(format!("has two different checksums of {file:.255}"));
        }
        Ok(first)
    }
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub enum Checksum {
    Digest(Digest),
    /// The URL of a list, which names the file as its own URL does.
    List(String),
}

impl Checksum {
    /// Takes `HEX`, `sha256:HEX`, a line of `sha256sum`, or a URL.
    pub fn parse(text: &str) -> Result<Checksum, &'static str> {
        let text = text.trim();
        if text.contains("://") {
            return Ok(Checksum::List(text.to_owned()));
        }

        let digest = match text.to_lowercase().split_once(':') {
            Some(("sha256", hex)) => Digest::from_hex(hex).filter(|d| d.algorithm == Algorithm::Sha256),
            Some(("sha512", hex)) => Digest::from_hex(hex).filter(|d| d.algorithm == Algorithm::Sha512),
            _ => Digest::from_line(text).map(|(digest, _)| digest),
        };
        digest.map(Checksum::Digest).ok_or(
            "expected a SHA-256 of 64 hex digits, a SHA-512 of 128, or the address of a file that lists one",
        )
    }

    /// As [`Checksum::parse`] takes it.
    pub fn as_str(&self) -> &str {
        match self {
            Checksum::Digest(digest) => &digest.hex,
            Checksum::List(url) => url,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_checksum_is_read_as_people_paste_it() {
        let hex = "ab".repeat(32);
        for text in ["HEX", " sha256:HEX\n", "SHA256:HEX", "HEX  a.img", "SHA256 (a.img) = HEX"] {
            let parsed = Checksum::parse(&text.replace("HEX", &hex.to_uppercase())).unwrap();
            assert_eq!(parsed.as_str(), hex, "{text}");
        }

        let md5 = &hex[..32];
        for text in [md5, &hex[1..], &format!("sha512:{hex}"), &hex.replace('a', "g"), ""] {
            assert!(Checksum::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_list_gives_the_checksum_of_exactly_that_file() {
        let own = "ab".repeat(32);
        let other = "cd".repeat(32);
        let find = |list: &str| {
            let list = list.replace("OWN", &own).replace("OTHER", &other);
            let wide = [0xff, 0xfe].into_iter().chain(list.encode_utf16().flat_map(u16::to_le_bytes));
            let found = Digest::find(list.as_bytes(), "a.img");
            assert_eq!(Digest::find(&Vec::from_iter(wide), "a.img"), found);
            found.map(|digest| digest.hex)
        };

        for list in [
            "OTHER  a.img.xz\nOTHER  old/a.img\nOWN  a.img\n",
            "\u{feff}OWN *a.img\r\nOTHER *b.img\r\n",
            "-----BEGIN PGP SIGNED MESSAGE-----\n# a.img: 5 bytes\nSHA256 (a.img) = OWN\n",
            "OWN\n",
        ] {
            assert_eq!(find(list).as_ref(), Ok(&own), "{list}");
        }
        for list in
            ["OTHER  b.img", "OWN  a.img\nOTHER  a.img", "OWN\nOTHER", "BLAKE2b (a.img) = OWN", "<html>"]
        {
            assert!(find(list).is_err(), "{list}");
        }
    }
}
