//! Volume types, their encryption, and projects' default types.

use super::{Label, Reference};
use crate::{Count, Flatten, IdOf, Link, NaiveTimestamp, NonNull, Nullable, Omit, choice, request, response};
use std::collections::BTreeMap;

choice! {
    /// Who encrypts.
    pub enum ControlLocation {
        FrontEnd = "front-end",
        BackEnd = "back-end",
    }
}

request! {
    /// `POST /types/{id}/encryption`.
    pub struct CreateEncryption: Closed {
        encryption: NewEncryption,
    }

    /// The encryption of a type.
    pub struct NewEncryption: Open {
        provider: Label,
        control_location: ControlLocation,
        cipher: Option<Label>,
        key_size: Option<Count<0>>,
    }

    /// `PUT /types/{id}/encryption/{id}`.
    pub struct UpdateEncryption: Closed {
        encryption: EncryptionUpdate,
    }

    /// What changes of it.
    pub struct EncryptionUpdate: Open {
        provider: NonNull<Label>,
        control_location: NonNull<ControlLocation>,
        cipher: Nullable<Label>,
        key_size: Nullable<Count<0>>,
    }

    /// `PUT /default-types/{project}`.
    pub struct SetDefaultType: Closed {
        default_type: DefaultTypeChoice,
    }

    /// The type that is chosen.
    pub struct DefaultTypeChoice: Closed {
        volume_type: Reference,
    }
}

response! {
    pub struct VolumeTypeResponse {
        volume_type: VolumeType,
    }

    /// A page of `GET /types`.
    pub struct VolumeTypes {
        volume_types: Vec<VolumeType>,
        links: Omit<Vec<Link>> as "volume_types_links",
        count: Omit<u64> where 45..,
    }

    pub struct VolumeType: Decode {
        id: IdOf<VolumeType>,
        name: String,
        is_public: bool,
        description: Option<String>,
        /// Others than administrators see only a few.
        extra_specs: BTreeMap<String, String>,
        /// Only administrators see it.
        qos_specs_id: Omit<Option<String>>,
        access_is_public: bool as "os-volume-type-access:is_public",
    }

    /// The settings of an encrypted type.
    pub struct EncryptionSettings {
        provider: String,
        control_location: ControlLocation,
        cipher: Option<String>,
        key_size: Option<u64>,
    }

    /// The same with its ids.
    pub struct Encryption {
        volume_type_id: String,
        encryption_id: String,
        settings: Flatten<EncryptionSettings>,
    }

    /// The same with its times.
    pub struct EncryptionDetail {
        encryption: Flatten<Encryption>,
        created_at: NaiveTimestamp,
        updated_at: Option<NaiveTimestamp>,
        deleted_at: (),
        deleted: bool,
    }

    /// `GET /types/{id}/encryption`: empty for a plain type.
    pub struct EncryptionOfType {
        detail: Omit<Flatten<EncryptionDetail>>,
    }

    /// After a creation.
    pub struct EncryptionCreated {
        encryption: Encryption,
    }

    /// After an update.
    pub struct EncryptionUpdated {
        encryption: EncryptionSettings,
    }

    /// The type of a project's volumes that name none.
    pub struct DefaultType {
        project_id: String,
        volume_type_id: String,
    }

    pub struct DefaultTypeResponse {
        default_type: DefaultType,
    }

    pub struct DefaultTypeList {
        default_types: Vec<DefaultType>,
    }
}
