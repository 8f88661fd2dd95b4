//! All links of a node: which addresses to dial, which of two streams to keep, calls and their answers.
//!
//! Both ends dial, since either may be the only one that knows the other's address. The node with the lower id decides
//! alone which stream becomes the link, by sending the first frame on it, so that both always agree.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::rc::{Rc, Weak};
use std::time::Duration;

use bytes::Bytes;
use mqtt_model::identity::{Incarnation, NodeId, NodeIncarnation};
use mqtt_replication::LocalFuture;
use mqtt_runtime::log_rate::LogRate;
use rand::Rng;
use rand::rngs::SmallRng;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, sleep, timeout};

use crate::links::frames::{Frame, Hello, Peer};
use crate::links::incompatible::{IncompatiblePeers, link_protocol};
use crate::links::link::{self, Lane, LinkError, LinkUser, Outbound, Silence, Traffic, Transit};
use crate::links::net::{BoxStream, Net};
use crate::links::tasks::Tasks;

/// How long to wait for a connection, which takes two round trips with TLS.
const DIAL_MS: u64 = 2_000;
/// Interval at which an unanswered transfer is checked for progress.
const TRANSIT_CHECK: Duration = Duration::from_millis(500);
/// First wait before an address is dialled again. It doubles with each failure.
const BACKOFF_MS_MIN: u64 = 50;
/// Longest wait before an address is dialled again. Each wait is shortened at random by up to half.
const BACKOFF_MS_MAX: u64 = 2_000;
/// Interval at which the names of configured peers are resolved again.
const RESOLVE_MS: u64 = 1_000;
/// Interval at which due addresses are dialled.
const DIAL_INTERVAL_MS: u64 = 50;
/// Greatest number of known addresses. Further ones are ignored.
const ADDRESSES_MAX: usize = 1_024;

/// The node's reaction to events of its links. The links call it from their tasks, one call at a time.
pub trait LinkEvents {
    /// A link is up.
    fn up(&self, peer: &Peer);
    /// A link that was up is gone.
    fn down(&self, peer: &Peer);
    /// A frame arrived. Pings and answers to calls are not reported.
    fn frame(&self, peer: &Peer, frame: Frame);
    /// The way to a peer for which [`Links::is_crowded`] was true takes more again.
    fn has_room(&self, peer: &Peer);
}

/// Why a call failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// There is no link, or it went down before the answer came.
    #[error("no link")]
    NotLinked,
    /// The answer did not arrive in time.
    #[error("no answer in time")]
    Late,
    /// The peer has no such group.
    #[error("the peer has no such group")]
    Refused,
}

/// All links of a node. Clones share the same links.
#[derive(Clone)]
pub struct Links {
    inner: Rc<Inner>,
}

struct Inner {
    net: Rc<dyn Net>,
    tasks: Tasks,
    rng: RefCell<SmallRng>,
    mine: RefCell<Hello>,
    events: Weak<dyn LinkEvents>,
    live: RefCell<BTreeMap<NodeId, Live>>,
    addresses: RefCell<BTreeMap<String, Address>>,
    configured: Vec<String>,
    /// The addresses that the configured peers last resolved to, and the names that did not resolve.
    resolved: RefCell<(BTreeSet<String>, Vec<String>)>,
    /// The name of a peer that belongs to another cluster, and that cluster.
    foreign: RefCell<Option<(String, u64)>>,
    /// The name of another process with this node's identity, if one has connected.
    twin: RefCell<Option<String>>,
    /// The last process that was refused because another one with its node id is linked.
    refused: Cell<u64>,
    /// Limits the lines about peers whose certificate is for another name.
    unproven: RefCell<LogRate>,
    incompatible: RefCell<IncompatiblePeers>,
    dial_now: Notify,
    /// The silence after which a link is closed.
    timeout_ms: Cell<u64>,
    serial: Cell<u64>,
    /// A cluster that a peer belongs to.
    heard_of: Cell<Option<u64>>,
}

