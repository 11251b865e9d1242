//! `rbd mirror pool …`: a pool's mode and its peers.

use crate::call::Call;
use crate::fail::{Done, Fail, Tried, explain, io_errno};
use crate::print::{Fields, Form, Node, say};
use crate::spec::Names;
use rados::{Local, Pool};
use rbd::mirror::pool::{self, PeerChange};
use rbd::mirror::{self, Direction, PoolMode, site};
use std::io::Read;
use types::Errno;

const INIT_ONLY: &str = "init-only";

/// No token or key is longer.
const SECRET_MAX: u64 = 64 << 10;

/// `-` is the standard input.
fn read_secret(path: &str) -> Result<String, Fail> {
    let mut text = String::new();
    let file = if path == "-" { "/dev/stdin" } else { path };
    let read = std::fs::File::open(file).and_then(|file| file.take(SECRET_MAX).read_to_string(&mut text));
    read.map_err(|e| Fail::at(&format!("rbd: failed to read {path}"), io_errno(&e)))?;
    Ok(text.trim_start_matches('\u{feff}').trim().to_owned())
}

fn direction(word: Option<&str>) -> Result<Direction, Fail> {
    word.map_or(Some(Direction::RxTx), Direction::named).ok_or_else(|| Fail::wrong("invalid direction"))
}

pub async fn run(call: &Call, words: &str) -> Done {
    let args = &call.args;
    let mut arg_index = 0;
    let pool = call.pool(&Names::read_pool(args, &mut arg_index)?).await?;
    if !pool.nspace.is_empty() && (words.contains("peer") || args.is("site-name")) {
        return Err(Fail::wrong("peers and the site's name belong to the whole pool, not to a namespace"));
    }

    if let Some(name) = args.text("site-name") {
        site::set_name(&pool.rados, name).await.tried("rbd: failed to set the site name")?;
    }

    let failed = explain("rbd: the pool's mirroring is not changed");
    match words {
        "pool info" => info(call, &pool).await,
        "pool disable" => pool::set_mode(&pool, PoolMode::Disabled).await.map_err(failed),
        "pool enable" if args.positional(arg_index) == Some(INIT_ONLY) => {
            pool::set_init_only(&pool).await.map_err(failed)
        }
        "pool enable" => {
            let mode = args
                .positional(arg_index)
                .and_then(PoolMode::named)
                .filter(|mode| *mode != PoolMode::Disabled);
            let mode = mode.ok_or_else(|| Fail::wrong("must specify 'image' or 'pool' mode."))?;
            pool::set_mode(&pool, mode).await.map_err(failed)
        }
        "pool peer bootstrap create" => say(&site::Token::create(&pool).await.map_err(failed)?.text()),
        "pool peer bootstrap import" => {
            let token =
                read_secret(args.text("token-path").map_or_else(|| args.need(arg_index, "token path"), Ok)?)?;
            mirror::import(&pool, &token, direction(args.text("direction"))?).await.map_err(failed)
        }
        "pool peer add" => add(call, &pool, args.positional(arg_index).unwrap_or_default()).await,
        "pool peer remove" => site::remove_peer(&pool, args.need(arg_index, "peer uuid")?)
            .await
            .tried("rbd: error removing mirror peer"),
        _ => {
            let [uuid, key, value] = [(0, "peer uuid"), (1, "key"), (2, "value")]
                .map(|(at, what)| args.need(arg_index + at, what));
            set(&pool, uuid?, key?, value?).await
        }
    }
}

