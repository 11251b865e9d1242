//! The objects around resources in requests and responses. A response's values are rendered already, since
//! Neutron's filters, order and `fields` work on a resource's JSON.

use crate::object::{self, Extent, Property};
use crate::{Cause, Invalid, Json, List, Minor, Parse, Render, Selected, Wire};
use serde_json::json;
use std::marker::PhantomData;

/// A resource, with its keys in bodies.
pub trait Resource: Render<Value = Self> + Sized {
    /// The key of one.
    const ONE: &str;
    /// The key of a list.
    const MANY: &str;

    fn json(self) -> Json {
        Self::render(self, 0)
    }

    /// The names of its fields.
    fn attributes() -> Vec<String> {
        Property::all_of(&Self::schema(0)).into_iter().map(|property| property.name).collect()
    }
}

/// The fields that create or update a resource.
pub trait Body: Parse<Value = Self> + Sized {
    type Of: Resource;
}

/// Resources that one request may create.
const BULK_MAX: usize = 200;

/// Reads one resource's fields. `read_only` words the refusal of an attribute that only responses have.
fn fields<B: Body>(json: &Json, minor: Minor, read_only: fn(&str) -> String) -> Result<B, Invalid> {
    B::parse(json, minor).map_err(|invalid| match &invalid.cause {
        Cause::Unknown(name) if invalid.field.is_none() && B::Of::attributes().contains(name) => {
            Invalid::new(json, read_only(name))
        }
        _ => invalid,
    })
}

fn not_found<R: Resource>(body: &Json) -> Invalid {
    Invalid::new(body, format!("Unable to find '{}' in request body", R::ONE))
}

fn holding(name: &str, schema: Json, extent: Extent) -> Json {
    object::schema([Property { name: name.to_owned(), schema, is_required: true }], extent)
}

/// `{"network": {...}}`, or `{"networks": [...]}` for several.
pub struct Create<B> {
    /// At least one.
    pub items: Vec<B>,
    /// The response is a list, too.
    pub is_bulk: bool,
}

impl<B: Body> Wire for Create<B> {
    type Value = Self;

    fn schema(minor: Minor) -> Json {
        let mut many = List::<B, BULK_MAX>::schema(minor);
        many["minItems"] = 1.into();
        let one = holding(B::Of::ONE, B::schema(minor), Extent::Open);
        json!({"anyOf": [one, holding(B::Of::MANY, many, Extent::Open)]})
    }
}

impl<B: Body> Parse for Create<B> {
    fn parse(json: &Json, minor: Minor) -> Result<Self, Invalid> {
        let (items, is_bulk) = match (json.get(B::Of::ONE), json[B::Of::MANY].as_array()) {
            (Some(one), _) => (std::slice::from_ref(one), false),
            (None, Some(many)) if (1..=BULK_MAX).contains(&many.len()) => (many.as_slice(), true),
            _ => return Err(not_found::<B::Of>(json)),
        };

        let item = |item| fields(item, minor, |name| format!("Attribute '{name}' not allowed in POST"));
        Ok(Create { items: items.iter().map(item).collect::<Result<_, _>>()?, is_bulk })
    }
}

/// `{"network": {...}}` in a `PUT`.
pub struct Update<B>(pub B);

impl<B: Body> Wire for Update<B> {
    type Value = Self;

    fn schema(minor: Minor) -> Json {
        holding(B::Of::ONE, B::schema(minor), Extent::Open)
    }
}

impl<B: Body> Parse for Update<B> {
    fn parse(json: &Json, minor: Minor) -> Result<Self, Invalid> {
        let item = json.get(B::Of::ONE).ok_or_else(|| not_found::<B::Of>(json))?;
        fields(item, minor, |name| format!("Cannot update read-only attribute {name}")).map(Update)
    }
}

/// The response to a [`Create`]. The value is the resources' JSON, and [`Create::is_bulk`].
pub struct Made<T>(PhantomData<T>);

impl<T: Resource> Wire for Made<T> {
    type Value = (Vec<Json>, bool);

    fn schema(minor: Minor) -> Json {
        let one = holding(T::ONE, T::schema(minor), Extent::Closed);
        json!({"anyOf": [one, holding(T::MANY, Vec::<T>::schema(minor), Extent::Closed)]})
    }
}

impl<T: Resource> Render for Made<T> {
    fn render((mut items, is_bulk): Self::Value, _: Minor) -> Json {
        if is_bulk { json!({T::MANY: items}) } else { json!({T::ONE: items.pop()}) }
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

crate::choice! {
    /// Where a link of a list leads.
    pub enum Neighbour {
        Next = "next",
        Previous = "previous",
    }
}

crate::response! {
    /// The address of a page beside this one.
    pub struct PageLink {
        rel: Neighbour,
        href: String,
    }
}

/// `{"policies": [...], "policies_links": [...]}`. The value is all of that.
pub struct Page<T>(PhantomData<T>);

impl<T: Resource> Wire for Page<T> {
    type Value = Json;

    fn schema(minor: Minor) -> Json {
        let name = format!("{}_links", T::MANY);
        let schema = Vec::<PageLink>::schema(minor);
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

/// `bodies! { Resource: NewResource, ResourceUpdate; }`
macro_rules! bodies {
    ($($resource:ty: $($body:ty),*;)*) => {$($(
        impl $crate::network::Body for $body {
            type Of = $resource;
        }
    )*)*};
}

pub(super) use bodies;
