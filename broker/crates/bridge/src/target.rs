//! What the bridge asks of the system into which it writes.

use std::sync::LazyLock;

use mqtt_pages::PageError;

use crate::batch::Batch;
use crate::bridge::Bridge;
use crate::mapping::Message;
use crate::position::Position;

/// A bug that a test plants in a debug build, to prove that it would find it: a bridge that has lost the race for a position writes its
/// batch anyway.
pub(crate) static IGNORES_LOST_RACE: LazyLock<bool> = LazyLock::new(|| {
    cfg!(debug_assertions) && std::env::var_os("MQTT_BRIDGE_BREAK").is_some_and(|bug| bug == "ignore-lost-race")
});

/// A target. The readers of all partitions call it at the same time, each for its own.
///
/// An implementor must never:
/// - wait without a limit, unless [`Target::serve`] reports why;
/// - repeat a write whose outcome it does not know, if it stores positions. The reader begins again with [`Target::position`];
/// - return success from `write` before everything is durable, or write a partition's messages out of order;
/// - decide about a message that was refused. It tells the batch the [`Refusal`](crate::evidence::Refusal); an outage is a [`Failure`];
/// - let a topic or a payload become anything but data, or put a secret into an error or a description.
pub(crate) trait Target: 'static {
    /// Whether it stores a position with the messages, which makes delivery exactly once. Without one, it gets the messages from the
    /// group's position on, at least once, and `position` only tells whether it answers.
    const STORES_POSITIONS: bool;

    /// Where it is, for people.
    fn description(&self) -> String;

    /// Work beside the readers, such as a connection that they share. It ends when the bridge stops and no write needs it.
    async fn serve(&self, _bridge: &Bridge) {}

    /// Reads the position of a partition from its storage, and changes nothing there. `None`: the position is missing.
    async fn position(&self, partition: u16) -> Result<Option<Position>, Failure>;

    /// The positions of this queue and group under other names, which the bridge or its table may have had.
    async fn earlier_positions(&self, _partition: u16) -> Result<Vec<Earlier>, Failure> {
        Ok(Vec::new())
    }

    /// Atomically gives one of those the present names, unless it has moved or there is one already.
    async fn adopt(&self, _partition: u16, _earlier: &Earlier) -> Result<(), Failure> {
        Err(Failure::MOVED)
    }

    /// Writes what [`Batch::map`] hands out. One that stores positions does so atomically with `batch.after`, and only if it still has
    /// `batch.before`. It must compare that also for a batch without messages.
    async fn write(&self, batch: &mut Batch<'_>) -> Result<(), Failure>;

    /// Finds what would keep it from writing, and changes nothing. Returns what it has found, for people.
    async fn check(&self) -> Result<String, Failure>;

    /// What [`Source::topics`](crate::inbound::Source::topics) gives, if messages also come back from it.
    fn inbound_topics(&self) -> Vec<String> {
        Vec::new()
    }

    /// The position of a partition and those of other names, for `--check`. It neither fences a bridge nor creates anything.
    async fn peek_positions(&self, _partition: u16) -> Result<(Option<Position>, Vec<Position>), Failure> {
        Ok((None, Vec::new()))
    }

    /// A function that shows what a message would become, or gives the reason of its dead letter. It changes nothing.
    async fn preview(&self) -> impl Fn(&Message<'_>) -> Result<String, String>;
}

/// A position under other names.
pub(crate) struct Earlier {
    pub bridge: String,
    /// Empty if the target has no tables.
    pub table: String,
    pub position: Position,
}

/// Why a target has not done what it was asked, or may not have.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    /// Its position or its form is not what the bridge knew: another bridge has written, or it was restored or altered.
    #[error("{0}")]
    Changed(&'static str),
    /// It is away or wrong. The messages wait.
    #[error("{0}")]
    Unavailable(String),
    /// It works, and refuses a message that is not rejected so far. The later messages of the partition wait.
    #[error("{0}")]
    Refused(String),
}

impl Failure {
    pub(crate) const MOVED: Failure = Failure::Changed("the target was restored, or another bridge has written to it");
}

impl From<PageError> for Failure {
    fn from(error: PageError) -> Failure {
        Failure::Unavailable(error.to_string())
    }
}
