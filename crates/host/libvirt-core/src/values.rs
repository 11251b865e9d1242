//! Values inside calls and answers: how libvirt names domains and secrets, and its parameters with types.

use crate::xdr::{BadBytes, Reader, Writer, Xdr, record};
use uuid::Uuid;

record! {
    /// How calls name a domain. The daemon looks for the UUID.
    DomainRef {
        name: String,
        /// Its UUID: the server's id.
        uuid: Uuid,
        /// A number while it runs, else -1.
        id: i32,
    }
}

record! {
    /// How calls name a secret.
    SecretRef {
        uuid: Uuid,
        /// 2 for Ceph.
        usage_type: i32,
        /// Its usage's name.
        usage: String,
    }
}

record! {
    /// A parameter with its name.
    Param {
        /// Its name, such as `state.state`.
        field: String,
        value: Value,
    }
}

record! {
    /// Parameters of one domain.
    Record {
        domain: DomainRef,
        /// Those that were asked for.
        params: Vec<Param>,
    }
}

record! {
    /// A disk as QEMU sees it.
    BlockInfo {
        /// Highest byte written.
        allocation: u64,
        /// Bytes that the guest sees.
        capacity: u64,
        /// Bytes that the host gives.
        physical: u64,
    }
}

impl Record {
    /// A whole number among the parameters.
    pub fn number(&self, field: &str) -> Option<i64> {
        match self.params.iter().find(|p| p.field == field)?.value {
            Value::Int(n) | Value::Bool(n) => Some(n.into()),
            Value::Uint(n) => Some(n.into()),
            Value::Long(n) => Some(n),
            Value::Ulong(n) => i64::try_from(n).ok(),
            Value::Double(_) | Value::Text(_) => None,
        }
    }
}

/// A parameter's value.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    Int(i32),
    Uint(u32),
    Long(i64),
    Ulong(u64),
    Double(f64),
    Bool(i32),
    Text(String),
}

impl Xdr for Value {
    fn put(&self, out: &mut Writer) {
        match self {
            Value::Int(v) => (1i32, *v).put(out),
            Value::Uint(v) => (2i32, *v).put(out),
            Value::Long(v) => (3i32, *v).put(out),
            Value::Ulong(v) => (4i32, *v).put(out),
            Value::Double(v) => (5i32, *v).put(out),
            Value::Bool(v) => (6i32, *v).put(out),
            Value::Text(v) => {
                7i32.put(out);
                v.put(out);
            }
        }
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, BadBytes> {
        Ok(match i32::take(from)? {
            1 => Value::Int(Xdr::take(from)?),
            2 => Value::Uint(Xdr::take(from)?),
            3 => Value::Long(Xdr::take(from)?),
            4 => Value::Ulong(Xdr::take(from)?),
            5 => Value::Double(Xdr::take(from)?),
            6 => Value::Bool(Xdr::take(from)?),
            7 => Value::Text(Xdr::take(from)?),
            other => return Err(BadBytes::Unknown(other, "type of a parameter")),
        })
    }
}

/// The host's processors and memory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeInfo {
    /// Such as `x86_64`.
    pub model: String,
    pub memory_kib: u64,
    /// Processors that are in use.
    pub cpus: i32,
    /// Their speed.
    pub mhz: i32,
    /// NUMA nodes.
    pub nodes: i32,
    /// Sockets in a node.
    pub sockets: i32,
    /// Cores in a socket.
    pub cores: i32,
    /// Threads in a core.
    pub threads: i32,
}

/// Letters of a model; each travels as a number.
const MODEL_LETTERS: usize = 32;

impl Xdr for NodeInfo {
    fn put(&self, out: &mut Writer) {
        let letters = self.model.bytes().chain(std::iter::repeat(0)).take(MODEL_LETTERS);
        letters.for_each(|b| i32::from(b).put(out));
        self.memory_kib.put(out);
        let numbers = [self.cpus, self.mhz, self.nodes, self.sockets, self.cores, self.threads];
        numbers.iter().for_each(|n| n.put(out));
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, BadBytes> {
        let mut model = Vec::new();
        for _ in 0..MODEL_LETTERS {
            // (A letter is a `char`, which C may have with a sign.)
            model.push(i32::take(from)? as u8);
        }

        let end = model.iter().position(|b| *b == 0).unwrap_or(model.len());
        Ok(NodeInfo {
            model: String::from_utf8_lossy(&model[..end]).into_owned(),
            memory_kib: Xdr::take(from)?,
            cpus: Xdr::take(from)?,
            mhz: Xdr::take(from)?,
            nodes: Xdr::take(from)?,
            sockets: Xdr::take(from)?,
            cores: Xdr::take(from)?,
            threads: Xdr::take(from)?,
        })
    }
}
