//! `rbd disk-usage` and `rbd diff`: what images hold.

use super::call::{Call, closed};
use super::fail::{Done, Fail, Tried, errno_text};
use super::print::{Fields, Form, Node, TextTable, byte_u, table};
use super::spec::{IMAGE, Names, Snap, Strict};
use rbd::diff::Changed;
use rbd::{LocalImage, Open, directory};
use runtime::say::aside;
use types::rbd::{feature, flag, snap_ns};
use types::{Errno, SnapId};

/// Sums and lines of the report.
struct Report<'a> {
    call: &'a Call,
    nodes: Vec<Node>,
    table: TextTable,
    provisioned: u64,
    used: u64,
}

/// `rbd disk-usage`
pub async fn disk_usage(call: &Call) -> Done {
    let args = &call.args;
    let mut arg_index = 0;
    let names = Names::default().read_over(args, IMAGE, &mut arg_index, Strict::No)?;
    let names = names.checked(IMAGE, Snap::Maybe, Strict::No)?;
    if names.image.is_empty() && args.is("from-snap") {
        return Err(Fail::wrong("image name was not specified"));
    }

    let form = Form::read(args)?;
    let pool = call.pool(&names).await?;
    let failed = "rbd: du failed";
    let images = directory::list(&pool).await.tried(failed)?;
    if !names.image.is_empty() && !images.contains_key(&names.image) {
        let text = format!("specified image {} is not found.", names.image);
        return Err(Fail::new(Errno::ENOENT, text).and(failed));
    }

    let table = table(&["NAME", "PROVISIONED", "USED"], &["PROVISIONED", "USED"]);
    let mut report = Report { call, nodes: Vec::new(), table, provisioned: 0, used: 0 };
    for (name, id) in images.iter().filter(|(n, _)| names.image.is_empty() || **n == names.image) {
        let how = Open { read_only: true, ..Open::default() };
        match LocalImage::open_id(&pool, id, &how).await {
            Ok(image) => closed(&image, async |image| report.image(name, image, &names.snap).await).await?,
            Err(Errno::ENOENT) => {}
            Err(e) => aside(&format!("rbd: error opening {name}: {}", errno_text(e))),
        }
    }

    report.show(form, names.image.is_empty())
}

impl Report<'_> {
    /// An image with its snapshots; with the name of one, that one and those before it.
    async fn image(&mut self, name: &str, image: &LocalImage, until: &str) -> Done {
        let args = &self.call.args;
        let header = image.header();
        if !header.has(feature::FAST_DIFF) {
            aside(&format!("warning: fast-diff map is not enabled for {name}. operation may be slow."));
        }

        let mut last = args.text("from-snap").map(str::to_owned);
        let mut merged = 0;
        let mut begun = last.is_none();
        for snap in [last.as_deref(), Some(until).filter(|u| !u.is_empty())].into_iter().flatten() {
            let found = header.user_snap(snap);
            found.map_err(|e| Fail::new(e, "specified snapshot is not found.").and("rbd: du failed"))?;
        }

        for (id, snap) in header.snaps.iter().filter(|(_, s)| s.info.namespace.kind == snap_ns::USER) {
            let snap_name = &snap.info.name;
            if begun {
                let used = self.used(name, image, *id, last.as_deref()).await?;
                if args.is("merge-snapshots") && until.is_empty() {
                    merged += used;
                } else {
                    self.line(name, image, Some((*id, snap_name)), snap.info.image_size, used);
                    self.provisioned += if until.is_empty() { 0 } else { snap.info.image_size };
                }
                last = Some(snap_name.clone());
            } else if last.as_ref() == Some(snap_name) {
                begun = true;
            }

            if snap_name == until {
                break;
            }
        }

        if until.is_empty() {
            let used = merged + self.used(name, image, SnapId::HEAD, last.as_deref()).await?;
            self.line(name, image, None, header.size, used);
            self.provisioned += header.size;
        }

        Ok(())
    }

    /// Bytes that came since another snapshot.
    async fn used(
        &self,
        name: &str,
        image: &LocalImage,
        at: SnapId,
        from: Option<&str>,
    ) -> Result<u64, Fail> {
        let failed = "rbd: failed to iterate diffs";
        image.set_snap(at).await.tried(failed)?;
        let header = image.header();
        if header.has(feature::FAST_DIFF) && header.flags_at(at) & flag::FAST_DIFF_INVALID != 0 {
            let snap = header.snap(at).map(|s| format!("@{}", s.info.name)).unwrap_or_default();
            aside(&format!("warning: fast-diff map is invalid for {name}{snap}. operation may be slow."));
        }

        let mut used = 0;
        let whole = !self.call.args.is("exact");
        let count = |c: Changed| {
            used += if c.exists { c.length } else { 0 };
            Ok(())
        };
        if image.size() > 0 {
            image.diff(from, 0, image.size(), false, whole, count).await.tried(failed)?;
        }

        Ok(used)
    }

    fn line(
        &mut self,
        name: &str,
        image: &LocalImage,
        snap: Option<(SnapId, &String)>,
        size: u64,
        used: u64,
    ) {
        let fields = Fields::new()
            .with("name", name)
            .with("id", image.id())
            .maybe("snapshot", snap.map(|(_, n)| n.as_str()))
            .maybe("snapshot_id", snap.map(|(id, _)| id.0))
            .with("provisioned_size", size)
            .with("used_size", used);
        self.nodes.push(fields.into());

        let full = snap.map_or_else(|| name.to_owned(), |(_, s)| format!("{name}@{s}"));
        self.table.row([full, byte_u(size), byte_u(used)]);
        self.used += used;
    }

    fn show(mut self, form: Form, whole_pool: bool) -> Done {
        let provisioned = self.provisioned;
        let used = self.used;
        if self.table.len() > 1 {
            self.table.row(["<TOTAL>".to_owned(), byte_u(provisioned), byte_u(used)]);
        }

        let fields = Fields::new()
            .with("images", Node::array("image", self.nodes))
            .maybe("total_provisioned_size", whole_pool.then_some(provisioned))
            .maybe("total_used_size", whole_pool.then_some(used));
        form.show("stats", fields, || self.table.to_string())
    }
}

/// `rbd diff`
pub async fn diff(call: &Call) -> Done {
    let args = &call.args;
    let names = Names::read(args, IMAGE, &mut 0, Snap::Maybe, Strict::No)?;
    let form = Form::read(args)?;
    call.with_image(&names, true, async |image| {
        let mut all: Vec<Changed> = Vec::new();
        let tell = |c| {
            all.push(c);
            Ok(())
        };

        let from = args.text("from-snap");
        let whole = args.is("whole-object");
        if image.size() > 0 {
            image.diff(from, 0, image.size(), true, whole, tell).await.tried("rbd: diff error")?;
        }

        let nodes = all.iter().map(|c| {
            let exists = super::print::truth(c.exists);
            Fields::new().with("offset", c.offset).with("length", c.length).with("exists", exists)
        });
        form.show("extents", Node::array("extent", nodes), || {
            let mut t = table(&["Offset", "Length", "Type"], &[]);
            for c in &all {
                t.row([
                    c.offset.to_string(),
                    c.length.to_string(),
                    if c.exists { "data" } else { "zero" }.into(),
                ]);
            }
            if all.is_empty() { String::new() } else { t.to_string() }
        })
    })
    .await
}
