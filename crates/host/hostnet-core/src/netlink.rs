//! The framing of netlink messages, mostly those of nftables.

/// Lengths of `nlmsghdr`, `nfgenmsg` and `nlattr`.
pub(crate) const MESSAGE_HEADER: usize = 16;
pub(crate) const FAMILY_HEADER: usize = 4;
pub(crate) const ATTRIBUTE_HEADER: usize = 4;
/// `NFNL_SUBSYS_NFTABLES`.
const NFTABLES: u8 = 10;
/// `NFPROTO_BRIDGE`.
const BRIDGE: u8 = 7;
/// `NLMSG_ERROR`, `NLMSG_DONE`, `NFNL_MSG_BATCH_BEGIN` and `NFNL_MSG_BATCH_END`.
const ERROR: u16 = 2;
const DONE: u16 = 3;
const BEGIN: u16 = 16;
const END: u16 = 17;
/// `RTM_DELLINK`.
const DELETE_LINK: u16 = 17;
/// `NLM_F_REQUEST`, and `NLM_F_CREATE | NLM_F_APPEND`.
const REQUEST: u16 = 1;
const APPEND: u16 = 0xc00;
/// The bits of an attribute's type that are no flags.
const TYPE_MASK: u16 = 0x3fff;

fn u16_at(bytes: &[u8], offset: usize) -> Option<u16> {
    Some(u16::from_ne_bytes(*bytes.get(offset..)?.first_chunk()?))
}

/// A text as an attribute has it.
pub(crate) fn text(text: &str) -> Vec<u8> {
    text.bytes().chain([0]).collect()
}

/// One message, with its header.
#[derive(Clone, Copy)]
pub(crate) struct Message<'a>(&'a [u8]);

/// The whole messages at the start of these bytes.
pub(crate) fn messages(mut bytes: &[u8]) -> impl Iterator<Item = Message<'_>> {
    std::iter::from_fn(move || {
        let length = u32::from_ne_bytes(*bytes.first_chunk()?) as usize;
        let message = bytes.get(..length).filter(|_| length >= MESSAGE_HEADER)?;
        bytes = bytes.get(length.next_multiple_of(4)..).unwrap_or_default();
        Some(Message(message))
    })
}

/// The types and values in a list of attributes.
pub(crate) fn attributes(mut rest: &[u8]) -> impl Iterator<Item = (u16, &[u8])> {
    std::iter::from_fn(move || {
        let length = usize::from(u16_at(rest, 0)?);
        let attribute = (u16_at(rest, 2)? & TYPE_MASK, rest.get(ATTRIBUTE_HEADER..length)?);
        rest = rest.get(length.next_multiple_of(4)..).unwrap_or_default();
        Some(attribute)
    })
}

/// One request outside of a transaction.
pub(crate) fn request(kind: u16, flags: u16, family: u8, attributes: &[(u16, &[u8])]) -> Vec<u8> {
    let mut one = Batch::default();
    one.push(kind, REQUEST | flags, [family, 0, 0, 0], attributes.iter().copied());
    one.bytes
}

/// The first error number in the kernel's answers to a batch.
pub fn error(answers: &[u8]) -> Option<i32> {
    let errors = messages(answers).filter(|m| u16_at(m.0, 4) == Some(ERROR));
    let mut numbers = errors.filter_map(|m| Some(i32::from_ne_bytes(*m.0[MESSAGE_HEADER..].first_chunk()?)));
    numbers.find(|number| *number != 0).map(i32::saturating_neg)
}

/// True if notifications about devices say that one has gone, or has left its bridge.
pub fn has_deleted_link(notifications: &[u8]) -> bool {
    messages(notifications).any(|m| u16_at(m.0, 4) == Some(DELETE_LINK))
}

impl<'a> Message<'a> {
    /// True for this `NFT_MSG_*`.
    pub fn is(self, kind: u8) -> bool {
        u16_at(self.0, 4) == Some(u16::from_be_bytes([NFTABLES, kind]))
    }

    /// Types and values.
    pub fn attributes(self) -> impl Iterator<Item = (u16, &'a [u8])> {
        attributes(self.0.get(MESSAGE_HEADER + FAMILY_HEADER..).unwrap_or_default())
    }

    /// True for an error, and for the end of a dump.
    pub fn is_last(self) -> bool {
        matches!(u16_at(self.0, 4), Some(ERROR | DONE))
    }

    pub fn get(self, wanted: u16) -> Option<&'a [u8]> {
        self.attributes().find(|(kind, _)| *kind == wanted).map(|(_, value)| value)
    }

    /// An attribute that is a text.
    pub fn name(self, wanted: u16) -> Option<&'a str> {
        str::from_utf8(self.get(wanted)?.strip_suffix(b"\0")?).ok()
    }
}

/// A transaction on tables of the bridge family. The kernel answers only if it refuses it.
#[derive(Default)]
pub(crate) struct Batch {
    bytes: Vec<u8>,
    count: u32,
}

impl Batch {
    fn push<'a>(
        &mut self,
        kind: u16,
        flags: u16,
        family: [u8; 4],
        attributes: impl Iterator<Item = (u16, &'a [u8])>,
    ) {
        let start = self.bytes.len();
        let bytes = &mut self.bytes;
        self.count += 1;
        bytes.extend(
            [
                &[0; 4][..],
                &kind.to_ne_bytes(),
                &flags.to_ne_bytes(),
                &self.count.to_ne_bytes(),
                &[0; 4],
                &family,
            ]
            .concat(),
        );

        for (kind, value) in attributes {
            let length =
                u16::try_from(ATTRIBUTE_HEADER + value.len()).expect("it came in an attribute, or is a name");
            bytes.extend([&length.to_ne_bytes()[..], &kind.to_ne_bytes(), value].concat());
            bytes.resize(bytes.len().next_multiple_of(4), 0);
        }

        let length = (bytes.len() - start) as u32;
        bytes[start..start + 4].copy_from_slice(&length.to_ne_bytes());
    }

    fn delimit(&mut self, kind: u16) {
        self.push(kind, REQUEST, [0, 0, 0, NFTABLES], std::iter::empty());
    }

    /// The number of messages so far.
    pub fn count(&self) -> u32 {
        self.count
    }

    /// Adds a request. Those that create objects have the multiples of 3 as their kinds.
    pub fn add<'a>(&mut self, kind: u8, attributes: impl IntoIterator<Item = (u16, &'a [u8])>) {
        if self.count == 0 {
            self.delimit(BEGIN);
        }
        let flags = if kind.is_multiple_of(3) { REQUEST | APPEND } else { REQUEST };
        self.push(u16::from_be_bytes([NFTABLES, kind]), flags, [BRIDGE, 0, 0, 0], attributes.into_iter());
    }

    pub fn finish(mut self) -> Vec<u8> {
        self.delimit(END);
        self.bytes
    }
}
