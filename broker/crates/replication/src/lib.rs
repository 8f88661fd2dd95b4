//! Raft groups: one per shard, and the control group. The only module that names `openraft`.
//!
//! A [`Group`] takes opaque entries, makes them durable on a majority of its voters, and applies them in order to a
//! [`StateMachine`]. Deliberately absent: the meaning of entries, the addresses of nodes, and the choice of voters.
//!
//! Handles are `!Send`: a group lives on the thread on which it was started.

mod appends;
mod campaign;
mod capture;
mod compaction;
mod group;
mod handover;
pub mod limits;
mod log;
mod messages;
mod network;
mod observation;
mod queue_segments;
mod raft;
mod replica;
mod runtime;
mod settings;
mod snapshot;
mod state_machine;
mod status;
mod stepping;
mod survivor;
mod tombstone;
mod transfer;
mod wire;
mod witness;

#[cfg(test)]
mod openraft_suite;
#[cfg(test)]
mod tests;

pub use campaign::LOOK;
pub use capture::Capture;
pub use compaction::{Compaction, Footprint, StateSize, compactions};
pub use group::{Arriving, ChangeError, Group, ProposeError};
pub use handover::{Copy, drop_copy, hand_over, has_handed_over, is_only_voter, keep_copy, marked_copy};
pub use log::term_of;
pub use mqtt_model::state_machine::{Image, StateMachine};
pub use network::{LocalFuture, Transport, TransportError, Urgency};
pub use observation::{Observation, observe};
pub use runtime::seed;
pub use settings::Settings;
pub use state_machine::{EffectSink, Position};
pub use status::{Leadership, ReplicationStatus};
pub use stepping::{Stepping, slow_down};
pub use survivor::{foresee, go_on_alone, last_position};
pub use tombstone::{Removal, erase, void_up_to, was_erased};
pub use wire::check_format;
pub use witness::Replaced;
