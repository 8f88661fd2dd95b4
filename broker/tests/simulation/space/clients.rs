//! Clients that stay through steps and faults. Each publishes, reads a queue, or does both, and tells the judge all that it sees.
//!
//! Like a client library, each has a window, pings, and sends again what is unacknowledged when it has reconnected. Reading and writing do
//! not wait for each other, since a broker may stop reading.

use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};
use std::future::pending;
use std::rc::Rc;
use std::time::Duration;

use anyhow::{Error, Result, anyhow};
use mqtt_model::message::QoS;
use mqtt_model::protocol::ReasonCode;
use tokio::sync::Notify;
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::{Instant, sleep, timeout_at};

use super::judge::Judge;
use super::messages::{EXPIRY, Kind, Message};
use super::nodes::Nodes;
use super::queues::Queue;
use crate::SETTLE_TIMEOUT;
use crate::client::{self, Event, Identity, PING_EVERY, Receiver, Sender};

/// A publisher waits when it has had no acknowledgement for so long.
const WAIT: Duration = Duration::from_secs(3);
/// A consumer that publishes sends one message at first, and one more for so many that it gets.
const DELIVERIES_PER_MESSAGE: usize = 10;
/// No message has this packet identifier.
const SUBSCRIBE_ID: u16 = u16::MAX;

/// How a client behaves.
#[derive(Clone, Debug)]
pub(super) struct Role {
    pub identity: Identity,
    pub reads: Option<Queue>,
    /// It ignores what it is sent.
    pub is_stalled: bool,
    /// The most messages that it has in flight.
    pub window: usize,
    /// Between two of its messages.
    pub pause: Duration,
}

pub(super) struct Client {
    shared: Rc<Shared>,
    task: JoinHandle<()>,
}

struct Shared {
    role: Role,
    judge: Rc<RefCell<Judge>>,
    state: RefCell<State>,
    /// Wakes the writer.
    changed: Notify,
}

struct State {
    phase: Phase,
    will: Option<Message>,
    unsent: VecDeque<Message>,
    in_flight: VecDeque<Exchange>,
    /// What is sent before any new message.
    urgent: VecDeque<Outgoing>,
    /// The packet identifiers of the deliveries that await their PUBREL.
    unreleased: BTreeSet<u16>,
    /// The last acknowledgement, or the beginning of the wait for one.
    progress: Instant,
    deliveries: usize,
    started: usize,
    awaits_suback: bool,
    awaits_echo: bool,
    wants_to_leave: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Connecting,
    Connected,
    /// It has sent DISCONNECT.
    Leaving,
    Gone,
}

struct Exchange {
    message: Message,
    has_pubrec: bool,
}

enum Outgoing {
    Publish(Message),
    /// The same after a reconnection.
    Repeat(Message),
    PubAck(u16),
    PubRec(u16),
    PubRel(u16),
    PubComp(u16),
    Subscribe(Queue),
    /// A subscription to a topic of its own, and a message of QoS 0 to that.
    Echo,
    Ping,
    Disconnect,
}

impl Client {
    /// Connects in the background. A client with messages has a will.
    pub(super) fn start(nodes: &Rc<Nodes>, judge: &Rc<RefCell<Judge>>, role: Role, messages: Vec<Message>) -> Client {
        let has_will = !messages.is_empty();
        let state = RefCell::new(State {
            phase: Phase::Connecting,
            will: None,
            unsent: messages.into(),
            in_flight: VecDeque::new(),
            urgent: VecDeque::new(),
            unreleased: BTreeSet::new(),
            progress: Instant::now(),
            deliveries: 0,
            started: 0,
            awaits_suback: false,
            awaits_echo: false,
            wants_to_leave: false,
        });
        let shared = Rc::new(Shared { role, judge: judge.clone(), state, changed: Notify::new() });
        Client { task: spawn_local(shared.clone().run(nodes.clone(), has_will)), shared }
    }

    pub(super) fn role(&self) -> &Role {
        &self.shared.role
    }

