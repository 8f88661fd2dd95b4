//! The life cycle of a replica: opened from its log, watched, and opened again after its disk has stopped it.
//!
//! `openraft` stops a group for good at the first storage error. That is right, since a failed write must never be
//! acknowledged. But a full disk may have space again later, so the replica is opened again from its log, after a
//! pause. It applies entries again and reports them to the sink again; a sole voter continues with its current state.

use std::cell::{Cell, RefCell};
use std::io;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use mqtt_model::faults::{self, Bug};
use mqtt_model::identity::{GroupId, NodeId};
use mqtt_storage::{ExclusiveGroup, GroupLog, is_closed};
use openraft::Raft;
use openraft::async_runtime::WatchReceiver as _;
use tokio::sync::{Mutex, watch};

use super::appends::Quorum;
use super::campaign::Campaign;
use super::compaction::Compactor;
use super::log::{RaftLog, purged};
use super::network::{Network, Transport};
use super::observation::{Observation, observed, report};
use super::queue_segments::{Peers, keep_up};
use super::raft::Types;
use super::settings::Settings;
use super::snapshot::Snapshots;
use super::state_machine::{Applied, EffectSink, Machine};
use super::status::{Leadership, is_sole_voter, leads_alone};
use super::stepping::Stepper;
use super::tombstone::Tombstone;
use super::transfer::Transfer;
use super::witness::Witness;
use crate::StateMachine;

/// The first pause before a stopped replica is opened again. It doubles with every failure.
const PAUSE_MIN: Duration = Duration::from_millis(200);
/// The longest pause.
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// A running instance of `openraft`.
pub(super) type Running<S> = Raft<Types, Machine<S>>;

/// Everything needed to open a replica, possibly several times.
pub(super) struct Parts<S: StateMachine> {
    pub node: NodeId,
    pub id: GroupId,
    pub state: Rc<RefCell<S>>,
    pub stepper: Rc<Stepper<S>>,
    /// The position of `state` in the log.
    pub applied: Rc<RefCell<Applied>>,
    pub log: GroupLog,
    pub snapshots: Snapshots,
    pub transport: Rc<dyn Transport>,
    pub settings: Settings,
    pub sink: EffectSink<S::Effect>,
}

impl<S: StateMachine> Parts<S> {
    /// Opens the replica, from its current state or from its snapshot.
    async fn open(&self, keeps_state: bool, compactor: &Compactor, quorum: &Rc<Quorum>) -> io::Result<Running<S>> {
        if let Some(damage) = self.log.damage() {
            return Err(io::Error::new(io::ErrorKind::InvalidData, damage.reason));
        }
        let mut config = self.settings.config(self.id).map_err(io::Error::other)?;
        // Elections are off until the replica may vote again: see [`Replica::may_vouch`].
        config.enable_elect &= Tombstone::read(&self.log)?.is_none();
        let config = Arc::new(config);
        let (stepper, applied) = (self.stepper.clone(), self.applied.clone());
        let mut machine = Machine::new(stepper, applied, self.snapshots.clone(), observed(self), self.settings);
        if !keeps_state {
            machine = machine.recover().await?;
        }
        // A new `Raft` knows of no purge that was postponed.
        compactor.purge_below.set(0);
        let (transport, purge_below) = (self.transport.clone(), compactor.purge_below.clone());
        let network = Network {
            group: self.id,
            transport,
            log: self.log.clone(),
            snapshots: self.snapshots.clone(),
            purge_below,
            quorum: quorum.clone(),
        };
        if let Some(purged) = purged(&self.log)?.filter(|purged| machine.last_applied() < Some(*purged)) {
            let reason = format!("the snapshot that has the entries up to {} is missing", purged.index());
            self.log.condemn(reason.clone());
            return Err(io::Error::new(io::ErrorKind::InvalidData, reason));
        }
        let raft = Raft::new(self.node.0, config, network, RaftLog(self.log.clone()), machine);
        let raft = raft.await.map_err(io::Error::other)?;
        let peers = Peers { node: self.node, transport: self.transport.clone(), metrics: raft.metrics() };
        self.snapshots.segments.connect(peers);
        Ok(raft)
    }
}

