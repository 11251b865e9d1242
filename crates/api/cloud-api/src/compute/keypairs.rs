//! `/os-keypairs`.

use super::fields::Name;
use crate::{Flatten, Link, Omit, Text, choice, request, response};

choice! {
    /// The form of a public key.
    pub enum KeyType {
        Ssh = "ssh",
        X509 = "x509",
    }
}

request! {
    /// `POST /os-keypairs`.
    pub struct CreateKeyPair: Closed {
        keypair: NewKeyPair,
    }

    /// The key pair to import, or to make.
    pub struct NewKeyPair: Closed {
        name: Name,
        /// Without it a pair is made. From 2.92 it is required.
        public_key: Option<Text<1, 16_384>>,
        key_type: Option<KeyType> as "type" where 2..,
        user_id: Option<Name> where 10..,
    }
}

response! {
    /// The fields that all views have.
    pub struct KeyPairSummary: Decode {
        name: String,
        public_key: String,
        fingerprint: String,
        key_type: String as "type" where 2..,
    }

    /// An item of the list.
    pub struct KeyPairItem {
        keypair: KeyPairSummary,
    }

    /// `GET /os-keypairs`.
    pub struct KeyPairs {
        keypairs: Vec<KeyPairItem>,
        keypairs_links: Omit<Vec<Link>> where 35..,
    }

    /// A key pair. None is ever changed, and a deleted one is gone.
    pub struct KeyPair {
        summary: Flatten<KeyPairSummary>,
        id: u64,
        user_id: String,
        created_at: String,
        updated_at: (),
        deleted: bool,
        deleted_at: (),
    }

    /// `GET /os-keypairs/{name}`.
    pub struct KeyPairResponse {
        keypair: KeyPair,
    }

    /// A new key pair. A private key is returned only here.
    pub struct CreatedKeyPair: Decode {
        summary: Flatten<KeyPairSummary>,
        user_id: String,
        private_key: Omit<String>,
    }

    /// The response of `POST /os-keypairs`.
    pub struct CreateKeyPairResponse {
        keypair: CreatedKeyPair,
    }
}
