//! Limits of speed (`qos_specs`).

use super::Reference;
use super::fields::OtherPairs;
use super::types::VolumeType;
use crate::{Enveloped, IdOf, Late, Link, List, Omit, request, response};
use std::collections::BTreeMap;

request! {
    /// `POST /qos-specs`.
    pub struct NewQos: Open {
        name: Late<Reference>,
        /// `front-end`, `back-end` or `both`.
        consumer: Late<Option<Reference>>,
        specs: OtherPairs,
    }

    /// `PUT /qos-specs/{id}`.
    pub struct QosUpdate: Open {
        consumer: Late<Option<Reference>>,
        specs: OtherPairs,
    }

    /// `PUT /qos-specs/{id}/delete_keys`.
    pub struct DeleteQosKeys: Open {
        keys: Option<List<Reference, 1000>>,
    }
}

impl Enveloped for NewQos {
    const KEY: &str = "qos_specs";
}

impl Enveloped for QosUpdate {
    const KEY: &str = "qos_specs";
}

response! {
    pub struct QosResponse {
        qos_specs: Qos,
        links: Vec<Link>,
    }

    /// A page of `GET /qos-specs`.
    pub struct QosList {
        qos_specs: Vec<Qos>,
        links: Omit<Vec<Link>> as "qos_specs_links",
        count: Omit<u64> where 45..,
    }

    pub struct Qos {
        id: IdOf<Qos>,
        name: String,
        consumer: String,
        specs: BTreeMap<String, String>,
    }

    /// What an update has set.
    pub struct QosUpdateResponse {
        qos_specs: BTreeMap<String, String>,
    }

    /// `GET /qos-specs/{id}/associations`.
    pub struct QosAssociations {
        qos_associations: Vec<QosAssociation>,
    }

    /// A type that has the limits.
    pub struct QosAssociation {
        association_type: String,
        name: String,
        id: IdOf<VolumeType>,
    }
}
