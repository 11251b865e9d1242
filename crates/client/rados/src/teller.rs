//! Sessions for commands to the manager and to other daemons.

use crate::{Conf, ConnectError};
use monc::{CommanderError, Login, TellClient};
use std::rc::Rc;
use types::Errno;

impl Conf {
    /// Logs in for commands. Must run inside a `LocalSet`.
    pub async fn teller(&self) -> Result<TellClient, Errno> {
        let (key, missing_keyring) = self.login_key().map_err(|e| ConnectError::from(e).errno())?;
        let login = Login::configured(&self.config(), self.name.clone(), key).map_err(|_| Errno::ENOENT)?;
        TellClient::login(login, Rc::new(runtime::System)).await.map_err(|e| match e {
            CommanderError::Denied if missing_keyring.is_some() => Errno::ENOENT,
            CommanderError::Denied => Errno::EACCES,
            _ => Errno::ETIMEDOUT,
        })
    }
}
