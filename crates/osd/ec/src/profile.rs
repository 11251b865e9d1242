//! The part of an erasure code profile that decides a shard's bytes.

use std::collections::BTreeMap;
use thiserror::Error;

/// The most shards of a PG: a shard's id is a signed byte.
pub const SHARDS_MAX: usize = 127;

/// How parity is computed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Matrix {
    /// `plugin=jerasure technique=reed_sol_van`.
    JerasureVandermonde,
    /// `plugin=isa technique=reed_sol_van`.
    IsaVandermonde,
    /// `plugin=isa technique=cauchy`.
    IsaCauchy,
}

/// The parameters of a code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Profile {
    /// Data shards.
    pub k: usize,
    /// Parity shards.
    pub m: usize,
    /// How parity is computed.
    pub matrix: Matrix,
}

/// Why no pool can use a profile.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ProfileError {
    /// Another plugin than `jerasure` or `isa`.
    #[error("plugin={0} is not supported: use jerasure or isa")]
    Plugin(String),
    /// A technique that is none of [`Matrix`].
    #[error("technique={0} is not supported with this plugin: use reed_sol_van, or cauchy with plugin=isa")]
    Technique(String),
    /// Symbols of more than a byte.
    #[error("w={0} is not supported: use w=8")]
    WordSize(String),
    /// Data shards elsewhere than at the first k positions.
    #[error("mapping={0} is not supported")]
    Mapping(String),
    /// k or m is missing, no number, or too small.
    #[error("{key}={value} must be a number of at least {least}")]
    Count {
        /// `k` or `m`.
        key: &'static str,
        /// What the profile has.
        value: String,
        /// The least value.
        least: usize,
    },
    /// More shards than [`SHARDS_MAX`].
    #[error("k+m={0} is not supported: at most {SHARDS_MAX}")]
    TooManyShards(usize),
    /// Beyond these sizes, ISA-L's Vandermonde matrix cannot decode every loss of m shards.
    #[error(
        "plugin=isa with technique=reed_sol_van allows k up to 32 and m up to 3, or k up to 21 and m=4: \
         use technique=cauchy"
    )]
    Undecodable,
}

impl Profile {
    /// Reads a profile of the OSD map.
    pub fn parse(profile: &BTreeMap<String, String>) -> Result<Profile, ProfileError> {
        let text = |key: &str| profile.get(key).map(String::as_str).filter(|value| !value.is_empty());
        let matrix = match (text("plugin").unwrap_or(""), text("technique").unwrap_or("reed_sol_van")) {
            ("jerasure", "reed_sol_van") => Matrix::JerasureVandermonde,
            ("isa", "reed_sol_van") => Matrix::IsaVandermonde,
            ("isa", "cauchy") => Matrix::IsaCauchy,
            ("jerasure" | "isa", other) => return Err(ProfileError::Technique(other.into())),
            (other, _) => return Err(ProfileError::Plugin(other.into())),
        };

        if let Some(w) = text("w").filter(|w| *w != "8") {
            return Err(ProfileError::WordSize(w.into()));
        }
        if let Some(mapping) = text("mapping") {
            return Err(ProfileError::Mapping(mapping.into()));
        }

        let count = |key: &'static str, least: usize| {
            let value = text(key).unwrap_or("");
            let count = value.parse::<usize>().ok().filter(|count| *count >= least);
            count.ok_or_else(|| ProfileError::Count { key, value: value.into(), least })
        };

        let k = count("k", 2)?;
        let m = count("m", 1)?;
        if k.saturating_add(m) > SHARDS_MAX {
            return Err(ProfileError::TooManyShards(k.saturating_add(m)));
        }
        if matrix == Matrix::IsaVandermonde && !matches!((k, m), (..=32, ..=3) | (..=21, 4)) {
            return Err(ProfileError::Undecodable);
        }

        Ok(Profile { k, m, matrix })
    }
}
