//! Keeps the routes of shards without a majority through a restart of all nodes. `docs/internals/fleets.md` says why that is safe.
//!
//! The control leader locks the routes of such a shard, and every node that serves writes them to a `file`. A node that starts loads its
//! file if the lock is still the same. The shard's next leader unlocks the routes before it answers a SUBSCRIBE.

mod file;

use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::join_all;
use mqtt_model::identity::{GroupId, ShardId};
use tokio::time::{Instant, sleep};

use self::file::{Header, Lock, Pages, RouteFile};
use crate::control::route_locks::RouteLockStep;
use crate::control::rpc::{ControlRequest, ControlResponse};
use crate::control::state::{Control, ControlAnswer};
use crate::node::{BEAT, ClusterNode, next_beat};

/// A shard whose voters are members is locked when it has had no leader for this long, as after the loss of their volumes.
const LEADERLESS_BEFORE_LOCK: Duration = Duration::from_secs(3);
/// How long a member may take to confirm that it knows of a lock.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_millis(500);
/// The pause after a file could not be written, read or removed.
const RETRY: Duration = Duration::from_secs(2);

/// The lock under which each file of this node was written.
type Files = BTreeMap<ShardId, Lock>;

impl ClusterNode {
    pub(super) async fn route_lock_loop(self: Rc<Self>, first_beat: Instant) {
        let (mut files, mut leaderless_since) = (None, None);
        loop {
            next_beat(first_beat, BEAT).await;
            let Some(control) = self.current_control().filter(|_| self.has_lease()) else { continue };
            if let Some(step) = self.next_lock_step(&control, &mut leaderless_since) {
                self.command(ControlRequest::RouteLocks(step)).await;
                continue;
            }
            let files = match &mut files {
                Some(files) => files,
                None => files.insert(self.find_route_files(control.shards).await),
            };
            if let Err(error) = self.update_route_files(&control, files).await {
                tracing::warn!(
                    %error,
                    "cannot keep the routes of a shard without a leader on this node's disk; do not restart all nodes at once"
                );
                sleep(RETRY).await;
            }
        }
    }

    /// Whether the leader of a shard has to wait with its answers to SUBSCRIBE.
    pub(super) fn are_routes_locked(&self, shard: ShardId) -> bool {
        self.control().is_some_and(|control| control.route_locks.contains_key(&shard))
    }

    fn next_lock_step(&self, control: &Control, leaderless_since: &mut Option<Instant>) -> Option<RouteLockStep> {
        let leads = |shard: &ShardId| {
            self.replicas.get(GroupId::of_shard(*shard)).is_some_and(|replica| replica.led_term().is_some())
        };
        let led: Vec<ShardId> = control.route_locks.keys().copied().filter(leads).collect();
        if !led.is_empty() {
            return Some(RouteLockStep::Unlock(led));
        }
        let overview = self.membership.borrow().overview();
        let is_leaderless =
            |shard: &ShardId| !overview.shards.contains_key(shard) && !control.route_locks.contains_key(shard);
        let mut shards: Vec<ShardId> = (0..control.shards).map(ShardId).filter(is_leaderless).collect();
        // While no node serves, none has routes to keep.
        if shards.is_empty() || self.led_control().is_err() || !self.membership.borrow().serves() {
            *leaderless_since = None;
            return None;
        }
        if leaderless_since.get_or_insert_with(Instant::now).elapsed() < LEADERLESS_BEFORE_LOCK {
            shards.retain(|shard| {
                let voters = control.voters(*shard);
                2 * voters.iter().filter(|voter| control.is_reachable(**voter)).count() <= voters.len()
            });
        }
        (!shards.is_empty()).then_some(RouteLockStep::Lock(shards))
    }

    async fn find_route_files(&self, shards: u16) -> Files {
        let mut files = Files::new();
        for shard in (0..shards).map(ShardId) {
            match RouteFile::of(&self.log, shard).header().await {
                Ok(header) => files.extend(header.map(|header| (shard, header.lock))),
                Err(error) => tracing::warn!(shard = shard.0, %error, "cannot read the stored routes of the shard"),
            }
        }
        files
    }

