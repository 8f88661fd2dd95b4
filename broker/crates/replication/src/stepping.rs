//! Writes, loads and frees the state of a replica in steps, between which the other tasks of its thread run.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use mqtt_model::identity::{GroupId, NodeId};
use mqtt_model::state_machine::{Image, StateMachine, Stepwise};
use mqtt_model::steps::Steps;
use mqtt_storage::GroupLog;
use tokio::sync::Mutex;
use tokio::task::{spawn_local, yield_now};

use crate::replica::Parts;
use crate::snapshot::Snapshots;
use crate::{EffectSink, Group, LocalFuture, Settings, Transport};

/// Work of so many steps does not wait for that of other replicas.
const SHORT_WORK_STEPS: usize = 8;

thread_local! {
    static STEP_TIMES: RefCell<BTreeMap<NodeId, Duration>> = RefCell::default();
}

/// The replicas of one node whose states may be large.
pub struct Stepping<S: StateMachine> {
    node: NodeId,
    /// Without these, no entry is applied while a snapshot is taken, and one is loaded at once.
    functions: Option<Stepwise<S>>,
    /// Held during long work. One replica at a time keeps the turns of the thread short, and needs memory for only one snapshot.
    long_work: Mutex<()>,
}

/// The state of one replica, for work in steps.
pub(super) struct Stepper<S: StateMachine> {
    state: Rc<RefCell<S>>,
    stepping: Rc<Stepping<S>>,
    /// Held while the state is written or replaced, which exclude each other.
    exclusive: Arc<Mutex<()>>,
}

impl<S: StateMachine> Stepping<S> {
    /// For the replicas of `node`.
    pub fn new(node: NodeId, functions: Option<Stepwise<S>>) -> Rc<Stepping<S>> {
        Rc::new(Stepping { node, functions, long_work: Mutex::default() })
    }

    /// Starts a replica.
    ///
    /// # Errors
    /// As for [`Group::start`].
    pub async fn start(
        self: &Rc<Self>,
        id: GroupId,
        state: S,
        log: GroupLog,
        transport: Rc<dyn Transport>,
        settings: Settings,
        sink: EffectSink<S::Effect>,
    ) -> io::Result<Group<S>> {
        let (node, state) = (self.node, Rc::new(RefCell::new(state)));
        let (stepper, snapshots) = (Stepper::new(state.clone(), self.clone()), Snapshots::new(log.clone()));
        Group::of(Parts { node, id, state, stepper, applied: Rc::default(), log, snapshots, transport, settings, sink })
            .await
    }

    /// Frees the state of a replica that was shut down.
    pub async fn free(group: Group<S>) {
        let stepper = &group.replica.parts.stepper;
        let _exclusive = stepper.exclusive.lock().await;
        if let Some(functions) = &stepper.stepping.functions {
            let mut steps = (functions.dismantle)(&mut stepper.state.borrow_mut());
            stepper.stepping.run(|| steps.step()).await;
        }
    }

    async fn run<T>(&self, mut step: impl FnMut() -> Option<T>) -> T {
        let (mut steps, mut _long_work) = (0, None);
        loop {
            if let Some(result) = step() {
                return result;
            }
            steps += 1;
            if steps == SHORT_WORK_STEPS {
                _long_work = Some(self.long_work.lock().await);
            }
            self.end_step().await;
        }
    }

    async fn end_step(&self) {
        match STEP_TIMES.with_borrow(|times| times.get(&self.node).copied()).filter(|time| !time.is_zero()) {
            Some(time) => tokio::time::sleep(time).await,
            None => yield_now().await,
        }
    }
}

impl<S: StateMachine> Stepper<S> {
    pub(super) fn new(state: Rc<RefCell<S>>, stepping: Rc<Stepping<S>>) -> Rc<Stepper<S>> {
        Rc::new(Stepper { state, stepping, exclusive: Arc::default() })
    }

    pub(super) fn state(&self) -> Rc<RefCell<S>> {
        self.state.clone()
    }

    /// Whether long work would have to wait for that of another replica.
    pub(super) fn is_node_busy(&self) -> bool {
        self.stepping.long_work.try_lock().is_err()
    }

    /// Lets other tasks run.
    pub(super) async fn end_step(&self) {
        self.stepping.end_step().await;
    }

    /// Begins a snapshot of the present state. Entries may be applied again when this returns; its result yields the image.
    pub(super) async fn freeze(self: &Rc<Self>) -> LocalFuture<io::Result<Image>> {
        let (exclusive, mut draft) = (self.exclusive.clone().lock_owned().await, S::Draft::default());
        loop {
            if let Some(image) = self.state.borrow().write_some(&mut draft) {
                return Box::pin(std::future::ready(Ok(image)));
            }
            if self.stepping.functions.as_ref().is_some_and(|functions| (functions.is_frozen)(&draft)) {
                break;
            }
            self.end_step().await;
        }
        let this = self.clone();
        let writing = spawn_local(async move {
            let _exclusive = exclusive;
            this.stepping.run(|| this.state.borrow().write_some(&mut draft)).await
        });
        Box::pin(async move { Ok(writing.await?) })
    }

    /// Replaces the state by that of a snapshot. The old one is freed first, so that the node never needs memory for both.
    pub(super) async fn load(&self, bytes: &Bytes) -> io::Result<()> {
        let _exclusive = self.exclusive.lock().await;
        let Some(functions) = &self.stepping.functions else { return self.state.borrow_mut().restore(bytes) };
        let mut freeing = Some((functions.dismantle)(&mut self.state.borrow_mut()));
        let mut loading = (functions.load)(&self.state.borrow(), bytes.clone());
        let step = || {
            freeing.as_mut().map_or(Some(()), Steps::step)?;
            freeing = None;
            loading.step()
        };
        let loaded = self.stepping.run(step).await?;
        self.state.replace(loaded);
        Ok(())
    }
}

/// For simulations, whose clock stands still during work: from now on, each step of a node's snapshots and long entries takes this time.
pub fn slow_down(node: NodeId, step_time: Duration) {
    STEP_TIMES.with_borrow_mut(|times| times.insert(node, step_time));
}
