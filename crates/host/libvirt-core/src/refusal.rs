//! [`Refusal`]: libvirt's own errors, with the numbers that callers decide by.

use crate::values::DomainRef;
use crate::xdr::{BadBytes, Reader, Writer, Xdr};
use std::fmt;
use uuid::Uuid;

/// The kind of an error (`virErrorNumber`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ErrorNumber(pub i32);

macro_rules! error_numbers {
    ($($(#[$meta:meta])* $name:ident = $number:literal;)*) => {
        impl ErrorNumber {
            $($(#[$meta])* pub const $name: ErrorNumber = ErrorNumber($number);)*
        }
        impl fmt::Display for ErrorNumber {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match *self {
                    $(ErrorNumber::$name => f.write_str(concat!("VIR_ERR_", stringify!($name))),)*
                    ErrorNumber(other) => write!(f, "error {other}"),
                }
            }
        }
    };
}

error_numbers! {
    /// Anything that libvirt did not foresee, QEMU's own errors among it.
    INTERNAL_ERROR = 1;
    /// The driver has no such function.
    NO_SUPPORT = 3;
    /// A wrong argument.
    INVALID_ARG = 8;
    /// It went wrong.
    OPERATION_FAILED = 9;
    /// XML that cannot be used.
    XML_ERROR = 27;
    /// No right to do that.
    OPERATION_DENIED = 29;
    /// An error of the operating system.
    SYSTEM_ERROR = 38;
    /// There is no such domain.
    NO_DOMAIN = 42;
    /// The login failed.
    AUTH_FAILED = 45;
    /// Not in this state: the domain runs already, or does not run.
    OPERATION_INVALID = 55;
    /// There is no such secret.
    NO_SECRET = 66;
    /// QEMU cannot do that.
    CONFIG_UNSUPPORTED = 67;
    /// Something else kept the domain busy for too long.
    OPERATION_TIMEOUT = 68;
    /// QEMU or the guest cannot do that.
    ARGUMENT_UNSUPPORTED = 74;
    /// Somebody ended it.
    OPERATION_ABORTED = 78;
    /// The domain's disks are not where the other host can see them.
    MIGRATE_UNSAFE = 81;
    /// The disk has a block job, or that job is not ready.
    BLOCK_COPY_ACTIVE = 83;
    /// This kind of device cannot do that.
    OPERATION_UNSUPPORTED = 84;
    /// The guest's agent does not answer.
    AGENT_UNRESPONSIVE = 86;
    /// Somebody else uses it.
    RESOURCE_BUSY = 87;
    /// No right to do that.
    ACCESS_DENIED = 88;
    /// There is no such device.
    DEVICE_MISSING = 99;
}

/// libvirt's answer when it does not do what was asked.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("libvirt: {message} ({number})")]
pub struct Refusal {
    /// The kind of error.
    pub number: ErrorNumber,
    /// The part of libvirt that it comes from (`virErrorDomain`; 10 is QEMU's driver).
    pub from: i32,
    /// The message for people.
    pub message: String,
}

/// Number and part, text, level and domain; then three texts, two numbers and a network for libvirt's own
/// log.
type Wire = ((i32, i32), (Option<String>, (i32, Option<DomainRef>)));
type Rest = ((Option<String>, (Option<String>, Option<String>)), ((i32, i32), Option<(String, Uuid)>));

impl Xdr for Refusal {
    fn put(&self, out: &mut Writer) {
        let wire: Wire = ((self.number.0, self.from), (Some(self.message.clone()), (2, None)));
        let rest: Rest = ((None, (None, None)), ((0, 0), None));
        (wire, rest).put(out);
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, BadBytes> {
        let (((number, part), (message, _)), _) = <(Wire, Rest)>::take(from)?;
        Ok(Refusal { number: ErrorNumber(number), from: part, message: message.unwrap_or_default() })
    }
}
