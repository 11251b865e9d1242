//! Credentials that users keep in the identity service, and EC2 keys, which are one type of them.

use super::common::{ListLinks, Reference, SelfLink};
use crate::{Defaulted, MapOf, Nullable, Selected, Text, request, response};

type Blob = Text<0, 16_384>;

request! {
    /// `POST /v3/credentials`.
    pub struct CreateCredential: Open {
        credential: NewCredential,
    }
    pub struct NewCredential: Open {
        user_id: Reference,
        project_id: Option<Reference>,
        credential_type: Text<1, 255> as "type",
        blob: Blob,
    }
    /// `PATCH /v3/credentials/{credential_id}`.
    pub struct UpdateCredential: Open {
        credential: CredentialUpdate,
    }
    pub struct CredentialUpdate: Open {
        user_id: Option<Reference>,
        project_id: Nullable<Reference>,
        credential_type: Option<Text<1, 255>> as "type",
        blob: Option<Blob>,
    }
    /// `POST /v3/users/{user_id}/credentials/OS-EC2`.
    pub struct CreateEc2Key: Open {
        tenant_id: Reference,
    }
    /// `POST /v3/s3tokens`.
    pub struct CheckS3Signature: Open {
        credentials: S3Signature,
    }
    /// A signed request to an object store.
    pub struct S3Signature: Open {
        access: Text<1, 255>,
        /// The string that was signed, in base64.
        token: Text<1, 65_535>,
        signature: Text<1, 255>,
    }
    /// `POST /v3/ec2tokens`. Keystone takes the request under any of three names.
    pub struct CheckEc2Signature: Open {
        credentials: Option<Ec2Request>,
        credential: Option<Ec2Request>,
        ec2_credentials: Option<Ec2Request> as "ec2Credentials",
    }
    /// A request that is signed with EC2 keys, as its server has got it.
    pub struct Ec2Request: Open {
        access: Defaulted<Text<0, 255>>,
        signature: Defaulted<Text<0, 255>>,
        verb: Defaulted<Text<0, 16>>,
        host: Defaulted<Text<0, 300>>,
        path: Defaulted<Text<0, 8192>>,
        /// Those of its query and of its form, without `Signature`. One may be a whole template.
        params: Defaulted<MapOf<Text<1, 255>, Text<0, 1_048_576>, 1000>>,
        headers: Defaulted<MapOf<Text<1, 255>, Text<0, 16_384>, 100>>,
        /// The SHA-256 of its body, for version 4.
        body_hash: Defaulted<Text<0, 64>>,
    }
}

response! {
    pub struct CredentialView {
        id: String,
        user_id: String,
        project_id: Option<String>,
        credential_type: String as "type",
        blob: String,
        links: SelfLink,
    }
    pub struct CredentialResponse {
        credential: CredentialView,
    }
    /// A list of them.
    pub struct Credentials {
        credentials: Vec<Selected<CredentialView>>,
        links: ListLinks,
    }
    /// A pair of EC2 keys.
    pub struct Ec2Key: Decode {
        user_id: String,
        tenant_id: String,
        access: String,
        secret: String,
        trust_id: Option<String>,
        links: SelfLink,
    }
    pub struct Ec2KeyResponse {
        credential: Ec2Key,
    }
    /// A list of them.
    pub struct Ec2Keys {
        credentials: Vec<Ec2Key>,
        links: ListLinks,
    }
}
