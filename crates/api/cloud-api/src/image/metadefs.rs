//! Metadata definitions. Clients send back what they got, so requests may have further fields.

use crate::{
    Defaulted, Invalid, Json, List, MapOf, Minor, Omit, Parse, SecondsTimestamp, Text, Wire, choice, request,
    response,
};
use std::collections::BTreeMap;

type Name = Text<1, 80>;
type Definitions = Defaulted<MapOf<Name, Definition, 1000>>;

choice! {
    /// Who sees a namespace.
    pub enum Visibility { Public = "public", Private = "private", }
    /// The JSON type of a property's values.
    pub enum ValueType {
        Array = "array", Boolean = "boolean", Integer = "integer", Number = "number", Object = "object",
        String = "string",
    }
}

/// The JSON schema of a property. Only the fields of [`DefinitionHead`] are checked; all are kept.
pub struct Definition;

impl Wire for Definition {
    type Value = Json;

    fn schema(minor: Minor) -> Json {
        DefinitionHead::schema(minor)
    }
}

impl Parse for Definition {
    fn parse(json: &Json, minor: Minor) -> Result<Json, Invalid> {
        DefinitionHead::parse(json, minor).map(|_| json.clone())
    }
}

request! {
    /// What each property's schema has.
    pub struct DefinitionHead: Open {
        title: Text<0, 255>,
        value_type: ValueType as "type",
    }
    /// A property with its name.
    pub struct PropertyRequest: Open {
        name: Name,
        title: Text<0, 255>,
        value_type: ValueType as "type",
        rest: crate::Rest<crate::object::Object>,
    }
    /// A namespace. An update leaves the definitions in it alone.
    pub struct NamespaceRequest: Open {
        namespace: Name,
        display_name: Option<Text<0, 80>>,
        description: Option<Text<0, 500>>,
        visibility: Option<Visibility>,
        protected: Defaulted<bool>,
        owner: Option<Text<0, 255>>,
        resource_type_associations: Defaulted<List<AssociationRequest, 100>>,
        properties: Definitions,
        objects: Defaulted<List<ObjectRequest, 1000>>,
        tags: Defaulted<List<TagRequest, 10_000>>,
    }
    /// A type of resources that a namespace applies to.
    pub struct AssociationRequest: Open {
        name: Name,
        prefix: Option<Text<0, 80>>,
        properties_target: Option<Text<0, 80>>,
    }
    /// Properties that belong together.
    pub struct ObjectRequest: Open {
        name: Name,
        description: Option<Text<0, 65_535>>,
        required: Defaulted<List<Name, 1000>>,
        properties: Definitions,
    }
    pub struct TagRequest: Open {
        name: Name,
    }
    pub struct TagsRequest: Open {
        tags: List<TagRequest, 10_000>,
    }
    /// The filters of the list of namespaces.
    pub struct NamespacesQuery: Open {
        /// Separated by commas.
        resource_types: Option<Text<0, 4096>>,
        visibility: Option<Visibility>,
    }
    /// Properties' names get the prefix of this type.
    pub struct PrefixQuery: Open {
        resource_type: Option<Text<0, 255>>,
    }
}

response! {
    /// A namespace. Lists leave out its properties, objects and tags.
    pub struct NamespaceResponse {
        namespace: String,
        display_name: Omit<String>,
        description: Omit<String>,
        visibility: Visibility,
        protected: bool,
        owner: String,
        resource_type_associations: Omit<Vec<AssociationResponse>>,
        properties: Omit<BTreeMap<String, Json>>,
        objects: Omit<Vec<ObjectResponse>>,
        tags: Omit<Vec<TagName>>,
        created_at: SecondsTimestamp,
        updated_at: SecondsTimestamp,
        path: String as "self",
        schema: String,
    }
    /// A page of namespaces.
    pub struct Namespaces {
        namespaces: Vec<NamespaceResponse>,
        first: String,
        next: Omit<String>,
        schema: String,
    }
    /// A type of resources that a namespace applies to.
    pub struct AssociationResponse {
        name: String,
        prefix: Omit<String>,
        properties_target: Omit<String>,
        created_at: SecondsTimestamp,
        updated_at: SecondsTimestamp,
    }
    /// Those of a namespace.
    pub struct Associations {
        resource_type_associations: Vec<AssociationResponse>,
    }
    /// A type of resources.
    pub struct ResourceType {
        name: String,
    }
    pub struct ResourceTypes {
        resource_types: Vec<ResourceType>,
    }
    /// Those of a namespace, by name.
    pub struct Properties {
        properties: BTreeMap<String, Json>,
    }
    /// Properties that belong together.
    pub struct ObjectResponse {
        name: String,
        description: Omit<String>,
        required: Vec<String>,
        properties: BTreeMap<String, Json>,
        created_at: SecondsTimestamp,
        updated_at: SecondsTimestamp,
        path: String as "self",
        schema: String,
    }
    /// Those of a namespace.
    pub struct Objects {
        objects: Vec<ObjectResponse>,
        schema: String,
    }
    pub struct TagResponse {
        name: String,
        created_at: SecondsTimestamp,
        updated_at: SecondsTimestamp,
    }
    /// A tag in a list.
    pub struct TagName {
        name: String,
    }
    pub struct Tags {
        tags: Vec<TagName>,
    }
}
