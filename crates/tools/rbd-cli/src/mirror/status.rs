//! `rbd mirror image status` and `rbd mirror pool status`.

use super::peer_uuids;
use crate::call::Call;
use crate::fail::{Done, Fail, Tried};
use crate::image::named;
use crate::print::{Fields, Form, Node, truth};
use crate::spec::Names;
use rados::{Local, Pool};
use rbd::mirror::{ImageState, Peer, Replay, SiteStatus, pool};
use rbd::{Header, directory};
use serde_json::{Value, json};
use types::rbd::feature;
use types::{Errno, Utime};

const FAILED: &str = "rbd: failed to get the mirroring status";
/// From the best to the worst.
const HEALTHS: [&str; 4] = ["OK", "UNKNOWN", "WARNING", "ERROR"];
const WARNING: usize = 2;
const ERROR: usize = 3;

/// A daemon that serves the pool, as it reports to the manager.
struct Daemon {
    service: String,
    metadata: Value,
    of_pool: Value,
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

impl Daemon {
    async fn all(call: &Call, pool: &Pool<Local>) -> Result<Vec<Daemon>, Fail> {
        let map = call.mgr_command(json!({"prefix": "service dump", "format": "json"})).await?;
        let statuses = call.mgr_command(json!({"prefix": "service status", "format": "json"})).await?;
        let read = |(service, status): (&String, &Value)| {
            let pools: Value = serde_json::from_str(status["status"]["json"].as_str()?).ok()?;
            let metadata = map["services"]["rbd-mirror"]["daemons"][service]["metadata"].clone();
            Some(Daemon {
                service: service.clone(),
                metadata,
                of_pool: pools.get(pool.id.0.to_string())?.clone(),
            })
        };
        Ok(statuses["rbd-mirror"].as_object().into_iter().flatten().filter_map(read).collect())
    }

    fn callouts(&self) -> impl Iterator<Item = &Value> {
        self.of_pool["callouts"].as_object().into_iter().flat_map(|all| all.values())
    }

    fn health(&self) -> usize {
        let level = |callout: &Value| match callout["level"].as_str() {
            Some("error") => ERROR,
            Some("warning") => WARNING,
            _ => 0,
        };
        self.callouts().map(level).max().unwrap_or(0)
    }

