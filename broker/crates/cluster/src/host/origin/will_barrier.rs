//! The first PUBLISH of a connection waits for earlier wills on the topic of its own, so that "offline" never follows "online" (K7).
//!
//! A device may return under another client id, and its last will may be in any shard. So the node asks all leaders, for many
//! connections at a time, and asks again for those that have to wait. They wait for a will in flight. They also wait for the will of a
//! connection that seems to live, until its node has confirmed that: a dead node never does, and its wills fall due.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use mqtt_model::identity::{ConnectionId, Incarnation, NodeId, NodeIncarnation, ShardId};
use mqtt_shard::bus::ToWorker;
use mqtt_shard::{Open, Shard, WillPlace, WillTopic};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep_until};

use crate::host::frames::ShardFrame;
use crate::host::io::Io;
use crate::limits::{WILL_BARRIER_SILENCE_MAX, WILL_BARRIER_WAIT_MAX, WILL_QUESTION_ITEMS_MAX};

/// The pause before a shard is asked again for the connections that have to wait.
const PAUSE: Duration = Duration::from_millis(10);
/// It grows by this for every waiting connection, so that asking takes a small share of the leaders' time.
const PAUSE_PER_CONNECTION: Duration = Duration::from_micros(20);

/// A question to the leader of a shard.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct WillQuestion {
    number: u64,
    watches: Vec<Watch>,
    confirmed: Confirmations,
}

/// The answer to a [`WillQuestion`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct WillAnswer {
    number: u64,
    /// The keys of the connections that have to wait.
    blocked: BTreeSet<u64>,
    /// The nodes whose confirmation they need.
    unconfirmed: BTreeSet<NodeIncarnation>,
    next_epoch: u64,
}

/// The number of each node's last [`ShardFrame::ClosesStored`]. It holds for the connections with lower keys.
type Confirmations = BTreeMap<NodeId, (Incarnation, u64)>;

/// The wills of one shard that a new connection waits for.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
struct Watch {
    key: u64,
    topic: WillTopic,
    /// Later connections do not count, or a topic that many clients share might never be free.
    before_epoch: u64,
    /// The client has kept its id, so its shard has ended the older connection.
    is_resumed: bool,
}

/// The connections of this node that wait.
pub(crate) struct WillBarrier {
    io: Rc<Io>,
    /// By key, which is the order of their arrival.
    waiters: BTreeMap<u64, Waiter>,
    shards: BTreeMap<ShardId, Watches>,
}

struct Waiter {
    connection: ConnectionId,
    since: Instant,
    /// Number of shards that it waits for.
    shards: u16,
}

/// The watches in one shard, which has one question in flight at a time.
#[derive(Default)]
struct Watches {
    unasked: VecDeque<Watch>,
    asked: Option<Asked>,
    /// Those that have to wait, and when they are asked for again.
    blocked: Option<(Instant, Vec<Watch>)>,
    confirmed: Confirmations,
}

struct Asked {
    question: WillQuestion,
    since: Instant,
    is_sent: bool,
}

impl WillQuestion {
    pub(crate) fn answer(&self, shard: &Shard) -> WillAnswer {
        let (mut blocked, mut unconfirmed) = (BTreeSet::new(), BTreeSet::new());
        for watch in &self.watches {
            for place in shard.will_places(watch.topic, watch.before_epoch) {
                if let WillPlace::Connected(at) = place {
                    let confirmed =
                        self.confirmed.get(&at.node).filter(|(incarnation, _)| *incarnation == at.incarnation);
                    if watch.is_resumed || confirmed.is_some_and(|(_, number)| *number > watch.key) {
                        continue;
                    }
                    unconfirmed.insert(at);
                }
                blocked.insert(watch.key);
            }
        }
        WillAnswer { number: self.number, blocked, unconfirmed, next_epoch: shard.next_epoch() }
    }
}

impl WillBarrier {
    pub(super) fn new(io: Rc<Io>) -> WillBarrier {
        WillBarrier { io, waiters: BTreeMap::new(), shards: BTreeMap::new() }
    }

    /// Shard `own` has accepted a CONNECT, and its worker is about to hear that.
    pub(super) fn add(&mut self, own: ShardId, open: &Open, epoch: u64, is_resumed: bool) {
        let directory = &self.io.deps.directory;
        let Some(will) = &open.will else { return };
        let (key, topic, connection) = (self.io.keys.next(), WillTopic::of(&will.message.topic), open.connection);
        let mut waiter = Waiter { connection, since: Instant::now(), shards: 0 };
        for shard in (0..directory.shards()).map(ShardId).filter(|shard| *shard == own || !is_resumed) {
            let watches = self.shards.entry(shard).or_default();
            if shard == own || !watches.is_silent(waiter.since) {
                let before_epoch = if shard == own { epoch } else { u64::MAX };
                watches.unasked.push_back(Watch { key, topic, before_epoch, is_resumed });
                waiter.shards += 1;
            }
        }
        self.waiters.insert(key, waiter);
        self.io.to_worker(connection, ToWorker::AwaitWills { connection });
        self.io.end_of_turn.ask();
    }

