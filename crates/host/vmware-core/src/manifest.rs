//! An OVF's `.mf` file: lines like `SHA256(disk1.vmdk)= 9f86...`.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Algorithm {
    Sha1,
    Sha256,
    Sha512,
}

#[derive(Debug, PartialEq, Eq)]
pub struct Checksum {
    pub name: String,
    pub algorithm: Algorithm,
    /// In lower case.
    pub hex: String,
}

fn checksum(line: &str) -> Option<Checksum> {
    let (call, hex) = line.rsplit_once('=')?;
    let (algorithm, name) = call.trim_end().strip_suffix(')')?.split_once('(')?;

    // OpenSSL 3 writes `SHA2-256`.
    let (algorithm, digits) = match algorithm.trim().to_uppercase().as_str() {
        "SHA1" | "SHA-1" => (Algorithm::Sha1, 40),
        "SHA256" | "SHA-256" | "SHA2-256" => (Algorithm::Sha256, 64),
        "SHA512" | "SHA-512" | "SHA2-512" => (Algorithm::Sha512, 128),
        _ => return None,
    };

    let hex = hex.trim().to_lowercase();
    let is_valid = hex.len() == digits && hex.bytes().all(|b| b.is_ascii_hexdigit());
    is_valid.then(|| Checksum { name: name.trim_start_matches("./").to_owned(), algorithm, hex })
}

pub fn parse(bytes: &[u8]) -> Result<Vec<Checksum>, String> {
    let mut checksums = Vec::new();
    for (number, line) in (1..).zip(crate::text(bytes)?.lines().map(str::trim)) {
        if !line.is_empty() {
            checksums.push(
                checksum(line).ok_or_else(|| format!("line {number} is not `SHA256(FILE)= CHECKSUM`"))?,
            );
        }
    }

    Ok(checksums)
}
