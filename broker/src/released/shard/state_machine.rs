//! The state machine of a shard, and those of its methods that convert.

use std::rc::Rc;
use std::{fmt, io};

use bytes::Bytes;
use mqtt_model::queue_segment::{Segment, SegmentRead};
use mqtt_model::spill_buffer::SpillBuffer;
use mqtt_shard as inner;

use super::backup::{Export, Piece};
use crate::cluster_version::ClusterVersion;
use crate::identity::NodeIncarnation;
use crate::replication::{Image, StateMachine};
use crate::shard::backup::InTransit;
use crate::shard::message_queue::Catalog;
use crate::shard::{Command, Effect, Entry, Numbered};

/// The state of one shard.
#[derive(Default)]
pub struct Shard(pub(super) inner::Shard);

/// The pages that a leader has accepted and not yet applied, the oldest first.
#[derive(Default)]
pub struct ProposedPages(inner::ProposedPages);

impl Shard {
    /// An empty shard that stores its queued messages in `spill_buffer`.
    pub fn on(spill_buffer: SpillBuffer) -> Shard {
        Shard(inner::Shard::on(spill_buffer))
    }

    /// Applies a batch, in order. Never fails: a command that cannot be carried out gets an answer that says so. Returns early if the
    /// shard [awaits a read](StateMachine::awaited_read).
    pub fn apply_entry(&mut self, entry: Entry, effects: &mut Vec<Effect>) {
        self.0.apply_entry(entry.into(), effects);
    }

    /// The cluster version by whose rules the shard applies entries.
    pub fn version(&self) -> ClusterVersion {
        self.0.version().into()
    }

    /// The commands that bring messages of this shard to their destination.
    pub fn relays(&self, in_transit: InTransit) -> Vec<Command> {
        self.0.relays(in_transit).into_iter().map(Command::made_by_shard).collect()
    }

    /// The entry that prepares an export at this time. It has these `commands`, numbered from 1, and then ends every node: so connections
    /// close and leased messages return by the usual rules.
    pub fn closing_entry(&self, commands: Vec<Command>, now_ms: u64) -> Entry {
        // The given commands take the place of the ticks, so they need no conversion.
        let entry = self.0.closing_entry(vec![inner::Command::Tick; commands.len()], now_ms);
        let mut given = commands.into_iter();
        let convert = |inner::Numbered { origin, seq, command }| Numbered {
            origin,
            seq,
            command: given.next().unwrap_or_else(|| Command::made_by_shard(command)),
        };
        Entry { now_ms, commands: entry.commands.into_iter().map(convert).collect() }
    }

    /// All records after the [closing entry](Shard::closing_entry), with the partitions of the queues in `catalog`.
    pub fn export<'s>(&'s self, catalog: &'s Catalog) -> impl Iterator<Item = Piece<'s>> {
        self.0.export(catalog).map(Piece)
    }

    /// The same; if `groups`, with the queues that share messages apart.
    #[doc(hidden)]
    pub fn export_with<'s>(&'s self, catalog: &'s Catalog, groups: bool) -> Export<'s> {
        let export = self.0.export_with(catalog, groups);
        let shared = export.shared.map(|queue| queue.into_iter().map(|(at_ms, piece)| (at_ms, Piece(piece))).collect());
        Export { pieces: Box::new(export.pieces.map(Piece)), shared: Box::new(shared) }
    }
}

impl StateMachine for Shard {
    type Effect = Effect;
    type Draft = <inner::Shard as StateMachine>::Draft;

    fn apply(&mut self, index: u64, entry: &[u8], effects: &mut Vec<Effect>) -> io::Result<()> {
        self.0.apply(index, entry, effects)
    }

    fn payload_bytes(&self) -> u64 {
        self.0.payload_bytes()
    }

    fn segments(&self) -> Vec<Rc<Segment>> {
        self.0.segments()
    }

    fn segment_bytes(&self) -> u64 {
        self.0.segment_bytes()
    }

    fn take_sealed(&mut self) -> Vec<Rc<Segment>> {
        self.0.take_sealed()
    }

    fn awaited_read(&self) -> Option<SegmentRead> {
        self.0.awaited_read()
    }

    fn supply(&mut self, parts: Vec<Bytes>) -> io::Result<()> {
        self.0.supply(parts)
    }

    fn is_applying(&self) -> bool {
        self.0.is_applying()
    }

    fn go_on(&mut self, effects: &mut Vec<Effect>) {
        self.0.go_on(effects);
    }

    fn last_work(&self) -> usize {
        self.0.last_work()
    }

    fn snapshot(&self) -> Image {
        self.0.snapshot()
    }

    fn write_some(&self, draft: &mut Self::Draft) -> Option<Image> {
        self.0.write_some(draft)
    }

    fn restore(&mut self, bytes: &Bytes) -> io::Result<()> {
        self.0.restore(bytes)
    }
}

impl ProposedPages {
    /// The next command for the log of `shard`, without its retained messages if the shard will have them.
    pub fn shorten(&mut self, shard: &Shard, name: (NodeIncarnation, u64), command: Command) -> Command {
        if matches!(command, Command::Enqueue { .. }) {
            return Command::made_by_shard(self.0.shorten(&shard.0, name, command.into()));
        }
        // Every command makes it forget the pages that are applied.
        self.0.shorten(&shard.0, name, inner::Command::Tick);
        command
    }
}

impl fmt::Debug for ProposedPages {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
