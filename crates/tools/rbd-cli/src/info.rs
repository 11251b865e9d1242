//! `rbd info`.

use super::call::{Call, pool_name};
use super::fail::{Done, Fail, Tried};
use super::print::{Fields, Form, Node, byte_u, truth};
use super::spec::{IMAGE, Names, Snap, Strict};
use rbd::{LocalImage, Mirror, directory};
use types::rbd::{feature, flag, op_feature, protection};
use types::{Errno, PoolId, Utime};

const FLAGS: &[(u64, &str)] =
    &[(flag::OBJECT_MAP_INVALID, "object map invalid"), (flag::FAST_DIFF_INVALID, "fast diff invalid")];
const OP_FEATURES: &[(u64, &str)] = &[
    (op_feature::CLONE_PARENT, "clone-parent"),
    (op_feature::CLONE_CHILD, "clone-child"),
    (op_feature::GROUP, "group"),
    (op_feature::SNAP_TRASH, "snap-trash"),
];

/// Where an image comes from.
pub struct Origin {
    /// Names of pool, namespace, image and snapshot.
    pub names: Names,
    /// The image's id.
    pub id: String,
    pub in_trash: bool,
}

impl Origin {
    /// The parent of an open image, if it shares bytes with one.
    pub async fn of(image: &LocalImage) -> Result<Option<Origin>, Errno> {
        let Some(parent) = image.parent() else { return Ok(None) };
        let pool = parent.pool();
        let mut name = parent.name();
        let mut in_trash = false;
        if name.is_empty() {
            name = directory::trash_entry(pool, parent.id()).await?.name;
            in_trash = true;
        }

        let snap = parent.header().snap(parent.snap()).map(|s| s.info.name.clone()).unwrap_or_default();
        let names = Names {
            pool: pool_name(&pool.rados, pool.id).unwrap_or_default(),
            namespace: String::from_utf8_lossy(&pool.nspace).into_owned(),
            image: name,
            snap,
        };
        Ok(Some(Origin { names, id: parent.id().to_owned(), in_trash }))
    }
}

impl std::fmt::Display for Names {
    /// `pool/namespace/image@snap`.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/", self.pool)?;
        if !self.namespace.is_empty() {
            write!(f, "{}/", self.namespace)?;
        }
        write!(f, "{}", self.image)?;
        if self.snap.is_empty() { Ok(()) } else { write!(f, "@{}", self.snap) }
    }
}

