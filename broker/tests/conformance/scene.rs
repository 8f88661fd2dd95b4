//! One broker for all tests that run at the same time, and unique names for each test.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, Weak};

use mqtt_test_support::broker::passwd;

use crate::broker::{Broker, PATIENCE, free_address};
use crate::client::Client;
use crate::wire::*;

/// The user with a password and a SCRAM entry.
pub(crate) const USER_NAME: &str = "ann";
pub(crate) const PASSWORD: &str = "a secret";
/// How many unacknowledged publishes above QoS 0 the broker accepts.
pub(crate) const RECEIVE_MAXIMUM: u16 = 10;
/// The broker's Maximum Packet Size.
pub(crate) const PACKET_BYTES_MAX: usize = 4096;

/// Milliseconds until CONNECT must arrive: more than any test waits, so that no test mistakes this timeout for the end
/// that it expects.
const CONNECT_MS: u128 = 2 * PATIENCE.as_millis();

/// A broker and its addresses.
pub(crate) struct Stage {
    pub broker: Broker,
    /// Accepts anonymous clients.
    pub plain: SocketAddr,
    /// Requires authentication.
    pub users: SocketAddr,
    /// The same as `plain`, in WebSocket.
    pub web: SocketAddr,
}

static STAGE: Mutex<Weak<Stage>> = Mutex::new(Weak::new());
static SCENES: AtomicU32 = AtomicU32::new(0);

/// A test's view of the broker.
pub(crate) struct Scene {
    stage: Arc<Stage>,
    pub version: Version,
    number: u32,
}

impl Stage {
    /// A broker with these further lines of configuration, and perhaps an access control list.
    fn set(settings: &str, acl: Option<&str>) -> Stage {
        let [plain, users, web] = std::array::from_fn(|_| free_address());
        let folder = tempfile::tempdir().unwrap();
        passwd(&folder.path().join("users"), USER_NAME, PASSWORD, &["--scram"]);
        let acl_file = acl.map_or(", no_match: allow", |acl| {
            std::fs::write(folder.path().join("acl"), acl).unwrap();
            ", acl_file: FOLDER/acl"
        });
        let config = format!(
            "
{settings}
auth: {{ password_file: FOLDER/users{acl_file} }}
listeners:
  - {{ url: \"mqtt://{plain}\", allow_anonymous: true }}
  - {{ url: \"mqtt://{users}\", allow_anonymous: false }}
  - {{ url: \"ws://{web}\", allow_anonymous: true }}
"
        );
        Stage { broker: Broker::start(folder, &config), plain, users, web }
    }
}

impl Scene {
    pub(crate) fn new(version: Version) -> Scene {
        let mut shared = STAGE.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        let limits = format!(
            "limits: {{ receive_maximum: {RECEIVE_MAXIMUM}, packet_bytes_max: {PACKET_BYTES_MAX}, connect_ms: {CONNECT_MS} }}"
        );
        let stage = shared.upgrade().unwrap_or_else(|| Arc::new(Stage::set(&limits, None)));
        *shared = Arc::downgrade(&stage);
        Scene { stage, version, number: SCENES.fetch_add(1, Ordering::Relaxed) }
    }

    /// One for each protocol version, on a broker of their own that has default limits, these settings and these rules.
    pub(crate) fn apart(settings: &str, acl: Option<&str>) -> [Scene; 2] {
        let stage = Arc::new(Stage::set(settings, acl));
        [V3, V5].map(|version| Scene { stage: stage.clone(), version, number: SCENES.fetch_add(1, Ordering::Relaxed) })
    }

    /// One for each protocol version.
    pub(crate) fn both() -> [Scene; 2] {
        [V3, V5].map(Scene::new)
    }

    pub(crate) fn stage(&self) -> &Stage {
        &self.stage
    }

    /// A topic or client id that is unique to this scene.
    pub(crate) fn name(&self, name: &str) -> String {
        format!("s{}/{name}", self.number)
    }

    pub(crate) fn dial(&self) -> Client {
        Client::dial(self.stage.plain, self.version)
    }

    pub(crate) fn dial_users(&self) -> Client {
        Client::dial(self.stage.users, self.version)
    }

    pub(crate) fn clean(&self, client_id: &str) -> Connect {
        Connect::clean(self.version, &self.name(client_id))
    }

    pub(crate) fn kept(&self, client_id: &str) -> Connect {
        Connect::kept(self.version, &self.name(client_id))
    }

    /// Connects; also returns whether a session was present.
    #[track_caller]
    pub(crate) fn open(&self, connect: &Connect) -> (Client, bool) {
        let mut client = self.dial();
        client.send(&connect.bytes());
        let present = client.accepted();
        (client, present)
    }

    /// A client with a new session, which ends with its connection.
    #[track_caller]
    pub(crate) fn client(&self, client_id: &str) -> Client {
        let (client, present) = self.open(&self.clean(client_id));
        assert!(!present);
        client
    }

    /// Sends `bytes` on a new connection, which must end with `reason`.
    #[track_caller]
    pub(crate) fn breaks(&self, bytes: &[u8], reason: u8) {
        let mut client = self.client("breaks");
        client.send(bytes);
        client.ended(reason);
    }
}

/// The same CONNECT with the will that a Mosquitto bridge has by default.
pub(crate) fn of_edge(connect: Connect) -> Connect {
    let state = format!("$SYS/broker/connection/{}/state", connect.client_id);
    connect.will(&state, "0")
}

/// Runs the test for both versions in parallel, because it takes a while.
pub(crate) fn at_the_same_time(attempt: impl Fn(Scene) + Sync) {
    std::thread::scope(|scope| {
        for scene in Scene::both() {
            scope.spawn(|| attempt(scene));
        }
    });
}