struct Live {
    peer: Peer,
    /// The cluster that the peer belongs to.
    cluster: Option<u64>,
    outbound: Rc<Outbound>,
    serial: u64,
    calls: BTreeMap<u64, oneshot::Sender<Option<Bytes>>>,
}

/// An address that may be dialled.
struct Address {
    /// The node that last answered there.
    node: Option<NodeId>,
    /// A peer has answered there.
    answered: bool,
    failures: u32,
    /// Why the last attempt has failed, if it has.
    failure: Option<String>,
    due: Instant,
    busy: bool,
}

impl Links {
    /// Links of the node that `mine` describes. Nothing is dialled or accepted before [`Links::start`].
    pub fn new(
        net: Rc<dyn Net>,
        mine: Hello,
        configured: Vec<String>,
        events: Weak<dyn LinkEvents>,
        tasks: Tasks,
        rng: SmallRng,
    ) -> Links {
        Links {
            inner: Rc::new(Inner {
                net,
                tasks,
                rng: RefCell::new(rng),
                mine: RefCell::new(mine),
                events,
                live: RefCell::default(),
                addresses: RefCell::default(),
                resolved: RefCell::new((BTreeSet::new(), configured.clone())),
                configured,
                foreign: RefCell::default(),
                twin: RefCell::default(),
                refused: Cell::new(0),
                unproven: RefCell::default(),
                incompatible: RefCell::default(),
                dial_now: Notify::new(),
                timeout_ms: Cell::new(link::LINK_TIMEOUT_MS),
                serial: Cell::new(0),
                heard_of: Cell::new(None),
            }),
        }
    }

    /// Listens for peers on `listen` and starts to dial. An error names the address.
    pub async fn start(&self, listen: &str) -> anyhow::Result<()> {
        let listening = self.inner.net.listen(listen).await;
        let mut listener =
            listening.map_err(|error| anyhow::anyhow!("cannot listen for peers on {listen}: {error}"))?;
        let links = self.clone();
        self.inner.tasks.spawn(async move {
            loop {
                match listener.accept().await {
                    Ok(incoming) => links.answer(incoming),
                    Err(error) => {
                        tracing::warn!("cannot accept a connection from a peer: {error}");
                        sleep(Duration::from_millis(BACKOFF_MS_MIN)).await;
                    }
                }
            }
        });
        let links = self.clone();
        self.inner.tasks.spawn(async move { links.dial().await });
        let links = self.clone();
        self.inner.tasks.spawn(async move { links.resolve().await });
        Ok(())
    }

    /// This node and its incarnation.
    pub fn me(&self) -> NodeIncarnation {
        self.inner.mine.borrow().origin
    }

    /// This node now belongs to `cluster`: tells all peers, and closes the links to peers of other clusters.
    pub fn joined(&self, cluster: u64) {
        self.inner.mine.borrow_mut().cluster = Some(cluster);
        for live in self.inner.live.borrow().values() {
            if live.cluster.is_some_and(|other| other != cluster) {
                live.outbound.close("it belongs to another cluster");
            }
        }
    }

    /// Has no link to peers that speak only protocols before this one, until the next call.
    pub fn require_protocol(&self, protocol: u16) {
        self.inner.mine.borrow_mut().protocol_min = protocol;
        for live in self.inner.live.borrow().values().filter(|live| live.peer.protocol < protocol) {
            live.outbound.close("its release does not support the cluster version");
        }
    }

    /// The name of a peer that belongs to another cluster, and that cluster.
    pub fn foreign(&self) -> Option<(String, u64)> {
        self.inner.foreign.borrow().clone()
    }

    /// The name of another process that runs with this node's identity, if one has connected.
    pub fn twin(&self) -> Option<String> {
        self.inner.twin.borrow().clone()
    }

    /// A sentence about a peer that has no protocol in common with this node, if one was heard lately.
    pub fn incompatible(&self) -> Option<String> {
        self.inner.incompatible.borrow().describe()
    }

    /// Closes the link to a node.
    pub fn close(&self, node: NodeId, why: &'static str) {
        if let Some(live) = self.inner.live.borrow().get(&node) {
            live.outbound.close(why);
        }
    }

