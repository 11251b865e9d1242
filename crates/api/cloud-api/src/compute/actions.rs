//! The arguments and responses of `POST /servers/{server_id}/action`, and of `remote-consoles`.

use super::fields::{AccessIp, Description, DiskConfig, FlavorRef, Hostname, Metadata, Name, UserData};
use super::servers::Server;
use crate::{
    Count, Defaulted, Flag, Flatten, Ignored, Integer, List, Nullable, Text, choice, request, response,
};

request! {
    /// Of an action that takes none.
    pub struct NoArguments: Open {}

    /// `reboot`.
    pub struct Reboot: Open {
        kind: RebootType as "type",
    }

    /// `lock`.
    pub struct Lock: Open {
        locked_reason: Option<Name> where 73..,
    }

    /// `addSecurityGroup` and `removeSecurityGroup`.
    pub struct SecurityGroupChange: Open {
        name: Name,
    }

    /// `rebuild`. The optional fields replace those of the server.
    pub struct Rebuild: Open {
        image: Name as "imageRef",
        name: Option<Name>,
        admin_pass: Option<Name> as "adminPass",
        metadata: Option<Metadata>,
        personality: Defaulted<List<Ignored, 255>> where ..57,
        disk_config: Option<DiskConfig> as "OS-DCF:diskConfig",
        access_v4: Option<AccessIp<4>> as "accessIPv4",
        access_v6: Option<AccessIp<6>> as "accessIPv6",
        description: Nullable<Description> where 19..,
        key_name: Nullable<Name> where 54..,
        user_data: Nullable<UserData> where 57..,
        trusted_image_certificates: Defaulted<List<Name, 50>> where 63..,
        hostname: Option<Hostname> where 90..,
    }

    /// `resize`.
    pub struct Resize: Open {
        flavor: FlavorRef as "flavorRef",
        disk_config: Option<DiskConfig> as "OS-DCF:diskConfig",
    }

    /// `migrate`.
    pub struct Migrate: Open {
        host: Option<Name> where 56..,
    }

    /// `evacuate`.
    pub struct Evacuate: Closed {
        host: Option<Name>,
        on_shared_storage: Option<Flag> as "onSharedStorage" where ..14,
        admin_pass: Option<Name> as "adminPass",
        force: Option<Flag> where 29..68,
    }

    /// `rescue`.
    pub struct Rescue: Open {
        image: Option<Name> as "rescue_image_ref",
        admin_pass: Option<Name> as "adminPass",
    }

    /// `unshelve`.
    pub struct Unshelve: Open {
        /// From 2.91, null unpins the server from its zone.
        availability_zone: Nullable<Name> where 77..,
        host: Option<Name> where 91..,
    }

    /// `createImage`.
    pub struct CreateImage: Open {
        name: Name,
        metadata: Defaulted<Metadata>,
    }

    /// `createBackup`.
    pub struct CreateBackup: Closed {
        name: Name,
        /// Any string, such as `daily`. Each has its own rotation.
        backup_type: Text<0, 255>,
        /// So many backups stay.
        rotation: Count<0>,
        metadata: Defaulted<Metadata>,
    }

    /// `changePassword`.
    pub struct ChangePassword: Closed {
        admin_pass: Text<0, 255> as "adminPass",
    }

    /// `os-resetState`.
    pub struct ResetState: Open {
        state: ResetTarget,
    }

    /// `os-getConsoleOutput`.
    pub struct GetConsoleOutput: Open {
        /// Lines from the end; -1 is all.
        length: Option<Integer<-1>>,
    }

    /// `os-getVNCConsole`.
    pub struct GetVncConsole: Open {
        kind: Text<1, 20> as "type",
    }

    /// `POST /servers/{server_id}/remote-consoles`.
    pub struct CreateRemoteConsole: Open {
        remote_console: ConsoleRequest,
    }

    /// The console to open.
    pub struct ConsoleRequest: Open {
        protocol: ConsoleProtocol,
        kind: Text<1, 20> as "type",
    }
}

choice! {
    /// A soft reboot asks the guest; a hard one cuts its power.
    pub enum RebootType {
        Hard = "HARD" | "Hard" | "hard",
        Soft = "SOFT" | "Soft" | "soft",
    }

    /// The states that an administrator can set.
    pub enum ResetTarget {
        Active = "active",
        Error = "error",
    }

    /// The protocols of Nova's consoles.
    #[derive(Default)]
    pub enum ConsoleProtocol {
        #[default]
        Vnc = "vnc",
        Spice = "spice",
        Rdp = "rdp",
        Serial = "serial",
        Mks = "mks",
    }
}

response! {
    /// Of `rebuild`.
    pub struct RebuildResponse {
        server: RebuiltServer,
    }

    /// A server, with what a rebuild has given it.
    pub struct RebuiltServer {
        server: Flatten<Server>,
        admin_pass: Option<String> as "adminPass",
        key_name: Option<String> where 54..,
        user_data: Option<String> where 57..,
    }

    /// Of `evacuate`, before 2.14. The disks are kept, so there is no new password.
    pub struct EvacuateResponse {
        admin_pass: Option<String> as "adminPass",
    }

    /// Of `rescue`.
    pub struct RescueResponse {
        admin_pass: String as "adminPass",
    }

    /// Of `createImage` and `createBackup`, from 2.45. Earlier versions have a `Location` and no body.
    pub struct CreateImageResponse {
        image_id: String,
    }

    /// Of `os-getConsoleOutput`.
    pub struct ConsoleOutput: Decode {
        output: String,
    }

    /// Of `os-getVNCConsole`.
    pub struct VncConsoleResponse {
        console: Console,
    }

    /// Of `POST /servers/{server_id}/remote-consoles`.
    pub struct RemoteConsoleResponse {
        remote_console: Console,
    }

    pub struct Console: Decode {
        protocol: ConsoleProtocol where 6..,
        kind: String as "type",
        url: String,
    }
}
