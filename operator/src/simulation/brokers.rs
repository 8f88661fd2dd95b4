//! The brokers of a simulation: which cluster they are, what is on their volumes, and their admin API.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
};

use axum::{
    Json, Router,
    extract::{Path, State},
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse, Response},
    routing::{get, post, put},
};
use serde_json::{Value, json};

use super::queues::{self, Catalog};
use crate::{broker_client::QueueLimits, resources::Queues};

pub(super) type Shared = Arc<Mutex<Brokers>>;

/// The brokers, as one.
#[derive(Debug, Default)]
pub(super) struct Brokers {
    pub(super) silent: bool,
    /// The id of the cluster that was founded last; 0: none.
    pub(super) cluster: u32,
    pub(super) members: Vec<Member>,
    /// By the uid of its claim, or by [`part`] of the database: the cluster whose data is on a volume that exists.
    pub(super) volumes: BTreeMap<String, u32>,
    /// The volumes and parts of members that have left the cluster.
    left: BTreeSet<String>,
    /// The processes, by the name of their pod, each with its volume or part.
    pub(super) processes: BTreeMap<String, String>,
    /// Steps until every shard has its full set again.
    pub(super) out_of_sync: u32,
    factor: Option<u32>,
    pub(super) catalog: Catalog,
}

#[derive(Clone, Debug)]
pub(super) struct Member {
    pub(super) name: String,
    /// The uid of the claim of its volume, or its part of the database.
    pub(super) volume: String,
    /// What it has yet to hand over, if it leaves.
    pub(super) leaving: Option<u32>,
}

impl Brokers {
    /// Whether most members run on the volumes that they had.
    pub(super) fn reach_a_majority(&self) -> bool {
        let runs = |member: &&Member| self.processes.get(&member.name) == Some(&member.volume);
        self.members.iter().filter(runs).count() * 2 > self.members.len()
    }

    /// A broker looks for its cluster; says whether it serves then.
    pub(super) fn start(&mut self, name: &str, volume: &str) -> bool {
        self.processes.insert(name.to_owned(), volume.to_owned());
        if !self.reach_a_majority() {
            return false;
        }
        match self.volumes.get(volume) {
            // One that was replaced while it was away takes its seat again.
            Some(cluster) if *cluster == self.cluster && !self.left.contains(volume) => {
                if !self.members.iter().any(|member| member.volume == volume) {
                    self.take_seat(name, volume);
                }
                true
            }
            Some(_) => false,
            None => {
                self.take_seat(name, volume);
                self.volumes.insert(volume.to_owned(), self.cluster);
                true
            }
        }
    }

    fn take_seat(&mut self, name: &str, volume: &str) {
        self.members.retain(|member| member.name != name);
        self.members.push(Member { name: name.to_owned(), volume: volume.to_owned(), leaving: None });
    }

    /// Whether the data on a volume is that of a member which has left.
    pub(super) fn has_left(&self, volume: &str) -> bool {
        self.volumes.get(volume) == Some(&self.cluster) && self.left.contains(volume)
    }

    /// Whoever leaves hands over; the last step needs a majority of those that stay.
    pub(super) fn hand_over(&mut self) {
        let runs = |member: &&Member| self.processes.get(&member.name) == Some(&member.volume);
        let stay: Vec<&Member> = self.members.iter().filter(|member| member.leaving.is_none()).collect();
        if stay.iter().copied().filter(runs).count() * 2 <= stay.len() {
            return;
        }
        for member in &mut self.members {
            member.leaving = member.leaving.map(|replicas| replicas.saturating_sub(1));
        }
        let gone = self.members.iter().filter(|member| member.leaving == Some(0)).map(|member| member.volume.clone());
        // A database keeps what it has of them, and nobody can take it away before they come back.
        self.left.extend(gone.filter(|volume| !is_part(volume)));
        self.members.retain(|member| member.leaving != Some(0));
    }

    fn found(&mut self, name: &str) -> Result<(), &'static str> {
        let volume = self.processes.get(name).cloned().ok_or("it does not run")?;
        if self.volumes.contains_key(&volume) {
            return Err("it has data");
        }
        assert!(self.volumes.is_empty(), "K11: {name} founds a cluster beside the data of another: {self:?}");
        self.cluster += 1;
        self.catalog.queues.clear();
        self.members = vec![Member { name: name.to_owned(), volume: volume.clone(), leaving: None }];
        self.volumes.insert(volume, self.cluster);
        Ok(())
    }

    fn is_empty(&self, name: &str) -> bool {
        self.processes.get(name).is_some_and(|volume| !self.volumes.contains_key(volume))
    }
}

/// What the database has of a broker.
pub(super) fn part(name: &str) -> String {
    format!("database/{name}")
}

pub(super) fn is_part(volume: &str) -> bool {
    volume.starts_with("database/")
}

