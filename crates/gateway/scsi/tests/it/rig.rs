//! A disk with a store in memory, whose I/O completes when a test says so.

use bytes::Bytes;
use scsi::{
    Attribute, Command, Completion, Config, Disk, Initiator, Io, IoId, Nexus, Output, Response, Status, Task,
};
use std::collections::BTreeMap;

pub const BLOCKS: u64 = 8192;
pub const TEST_UNIT_READY: &[u8] = &[0];

/// What a response says: its status, or its sense key and additional sense code.
#[derive(Debug, PartialEq, Eq)]
pub enum Answer {
    Good,
    Conflict,
    Full,
    Aborted,
    Check(u8, u16),
}

pub const INVALID_FIELD: Answer = Answer::Check(5, 0x2400);
pub const INVALID_PARAMETER: Answer = Answer::Check(5, 0x2600);
pub const OUT_OF_RANGE: Answer = Answer::Check(5, 0x2100);

pub fn answer(response: &Response) -> Answer {
    let s = &response.sense;
    match response.status {
        Status::Good => Answer::Good,
        Status::ReservationConflict => Answer::Conflict,
        Status::TaskSetFull => Answer::Full,
        Status::TaskAborted => Answer::Aborted,
        Status::CheckCondition if s[0] == 0x72 => Answer::Check(s[1], u16::from_be_bytes([s[2], s[3]])),
        Status::CheckCondition => Answer::Check(s[2], u16::from_be_bytes([s[12], s[13]])),
    }
}

/// A CDB of 16 bytes with an address and a count.
pub fn cdb16(code: u8, flags: u8, lba: u64, count: u32) -> Vec<u8> {
    [&[code, flags][..], &lba.to_be_bytes(), &count.to_be_bytes()].concat()
}

pub fn read(lba: u64, count: u32) -> Vec<u8> {
    cdb16(0x88, 0, lba, count)
}

pub fn write(lba: u64, count: u32) -> Vec<u8> {
    cdb16(0x8a, 0, lba, count)
}

/// The CDB and parameter list of an UNMAP.
pub fn unmap(extents: &[(u64, u32)]) -> (Vec<u8>, Vec<u8>) {
    let length = 16 * extents.len() as u16;
    let mut list = [(length + 6).to_be_bytes(), length.to_be_bytes(), [0; 2], [0; 2]].concat();
    for (lba, count) in extents {
        list.extend([&lba.to_be_bytes()[..], &count.to_be_bytes(), &[0; 4]].concat());
    }
    ([&[0x42, 0, 0, 0, 0, 0, 0][..], &(length + 8).to_be_bytes()].concat(), list)
}

pub fn config() -> Config {
    let target_port = "iqn.2010-10.org.openstack:v,t,0x0001".into();
    Config { size: BLOCKS * 512, allocation_unit: 1 << 20, serial: "serial".into(), target_port }
}

pub struct Rig {
    pub disk: Disk,
    pub bytes: Vec<u8>,
    pub stored: Bytes,
    /// I/O under way, the oldest first.
    pub ios: Vec<(IoId, Io)>,
    /// Responses, aborts and ends of management functions, in order.
    pub events: Vec<Output>,
    /// The data of each command. One that is not here never arrives.
    pub data: BTreeMap<Task, Bytes>,
    tag: u32,
}

impl Rig {
    pub fn new() -> Rig {
        Rig::after(Bytes::new())
    }

    /// A gateway that takes over.
    pub fn after(stored: Bytes) -> Rig {
        let disk = Disk::new(config(), &stored).unwrap();
        let bytes = vec![0; BLOCKS as usize * 512];
        Rig { disk, bytes, stored, ios: Vec::new(), events: Vec::new(), data: BTreeMap::new(), tag: 0 }
    }

    pub fn login(&mut self, port: &str) -> Nexus {
        self.login_as(Initiator { port: port.into(), read_only: false })
    }

