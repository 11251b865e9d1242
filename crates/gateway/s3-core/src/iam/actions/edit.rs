//! [`Edit`]: one call's work on a directory, from finding its entity and checking its right.

use crate::call::Call;
use crate::clock;
use crate::error::{Code, Error, Result};
use crate::iam::account::{Kind, no_such};
use crate::iam::credentials::new_id;
use crate::iam::query::{Parameters, invalid};
use crate::request::encode;
use s3_store::iam::{Directory, Entity};
use s3_store::records::Config;
use serde_json::{Value, json};

/// Of each kind.
pub const ENTITIES_MAX: usize = 1000;
const PATH_BYTES_MAX: usize = 512;

/// What a call is about.
#[derive(Clone, Copy)]
pub enum Target {
    All,
    /// The handler finds it made, with a name and a path.
    New,
    One,
    /// Without `UserName`, who has sent the call.
    OneOrSender,
}

pub struct Edit<'a> {
    pub call: &'a Call,
    pub config: &'a Config,
    pub parameters: &'a Parameters,
    pub action: &'static str,
    pub kind: Kind,
    pub directory: Directory,
    /// Of the selected entity.
    pub name: Option<String>,
}

pub fn check_limit(count: usize, max: usize, what: &str) -> Result<()> {
    if count > max {
        return Err(Error::new(Code::LimitExceeded, format!("There may be at most {max} {what}.")));
    }
    Ok(())
}

pub fn tags(entity: &Entity) -> impl Iterator<Item = (String, Value)> {
    entity.tags.iter().map(|(key, value)| (key.clone(), json!({"Key": key, "Value": value})))
}

fn account_has_no_keys() -> Error {
    invalid("The call needs UserName. An account's own keys come from the operator, or from the cloud.")
}

