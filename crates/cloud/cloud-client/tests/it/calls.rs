//! What calls send, and what they make of responses.

use crate::script::{header, session};
use cloud_api::compute::operator::{BeginRestore, SwapDrafts};
use cloud_api::import::{Batch, Commit, Ids, Kind, Selection};
use cloud_api::volume::views::Volume;
use cloud_api::{Json, Parse};
use cloud_client::{Error, Request};
use http_core::{Answer, Fault, Form, Method};
use serde_json::json;

#[tokio::test]
async fn ids_and_values_cannot_change_a_path() {
    let (api, _) = session([]).await;

    let show = api.show::<Volume>(&"../{project}?".into());
    assert_eq!(show.request().path, "/volume/v3/p1/volumes/%2E%2E%2F%7Bproject%7D%3F");

    let list = api.list::<Volume>(&[("name~", "a&b=c"), ("limit", "1")]);
    assert_eq!(list.request().path, "/volume/v3/p1/volumes/detail?name~=a%26b%3Dc&limit=1");
    assert_eq!(header(list.request(), "openstack-api-version").unwrap(), "volume 3.60");
}

/// The body of a request, as its handler reads it.
fn parsed<T: Parse>(request: &Request) -> T::Value {
    let body: Json = serde_json::from_slice(&request.body).unwrap();
    T::parse(&body, 0).unwrap_or_else(|invalid| panic!("{request}: {}", invalid.reason))
}

#[tokio::test]
async fn handlers_read_the_requests_that_calls_write() {
    let (api, _) = session([]).await;
    let one = || vec!["one".to_owned()];

    let restore = BeginRestore { name: "backup".into(), disks: one(), servers: Vec::new(), dry_run: true };
    assert!(parsed::<BeginRestore>(api.begin_restore(&restore).request()).dry_run);

    let swap = api.swap_drafts(&"restore".into(), &SwapDrafts { draft_ids: one() });
    assert_eq!(parsed::<SwapDrafts>(swap.request()).draft_ids, one());

    let units = api.import_units(&Selection { routers: one(), servers: Vec::new() });
    assert_eq!(parsed::<Selection>(units.request()).routers, one());

    assert_eq!(parsed::<Ids>(api.hand_over(&Ids { ids: one() }).request()).ids, one());
    assert_eq!(parsed::<Batch>(api.import_records(Kind::Port, &[]).request()).kind, Kind::Port);
    assert_eq!(parsed::<Commit>(api.commit_import(true).request()).force, Some(true));
}

#[tokio::test]
async fn the_refusals_of_all_services_give_their_message() {
    let fault = Fault::conflict("It is in use.");
    let mut request = http_core::Request::new(Method::Delete, "/");
    request.headers.push(("accept".into(), "application/json".into()));

    for form in [Form::Identity, Form::Keyed, Form::Network, Form::Balancer, Form::Image] {
        let (api, _) = session([form.answer(&fault, &request, "")]).await;
        let error = api.remove_member("a").await.unwrap_err();
        assert_eq!(Fault::from(error).message.trim_end(), fault.message);
    }
}

/// `loligo backup check` would take each image for one without a record.
#[tokio::test]
async fn an_inventory_that_lacks_a_list_is_an_error() {
    let partial = json!({"servers": [], "images": [], "pools": []});
    let (api, _) = session([Answer::json(200, &partial)]).await;

    let error = api.inventory().await.err().unwrap();

    let expected = "the cloud's response to GET /compute/operator/disks cannot be read: \
                    'volumes' is a required property";
    assert_eq!(error.to_string(), expected);
}

#[tokio::test]
async fn silence_is_no_refusal() {
    let (api, _) = session([]).await;

    let error = api.remove_member("a").await.unwrap_err();

    assert!(matches!(error, Error::Unreachable { .. }), "{error}");
}
