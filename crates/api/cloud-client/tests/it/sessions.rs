//! Logins, and the renewal of tokens.

use crate::script::{LOGIN, Script, auth, issued, session, token_of};
use cloud_api::identity::credentials::S3Signature;
use cloud_client::{Api, Error, Openrc};
use http_core::Answer;
use serde_json::{Value, json};
use std::path::Path;

const REMOVE: &str = "DELETE /compute/operator/members/a";

fn signature() -> S3Signature {
    S3Signature { access: "key".into(), token: "dGV4dA==".into(), signature: "00".into() }
}

#[tokio::test]
async fn a_token_that_has_ended_is_renewed_once() {
    let (api, script) = session([Answer::empty(401), issued("second"), Answer::empty(401)]).await;

    let error = api.remove_member("a").await.unwrap_err();

    assert_eq!(error.status(), Some(401));
    assert_eq!(script.log(), [format!("{REMOVE} as first"), LOGIN.into(), format!("{REMOVE} as second")]);
}

#[tokio::test]
async fn concurrent_calls_share_one_login() {
    let script = Script::new([issued("first"), Answer::empty(204), Answer::empty(204)]);
    let api = Api::deferred(script.clone(), auth());

    let (one, other) =
        tokio::join!(api.remove_member("a").into_future(), api.remove_member("a").into_future());

    one.unwrap();
    other.unwrap();
    assert_eq!(script.log(), [LOGIN.into(), format!("{REMOVE} as first"), format!("{REMOVE} as first")]);
}

#[tokio::test]
async fn a_session_without_a_login_ends_with_its_token() {
    let script = Script::new([Answer::empty(401)]);
    let api = Api::with_token(script.clone(), "cookie");

    let error = api.remove_member("a").await.unwrap_err();

    assert_eq!(error.status(), Some(401));
    assert_eq!(script.log(), [format!("{REMOVE} as cookie")]);
}

#[tokio::test]
async fn a_refused_login_is_no_refusal_of_the_call() {
    let (api, _) = session([Answer::empty(401), Answer::empty(403)]).await;

    let error = api.remove_member("a").await.unwrap_err();

    assert!(matches!(error, Error::LoginRefused(403)), "{error}");
}

#[tokio::test]
async fn a_wrong_signature_causes_no_login() {
    let (api, script) = session([Answer::empty(401), Answer::empty(200)]).await;

    let error = api.check_s3_signature(&signature(), None).await.err().unwrap();

    assert_eq!(error.status(), Some(401));
    assert!(!script.log().iter().any(|line| line == LOGIN), "{:?}", script.log());
}

#[tokio::test]
async fn a_signature_is_checked_again_if_the_own_token_has_ended() {
    let signer = Answer::json(200, &token_of("alice"));
    let (api, script) = session([Answer::empty(401), Answer::empty(401), issued("second"), signer]).await;

    let token = api.check_s3_signature(&signature(), Some("day/s3")).await.unwrap();

    assert_eq!(token.user.id.as_str(), "alice");
    assert_eq!(script.log()[3], "POST /identity/v3/s3tokens?signing_key&scope=day%2Fs3 as second");
}

/// The body of the login by an `openrc` that exports these variables.
async fn login_by(variables: &[&str]) -> Value {
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("openrc-{}", std::process::id()));
    let text = String::from_iter(variables.iter().map(|variable| format!("export OS_{variable}\n")));
    std::fs::write(&path, text).unwrap();
    let auth = Openrc::read(&path).unwrap().auth().unwrap();
    std::fs::remove_file(&path).unwrap();

    let script = Script::new([issued("first")]);
    Api::open(script.clone(), auth).await.unwrap();
    let body = script.requests.borrow()[0].body.clone();
    serde_json::from_slice::<Value>(&body).unwrap()["auth"].take()
}

#[tokio::test]
async fn an_openrc_names_the_same_user_and_project_as_for_openstack() {
    let by_id = login_by(&["USER_ID=u2", "PASSWORD=p", "PROJECT_NAME=admin", "PROJECT_ID=p2"]).await;
    assert_eq!(by_id["identity"]["password"]["user"], json!({"id": "u2", "password": "p"}));
    assert_eq!(by_id["scope"]["project"], json!({"id": "p2"}));

    let by_name = ["PASSWORD=p", "PROJECT_ID=", "PROJECT_NAME=shop", "PROJECT_DOMAIN_ID=d2"];
    let by_name = login_by(&by_name).await;
    assert_eq!(by_name["identity"]["password"]["user"]["domain"], json!({"name": "Default"}));
    assert_eq!(by_name["scope"]["project"], json!({"name": "shop", "domain": {"id": "d2"}}));

    // The password is left over from an earlier `openrc`.
    let by_credential = login_by(&[
        "PASSWORD=p",
        "AUTH_TYPE=v3applicationcredential",
        "APPLICATION_CREDENTIAL_ID=c1",
        "APPLICATION_CREDENTIAL_SECRET=s",
    ])
    .await;
    assert_eq!(by_credential["identity"]["application_credential"], json!({"id": "c1", "secret": "s"}));
    assert_eq!(by_credential["scope"], Value::Null);
}
