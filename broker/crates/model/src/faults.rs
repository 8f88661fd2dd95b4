//! Bugs that tests plant on purpose, to prove that they would find them. Release builds have none.
//!
//! `MQTT_BROKER_BREAK=NAME` plants a bug in a whole process. [`plant`] does so for the calling thread alone: the simulation, whose
//! brokers share one thread, tries one bug after the other that way.

use std::cell::Cell;

macro_rules! bugs {
    ($(#[doc = $doc:literal] $bug:ident = $name:literal,)*) => {
        /// A bug that can be planted.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Bug {
            $(#[doc = $doc] $bug,)*
        }

        impl Bug {
            /// Every bug.
            pub const ALL: &[Bug] = &[$(Bug::$bug,)*];

            /// The name that `MQTT_BROKER_BREAK` takes.
            pub fn name(self) -> &'static str {
                match self {
                    $(Bug::$bug => $name,)*
                }
            }
        }
    };
}

bugs! {
    /// PUBACK leaves before the message is committed (K1).
    AcknowledgeBeforeCommit = "acknowledge-before-commit",
    /// The log is written and never synced (K1).
    SkipFsync = "skip-fsync",
    /// The end of the log is replayed whatever its checksums say (K10).
    IgnoreChecksums = "ignore-checksums",
    /// A replica does not write down for whom it voted (K1).
    ForgetVote = "forget-vote",
    /// A replica whose log is empty votes (K1).
    VoteFromEmptyReplica = "vote-from-empty-replica",
    /// A shard that is restored from a snapshot has forgotten which commands it applied (K1).
    ForgetStreamsInSnapshots = "forget-streams-in-snapshots",
    /// A shard applies a command although earlier ones of the same node are missing (K1).
    ApplyAcrossGaps = "apply-across-gaps",
    /// A shard applies a publish again when its node sends it again (K5).
    ApplyTwice = "apply-twice",
    /// A session that is resumed is not sent what it has not acknowledged (K1).
    SkipUnacknowledged = "skip-unacknowledged",
    /// A new leader does not ask what the old one has delivered, and the connection sends it again (K5).
    DeliverAgain = "deliver-again",
    /// A message for members of a shared subscription is gone with the node that delivers it (K1).
    ForgetLeases = "forget-leases",
    /// The packet ids of QoS 2 are forgotten with their connection (K2).
    ForgetPacketIds = "forget-packet-ids",
    /// A message that was sent to another shard counts as stored there (K1).
    CountRelaysAsStored = "count-relays-as-stored",
    /// A node acknowledges although its lease is over (K3).
    IgnoreLease = "ignore-lease",
    /// A connection that lost its client id stays open (K4).
    KeepOlderConnection = "keep-older-connection",
    /// CONNACK does not wait until the older connection of the client id has ended (K4).
    AdmitBeforeRelease = "admit-before-release",
    /// A shard takes commands of connections that lost their client id (K4).
    IgnoreEpochs = "ignore-epochs",
    /// Connections outlive the membership of their node (K4).
    IgnoreEviction = "ignore-eviction",
    /// SUBACK does not wait until every node knows the filter (K6).
    SubackBeforeRoutes = "suback-before-routes",
    /// A message for another node's subscribers counts as delivered when the link breaks (K6).
    ForgetForwards = "forget-forwards",
    /// The wills of a dead node's clients are not published (K7).
    LoseWills = "lose-wills",
    /// A will that was published stays due (K7).
    RepeatWills = "repeat-wills",
    /// A retained message of an older connection replaces a newer one (K8).
    RetainLateMessages = "retain-late-messages",
    /// A node without data bootstraps a cluster although its peers have one (K11).
    FoundWithoutHearing = "found-without-hearing",
    /// An older copy of a volume counts as complete (K11).
    TrustOlderCopy = "trust-older-copy",
    /// Sessions expire by the wall clock of one node.
    TrustWallClock = "trust-wall-clock",
    /// A queue forgets the messages that it has sealed in a segment (K14).
    LoseSegment = "lose-segment",
    /// A queue reads the messages of a segment twice (K14).
    RepeatSegment = "repeat-segment",
    /// A queue segment counts as stored although it was not synced (K14).
    SkipSegmentSync = "skip-segment-sync",
    /// A group of a message queue forgets the messages that were in flight to a member that has gone (K15).
    ForgetGroupLeases = "forget-group-leases",
    /// A backup takes the shards where it finds them, although messages pass between them (K16).
    CutAnywhere = "cut-anywhere",
    /// A message counts once for each session that waits for it (K14).
    CountEveryCopy = "count-every-copy",
    /// Publishers wait while a message queue keeps its history (K14).
    KeepHistory = "keep-history",
    /// A node that stood still goes on serving connections that have lost their client ids meanwhile (K4).
    ServeRevoked = "serve-revoked",
    /// The clients of a dead node stay online (K19).
    LosePresence = "lose-presence",
    /// A replica whose link to its leader closes campaigns without a pre-vote (K2).
    SkipPreVote = "skip-pre-vote",
    /// A node that has failed leads and serves again as soon as it is heard (K2).
    SkipProbation = "skip-probation",
    /// Dead letters move to a queue that is full (K14).
    OverfillDeadLetters = "overfill-dead-letters",
    /// A store that retained messages have filled refuses their deletion and replacement (K14).
    RefuseReplacements = "refuse-replacements",
    /// The copies of retained messages that only sessions still have count for no holder (K14).
    HideCopies = "hide-copies",
    /// A message is acknowledged although the queue of a session had no room for it (K14).
    DropWhenFull = "drop-when-full",
    /// Messages that wait for room are not repeated (K14).
    NeverResume = "never-resume",
    /// A message passes the earlier ones of its topic that wait for room (K5).
    OvertakeHeld = "overtake-held",
    /// A login reads its user from a replica that may be behind (K20).
    ReadStaleUsers = "read-stale-users",
    /// A revocation is answered before the other nodes have closed the user's connections (K20).
    RevokeLocally = "revoke-locally",
    /// The queue of a suspended subscription keeps only what its client may read now (K21).
    ForgetWithheld = "forget-withheld",
    /// The messages of a suspended subscription are sent (K21).
    SendWithheld = "send-withheld",
}

thread_local! {
    static PLANTED: Cell<Option<Bug>> = Cell::new(from_environment());
}

/// Whether a bug is planted in this thread: a constant `false` in release builds.
#[inline(always)]
pub fn has(bug: Bug) -> bool {
    cfg!(debug_assertions) && PLANTED.get() == Some(bug)
}

/// Plants a bug in this thread, or removes it.
pub fn plant(bug: Option<Bug>) {
    PLANTED.set(bug);
}

fn from_environment() -> Option<Bug> {
    let name = std::env::var("MQTT_BROKER_BREAK").ok()?;
    let bug = Bug::ALL.iter().copied().find(|bug| bug.name() == name);
    assert!(
        bug.is_some(),
        "MQTT_BROKER_BREAK={name}: there is no such bug; broker/crates/model/src/faults.rs lists them"
    );
    bug
}
