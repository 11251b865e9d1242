//! The forms that span several fields.

use crate::object::Object;
use crate::{Cause, Count, Flatten, NonNull, Parse, Rest, Switch, Text, Wire, request};
use serde_json::json;

request! {
    pub struct Page: Open {
        limit: Option<Count<0>>,
    }

    pub struct Filters: Closed {
        page: Flatten<Page>,
        all: Switch where 2..,
    }

    pub struct User: Open {
        name: NonNull<Text<1, 9>>,
        extra: Rest<Object>,
    }
}

#[test]
fn a_flattened_object_shares_the_fields_of_the_one_around_it() {
    let query = json!({"limit": "2", "all": ""});
    let Filters { page, all } = Filters::parse(&query, 2).unwrap();
    assert_eq!((page.limit, all), (Some(2), true));
    assert_eq!(Filters::parse(&query, 1).err().unwrap().cause, Cause::Unknown("all".into()));
    assert_eq!(Filters::schema(1)["properties"].as_object().unwrap().keys().collect::<Vec<_>>(), ["limit"]);
}

#[test]
fn the_rest_is_what_no_field_has_taken() {
    let User { name, extra } = User::parse(&json!({"name": "a", "mail": null}), 0).unwrap();
    assert_eq!((name.as_deref(), json!(extra)), (Some("a"), json!({"mail": null})));
    assert_eq!(User::parse(&json!({"name": null}), 0).err().unwrap().reason, "None is not of type 'string'");
    assert_eq!(User::schema(0)["properties"].as_object().unwrap().len(), 1);
}
