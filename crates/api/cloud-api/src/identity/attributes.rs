//! The bodies that create or change a resource, such as `{"user": {...}}`.
//!
//! Keystone checks fields between its look-ups, and keeps the fields that it does not know. So each
//! [`Attribute`] holds its own refusal until the handler reads it, and each body has an `extra`.

use crate::late::Check;
use crate::object::{self, Extent, Object, Property};
use crate::{IdOf, Ignored, Invalid, Json, List, Minor, Text, Wire};
use http_core::{Fault, Fields};
use std::marker::PhantomData;
use std::ops::Deref;

/// One field of a request.
#[derive(Clone, Default)]
pub enum Attribute<T> {
    #[default]
    Absent,
    Null,
    Value(T),
    /// It does not fit its form.
    Refused(Fault),
}

impl<T> Attribute<T> {
    /// True if the request has the field, even as null.
    pub fn is_given(&self) -> bool {
        !matches!(self, Attribute::Absent)
    }

    /// `None` if it is absent or null.
    pub fn get(&self) -> Result<Option<&T>, Fault> {
        match self {
            Attribute::Absent | Attribute::Null => Ok(None),
            Attribute::Value(value) => Ok(Some(value)),
            Attribute::Refused(fault) => Err(fault.clone()),
        }
    }
}

impl Attribute<bool> {
    pub fn flag(&self) -> Result<Option<bool>, Fault> {
        Ok(self.get()?.copied())
    }
}

impl<T: Deref<Target = str>> Attribute<T> {
    pub fn text(&self) -> Result<Option<&str>, Fault> {
        Ok(self.get()?.map(Deref::deref))
    }

    /// `name` is the field's, for the refusal.
    pub fn required(&self, name: &str) -> Result<&str, Fault> {
        self.text()?.ok_or_else(|| Fault::bad_request(format!("'{name}' is a required property")))
    }
}

impl<T> From<T> for Attribute<T> {
    fn from(value: T) -> Self {
        Attribute::Value(value)
    }
}

/// `None` leaves the field out.
impl From<Option<&str>> for Attribute<String> {
    fn from(text: Option<&str>) -> Self {
        text.map_or(Attribute::Absent, Attribute::from)
    }
}

impl From<&str> for Attribute<String> {
    fn from(text: &str) -> Self {
        Attribute::Value(text.to_owned())
    }
}

impl<R> From<&str> for Attribute<IdOf<R>> {
    fn from(id: &str) -> Self {
        Attribute::Value(id.into())
    }
}

/// The form of an [`Attribute`].
pub(super) trait Form: Wire {
    /// `None` if the field is absent or null.
    fn read(fields: Fields<'_>, name: &str) -> Result<Option<Self::Value>, Fault>;

    fn write(value: &Self::Value) -> Json;

    fn attribute(object: &Object, name: &str) -> Attribute<Self::Value> {
        match Self::read(Fields(object), name) {
            Ok(Some(value)) => Attribute::Value(value),
            Ok(None) if object.contains_key(name) => Attribute::Null,
            Ok(None) => Attribute::Absent,
            Err(fault) => Attribute::Refused(fault),
        }
    }

    fn insert(attribute: &Attribute<Self::Value>, name: &str, object: &mut Object) {
        let json = match attribute {
            Attribute::Absent | Attribute::Refused(_) => return,
            Attribute::Null => Json::Null,
            Attribute::Value(value) => Self::write(value),
        };
        object.insert(name.to_owned(), json);
    }
}

impl<const MIN: usize, const MAX: usize> Form for Text<MIN, MAX> {
    fn read(fields: Fields<'_>, name: &str) -> Result<Option<String>, Fault> {
        <Option<Self> as Check>::check(fields, name)
    }

    fn write(text: &String) -> Json {
        text.as_str().into()
    }
}

/// The id of an `R`, of at least `MIN` characters.
pub struct IdText<R, const MIN: usize = 0>(PhantomData<R>);

impl<R, const MIN: usize> Wire for IdText<R, MIN> {
    type Value = IdOf<R>;

    fn schema(minor: Minor) -> Json {
        Text::<MIN, 64>::schema(minor)
    }
}

impl<R, const MIN: usize> Form for IdText<R, MIN> {
    fn read(fields: Fields<'_>, name: &str) -> Result<Option<IdOf<R>>, Fault> {
        Ok(Text::<MIN, 64>::read(fields, name)?.map(IdOf::from))
    }

    fn write(id: &IdOf<R>) -> Json {
        id.as_str().into()
    }
}

impl Form for bool {
    fn read(fields: Fields<'_>, name: &str) -> Result<Option<bool>, Fault> {
        fields.flag(name)
    }

    fn write(flag: &bool) -> Json {
        (*flag).into()
    }
}

impl Form for Object {
    fn read(fields: Fields<'_>, name: &str) -> Result<Option<Object>, Fault> {
        Ok(fields.object(name)?.map(|inner| inner.0.clone()))
    }

