//! `loligo rados …`: objects by the command line of stock's `rados` 16.2, with its output and exit codes.
//!
//! The client has a thread of its own ([`rados::Cluster`]), so this one may block on files and pipes.
//! Not here: cache tiers, redirects, the striper, `load-gen`, output as XML.

pub mod bench;
mod cleanup;
mod dump;
pub mod fail;
mod help;
mod inconsistent;
mod lock;
mod objects;
mod omap;
pub mod options;
mod pools;
pub mod print;
mod put;
mod runs;
mod snaps;
mod staging;
mod watch;
pub mod word;
mod work;
mod xattr;

use fail::Fail;
use options::Options;
use print::Format;
use rados::{Cluster, Conf, ConfError, Errno, Rados, monitors};
use runtime::Source;
use runtime::say::aside;
use std::io::{BufWriter, Write};
use types::{PgId, SnapId};
use word::bytes_of;
use work::{Work, word_of};

/// Commands of stock's program that ours does not have.
const ABSENT: &[&str] = &[
    "load-gen",
    "cache-flush",
    "cache-try-flush",
    "cache-evict",
    "cache-flush-evict-all",
    "cache-try-flush-evict-all",
    "set-redirect",
    "set-chunk",
    "tier-promote",
    "tier-flush",
    "tier-evict",
    "unset-manifest",
];

/// The program, with its arguments [`runtime::escaped`]; answers its exit code.
pub fn run(args: Vec<String>) -> i32 {
    let mut out = BufWriter::new(std::io::stdout().lock());
    let result = start(args, &mut out);

    // Whatever there was is seen before the error.
    let flushed = out.flush().map_err(Fail::from);
    match result.and(flushed) {
        Ok(()) => 0,
        Err(e) => e.report(),
    }
}

fn start(args: Vec<String>, out: &mut dyn Write) -> Result<(), Fail> {
    if args.is_empty() {
        return Err(Fail::Message("rados: -h or --help for usage".into()));
    }
    if args.iter().any(|a| a == "-h" || a == "--help") {
        return Ok(out.write_all(help::text().as_bytes())?);
    }

    let words = [runtime::escaped::env_words("CEPH_ARGS"), args].concat();
    let (of_conf, words) = rados::take_options(words);
    let mut options = Options::default();
    let words = options.take(words)?;
    if options.version {
        return Ok(writeln!(out, "{}", runtime::VERSION)?);
    }

    if words.is_empty() {
        return Err(Fail::Message("rados: you must give an action. Try --help".into()));
    }

    let format = match options.format.as_deref() {
        None | Some("plain") => None,
        Some("json") => Some(Format::Compact),
        Some("json-pretty") => Some(Format::Pretty),
        Some(other) => return Err(Fail::Option(format!("unrecognized format: {other}"))),
    };

    let absent = ABSENT.iter().copied().find(|c| words[0] == **c);
    if let Some(what) = absent.or(options.absent.as_deref()) {
        return Err(Fail::absent(what));
    }

    let conf = configuration(&options, &of_conf)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let cluster = Cluster::connect(conf).await.map_err(|e| {
            aside(&format!("rados: {e}"));
            Fail::with("couldn't connect to cluster", e.errno())
        })?;
        let mut work = Work {
            cluster,
            pool: None,
            pg: None,
            options,
            aligned_op_size: None,
            object: None,
            format,
            words,
            out,
        };

        open(&mut work).await?;
        command(&mut work).await
    })
}

fn configuration(options: &Options, given: &[(String, String)]) -> Result<Conf, Fail> {
    let to_fail = |e: ConfError| match e {
        ConfError::NoFile(paths) => {
            Fail::Message(format!("global_init: unable to open config file from search list {paths}"))
        }
        e => Fail::Message(format!("rados: {e}")),
    };

    let id = options.id.as_ref().map(|id| format!("client.{id}"));
    let name = options.name.clone().or(id).unwrap_or_else(|| "client.admin".into());
    let conf = Conf::new(&name, options.cluster.as_deref().unwrap_or("ceph")).map_err(to_fail)?;
    conf.read_optional_file(options.conf.as_deref()).map_err(to_fail)?.iter().for_each(|line| aside(line));
    conf.read_env().map_err(to_fail)?;
    conf.set_all(Source::CmdLine, given).map_err(to_fail)?;
    Ok(conf)
}