    /// Whether it is connected, and all its questions are answered.
    pub(super) fn is_served(&self) -> bool {
        let state = self.shared.state.borrow();
        state.phase == Phase::Connected && !state.awaits_suback && !state.awaits_echo
    }

    pub(super) fn is_waiting(&self) -> bool {
        let state = self.shared.state.borrow();
        state.phase == Phase::Connected && !state.in_flight.is_empty() && state.progress.elapsed() >= WAIT
    }

    /// Whether it has disconnected. Panics if it has found something wrong.
    pub(super) fn is_gone(&self) -> bool {
        let is_gone = self.shared.state.borrow().phase == Phase::Gone;
        assert!(is_gone || !self.task.is_finished(), "{} has failed", self.shared.role.identity.client_id);
        is_gone
    }

    /// Whether its remaining messages are all for these queues.
    pub(super) fn publishes_only_to(&self, queues: &[Queue]) -> bool {
        let state = self.shared.state.borrow();
        let mut left = state.in_flight.iter().map(|exchange| &exchange.message).chain(&state.unsent);
        left.all(|message| message.to.is_some_and(|to| queues.contains(&to)))
    }

    /// Discards all but so many of the messages that it has not sent yet.
    pub(super) fn shorten(&self, count: usize) {
        self.shared.state.borrow_mut().unsent.truncate(count);
    }

    /// It is not served until the broker has answered a SUBSCRIBE, and delivered a message of QoS 0.
    pub(super) fn ask_for_echo(&self) {
        let mut state = self.shared.state.borrow_mut();
        state.awaits_echo = true;
        state.urgent.push_back(Outgoing::Echo);
        self.shared.changed.notify_one();
    }

    /// Lets a reader disconnect once it has answered all deliveries, whatever becomes of its own messages.
    pub(super) fn leave(&self) {
        self.shared.state.borrow_mut().wants_to_leave = true;
        self.shared.changed.notify_one();
    }

    /// Breaks the connection.
    pub(super) fn vanish(&self) {
        self.task.abort();
        self.shared.permit_will();
        self.shared.state.borrow_mut().phase = Phase::Gone;
    }

    pub(super) fn describe(&self) -> String {
        let State { phase, unsent, in_flight, awaits_echo, .. } = &*self.shared.state.borrow();
        let (first, counts) = (in_flight.front().map(|exchange| exchange.message), (in_flight.len(), unsent.len()));
        format!(
            "{:?} is {phase:?} with {counts:?} in flight and unsent from {first:?}, echo {awaits_echo}",
            self.role()
        )
    }
}

impl Shared {
    async fn run(self: Rc<Self>, nodes: Rc<Nodes>, has_will: bool) {
        loop {
            let (sender, receiver) = self.connect(&nodes, has_will).await;
            let error = tokio::select! {
                biased;
                error = self.read(receiver) => error,
                Err(error) = self.write(sender) => error,
            };
            let is_disturbed = self.judge.borrow().is_disturbed;
            if is_disturbed {
                self.permit_will();
            }
            let mut state = self.state.borrow_mut();
            if state.phase == Phase::Leaving {
                (state.phase, state.will) = (Phase::Gone, None);
                return;
            }
            assert!(is_disturbed, "{:?} was disconnected without a fault: {error:#}", self.role);
            state.phase = Phase::Connecting;
        }
    }

    /// Tries again while the client's shard has no leader.
    async fn connect(&self, nodes: &Nodes, has_will: bool) -> (Sender, Receiver) {
        let deadline = Instant::now() + SETTLE_TIMEOUT;
        loop {
            let will = has_will.then(|| self.judge.borrow_mut().new_will());
            self.state.borrow_mut().will = will;
            let will = will.map(|will| (will.topic(), will.payload(nodes.shape)));
            let will = will.as_ref().map(|(topic, payload)| (&**topic, str::from_utf8(payload).expect("digits")));
            match client::connect_with_will(&nodes.dial(), &self.role.identity, will).await {
                Ok((sender, receiver, has_session)) => {
                    self.resume(has_session);
                    return (sender, receiver);
                }
                Err(error) => assert!(Instant::now() < deadline, "{:?} cannot connect: {error:#}", self.role),
            }
            self.permit_will();
            sleep(Duration::from_millis(100)).await;
        }
    }