fn named(bits: u64, names: &[(u64, &'static str)]) -> Vec<&'static str> {
    names.iter().filter(|(bit, _)| bits & bit != 0).map(|(_, name)| *name).collect()
}

/// The facts that are shown: a name and a value in JSON, a line in text.
struct Sheet {
    fields: Fields,
    text: String,
}

impl Sheet {
    fn add(&mut self, name: &str, value: impl Into<Node>, line: impl std::fmt::Display) {
        self.fields = std::mem::take(&mut self.fields).with(name, value);
        self.text.push_str(&format!("\t{line}\n"));
    }

    fn list(&mut self, name: &'static str, element: &'static str, all: Vec<&'static str>) {
        let line = format!("{name}: {}", all.join(", "));
        self.add(name, Node::array(element, all), line);
    }
}

pub async fn info(call: &Call) -> Done {
    let args = &call.args;
    let mut arg_index = 0;
    let by_id = args.is("image-id");
    let names = if by_id {
        if args.positional(0).is_some() || args.is("image") {
            return Err(Fail::wrong("trying to access image using both name and id. "));
        }
        Names::default().read_over(args, IMAGE, &mut arg_index, Strict::No)?
    } else {
        Names::read(args, IMAGE, &mut arg_index, Snap::Maybe, Strict::No)?
    };

    let form = Form::read(args)?;
    call.with_image(&names, true, async |image| {
        let sheet = describe(image, &names).await.tried("rbd: info")?;
        form.show("image", sheet.fields, || sheet.text)
    })
    .await
}

async fn describe(image: &LocalImage, names: &Names) -> Result<Sheet, Errno> {
    let h = image.header();
    let pool = image.pool();
    let name = if names.image.is_empty() {
        directory::name_of(pool, image.id()).await.unwrap_or_else(|_| image.id().to_owned())
    } else {
        names.image.clone()
    };

    let mut s =
        Sheet { fields: Fields::new().with("name", name.as_str()), text: format!("rbd image '{name}':\n") };
    s.fields = s.fields.with("id", image.id());

    let size = image.size();
    let order = h.layout.order();
    let objects = h.layout.objects(size);
    s.fields = s.fields.with("size", size).with("objects", objects).with("order", u64::from(order));
    s.fields = s.fields.with("object_size", h.layout.object_size());
    s.text.push_str(&format!("\tsize {} in {objects} objects\n", byte_u(size)));
    s.text.push_str(&format!("\torder {order} ({} objects)\n", byte_u(h.layout.object_size())));

    let snaps = h.snaps.len();
    s.add("snapshot_count", snaps as u64, format!("snapshot_count: {snaps}"));
    s.text.push_str(&format!("\tid: {}\n", image.id()));
    if let Some(id) = h.data_pool.filter(|id| *id != pool.id) {
        let name = pool_name(&pool.rados, id).unwrap_or_else(|| format!("<missing data pool {}>", id.0));
        s.add("data_pool", name.as_str(), format!("data_pool: {name}"));
    }

    s.add("block_name_prefix", h.prefix.as_str(), format!("block_name_prefix: {}", h.prefix));
    s.add("format", 2u64, "format: 2");
    s.list("features", "feature", named(h.features, feature::NAMES));
    s.list("op_features", "op_feature", named(h.op_features, OP_FEATURES));
    s.list("flags", "flag", named(h.flags_at(image.snap()), FLAGS));

    if let Some(group) = &h.group {
        let name =
            rbd::group::name_of(&rados::Pool { id: PoolId(group.pool), ..pool.clone() }, &group.id).await?;
        let name = format!("{}/{name}", pool_name(&pool.rados, PoolId(group.pool)).unwrap_or_default());
        s.add("group", name.as_str(), format!("group: {name}"));
    }

    for (name, time) in
        [("create_timestamp", h.created), ("access_timestamp", h.accessed), ("modify_timestamp", h.modified)]
    {
        if time != Utime::ZERO {
            s.add(name, time.ctime(), format!("{name}: {}", time.ctime()));
        }
    }

    if let Ok(snap) = h.snap(image.snap()) {
        let is_protected = snap.protection != protection::UNPROTECTED;
        let shown = if is_protected { "True" } else { "False" };
        s.add("protected", truth(is_protected), format!("protected: {shown}"));
    }

    if let Some(limit) = image.snap_limit().await? {
        s.add("snapshot_limit", limit, format!("snapshot_limit: {limit}"));
    }

    origin(image, &mut s).await?;
    if h.has(feature::STRIPINGV2) {
        let (unit, count) = h.layout.stripe();
        s.add("stripe_unit", unit, format!("stripe unit: {}", byte_u(unit)));
        s.add("stripe_count", count, format!("stripe count: {count}"));
    }

    if h.has(feature::JOURNALING) {
        s.add("journal", image.id(), format!("journal: {}", image.id()));
    }
    mirroring(image, &mut s).await?;
    Ok(s)
}

async fn origin(image: &LocalImage, s: &mut Sheet) -> Result<(), Errno> {
    let Some(o) = Origin::of(image).await? else { return Ok(()) };
    let overlap = image.header().overlap_at(image.snap());
    let fields = Fields::new()
        .with("pool", o.names.pool.as_str())
        .with("pool_namespace", o.names.namespace.as_str())
        .with("image", o.names.image.as_str())
        .with("id", o.id.as_str())
        .with("snapshot", o.names.snap.as_str())
        .with("trash", o.in_trash)
        .with("overlap", overlap);

    let trash = if o.in_trash { format!(" (trash {})", o.id) } else { String::new() };
    s.add("parent", fields, format!("parent: {}{trash}", o.names));
    s.text.push_str(&format!("\toverlap: {}\n", byte_u(overlap)));
    Ok(())
}

async fn mirroring(image: &LocalImage, s: &mut Sheet) -> Result<(), Errno> {
    let has = |bit| image.header().has(bit);
    let Some(m) = image.mirror().await?.or_else(|| has(feature::JOURNALING).then(Mirror::default)) else {
        return Ok(());
    };

    let by_snapshots = m.is_by_snapshots();
    let mode = if by_snapshots { "snapshot" } else { "journal" };
    let state = rbd::mirror::ImageState::of(m.state).map_or("unknown", |state| state.word());
    let mut fields = Fields::new().with("mode", mode).with("state", state);
    s.text.push_str(&format!("\tmirroring state: {state}\n"));

    if state != "disabled" {
        // (With journals, only the journal itself knows which side is the primary one.)
        let primary = by_snapshots.then(|| !has(feature::NON_PRIMARY));
        fields = fields.with("global_id", m.global_id.as_str()).maybe("primary", primary);
        s.text.push_str(&format!("\tmirroring mode: {mode}\n\tmirroring global id: {}\n", m.global_id));
        if let Some(primary) = primary {
            s.text.push_str(&format!("\tmirroring primary: {}\n", truth(primary)));
        }
    }

    s.fields = std::mem::take(&mut s.fields).with("mirroring", fields);
    Ok(())
}
