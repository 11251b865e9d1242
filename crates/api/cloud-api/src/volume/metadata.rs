//! Metadata of volumes and snapshots.

use super::fields::OtherPairs;
use crate::{Enveloped, request, response};
use std::collections::BTreeMap;

request! {
    /// `POST` and `PUT .../metadata`.
    pub struct NewMetadata: Open {
        pairs: OtherPairs,
    }

    /// `PUT .../metadata/{key}`: that key with its value.
    pub struct NewMetadataItem: Open {
        pair: OtherPairs,
    }
}

impl Enveloped for NewMetadata {
    const KEY: &str = "metadata";
}

impl Enveloped for NewMetadataItem {
    const KEY: &str = "meta";
}

response! {
    pub struct MetadataResponse {
        metadata: BTreeMap<String, String>,
    }

    /// One key with its value.
    pub struct MetadataItem {
        meta: BTreeMap<String, String>,
    }
}
