//! Runs `openraft`'s test suite for storage implementations on ours.

use std::cell::RefCell;
use std::io;
use std::rc::Rc;

use bytes::Bytes;
use mqtt_model::identity::GroupId;
use mqtt_storage::{Faults, Limits, Log, Options, SimulatedDisk};
use openraft::StorageError;
use openraft::storage::RaftStateMachine as _;
use openraft::testing::log::{StoreBuilder, Suite};
use openraft::vote::leader_id_std::CommittedLeaderId;
use tokio::task::LocalSet;

use crate::log::RaftLog;
use crate::raft::{Command, LogId, Types};
use crate::snapshot::Snapshots;
use crate::state_machine::Machine;
use crate::{Image, Settings, StateMachine};

/// A state machine that counts entries.
#[derive(Default)]
struct Counter(u64);

impl StateMachine for Counter {
    type Effect = ();
    type Draft = ();

    fn apply(&mut self, _index: u64, _entry: &[u8], _effects: &mut Vec<()>) -> io::Result<()> {
        self.0 += 1;
        Ok(())
    }

    fn snapshot(&self) -> Image {
        self.0.to_le_bytes().to_vec().into()
    }

    fn restore(&mut self, bytes: &Bytes) -> io::Result<()> {
        self.0 = u64::from_le_bytes(bytes[..].try_into().map_err(io::Error::other)?);
        Ok(())
    }
}

struct Builder;

impl StoreBuilder<Types, RaftLog, Machine<Counter>> for Builder {
    async fn build(&self) -> Result<((), RaftLog, Machine<Counter>), StorageError<Types>> {
        // Small enough that the suite also reads from files.
        let limits = Limits { segment_bytes_max: 1024, cache_bytes_max: 64, ..Limits::default() };
        let disk = Rc::new(SimulatedDisk::new(1, Faults::default()));
        let (log, _) = Log::open(disk, Options { identity: 1, limits }).await.unwrap();
        let group = log.group(GroupId(1));
        let state = Rc::new(RefCell::new(Counter::default()));
        let settings =
            Settings { snapshot_entries: 1, snapshot_log_bytes: 1, snapshot_entries_max: 16, ..Settings::default() };
        let stepper = crate::stepping::Stepper::new(state, crate::Stepping::new(mqtt_model::identity::NodeId(0), None));
        let machine = Machine::new(stepper, Rc::default(), Snapshots::new(group.clone()), Rc::new(|_, _| {}), settings);
        Ok(((), RaftLog(group), machine.recover().await.unwrap()))
    }
}

#[test]
fn our_storage_passes_the_suite_of_openraft() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
    LocalSet::new().block_on(&runtime, Suite::test_all(Builder)).unwrap();
}

#[tokio::test]
async fn k13_other_tasks_run_while_many_small_entries_are_applied() {
    let applying = async {
        let ((), _log, mut machine) = Builder.build().await.unwrap();
        let entry = |index| openraft::Entry {
            log_id: LogId::new(CommittedLeaderId::new(1), index),
            payload: openraft::EntryPayload::Normal(Command(Bytes::new())),
        };
        let entries = futures_util::stream::iter((0..3_200).map(|index| Ok((entry(index), None))));
        let (mut applying, mut turns) = (std::pin::pin!(machine.apply(entries)), 0);
        let applied = std::future::poll_fn(|context| {
            turns += 1;
            applying.as_mut().poll(context)
        });
        applied.await.unwrap();
        turns
    };
    assert_eq!(LocalSet::new().run_until(applying).await, 100);
}
