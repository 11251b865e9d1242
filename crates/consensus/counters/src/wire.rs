//! The messages of clients of the counters, and their identity.

use denc::{Decode, Decoder, DencError, Encode, Encoder};
use replica::{Identity, wire::text};

/// Longest name of a counter.
const NAME_MAX: usize = 255;

/// Add to a counter; answered by [`Sum`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Add {
    /// Its name. A new one begins at 0.
    pub counter: String,
    /// How much.
    pub by: u64,
}

/// Read a counter; answered by [`Sum`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Read {
    /// Its name.
    pub counter: String,
}

/// The sum of a counter. `None`: it would not fit, and nothing was added.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sum(pub Option<u64>);

/// A client: a number that only it can have, as its member saw it proven.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Caller(pub u64);

impl Identity for Caller {
    fn is_same(&self, other: &Caller) -> bool {
        self == other
    }
}

fn name(d: &mut Decoder<'_>) -> Result<String, DencError> {
    let name = text(d, "counter")?;
    match name.len() {
        1..=NAME_MAX => Ok(name),
        n => Err(DencError::Invalid { what: "length of a counter's name", value: n as u64 }),
    }
}

impl Encode for Add {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.put(&self.counter);
            e.u64(self.by);
        });
    }
}

impl Decode for Add {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("add", 1)?;
        Ok(Add { counter: name(&mut d)?, by: d.u64()? })
    }
}

impl Encode for Read {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| e.put(&self.counter));
    }
}

impl Decode for Read {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("read", 1)?;
        Ok(Read { counter: name(&mut d)? })
    }
}

impl Encode for Sum {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| e.put(&self.0));
    }
}

impl Decode for Sum {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("sum", 1)?;
        Ok(Sum(d.get()?))
    }
}

impl Encode for Caller {
    fn encode(&self, e: &mut Encoder) {
        e.u64(self.0);
    }
}

impl Decode for Caller {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        Ok(Caller(d.u64()?))
    }
}

replica::member_messages! {
    Add = 0x4180, "add";
    Read = 0x4181, "read";
    Sum = 0x4182, "sum";
}
