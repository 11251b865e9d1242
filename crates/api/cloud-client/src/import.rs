//! loligo's own calls below `/import`. Each can be repeated.

use crate::call::{Prepared, escape};
use crate::{Api, Call};
use cloud_api::Json;
use cloud_api::import::{Committed, Ids, Kind, Outcome, PoolImages, Selection, Status, Units};
use http_core::Method;
use serde_json::json;

impl Api {
    fn post_records(&self, path: &str, kind: Kind, records: &[Json]) -> Prepared<'_> {
        self.prepare(Method::Post, path).body(json!({"kind": kind.as_str(), "records": records}))
    }

    fn post_selection(&self, path: &str, Selection { routers, servers }: &Selection) -> Prepared<'_> {
        self.prepare(Method::Post, path).body(json!({"routers": routers, "servers": servers}))
    }

    fn post_ids(&self, path: &str, Ids { ids }: &Ids) -> Call<'_, Outcome> {
        self.prepare(Method::Post, path).body(json!({"ids": ids})).returning::<Outcome>()
    }

    /// The records that are not committed, and the names of the cloud's pools.
    pub fn import_status(&self) -> Call<'_, Status> {
        self.prepare(Method::Get, "/import/status").returning::<Status>()
    }

    /// The names of all images in the pool of a role, or one image in full.
    pub fn pool_images(&self, role: &str, image: Option<&str>) -> Call<'_, PoolImages> {
        let call = self.prepare(Method::Get, &format!("/import/pools/{}", escape(role)));
        call.query(image.map(|image| ("image", image)).as_slice()).returning::<PoolImages>()
    }

    /// Imports a batch of records, as the source's API shows them.
    pub fn import_records(&self, kind: Kind, records: &[Json]) -> Call<'_, Outcome> {
        self.post_records("/import/records", kind, records).returning::<Outcome>()
    }

    /// Tries the same in a dry run. Its first batch begins with the cloud as it is.
    pub fn try_records(
        &self,
        dry_run: u64,
        is_first: bool,
        kind: Kind,
        records: &[Json],
    ) -> Call<'_, Outcome> {
        self.post_records(&format!("/import/dry-runs/{dry_run:x}"), kind, records)
            .query(is_first.then_some(("first", "true")).as_slice())
            .returning::<Outcome>()
    }

    /// Lets the cloud forget a dry run.
    pub fn end_dry_run(&self, dry_run: u64) -> Call<'_, ()> {
        self.prepare(Method::Delete, &format!("/import/dry-runs/{dry_run:x}")).returning_nothing()
    }

    /// The imported routers, load balancers and servers that go together with a selection.
    pub fn import_units(&self, selection: &Selection) -> Call<'_, Units> {
        self.post_selection("/import/units", selection).returning::<Units>()
    }

    /// What would become of a handover. A cloud of release 0.4 answers 404.
    pub fn try_hand_over(&self, selection: &Selection) -> Call<'_, Outcome> {
        self.post_selection("/import/hand-over/dry-run", selection).returning::<Outcome>()
    }

    /// Lets units run here.
    pub fn hand_over(&self, units: &Ids) -> Call<'_, Outcome> {
        self.post_ids("/import/hand-over", units)
    }

    /// Stops them here again.
    pub fn hand_back(&self, units: &Ids) -> Call<'_, Outcome> {
        self.post_ids("/import/hand-back", units)
    }

    /// Commits some of the imported records. With `force`, servers that were not handed over stay shelved.
    pub fn commit_import(&self, force: bool) -> Call<'_, Committed> {
        self.prepare(Method::Post, "/import/commit").body(json!({"force": force})).returning::<Committed>()
    }
}
