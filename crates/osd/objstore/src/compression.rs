//! What a store is told about compression, and what it reports.

use bytes::Bytes;
use std::collections::BTreeMap;
use types::PoolId;
use types::pool::{PoolOpt, PoolOpts, opt};

/// Which writes are compressed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CompressionMode {
    None,
    /// Those of objects with the hint "compressible".
    Passive,
    /// All but those of objects with the hint "incompressible".
    Aggressive,
    Force,
}

impl CompressionMode {
    /// By stock's name.
    pub fn parse(name: &str) -> Option<CompressionMode> {
        match name {
            "none" => Some(CompressionMode::None),
            "passive" => Some(CompressionMode::Passive),
            "aggressive" => Some(CompressionMode::Aggressive),
            "force" => Some(CompressionMode::Force),
            _ => None,
        }
    }
}

/// The numbers are stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Algorithm {
    Snappy = 1,
    Zlib = 2,
    Zstd = 3,
    Lz4 = 4,
}

impl Algorithm {
    pub const ALL: [Algorithm; 4] = [Algorithm::Snappy, Algorithm::Zlib, Algorithm::Zstd, Algorithm::Lz4];

    /// By stock's name.
    pub fn parse(name: &str) -> Option<Algorithm> {
        match name {
            "snappy" => Some(Algorithm::Snappy),
            "zlib" => Some(Algorithm::Zlib),
            "zstd" => Some(Algorithm::Zstd),
            "lz4" => Some(Algorithm::Lz4),
            _ => None,
        }
    }
}

/// What a client has said about an object's data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CompressionHint {
    Compressible,
    Incompressible,
}

/// A pool's own settings. Where it has none, the OSD's options hold.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct PoolCompression {
    pub mode: Option<CompressionMode>,
    pub algorithm: Option<Algorithm>,
    pub required_ratio: Option<f64>,
    pub min_blob_bytes: Option<u64>,
    pub max_blob_bytes: Option<u64>,
}

impl PoolCompression {
    pub fn of(options: &PoolOpts) -> PoolCompression {
        let text = |key| match options.0.get(&key) {
            Some(PoolOpt::Str(text)) => text.as_str(),
            _ => "",
        };
        let size = |key| match options.0.get(&key) {
            Some(PoolOpt::Int(bytes @ 1..)) => Some(bytes.unsigned_abs()),
            _ => None,
        };

        let algorithm = text(opt::COMPRESSION_ALGORITHM);
        PoolCompression {
            mode: match algorithm {
                "none" => Some(CompressionMode::None),
                _ => CompressionMode::parse(text(opt::COMPRESSION_MODE)),
            },
            algorithm: Algorithm::parse(algorithm),
            required_ratio: match options.0.get(&opt::COMPRESSION_REQUIRED_RATIO) {
                Some(PoolOpt::Double(ratio)) if *ratio > 0.0 => Some(*ratio),
                _ => None,
            },
            min_blob_bytes: size(opt::COMPRESSION_MIN_BLOB_SIZE),
            max_blob_bytes: size(opt::COMPRESSION_MAX_BLOB_SIZE),
        }
    }
}

/// The pools' settings, and how to find an object's hint.
///
/// The hint is read from the object itself. So replicas, shards, recovery and imports all follow it, and no
/// message has to carry it.
#[derive(Debug, Clone)]
pub struct CompressionPolicy {
    pub pools: BTreeMap<PoolId, PoolCompression>,
    /// The xattr that holds the hint.
    pub hint_attr: &'static [u8],
    pub parse_hint: fn(&Bytes) -> Option<CompressionHint>,
}

impl Default for CompressionPolicy {
    fn default() -> Self {
        CompressionPolicy { pools: BTreeMap::new(), hint_attr: b"", parse_hint: |_| None }
    }
}

/// The space of compressed data, in bytes. As in stock, only `allocated` counts once what clones share.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct CompressedUsage {
    /// Before compression.
    pub original: u64,
    /// After compression.
    pub compressed: u64,
    /// The same in whole units.
    pub allocated: u64,
}

/// What a store has done since it was mounted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct CompressionCounters {
    /// Blobs that were stored compressed.
    pub compressed: u64,
    /// Blobs that were stored as they came, because they shrank too little or looked random.
    pub rejected: u64,
    /// Long writes that the store's own thread had to compress.
    pub blocking: u64,
    /// Blobs that were freed because most of their data had been overwritten.
    pub collected: u64,
}
