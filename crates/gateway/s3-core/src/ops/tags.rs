//! Tags of buckets and objects.

use crate::call::{Call, Right, TAGS_MAX};
use crate::error::{Code, Error, Result};
use crate::ops::settings::{set, unset, update_object, with_version};
use crate::response::Response;
use crate::xml::Xml;
use s3_store::Attributes;

pub const OF_BUCKET_MAX: usize = TAGS_MAX;
pub const OF_OBJECT_MAX: usize = 10;

type Tags = Vec<(String, String)>;

/// Sorted by key.
pub fn checked(mut tags: Tags, max: usize) -> Result<Tags> {
    tags.sort();
    let fits = |(key, value): &(String, String)| {
        (1..=128).contains(&key.chars().count()) && value.chars().count() <= 256
    };
    if tags.len() <= max && tags.iter().all(fits) && tags.windows(2).all(|pair| pair[0].0 != pair[1].0) {
        return Ok(tags);
    }

    Err(Error::new(
        Code::InvalidTag,
        format!("There may be {max} tags: distinct keys of 1 to 128 characters, and values of up to 256."),
    ))
}

pub fn write<'a>(xml: &'a mut Xml, tags: &Tags) -> &'a mut Xml {
    xml.list("Tag", tags, |xml, (key, value)| xml.put("Key", key).put("Value", value))
}

fn response(tags: &Tags) -> Response {
    Xml::new("Tagging").nest("TagSet", |xml| write(xml, tags)).into()
}

pub async fn get_of_bucket(call: &mut Call) -> Result<Response> {
    if call.bucket().tags.is_empty() {
        Err(unset(Code::NoSuchTagSet))
    } else {
        Ok(response(&call.bucket().tags))
    }
}

pub async fn put_on_bucket(call: &mut Call) -> Result<Response> {
    let tags = checked(call.request_tags()?, OF_BUCKET_MAX)?;
    set(call, 204, &|bucket| bucket.tags.clone_from(&tags)).await
}

pub async fn delete_of_bucket(call: &mut Call) -> Result<Response> {
    set(call, 204, &|bucket| bucket.tags.clear()).await
}

pub async fn get_of_object(call: &mut Call) -> Result<Response> {
    Ok(with_version(response(&call.version().attributes.tags), call.bucket(), call.version()))
}

async fn replace(call: &Call, action: &str, status: u16, tags: Tags) -> Result<Response> {
    let change = |attributes: &mut Attributes| {
        attributes.tags.clone_from(&tags);
        Ok(())
    };
    update_object(call, (action, Right::Owners), status, &change).await
}

pub async fn put_on_object(call: &mut Call) -> Result<Response> {
    replace(call, "PutObjectTagging", 200, checked(call.request_tags()?, OF_OBJECT_MAX)?).await
}

pub async fn delete_of_object(call: &mut Call) -> Result<Response> {
    replace(call, "DeleteObjectTagging", 204, Vec::new()).await
}