    pub fn login_as(&mut self, initiator: Initiator) -> Nexus {
        let nexus = self.disk.login(initiator);
        assert_eq!(self.answer(nexus, TEST_UNIT_READY, &[]), Answer::Check(6, 0x2900));
        nexus
    }

    pub fn command(&mut self, nexus: Nexus, cdb: &[u8], data: &[u8]) -> Command {
        self.tag += 1;
        let task = Task { nexus, tag: self.tag };
        self.data.insert(task, Bytes::copy_from_slice(data));
        let cdb = std::array::from_fn(|i| cdb.get(i).copied().unwrap_or(0));
        Command { task, lun: 0, cdb, attribute: Attribute::Simple, data_out: data.len() as u32 }
    }

    pub fn submit(&mut self, command: Command) -> Task {
        self.disk.submit(command);
        self.poll();
        command.task
    }

    /// Sends a command, and leaves its I/O under way.
    pub fn start(&mut self, nexus: Nexus, cdb: &[u8], data: &[u8]) -> Task {
        let command = self.command(nexus, cdb, data);
        self.submit(command)
    }

    pub fn poll(&mut self) {
        while let Some(output) = self.disk.poll() {
            match output {
                Output::Receive { task, length } => {
                    if let Some(data) = self.data.remove(&task) {
                        self.disk.received(task, data.slice(..length as usize));
                    }
                }
                Output::Io(id, io) => self.ios.push((id, io)),
                event => self.events.push(event),
            }
        }
    }

    /// Does one of the I/Os that are under way.
    pub fn complete(&mut self, index: usize) {
        let (id, io) = self.ios.remove(index);
        let range = |offset: u64, length: usize| offset as usize..offset as usize + length;
        let mut completion = Completion::Done;
        match io {
            Io::Read { offset, length } => {
                completion = Completion::Data(self.bytes[range(offset, length as usize)].to_vec().into());
            }
            Io::Write { offset, data } => self.bytes[range(offset, data.len())].copy_from_slice(&data),
            Io::Deallocate { offset, length } => self.bytes[range(offset, length as usize)].fill(0),
            Io::CompareAndWrite { offset, expected, data } => {
                let block = &mut self.bytes[range(offset, data.len())];
                match block.iter().zip(&expected).position(|(a, b)| a != b) {
                    Some(at) => completion = Completion::Miscompare(at as u32),
                    None => block.copy_from_slice(&data),
                }
            }
            Io::Allocation { .. } => unreachable!("a test answers that itself"),
            Io::Store(stored) => self.stored = stored,
        }

        self.disk.complete(id, completion);
        self.poll();
    }

    /// Ends the oldest I/O as the test likes.
    pub fn complete_with(&mut self, completion: Completion) {
        self.disk.complete(self.ios.remove(0).0, completion);
        self.poll();
    }

    pub fn response(&mut self, task: Task) -> Option<Response> {
        let at = self.events.iter().position(|e| matches!(e, Output::Response(r) if r.task == task))?;
        let Output::Response(response) = self.events.remove(at) else { unreachable!() };
        Some(response)
    }

    pub fn answer_to(&mut self, task: Task) -> Option<Answer> {
        self.response(task).as_ref().map(answer)
    }

    /// Runs a command to its end. Older I/O stays under way.
    pub fn run(&mut self, nexus: Nexus, cdb: &[u8], data: &[u8]) -> Response {
        let older = self.ios.len();
        let task = self.start(nexus, cdb, data);
        while self.ios.len() > older {
            self.complete(older);
        }
        self.response(task).expect("it ends")
    }

    pub fn answer(&mut self, nexus: Nexus, cdb: &[u8], data: &[u8]) -> Answer {
        answer(&self.run(nexus, cdb, data))
    }

    /// The data of a command that succeeds.
    pub fn get(&mut self, nexus: Nexus, cdb: &[u8]) -> Bytes {
        let response = self.run(nexus, cdb, &[]);
        assert_eq!(answer(&response), Answer::Good);
        response.data
    }
}
