//! [`Conf`]: a client's name and configuration, from `ceph.conf`, the environment and the command line, as
//! stock's programs read them.

use cephx::{AuthName, CryptoKey};
use msgr::auth::{METHOD_CEPHX, METHOD_NONE};
use runtime::config::SetError;
use runtime::options::Kind;
use runtime::search::{self, SearchError};
use runtime::{Config, Identity, SharedConfig, Source, escaped};
use std::path::PathBuf;
use std::sync::RwLockReadGuard;
use thiserror::Error;

/// Why there is no configuration to connect by.
#[derive(Debug, Error)]
pub enum ConfError {
    /// Not of the form `type.id`.
    #[error("{0:?} is no user's name")]
    Name(String),
    /// None of the files exists.
    #[error("no configuration file: {0}")]
    NoFile(String),
    /// A file cannot be read or understood.
    #[error("{path}: {why}")]
    File {
        /// The path of the configuration file.
        path: PathBuf,
        /// What is wrong with it.
        why: String,
    },
    /// An option cannot be set.
    #[error(transparent)]
    Set(#[from] SetError),
    /// There is no key for the user.
    #[error(transparent)]
    Key(#[from] monc::conf::ConfError),
}

/// A client's name and options. Clones are the same configuration: a client that is connected goes by it,
/// and adds what the monitors say.
#[derive(Clone, Debug)]
pub struct Conf {
    /// The cephx user that the client logs in as.
    pub name: AuthName,
    pub(crate) config: SharedConfig,
}

/// Short options of every Ceph program, beside `-c`, `-i`, `-n`, which each reads by itself.
const SHORT: &[(&str, &str)] = &[("-m", "mon_host"), ("-k", "keyring"), ("-K", "keyfile")];

/// True for an option that is a switch, false for one with a value; `None` for none of ours or stock's.
fn is_switch(name: &str) -> Option<bool> {
    let stock = || types::options::find(&types::options::normalize(name)).map(|o| o.kind == "bool");
    Config::kind_of(name).map(|k| k == Kind::Bool).or_else(stock)
}

/// Takes the options of ceph.conf out of a command line, up to a `--`. The others stay: they may be the
/// program's.
pub fn take_options(words: Vec<String>) -> (Vec<(String, String)>, Vec<String>) {
    let mut options = Vec::new();
    let mut rest = Vec::new();
    let mut words = words.into_iter().peekable();
    while let Some(word) = words.next() {
        if word == "--" {
            rest.push(word);
            rest.extend(words);
            break;
        }

        let (name, glued) = match (word.strip_prefix("--"), SHORT.iter().find(|(s, _)| word.starts_with(s))) {
            (Some(long), _) => match long.split_once('=') {
                Some((n, v)) => (n.to_owned(), Some(v.to_owned())),
                None => (long.to_owned(), None),
            },
            (None, Some((short, name))) => {
                let v =
                    Some(word[short.len()..].trim_start_matches('=').to_owned()).filter(|v| !v.is_empty());
                ((*name).to_owned(), v)
            }
            (None, None) => {
                rest.push(word);
                continue;
            }
        };

        let no = name.strip_prefix("no-").or(name.strip_prefix("no_")).filter(|n| is_switch(n) == Some(true));
        match (is_switch(&name), no) {
            (Some(true), _) => {
                // A switch may have its value behind it.
                let next = words.next_if(|v| glued.is_none() && runtime::options::parse_bool(v).is_some());
                options.push((name, glued.or(next).unwrap_or_else(|| "true".into())));
            }
            (Some(false), _) => match glued.or_else(|| words.next()) {
                Some(v) => options.push((name, v)),
                None => rest.push(word),
            },
            (None, Some(positive)) if glued.is_none() => options.push((positive.to_owned(), "false".into())),
            (None, _) => rest.push(word),
        }
    }

    (options, rest)
}

impl Conf {
    /// Stock's defaults for a user, `client.admin` for example, of a cluster, usually `ceph`.
    pub fn new(name: &str, cluster: &str) -> Result<Conf, ConfError> {
        let auth = escaped::require_utf8(name).ok().and_then(AuthName::parse);
        let auth = auth.ok_or_else(|| ConfError::Name(escaped::display(name)))?;
        let (kind, id) = name.split_once('.').unwrap_or((name, ""));
        let identity = Identity { cluster: cluster.to_owned(), ..Identity::new(kind, id) };
        Ok(Conf::of(auth, Config::new(identity)))
    }

    /// A user with these options.
    pub fn of(name: AuthName, config: Config) -> Conf {
        Conf { name, config: SharedConfig::new(config) }
    }

    /// The options as they are now. A thread that holds this must not ask for it again.
    pub fn config(&self) -> RwLockReadGuard<'_, Config> {
        self.config.borrow()
    }

    /// `client.admin` by the usual file and the environment.
    pub fn usual() -> Result<Conf, ConfError> {
        let conf = Conf::new("client.admin", "ceph")?;
        conf.read_file(None)?;
        conf.read_env()?;
        Ok(conf)
    }

    /// Reads a file: the first readable one of those that are named (with commas between), of `$CEPH_CONF`,
    /// or of the usual ones. Answers the lines that say nothing useful.
    pub fn read_file(&self, named: Option<&str>) -> Result<Vec<String>, ConfError> {
        let env = escaped::env("CEPH_CONF").filter(|c| !c.is_empty());
        let list = named.or(env.as_deref()).unwrap_or(search::DEFAULT_CONF);
        let found = search::read_conf(&self.config(), list);
        let (path, file) = found.map_err(|e| match e {
            SearchError::NotFound => ConfError::NoFile(escaped::display(&self.config().expand(list))),
            SearchError::Unusable { path, why } => ConfError::File { path, why },
        })?;
        let useless = self.config.borrow_mut().load_file(&file);
        Ok(useless.into_iter().map(|e| format!("{}: {e}", path.display())).collect())
    }

    /// The same for the tools `rados` and `rbd`. Only a file that is named must exist: options may say all.
    pub fn read_optional_file(&self, named: Option<&str>) -> Result<Vec<String>, ConfError> {
        let named = named.filter(|list| !list.is_empty());
        match self.read_file(named) {
            Err(ConfError::NoFile(list)) if named.is_none() => {
                Ok(vec![format!("did not load config file, using default settings: no file at {list}")])
            }
            read => read,
        }
    }

    /// Takes over `$CEPH_KEYRING` and the options in `$CEPH_ARGS`.
    pub fn read_env(&self) -> Result<(), ConfError> {
        self.read_env_args("CEPH_ARGS")
    }

    /// The same with the options in another variable.
    pub fn read_env_args(&self, variable: &str) -> Result<(), ConfError> {
        let (options, _) = take_options(escaped::env_words(variable));
        self.set_all(Source::Env, &options)?;
        if let Some(path) = escaped::env("CEPH_KEYRING") {
            self.config.borrow_mut().set(Source::Env, "keyring", &path)?;
        }
        Ok(())
    }

    /// Sets an option of ours or stock's for the program.
    pub fn set(&self, name: &str, value: &str) -> Result<(), SetError> {
        self.config.borrow_mut().set(Source::Override, name, value)
    }

    /// Gives an option another default. A value in a file or in the monitors' database still wins.
    pub fn set_default(&self, name: &str, value: &str) -> Result<(), SetError> {
        self.config.borrow_mut().set(Source::Default, name, value)
    }

    /// An option's value: as it was set, or stock's default. `None` when there is no such option.
    pub fn get(&self, name: &str) -> Option<String> {
        let config = self.config();
        let of_stock = types::options::find(name);
        let value = config.get(name).or_else(|| of_stock.map(|o| config.expand(o.default)))?;
        // In the form in which stock has it: `4096` for `4K`.
        Some(of_stock.and_then(|o| types::options::check(&o, &value).ok()).unwrap_or(value))
    }

    /// Sets options. Those that nobody knows are left out.
    pub fn set_all(&self, source: Source, options: &[(String, String)]) -> Result<(), ConfError> {
        let mut config = self.config.borrow_mut();
        for (k, v) in options {
            match config.set(source, k, v) {
                Err(SetError::Unknown(_)) => {}
                set => set?,
            }
        }

        Ok(())
    }

    /// The user's key; `None` where only "no authentication" is wanted.
    pub fn key(&self) -> Result<Option<CryptoKey>, ConfError> {
        let config = self.config();
        let methods = runtime::auth::client_methods(&config);
        if !methods.contains(&METHOD_CEPHX) {
            return Ok(None);
        }

        let key = config.str("key");
        let file = config.str("keyfile");
        let (text, from) = if !key.is_empty() {
            (key, PathBuf::from("key"))
        } else if !file.is_empty() {
            let path = escaped::to_path(&file);
            let bad = |e: std::io::Error| ConfError::File { path: path.clone(), why: e.to_string() };
            (std::fs::read_to_string(&path).map_err(bad)?, path)
        } else {
            return Ok(Some(monc::conf::load_key(&config, &self.name)?));
        };

        let bad = |e: cephx::CephxError| ConfError::File { path: from, why: e.to_string() };
        CryptoKey::from_base64(text.trim()).map(Some).map_err(bad)
    }

    /// The key to log in with. Without any keyring, stock tries "no authentication" where
    /// `auth_client_required` allows it. The error that comes second is the cause should the monitors refuse.
    pub fn login_key(&self) -> Result<(Option<CryptoKey>, Option<ConfError>), ConfError> {
        let may_go_without = runtime::auth::client_methods(&self.config()).contains(&METHOD_NONE);
        match self.key() {
            Err(e @ ConfError::Key(monc::conf::ConfError::NoKeyring(_))) if may_go_without => {
                Ok((None, Some(e)))
            }
            key => Ok((key?, None)),
        }
    }
}
