//! Changes of the registry for IAM: account numbers, directories with their keys, and projects' members.

use crate::error::{Error, Result};
use crate::iam::{ACCOUNT_DIGITS, Directory, is_account_number};
use crate::records::User;
use crate::registry::{Update, key};
use crate::store::Store;

const MEMBERS_MAX: usize = 1000;

impl Update<'_> {
    /// Stores a directory, and points its access keys at its owner. It fails if another user has one of them.
    pub async fn put_directory(&mut self, new: &Directory) -> Result<()> {
        let old: Directory = self.get(&key::iam(&new.account)).await?.unwrap_or_default();
        let old_keys = old.access_keys();
        let new_keys = new.access_keys();

        for access in old_keys.difference(&new_keys) {
            self.remove(&key::access(access));
        }
        for access in new_keys.difference(&old_keys) {
            if self.get::<String>(&key::access(access)).await?.is_some() {
                return Err(Error::PreconditionFailed);
            }
            self.put(&key::access(access), &new.owner);
        }

        self.put(&key::iam(&new.account), new);
        Ok(())
    }

    /// Removes a directory with its access keys.
    pub async fn remove_directory(&mut self, account: &str) -> Result<()> {
        self.put_directory(&Directory { account: account.to_owned(), ..Directory::default() }).await?;
        self.remove(&key::iam(account));
        Ok(())
    }
}

impl Store {
    /// Gives a user an account number and an empty directory, unless it has them. An id of twelve digits is
    /// its own number, so that ARNs can move here from another store.
    pub async fn open_account(&self, id: &str) -> Result<User> {
        self.require_level_4("IAM").await?;

        let open = async |update: &mut Update<'_>| {
            let mut user: User = update.get(&key::user(id)).await?.ok_or(Error::NoSuchUser)?;
            if user.account.is_some() {
                return Ok(user);
            }

            let mut account = id.to_owned();
            while !self.is_free_account(update, &account).await? {
                account = format!("{:012}", self.io.draw() % 10u64.pow(ACCOUNT_DIGITS as u32));
            }

            user.account = Some(account.clone());
            update.put(&key::user(id), &user);
            update
                .put_directory(&Directory { account, owner: id.to_owned(), ..Directory::default() })
                .await?;
            Ok::<_, Error>(user)
        };
        let user = self.registry.update(open).await?;
        self.registry.refresh().await?;
        Ok(user)
    }

    /// A tenant's name has the same place in an ARN, so no account may have it.
    async fn is_free_account(&self, update: &mut Update<'_>, account: &str) -> Result<bool> {
        Ok(is_account_number(account)
            && update.get::<Directory>(&key::iam(account)).await?.is_none()
            && self.registry.list::<User>(&key::user(&format!("{account}$")), "", 1).await?.is_empty())
    }

    /// Notes that a project has a member, whom policies may then name. It does nothing below level 4.
    pub async fn note_member(&self, project: &str, member: &str) -> Result<()> {
        if !self.has_level_4().await? {
            return Ok(());
        }

        let add = async |update: &mut Update<'_>| {
            let mut user: User = update.get(&key::user(project)).await?.ok_or(Error::NoSuchUser)?;
            if user.members.len() < MEMBERS_MAX && user.members.insert(member.to_owned()) {
                update.put(&key::user(project), &user);
            }
            Ok(())
        };
        self.registry.update(add).await
    }
}
