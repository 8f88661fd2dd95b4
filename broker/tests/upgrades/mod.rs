//! This build beside the programs and the data of releases.
//!
//! - [`rolling`]: a cluster of the last release is upgraded, rolled back and finalized, and snapshots travel between the two.
//! - [`full_cluster`]: the same upgrade with full stores.
//! - [`reopening`]: what a release has stored opens, and its log gives the recorded state.
//! - [`killed_clusters`]: the same for clusters with a lagging follower and an uncommitted tail; also if their migration is interrupted,
//!   and after a roll that needed a stop.
//! - [`former_limits`]: the limits that old clusters got by default are lifted.
//! - [`first_release`]: what release 0.1 has stored is exported and restored.
//! - [`backups`]: what the backups of this build have, and which release restores them.
//! - [`shard_snapshots`]: the same commands give the same bytes.
//! - [`refusals`]: data and peers that this build cannot read.
//!
//! `e2e/test upgrade` runs the program of the last release, and `e2e/soak upgrades` also the older ones. `UPGRADE_SEED` seeds the load (1).
//! `UPGRADE_ROLLBACKS` is how often the cluster goes back before it is finalized (1), and `UPGRADE_MESSAGES` how many messages are
//! acknowledged between two restarts (30). With `UPGRADE_SNAPSHOT=1`, the previous release also makes a snapshot of its own.
//! The other files in `golden` are checked by unit tests.

mod backups;
mod client_events;
mod default_dead_letters;
mod first_release;
mod former_limits;
mod full_cluster;
mod killed_clusters;
mod logs;
mod long_queues;
mod nodes;
mod presence_and_pages;
mod read_rules;
mod receipts;
mod recording;
mod refusals;
mod rejections_and_terms;
mod releases;
mod reopening;
mod rolling;
mod shard_snapshots;
mod state;
mod stored_users;
mod suspensions;
