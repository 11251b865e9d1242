//! Multipart uploads. Their rows lie with those of their name, so a completion is one commit.

use crate::error::{Error, Result};
use crate::notify::Action;
use crate::objects::{Condition, History, replaced_by};
use crate::records::Bucket;
use crate::store::Store;
use crate::transaction::{Probe, Rows, Transaction};
use crate::version::{Attributes, Content, Owner, Part, Upload, Version, VersionId};
use crate::writer::UncommittedContent;
use bytes::Bytes;
use cls::s3::table::{PARTS, UPLOADS};
use cls::s3::{Change, Detail, Row, Scan, decode, encode, key};
use std::collections::BTreeSet;

/// The suffix of an upload's key, with which those of its parts begin.
fn suffix(id: VersionId) -> Result<[u64; 2]> {
    if let VersionId::Id(initiated, id) = id { Ok([initiated, id]) } else { Err(Error::NoSuchUpload) }
}

fn upload(rows: Option<&Rows>) -> Result<Upload> {
    Ok(decode(&rows.and_then(|rows| rows.first()).ok_or(Error::NoSuchUpload)?.1.value)?)
}

fn probes(transaction: &Transaction<'_>, id: &[u64]) -> Vec<Probe> {
    let parts = Probe(transaction.key(PARTS, id), u32::MAX, Detail::Values);
    vec![Probe(transaction.key(UPLOADS, id), 1, Detail::Values), parts]
}

impl Store {
    /// Begins an upload.
    pub async fn create_upload(
        &self,
        bucket: &Bucket,
        name: &str,
        initiator: Owner,
        attributes: Attributes,
    ) -> Result<Upload> {
        if self.io.is_full(self.pool) {
            return Err(Error::Full);
        }

        let upload = Upload { initiated: self.now(), id: self.io.draw(), initiator, attributes };
        loop {
            let mut transaction = Transaction::new(self, bucket, name);
            let key = transaction.key(UPLOADS, &suffix(upload.upload_id())?);

            // The row is new. Reading it gives the commit the guards that refuse its resend.
            transaction.get(key.clone(), Detail::Values).await?;
            transaction.push(Change::Put(key, Row { value: encode(&upload), ..Row::default() }));
            transaction.commit.adds = true;
            if transaction.commit().await? {
                return Ok(upload);
            }
        }
    }

    /// An upload, at most `max` of its parts behind a number, and whether it has more.
    pub async fn upload(
        &self,
        bucket: &Bucket,
        name: &str,
        id: VersionId,
        after: u32,
        max: u32,
    ) -> Result<(Upload, Vec<Part>, bool)> {
        let name = Bytes::copy_from_slice(name.as_bytes());
        let [initiated, id] = suffix(id)?;
        let scan = |table, max| Scan { prefix: key(table, &name, &[initiated, id]), max, ..Scan::default() };
        let after = key(PARTS, &name, &[initiated, id, after.into()]);
        let scans = vec![scan(UPLOADS, 1), Scan { after, ..scan(PARTS, max) }];
        let (_, reply) = self.read(bucket, name.clone(), scans).await?;
        let values =
            |at: usize| reply.found[at].rows.iter().filter_map(|(_, row)| Some(&row.as_ref()?.value));
        let upload = decode(values(0).next().ok_or(Error::NoSuchUpload)?)?;
        Ok((upload, values(1).map(decode).collect::<Result<_, _>>()?, reply.found[1].is_cut))
    }

    /// Adds or replaces a part.
    pub async fn put_part(
        &self,
        bucket: &Bucket,
        name: &str,
        id: VersionId,
        mut content: UncommittedContent,
    ) -> Result<Part> {
        let Content::Parts(parts) = &mut content.content else { panic!("a part is never inline") };
        parts[0].modified = self.now();

        let part = parts[0].clone();
        let [initiated, id] = suffix(id)?;
        loop {
            let mut transaction = Transaction::new(self, bucket, name);
            let upload_key = transaction.key(UPLOADS, &[initiated, id]);
            let part_key = transaction.key(PARTS, &[initiated, id, part.number.into()]);

            // An empty part has no lease, so only the guard on its own row refuses a resend.
            let mut probes =
                vec![Probe(upload_key, 1, Detail::Values), Probe(part_key.clone(), 1, Detail::Values)];
            probes.extend(content.lease_probe(&transaction));

            let found: Vec<Rows> = transaction.read(probes).await?.collect();
            upload(found.first())?;
            content.check_lease(found.get(2))?;

            let row = Row { id: self.io.draw(), bytes: part.size, value: encode(&part), ..content.row() };
            transaction.push(Change::Put(part_key, row));
            transaction.commit.adds = true;
            content.lease.iter().for_each(|lease| lease.redeem(&mut transaction));
            if transaction.commit().await? {
                content.committed();
                return Ok(part);
            }
        }
    }

