//! Records the latest message and the rate of each topic, for administrators. Only messages that have passed the rules come here.
//!
//! The messages that follow each other on one topic in one read are a run. A message only adds to the counts of its run and leaves the
//! offset of its packet; after the read, the last packet of each run is copied into the [`table`]. The first run of a read is always
//! recorded, which is cheap beside the system call. The [`sampler`] bounds what the others cost.

pub(crate) mod questions;
mod recurrence;
mod sampler;
mod table;

use std::sync::Arc;

use mqtt_auth::is_reserved;
use mqtt_model::identity::ClientId;
use mqtt_model::protocol::Version;
use mqtt_runtime::clock::Clock;
use mqtt_runtime::memory::Pressure;

use self::sampler::Sampler;
use self::table::{Arrival, Counts, Excerpt, Latest, TopicTable};
use crate::router::Found;
use crate::worker::publish::delivery::Outgoing;
use crate::worker::{Connections, Core};

/// The value of [`TopicRecorder::packet_at`] between reads.
const NO_PACKET: usize = usize::MAX;

/// What a worker knows about the topics of its publishers.
pub(crate) struct TopicRecorder {
    /// The offset in its read of the packet that is being processed.
    packet_at: usize,
    run: Run,
    /// The earlier runs of this read that are to be recorded.
    ended: Vec<Run>,
    /// The client of this read, from its first run on.
    publisher: Option<(ClientId, Version)>,
    sampler: Sampler,
    table: TopicTable,
}

#[derive(Default)]
struct Run {
    /// The address of the router's copy of the topic, by which the next message recognizes its run; 0 without a run.
    address: usize,
    /// That copy, which keeps its address from being reused, and the number of runs that this one stands for. `None` if the run is not
    /// in the sample.
    sampled: Option<(Arc<str>, u32)>,
    counts: Counts,
    /// The offset of its last packet.
    packet_at: usize,
}

impl TopicRecorder {
    pub(crate) fn new() -> TopicRecorder {
        TopicRecorder {
            packet_at: NO_PACKET,
            run: Run::default(),
            ended: Vec::new(),
            publisher: None,
            sampler: Sampler::new(),
            table: TopicTable::new(),
        }
    }

    /// The packet at this offset of a read is processed next.
    #[inline]
    pub(crate) fn begin_packet(&mut self, at: usize) {
        self.packet_at = at;
    }

    /// A message is published. If it is a client's packet, [`TopicRecorder::count`] must follow.
    #[inline]
    pub(crate) fn note(&mut self, found: Found<'_>, source: &Outgoing<'_>, connections: &mut Connections) {
        if self.run.address != address(found.topic()) {
            self.begin_run(found.topic(), found.part(), source, connections);
        }
    }

    /// Adds the packet that is being processed to its run.
    #[inline]
    pub(crate) fn count(&mut self, payload_bytes: usize) {
        self.run.counts.messages += 1;
        self.run.counts.bytes += payload_bytes as u64;
        self.run.packet_at = self.packet_at;
    }

    /// All packets of `read` that could be processed have been.
    #[inline]
    pub(crate) fn end_read(&mut self, read: &[u8], clock: &Clock) {
        self.packet_at = NO_PACKET;
        if self.publisher.is_some() {
            self.record_runs(read, clock);
        }
    }

    pub(crate) fn tick(&mut self, pressure: Pressure, single_use_seconds: u32) {
        self.sampler.tick();
        self.table.tick(pressure > Pressure::None);
        self.table.forget_single_use(single_use_seconds);
    }

    #[inline(never)]
    fn begin_run(&mut self, topic: &Arc<str>, part: u16, source: &Outgoing<'_>, connections: &mut Connections) {
        let Some(key) = source.publisher.filter(|_| self.packet_at != NO_PACKET) else {
            return self.record_message(topic, source, connections.promises.clock());
        };
        let weight = if self.publisher.is_some() {
            self.sampler.weight(part)
        } else {
            self.publisher =
                connections.session(key).map(|session| (source.publisher_id.clone(), session.params.version));
            self.publisher.is_some().then_some(1)
        };
        let sampled = weight.map(|weight| (topic.clone(), weight));
        let ended = std::mem::replace(&mut self.run, Run { address: address(topic), sampled, ..Run::default() });
        if ended.sampled.is_some() {
            self.ended.push(ended);
        }
    }

    fn record_runs(&mut self, read: &[u8], clock: &Clock) {
        let Some((publisher, version)) = self.publisher.take() else { return };
        let arrival = Arrival::now(clock);
        let mut record = |Run { sampled, counts, packet_at, .. }: Run| {
            if let (Some((topic, weight)), Some(packet)) = (sampled, read.get(packet_at..)) {
                let keep = |latest: &mut Latest| latest.keep_packet(packet, version, &topic, &publisher);
                self.table.record(&topic, counts.times(weight), arrival, keep);
            }
        };
        if !self.ended.is_empty() {
            self.ended.drain(..).for_each(&mut record);
        }
        record(std::mem::take(&mut self.run));
    }

    /// Records a message that is not in a read, such as a will.
    #[cold]
    fn record_message(&mut self, topic: &Arc<str>, source: &Outgoing<'_>, clock: &Clock) {
        // The broker's own events have two topics for each client, and would displace those of users.
        if source.publisher_id.is_empty() && is_reserved(topic) {
            return;
        }
        let excerpt = Excerpt::of(topic, source.publisher_id, source.qos, source.retain, source.content);
        let counts = Counts { messages: 1, bytes: excerpt.payload_bytes as u64 };
        self.table.record(topic, counts, Arrival::now(clock), |latest| *latest = Latest::Excerpt(excerpt));
    }
}

fn address(topic: &Arc<str>) -> usize {
    Arc::as_ptr(topic).addr()
}

impl Core {
    /// Records a message that a shard will deliver, and that so does not pass the fan-out of this worker.
    pub(crate) fn record_topic(&mut self, source: &Outgoing<'_>) {
        let found = self.router.find(source.content.topic);
        self.observers.topics.note(found, source, &mut self.connections);
        self.observers.topics.count(source.content.payload.bytes().len());
    }
}
