//! Volume types, their encryption, and projects' default types.

use super::fields::{Boolean, DisplayText, Metadata, OtherPairs};
use super::{Label, Reference};
use crate::{
    Count, Enveloped, Flatten, IdOf, Late, Link, NaiveTimestamp, NonNull, Nullable, Omit, choice, request,
    response,
};
use std::collections::BTreeMap;

choice! {
    /// Who encrypts.
    pub enum ControlLocation {
        FrontEnd = "front-end",
        BackEnd = "back-end",
    }
}

request! {
    /// `POST /types`.
    pub struct NewVolumeType: Open {
        name: Late<Reference>,
        description: Late<DisplayText>,
        is_public: Late<Boolean> as "os-volume-type-access:is_public",
        extra_specs: Late<Metadata>,
    }

    /// `PUT /types/{id}`.
    pub struct VolumeTypeUpdate: Open {
        name: Late<Option<Reference>>,
        description: Late<DisplayText>,
        is_public: Late<Boolean>,
    }

    /// `POST /types/{id}/extra_specs`. `PUT .../extra_specs/{key}` has that one key, and no key around it.
    pub struct NewExtraSpecs: Open {
        specs: OtherPairs,
    }

    /// `POST /types/{id}/action`: one of these.
    pub struct VolumeTypeAction: Open {
        add: Option<ProjectAccess> as "addProjectAccess",
        remove: Option<ProjectAccess> as "removeProjectAccess",
    }

    /// A project that may use a private type.
    pub struct ProjectAccess: Open {
        project: Late<Reference>,
    }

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

impl Enveloped for NewVolumeType {
    const KEY: &str = "volume_type";
}

impl Enveloped for VolumeTypeUpdate {
    const KEY: &str = "volume_type";
}

impl Enveloped for NewExtraSpecs {
    const KEY: &str = "extra_specs";
}

response! {
    /// The response to a creation or an update.
    pub struct SavedVolumeTypeResponse {
        volume_type: SavedVolumeType,
    }

    pub struct SavedVolumeType {
        id: IdOf<VolumeType>,
        name: String,
        is_public: bool,
        extra_specs: BTreeMap<String, String>,
        description: Option<String>,
        /// Only after a creation.
        access_is_public: Omit<bool> as "os-volume-type-access:is_public",
    }

    pub struct ExtraSpecs {
        extra_specs: BTreeMap<String, String>,
    }

    /// `GET /types/{id}/os-volume-type-access`.
    pub struct VolumeTypeAccessList {
        volume_type_access: Vec<VolumeTypeAccess>,
    }

    pub struct VolumeTypeAccess {
        volume_type_id: IdOf<VolumeType>,
        project_id: String,
    }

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
