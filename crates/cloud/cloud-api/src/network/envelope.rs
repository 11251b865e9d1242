//! The objects around resources in responses. Their values are rendered already, since Neutron's filters,
//! order and `fields` work on a resource's JSON.

use crate::object::{self, Extent, Property};
use crate::{Json, Link, Minor, Render, Selected, Wire};
use serde_json::json;
use std::marker::PhantomData;

/// A resource, with its keys in bodies.
pub trait Resource: Render<Value = Self> + Sized {
    /// The key of one.
    const ONE: &str;
    /// The key of a list.
    const MANY: &str;
    /// Its JSON.
    fn json(self) -> Json {
        Self::render(self, 0)
    }
}

/// `{"policy": {...}}`. The value is the resource's JSON.
pub struct One<T>(PhantomData<T>);

impl<T: Resource> Wire for One<T> {
    type Value = Json;
    fn schema(minor: Minor) -> Json {
        object::schema(Selected::<T>::properties(T::ONE, minor), Extent::Closed)
    }
}
impl<T: Resource> Render for One<T> {
    fn render(resource: Json, _: Minor) -> Json {
        json!({T::ONE: resource})
    }
}

/// `{"policies": [...], "policies_links": [...]}`. The value is all of that.
pub struct Page<T>(PhantomData<T>);

impl<T: Resource> Wire for Page<T> {
    type Value = Json;
    fn schema(minor: Minor) -> Json {
        let (name, schema) = (format!("{}_links", T::MANY), Vec::<Link>::schema(minor));
        let links = Property { name, schema, is_required: false };
        object::schema(
            Vec::<Selected<T>>::properties(T::MANY, minor).into_iter().chain([links]),
            Extent::Closed,
        )
    }
}
impl<T: Resource> Render for Page<T> {
    fn render(page: Json, _: Minor) -> Json {
        page
    }
}

/// `resources! { Type = "one", "many"; }`
macro_rules! resources {
    ($($type:ty = $one:literal, $many:literal;)*) => {$(
        impl $crate::network::Resource for $type {
            const ONE: &str = $one;
            const MANY: &str = $many;
        }
    )*};
}
pub(super) use resources;
