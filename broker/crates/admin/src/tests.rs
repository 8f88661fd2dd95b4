//! Tests the admin API over real HTTP on loopback.

mod access;
mod clients;
mod cluster;
pub(crate) mod document;
mod health;
mod message_queues;
mod metrics;
mod other_releases;
mod queue_cluster;
mod retained;
mod sessions;
mod settings;
mod stand_in;

use std::sync::atomic::Ordering;
use std::time::Duration;

use axum::extract::Request;
use mqtt_cluster::control::state::MemberState;
use mqtt_cluster::control::status::{DamagedReplica, MemberStatus, Stage, Status};
use mqtt_cluster::node::api::{self, BootstrapError, FactorError, LeaveError, MemberAnswer};
use mqtt_cluster::node::recovery::RecoveryPlan;
use mqtt_frontend::worker::{AdminRequest, ConnectedClient, Counters, FoundClients, MeteredClient, UserConnections};
use mqtt_model::identity::{GroupId, ShardId};
use mqtt_model::message::{Message, MessageFields, QoS};
use mqtt_shard::{Page, SharedGroups, StoredSession, Subscribed, Totals};
use mqtt_storage::Health;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use self::stand_in::*;
use super::server::RequestAddress;
use super::*;

async fn ask(address: std::net::SocketAddr, what: &str, headers: &str) -> (u16, String) {
    ask_as(address, "x", what, headers).await
}

/// Sends the request with this `Host` header.
async fn ask_as(address: std::net::SocketAddr, host: &str, what: &str, headers: &str) -> (u16, String) {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let request = format!("{what} HTTP/1.1\r\nhost: {host}\r\nconnection: close\r\n{headers}\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    let code = answer.split(' ').nth(1).unwrap().parse().unwrap();
    let body = answer.split_once("\r\n\r\n").unwrap().1.to_owned();
    let (method, path) = what.split_once(' ').unwrap();
    if let Some(path) = path.strip_prefix("/api/v1") {
        document::check(method, path, code, &body);
    }
    (code, body)
}

/// Advances the paused clock in one step.
async fn pass(time: Duration) {
    tokio::time::pause();
    tokio::time::advance(time).await;
    tokio::time::resume();
}
