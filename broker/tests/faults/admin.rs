//! What a node says over HTTP about itself and its cluster.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Result, ensure};
use mqtt_model::protocol::Version;
use mqtt_test_support::http::Request;

use crate::faults::client::{self, Identity};
use crate::faults::world::dial;

/// The bearer token of our admin API.
pub(crate) const TOKEN: &str = "faults";
/// The port of our admin API.
pub(crate) const ADMIN_PORT: u16 = 8080;
/// `guest:guest`, RabbitMQ's first user.
const GUEST: &str = "Basic Z3Vlc3Q6Z3Vlc3Q=";
const HTTP_TIMEOUT: Duration = Duration::from_secs(2);
const DECLARE_TIMEOUT: Duration = Duration::from_secs(15);

/// The program that a node runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Broker {
    Ours,
    RabbitMq,
}

impl Broker {
    /// The name in the report.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Broker::Ours => "mqtt-broker",
            Broker::RabbitMq => "RabbitMQ",
        }
    }

    /// Size of a node's disk. RabbitMQ's write-ahead log alone may have 512 MiB.
    pub(crate) fn disk_mebibytes(self) -> u32 {
        match self {
            Broker::Ours => 96,
            Broker::RabbitMq => 1024,
        }
    }
}

/// The HTTP interface of a node.
pub(crate) struct Admin {
    broker: Broker,
    mqtt: SocketAddr,
    address: SocketAddr,
}

impl Admin {
    /// That of the node with this address for MQTT.
    pub(crate) fn new(broker: Broker, mqtt: SocketAddr) -> Admin {
        let port = match broker {
            Broker::Ours => ADMIN_PORT,
            // Like `bench/peers/rabbitmq/node`.
            Broker::RabbitMq => mqtt.port() + 1000,
        };
        Admin { broker, mqtt, address: SocketAddr::new(mqtt.ip(), port) }
    }

    /// Why the cluster may not lose any one node now; `None` if it may.
    pub(crate) async fn trouble(&self) -> Option<String> {
        let sound = match self.broker {
            Broker::Ours => self.is_whole().await,
            Broker::RabbitMq => self.has_quorums().await,
        };
        sound.err().map(|why| format!("{why:#}"))
    }

    async fn is_whole(&self) -> Result<()> {
        let cluster = self.cluster().await?;
        ensure!(cluster["failover_ready"] == true, "{cluster}");
        let (status, body) = self.request("GET", "/readyz").await?;
        ensure!(status == 200, "not ready: {body}");
        Ok(())
    }

    /// RabbitMQ: no queue would lose its majority with this node, which lets a client in.
    async fn has_quorums(&self) -> Result<()> {
        let (status, body) = self.request("GET", "/api/health/checks/node-is-quorum-critical").await?;
        ensure!(status == 200, "{body}");
        let client_id = format!("probe-{}", self.address.ip());
        let identity = Identity { client_id, version: Version::V3_1_1, persistent: false };
        let (sender, ..) = client::connect(&dial(self.mqtt), &identity).await?;
        sender.disconnect().await
    }

    /// Our node's answer to `GET /api/v1/cluster`.
    pub(crate) async fn cluster(&self) -> Result<serde_json::Value> {
        let (status, body) = self.request("GET", "/api/v1/cluster").await?;
        ensure!(status == 200, "status {status}: {body}");
        Ok(serde_json::from_str(&body)?)
    }

    /// Asks our node to remove a member.
    pub(crate) async fn ask_to_leave(&self, member: &str) -> Result<()> {
        let (status, body) = self.request("POST", &format!("/api/v1/cluster/members/{member}/leave")).await?;
        ensure!((200..300).contains(&status), "{member} may not leave: {status}: {body}");
        Ok(())
    }

    /// Declares a message queue at our node, which must be ready by its answer.
    pub(crate) async fn declare(&self, name: &str, declaration: &serde_json::Value) -> Result<()> {
        let path = format!("/api/v1/message-queues/{name}");
        let (status, body) = self.exchange("PUT", &path, &declaration.to_string(), DECLARE_TIMEOUT).await?;
        ensure!(status == 200 && body.contains("\"ready\":true"), "declaring {name}: {status}: {body}");
        Ok(())
    }

    async fn request(&self, method: &str, path: &str) -> Result<(u16, String)> {
        self.exchange(method, path, "", HTTP_TIMEOUT).await
    }

    async fn exchange(&self, method: &str, path: &str, body: &str, limit: Duration) -> Result<(u16, String)> {
        let authorization = match self.broker {
            Broker::Ours => format!("Bearer {TOKEN}"),
            Broker::RabbitMq => GUEST.to_owned(),
        };
        let request = Request::new(&format!("{method} {path}")).host(&self.address.to_string()).timeout(limit);
        let response = request.header("authorization", &authorization).body(body).send_async(self.address).await?;
        Ok((response.status, response.body))
    }
}