impl Edit<'_> {
    pub fn authorize(&self, arn: &str) -> Result<()> {
        self.call.check_in_account("iam", self.action, arn)
    }

    pub fn arn(&self, entity: &Entity) -> String {
        self.kind.arn(&self.directory.account, entity)
    }

    /// Finds or makes the call's entity. Only who has the right learns whether it exists.
    pub fn select(&mut self, target: Target) -> Result<()> {
        let title = self.kind.title();
        let name = match target {
            Target::All => {
                return self.authorize(&self.arn(&Entity { path: "/".into(), ..Entity::default() }));
            }
            Target::New => return self.insert(self.new_entity()?),
            Target::One if matches!(self.kind, Kind::Policy | Kind::Provider) => {
                let arn = self.parameters.need(&format!("{title}Arn"))?;
                self.authorize(arn)?;
                self.name = Some(self.kind.with_arn(&self.directory, arn)?.name.clone());
                return Ok(());
            }
            Target::One => self.parameters.need(&format!("{title}Name"))?,
            Target::OneOrSender => match (self.parameters.get("UserName"), &self.call.who.actor) {
                (Some(name), _) => name,
                (None, Some(actor)) => {
                    actor.name.as_deref().ok_or_else(|| invalid("A role must give UserName."))?
                }
                (None, None) => return self.authorize("*"),
            },
        };

        let absent = Entity { name: name.to_owned(), path: "/".into(), ..Entity::default() };
        let found = self.kind.named(&self.directory, name);
        self.authorize(&self.arn(found.as_deref().unwrap_or(&absent)))?;
        self.name = Some(found?.name.clone());
        Ok(())
    }

    fn new_entity(&self) -> Result<Entity> {
        let (name, path) = if self.kind == Kind::Provider {
            let parts = self.parameters.need("Url")?.split_once("://");
            (parts.ok_or_else(|| invalid("Url begins with https://."))?.1.to_owned(), None)
        } else {
            (self.new_name(&format!("{}Name", self.kind.title()))?, self.new_path("Path")?)
        };

        let prefix = match self.kind {
            Kind::User => "AIDA",
            Kind::Group => "AGPA",
            Kind::Role => "AROA",
            Kind::Policy | Kind::Provider => "ANPA",
        };
        Ok(Entity {
            id: new_id(&*self.call.store.io, prefix),
            name,
            path: path.unwrap_or_else(|| "/".to_owned()),
            created: self.call.store.now(),
            creator: self.call.who.arn().unwrap_or_default(),
            ..Entity::default()
        })
    }

    pub fn new_name(&self, parameter: &str) -> Result<String> {
        let bytes_max = if matches!(self.kind, Kind::User | Kind::Role) { 64 } else { 128 };
        self.parameters.name(parameter, bytes_max).map(str::to_owned)
    }

    pub fn new_path(&self, parameter: &str) -> Result<Option<String>> {
        let Some(path) = self.parameters.get(parameter) else { return Ok(None) };
        let is_plain = path.bytes().all(|byte| byte.is_ascii_graphic() && !b"*?:$".contains(&byte));
        if !is_plain || !path.starts_with('/') || !path.ends_with('/') || path.len() > PATH_BYTES_MAX {
            return Err(invalid(format!(
                "{parameter} begins and ends with a slash, and has up to {PATH_BYTES_MAX} bytes without *?:$."
            )));
        }
        Ok(Some(path.to_owned()))
    }

    /// Adds an entity and selects it, if the sender has the call's right to its ARN.
    pub fn insert(&mut self, entity: Entity) -> Result<()> {
        self.authorize(&self.arn(&entity))?;
        let key = self.kind.key(&entity.name);
        if self.directory.entities.contains_key(&key) {
            let message = format!("A {} with the name {} exists.", self.kind.label(), entity.name);
            return Err(Error::new(Code::EntityAlreadyExists, message));
        }

        self.name = Some(entity.name.clone());
        self.directory.entities.insert(key, entity);
        check_limit(self.kind.all(&self.directory).count(), ENTITIES_MAX, "entities of a kind")
    }

    pub fn entity(&self) -> Result<&Entity> {
        self.kind.named(&self.directory, self.name.as_ref().ok_or_else(account_has_no_keys)?)
    }

    pub fn entity_mut(&mut self) -> Result<&mut Entity> {
        let name = self.name.clone().ok_or_else(account_has_no_keys)?;
        self.named_mut(self.kind, &name)
    }

    pub fn named_mut(&mut self, kind: Kind, name: &str) -> Result<&mut Entity> {
        self.directory.entities.get_mut(&kind.key(name)).ok_or_else(|| no_such(kind.label(), name))
    }

    pub fn remove(&mut self) -> Result<Entity> {
        let entity = self.entity()?.clone();
        self.directory.entities.remove(&self.kind.key(&entity.name));
        Ok(entity)
    }

    pub fn attachment_count(&self, policy_arn: &str) -> usize {
        self.directory
            .entities
            .values()
            .filter(|entity| entity.attached_policies.contains(policy_arn))
            .count()
    }

    /// An entity as IAM shows it. `CreatedBy` is ours.
    pub fn view(&self, kind: Kind, entity: &Entity) -> Value {
        let title = kind.title();
        let arn = kind.arn(&self.directory.account, entity);
        let mut view = json!({
            format!("{title}Name"): entity.name,
            format!("{title}Id"): entity.id,
            "Arn": arn,
            "Path": entity.path,
            "CreateDate": clock::iso(entity.created),
            "CreatedBy": entity.creator,
        });

        if !entity.description.is_empty() {
            view["Description"] = entity.description.as_str().into();
        }
        if !entity.tags.is_empty() {
            view["Tags"] = tags(entity).map(|(_, tag)| tag).collect();
        }
        if kind == Kind::Role {
            view["AssumeRolePolicyDocument"] = encode(&entity.role.trust_policy).into();
            view["MaxSessionDuration"] = entity.role.max_session_seconds.into();
        }
        if let Some(newest) = entity.policy.versions.values().next_back() {
            view["DefaultVersionId"] = format!("v{}", entity.policy.default_version).into();
            view["AttachmentCount"] = self.attachment_count(&arn).into();
            view["PermissionsBoundaryUsageCount"] = 0.into();
            view["IsAttachable"] = true.into();
            view["UpdateDate"] = clock::iso(newest.created).into();
        }
        view
    }

    /// A page of the entities of a kind that pass a test.
    pub fn page(&self, kind: Kind, is_wanted: impl Fn(&Entity) -> bool) -> Result<Value> {
        let element = if kind == Kind::Policy { "Policies".to_owned() } else { format!("{}s", kind.title()) };
        let wanted = kind.all(&self.directory).filter(|entity| is_wanted(entity));
        self.parameters.page(&element, wanted.map(|entity| (kind.key(&entity.name), self.view(kind, entity))))
    }
}
