//! The catalog's services and endpoints.

use super::attributes::{IdText, attributes};
use super::common::{Extra, ListLinks, SelfLink};
use crate::{IdOf, Ignored, Json, Selected, Text, response};

attributes! {
    /// `POST /v3/services`, `PATCH /v3/services/{service_id}`. Name and description are extra attributes.
    pub struct ServiceRequest in "service" {
        service_type: Text<1, 255> as "type",
        enabled: bool,
        id: Ignored,
    }

    /// `POST /v3/endpoints`, `PATCH /v3/endpoints/{endpoint_id}`.
    pub struct EndpointRequest in "endpoint" {
        interface: Text<1, 8>,
        service_id: IdText<Service, 1>,
        region_id: Text<0, 255>,
        /// Older clients send it instead of `region_id`. It creates a region that is missing.
        region: Text<0, 255>,
        url: Text<1, 225>,
        enabled: bool,
        id: Ignored,
    }
}

response! {
    pub struct Service: Decode {
        extra: Extra,
        id: IdOf<Service>,
        service_type: String as "type",
        enabled: bool,
        links: SelfLink,
    }
    pub struct ServiceResponse {
        service: Service,
    }
    pub struct Services {
        services: Vec<Selected<Service>>,
        links: ListLinks,
    }

    pub struct Endpoint: Decode {
        extra: Extra,
        id: IdOf<Endpoint>,
        interface: String,
        region_id: Option<String>,
        service_id: IdOf<Service>,
        url: String,
        enabled: bool,
        region: Option<String>,
        links: SelfLink,
    }
    pub struct EndpointResponse {
        endpoint: Endpoint,
    }
    pub struct Endpoints {
        endpoints: Vec<Selected<Endpoint>>,
        links: ListLinks,
    }

    /// `GET /v3/auth/catalog`.
    pub struct Catalog {
        catalog: Vec<CatalogEntry>,
        links: SelfLink,
    }
    /// A service in a token's catalog.
    pub struct CatalogEntry: Decode {
        endpoints: Vec<CatalogEndpoint>,
        id: IdOf<Service>,
        service_type: String as "type",
        /// The extra attribute as it is stored, or an empty text.
        name: Json,
    }
    /// Its URL has the token's project and user filled in.
    pub struct CatalogEndpoint: Decode {
        id: IdOf<Endpoint>,
        interface: String,
        region_id: Option<String>,
        url: String,
        region: Option<String>,
    }
}
