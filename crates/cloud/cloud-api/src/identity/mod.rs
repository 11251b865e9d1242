//! The bodies of the identity service.

pub mod credentials;
pub mod limits;
pub mod logins;
pub mod trusts;
pub mod views;

crate::response! {
    /// The `links` of one resource.
    pub struct SelfLink: Decode {
        url: String as "self",
    }
    /// The `links` of a list.
    pub struct ListLinks {
        next: Option<String>,
        url: String as "self",
        previous: (),
    }
}

/// The id of a user, project, role, service or region in a request.
type Reference = crate::Text<1, 255>;
