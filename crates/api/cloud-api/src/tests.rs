//! The forms that span several fields.

use crate::object::Object;
use crate::{Cause, Count, Decode, Flatten, NonNull, Omit, Parse, Render, Rest, Switch, Text, Wire};
use crate::{request, response};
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

response! {
    #[derive(Clone, Debug, PartialEq)]
    pub struct Guest: Decode {
        name: String as "displayName",
        note: Option<String>,
        tags: Vec<String> where 26..,
        placement: Omit<Flatten<Placement>>,
        former: Omit<Placement>,
    }

    #[derive(Clone, Debug, PartialEq)]
    pub struct Placement: Decode {
        host: String,
    }
}

fn plain_guest() -> Guest {
    Guest { name: "web".into(), note: None, tags: Vec::new(), placement: None, former: None }
}

#[test]
fn a_response_is_decoded_as_it_was_rendered() {
    let placed = Guest {
        note: Some("new".into()),
        tags: vec!["a".into()],
        placement: Some(Placement { host: "one".into() }),
        former: Some(Placement { host: "two".into() }),
        ..plain_guest()
    };

    for guest in [plain_guest(), placed] {
        assert_eq!(Guest::decode(&Guest::render(guest.clone(), 26), 26), Ok(guest));
    }
}

#[test]
fn a_response_of_another_release_may_lack_optional_fields_and_have_unknown_ones() {
    let response = json!({"displayName": "web", "added_later": [1]});
    assert_eq!(Guest::decode(&response, 25), Ok(plain_guest()));
}

#[test]
fn a_required_field_is_never_made_up() {
    let cause = |json, minor| Guest::decode(&json, minor).unwrap_err().cause;
    assert_eq!(cause(json!({}), 25), Cause::Missing("displayName".into()));
    assert_eq!(cause(json!({"displayName": "web"}), 26), Cause::Missing("tags".into()));
    assert_eq!(cause(json!({"displayName": "web", "former": {}}), 25), Cause::Missing("host".into()));
    assert_eq!(cause(json!({"displayName": 7}), 25), Cause::Value);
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
