//! Listings: rows in the order of their names, across shards.
//!
//! A *position* is a key without its table, or something between two keys. A listing goes on behind one, so
//! splits and merges between its reads change nothing.

use crate::error::{Error, Result};
use crate::io::concat;
use crate::planted::Bug;
use crate::records::Bucket;
use crate::store::Store;
use crate::version::{Upload, Version, VersionId};
use bytes::Bytes;
use cls::s3::table::{CURRENT, UPLOADS, VERSIONS};
use cls::s3::{Detail, END, Row, Scan, decode, key};

/// Which names a listing has.
#[derive(Clone, Copy, Debug, Default)]
pub struct Query<'a> {
    /// They begin with it.
    pub prefix: &'a str,
    /// Those that have it behind the prefix are rolled up, unless it is empty.
    pub delimiter: &'a str,
    /// They come behind it.
    pub marker: Marker<'a>,
    /// The most entries.
    pub max: usize,
}

/// A name, and a version or upload of it. Without that, a listing begins behind all of the name.
pub type Marker<'a> = (&'a str, Option<VersionId>);

/// A line of a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry<T> {
    /// The name, or the common prefix.
    pub name: String,
    /// `None` for a common prefix.
    pub item: Option<T>,
    /// It is the first of its name.
    pub is_latest: bool,
}

/// A page of a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listing<T> {
    /// In order.
    pub entries: Vec<Entry<T>>,
    /// More follow.
    pub is_truncated: bool,
}

pub(crate) struct Item {
    pub table: u8,
    /// Its position. That of a current version is the one that it would have among the others.
    pub position: Bytes,
    pub row: Option<Row>,
}

fn name_of(position: &[u8]) -> &[u8] {
    position.split(|byte| *byte == 0).next().unwrap_or_default()
}

impl Item {
    fn new(key: &Bytes, row: Option<Row>) -> Item {
        let table = key.first().copied().unwrap_or_default();
        let rest = key.slice(key.len().min(1)..);
        let current = row.as_ref().filter(|_| table == CURRENT);
        Item {
            table,
            position: current.map_or(rest.clone(), |row| concat(&[&rest, &(!row.time).to_be_bytes()])),
            row,
        }
    }

    pub fn name(&self) -> Result<&str> {
        str::from_utf8(name_of(&self.position)).map_err(|_| Error::Damaged("A name"))
    }

    /// The position from which a listing does not see it again.
    fn behind(&self, is_name_done: bool) -> Bytes {
        match self.row {
            None => concat(&[&self.position, b"\xff"]),
            Some(_) if is_name_done => concat(&[name_of(&self.position), b"\x01"]),
            Some(_) => self.position.clone(),
        }
    }
}

/// A way through some tables of an index.
#[derive(Clone, Default)]
pub(crate) struct Walk {
    pub tables: &'static [u8],
    pub prefix: Bytes,
    pub delimiter: Bytes,
    pub detail: Detail,
    /// Each step has all rows of its names.
    pub has_whole_names: bool,
    /// `None` at the end.
    pub position: Option<Bytes>,
}

impl Walk {
    pub fn over(tables: &'static [u8], detail: Detail) -> Walk {
        Walk { tables, detail, position: Some(Bytes::new()), ..Walk::default() }
    }