pub(super) struct Replica<S: StateMachine> {
    pub parts: Parts<S>,
    raft: RefCell<Running<S>>,
    leadership: watch::Sender<Leadership>,
    /// The state before the first entry, for a replica without a snapshot.
    fresh: Bytes,
    stopped: Cell<bool>,
    /// Stays true once it is: see [`Replica::may_vouch`].
    vouches: Cell<bool>,
    pub(super) campaign: Campaign,
    pub(super) last_transfer: Cell<Option<Transfer>>,
    pub(super) compactor: Compactor,
    pub(super) quorum: Rc<Quorum>,
    pub(super) witness: Witness,
    /// Locked while the replica is opened again; stopping the replica waits for it.
    opening: Mutex<()>,
    /// Keeps the group's log exclusive while the replica lives.
    claim: RefCell<Option<ExclusiveGroup>>,
}

impl<S: StateMachine> Drop for Replica<S> {
    fn drop(&mut self) {
        self.parts.snapshots.segments.close();
    }
}

impl<S: StateMachine> Replica<S> {
    /// Opens the replica and watches it until its last handle is dropped or it is [stopped](Replica::stop).
    pub(super) async fn start(parts: Parts<S>) -> io::Result<Rc<Replica<S>>> {
        let claim = RefCell::new(Some(parts.log.claim()?));
        let fresh = parts.state.borrow().snapshot().to_bytes();
        let compactor = Compactor::default();
        let quorum = Rc::new(Quorum::new(parts.node.0, parts.log.clone(), &parts.applied));
        let witness = Witness::of(&parts.log).await;
        let raft = parts.open(false, &compactor, &quorum).await?;
        let (leadership, _) = watch::channel(Leadership::read(&raft.metrics().borrow_watched()));
        let replica = Rc::new(Replica {
            parts,
            raft: RefCell::new(raft),
            leadership,
            fresh,
            stopped: Cell::new(false),
            vouches: Cell::new(false),
            campaign: Campaign::default(),
            last_transfer: Cell::default(),
            compactor,
            quorum,
            witness,
            opening: Mutex::default(),
            claim,
        });
        tokio::task::spawn_local(supervise(Rc::downgrade(&replica)));
        tokio::task::spawn_local(keep_up(Rc::downgrade(&replica), replica.parts.snapshots.segments.clone()));
        Ok(replica)
    }

    /// The running replica. It may have stopped.
    pub(super) fn raft(&self) -> Running<S> {
        self.raft.borrow().clone()
    }

    /// Whether this replica may vote and campaign: it has entries and, if it was erased once, has them up to the
    /// configuration that removed it. With less, it has nothing to compare a candidate's log with.
    pub(super) async fn may_vouch(&self) -> bool {
        if self.vouches.get() || faults::has(Bug::VoteFromEmptyReplica) {
            return true;
        }
        let raft = self.raft();
        let Ok(last) = raft.with_raft_state(|state| state.log_ids.last().copied()).await else { return false };
        let vouches = match Tombstone::read(&self.parts.log) {
            Ok(Some(tombstone)) => tombstone.is_passed_by(last.as_ref()),
            Ok(None) => last.is_some(),
            Err(_) => false,
        };
        if vouches {
            self.vouches.set(true);
            raft.runtime_config().elect(!self.parts.settings.is_watched);
        }
        vouches
    }