    fn show(&self) -> (Fields, String) {
        let [id, host, version] =
            ["id", "hostname", "ceph_version_short"].map(|name| text(&self.metadata[name]));
        let instance = text(&self.of_pool["instance_id"]);
        let leads = self.of_pool["leader"] == true;
        let health = HEALTHS[self.health()];
        let callouts = Vec::from_iter(self.callouts().map(|callout| text(&callout["text"])));

        let mut plain = format!(
            "service {}:\n  instance_id: {instance}\n  client_id: {id}\n  hostname: {host}\n  version: {version}\n  leader: {}\n  health: {health}\n",
            self.service,
            truth(leads)
        );
        plain.extend((!callouts.is_empty()).then(|| format!("  callouts: {}\n", callouts.join(", "))));

        let fields = Fields::new()
            .with("service_id", self.service.as_str())
            .with("instance_id", instance)
            .with("client_id", id);
        let fields = fields
            .with("hostname", host)
            .with("ceph_version", version)
            .with("leader", leads)
            .with("health", health);

        (
            fields.maybe("callouts", (!callouts.is_empty()).then(|| Node::array("callout", callouts))),
            plain + "\n",
        )
    }
}

fn state(site: &SiteStatus) -> String {
    format!(
        "{}+{}",
        if site.up { "up" } else { "down" },
        Replay::of(site.state).unwrap_or(Replay::Unknown).word()
    )
}

fn time(at: Utime) -> String {
    at.to_string().get(..19).filter(|_| !at.is_zero()).unwrap_or_default().replace('T', " ")
}

/// What is said of one image.
async fn describe(
    pool: &Pool<Local>,
    id: &str,
    peers: &[Peer],
    daemons: &[Daemon],
) -> Result<(Fields, String), Errno> {
    let mirror =
        pool::image(pool, id).await?.filter(|mirror| mirror.is(ImageState::Enabled)).ok_or(Errno::ENOENT)?;
    let name = directory::name_of(pool, id).await?;
    let global = mirror.global_id.as_str();
    let status = pool::status(pool, global).await?;
    let mut plain = format!("{name}:\n  global_id:   {global}\n");
    let mut fields = Fields::new().with("name", name).with("global_id", global);

    // Without a peer to copy from, no daemon here has anything to say.
    if let Some(local) = status.local().filter(|local| local.up || peers.iter().any(Peer::is_source)) {
        plain += &format!("  state:       {}\n  description: {}\n", state(local), local.description);
        fields = fields.with("state", state(local)).with("description", local.description.as_str());
        let instance = pool::instance(pool, global).await?;
        if let Some(daemon) = daemons
            .iter()
            .find(|d| instance.is_some() && d.of_pool["instance_id"].as_str() == instance.as_deref())
        {
            let [id, host] = ["id", "hostname"].map(|name| text(&daemon.metadata[name]));
            plain += &format!("  service:     {id} on {host}\n");
            let service =
                Fields::new().with("service_id", daemon.service.as_str()).maybe("instance_id", instance);
            fields = fields.with("daemon_service", service.with("daemon_id", id).with("hostname", host));
        }

        plain += &format!("  last_update: {}\n", time(local.last_update));
        fields = fields.with("last_update", time(local.last_update));
    }

    let mut nodes = Vec::new();
    let mut texts = Vec::new();
    for peer in peers.iter().filter(|peer| peer.is_target() && !peer.mirror_uuid.is_empty()) {
        let unknown = SiteStatus { description: "status not found".into(), ..SiteStatus::default() };
        let site = status.remote().find(|site| site.mirror_uuid == peer.mirror_uuid).unwrap_or(&unknown);
        let name = peer.site.as_str();
        let state = state(site);
        let description = site.description.as_str();
        let at = time(site.last_update);
        texts.push(format!(
            "    name: {name}\n    state: {state}\n    description: {description}\n    last_update: {at}\n"
        ));

        let node = Fields::new().with("site_name", name).with("mirror_uuids", peer.mirror_uuid.as_str());
        nodes.push(node.with("state", state).with("description", description).with("last_update", at));
    }

    if !nodes.is_empty() {
        plain += &format!("  peer_sites:\n{}", texts.join("\n"));
        fields = fields.with("peer_sites", Node::array("peer_site", nodes));
    }

    Ok((fields, plain))
}

pub async fn image(call: &Call) -> Done {
    let names = named(call)?;
    let form = Form::read(&call.args)?;
    let pool = call.pool(&names).await?;
    let id = directory::id_of(&pool, &names.image)
        .await
        .tried(&format!("rbd: error opening image {}", names.image))?;

    let peers = pool::peers(&pool).await.tried(FAILED)?;
    let daemons = Daemon::all(call, &pool).await.unwrap_or_default();
    let (mut fields, mut plain) = describe(&pool, &id, &peers, &daemons).await.map_err(|e| match e {
        Errno::ENOENT => Fail::wrong("mirroring not enabled on the image"),
        e => Fail::at(FAILED, e),
    })?;

    let header = Header::load(&pool, &id, true).await.tried(FAILED)?;
    let mut snaps = header.mirror_snaps();
    snaps.retain(|snap| snap.is_original() && !header.has(feature::NON_PRIMARY));

    let mut nodes = Vec::new();
    plain.extend((!snaps.is_empty()).then_some("  snapshots:\n"));
    for snap in &snaps {
        let (peers, listed) = peer_uuids(snap);
        let name = header.snaps[&snap.id].info.name.as_str();
        plain += &format!(
            "    {} {name} ({}{listed})\n",
            snap.id.0,
            if snap.is_demoted() { "demoted " } else { "" }
        );
        let node = Fields::new().with("id", snap.id.0).with("name", name).with("demoted", snap.is_demoted());
        nodes.push(node.with("mirror_peer_uuids", peers));
    }

    fields = fields.maybe("snapshots", (!nodes.is_empty()).then(|| Node::array("snapshot", nodes)));
    form.show("image", fields, || plain)
}

pub async fn pool(call: &Call) -> Done {
    let pool = call.pool(&Names::read_pool(&call.args, &mut 0)?).await?;
    let form = Form::read(&call.args)?;
    if !pool::is_enabled(&pool).await.tried(FAILED)? {
        return Err(Fail::wrong("mirroring not enabled on the pool"));
    }

    let counts = pool::summary(&pool).await.tried(FAILED)?;
    let peers = pool::peers(&pool).await.tried(FAILED)?;
    let daemons = Daemon::all(call, &pool).await;
    let is_needed = peers.iter().any(Peer::is_source);
    let of_daemons = match &daemons {
        Ok(all) => all.iter().map(Daemon::health).max().unwrap_or(if is_needed { WARNING } else { 0 }),
        Err(_) => 1,
    };

    let of_image = |state: &Replay| match state {
        Replay::Replaying | Replay::Stopped => 0,
        Replay::Error => ERROR,
        _ => WARNING,
    };

    let daemons = daemons.unwrap_or_default();
    let of_images = counts.keys().map(of_image).max().unwrap_or(0);
    let [all, of_daemons, of_images] =
        [of_daemons.max(of_images), of_daemons, of_images].map(|level| HEALTHS[level]);
    let total: u32 = counts.values().sum();
    let mut plain = format!(
        "health: {all}\ndaemon health: {of_daemons}\nimage health: {of_images}\nimages: {total} total\n"
    );
    plain.extend(counts.iter().map(|(state, count)| format!("    {count} {}\n", state.word())));

    let states =
        counts.iter().fold(Fields::new(), |all, (state, count)| all.with(state.word(), u64::from(*count)));
    let summary =
        Fields::new().with("health", all).with("daemon_health", of_daemons).with("image_health", of_images);
    let mut fields = Fields::new().with("summary", summary.with("states", states));
    if call.args.is("verbose") {
        let (nodes, texts): (Vec<_>, Vec<_>) = daemons.iter().map(Daemon::show).unzip();
        plain += &format!(
            "\nDAEMONS\n{}\nIMAGES",
            if texts.is_empty() { "  none\n".into() } else { texts.concat() }
        );

        let mut images = Vec::new();
        for id in pool::images(&pool).await.tried(FAILED)?.keys() {
            match describe(&pool, id, &peers, &daemons).await {
                Err(Errno::ENOENT) => {}
                found => images.push(found.tried(FAILED)?),
            }
        }

        images.sort_by(|(_, a), (_, b)| a.cmp(b));
        let (images, texts): (Vec<_>, Vec<_>) = images.into_iter().unzip();
        plain += &format!("\n{}", if texts.is_empty() { "  none\n".into() } else { texts.join("\n") });
        fields =
            fields.with("daemons", Node::array("daemon", nodes)).with("images", Node::array("image", images));
    }

    form.show("status", fields, || plain)
}
