//! `PutBucketWebsite`, `GetBucketWebsite` and `DeleteBucketWebsite`.

use crate::call::Call;
use crate::error::{Code, Error, Result};
use crate::ops::settings::{set, unset};
use crate::request::{KEY_BYTES_MAX, check_key};
use crate::response::Response;
use crate::xml::{Element, Xml};
use s3_store::records::{Redirect, RoutingRule, Website};

const RULES_MAX: usize = 50;
const REDIRECT_STATUSES: [u16; 7] = [301, 302, 303, 304, 305, 307, 308];

/// A child's text with its blanks, which a key may have.
fn text(parent: &Element, name: &'static str) -> Result<Option<String>> {
    match parent.child(name) {
        Some(child) if child.text.len() > KEY_BYTES_MAX => {
            Err(Error::invalid(format!("{name} may have {KEY_BYTES_MAX} bytes.")))
        }
        child => Ok(child.map(|child| child.text.clone())),
    }
}

fn parse_redirect(element: &Element) -> Result<Redirect> {
    let redirect = Redirect {
        protocol: element.value("Protocol")?,
        host: text(element, "HostName")?,
        status: element.value("HttpRedirectCode")?,
        key_prefix: text(element, "ReplaceKeyPrefixWith")?,
        key: text(element, "ReplaceKeyWith")?,
    };
    let is_host = |host: &str| !host.is_empty() && host.bytes().all(|byte| byte.is_ascii_graphic());

    let problem = if redirect == Redirect::default() {
        "A redirect cannot be empty."
    } else if !matches!(redirect.protocol.as_deref(), None | Some("http" | "https")) {
        "Protocol is http or https."
    } else if !redirect.host.as_deref().is_none_or(is_host) {
        "HostName is ASCII, without blanks."
    } else if redirect.status.is_some_and(|status| !REDIRECT_STATUSES.contains(&status)) {
        "HttpRedirectCode is 301 to 305, 307 or 308."
    } else if redirect.key.is_some() && redirect.key_prefix.is_some() {
        "A redirect has ReplaceKeyWith or ReplaceKeyPrefixWith, not both."
    } else {
        return Ok(redirect);
    };
    Err(Error::bad_request(problem))
}

fn parse_rule(element: &Element) -> Result<RoutingRule> {
    let mut rule =
        RoutingRule { redirect: parse_redirect(element.need("Redirect")?)?, ..RoutingRule::default() };
    if let Some(condition) = element.child("Condition") {
        rule.prefix = text(condition, "KeyPrefixEquals")?;
        rule.error_status = condition.value("HttpErrorCodeReturnedEquals")?;
    }

    if rule.error_status.is_some_and(|status| !(400..600).contains(&status)) {
        return Err(Error::bad_request("HttpErrorCodeReturnedEquals is 400 to 599."));
    }
    Ok(rule)
}

pub fn parse(document: &Element) -> Result<Website> {
    if let Some(target) = document.child("RedirectAllRequestsTo") {
        if document.children.len() > 1 {
            return Err(Error::invalid("RedirectAllRequestsTo allows no other setting."));
        }
        target.need("HostName")?;
        return Ok(Website { redirect_all: Some(parse_redirect(target)?), ..Website::default() });
    }

    let index_suffix = document.need("IndexDocument")?.need("Suffix")?.text.clone();
    check_key(&index_suffix)?;
    if index_suffix.contains('/') {
        return Err(Error::invalid("The Suffix of IndexDocument has no slash."));
    }

    let mut error_key = None;
    if let Some(error_document) = document.child("ErrorDocument") {
        let key = &error_document.need("Key")?.text;
        check_key(key)?;
        error_key = Some(key.clone());
    }

    let rules = document.all("RoutingRules").flat_map(|rules| rules.all("RoutingRule"));
    let rules = rules.map(parse_rule).collect::<Result<Vec<_>>>()?;
    if rules.len() > RULES_MAX {
        return Err(Error::invalid(format!("A website may have {RULES_MAX} routing rules.")));
    }
    Ok(Website { index_suffix, error_key, rules, redirect_all: None })
}

fn write_rule<'a>(xml: &'a mut Xml, rule: &RoutingRule) -> &'a mut Xml {
    if rule.prefix.is_some() || rule.error_status.is_some() {
        xml.nest("Condition", |xml| {
            xml.each("KeyPrefixEquals", &rule.prefix).each("HttpErrorCodeReturnedEquals", rule.error_status)
        });
    }

    let redirect = &rule.redirect;
    xml.nest("Redirect", |xml| {
        xml.each("Protocol", &redirect.protocol)
            .each("HostName", &redirect.host)
            .each("HttpRedirectCode", redirect.status)
            .each("ReplaceKeyPrefixWith", &redirect.key_prefix)
            .each("ReplaceKeyWith", &redirect.key)
    })
}

pub async fn get(call: &mut Call) -> Result<Response> {
    let website = call.bucket().website.as_ref().ok_or_else(|| unset(Code::NoSuchWebsiteConfiguration))?;
    let mut xml = Xml::new("WebsiteConfiguration");

    match &website.redirect_all {
        Some(to) => xml.nest("RedirectAllRequestsTo", |xml| {
            xml.each("HostName", &to.host).each("Protocol", &to.protocol)
        }),
        None => xml.nest("IndexDocument", |xml| xml.put("Suffix", &website.index_suffix)),
    };
    xml.list("ErrorDocument", &website.error_key, |xml, key| xml.put("Key", key));
    if !website.rules.is_empty() {
        xml.nest("RoutingRules", |xml| xml.list("RoutingRule", &website.rules, write_rule));
    }
    Ok((&mut xml).into())
}

pub async fn put(call: &mut Call) -> Result<Response> {
    let website = parse(&call.document)?;
    let (tenant, _) = call.bucket().split_name();
    if !tenant.is_empty() {
        let message =
            "The bucket's name is unique only in its tenant or project, so it can be no host's name.";
        return Err(Error::new(Code::InvalidBucketState, message));
    }

    call.store.require_level_4("A website").await?;
    set(call, 200, &|bucket| bucket.website = Some(website.clone())).await
}

pub async fn delete(call: &mut Call) -> Result<Response> {
    set(call, 204, &|bucket| bucket.website = None).await
}