    pub(super) fn leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.subscribe()
    }

    pub(super) fn has_failed(&self) -> bool {
        self.leadership.borrow().failed.is_some()
    }

    /// See [`Group::is_settled`](super::Group::is_settled).
    pub(super) fn is_settled(&self) -> bool {
        self.is_sole_voter() && self.applied_index() == self.parts.log.next_index().checked_sub(1)
    }

    /// Whether this replica alone decides what is committed, according to the log.
    fn is_sole_voter(&self) -> bool {
        is_sole_voter(&self.raft().metrics().borrow_watched()) && self.parts.log.is_sound()
    }

    fn applied_index(&self) -> Option<u64> {
        self.parts.applied.borrow().last.map(|id| id.index())
    }

    pub(super) async fn stop(&self) {
        self.stopped.set(true);
        drop(self.opening.lock().await);
        self.resign();
        // The replica may already have stopped.
        let _ = self.raft().shutdown().await;
        self.parts.snapshots.close().await;
        self.claim.borrow_mut().take();
        self.publish(Leadership { failed: Some("it was shut down".to_string()), ..Leadership::default() });
    }

    fn publish(&self, now: Leadership) {
        if now.is_leader {
            report(self.parts.node, self.parts.id, Observation::Leads { term: now.term });
        }
        self.leadership.send_if_modified(|known| {
            let changed = *known != now;
            *known = now;
            changed
        });
    }

    /// Tries once to open the replica after a failure.
    async fn reopen(&self) -> io::Result<()> {
        let _opening = self.opening.lock().await;
        if self.stopped.get() {
            return Ok(());
        }
        // The stopped replica may still be applying entries.
        if Rc::strong_count(&self.parts.applied) > 1 {
            return Err(io::Error::new(io::ErrorKind::ResourceBusy, "the state machine has not stopped yet"));
        }
        // If writes still fail, opening would only stop the replica again.
        self.parts.log.save(PROBE, Bytes::new()).await?;
        // The state of a sole voter contains only durable entries. With other voters, they may have replaced an entry.
        let is_whole = !self.parts.state.borrow().is_applying();
        let keeps_state = is_whole && self.is_sole_voter() && self.applied_index() < Some(self.parts.log.next_index());
        if !keeps_state {
            self.parts.snapshots.segments.forget_state();
            self.parts.stepper.load(&self.fresh).await?;
            (self.parts.sink)(Default::default(), None);
        }
        let raft = self.parts.open(keeps_state, &self.compactor, &self.quorum).await?;
        *self.raft.borrow_mut() = raft;
        self.vouches.set(false);
        Ok(())
    }
}

/// Key of the value with which a replica tests whether its log accepts writes.
const PROBE: u8 = 3;

async fn supervise<S: StateMachine>(replica: Weak<Replica<S>>) {
    let mut pause = PAUSE_MIN;
    loop {
        let Some(raft) = replica.upgrade().map(|replica| replica.raft()) else { return };
        let Some(reason) = watch_until_stopped(&raft, &replica, &mut pause).await else { return };
        drop(raft);
        loop {
            let Some(replica) = replica.upgrade().filter(|replica| !replica.stopped.get()) else { return };
            // The node stops in order, and a peer has sent one more entry.
            if is_closed(&replica.parts.log) {
                return;
            }
            tracing::warn!(group = %replica.parts.id, %reason, "replica stopped");
            // The stopped replica must no longer touch the log when it is opened again.
            let _ = replica.raft().shutdown().await;
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(PAUSE_MAX);
            match replica.reopen().await {
                Ok(()) => break,
                Err(error) => replica.publish(Leadership { failed: Some(error.to_string()), ..Leadership::default() }),
            }
        }
    }
}

/// Watches the replica and returns the reason when it has stopped; `None` when its last handle is dropped.
async fn watch_until_stopped<S: StateMachine>(
    raft: &Running<S>,
    replica: &Weak<Replica<S>>,
    pause: &mut Duration,
) -> Option<String> {
    let (mut metrics, mut roles) = (raft.metrics(), raft.server_metrics());
    let (mut grown, mut had_timer) = (None, None);
    loop {
        let (now, alone, last, failed) = {
            let metrics = metrics.borrow_watched();
            let failed = metrics.running_state.as_ref().err().map(ToString::to_string);
            (Leadership::read(&metrics), leads_alone(&metrics), metrics.last_log_index, failed)
        };
        let replica = replica.upgrade()?;
        // A single replica needs neither heartbeats nor votes, so its timer stops and an idle node sleeps.
        let has_timer = !alone && !replica.parts.settings.is_watched;
        // Setting it changes the metrics, which would wake this loop for ever.
        if had_timer.replace(has_timer) != Some(has_timer) {
            raft.runtime_config().tick(has_timer);
        }
        // The check itself changes the metrics, so it runs only when the log has grown; otherwise it would never end.
        if grown != Some(last) {
            grown = Some(last);
            replica.may_vouch().await;
        }
        if let Some(reason) = failed {
            replica.resign();
            replica.publish(Leadership { failed: Some(reason.clone()), ..Leadership::default() });
            return Some(reason);
        }
        if now.leader.is_some() {
            *pause = PAUSE_MIN;
        }
        // From here on, only another vote or membership changes anything, and the metrics change with every entry.
        let is_settled = replica.vouches.get() && now.ready == now.is_leader;
        replica.publish(now);
        drop(replica);
        if is_settled && roles.changed().await.is_ok() {
            continue;
        }
        if metrics.changed().await.is_err() {
            return Some("it ended by itself".to_string());
        }
    }
}