/// Where the broker of an ordinal is reached.
pub(super) fn address(ordinal: i64) -> String {
    format!("127.0.0.{}", ordinal + 1)
}

/// Which broker is asked.
fn asked(headers: &HeaderMap) -> String {
    let host = headers[header::HOST].to_str().unwrap();
    let last: i64 = host.split([':', '.']).nth(3).unwrap().parse().unwrap();
    format!("mqtt-{}", last - 1)
}

/// The admin API of all brokers.
pub(super) fn admin_api(brokers: Shared) -> Router {
    Router::new()
        .route("/api/v1/node", get(node))
        .route("/api/v1/cluster", get(cluster))
        .route("/api/v1/cluster/bootstrap", post(bootstrap))
        .route("/api/v1/replication", put(set_factor))
        .route("/api/v1/cluster/members/{name}/leave", post(leave).delete(cancel))
        .route("/api/v1/clients", get(async || Json(json!({"clients": [], "next": null, "missing": []}))))
        .route("/api/v1/refusals", get(async || Json(json!({"refusals": [], "next": null, "missing": []}))))
        .route("/api/v1/queues", get(async || Json(QueueLimits::new(&Queues::default(), &[]))))
        .merge(queues::admin_api())
        .with_state(brokers)
}

async fn node(State(brokers): State<Shared>, headers: HeaderMap) -> Response {
    let (brokers, name) = (brokers.lock().unwrap(), asked(&headers));
    if brokers.silent || !brokers.processes.contains_key(&name) {
        return StatusCode::SERVICE_UNAVAILABLE.into_response();
    }
    let left =
        brokers.reach_a_majority() && brokers.processes.get(&name).is_some_and(|volume| brokers.has_left(volume));
    let engine = if is_part(&brokers.processes[&name]) { "postgres" } else { "files" };
    Json(json!({"empty": brokers.is_empty(&name), "left": left, "engine": engine, "storage": {"state": "healthy"}}))
        .into_response()
}

async fn cluster(State(brokers): State<Shared>, headers: HeaderMap) -> Response {
    let (brokers, name) = (brokers.lock().unwrap(), asked(&headers));
    if brokers.silent || !brokers.processes.contains_key(&name) {
        return StatusCode::SERVICE_UNAVAILABLE.into_response();
    }
    let majority = brokers.reach_a_majority();
    let member = |member: &Member| {
        json!({
            "name": member.name, "version": "1", "replicas": member.leaving.unwrap_or(16),
            "state": if member.leaving.is_some() { "leaving" } else { "active" },
        })
    };
    // Without a majority, a broker knows an old state: here one before anybody had joined.
    let members: Vec<Value> = brokers.members.iter().filter(|_| majority).map(member).collect();
    let in_sync = brokers.out_of_sync == 0;
    let wanted = brokers.factor.unwrap_or(3);
    Json(json!({
        "cluster_id": brokers.cluster.to_string(), "initialised": !brokers.is_empty(&name), "version": "1",
        "failover_ready": in_sync && members.len() > 2, "failover_reason": "catching up",
        "replication_factor": if members.len() < 3 { 1 } else { wanted }, "replication_factor_wanted": wanted,
        "members": members, "connections": 0, "sessions": 0, "cluster_version": 9,
        "shards": {"total": 16, "under_replicated": if in_sync { 0 } else { 4 }, "without_leader": 0},
    }))
    .into_response()
}

async fn bootstrap(State(brokers): State<Shared>, headers: HeaderMap) -> StatusCode {
    match brokers.lock().unwrap().found(&asked(&headers)) {
        Ok(()) => StatusCode::ACCEPTED,
        Err(_) => StatusCode::CONFLICT,
    }
}

async fn set_factor(State(brokers): State<Shared>, Json(wish): Json<Value>) -> StatusCode {
    brokers.lock().unwrap().factor = wish["factor"].as_u64().map(|factor| factor as u32);
    StatusCode::ACCEPTED
}

async fn leave(State(brokers): State<Shared>, Path(name): Path<String>) -> StatusCode {
    let mut brokers = brokers.lock().unwrap();
    if brokers.silent {
        return StatusCode::SERVICE_UNAVAILABLE;
    }
    match brokers.members.iter_mut().find(|member| member.name == name) {
        Some(member) => {
            member.leaving.get_or_insert(4);
            StatusCode::ACCEPTED
        }
        None => StatusCode::NOT_FOUND,
    }
}

async fn cancel(State(brokers): State<Shared>, Path(name): Path<String>) -> StatusCode {
    let mut brokers = brokers.lock().unwrap();
    match brokers.members.iter_mut().find(|member| member.name == name) {
        Some(member) => {
            member.leaving = None;
            StatusCode::ACCEPTED
        }
        None => StatusCode::NOT_FOUND,
    }
}
