//! Entry points for fuzzing. No input may panic a disk, take its I/O out of bounds, or leave it waiting.

use crate::fields::number;
use crate::opcodes::OPCODES;
use crate::{
    Attribute, Command, Completion, Config, Disk, Function, Initiator, Io, IoId, MAX_TRANSFER, Nexus, Output,
    Task,
};
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};

const SIZE: u64 = 1 << 21;
/// A step's head: its kind and nexus, its tag and attribute, a CDB, and the length of the data that follows.
const HEAD: usize = 20;

fn disk(stored: &Bytes) -> Option<Disk> {
    let config = Config { size: SIZE, allocation_unit: 1 << 16, serial: "1".into(), target_port: "t".into() };
    Disk::new(config, stored).ok()
}

struct Rig {
    disk: Disk,
    /// The data of each command under way.
    tasks: BTreeMap<Task, Bytes>,
    ios: VecDeque<(IoId, Io)>,
    /// The status and sense of each response, with the operation code that was sent last.
    responses: Vec<u64>,
    opcode: u8,
}

impl Rig {
    fn login(&mut self, index: usize) -> Nexus {
        let nexus = self.disk.login(Initiator { port: format!("port-{index}"), read_only: index == 3 });
        // Takes the first unit attention away.
        self.submit(Task { nexus, tag: 0 }, Attribute::Simple, 0, [0; 16], &[]);
        nexus
    }

    fn submit(&mut self, task: Task, attribute: Attribute, lun: u64, cdb: [u8; 16], data: &[u8]) {
        if !self.disk.has_task(task) {
            self.tasks.insert(task, Bytes::copy_from_slice(data));
        }
        self.opcode = cdb[0];
        self.disk.submit(Command { task, lun, cdb, attribute, data_out: data.len() as u32 });
        self.drain();
    }

    fn drain(&mut self) {
        while let Some(output) = self.disk.poll() {
            match output {
                Output::Receive { task, length } => {
                    self.disk.received(task, self.tasks[&task].slice(..length as usize));
                }
                Output::Io(id, io) => self.ios.push_back((id, io)),
                Output::Response(response) => {
                    assert!(response.data.len() <= MAX_TRANSFER as usize);
                    let sense = response.sense.get(12..).map_or(0, |s| number(&s[..s.len().min(6)]));
                    self.responses
                        .push(u64::from(self.opcode) << 56 | (response.status as u64) << 48 | sense);
                }
                Output::Aborted(_) | Output::Managed(_) => {}
            }
        }
    }

    fn complete(&mut self, fails: bool) {
        let Some((id, io)) = self.ios.pop_front() else { return };
        let (offset, length, completion) = match io {
            Io::Read { offset, length } => {
                (offset, u64::from(length), Completion::Data(vec![0; length as usize].into()))
            }
            Io::Write { offset, data } => (offset, data.len() as u64, Completion::Done),
            Io::CompareAndWrite { offset, data, .. } => {
                (offset, data.len() as u64, Completion::Miscompare(1))
            }
            Io::Deallocate { offset, length } => (offset, length, Completion::Done),
            Io::Allocation { offset, length } => (offset, length, Completion::Allocated(vec![9..700, 0..3])),
            Io::Store(stored) => {
                assert!(disk(&stored).is_some(), "what is stored can be loaded");
                (0, 1, Completion::Done)
            }
        };
        assert!(length > 0 && offset + length <= SIZE, "I/O of {length} bytes at {offset}");
        self.disk.complete(id, if fails { Completion::Failed } else { completion });
        self.drain();
    }
}

