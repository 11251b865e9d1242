//! The requests and answers that carry an image's bytes.

use cloud_core::ClientResponse;
use cloud_image::{Flow, takes_bytes};
use http_core::{Answer, Method, Request};

#[test]
fn a_flow_is_stored_and_sent_as_the_first_header_of_its_answer() {
    let flow = Flow::Store {
        image: "i".into(),
        format: "raw".into(),
        stores_mismatch: false,
        ticket: "t".into(),
        project: "p".into(),
    };
    let response = ClientResponse { answer: Answer::empty(204).with("a", "b"), flow: Some(flow) };

    let json = r#"{"Store":{"image":"i","format":"raw","stores_mismatch":false,"ticket":"t","project":"p"}}"#;
    let released = Answer::empty(204).with("loligo-flow", json).with("a", "b");
    let bytes = denc::to_bytes(&released, denc::Features::ALL);

    assert_eq!(denc::to_bytes(&response, denc::Features::ALL), bytes);
    assert_eq!(denc::from_bytes_exact::<ClientResponse>(&bytes).unwrap(), response);
}

#[test]
fn only_files_are_not_read_at_once() {
    let is = |method, path: &str| takes_bytes(&Request::new(method, path));
    assert!(is(Method::Put, "/image/v2/images/1/file") && is(Method::Put, "/image/v2/images/1/stage/"));
    assert!(!is(Method::Get, "/image/v2/images/1/file") && !is(Method::Put, "/image/v2/images/1/tags/file"));
    assert!(!is(Method::Put, "/volume/v2/images/1/file"));
}