    fn permit_will(&self) {
        if let Some(will) = self.state.borrow_mut().will.take() {
            self.judge.borrow_mut().sent(will);
        }
    }

    fn resume(&self, has_session: bool) {
        let state = &mut *self.state.borrow_mut();
        (state.phase, state.progress, state.awaits_echo) = (Phase::Connected, Instant::now(), false);
        state.urgent.clear();
        if !has_session {
            let is_new = state.started == 0 && self.role.reads.is_none();
            assert!(!self.role.identity.persistent || is_new, "{:?} has lost its session", self.role);
            state.in_flight.retain(|exchange| !exchange.has_pubrec);
            state.unreleased.clear();
            state.urgent.extend(self.role.reads.map(Outgoing::Subscribe));
            state.awaits_suback = self.role.reads.is_some();
        }
        for &Exchange { message, has_pubrec } in &state.in_flight {
            if !has_session || message.qos == QoS::AtLeastOnce {
                self.judge.borrow_mut().sent(message);
            }
            state.urgent.push_back(match has_pubrec {
                true => Outgoing::PubRel(message.packet_id()),
                false if has_session => Outgoing::Repeat(message),
                false => Outgoing::Publish(message),
            });
        }
    }

    async fn read(&self, mut receiver: Receiver) -> Error {
        loop {
            match receiver.next().await {
                Ok(Event::Disconnect { reason }) => return anyhow!("DISCONNECT with {}", reason.words()),
                Ok(_) if self.state.borrow().phase == Phase::Leaving => {}
                Ok(event) => self.take(event),
                Err(error) => return error,
            }
            self.changed.notify_one();
        }
    }

    fn take(&self, event: Event) {
        let state = &mut *self.state.borrow_mut();
        match event {
            Event::Publish { qos: QoS::AtMostOnce, .. } => state.awaits_echo = false,
            Event::Publish { .. } if self.role.is_stalled => {}
            Event::Publish { qos, packet_id, payload, .. } => {
                if qos == QoS::AtLeastOnce || state.unreleased.insert(packet_id) {
                    self.judge.borrow_mut().arrived(self.role.reads.expect("a reader"), qos, &payload);
                    state.deliveries += 1;
                }
                let answer = if qos == QoS::AtLeastOnce { Outgoing::PubAck } else { Outgoing::PubRec };
                state.urgent.push_back(answer(packet_id));
            }
            Event::PubRel { packet_id } => {
                state.unreleased.remove(&packet_id);
                state.urgent.push_back(Outgoing::PubComp(packet_id));
            }
            Event::PubAck { packet_id, reason } => {
                self.acknowledge(state, QoS::AtLeastOnce, packet_id, reason);
                state.finish(packet_id);
            }
            Event::PubRec { packet_id, reason } => {
                self.acknowledge(state, QoS::ExactlyOnce, packet_id, reason).has_pubrec = true;
                state.urgent.push_back(Outgoing::PubRel(packet_id));
            }
            Event::PubComp { packet_id } => state.finish(packet_id),
            other => {
                assert!(other.grants(), "{:?} got {other:?}", self.role);
                state.awaits_suback = false;
                if let Some(queue @ Queue::Watcher { .. }) = self.role.reads {
                    self.judge.borrow_mut().subscribed(queue);
                }
            }
        }
    }

