//! The entry point for fuzzing: each parser of a client's bytes. None may panic or take memory without bound.

use crate::chunked::Decoder;
use crate::form::{self, Form};
use crate::iam::jwt::{Jwt, KeySet};
use crate::iam::query::Parameters;
use crate::policy::{Policy, PolicyKind, PolicyRequest};
use crate::request::{Body, Head, Request};
use crate::signature::Claim;
use crate::xml::Element;
use crate::{container_acl, swift};
use base64::Engine;
use bytes::Bytes;
use futures_util::FutureExt;

const NOW: u64 = 1_369_353_600_000;

/// Inputs to start from.
pub fn samples() -> Vec<Vec<u8>> {
    let samples = [
        "<TopicConfiguration><Topic>t</Topic><Event>s3:*</Event><Filter><S3Key><FilterRule><Name>prefix</Name><Value>a</Value></FilterRule></S3Key></Filter></TopicConfiguration>",
        "https://user:pass%40@[2001:db8::1]:8443/hook?a=b",
        "arn:aws:sns:default:user:topic",
        "<Delete><Object><Key>a&amp;&#98;</Key></Object><![CDATA[x]]></Delete>",
        r#"{"Statement":{"Effect":"Deny","Principal":"*","Action":"s3:*","Resource":"arn:aws:s3:::b/*?","Condition":{"DateLessThan":{"aws:CurrentTime":"2013-05-24T00:00:00.5+02:00"}}}}"#,
        r#"{"expiration":"2030-01-01T00:00:00Z","conditions":[{"key":"a"},["starts-with","$acl",""],["content-length-range",1,2]]}"#,
        r#"{"Statement":{"Effect":"Deny","Action":["s3:Get*","iam:*"],"Resource":"arn:aws:s3:::b/${aws:username}"}}"#,
        r#"{"keys":[{"kty":"RSA","n":"AAEC","e":"AQAB"},{"kty":"EC","x":"AA","y":"AQ"}]}"#,
        "eyJhbGciOiJFUzI1NiJ9.eyJleHAiOjF9.AAAA",
        "Action=TagUser&Tags.member.1.Key=a&MaxItems=1",
        "3;chunk-signature=0\r\nabc\r\n0\r\nx-amz-checksum-crc32:AAAAAA==\r\n\r\n",
        "--b\r\nContent-Disposition: form-data; name=\"key\"\r\n\r\nk\r\n--b\r\nContent-Disposition: form-data; name=file\r\n\r\nabc\r\n--b--",
        "/b/k?acl\nauthorization:AWS4-HMAC-SHA256 Credential=K/20130524/r/s3/aws4_request,SignedHeaders=x-amz-date,Signature=0\nx-amz-date:20130524T000000Z",
        "/b?X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=K/20130524/r/s3/aws4_request&X-Amz-Date=20130524T000000Z&X-Amz-Expires=9&X-Amz-SignedHeaders=host&X-Amz-Signature=0",
        r#"[{"path":"/c/1","etag":null,"size_bytes":1}]"#,
        ".r:*.example.com,.r:-a,.rlistings,p:*",
        "/k?temp_url_sig=sha1:AAAAAAAAAAAAAAAAAAAAAAAAAAA=&temp_url_expires=2030-01-01T00:00:00Z&temp_url_ip_range=127.0.0.0/8",
        "<W><IndexDocument><Suffix>i</Suffix></IndexDocument><RoutingRules><RoutingRule><Redirect><HostName>h</HostName></Redirect></RoutingRule></RoutingRules></W>",
        "/b\nx-forwarded-for:192.0.2.1, [::1]:80,127.0.0.1\nx-forwarded-proto:https",
        "/b?uploads\nauthorization:AWS K:AAAA\ndate:Fri, 24 May 2013 00:00:00 +0000\nrange:bytes=1-2",
    ];
    samples.map(|sample| sample.as_bytes().to_vec()).into()
}

fn fuzz_swift(data: &[u8], text: &str) {
    _ = swift::manifest::parse(data);
    _ = swift::delete::parse_paths(data);
    if let Ok(head) = Head::new(Request::new("GET", text)) {
        swift::temp_url::Claim::of(&head, "AUTH_p/c", "k", NOW);
    }

    if let Ok(acl) = container_acl::normalize("x-container-read", text) {
        let mut bucket = s3_store::records::Bucket::default();
        bucket.container.read_acl.clone_from(&acl);
        if container_acl::allows(&bucket, None, Some(text), "GetObject") {
            assert!(container_acl::is_public(&acl), "the public access block would miss {acl:?}");
        }
    }
}

fn fuzz_iam(text: &str) {
    _ = Policy::check_new_identity(text, &["GetUser"]);
    _ = Policy::parse_as(PolicyKind::Trust, text);
    if let Ok(parameters) = crate::request::parse_query(text).and_then(Parameters::new) {
        _ = parameters.page("Tags", parameters.list("Tags", ".Key").into_iter().map(|key| (key, 1.into())));
    }

    if let Some(token) = Jwt::parse(text) {
        _ = token.check_time(NOW);
        token.values("aud");
    }
    if let Ok(keys) = KeySet::parse(text) {
        for forged in ["eyJhbGciOiJFUzI1NiJ9.e30.AAAA", "eyJhbGciOiJSUzI1NiJ9.e30.AAAA"] {
            assert!(!keys.has_signed(&Jwt::parse(forged).expect("it has the form")));
        }
    }
}

/// Gives the input to every parser.
pub fn fuzz_parsers(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let bytes = Bytes::copy_from_slice(data);
    fuzz_iam(&text);
    if let Ok(document) = Element::parse(data) {
        _ = crate::inputs::check_document(&document, &document.name);
        _ = crate::website::config::parse(&document);
        _ = crate::notify::configuration::parse(&document);
    }
    _ = crate::notify::Endpoint::parse(&text);
    _ = crate::notify::topic::own_name(&text, &Default::default());
    if let Ok(policy) = Policy::parse(&text) {
        policy.allows(&PolicyRequest {
            user: None,
            member: None,
            actor: None,
            action: "GetObject",
            resource: &text,
            budget: &Default::default(),
            values: &|_| vec![text.to_string()],
        });
        policy.is_public();
    }
    _ = form::check_policy(
        &base64::engine::general_purpose::STANDARD.encode(data),
        &vec![("key".into(), "a".into())],
        NOW,
    );

    fuzz_swift(data, &text);

    let mut decoder = Decoder::new(None);
    let mut input = bytes.clone();
    while let Ok(Some(_)) = decoder.decode(&mut input) {}
    _ = decoder.finish();

    let read_form = async {
        let (mut file, ..) = Form::open(Box::new(bytes), "multipart/form-data; boundary=b").await?;
        while file.next().await?.is_some() {}
        crate::Result::<()>::Ok(())
    };
    _ = read_form.now_or_never().expect("its body is there");

    let mut lines = text.lines();
    let request = Request::new("GET", lines.next().unwrap_or_default());
    let request = lines
        .filter_map(|line| line.split_once(':'))
        .fold(request, |request, (name, value)| request.with(name, value));
    let request = crate::proxy::TrustedProxies(vec![request.client.into()]).resolve(request);
    request.headers.iter().for_each(|(_, value)| _ = crate::ops::read::parse_range(value));
    if let Ok(Some(claim)) = Head::new(request).and_then(|mut head| Claim::of(&mut head, None, NOW)) {
        _ = claim.verify("secret");
    }
}
