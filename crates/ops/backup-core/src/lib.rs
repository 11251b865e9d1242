//! The format of backups: restic's repository, version 2 (`docs/design/formats/backups.md`).
//!
//! Ring 2. So `restic` itself checks, copies and restores them. [`Key`] encrypts all bytes, [`pack`] and
//! [`Index`] place blobs in files, a [`Snapshot`] names a [`Tree`] of files, and a [`Manifest`] among those
//! says what they are.
//!
//! The decisions that could lose data are here, too: [`chunks`] and [`Known`] say what a backup need not
//! read, [`survey`] what is lost, [`prune`] what may go, and [`restore`] and [`swap`] how a disk is replaced.
//! `steward-core` simulates them together.

#![forbid(unsafe_code)]

pub mod chunks;
mod crypto;
mod damage;
mod files;
mod id;
mod index;
mod known;
mod manifest;
pub mod object_lock;
pub mod pack;
pub mod parts;
pub mod prune;
pub mod restore;
pub mod sparse;
pub mod survey;
pub mod swap;
pub mod tree;

pub use crypto::{Key, KeyFile, Nonce, is_generated};
pub use damage::Damage;
pub use files::{Config, Lock, Snapshot, decode_file, encode_file};
pub use id::Id;
pub use index::{Blob, BlobKind, Index, IndexFile, Pack};
pub use known::Known;
pub use manifest::{Disk, Item, Kind, Manifest};
pub use tree::{Node, Tree};

/// Disks are cut at multiples of this. A disk's data does not shift, so cuts by content would find no more.
pub const CHUNK_BYTES: u64 = 4 << 20;

/// For fuzzing: reads bytes as each kind of file that a store holds, encrypted and decrypted.
pub fn fuzz(bytes: &[u8]) {
    let key = Key::from_random([1; 64]);
    drop(pack::read_header(&key, bytes));
    let header = key.seal([0; 16], bytes.to_vec());
    drop(pack::read_header(&key, &[&header[..], &(header.len() as u32).to_le_bytes()].concat()));

    if let Ok(file) = decode_file::<IndexFile>(&key, &header) {
        let mut index = Index::default();
        let mut used = prune::Used::default();
        let none = Default::default();
        let mut sweep = prune::Sweep::new(&mut used, &none, &none);
        for pack in file.packs {
            sweep.keeps(&pack);
            index.add(pack);
        }
    }

    drop((decode_file::<Snapshot>(&key, &header), decode_file::<Lock>(&key, &header)));
    drop((serde_json::from_slice::<Tree>(bytes), serde_json::from_slice::<KeyFile>(bytes)));
}

/// A pack's header, an index, a snapshot, a tree and a key file.
pub fn fuzz_samples() -> Vec<Vec<u8>> {
    let id = format!("\"{}\"", Id::of(b""));
    let texts = [
        r#"{"packs":[{"id":ID,"blobs":[{"id":ID,"type":"data","offset":0,"length":40,"uncompressed_length":9}]}]}"#,
        r#"{"time":"2026-01-01T00:00:00Z","tree":ID,"paths":["/volume/v"],"hostname":"h","tags":["bytes=1"]}"#,
        r#"{"nodes":[{"name":"disk","type":"file","size":1,"content":[ID]}]}"#,
        r#"{"kdf":"scrypt","N":2,"r":1,"p":1,"salt":"AA==","data":"AA=="}"#,
    ];

    let header = [&[0, 40, 0, 0, 0][..], &[7; 32]].concat();
    [header].into_iter().chain(texts.map(|text| text.replace("ID", &id).into())).collect()
}