    /// Addresses of configured peers that have never answered, and configured peers whose name does not resolve now.
    pub fn unheard(&self) -> (Vec<String>, Vec<String>) {
        let (resolved, unresolved) = &*self.inner.resolved.borrow();
        let addresses = self.inner.addresses.borrow();
        let silent = |address: &&String| addresses.get(*address).is_none_or(|known| !known.answered);
        (resolved.iter().filter(silent).cloned().collect(), unresolved.clone())
    }

    /// The number of nodes that have answered or called, with this one, and of the other configured peers.
    pub fn nodes_known(&self) -> usize {
        let ((resolved, unresolved), addresses) = (&*self.inner.resolved.borrow(), self.inner.addresses.borrow());
        let silent = resolved.iter().filter(|address| addresses.get(*address).is_none_or(|known| known.node.is_none()));
        let mut heard = BTreeSet::from_iter(addresses.values().filter_map(|known| known.node));
        heard.extend(self.nodes().into_iter().chain([self.me().node]));
        heard.len() + silent.count() + unresolved.len()
    }

    /// Why the last attempt to connect to an address has failed; `None` if it has not, or if there was none.
    pub fn failure(&self, address: &str) -> Option<String> {
        self.inner.addresses.borrow().get(address)?.failure.clone()
    }