    fn write(object: &Object) -> Json {
        object.clone().into()
    }
}

impl<const MAX: usize> Form for List<Json, MAX> {
    fn read(fields: Fields<'_>, name: &str) -> Result<Option<Vec<Json>>, Fault> {
        Ok(fields.list(name, MAX)?.map(<[Json]>::to_vec))
    }

    fn write(items: &Vec<Json>) -> Json {
        items.clone().into()
    }
}

/// A field that clients send back as they have read it. It must not become an extra attribute.
impl Form for Ignored {
    fn read(fields: Fields<'_>, name: &str) -> Result<Option<()>, Fault> {
        Ok(fields.get(name).map(drop))
    }

    fn write((): &()) -> Json {
        Json::Null
    }
}

/// The object under `key`. An absent one is empty, so that the refusal names the first required field.
pub(super) fn unwrap(body: &Json, key: &str) -> Result<Object, Invalid> {
    let Some(body) = body.as_object() else { return Err(Invalid::not_of_type(body, "object")) };
    if body.get(key).is_some_and(Json::is_null) {
        return Err(Invalid::not_of_type(&Json::Null, "object").within(key));
    }

    let object = Fields(body).object(key).map_err(|fault| Invalid::new(&body[key], fault.message))?;
    Ok(object.map(|object| object.0.clone()).unwrap_or_default())
}

pub(super) fn schema(key: &str, attributes: Vec<(&str, Json)>) -> Json {
    let optional = |(name, schema): (&str, Json)| Property { name: name.into(), schema, is_required: false };
    let resource = object::schema(attributes.into_iter().map(optional), Extent::Open);
    object::schema([optional((key, resource))], Extent::Open)
}

/// Declares bodies. One type serves creation and update, and the handler says which fields it requires.
macro_rules! attributes {
    ($(
        $(#[$meta:meta])*
        pub struct $name:ident in $key:literal {
            $($(#[$doc:meta])* $field:ident: $form:ty $(as $wire:literal)?,)*
        }
    )*) => {$(
        $(#[$meta])*
        #[derive(Default)]
        pub struct $name {
            $($(#[$doc])* pub $field: $crate::identity::Attribute<<$form as $crate::Wire>::Value>,)*
            /// All other fields.
            pub extra: $crate::object::Object,
        }

        impl $name {
            /// How many fields the request has.
            pub fn field_count(&self) -> usize {
                self.extra.len() $(+ usize::from(self.$field.is_given()))*
            }

            /// The body that a client sends.
            pub fn body(&self) -> $crate::Json {
                use $crate::identity::attributes::Form;

                let mut object = self.extra.clone();
                $(<$form as Form>::insert(&self.$field, $crate::wire_name!($field $($wire)?), &mut object);)*
                serde_json::json!({$key: object})
            }
        }

        impl $crate::Wire for $name {
            type Value = $name;
            fn schema(minor: $crate::Minor) -> $crate::Json {
                $crate::identity::attributes::schema($key, vec![$(
                    ($crate::wire_name!($field $($wire)?), <Option<$form> as $crate::Wire>::schema(minor)),
                )*])
            }
        }

        impl $crate::Parse for $name {
            fn parse(json: &$crate::Json, _: $crate::Minor) -> Result<$name, $crate::Invalid> {
                use $crate::identity::attributes::{Form, unwrap};

                let object = unwrap(json, $key)?;
                let declared = [$($crate::wire_name!($field $($wire)?),)*];
                Ok($name {
                    $($field: <$form as Form>::attribute(&object, $crate::wire_name!($field $($wire)?)),)*
                    extra: http_core::Fields(&object).unknown_fields(&declared),
                })
            }
        }
    )*};
}

pub(super) use attributes;

#[cfg(test)]
mod tests {
    use crate::Parse;
    use crate::identity::UserRequest;
    use serde_json::json;

    #[test]
    fn a_field_is_refused_only_when_it_is_read() {
        let body = json!({"user": {"name": "ann", "enabled": "no", "links": {}, "team": "x"}});

        let request = UserRequest::parse(&body, 0).unwrap();

        assert_eq!(request.name.required("name"), Ok("ann"));
        let refusal = request.enabled.flag().unwrap_err();
        assert_eq!(refusal.message, "Invalid input for field 'enabled': 'no' is not of type 'boolean'");
        assert_eq!(json!(request.extra), json!({"team": "x"}));
        assert_eq!(request.field_count(), 4);
    }

    #[test]
    fn a_body_keeps_null_apart_from_absent() {
        let body = json!({"user": {"default_project_id": null, "enabled": false, "email": "a@example.org"}});

        assert_eq!(UserRequest::parse(&body, 0).unwrap().body(), body);
    }
}
