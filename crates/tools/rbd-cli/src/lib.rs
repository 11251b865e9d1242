//! `loligo rbd …`: the command line tool for block images, with the words, output and exit codes of stock's
//! `rbd` 16.2.
//!
//! It runs over loligo's own client (`rados`, `rbd-core`), on one thread. [`table`] has the commands,
//! [`args`] reads the command line, [`spec`] the names in it. Each other file has the commands of one topic.

mod args;
mod bench;
mod call;
mod config;
mod copy;
mod device;
mod encryption;
mod export;
mod fail;
mod group;
mod help;
mod holders;
mod image;
mod import;
mod info;
mod list;
mod lock;
mod merge;
mod meta;
mod migration;
mod mirror;
mod pool;
mod print;
mod settings;
mod snap;
mod spec;
mod table;
mod trash;
mod undo;
mod usage;
mod watch;

use call::Call;
use fail::{Done, Fail};
use runtime::say::aside;
use types::Errno;

/// The program, with its arguments [`runtime::escaped`]; answers its exit code.
pub fn run(words: Vec<String>) -> i32 {
    match tried(words) {
        Ok(()) => 0,
        Err(fail) => {
            if !fail.text.is_empty() {
                aside(&fail.text);
            }
            fail.code
        }
    }
}

fn tried(words: Vec<String>) -> Done {
    let (conf, warnings, words) = settings::read(words)?;
    if let [one] = &words[..]
        && (one == "-v" || one == "--version")
    {
        return print::say(runtime::VERSION);
    }

    let wants_help = words.iter().take_while(|w| *w != "--").any(|w| w == "-h" || w == "--help");
    if wants_help || words.is_empty() || words[0] == "help" {
        let about = words.iter().filter(|w| !w.starts_with('-') && *w != "help").cloned().collect();
        return help::show(about);
    }

    let args = match args::parse(&words) {
        Ok(args) => args?,
        Err(plain) => return refuse(&plain),
    };
    warnings.iter().for_each(|line| aside(line));

    let _logging = runtime::Log::on_this_thread(&conf.config());
    let rt = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let rt = rt.map_err(|e| Fail { text: format!("rbd: {e}"), code: 1 })?;
    let done = tokio::task::LocalSet::new().block_on(&rt, dispatch(&Call::new(args, conf)));

    // (A thread may still wait for input that nobody needs any more.)
    rt.shutdown_background();
    runtime::asok::remove_files();
    done
}

/// Why there is no such command.
fn refuse(words: &[String]) -> Done {
    let begins = |name: &str| {
        name.split(' ').zip(words).all(|(a, b)| a == b) && name.split(' ').count() <= words.len()
    };
    match table::REFUSED.iter().find(|(name, _)| begins(name)) {
        Some((_, why)) => Err(Fail::new(Errno::EOPNOTSUPP, format!("rbd: {why}"))),
        None => {
            aside(&format!("error: unknown option '{}'\n", words.join(" ")));
            help::show(Vec::new())?;
            Err(Fail { text: String::new(), code: 1 })
        }
    }
}

async fn dispatch(call: &Call) -> Done {
    match call.args.command.words {
        "bench" => bench::bench(call).await,
        "children" => list::children(call).await,
        "clone" => copy::clone(call).await,
        "config global get" => config::global_get(call).await,
        "config global list" => config::global_list(call).await,
        "config global remove" => config::global_remove(call).await,
        "config global set" => config::global_set(call).await,
        "config image get" => config::image_get(call).await,
        "config image list" => config::image_list(call).await,
        "config image remove" => config::image_remove(call).await,
        "config image set" => config::image_set(call).await,
        "config pool get" => config::pool_get(call).await,
        "config pool list" => config::pool_list(call).await,
        "config pool remove" => config::pool_remove(call).await,
        "config pool set" => config::pool_set(call).await,
        "copy" => copy::copy(call).await,
        "create" => image::create(call).await,
        "deep copy" => copy::deep_copy(call).await,
        "device list" | "device ls" => device::list(call),
        "device map" => device::map(call).await,
        "device unmap" => device::unmap(call).await,
        "diff" => usage::diff(call).await,
        "disk-usage" => usage::disk_usage(call).await,
        "encryption format" => encryption::format(call).await,
        "export" => export::export(call).await,
        "export-diff" => export::export_diff(call).await,
        "feature disable" => image::feature(call, false).await,
        "feature enable" => image::feature(call, true).await,
        "flatten" => copy::flatten(call).await,
        "group create" => group::create(call).await,
        "group image add" => group::image_add(call).await,
        "group image list" => group::image_list(call).await,
        "group image remove" => group::image_remove(call).await,
        "group list" => group::list(call).await,
        "group remove" => group::remove(call).await,
        "group rename" => group::rename(call).await,
        "group snap create" => group::snap_create(call).await,
        "group snap list" => group::snap_list(call).await,
        "group snap remove" => group::snap_remove(call).await,
        "group snap rename" => group::snap_rename(call).await,
        "group snap rollback" => group::snap_rollback(call).await,
        "image-meta get" => meta::get(call).await,
        "image-meta list" => meta::list(call).await,
        "image-meta remove" => meta::remove(call).await,
        "image-meta set" => meta::set(call).await,
        "import" => import::import(call).await,
        "import-diff" => import::import_diff(call).await,
        "info" => info::info(call).await,
        "list" => list::list(call).await,
        "lock add" => lock::add(call).await,
        "lock list" => lock::list(call).await,
        "lock remove" => lock::remove(call).await,
        "merge-diff" => merge::merge_diff(call),
        "migration abort" => migration::abort(call).await,
        "migration commit" => migration::commit(call).await,
        "migration execute" => migration::execute(call).await,
        "migration prepare" => migration::prepare(call).await,
        "namespace create" => pool::namespace_create(call).await,
        "namespace list" => pool::namespace_list(call).await,
        "namespace remove" => pool::namespace_remove(call).await,
        "object-map check" => image::object_map(call, true).await,
        "object-map rebuild" => image::object_map(call, false).await,
        "pool init" => pool::init(call).await,
        "pool stats" => pool::stats(call).await,
        "remove" => image::remove(call).await,
        "rename" => image::rename(call).await,
        "resize" => image::resize(call).await,
        "snap create" => snap::create(call).await,
        "snap limit clear" => snap::limit(call, true).await,
        "snap limit set" => snap::limit(call, false).await,
        "snap list" => snap::list(call).await,
        "snap protect" => snap::protect(call).await,
        "snap purge" => snap::purge(call).await,
        "snap remove" => snap::remove(call).await,
        "snap rename" => snap::rename(call).await,
        "snap rollback" => snap::rollback(call).await,
        "snap unprotect" => snap::unprotect(call).await,
        "sparsify" => image::sparsify(call).await,
        "status" => list::status(call).await,
        "trash list" => trash::list(call).await,
        "trash move" => trash::mv(call).await,
        "trash purge" => trash::purge(call).await,
        "trash remove" => trash::remove(call).await,
        "trash restore" => trash::restore(call).await,
        "watch" => watch::watch(call).await,
        other if other.starts_with("mirror ") => mirror::run(call).await,
        other => Err(Fail::new(Errno::EOPNOTSUPP, format!("rbd: {other} is not here"))),
    }
}