    /// Removes the files of ended locks. Then writes those that are missing, or loads those that this node needs to serve.
    async fn update_route_files(&self, control: &Control, files: &mut Files) -> io::Result<()> {
        while let Some(shard) = files.keys().copied().find(|shard| Lock::of(control, *shard) != Some(files[shard])) {
            files.remove(&shard);
            RouteFile::of(&self.log, shard).remove().await?;
        }
        for &shard in control.route_locks.keys() {
            let Some(lock) = Lock::of(control, shard) else { continue };
            if !files.contains_key(&shard) && self.store_routes(control, shard, lock).await? {
                files.insert(shard, lock);
            } else if files.contains_key(&shard) && self.lacks_routes_of(shard) {
                self.load_routes(shard).await?;
            }
        }
        Ok(())
    }

    /// False if this node cannot be sure yet that it knows all routes of the shard.
    async fn store_routes(&self, control: &Control, shard: ShardId, lock: Lock) -> io::Result<bool> {
        let serves = || self.has_lease() && self.membership.borrow().serves();
        if !(serves() && self.do_members_know(control).await && serves()) {
            return Ok(false);
        }
        let Some((leader, term)) = self.routes.borrow().leader(shard) else { return Ok(false) };
        let (header, mut pages, mut after) = (Header { lock, term, leader }, Pages::default(), None);
        loop {
            let page = self.routes.borrow().page(header.source(shard), after.as_deref());
            let Some((filters, ends)) = page else { return Ok(false) };
            pages.push(&filters);
            if ends {
                break;
            }
            after = filters.last().cloned();
            tokio::task::yield_now().await;
        }
        RouteFile::of(&self.log, shard).write(&header, pages).await?;
        tracing::info!(shard = shard.0, "stored the routes of the shard, which has no leader");
        Ok(true)
    }

    /// Whether every member that may have a lease has applied this control state. The others apply it before they answer a SUBSCRIBE.
    async fn do_members_know(&self, control: &Control) -> bool {
        let request = ControlRequest::AwaitVersion(control.version);
        let members = control.reachable().filter(|member| !control.suspensions.contains_key(&member.origin));
        let asked = members.map(|member| self.ask_node(member.origin.node, &request, CONFIRMATION_TIMEOUT));
        let is_done = |reply: &_| matches!(reply, Some(ControlResponse::Control(ControlAnswer::Done(_))));
        join_all(asked).await.iter().all(is_done)
    }

    /// Whether this node waits for the routes of a shard that no member announces.
    fn lacks_routes_of(&self, shard: ShardId) -> bool {
        !self.knows_routes()
            && self.is_awaited()
            && self.control().is_some_and(|control| self.routes.borrow().missing(control.shards).contains(&shard))
    }

    /// Whether every new SUBACK waits until this node knows its filters.
    fn is_awaited(&self) -> bool {
        let knows_members = |control: Rc<Control>| self.membership.borrow().knows_members(self.myself().node, &control);
        self.has_lease() && self.control().is_some_and(knows_members)
    }

    async fn load_routes(&self, shard: ShardId) -> io::Result<()> {
        let Some((header, pages)) = RouteFile::of(&self.log, shard).read().await? else { return Ok(()) };
        // This replica may not know yet that the shard has had a leader while no SUBACK waited for this node.
        let is_locked =
            self.confirmed_control().await.is_ok_and(|control| Lock::of(&control, shard) == Some(header.lock));
        if !(is_locked && self.lacks_routes_of(shard)) {
            return Ok(());
        }
        let (me, source) = (self.myself().node, header.source(shard));
        for (index, page) in pages.enumerate() {
            let is_taken = match &page {
                Ok((filters, ends)) if self.is_awaited() => {
                    self.routes.borrow_mut().learn_stored(me, source, filters, index == 0, *ends)
                }
                _ => false,
            };
            if !is_taken {
                self.routes.borrow_mut().abandon_stored(me, source);
                return page.map(drop);
            }
            // The workers get the routes before they are told to serve.
            self.flush_routes();
            self.end_of_turn.ask();
            tokio::task::yield_now().await;
        }
        tracing::info!(shard = shard.0, "loaded the stored routes of the shard, which has no leader");
        Ok(())
    }
}
