//! What a class is: a name and its [`Method`]s. Each class is a table in a file of its own.

use crate::context::ClsContext;
use bytes::Bytes;
use types::Errno;

/// Why a method failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{errno}")]
pub struct ClsError {
    pub errno: Errno,
    /// Output that goes back with the error (reading ops only), if any.
    pub out: Option<Bytes>,
}

impl From<Errno> for ClsError {
    fn from(errno: Errno) -> Self {
        ClsError { errno, out: None }
    }
}

impl From<denc::DencError> for ClsError {
    /// Input that cannot be decoded is `EINVAL`, as in every stock class.
    fn from(_: denc::DencError) -> Self {
        ClsError { errno: Errno::EINVAL, out: None }
    }
}

/// The function of a method.
pub type MethodFn = fn(&mut dyn ClsContext, &Bytes) -> Result<Bytes, ClsError>;

/// One method of a class. Stock has a third flag, `CLS_METHOD_PROMOTE`, for cache tiers, which are absent.
#[derive(Debug, Clone, Copy)]
pub struct Method {
    pub name: &'static str,
    /// It reads the object (`CLS_METHOD_RD`): the caller needs `r` on it.
    pub reads: bool,
    /// It changes the object (`CLS_METHOD_WR`): the caller needs `w` on it.
    pub writes: bool,
    /// The code.
    pub func: MethodFn,
    /// The return value of a success: 0, but for two examples of class `hello`.
    pub returns: i32,
}

impl Method {
    /// One that reads.
    pub(crate) const fn r(name: &'static str, func: MethodFn) -> Method {
        Method { name, reads: true, writes: false, func, returns: 0 }
    }

    /// One that reads and writes.
    pub(crate) const fn rw(name: &'static str, func: MethodFn) -> Method {
        Method { name, reads: true, writes: true, func, returns: 0 }
    }

    /// One that writes without reading. It may still ask whether the object is there.
    pub(crate) const fn w(name: &'static str, func: MethodFn) -> Method {
        Method { name, reads: false, writes: true, func, returns: 0 }
    }

    pub(crate) const fn returning(self, returns: i32) -> Method {
        Method { returns, ..self }
    }
}

/// A class: a name and its methods.
#[derive(Debug, Clone, Copy)]
pub struct Class {
    pub name: &'static str,
    /// Methods, in any order.
    pub methods: &'static [Method],
}

impl Class {
    /// The method of that name; `EOPNOTSUPP` when there is none.
    pub fn method(&self, name: &[u8]) -> Result<&'static Method, Errno> {
        self.methods.iter().find(|m| m.name.as_bytes() == name).ok_or(Errno::EOPNOTSUPP)
    }
}