async fn add(call: &Call, pool: &Pool<Local>, spec: &str) -> Done {
    let args = &call.args;
    let (client, site) = spec.split_once('@').unwrap_or(("client.admin", spec));
    let client = args.text("remote-client-name").unwrap_or(client);
    let site = args.text("remote-cluster").unwrap_or(site);
    if site.is_empty() {
        return Err(Fail::wrong("remote cluster was not specified"));
    }

    let key = args.text("remote-key-file").map(read_secret).transpose()?;
    let given = [("mon_host", args.text("remote-mon-host").map(str::to_owned)), ("key", key)];
    let login: site::Attributes =
        given.into_iter().filter_map(|(name, value)| Some((name.into(), value?))).collect();
    let added = pool::add_peer(pool, site, client, direction(args.text("direction"))?).await;
    let uuid = added.map_err(explain("rbd: error adding mirror peer"))?;
    if !login.is_empty() {
        site::set_attributes(pool, &uuid, &login).await.tried("rbd: error storing the peer's login")?;
    }

    say(&uuid)
}

async fn attributes(pool: &Pool<Local>, uuid: &str) -> Result<site::Attributes, Fail> {
    match site::attributes(pool, uuid).await {
        Err(Errno::ENOENT) => Ok(site::Attributes::new()),
        found => found.tried("rbd: error reading the peer's login"),
    }
}

async fn set(pool: &Pool<Local>, uuid: &str, key: &str, value: &str) -> Done {
    let failed = "rbd: error updating mirror peer";
    let change = match key {
        "client" => PeerChange::Client(value.into()),
        "site-name" | "cluster" => PeerChange::Site(value.into()),
        "direction" => PeerChange::Direction(direction(Some(value))?),
        "mon-host" | "key-file" => {
            let mut login = attributes(pool, uuid).await?;
            match key {
                "mon-host" => login.insert("mon_host".into(), value.into()),
                _ => login.insert("key".into(), read_secret(value)?),
            };
            return site::set_attributes(pool, uuid, &login).await.tried(failed);
        }
        _ => {
            return Err(Fail::wrong(
                "must specify 'direction', 'site-name', 'client', 'mon-host' or 'key-file' key.",
            ));
        }
    };
    pool::change_peer(pool, uuid, change).await.tried(failed)
}

async fn info(call: &Call, pool: &Pool<Local>) -> Done {
    let form = Form::read(&call.args)?;
    let failed = "rbd: failed to read the pool's mirroring";
    let mode = match pool::mode_number(pool).await.tried(failed)? {
        pool::INIT_ONLY => INIT_ONLY,
        _ => pool::mode(pool).await.tried(failed)?.word(),
    };

    let mut fields = Fields::new().with("mode", mode);
    let mut text = format!("Mode: {mode}\n");
    if mode != PoolMode::Disabled.word() && pool.nspace.is_empty() {
        let name = site::name(&pool.rados).await.tried(failed)?;
        let peers = pool::peers(pool).await.tried(failed)?;
        text += &format!("Site Name: {name}\n\nPeer Sites: {}\n", if peers.is_empty() { "none" } else { "" });

        let mut nodes = Vec::new();
        for peer in peers {
            let direction = Direction::of(peer.direction).map_or("unknown", Direction::word);
            text += &format!("\nUUID: {}\nName: {}\n", peer.uuid, peer.site);
            text.extend(peer.is_target().then(|| format!("Mirror UUID: {}\n", peer.mirror_uuid)));
            text += &format!("Direction: {direction}\n");
            text.extend(peer.is_source().then(|| format!("Client: {}\n", peer.client)));

            let mut node = Fields::new().with("uuid", peer.uuid.as_str()).with("direction", direction);
            node = node
                .with("site_name", peer.site)
                .with("mirror_uuid", peer.mirror_uuid)
                .with("client_name", peer.client);

            if call.args.is("all") {
                let login = attributes(pool, &peer.uuid).await?;
                let [hosts, key] =
                    ["mon_host", "key"].map(|name| login.get(name).cloned().unwrap_or_default());
                text += &format!("Mon Host: {hosts}\nKey: {key}\n");
                node = node.with("key", key).with("mon_host", hosts);
            }

            nodes.push(node);
        }

        fields = fields.with("site_name", name).with("peers", Node::array("peer", nodes));
    }

    form.show("mirror", fields, || text)
}
