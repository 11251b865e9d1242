//! OIDC providers: which of the operator's issuers an account trusts, and for which audiences.

use super::edit::{self, Edit, check_limit};
use super::entities;
use crate::clock;
use crate::error::Result;
use crate::iam::account::Kind;
use crate::iam::query::invalid;
use serde_json::{Value, json};

const CLIENTS_MAX: usize = 100;
const THUMBPRINTS_MAX: usize = 5;

pub fn create(edit: &mut Edit<'_>) -> Result<Value> {
    let url = edit.parameters.need("Url")?;
    if !edit.config.issuers.contains_key(url) {
        return Err(invalid(format!(
            "The operator must allow this issuer first: `loligo s3 oidc allow {url}`."
        )));
    }

    edit.entity_mut()?.provider.url = url.to_owned();
    add_clients(edit, edit.parameters.list("ClientIDList", ""))?;
    set_thumbprints(edit)?;
    entities::tag(edit)?;

    let entity = edit.entity()?;
    let tags = Value::from_iter(edit::tags(entity).map(|(_, tag)| tag));
    Ok(json!({"OpenIDConnectProviderArn": edit.arn(entity), "Tags": tags}))
}

pub fn get(edit: &mut Edit<'_>) -> Result<Value> {
    let entity = edit.entity()?;
    let provider = &entity.provider;
    Ok(json!({
        // AWS leaves the scheme out, and its clients put it back.
        "Url": provider.url.trim_start_matches("https://"),
        "ClientIDList": provider.client_ids,
        "ThumbprintList": provider.thumbprints,
        "CreateDate": clock::iso(entity.created),
        "Tags": Value::from_iter(edit::tags(entity).map(|(_, tag)| tag)),
    }))
}

pub fn list(edit: &mut Edit<'_>) -> Result<Value> {
    let arns = Kind::Provider.all(&edit.directory).map(|provider| json!({"Arn": edit.arn(provider)}));
    Ok(json!({"OpenIDConnectProviderList": Value::from_iter(arns)}))
}

fn add_clients(edit: &mut Edit<'_>, new: Vec<String>) -> Result<()> {
    let clients = &mut edit.entity_mut()?.provider.client_ids;
    clients.extend(new);
    check_limit(clients.len(), CLIENTS_MAX, "client ids")
}

pub fn add_client(edit: &mut Edit<'_>) -> Result<Value> {
    add_clients(edit, vec![edit.parameters.need("ClientID")?.to_owned()])?;
    Ok(Value::Null)
}

pub fn remove_client(edit: &mut Edit<'_>) -> Result<Value> {
    let client = edit.parameters.need("ClientID")?;
    edit.entity_mut()?.provider.client_ids.remove(client);
    Ok(Value::Null)
}

pub fn set_thumbprints(edit: &mut Edit<'_>) -> Result<Value> {
    let thumbprints = edit.parameters.list("ThumbprintList", "");
    check_limit(thumbprints.len(), THUMBPRINTS_MAX, "thumbprints")?;
    edit.entity_mut()?.provider.thumbprints = thumbprints;
    Ok(Value::Null)
}
