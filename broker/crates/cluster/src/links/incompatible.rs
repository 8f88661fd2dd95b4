//! Peers with which this node has no link protocol in common. They dial again and again, so each is logged only from time to time.

use std::collections::BTreeMap;
use std::time::Duration;

use mqtt_runtime::log_rate::LogRate;
use tokio::time::Instant;

use crate::links::frames::{Hello, PROTOCOL_MIN};

/// How a cluster of a version that no longer serves gets to this release.
pub(crate) const WAYS_FORWARD: &str = "either stop all nodes and start them with this release, or roll to release 0.8, run \
                                       `mqtt-broker ctl finalize`, and then roll to this release";

/// A peer that has not been heard for so long is gone. It is several times the longest wait between two attempts to dial.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(10);
/// Interval of the warnings about one peer.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);
/// Greatest number of peers. Further ones are ignored.
const PEERS_MAX: usize = 64;

/// The protocol of a link between the senders of two hellos; or why they have none, with the remedy.
pub(super) fn link_protocol(mine: &Hello, theirs: &Hello) -> Result<u16, String> {
    let Hello { protocol, protocol_min, version, .. } = theirs;
    // A node without data knows no cluster version. Only the oldest protocol of a peer tells that of the cluster which it would join.
    if mine.cluster.is_none() && *protocol_min < PROTOCOL_MIN {
        return Err(format!(
            "it runs version {version} and has no cluster that this release can join; if it has an older one, {WAYS_FORWARD}"
        ));
    }
    mine.agreed_protocol(theirs).ok_or_else(|| {
        format!(
            "it speaks link protocols {protocol_min} to {protocol} (version {version}), and this node {} to {}; upgrade the older of \
             the two",
            mine.protocol_min, mine.protocol
        )
    })
}

/// The peers, by name.
#[derive(Default)]
pub(super) struct IncompatiblePeers(BTreeMap<String, Incompatible>);

struct Incompatible {
    sentence: String,
    heard: Instant,
    warnings: LogRate,
}

impl IncompatiblePeers {
    /// Records a hello of such a peer; `reason` ends with the remedy.
    pub(super) fn note(&mut self, name: &str, address: &str, reason: &str) {
        let heard = Instant::now();
        self.0.retain(|_, peer| peer.is_present());
        let known = self.0.remove(name);
        if self.0.len() >= PEERS_MAX {
            return;
        }
        let mut warnings = known.map_or(LogRate::new(1, WARNING_INTERVAL), |known| known.warnings);
        let sentence = format!("no link to {name} at {address}: {reason}");
        if let Some(left_out) = warnings.admit(heard) {
            tracing::warn!(left_out, "{sentence}");
        }
        self.0.insert(name.to_owned(), Incompatible { sentence, heard, warnings });
    }

    /// The peer of this name runs a compatible release now.
    pub(super) fn forget(&mut self, name: &str) {
        self.0.remove(name);
    }

    /// A sentence about one of the peers, if there is any.
    pub(super) fn describe(&self) -> Option<String> {
        self.0.values().find(|peer| peer.is_present()).map(|peer| peer.sentence.clone())
    }
}

impl Incompatible {
    fn is_present(&self) -> bool {
        self.heard.elapsed() < FORGOTTEN_AFTER
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn peers_are_bounded_in_number_and_forgotten_when_they_are_gone_or_upgraded() {
        let mut peers = IncompatiblePeers::default();
        for number in 0..2 * PEERS_MAX {
            peers.note(&format!("node-{number}"), "a:7", "old");
        }
        assert_eq!(peers.0.len(), PEERS_MAX);
        tokio::time::advance(FORGOTTEN_AFTER).await;
        assert_eq!(peers.describe(), None);
        peers.note("late", "b:7", "new");
        assert_eq!(peers.describe().as_deref(), Some("no link to late at b:7: new"));
        peers.forget("late");
        assert_eq!(peers.describe(), None);
    }
}