    /// Changes the attributes of the object that an upload will be. `change` may run several times.
    pub(crate) async fn update_upload(
        &self,
        bucket: &Bucket,
        name: &str,
        id: VersionId,
        change: &dyn Fn(&Attributes) -> Attributes,
    ) -> Result<()> {
        loop {
            let mut transaction = Transaction::new(self, bucket, name);
            let key = transaction.key(UPLOADS, &suffix(id)?);
            let row = transaction.get(key.clone(), Detail::Values).await?.ok_or(Error::NoSuchUpload)?;

            let mut upload: Upload = decode(&row.value)?;
            upload.attributes = change(&upload.attributes);
            transaction.push(Change::Put(key, Row { value: encode(&upload), ..row }));
            if transaction.commit().await? {
                return Ok(());
            }
        }
    }

    /// Ends an upload; its parts become garbage.
    pub async fn abort_upload(&self, bucket: &Bucket, name: &str, id: VersionId) -> Result<()> {
        loop {
            let mut transaction = Transaction::new(self, bucket, name);
            let found: Vec<Rows> = transaction.read(probes(&transaction, &suffix(id)?)).await?.collect();
            upload(found.first())?;
            found.into_iter().flatten().for_each(|(key, _)| transaction.push(Change::Remove(key)));
            if transaction.commit().await? {
                return Ok(());
            }
        }
    }

    /// Makes a version of an upload. `assemble` keeps the parts that belong to it, and may run several times.
    /// A repeated completion gives the same version while that is the latest.
    pub async fn complete_upload<E: From<Error>>(
        &self,
        bucket: &Bucket,
        name: &str,
        id: VersionId,
        condition: &Condition,
        assemble: &Assemble<'_, E>,
    ) -> Result<Version, E> {
        let id = suffix(id)?;
        loop {
            let mut transaction = Transaction::new(self, bucket, name);
            let probes = probes(&transaction, &id);
            let replaced = replaced_by(&self.stamped(bucket, Version::default()));
            let (history, found) = History::read(&mut transaction, replaced, Detail::Values, probes).await?;
            if let Some(completed) = history.latest().filter(|latest| latest.id == id[1] && latest.parts > 0)
            {
                return Ok(completed.clone());
            }

            let upload = upload(found.first())?;
            let rows = &found[1];
            let all = rows.iter().map(|(_, row)| decode(&row.value));
            let all: Vec<Part> = all.collect::<Result<_, _>>().map_err(Error::from)?;
            let mut parts = all.clone();
            let version = Version { id: upload.id, ..assemble(upload, &mut parts)? };
            let kept: BTreeSet<u32> = parts.iter().map(|part| part.number).collect();
            transaction.push(Change::Remove(transaction.key(UPLOADS, &id)));

            for ((key, _), part) in rows.iter().zip(&all) {
                let change = if kept.contains(&part.number) { Change::Forget } else { Change::Remove };
                transaction.push(change(key.clone()));
            }

            let mut version = self.stamped(bucket, Version { parts: parts.len() as u32, ..version });
            let content = UncommittedContent { content: Content::Parts(parts), lease: None };
            history.put(&mut transaction, &mut version, content.row(), condition)?;
            if self.commit_change(bucket, transaction, Action::CompleteUpload, &version).await? {
                return Ok(version);
            }
        }
    }
}

type Assemble<'a, E> = dyn Fn(Upload, &mut Vec<Part>) -> Result<Version, E> + 'a;