    /// Whether the machine at an address answers that nothing listens there.
    pub(crate) async fn is_refused(&self, address: &str) -> bool {
        self.inner.net.connect(address).await.is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused)
    }

    /// Starts a new incarnation of this node: closes all links and opens them again.
    pub fn begin_incarnation(&self, incarnation: Incarnation) {
        self.inner.mine.borrow_mut().origin.incarnation = incarnation;
        for live in self.inner.live.borrow().values() {
            live.outbound.close("this node begins a new run");
        }
    }

    /// A cluster that any peer has claimed to belong to since the start.
    pub fn heard_of(&self) -> Option<u64> {
        self.inner.heard_of.get()
    }

    /// Adds members to the nodes to connect to, besides the configured peers.
    pub fn remember(&self, members: impl IntoIterator<Item = (NodeId, String)>) {
        for (node, address) in members {
            if node != self.me().node {
                self.note(address, Some(node));
            }
        }
        self.inner.dial_now.notify_one();
    }

    fn note(&self, address: String, node: Option<NodeId>) {
        let mut addresses = self.inner.addresses.borrow_mut();
        if let Some(known) = addresses.get_mut(&address) {
            known.node = node.or(known.node);
        } else if addresses.len() < ADDRESSES_MAX {
            let due = Instant::now();
            addresses.insert(address, Address { node, answered: false, failures: 0, failure: None, due, busy: false });
        }
    }

    /// The linked nodes, ordered by id.
    pub fn peers(&self) -> Vec<Peer> {
        self.inner.live.borrow().values().map(|live| live.peer.clone()).collect()
    }

    /// The ids of these nodes.
    pub(crate) fn nodes(&self) -> Vec<NodeId> {
        self.inner.live.borrow().keys().copied().collect()
    }

    /// The incarnation of `node` that is linked now.
    pub fn peer(&self, node: NodeId) -> Option<Incarnation> {
        self.inner.live.borrow().get(&node).map(|live| live.peer.origin.incarnation)
    }

    /// Whether `node` is linked and has sent something lately.
    pub fn hears(&self, node: NodeId) -> bool {
        self.inner.live.borrow().get(&node).is_some_and(|live| live.outbound.hears())
    }

    /// The silence of `node`, if it is linked.
    pub(crate) fn silence(&self, node: NodeId) -> Option<Silence> {
        self.inner.live.borrow().get(&node)?.outbound.silence()
    }

    /// What the present link to `node` has carried.
    pub(crate) fn traffic(&self, node: NodeId) -> Option<Traffic> {
        Some(self.inner.live.borrow().get(&node)?.outbound.traffic())
    }

    /// See [`Outbound::has_backlog`].
    pub(crate) fn has_backlog(&self, to: NodeId) -> bool {
        self.inner.live.borrow().get(&to).is_some_and(|live| live.outbound.has_backlog())
    }

    /// Sets the silence after which new links are closed.
    pub(crate) fn set_timeout(&self, timeout: Duration) {
        self.inner.timeout_ms.set(timeout.as_millis() as u64);
    }

    /// Queues a frame; false if there is no link.
    pub fn send(&self, to: NodeId, frame: &Frame) -> bool {
        self.send_in(lane_of(frame), to, frame)
    }

    /// Queues a frame in this lane; false if there is no link.
    pub fn send_in(&self, lane: Lane, to: NodeId, frame: &Frame) -> bool {
        self.inner.live.borrow().get(&to).inspect(|live| live.outbound.send(frame, lane, None)).is_some()
    }

    /// Queues a frame that is worth no write of its own, if there is a link.
    pub(crate) fn piggyback(&self, to: NodeId, frame: &Frame) {
        self.inner.live.borrow().get(&to).inspect(|live| live.outbound.queue(frame, lane_of(frame), None));
    }

    /// Writes such frames now.
    pub(crate) fn flush(&self, to: NodeId) {
        self.inner.live.borrow().get(&to).inspect(|live| live.outbound.flush());
    }

    /// Whether so much waits on the way to a node that nothing should be sent that can wait elsewhere. Once this was said,
    /// [`LinkEvents::has_room`] tells when it is no longer so.
    pub fn is_crowded(&self, to: NodeId) -> bool {
        self.inner.live.borrow().get(&to).is_some_and(|live| live.outbound.is_crowded())
    }

    /// Sends what `frame` makes of a new call number, and waits for the answer. The frame is queued before this returns, and given
    /// up with the call.
    pub fn call(
        &self,
        to: NodeId,
        lane: Lane,
        wait: Duration,
        frame: impl FnOnce(u64) -> Frame,
    ) -> LocalFuture<Result<Bytes, CallError>> {
        self.begin_call(to, lane, wait, false, frame)
    }

    /// The same for a call or an answer that may be large: `wait` does not run while its bytes flow.
    pub(crate) fn transfer(
        &self,
        to: NodeId,
        lane: Lane,
        wait: Duration,
        frame: impl FnOnce(u64) -> Frame,
    ) -> LocalFuture<Result<Bytes, CallError>> {
        self.begin_call(to, lane, wait, lane != Lane::Control, frame)
    }

    fn begin_call(
        &self,
        to: NodeId,
        lane: Lane,
        wait: Duration,
        is_transfer: bool,
        frame: impl FnOnce(u64) -> Frame,
    ) -> LocalFuture<Result<Bytes, CallError>> {
        let (sender, receiver) = oneshot::channel();
        let number = self.next_serial();
        let mut links = self.inner.live.borrow_mut();
        let Some(live) = links.get_mut(&to) else { return Box::pin(async { Err(CallError::NotLinked) }) };
        live.calls.insert(number, sender);
        live.outbound.send(&frame(number), lane, Some(number));
        let forget = Forget { links: self.clone(), to, number };
        let transit = is_transfer.then(|| (Transit::new(&live.outbound, lane, number), live.outbound.clone()));
        Box::pin(async move {
            let _forget = forget;
            await_answer(receiver, wait, transit).await
        })
    }

    async fn resolve(&self) {
        loop {
            let (mut resolved, mut unresolved) = (BTreeSet::new(), Vec::new());
            for peer in &self.inner.configured {
                let found = self.inner.net.resolve(peer).await.unwrap_or_else(|error| {
                    tracing::debug!("cannot resolve peer {peer}: {error}");
                    Vec::new()
                });
                if found.is_empty() {
                    unresolved.push(peer.clone());
                }
                for address in found {
                    self.note(address.clone(), None);
                    resolved.insert(address);
                }
            }
            self.inner.resolved.replace((resolved, unresolved));
            self.inner.dial_now.notify_one();
            sleep(Duration::from_millis(RESOLVE_MS)).await;
        }
    }

    async fn dial(&self) {
        loop {
            for address in self.due() {
                let links = self.clone();
                self.inner.tasks.spawn(async move {
                    let outcome = links.dial_one(&address).await;
                    links.dialled(&address, outcome);
                });
            }
            if self.inner.addresses.borrow().values().all(|address| self.is_reached(address)) {
                self.inner.dial_now.notified().await;
            } else {
                let _ = timeout(Duration::from_millis(DIAL_INTERVAL_MS), self.inner.dial_now.notified()).await;
            }
        }
    }

    /// Whether an address is that of this node or of a linked one.
    fn is_reached(&self, address: &Address) -> bool {
        address.node.is_some_and(|node| node == self.me().node || self.inner.live.borrow().contains_key(&node))
    }

    fn due(&self) -> Vec<String> {
        let now = Instant::now();
        let mut due = Vec::new();
        for (name, address) in self.inner.addresses.borrow_mut().iter_mut() {
            if !address.busy && address.due <= now && !self.is_reached(address) {
                address.busy = true;
                due.push(name.clone());
            }
        }
        due
    }

    async fn dial_one(&self, address: &str) -> Result<(), LinkError> {
        let dial = self.inner.net.connect(address);
        let mut stream =
            timeout(Duration::from_millis(DIAL_MS), dial).await.unwrap_or_else(|_| Err(ErrorKind::TimedOut.into()))?;
        let (mine, theirs) = self.greet(&mut stream).await?;
        if let Some(known) = self.inner.addresses.borrow_mut().get_mut(address) {
            known.node = Some(theirs.origin.node);
            known.answered = true;
            if link_protocol(&mine, &theirs).is_ok() {
                known.failures = 0;
            }
        }
        self.admit(stream, mine, theirs).await
    }

    fn dialled(&self, address: &str, outcome: Result<(), LinkError>) {
        let mut addresses = self.inner.addresses.borrow_mut();
        if let Some(known) = addresses.get_mut(address) {
            let before = std::mem::replace(&mut known.failure, outcome.as_ref().err().map(LinkError::to_string));
            match outcome {
                // This is how TLS refuses, and trying again does not help.
                Err(LinkError::Broken(error)) if error.kind() == ErrorKind::InvalidData && known.failure != before => {
                    tracing::warn!(address, %error, "no link to a peer: each needs the other's authority in cluster.tls.ca_file");
                }
                Err(error) => tracing::debug!("peer at {address}: {error}"),
                Ok(()) => {}
            }
            let most = (BACKOFF_MS_MIN << known.failures.min(10)).min(BACKOFF_MS_MAX);
            let wait = self.inner.rng.borrow_mut().random_range(most / 2..=most);
            known.failures += 1;
            known.due = Instant::now() + Duration::from_millis(wait);
            known.busy = false;
        }
    }

    fn answer(&self, incoming: LocalFuture<std::io::Result<BoxStream>>) {
        let links = self.clone();
        self.inner.tasks.spawn(async move {
            let outcome = async {
                let mut stream = incoming.await?;
                let (mine, theirs) = links.greet(&mut stream).await?;
                links.admit(stream, mine, theirs).await
            };
            if let Err(error) = outcome.await {
                tracing::debug!("incoming peer: {error}");
            }
        });
    }

    /// Exchanges hellos. The peer must have proven the name that it gives.
    async fn greet(&self, stream: &mut BoxStream) -> Result<(Hello, Hello), LinkError> {
        let mine = self.inner.mine.borrow().clone();
        let theirs = link::greet(stream, &mine).await?;
        if let Err(names) = stream.prove(&theirs.name) {
            if let Some(left_out) = self.inner.unproven.borrow_mut().admit(Instant::now()) {
                tracing::warn!(
                    name = theirs.name,
                    address = theirs.address,
                    left_out,
                    "refused a peer: its certificate is not valid for {names}; give it one that is, or change cluster.tls.names (\"*\" accepts any name)"
                );
            }
            return Err(LinkError::Dropped("its certificate is not valid for its name"));
        }
        Ok((mine, theirs))
    }

    /// The protocol of a link to the sender of a hello, unless there must be none.
    fn check(&self, mine: &Hello, theirs: &Hello) -> Result<u16, LinkError> {
        if theirs.cluster.is_some() {
            self.inner.heard_of.set(theirs.cluster);
        }
        let node = theirs.origin.node;
        if node == mine.origin.node {
            if theirs.process != mine.process
                && self.inner.twin.replace(Some(theirs.name.clone())).as_ref() != Some(&theirs.name)
            {
                tracing::warn!(
                    name = theirs.name,
                    "another process runs with the node id of this one ({node}): stop it, or give each its own data directory"
                );
            }
            return Err(LinkError::Dropped("the peer is this node itself"));
        }
        let protocol = link_protocol(mine, theirs).map_err(|reason| {
            self.inner.incompatible.borrow_mut().note(&theirs.name, &theirs.address, &reason);
            LinkError::Dropped("it speaks no protocol that this node speaks")
        })?;
        self.inner.incompatible.borrow_mut().forget(&theirs.name);
        if let (Some(ours), Some(other)) = (mine.cluster, theirs.cluster)
            && ours != other
        {
            let foreign = Some((theirs.name.clone(), other));
            if self.inner.foreign.replace(foreign.clone()) != foreign {
                tracing::warn!(
                    name = theirs.name,
                    cluster = format!("{other:016x}"),
                    own = format!("{ours:016x}"),
                    "peer belongs to another cluster; no link to it"
                );
            }
            return Err(LinkError::Dropped("it belongs to another cluster"));
        }
        // A process that was started again counts a new incarnation, but so does one that runs on a copy of the volume: the one that
        // is heard stays. That of a process which has ended is closed, or silent.
        let twin = |live: &Live| {
            let stays = live.peer.origin.incarnation == theirs.origin.incarnation || live.outbound.hears();
            live.peer.process != theirs.process && stays
        };
        if self.inner.live.borrow().get(&node).is_some_and(twin) {
            // It dials again and again.
            if self.inner.refused.replace(theirs.process) != theirs.process {
                tracing::warn!(name = theirs.name, "refused a second process with the node id of a linked node");
            }
            return Err(LinkError::Dropped("another process with its identity is linked"));
        }
        Ok(protocol)
    }

    /// Makes the stream the link if both ends agree, and serves it until it ends.
    async fn admit(&self, mut stream: BoxStream, mine: Hello, theirs: Hello) -> Result<(), LinkError> {
        let protocol = self.check(&mine, &theirs)?;
        if mine.origin.node > theirs.origin.node {
            link::taken(&mut stream).await?;
        } else if self.peer(theirs.origin.node) >= Some(theirs.origin.incarnation) {
            return Err(LinkError::Dropped("the peer is already linked"));
        }
        if mine.cluster != self.inner.mine.borrow().cluster && theirs.cluster.is_some() {
            return Err(LinkError::Dropped("this node has joined a cluster meanwhile"));
        }
        if protocol < self.inner.mine.borrow().protocol_min {
            return Err(LinkError::Dropped("the cluster version has risen meanwhile"));
        }
        if mine.origin != self.me() {
            return Err(LinkError::Dropped("this node has started a new incarnation"));
        }
        let Hello { origin, process, name, address, version, .. } = theirs;
        let peer = Peer { origin, process, name, address, version, protocol };
        match self.run(stream, peer, theirs.cluster).await {
            LinkError::Closed | LinkError::Dropped(_) => Ok(()),
            error => Err(error),
        }
    }

    async fn run(&self, stream: BoxStream, peer: Peer, cluster: Option<u64>) -> LinkError {
        let node = peer.node();
        let serial = self.next_serial();
        let outbound = Rc::new(Outbound::with_timeout_ms(self.inner.timeout_ms.get()));
        // The first frame: it says that this stream is the link.
        outbound.send(&Frame::Ping, Lane::Control, None);
        self.remove_link(node);
        let live = Live { peer: peer.clone(), cluster, outbound: outbound.clone(), serial, calls: BTreeMap::new() };
        self.inner.live.borrow_mut().insert(node, live);
        tracing::info!(peer = peer.name, node = %node, protocol = peer.protocol, "link up");
        if let Some(events) = self.inner.events.upgrade() {
            events.up(&peer);
        }
        let user = LinkEnd { links: self.clone(), peer: peer.clone(), serial };
        let error = link::carry(stream, outbound, user).await;
        tracing::info!(peer = peer.name, node = %node, "link down: {error}");
        if self.is_current(node, serial) {
            self.remove_link(node);
        }
        error
    }

    /// Whether the stream of this serial number is still the link to `node`.
    fn is_current(&self, node: NodeId, serial: u64) -> bool {
        self.inner.live.borrow().get(&node).is_some_and(|live| live.serial == serial)
    }

    /// Removes the link to `node`, if there is one, and reports it.
    fn remove_link(&self, node: NodeId) {
        let Some(removed) = self.inner.live.borrow_mut().remove(&node) else { return };
        removed.outbound.close("replaced by a newer stream");
        // This fails all pending calls.
        drop(removed.calls);
        if let Some(events) = self.inner.events.upgrade() {
            events.down(&removed.peer);
        }
        self.inner.dial_now.notify_one();
    }

    fn next_serial(&self) -> u64 {
        self.inner.serial.set(self.inner.serial.get() + 1);
        self.inner.serial.get()
    }
}

