//! Secrets and their containers, as Barbican's API v1 has them.

use crate::balancer::Time;
use crate::{
    Between, Count, Defaulted, Flatten, Integer, List, MapOf, Omit, Switch, Text, Timestamp, choice, request,
    response,
};
use std::collections::BTreeMap;

type Name = Text<0, 255>;
type Word = Text<1, 255>;
/// The URL of a secret, or its id.
type Reference = Text<1, 512>;

/// Keys in a secret's metadata.
pub const METADATA_MAX: usize = 50;
/// Secrets of a container.
pub const CONTAINED_MAX: usize = 50;

choice! {
    /// What a payload is, as its user says.
    pub enum SecretType {
        Opaque = "opaque",
        Symmetric = "symmetric",
        Passphrase = "passphrase",
        Private = "private",
        Public = "public",
        Certificate = "certificate",
    }

    /// It decides which names a container's secrets have.
    pub enum ContainerType {
        Generic = "generic",
        Rsa = "rsa",
        Certificate = "certificate",
    }

    /// How JSON holds a binary payload.
    pub enum Encoding {
        Base64 = "base64",
    }
}

request! {
    /// A secret. One without a payload gets that later, by `PUT`.
    pub struct NewSecret: Closed {
        name: Option<Name>,
        algorithm: Option<Name>,
        mode: Option<Name>,
        bit_length: Option<Between<1, 32_767>>,
        expiration: Option<Timestamp>,
        secret_type: Option<SecretType>,
        payload: Option<Text<1, 114_688>>,
        payload_content_type: Option<Name>,
        payload_content_encoding: Option<Encoding>,
    }

    /// The part of a list that a query wants.
    pub struct Window: Closed {
        limit: Option<Count<0>>,
        offset: Option<Count<0>>,
        /// The id or URL of the item before it. OpenStack's SDK sends it.
        marker: Option<Reference>,
    }

    /// The query that lists secrets. A time is as `gt:2027-01-01T00:00:00,lte:2027-02-01T00:00:00`.
    pub struct SecretQuery: Closed {
        window: Flatten<Window>,
        name: Option<Name>,
        alg: Option<Name>,
        mode: Option<Name>,
        bits: Option<Count<0>>,
        secret_type: Option<SecretType>,
        /// Those of any project whose ACLs name the caller.
        acl_only: Switch,
        created: Option<Name>,
        updated: Option<Name>,
        expiration: Option<Name>,
        sort: Option<Name>,
    }

    pub struct ReplaceMetadata: Closed { metadata: MapOf<Word, Name, METADATA_MAX>, }
    pub struct SetMetadatum: Closed { key: Word, value: Name, }

    pub struct NewContainer: Closed {
        name: Option<Name>,
        kind: ContainerType as "type",
        secret_refs: Defaulted<List<NamedSecret, CONTAINED_MAX>>,
    }
    /// A secret in a container.
    pub struct NamedSecret: Closed { name: Option<Name>, secret_ref: Reference, }
    /// The query that lists containers.
    pub struct ContainerQuery: Closed {
        window: Flatten<Window>,
        name: Option<Name>,
        kind: Option<ContainerType> as "type",
    }

    pub struct SetAcl: Closed { read: Option<AclSettings>, }
    pub struct AclSettings: Closed {
        users: Option<List<Word, 100>>,
        project_access: Option<bool> as "project-access",
    }

    pub struct NamedSecretConsumer: Closed { service: Word, resource_type: Word, resource_id: Word, }
    pub struct NamedContainerConsumer: Closed { name: Word, url: Word as "URL", }

    pub struct SetQuotas: Closed { project_quotas: QuotaSettings, }
    /// A negative number is no limit. One that is left out has its default.
    pub struct QuotaSettings: Closed {
        secrets: Option<Integer<-1>>,
        containers: Option<Integer<-1>>,
        consumers: Option<Integer<-1>>,
        orders: Option<Integer<-1>>,
        cas: Option<Integer<-1>>,
    }
}

response! {
    /// The fields of secrets, containers and consumers.
    pub struct Standard {
        /// Always `ACTIVE`.
        status: String,
        created: Time,
        updated: Time,
    }

    /// The fields of each list.
    pub struct Pages { total: u64, next: Omit<String>, previous: Omit<String>, }

    pub struct Secret {
        standard: Flatten<Standard>,
        secret_ref: String,
        name: Option<String>,
        creator_id: String,
        secret_type: String,
        algorithm: Option<String>,
        mode: Option<String>,
        bit_length: Option<i64>,
        expiration: Option<Time>,
        /// Only one with a payload has it.
        content_types: Omit<ContentTypes>,
        consumers: Vec<SecretConsumer> where 1..,
    }
    pub struct ContentTypes { default: String, }
    pub struct SecretCreated { secret_ref: String, }
    pub struct Secrets { secrets: Vec<Secret>, pages: Flatten<Pages>, }

    pub struct Metadata { metadata: BTreeMap<String, String>, }
    pub struct MetadataReplaced { metadata_ref: String, }
    pub struct Metadatum { key: String, value: String, }

    pub struct Container {
        standard: Flatten<Standard>,
        container_ref: String,
        name: Option<String>,
        creator_id: String,
        kind: String as "type",
        secret_refs: Vec<ContainedSecret>,
        consumers: Vec<ContainerConsumer>,
    }
    pub struct ContainedSecret { name: Option<String>, secret_ref: String, }
    pub struct ContainerCreated { container_ref: String, }
    pub struct Containers { containers: Vec<Container>, pages: Flatten<Pages>, }

    pub struct Acl { read: ReadAcl, }
    /// The default has only `project-access`.
    pub struct ReadAcl {
        project_access: bool as "project-access",
        users: Omit<Vec<String>>,
        created: Omit<Time>,
        updated: Omit<Time>,
    }
    pub struct AclSet { acl_ref: String, }

    pub struct SecretConsumer {
        standard: Flatten<Standard>,
        service: String,
        resource_type: String,
        resource_id: String,
    }
    pub struct SecretConsumers { consumers: Vec<SecretConsumer>, pages: Flatten<Pages>, }
    pub struct ContainerConsumer { name: String, url: String as "URL", }
    /// Clients make their own objects of a container's consumers, and take no further field there.
    pub struct ListedContainerConsumer { standard: Flatten<Standard>, consumer: Flatten<ContainerConsumer>, }
    pub struct ContainerConsumers { consumers: Vec<ListedContainerConsumer>, pages: Flatten<Pages>, }

    /// Null stands for the default.
    pub struct Quotas {
        secrets: Option<i64>,
        containers: Option<i64>,
        consumers: Option<i64>,
        orders: Option<i64>,
        cas: Option<i64>,
    }
    /// Those in force for the caller's project.
    pub struct OwnQuotas { quotas: Quotas, }
    pub struct ProjectQuotas { project_id: Omit<String>, project_quotas: Quotas, }
    pub struct AllQuotas { project_quotas: Vec<ProjectQuotas>, pages: Flatten<Pages>, }

    pub struct Version {
        id: String,
        status: String,
        links: Vec<crate::Link>,
        min_version: String where 1..,
        max_version: String where 1..,
    }
    pub struct OneVersion { version: Version, }
    /// The versions as 1.1 lists them.
    pub struct Versions { versions: Vec<Version>, }
    /// The same in 1.0.
    pub struct NestedVersions { versions: VersionValues, }
    pub struct VersionValues { values: Vec<Version>, }
}
