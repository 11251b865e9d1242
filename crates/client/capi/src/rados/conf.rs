//! Making a client, and its configuration.

use crate::ffi::{Handle, List, Out, OutBuffer, Text, answer};
use crate::rados::Client;
use rados::{Conf, ConfError, Errno};
use runtime::Source;
use runtime::config::SetError;
use std::ffi::c_int;
use std::sync::Arc;

/// `librados.h` calls it 3.0.0.
const VERSION: (c_int, c_int, c_int) = (3, 0, 0);

#[unsafe(no_mangle)]
extern "C" fn rados_version(major: Out<c_int>, minor: Out<c_int>, extra: Out<c_int>) {
    major.set(VERSION.0);
    minor.set(VERSION.1);
    extra.set(VERSION.2);
}

fn create(to: Out<Handle<Client>>, cluster: &Text, name: &str) -> Result<c_int, Errno> {
    let cluster = cluster.given().filter(|c| !c.is_empty()).unwrap_or(b"ceph");
    let cluster = std::str::from_utf8(cluster).map_err(|_| Errno::EINVAL)?;
    let conf = Conf::new(name, cluster).map_err(|_| Errno::EINVAL)?;

    // As in stock, what the environment says wrong is left out.
    drop(conf.read_env());
    to.needed()?.set(Handle::new(Arc::new(Client::new(conf))));
    Ok(0)
}

#[unsafe(no_mangle)]
extern "C" fn rados_create(to: Out<Handle<Client>>, id: Text) -> c_int {
    answer(|| {
        let id = if id.given().is_some() { id.str()? } else { "admin" };
        create(to, &Text::NONE, &format!("client.{id}"))
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_create2(to: Out<Handle<Client>>, cluster: Text, name: Text, _flags: u64) -> c_int {
    answer(|| create(to, &cluster, name.str()?))
}

/// A context is a client here, whose configuration the new one gets.
#[unsafe(no_mangle)]
extern "C" fn rados_create_with_context(to: Out<Handle<Client>>, context: Handle<Client>) -> c_int {
    answer(|| {
        let conf = context.get()?.conf().clone();
        to.needed()?.set(Handle::new(Arc::new(Client::new(conf))));
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_cct(client: Handle<Client>) -> Handle<Client> {
    client
}

/// Options that a connected client takes although stock's table says that they are for the start.
const AT_ANY_TIME: &[&str] = &["key", "keyfile", "keyring", "log_file"];

impl Client {
    /// Sets an option for the program. EPERM when the client is connected, and it would have no effect.
    fn set_option(&self, name: &str, value: &str) -> Result<(), Errno> {
        let set = || self.conf().set(name, value).map_err(|e| errno_of(&e.into()));
        let Ok(cluster) = self.cluster() else { return set() };
        let is_late = types::options::find(name).is_some_and(|o| !o.runtime) && !AT_ANY_TIME.contains(&name);
        if is_late && self.conf().get(name).as_deref() != Some(value) {
            return Err(Errno::EPERM);
        }

        set()?;
        let names = [name.to_owned()];
        cluster.post(move |local| local.options_changed(&names));
        Ok(())
    }
}

fn errno_of(e: &ConfError) -> Errno {
    match e {
        ConfError::NoFile(_) | ConfError::Set(SetError::Unknown(_)) => Errno::ENOENT,
        _ => Errno::EINVAL,
    }
}

#[unsafe(no_mangle)]
extern "C" fn rados_conf_read_file(client: Handle<Client>, path: Text) -> c_int {
    answer(|| {
        let path = path.given().map(|_| path.escaped()).transpose()?;
        let conf = client.get()?.conf();
        for line in conf.read_file(path.as_deref()).map_err(|e| errno_of(&e))? {
            eprintln!("librados: {line}");
        }
        // The environment says more than a file, and was read before it.
        drop(conf.read_env());
        Ok(0)
    })
}

/// Takes our options out of a command line; answers the indexes of the other arguments.
fn parse_argv(client: &Client, words: &[Text]) -> Result<Vec<usize>, Errno> {
    let texts = words.iter().map(Text::escaped).collect::<Result<Vec<_>, _>>()?;
    let (options, rest) = rados::take_options(texts.clone());
    client.conf().set_all(Source::CmdLine, &options).map_err(|e| errno_of(&e))?;
    let mut left = rest.iter().peekable();
    let is_left = |(_, text): &(usize, &String)| left.next_if_eq(text).is_some();
    Ok(texts.iter().enumerate().filter(is_left).map(|(at, _)| at).collect())
}

#[unsafe(no_mangle)]
extern "C" fn rados_conf_parse_argv(client: Handle<Client>, argc: c_int, argv: List<Text>) -> c_int {
    answer(|| {
        let count = usize::try_from(argc).map_err(|_| Errno::EINVAL)?;
        // (The first argument is the program's name.)
        parse_argv(client.get()?, argv.items(count)?.get(1..).unwrap_or_default()).map(|_| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_conf_parse_argv_remainder(
    client: Handle<Client>,
    argc: c_int,
    argv: List<Text>,
    remainder: Out<Text>,
) -> c_int {
    answer(|| {
        let count = usize::try_from(argc).map_err(|_| Errno::EINVAL)?;
        let words = argv.items(count)?;
        let rest = parse_argv(client.get()?, words)?;
        for at in 0..count {
            remainder.at(at).set(rest.get(at).map_or(Text::NONE, |from| words[*from]));
        }
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_conf_parse_env(client: Handle<Client>, variable: Text) -> c_int {
    answer(|| {
        let variable = if variable.given().is_some() { variable.str()? } else { "CEPH_ARGS" };
        drop(client.get()?.conf().read_env_args(variable));
        Ok(0)
    })
}

/// An option's name. Dashes are for command lines only, as in stock.
fn option_name(of: &Text) -> Result<&str, Errno> {
    of.str().and_then(|name| if name.contains('-') { Err(Errno::ENOENT) } else { Ok(name) })
}

#[unsafe(no_mangle)]
extern "C" fn rados_conf_set(client: Handle<Client>, option: Text, value: Text) -> c_int {
    answer(|| client.get()?.set_option(option_name(&option)?, &value.escaped()?).map(|()| 0))
}

#[unsafe(no_mangle)]
extern "C" fn rados_conf_get(client: Handle<Client>, option: Text, to: OutBuffer, size: usize) -> c_int {
    answer(|| {
        let value = client.get()?.conf().get(option_name(&option)?).ok_or(Errno::ENOENT)?;
        to.fill_text(size, &runtime::escaped::to_bytes(&value)).map(|()| 0).map_err(|e| match e {
            Errno::ERANGE => Errno::ENAMETOOLONG,
            e => e,
        })
    })
}
