//! [`SavedManifest`]: the manifest of a large object on its way out of a backup. A restore reads which
//! segments it names, and points it at the containers that those have come back in.

use crate::crypto::{BLOCK, DataKey, TAG, Vault, random};
use crate::large_objects::{DYNAMIC, ManifestEntry, split_path, stored_header};
use crate::names;
use crate::request::{decode, encode_path, hex};
use bytes::BytesMut;
use md5::{Digest, Md5};
use s3_store::records::Bucket;
use s3_store::{Encryption, Error, Part, Query, Result, Store, UncommittedContent, Version};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

pub enum SavedManifest {
    /// With `CONTAINER/PREFIX`.
    Dynamic(String),
    Static(Vec<ManifestEntry>),
}

/// The text of an object that has one part, and whose data key is not sealed.
fn decrypt(encryption: &Encryption, salt: &[u8], stored: &[u8]) -> Option<Vec<u8>> {
    let mut cipher = DataKey::of_bytes(encryption.sealed_key.to_vec()).cipher(salt, 0);

    let mut plain = Vec::new();
    for block in stored.chunks((BLOCK + TAG) as usize) {
        plain.extend_from_slice(&cipher.open(BytesMut::from(block)).ok()?);
    }
    Some(plain)
}

/// The stored bytes of an object without a salt, under a new data key.
fn encrypt(store: &Store, master: &Vault, plain: &[u8]) -> (Encryption, Vec<u8>) {
    let key = random(&*store.io, 32);
    let encryption = Encryption { is_customers: false, sealed_key: master.seal_data_key(&*store.io, &key) };
    let mut cipher = DataKey::of_bytes(key).cipher(&[], 0);

    let mut stored = Vec::new();
    for block in plain.chunks(BLOCK as usize) {
        let mut block = block.to_vec();
        cipher.seal(&mut block);
        stored.append(&mut block);
    }
    (encryption, stored)
}

impl SavedManifest {
    /// Of a version for which [`crate::is_manifest`] holds, as a backup has it. `None` if only its customer's
    /// key opens it.
    pub fn read(version: &Version, parts: &[Part], stored: &[u8]) -> Option<SavedManifest> {
        if let Some(path) = stored_header(version, DYNAMIC) {
            return Some(SavedManifest::Dynamic(decode(path).ok()?));
        }

        let json = match &version.attributes.encryption {
            None => stored.to_vec(),
            Some(encryption) if encryption.is_customers => return None,
            Some(encryption) => decrypt(encryption, parts.first().map_or(&[], |part| &part.salt), stored)?,
        };
        serde_json::from_slice(&json).ok().map(SavedManifest::Static)
    }

    pub fn containers(&self) -> BTreeSet<&str> {
        match self {
            SavedManifest::Dynamic(path) => [split_path(path).0].into(),
            SavedManifest::Static(entries) => entries.iter().map(|entry| split_path(&entry.name).0).collect(),
        }
    }

    /// Gives its containers the new names that they have in `moved`.
    pub fn follow(&mut self, moved: &BTreeMap<String, String>) {
        let rename = |path: &str| {
            let (container, rest) = split_path(path);
            format!("{}/{rest}", moved.get(container).map_or(container, String::as_str))
        };

        match self {
            SavedManifest::Dynamic(path) => *path = rename(path),
            SavedManifest::Static(entries) => {
                for entry in entries {
                    entry.name = format!("/{}", rename(&entry.name));
                }
            }
        }
    }

    /// Makes `version` name these segments. A static manifest gets new bytes, which are returned.
    pub async fn write(
        &self,
        store: &Store,
        master: &Vault,
        bucket: &Rc<Bucket>,
        key: &str,
        version: &mut Version,
    ) -> Result<Option<UncommittedContent>> {
        let entries = match self {
            SavedManifest::Static(entries) => entries,
            SavedManifest::Dynamic(path) => {
                for (_, value) in version.attributes.headers.iter_mut().filter(|(name, _)| name == DYNAMIC) {
                    *value = encode_path(path);
                }
                return Ok(None);
            }
        };

        let mut bytes = serde_json::to_vec(entries).expect("entries are texts and numbers");
        let md5: [u8; 16] = Md5::digest(&bytes).into();
        version.size = bytes.len() as u64;
        version.etag = hex(&md5);
        version.attributes.checksum = None;

        if let Some(encryption) = &mut version.attributes.encryption {
            (*encryption, bytes) = encrypt(store, master, &bytes);
        }

        let class = version.attributes.class.as_str();
        let class = if class.is_empty() { s3_store::records::STANDARD } else { class };
        let mut writer = store.writer(bucket, key, class, Some(bytes.len() as u64)).await?;
        writer.write(&bytes).await?;
        writer.finish(Part { number: 1, size: version.size, md5, ..Part::default() }).await.map(Some)
    }

    /// True if the account has each segment of a static manifest, or any of a dynamic one.
    pub async fn is_whole(&self, store: &Store, account: &str) -> Result<bool> {
        let check = async {
            match self {
                SavedManifest::Dynamic(path) => {
                    let (container, prefix) = split_path(path);
                    let bucket = names::container(store, account, container).await?;
                    let query = Query { prefix, max: 1, ..Query::default() };
                    Ok(!store.list_objects(&bucket, query).await?.entries.is_empty())
                }
                SavedManifest::Static(entries) => {
                    for entry in entries {
                        let (container, name) = split_path(&entry.name);
                        let bucket = names::container(store, account, container).await?;
                        let found = store.get(&bucket, name, None).await?.version;
                        if found.etag != entry.hash || found.size != entry.bytes {
                            return Ok(false);
                        }
                    }
                    Ok(true)
                }
            }
        };

        match check.await {
            Err(Error::NoSuchBucket | Error::NoSuchKey | Error::NoSuchVersion) => Ok(false),
            checked => checked,
        }
    }
}