/// Runs a series of commands, management functions and logouts from four nexuses. Gives their responses.
pub fn fuzz_commands(mut input: &[u8]) -> Vec<u64> {
    let disk = disk(&Bytes::new()).expect("nothing is stored");
    let mut rig =
        Rig { disk, tasks: BTreeMap::new(), ios: VecDeque::new(), responses: Vec::new(), opcode: 0 };
    let mut nexuses: Vec<Nexus> = (0..4).map(|index| rig.login(index)).collect();
    while let Some((head, rest)) = input.split_first_chunk::<HEAD>() {
        let data;
        (data, input) = rest.split_at(rest.len().min(number(&head[18..]) as usize));

        let index = usize::from(head[0] & 3);
        let task = Task { nexus: nexuses[index], tag: u32::from(head[1] >> 2) };
        let attributes = [Attribute::Simple, Attribute::Ordered, Attribute::HeadOfQueue, Attribute::Aca];
        let attribute = attributes[usize::from(head[1] & 3)];
        let cdb = std::array::from_fn(|i| head[2 + i]);
        match head[0] >> 2 & 0x0f {
            10 => rig.submit(task, attribute, 1, cdb, data),
            11 => rig.disk.manage(task, Function::AbortTask(task.tag)),
            12 => rig.disk.manage(task, Function::AbortTaskSet),
            13 => rig.disk.manage(task, Function::Reset),
            14 => rig.disk.resize(SIZE >> (head[1] & 0x1f)),
            15 => {
                rig.disk.logout(task.nexus);
                nexuses[index] = rig.login(index);
            }
            _ => rig.submit(task, attribute, 0, cdb, data),
        }

        rig.drain();
        if head[0] & 0x40 == 0 {
            rig.complete(head[0] & 0x80 != 0);
        }
    }

    while !rig.disk.is_idle() {
        rig.complete(false);
    }
    assert!(rig.tasks.keys().all(|&task| !rig.disk.has_task(task)), "every command ends");

    rig.responses.sort_unstable();
    rig.responses.dedup();
    rig.responses
}

/// Loads stored reservations, and asks for their reports.
pub fn fuzz_stored(input: &[u8]) {
    if let Ok(reservations) = crate::reservations::Reservations::load(&Bytes::copy_from_slice(input)) {
        (0..4).for_each(|service_action| drop(reservations.report(service_action)));
    }
}

fn step(nexus: u8, cdb: &[u8], data: &[u8]) -> Vec<u8> {
    let mut step = [&[nexus, 0][..], cdb].concat();
    step.resize(HEAD - 2, 0);
    step.extend((data.len() as u16).to_be_bytes());
    step.extend(data);
    step
}

/// Inputs for [`fuzz_commands`]: each command of the table, and a contest of reservations.
pub fn command_samples() -> Vec<Vec<u8>> {
    let reserve_out = |nexus: u8, action: u8, key: u8, action_key: u8| {
        let mut list = [0; 24];
        (list[7], list[15]) = (key, action_key);
        step(nexus, &[0x5f, action, 5, 0, 0, 0, 0, 0, 24], &list)
    };

    let mut unmap = [0; 24];
    (unmap[1], unmap[3], unmap[19]) = (22, 16, 8);
    let control = [0, 0, 0, 0, 0x0a, 10, 0x24, 0x10, 0x08, 0x40, 0, 0, 0xff, 0xff, 0, 0];
    let mut samples = vec![
        [reserve_out(0, 0, 0, 1), reserve_out(1, 0, 0, 2), reserve_out(0, 1, 1, 0), reserve_out(1, 5, 2, 1)]
            .concat(),
        step(0, &[0x42, 0, 0, 0, 0, 0, 0, 0, 24], &unmap),
        step(0, &[0x15, 0x10, 0, 0, 16], &control),
        step(0, &[0x89, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1], &[7; 1024]),
    ];

    for row in OPCODES {
        // The last byte that counts is mostly that of a length.
        let mut cdb = row.usage();
        let last = cdb.iter().rposition(|&usage| usage == 0xff);
        cdb[1] = row.service_action.unwrap_or(0);
        cdb[2..].fill(0);
        if let Some(last) = last {
            cdb[last] = 1;
        }
        samples.push(step(0, &cdb, &[1; 512]));
    }

    samples
}

/// Inputs for [`fuzz_stored`].
pub fn stored_samples() -> Vec<Vec<u8>> {
    vec![b"\x01\x01\x1d\0\0\0\x01\0\0\0\0\x01\0\0\0\x01\0\0\0a\x07\0\0\0\0\0\0\0\x01\x05\x01\0\0\0a".to_vec()]
}