/// Finds pool, PG and snapshot that the options name.
async fn open(work: &mut Work<'_>) -> Result<(), Fail> {
    let o = &work.options;
    work.object = o.name_file.as_ref().map(word_of).transpose()?;
    if o.create {
        let Some(name) = &o.pool else {
            aside("--create-pool requested but pool_name was not specified!");
            return Err(Fail::Usage);
        };
        let made = monitors::create_pool(&work.cluster, name, None).await;
        made.map_err(|e| Fail::with(format_args!("error creating pool {name}"), e))?;
    }

    let opened = match &o.pool {
        Some(name) => {
            let pool = work.cluster.pool(name).await;
            Some(pool.map_err(|e| Fail::with(format_args!("error opening pool {name}"), e))?)
        }
        None => None,
    };

    if let Some(text) = &o.pg {
        let pg: Option<PgId> = text.parse().ok();
        let pg = pg.filter(|pg| opened.as_ref().is_none_or(|p| p.id == pg.pool));
        let pg = pg.ok_or_else(|| Fail::Message("invalid pgid".into()))?;
        if work.cluster.map().pool(pg.pool).is_none() {
            return Err(Fail::with(format_args!("error opening pool with id {}", pg.pool), Errno::ENOENT));
        }
        work.pg = Some(pg);
    }

    let Some(mut pool) = opened else {
        let lacks = |option| Err(Fail::Message(format!("pool name must be specified with --{option}")));
        return match o {
            Options { snap: Some(_), .. } => lacks("snap"),
            Options { locator: Some(_), .. } => lacks("object-locator"),
            Options { nspace: Some(_), .. } => lacks("namespace"),
            Options { snap_id: Some(_), .. } => lacks("snapid"),
            _ => Ok(()),
        };
    };

    let name = o.pool.clone().unwrap_or_default();
    if let Some(snap) = &o.snap {
        let found = pool.snap_named(snap);
        pool.snap = found.map_err(|e| Fail::with(format_args!("error looking up snap '{snap}'"), e))?;
    } else if let Some(id) = o.snap_id {
        pool.snap = SnapId(id);
    }

    pool.key = bytes_of(o.locator.as_ref());
    pool.nspace = bytes_of(o.nspace.as_ref());
    if pool.snap != SnapId::HEAD {
        let map = work.cluster.map();
        let snap = map.pool(pool.id).and_then(|p| p.snaps.get(&pool.snap));
        let missing = || Fail::Message(format!("snapid {} doesn't exist in pool {name}", pool.snap.0));
        writeln!(work.out, "selected snap {} '{}'", pool.snap.0, snap.ok_or_else(missing)?.name)?;
    }

    work.align_op_size(pool.id);
    work.pool = Some((name, pool));
    Ok(())
}

async fn command(w: &mut Work<'_>) -> Result<(), Fail> {
    let command = w.words[0].clone();
    match command.text()? {
        "lspools" => pools::lspools(w),
        "df" => pools::df(w).await,
        "ls" => pools::ls(w).await,
        "cppool" => pools::cppool(w).await,
        "purge" => cleanup::purge(w).await,
        "export" => dump::export(w).await,
        "import" => dump::import(w).await,
        "list-inconsistent-pg" => pools::inconsistent_pgs(w).await,
        "list-inconsistent-obj" => inconsistent::list(w, false).await,
        "list-inconsistent-snapset" => inconsistent::list(w, true).await,
        "get" => objects::get(w).await,
        "put" => put::put(w).await,
        "append" => put::append(w).await,
        "truncate" => objects::truncate(w).await,
        "create" => objects::create(w).await,
        "touch" => objects::touch(w).await,
        "rm" => objects::rm(w).await,
        "cp" => objects::cp(w).await,
        "stat" => objects::stat(w, false).await,
        "stat2" => objects::stat(w, true).await,
        "mapext" => objects::mapext(w).await,
        "set-alloc-hint" => objects::alloc_hint(w).await,
        "listxattr" => xattr::list(w).await,
        "getxattr" => xattr::get(w).await,
        "setxattr" => xattr::set(w).await,
        "rmxattr" => xattr::remove(w).await,
        "listomapkeys" => omap::keys(w).await,
        "listomapvals" => omap::values(w).await,
        "getomapval" => omap::get(w).await,
        "setomapval" => omap::set(w).await,
        "rmomapkey" => omap::remove(w).await,
        "clearomap" => omap::clear(w).await,
        "getomapheader" => omap::get_header(w).await,
        "setomapheader" => omap::set_header(w).await,
        "lssnap" => snaps::list(w),
        "mksnap" => snaps::create(w).await,
        "rmsnap" => snaps::remove(w).await,
        "rollback" => snaps::rollback(w).await,
        "listsnaps" => snaps::of_object(w).await,
        "lock" => lock::run(w).await,
        "watch" => watch::watch(w).await,
        "notify" => watch::notify(w).await,
        "listwatchers" => watch::list(w).await,
        "bench" => bench::run(w).await,
        "cleanup" => cleanup::run(w).await,
        other => {
            let text = format!("unrecognized command {other}; -h or --help for usage");
            Err(Fail::Number(text, Errno::EINVAL))
        }
    }
}
