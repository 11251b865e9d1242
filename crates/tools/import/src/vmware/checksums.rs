//! Compares a VM's files with the manifest of its OVF.

use super::blob::{Blob, PIECE, Span};
use anyhow::ensure;
use data_encoding::HEXLOWER;
use runtime::say::Meter;
use sha2::Digest;
use vmware_core::manifest::{Algorithm, Checksum};

fn digest<D: Digest>(span: &Span) -> anyhow::Result<String> {
    let meter = Meter::new(format!("checking {}", span.name), span.length.div_ceil(PIECE) as usize);
    let mut hasher = D::new();
    Blob::from(span.clone()).scan(|bytes| {
        hasher.update(bytes);
        meter.step();
        Ok(())
    })?;

    Ok(HEXLOWER.encode(&hasher.finalize()))
}

pub fn verify(span: &Span, expected: &Checksum) -> anyhow::Result<()> {
    let actual = match expected.algorithm {
        Algorithm::Sha1 => digest::<sha1::Sha1>(span)?,
        Algorithm::Sha256 => digest::<sha2::Sha256>(span)?,
        Algorithm::Sha512 => digest::<sha2::Sha512>(span)?,
    };

    ensure!(
        actual == expected.hex,
        "{} does not have the checksum of its manifest. Copy it again, or if you have edited it, remove its line \
         from the .mf file",
        span.name
    );
    Ok(())
}