/// A link as its stream knows it.
struct LinkEnd {
    links: Links,
    peer: Peer,
    serial: u64,
}

impl LinkUser for LinkEnd {
    fn frame(&self, frame: Frame) {
        let (inner, node) = (&self.links.inner, self.peer.node());
        if matches!(frame, Frame::Ping) || !self.links.is_current(node, self.serial) {
            return;
        }
        if let Frame::Answer { call, answer } = frame {
            if let Some(waiting) = inner.live.borrow_mut().get_mut(&node).and_then(|live| live.calls.remove(&call)) {
                // The caller may have given up.
                let _ = waiting.send(answer);
            }
        } else if let Some(events) = inner.events.upgrade() {
            events.frame(&self.peer, frame);
        }
    }

    fn has_room(&self) {
        if let Some(events) = self.links.inner.events.upgrade() {
            events.has_room(&self.peer);
        }
    }
}

async fn await_answer(
    mut answer: oneshot::Receiver<Option<Bytes>>,
    wait: Duration,
    mut transit: Option<(Transit, Rc<Outbound>)>,
) -> Result<Bytes, CallError> {
    let mut left = wait;
    loop {
        let step = if transit.is_some() { left.min(TRANSIT_CHECK) } else { left };
        if let Ok(answer) = timeout(step, &mut answer).await {
            return answer.map_err(|_| CallError::NotLinked)?.ok_or(CallError::Refused);
        }
        let is_moving = transit.as_mut().is_some_and(|(transit, outbound)| transit.is_moving(outbound));
        left = if is_moving { wait } else { left - step };
        if left.is_zero() {
            return Err(CallError::Late);
        }
    }
}

/// The lane of a frame that is no call.
fn lane_of(frame: &Frame) -> Lane {
    match frame {
        // Small, and others wait for them.
        Frame::Ping
        | Frame::GivenUp { .. }
        | Frame::Known { .. }
        | Frame::Answer { .. }
        | Frame::Forwarded { .. }
        | Frame::Taken { .. } => Lane::Control,
        Frame::Raft { .. } | Frame::Ask { .. } | Frame::Shard(_) | Frame::Route(_) | Frame::Forward { .. } => {
            Lane::Usual
        }
    }
}

/// Removes a pending call when its caller stops waiting.
struct Forget {
    links: Links,
    to: NodeId,
    number: u64,
}

impl Drop for Forget {
    fn drop(&mut self) {
        if let Some(live) = self.links.inner.live.borrow_mut().get_mut(&self.to) {
            // Answered calls are no longer there.
            if live.calls.remove(&self.number).is_some() {
                live.outbound.give_up(self.number);
            }
        }
    }
}

#[cfg(test)]
mod tests;
