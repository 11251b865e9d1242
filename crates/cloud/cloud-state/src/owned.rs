//! [`Owned`]: the records of projects and users, which a request changes only under a rule.
//!
//! A table lends a record as `&R`, and that is all that a caller who sees it gets. To store it anew or to
//! delete it takes an `R`. These records are not `Clone`, so an `R` comes only from
//! [`ToChange`](crate::ToChange), which checks a rule, or from [`Owned::for_cloud`], which says that none
//! applies.

/// The resources that a request is about, as far as rights go.
#[derive(Clone, Debug, Default)]
pub struct Target {
    /// The user that it is about, or who owns the resource.
    pub user: Option<String>,
    /// The project that it is about, or that owns the resource.
    pub project: Option<String>,
    /// The project that owns what the resource lies in, such as a port's network.
    pub parent_project: Option<String>,
    /// The domains of all resources that it is about.
    pub domains: Vec<String>,
    /// The users in its ACL.
    pub readers: Vec<String>,
    /// Its ACL shuts its project out.
    pub is_private: bool,
}

impl Target {
    /// Something of this project.
    pub fn project(id: &str) -> Target {
        Target { project: Some(id.to_owned()), ..Target::default() }
    }

    /// Something of this user.
    pub fn user(id: &str) -> Target {
        Target { user: Some(id.to_owned()), ..Target::default() }
    }
}

/// Keeps an [`Owned`] record from being `Clone`: it would then have this trait twice, which does not compile.
pub trait NotClone {}

impl<T: Clone> NotClone for T {}

/// A record that belongs to a project or a user.
pub trait Owned: NotClone + Sized {
    /// Whose it is.
    fn target(&self) -> Target;

    /// A copy for the cloud's own work: a job, an agent's report, an import, or what must follow from a
    /// change that a rule has allowed on another record. It is not for the record that a request is about.
    fn for_cloud(&self) -> Self;

    /// A second copy of one that may be changed. `&mut` proves that, since a table never lends one so.
    fn duplicate(&mut self) -> Self {
        self.for_cloud()
    }
}

/// Declares an [`Owned`] record: its struct, and then its [`Owned::target`].
macro_rules! owned {
    (
        $(#[$attribute:meta])*
        pub struct $name:ident $(<$part:ident>)? {
            $($(#[$field_attribute:meta])* pub $field:ident: $type:ty,)*
        }

        $target:item
    ) => {
        $(#[$attribute])*
        pub struct $name $(<$part>)? {
            $($(#[$field_attribute])* pub $field: $type,)*
        }

        impl $(<$part>)? $crate::owned::NotClone for $name $(<$part>)? {}

        impl $(<$part: Clone>)? $crate::Owned for $name $(<$part>)? {
            $target

            fn for_cloud(&self) -> Self {
                $name { $($field: Clone::clone(&self.$field),)* }
            }
        }
    };
}

pub(crate) use owned;
