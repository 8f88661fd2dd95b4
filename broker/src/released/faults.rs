//! The bugs of release 0.4 that tests can plant.

use mqtt_model::faults as inner;

macro_rules! bugs {
    ($($bug:ident,)*) => {
        /// A bug that can be planted. `broker/crates/model/src/faults.rs` describes each.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[expect(missing_docs, reason = "the inner variants have the descriptions")]
        pub enum Bug {
            $($bug,)*
        }

        impl Bug {
            /// Every bug.
            pub const ALL: &[Bug] = &[$(Bug::$bug,)*];

            /// The name that `MQTT_BROKER_BREAK` takes.
            pub fn name(self) -> &'static str {
                self.inner().name()
            }

            fn inner(self) -> inner::Bug {
                match self {
                    $(Bug::$bug => inner::Bug::$bug,)*
                }
            }
        }
    };
}

bugs! {
    AcknowledgeBeforeCommit, SkipFsync, IgnoreChecksums, ForgetVote, VoteFromEmptyReplica,
    ForgetStreamsInSnapshots, ApplyAcrossGaps, ApplyTwice, SkipUnacknowledged, DeliverAgain, ForgetLeases,
    ForgetPacketIds, CountRelaysAsStored, IgnoreLease, KeepOlderConnection, AdmitBeforeRelease, IgnoreEpochs,
    IgnoreEviction, SubackBeforeRoutes, ForgetForwards, LoseWills, RepeatWills, RetainLateMessages,
    FoundWithoutHearing, TrustOlderCopy, TrustWallClock, LoseSegment, RepeatSegment, SkipSegmentSync,
    ForgetGroupLeases, CutAnywhere, DropForForeignFiles, CountEveryCopy, KeepHistory, ServeRevoked,
    LosePresence,
}

/// Whether a bug is planted in this thread: a constant `false` in release builds.
pub fn has(bug: Bug) -> bool {
    inner::has(bug.inner())
}

/// Plants a bug in this thread, or removes it.
pub fn plant(bug: Option<Bug>) {
    inner::plant(bug.map(Bug::inner));
}
