//! The links and fields that many bodies of the identity service have.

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
pub(super) type Reference = crate::Text<1, 255>;

pub(super) type Description = crate::Text<0, 65_535>;

/// The attributes that Keystone does not know, and stores all the same. They come first in a response, so
/// that none hides a declared field. A client finds the declared fields among them too.
pub(super) type Extra = crate::Flatten<crate::object::Object>;