    /// Panics unless the oldest unacknowledged message of this QoS has been accepted.
    fn acknowledge<'s>(&self, state: &'s mut State, qos: QoS, packet_id: u16, reason: ReasonCode) -> &'s mut Exchange {
        state.progress = Instant::now();
        let oldest = state.in_flight.iter_mut().find(|exchange| exchange.message.qos == qos && !exchange.has_pubrec);
        let exchange = oldest.filter(|exchange| exchange.message.packet_id() == packet_id);
        let exchange = exchange.unwrap_or_else(|| panic!("{:?} got the answer {packet_id} out of order", self.role));
        assert!(!reason.is_error(), "{:?} got {} for {:?}", self.role, reason.words(), exchange.message);
        self.judge.borrow_mut().acknowledged(exchange.message);
        exchange
    }

    async fn write(&self, mut sender: Sender) -> Result<()> {
        let (mut ping_at, mut publish_at) = (Instant::now() + PING_EVERY, Instant::now());
        loop {
            let now = Instant::now();
            let Some(packet) = self.next_packet(now >= publish_at).or((now >= ping_at).then_some(Outgoing::Ping))
            else {
                let due = if publish_at > now { publish_at } else { ping_at };
                let _ = timeout_at(due, self.changed.notified()).await;
                continue;
            };
            match packet {
                Outgoing::Publish(message) => {
                    publish_at = now + self.role.pause;
                    self.publish(&mut sender, message, false).await?;
                }
                Outgoing::Repeat(message) => self.publish(&mut sender, message, true).await?,
                Outgoing::PubAck(packet_id) => sender.acknowledge(packet_id).await?,
                Outgoing::PubRec(packet_id) => sender.receive(packet_id).await?,
                Outgoing::PubRel(packet_id) => sender.release(packet_id).await?,
                Outgoing::PubComp(packet_id) => sender.complete(packet_id).await?,
                Outgoing::Subscribe(queue) => queue.subscribe(&mut sender, SUBSCRIBE_ID).await?,
                Outgoing::Echo => {
                    let topic = format!("echo/{}", self.role.identity.client_id);
                    sender.subscribe(SUBSCRIBE_ID, QoS::AtMostOnce, &[&topic]).await?;
                    sender.publish(QoS::AtMostOnce, false, 0, &topic, b"echo").await?;
                }
                Outgoing::Ping => sender.ping().await?,
                Outgoing::Disconnect => {
                    sender.disconnect().await?;
                    return pending().await;
                }
            }
            ping_at = Instant::now() + PING_EVERY;
        }
    }

    fn next_packet(&self, may_publish: bool) -> Option<Outgoing> {
        let state = &mut *self.state.borrow_mut();
        if let Some(packet) = state.urgent.pop_front() {
            return Some(packet);
        }
        let is_done = self.role.reads.is_none() && state.unsent.is_empty() && state.in_flight.is_empty();
        if is_done || (state.wants_to_leave && state.unreleased.is_empty()) {
            state.phase = Phase::Leaving;
            return Some(Outgoing::Disconnect);
        }
        let has_cause = self.role.reads.is_none() || state.started <= state.deliveries / DELIVERIES_PER_MESSAGE;
        let message =
            state.unsent.pop_front_if(|_| may_publish && has_cause && state.in_flight.len() < self.role.window)?;
        if state.in_flight.is_empty() {
            state.progress = Instant::now();
        }
        state.in_flight.push_back(Exchange { message, has_pubrec: false });
        state.started += 1;
        self.judge.borrow_mut().sent(message);
        Some(Outgoing::Publish(message))
    }

    async fn publish(&self, sender: &mut Sender, message: Message, dup: bool) -> Result<()> {
        let (packet_id, topic, payload) =
            (message.packet_id(), message.topic(), message.payload(self.judge.borrow().shape));
        if message.kind == Kind::Expiring {
            sender.publish_expiring(packet_id, &topic, &payload, EXPIRY.as_secs() as u32).await
        } else if message.to == Some(Queue::Retained) {
            sender.publish_retained(packet_id, &topic, &payload).await
        } else {
            sender.publish(message.qos, dup, packet_id, &topic, &payload).await
        }
    }
}

impl State {
    fn finish(&mut self, packet_id: u16) {
        self.in_flight.retain(|exchange| exchange.message.packet_id() != packet_id);
        self.progress = Instant::now();
    }
}
