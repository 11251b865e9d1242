//! The forms that span several fields, and queries.

use crate::object::{self, Object, Reader};
use crate::{Cause, Count, Flatten, NonNull, Parse, Repeated, Rest, Switch, Text, Wire, request};
use serde_json::json;

request! {
    pub struct Page: Open {
        limit: Option<Count<0>>,
    }

    pub struct Filters: Closed {
        page: Flatten<Page>,
        tags: Repeated<Text<1, 9>> as "tag",
        all: Switch where 2..,
    }

    pub struct User: Open {
        name: NonNull<Text<1, 9>>,
        extra: Rest<Object>,
    }
}

fn filters(pairs: &[(&str, &str)], minor: u16) -> Result<Filters, crate::Invalid> {
    let pairs = pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
    Reader::of_query(&object::of_query(pairs), minor).record()
}

#[test]
fn the_last_value_of_a_key_counts_unless_it_is_repeated() {
    let query = [("limit", "x"), ("tag", "a"), ("limit", "2"), ("tag", "b"), ("all", "")];
    let Filters { page, tags, all } = filters(&query, 2).unwrap();
    assert_eq!((page.limit, tags, all), (Some(2), vec!["a".to_owned(), "b".to_owned()], true));
    assert_eq!(filters(&query, 1).err().unwrap().cause, Cause::Unknown("all".into()));
    assert_eq!(filters(&[("limit", "-1")], 1).err().unwrap().field.as_deref(), Some("limit"));
    let schema = Filters::schema(1);
    assert_eq!(schema["properties"].as_object().unwrap().keys().collect::<Vec<_>>(), ["limit", "tag"]);
}

#[test]
fn the_rest_is_what_no_field_has_taken() {
    let User { name, extra } = User::parse(&json!({"name": "a", "mail": null}), 0).unwrap();
    assert_eq!((name.as_deref(), json!(extra)), (Some("a"), json!({"mail": null})));
    assert_eq!(User::parse(&json!({"name": null}), 0).err().unwrap().reason, "None is not of type 'string'");
    assert_eq!(User::schema(0)["properties"].as_object().unwrap().len(), 1);
}
