//! Keeps the captures of a backup from expiring while the main thread computes or waits for its output, and releases them on a signal.

use std::collections::BTreeSet;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use anyhow::Result;
use mqtt_model::identity::NodeId;
use mqtt_model::limits::CAPTURE_IDLE_MAX;
use mqtt_runtime::mutex::lock;
use mqtt_shard::backup::{BackupAnswer, BackupRequest, CaptureRequest, Failure};

use super::brokers::Brokers;
use super::interruption::Cleanup;

const RENEWAL_INTERVAL: Duration = Duration::from_secs(CAPTURE_IDLE_MAX.as_secs() / 12);
const RENEW: CaptureRequest = CaptureRequest::Release { logs: false, shards_below: 0 };
const RELEASE: CaptureRequest = CaptureRequest::Release { logs: true, shards_below: u16::MAX };

pub(super) struct Captures {
    holders: Arc<Holders>,
    /// The thread ends with it.
    _running: mpsc::Sender<()>,
    _cleanup: Cleanup,
}

struct Holders {
    brokers: Arc<Brokers>,
    backup: u64,
    /// The nodes that were asked for a capture; `None` after a signal.
    nodes: Mutex<Option<BTreeSet<NodeId>>>,
}

impl Captures {
    pub(super) fn keep(brokers: Arc<Brokers>, backup: u64) -> Result<Captures> {
        let holders = Arc::new(Holders { brokers, backup, nodes: Mutex::new(Some(BTreeSet::new())) });
        let (holders, cleanup) = Cleanup::of(|| Ok(holders), |all| all.tell(lock(&all.nodes).take(), &RELEASE))?;
        let ((running, ended), renewed) = (mpsc::channel(), holders.clone());
        thread::Builder::new().name("captures".into()).spawn(move || {
            while ended.recv_timeout(RENEWAL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                let nodes = lock(&renewed.nodes).clone();
                renewed.tell(nodes, &RENEW);
            }
        })?;
        Ok(Captures { holders, _running: running, _cleanup: cleanup })
    }

    /// Passes a request of the backup on.
    pub(super) fn ask(&self, request: &BackupRequest) -> Result<BackupAnswer, Failure> {
        let BackupRequest::Capture { node, request: CaptureRequest::Begin(..), .. } = request else {
            return self.holders.brokers.back_up(request);
        };
        // Locked until the answer, so that no capture begins after the release.
        let mut nodes = lock(&self.holders.nodes);
        nodes.as_mut().ok_or_else(|| Failure::Final("the backup is interrupted".to_owned()))?.insert(*node);
        self.holders.brokers.back_up(request)
    }
}

impl Holders {
    fn tell(&self, nodes: Option<BTreeSet<NodeId>>, request: &CaptureRequest) {
        for node in nodes.unwrap_or_default() {
            // A renewal is repeated soon, and a node that misses the release gives its captures up by itself.
            let _ =
                self.brokers.back_up(&BackupRequest::Capture { node, backup: self.backup, request: request.clone() });
        }
    }
}