    /// Sends the questions that are due.
    pub(super) fn ask(&mut self, known_leader: impl Fn(ShardId) -> Option<NodeId>) {
        for (&shard, watches) in &mut self.shards {
            if let Some((_, blocked)) = watches.blocked.take_if(|(until, _)| *until <= Instant::now()) {
                watches.unasked.extend(blocked.into_iter().filter(|watch| self.waiters.contains_key(&watch.key)));
            }
            if watches.asked.is_none() && !watches.unasked.is_empty() {
                let some = watches.unasked.drain(..watches.unasked.len().min(WILL_QUESTION_ITEMS_MAX)).collect();
                let question =
                    WillQuestion { number: self.io.keys.next(), watches: some, confirmed: watches.confirmed.clone() };
                watches.asked = Some(Asked { question, since: Instant::now(), is_sent: false });
            }
            if let Some(asked) = watches.asked.as_mut().filter(|asked| !asked.is_sent) {
                asked.is_sent = true;
                if let Some(leader) = known_leader(shard).or_else(|| Some(self.io.deps.directory.leader(shard)?.0)) {
                    self.io.send(leader, ShardFrame::AskWills { shard, question: asked.question.clone() });
                }
            }
        }
    }

    pub(crate) fn answered(&mut self, shard: ShardId, answer: &WillAnswer) {
        let Some(watches) = self.shards.get_mut(&shard) else { return };
        let Some(asked) = watches.asked.take_if(|asked| asked.question.number == answer.number) else { return };
        let (blocked, free): (Vec<_>, Vec<_>) =
            asked.question.watches.into_iter().partition(|watch| answer.blocked.contains(&watch.key));
        for watch in blocked {
            let pause = PAUSE + PAUSE_PER_CONNECTION * self.waiters.len() as u32;
            let (_, blocked) = watches.blocked.get_or_insert_with(|| (wake_after(&self.io, pause), Vec::new()));
            blocked.push(Watch { before_epoch: watch.before_epoch.min(answer.next_epoch), ..watch });
        }
        for node in &answer.unconfirmed {
            self.io.send_to(*node, ShardFrame::AskCloses { shard, number: self.io.keys.next() });
        }
        self.end_watches(free);
        self.io.end_of_turn.ask();
    }

    pub(crate) fn confirmed(&mut self, by: NodeIncarnation, shard: ShardId, number: u64) {
        if let Some(watches) = self.shards.get_mut(&shard) {
            watches.confirmed.insert(by.node, (by.incarnation, number));
        }
    }

    /// The question to a shard may be lost.
    pub(super) fn ask_again(&mut self, shard: ShardId) {
        self.shards.entry(shard).and_modify(Watches::rewind);
    }

    /// Repeats unanswered questions, and ends the waits that have reached their limits.
    pub(super) fn tick(&mut self) {
        let (now, mut abandoned) = (Instant::now(), Vec::new());
        for watches in self.shards.values_mut() {
            watches.rewind();
            if watches.is_silent(now) {
                // The empty question stays, to find out when the shard answers again.
                abandoned
                    .extend(watches.asked.iter_mut().flat_map(|asked| std::mem::take(&mut asked.question.watches)));
                abandoned.extend(watches.unasked.drain(..));
            }
        }
        self.end_watches(abandoned);
        // The wills of a node that stands still fall due only after the longest pause, which is a setting.
        if !self.io.holds_deadlines.get() {
            self.release_after(WILL_BARRIER_WAIT_MAX);
        }
        if self.waiters.is_empty() {
            self.shards.retain(|_, watches| watches.asked.is_some());
        }
    }

    /// Resumes the connections that have waited so long.
    pub(super) fn release_after(&mut self, wait: Duration) {
        while let Some(oldest) = self.waiters.first_entry().filter(|oldest| oldest.get().since.elapsed() >= wait) {
            let connection = oldest.remove().connection;
            self.io.to_worker(connection, ToWorker::WillsArrived { connection });
        }
    }

    fn end_watches(&mut self, watches: Vec<Watch>) {
        for Watch { key, .. } in watches {
            let Some(waiter) = self.waiters.get_mut(&key) else { continue };
            waiter.shards -= 1;
            if waiter.shards == 0 {
                self.io.to_worker(waiter.connection, ToWorker::WillsArrived { connection: waiter.connection });
                self.waiters.remove(&key);
            }
        }
    }
}

impl Watches {
    fn is_silent(&self, now: Instant) -> bool {
        self.asked.as_ref().is_some_and(|asked| now >= asked.since + WILL_BARRIER_SILENCE_MAX)
    }

    fn rewind(&mut self) {
        if let Some(asked) = &mut self.asked {
            asked.is_sent = false;
        }
    }
}

/// Has a turn end after a pause, and returns the time of that.
fn wake_after(io: &Rc<Io>, pause: Duration) -> Instant {
    let (at, woken) = (Instant::now() + pause, io.clone());
    io.deps.tasks.spawn(async move {
        sleep_until(at).await;
        woken.end_of_turn.ask();
    });
    at
}