    /// The next rows of one shard, as of one moment: about `max` of each table. `None` at the end.
    pub async fn step(&mut self, store: &Store, bucket: &Bucket, max: u32) -> Result<Option<Vec<Item>>> {
        let from = self.position.take().map(|position| position.max(self.prefix.clone()));
        let Some(from) = from.filter(|from| from.starts_with(&self.prefix) && *from < END) else {
            return Ok(None);
        };

        let scan = |table: &u8| Scan {
            prefix: concat(&[&[*table], &self.prefix]),
            // A version that a listing has not reached may have become the current one.
            after: concat(&[&[*table], if *table == CURRENT { name_of(&from) } else { &from }]),
            delimiter: self.delimiter.clone(),
            max: max.max(2),
            detail: self.detail,
            ends_with_name: self.has_whole_names,
        };

        let (_, reply) = store.read(bucket, from.clone(), self.tables.iter().map(scan).collect()).await?;
        let mut items = Vec::new();
        let mut end = reply.high;
        if store.has(Bug::ListingStops) {
            end = END;
        }

        for found in reply.found {
            items.extend(found.rows.into_iter().map(|(key, row)| Item::new(&key, row)));
            if let Some(last) = items.last().filter(|_| found.is_cut) {
                end = end.min(last.behind(last.table == CURRENT || self.has_whole_names));
            }
        }

        items.retain(|item| item.position <= end && (item.position > from || item.row.is_none()));
        if self.tables.len() > 1 {
            items.sort_by(|a, b| a.position.cmp(&b.position));
            items.dedup_by(|a, b| a.row.is_none() && a.position == b.position);
        }
        self.position = Some(items.last().map_or(end.clone(), |last| last.behind(false).max(end)));
        Ok(Some(items))
    }
}

impl Store {
    async fn list<T: denc::Decode>(
        &self,
        bucket: &Bucket,
        tables: &'static [u8],
        query: Query<'_>,
        suffix: &[u64],
    ) -> Result<Listing<T>> {
        let Query { prefix, delimiter, max, .. } = query;
        let marker = query.marker.0;
        let common = marker.strip_prefix(prefix).and_then(|rest| rest.find(delimiter));
        let position = match common.filter(|_| !delimiter.is_empty()) {
            Some(at) => concat(&[&marker.as_bytes()[..prefix.len() + at + delimiter.len()], b"\xff"]),
            None if marker.is_empty() => Bytes::new(),
            None if suffix.is_empty() => concat(&[marker.as_bytes(), b"\x01"]),
            None => key(0, marker.as_bytes(), suffix).slice(1..),
        };

        let [prefix, delimiter] = [prefix, delimiter].map(|text| Bytes::copy_from_slice(text.as_bytes()));
        let mut walk =
            Walk { prefix, delimiter, position: Some(position), ..Walk::over(tables, Detail::Values) };
        let mut entries = Vec::<Entry<T>>::new();
        while entries.len() <= max
            && let Some(items) = walk.step(self, bucket, (max + 1 - entries.len()) as u32).await?
        {
            for item in items {
                let name = item.name()?.to_owned();
                let is_first = entries.last().map_or(marker, |last| &last.name) != name;
                let record = item.row.map(|row| decode(&row.value)).transpose()?;
                entries.push(Entry { name, item: record, is_latest: is_first || item.table == CURRENT });
            }
        }

        let is_truncated = entries.len() > max && max > 0;
        entries.truncate(max);
        Ok(Listing { entries, is_truncated })
    }

    /// Current versions.
    pub async fn list_objects(&self, bucket: &Bucket, query: Query<'_>) -> Result<Listing<Version>> {
        self.list(bucket, &[CURRENT], query, &[]).await
    }

    /// All versions and delete markers; those of a name newest first.
    pub async fn list_versions(&self, bucket: &Bucket, query: Query<'_>) -> Result<Listing<Version>> {
        let sequence = match query.marker {
            (_, Some(VersionId::Id(sequence, _))) => Some(sequence),
            (name, Some(VersionId::Null)) => match self.get(bucket, name, Some(VersionId::Null)).await {
                Err(Error::NoSuchVersion) => Some(u64::MAX),
                found => Some(found?.version.sequence),
            },
            (_, None) => None,
        };
        self.list(bucket, &[CURRENT, VERSIONS], query, sequence.map(|at| !at).as_slice()).await
    }

    /// Uploads; those of a name oldest first.
    pub async fn list_uploads(&self, bucket: &Bucket, query: Query<'_>) -> Result<Listing<Upload>> {
        match query.marker.1 {
            Some(VersionId::Id(initiated, id)) => {
                self.list(bucket, &[UPLOADS], query, &[initiated, id]).await
            }
            _ => self.list(bucket, &[UPLOADS], query, &[]).await,
        }
    }
}
