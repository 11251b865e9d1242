//! The endpoint of static websites, at `bucket.sites.test`.

use crate::rig::{Rig, policy, request, text};
use s3_core::Request;
use serde_json::json;

const WEBSITE: &str = "<WebsiteConfiguration><IndexDocument><Suffix>index.html</Suffix></IndexDocument>\
    <ErrorDocument><Key>error.html</Key></ErrorDocument><RoutingRules><RoutingRule>\
    <Condition><KeyPrefixEquals>old/</KeyPrefixEquals></Condition>\
    <Redirect><ReplaceKeyPrefixWith>help/</ReplaceKeyPrefixWith></Redirect>\
    </RoutingRule></RoutingRules></WebsiteConfiguration>";

fn visit(line: &str) -> Request {
    request(line).with("host", "bucket.sites.test:7480")
}

/// Each page has its key as its text.
fn site() -> Rig {
    let rig = Rig::new();
    rig.ok(request("PUT /bucket"), "");
    rig.ok(request("PUT /bucket?website"), WEBSITE);
    for key in ["index.html", "help/index.html", "error.html"] {
        rig.ok(request(&format!("PUT /bucket/{key}")), key);
    }
    rig
}

fn public_site() -> Rig {
    let rig = site();
    let reading = json!({"Effect": "Allow", "Action": ["s3:GetObject", "s3:ListBucket"], "Resource": "*"});
    rig.ok(request("PUT /bucket?policy"), policy(&[reading]));
    rig
}

#[test]
fn a_site_has_indexes_redirects_and_an_error_document() {
    let rig = public_site();
    rig.ok(request("PUT /bucket/moved").with("x-amz-website-redirect-location", "/help/"), "");

    for (path, status, text_or_location) in [
        ("/", 200, "index.html"),
        ("/help/?q=%ff", 200, "help/index.html"),
        ("/help?q=1", 302, "/help/?q=1"),
        ("/moved", 301, "/help/"),
        ("/old/a%0Ab", 301, "http://bucket.sites.test:7480/help/a%0Ab"),
        ("/absent", 404, "error.html"),
    ] {
        let answer = rig.send("", visit(&format!("GET {path}")), "");
        assert_eq!(answer.status, status, "{path}");
        assert_eq!(answer.header("location").unwrap_or(&text(&answer)), text_or_location);
    }

    let first_bytes = |line| text(&rig.send("", visit(line).with("range", "bytes=0-4"), ""));
    assert_eq!(["GET /", "GET /absent"].map(first_bytes), ["index", "error.html"]);
}

#[test]
fn a_site_shows_nothing_private_even_to_its_owner() {
    let rig = site();
    for user in ["", "eve", "alice"] {
        for line in ["GET /", "GET /help", "GET /absent"] {
            let answer = rig.send(user, visit(line), "");
            assert_eq!(answer.status, 403);
            assert!(text(&answer).contains("<li>Code: AccessDenied</li>"));
        }
    }
}

#[test]
fn no_api_answers_in_a_sites_origin() {
    let rig = public_site();
    for line in ["GET /?acl", "GET /swift/v1/AUTH_alice", "GET /swift/info", "GET /admin/user", "GET /bucket"]
    {
        assert!(text(&rig.send("alice", visit(line), "")).ends_with(".html"), "{line}");
    }
    for line in ["PUT /index.html", "DELETE /index.html", "POST /"] {
        assert_eq!(rig.send("alice", visit(line), "").status, 405, "{line}");
    }

    let at_the_domain = request("GET /bucket/index.html").with("host", "Sites.Test.");
    assert_eq!(rig.send("", at_the_domain, "").status, 404);

    rig.ok(request("DELETE /bucket?website"), "");
    assert_eq!(rig.send("", visit("GET /index.html"), "").status, 404);
}

#[test]
fn a_website_waits_for_level_4() {
    let rig = Rig::new();
    rig.world.storage_level.set(3);
    rig.ok(request("PUT /bucket"), "");
    assert!(text(&rig.send("alice", request("PUT /bucket?website"), WEBSITE)).contains("level 4"));
}
