//! Takes the steps of a run in one cluster. A publisher that has to wait stays connected through the following steps.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::join_all;
use mqtt_model::message::QoS;
use mqtt_model::protocol::Version;
use tokio::time::{Instant, sleep};

use super::clients::{Client, Role};
use super::judge::Judge;
use super::messages::{EXPIRY, Kind, Message};
use super::nodes::{Backup, Nodes};
use super::queues::{ABSENT_MEMBER, BACK_END, Queue, READER, STRAY_ORDER};
use super::visits::{self, Courier, SILENCE, VISITOR_ID_BYTES};
use super::{Shape, Step};
use crate::SETTLE_TIMEOUT;
use crate::client::Identity;
use crate::world::World;

/// The time that a step gets to have all its effects.
const REST: Duration = Duration::from_secs(2);
/// An objection of the judge may last so long, since the nodes learn of free space a little later.
const PATIENCE: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(100);
/// Before a fault, all acknowledgements that readers have sent so far are stored within this time.
const QUIET: Duration = Duration::from_millis(500);
/// A publisher that waits keeps so many unsent messages. They follow the held ones when there is room.
const TAIL: usize = 40;
/// The windows of publishers.
const WINDOWS: [usize; 6] = [1, 20, 20, 100, 100, UNREAD_WINDOW];
/// With this window, a publisher sends more than its node holds for it, and is then not read any more.
const UNREAD_WINDOW: usize = 1_000;
/// The messages that a consumer publishes at most.
const CONSUMER_MESSAGES: usize = 20;
/// A publisher that uses both levels of QoS changes after so many messages.
const QOS_RUN: usize = 5;
/// Visitors that connect at the same time.
const VISITORS_AT_ONCE: usize = 50;
/// Devices that return only at the end.
const LEFT_BEHIND: usize = 2;
/// Among messages that expire, one in so many does not.
const LASTING_EVERY: usize = 10;
/// A stalled reader acknowledges nothing for so long, which is longer than its publishers wait for it and than their Keep Alive lasts.
const STALL: Duration = Duration::from_secs(50);
/// A foreign file of so many percent makes an empty store full, and leaves it room for its log.
const FULL_DISK_PERCENT: u64 = 95;

/// For whom the message with each index is.
type Address<'a> = &'a dyn Fn(usize) -> Option<Queue>;

pub(super) struct Driver {
    world: Rc<World>,
    nodes: Rc<Nodes>,
    shape: Shape,
    judge: Rc<RefCell<Judge>>,
    /// All that have not disconnected.
    clients: RefCell<Vec<Rc<Client>>>,
    /// The retained messages that are left to delete.
    notices: Cell<usize>,
    backup: Cell<Option<Backup>>,
}

impl Driver {
    /// Restores the queues from a backup, or makes them. So many steps will follow, in this cluster and in later ones.
    pub(super) async fn start(
        world: Rc<World>,
        nodes: Nodes,
        judge: Rc<RefCell<Judge>>,
        from: Option<Backup>,
        steps: usize,
    ) -> Driver {
        let (shape, nodes, (clients, notices, backup)) = (nodes.shape, Rc::new(nodes), Default::default());
        let driver = Driver { world, nodes, shape, judge, clients, notices, backup };
        match from {
            Some(backup) => driver.nodes.restore(&backup).await,
            None => driver.make_queues(steps).await,
        }
        driver.notices.set(steps);
        let watchers = Queue::WATCHERS.map(|queue| driver.start_client(driver.reader_of(queue), Vec::new()));
        driver.until("the watchers are served", || watchers.iter().all(|watcher| watcher.is_served())).await;
        driver.rest().await;
        driver
    }

    pub(super) async fn take(&self, step: Step) {
        self.world.note(format_args!("{step:?}"));
        let shape = self.shape;
        match step {
            Step::Fill(queue, percent) => self.publish(shape.messages(percent), &|_| Some(queue)).await,
            Step::FillBoth(both, percent) => self.publish(shape.messages(percent), &|at| Some(both[at % 2])).await,
            Step::Broadcast(percent) => self.publish(shape.messages(percent), &|_| None).await,
            Step::Firmware(percent) => {
                self.publish(shape.messages(percent), &|at| Some(Queue::Device(at % shape.devices))).await;
            }
            Step::Commands => self.publish(shape.devices, &|at| Some(Queue::Device(at))).await,
            Step::Expire(queue, percent) => self.let_expire(queue, shape.messages(percent)).await,
            Step::Reject(percent) => {
                let dial = self.nodes.dial();
                tokio::select! {
                    biased;
                    () = visits::reject_all(&dial) => {}
                    () = self.publish(shape.messages(percent), &|_| Some(Queue::Rejected)) => {}
                }
            }
            Step::Vanish(percent, is_retained) => self.let_vanish(shape.messages(percent), is_retained).await,
            Step::Visitors(percent) => self.let_visit(percent).await,
            Step::Stall(percent) => self.stall(shape.messages(percent)).await,
            Step::Read(queue) => self.read(&[queue]).await,
            Step::FleetReturns => self.read(&Vec::from_iter(Queue::devices(shape).skip(LEFT_BEHIND))).await,
            Step::Consume(queue, to) => self.consume(queue, to).await,
            Step::Reconnect => self.reconnect().await,
            Step::Delete(queue) => self.delete(queue).await,
            Step::GiveUp => self.give_up(),
            Step::Waiting(count) => return assert_eq!(self.publishers().len(), count, "the publishers that wait"),
            Step::FullDisks => self.fill_all_disks(FULL_DISK_PERCENT).await,
            Step::ForeignFiles(percent) => self.disturb(self.fill_all_disks(percent)).await,
            Step::ForeignFile(percent) => self.disturb(self.nodes.grow_foreign_file(percent)).await,
            Step::Restart => self.disturb(self.nodes.restart(true)).await,
            Step::ReplaceVolume => self.disturb(self.nodes.restart(false)).await,
            Step::KillWhileFilling(queue, percent) => {
                self.kill_during(self.publish(shape.messages(percent), &|_| Some(queue))).await;
            }
            Step::KillWhileReading(queue) => self.kill_during(self.read(&[queue])).await,
            Step::Roll => self.disturb(self.roll()).await,
            Step::Restore => {
                self.publishers().iter().for_each(|publisher| publisher.vanish());
                sleep(REST).await;
                return self.backup.set(Some(self.nodes.back_up().await));
            }
        }
        self.rest().await;
        self.check_reserves().await;
    }

    /// Returns the backup with which the run goes on. If there is none, all readers return together, and all publishers must finish.
    pub(super) async fn finish(self) -> Option<Backup> {
        let backup = self.backup.take();
        if backup.is_none() {
            self.world.note("all readers return");
            let queues = Vec::from_iter(Queue::unattended(self.shape));
            self.read_until(&queues, || self.publishers().is_empty()).await;
            self.rest().await;
        }
        backup
    }

    async fn make_queues(&self, notices: usize) {
        self.nodes.until_balanced().await;
        for queue in Queue::all(self.shape) {
            for declaration in queue.declarations(self.shape) {
                self.nodes.brokers.declare(declaration).await;
            }
            if queue.is_persistent() {
                visits::make_session(&self.nodes.dial(), &queue.name(), queue).await;
            }
        }
        visits::make_session(&self.nodes.dial(), ABSENT_MEMBER, Queue::Shared).await;
        Courier::connect(&self.nodes.dial(), "courier").await.publish(STRAY_ORDER, b"stray").await;
        for number in 0..notices {
            visits::post_notice(&self.nodes.dial(), &self.judge, number, b"on").await;
        }
        visits::check_bystander(&self.nodes.dial(), self.shape.payload_bytes).await;
    }

    /// A new publisher sends messages until it has none left, or has to wait.
    async fn publish(&self, count: usize, address: Address<'_>) {
        let messages = self.draw_messages(count, address);
        self.start_client(self.publisher_of(&messages), messages);
        self.until_publishers_rest().await;
    }

    async fn let_expire(&self, queue: Queue, count: usize) {
        let publisher = self.judge.borrow().new_publisher();
        let kinds = (0..count).map(|at| if at % LASTING_EVERY == 0 { Kind::Lasting } else { Kind::Expiring });
        let message = |kind| self.judge.borrow_mut().new_message(publisher, Some(queue), QoS::AtLeastOnce, kind);
        let messages = Vec::from_iter(kinds.map(message));
        let mut role = self.publisher_of(&messages);
        role.identity.version = Version::V5;
        self.start_client(role, messages);
        self.until_publishers_rest().await;
        let expiring = Vec::from_iter(self.judge.borrow().undelivered(queue).filter(|of| of.kind == Kind::Expiring));
        sleep(EXPIRY).await;
        self.judge.borrow_mut().expired(queue, &expiring);
    }

    async fn let_vanish(&self, count: usize, is_retained: bool) {
        self.nodes.remove_foreign_files().await;
        let (apps, bytes) =
            (Vec::from_iter((0..count).map(|number| format!("app-{number}"))), self.shape.payload_bytes);
        let mut courier = Courier::connect(&self.nodes.dial(), "courier").await;
        for app in &apps {
            visits::vanish(&self.nodes.dial(), &mut courier, app, bytes, is_retained).await;
        }
        self.judge.borrow_mut().stray_bytes = count * bytes;
        self.rest().await;
        if self.shape.has_equal_stores() {
            let held_bytes = self.nodes.look().await.held_bytes;
            assert!(held_bytes >= count * bytes, "the holders have {held_bytes} of {} bytes", count * bytes);
        }
        for app in &apps {
            visits::reappear(&self.nodes.dial(), app).await;
            visits::prune(&self.nodes.dial(), app).await;
        }
        self.judge.borrow_mut().stray_bytes = 0;
    }

    async fn let_visit(&self, percent: usize) {
        // A state has the id in its topic and in its payload.
        for _ in 0..self.shape.store_bytes / 100 * percent / (2 * VISITOR_ID_BYTES) / VISITORS_AT_ONCE {
            let visitors = (0..VISITORS_AT_ONCE).map(|_| (self.nodes.dial(), self.world.draw(0..u64::MAX)));
            join_all(visitors.map(|(dial, number)| async move { visits::pass_by(&dial, number).await })).await;
        }
    }

    /// The reader stays connected, and acknowledges nothing for a while.
    async fn stall(&self, count: usize) {
        let reader = self.start_client(Role { is_stalled: true, ..self.reader_of(READER) }, Vec::new());
        self.until("the stalled reader is served", || reader.is_served()).await;
        self.publish(count, &|_| Some(READER)).await;
        sleep(STALL).await;
        assert!(!reader.is_gone());
        reader.vanish();
        self.read(&[READER]).await;
    }

    /// All sessions connect, and vanish without acknowledging anything.
    async fn reconnect(&self) {
        let sessions = Queue::unattended(self.shape).filter(|queue| queue.is_session());
        let stall = |queue| self.start_client(Role { is_stalled: true, ..self.reader_of(queue) }, Vec::new());
        let readers = Vec::from_iter(sessions.map(stall));
        self.until("the sessions are served", || readers.iter().all(|reader| reader.is_served())).await;
        sleep(SILENCE).await;
        readers.iter().for_each(|reader| reader.vanish());
    }

    /// The readers return, and stay until the publishers that wait only for their queues have finished.
    /// Retained messages have no reserve, so their publishers may have to wait for space that other queues hold.
    async fn read(&self, queues: &[Queue]) {
        let served = Vec::from_iter(queues.iter().copied().filter(|queue| *queue != Queue::Retained));
        let is_served = |publisher: &Rc<Client>| !served.is_empty() && publisher.publishes_only_to(&served);
        let have_finished = || !self.publishers().iter().any(is_served);
        self.read_until(queues, have_finished).await;
    }

    async fn read_until(&self, queues: &[Queue], is_over: impl Fn() -> bool) {
        let others = queues.iter().filter(|queue| **queue != Queue::Retained);
        let readers = Vec::from_iter(others.map(|queue| self.start_client(self.reader_of(*queue), Vec::new())));
        let deadline = Instant::now() + SETTLE_TIMEOUT;
        while queues.contains(&Queue::Retained) && Instant::now() < deadline {
            visits::collect_retained(&self.nodes.dial(), &self.judge).await;
            if is_over() && self.judge.borrow().owed(Queue::Retained).is_none() {
                break;
            }
        }
        self.until("the publishers have continued", is_over).await;
        self.dismiss(queues, &readers).await;
    }

    /// A reader publishes while it reads.
    async fn consume(&self, queue: Queue, to: Option<Queue>) {
        let consumer = self.start_client(self.reader_of(queue), self.draw_messages(CONSUMER_MESSAGES, &|_| to));
        let is_over = || !self.publishers().iter().any(|publisher| publisher.publishes_only_to(&[queue]));
        self.until("the publishers have continued", is_over).await;
        self.dismiss(&[queue], &[consumer]).await;
    }

    /// Lets readers leave when they have all acknowledged messages of these queues.
    async fn dismiss(&self, queues: &[Queue], readers: &[Rc<Client>]) {
        let owed = || queues.iter().find_map(|queue| Some((*queue, self.judge.borrow().owed(*queue)?)));
        let deadline = Instant::now() + SETTLE_TIMEOUT;
        while let Some((queue, message)) = owed() {
            assert!(Instant::now() < deadline, "{queue:?} has not got {message:?}\n{}", self.describe().await);
            self.poll().await;
        }
        // A copy would arrive now.
        sleep(SILENCE).await;
        if queues.contains(&BACK_END) {
            self.until("all presence events and deletions have arrived", || self.judge.borrow().owed_notices == 0)
                .await;
        }
        readers.iter().for_each(|reader| reader.leave());
        self.until("the readers have left", || readers.iter().all(|reader| reader.is_gone())).await;
    }

    /// Ends a session, which lets its publishers finish, and makes it again.
    async fn delete(&self, queue: Queue) {
        visits::prune(&self.nodes.dial(), &queue.name()).await;
        let is_over = || !self.publishers().iter().any(|publisher| publisher.publishes_only_to(&[queue]));
        self.until("the publishers of a deleted session have continued", is_over).await;
        visits::make_session(&self.nodes.dial(), &queue.name(), queue).await;
        self.judge.borrow_mut().subscribed(queue);
    }

    /// A node asks the kernel whether a client that it does not read has gone, and the simulation has no kernel.
    fn give_up(&self) {
        self.publishers_that_are_read().iter().for_each(|publisher| publisher.vanish());
    }

    async fn fill_all_disks(&self, percent: u64) {
        self.nodes.remove_foreign_files().await;
        let messages = self.draw_messages(TAIL, &|_| Some(BACK_END));
        let publisher = self.start_client(Role { pause: POLL, ..self.publisher_of(&messages) }, messages);
        self.until("the publisher is served", || publisher.is_served()).await;
        self.nodes.set_foreign_files(&self.nodes.hosts, percent).await;
        sleep(PATIENCE).await;
        self.nodes.remove_foreign_files().await;
    }

    /// Restarts each node in turn. Meanwhile a back end is away, and is sent messages.
    async fn roll(&self) {
        self.nodes.remove_foreign_files().await;
        for host in &self.nodes.hosts {
            self.nodes.stop(host).await;
            self.publish(self.shape.messages(1), &|_| Some(READER)).await;
            self.nodes.start(host).await;
        }
        self.read(&[READER]).await;
    }

    async fn kill_during(&self, step: impl Future<Output = ()>) {
        self.nodes.remove_foreign_files().await;
        let kill = async {
            self.world.wait_ms(0..1_000).await;
            self.nodes.restart(true).await;
        };
        self.disturb(async { tokio::join!(step, kill).0 }).await;
    }

    /// Clients may be disconnected from now until the next rest without a foreign file.
    async fn disturb(&self, fault: impl Future<Output = ()>) {
        self.judge.borrow_mut().is_disturbed = true;
        sleep(QUIET).await;
        fault.await;
    }

    /// Panics if the judge keeps objecting, or if a waiting publisher is not served in other ways.
    async fn rest(&self) {
        sleep(REST).await;
        let mut deadline = None;
        loop {
            self.until_publishers_rest().await;
            let (look, waiting) = (self.nodes.look().await, self.publishers().len());
            let Some(objection) = self.judge.borrow().objection(&look, waiting) else {
                self.world.note(self.judge.borrow().describe(&look));
                break;
            };
            let deadline = *deadline.get_or_insert(Instant::now() + PATIENCE);
            assert!(Instant::now() < deadline, "{objection}\n{}", self.describe().await);
            sleep(QUIET).await;
        }
        self.judge.borrow_mut().waits += self.publishers().len();
        let publishers = self.publishers_that_are_read();
        publishers.iter().for_each(|publisher| publisher.ask_for_echo());
        let is_served = || publishers.iter().all(|publisher| publisher.is_gone() || publisher.is_served());
        self.until("waiting publishers subscribe, and publish at QoS 0", is_served).await;
        self.judge.borrow_mut().is_disturbed = self.nodes.has_foreign_file();
    }

    /// What works on a full store.
    async fn check_reserves(&self) {
        visits::check_bystander(&self.nodes.dial(), self.shape.payload_bytes).await;
        visits::die(&self.nodes.dial(), &self.judge).await;
        self.notices.update(|left| left - 1);
        visits::post_notice(&self.nodes.dial(), &self.judge, self.notices.get(), b"").await;
        sleep(QUIET).await;
    }

    /// Each publisher has then finished, or waits.
    async fn until_publishers_rest(&self) {
        let is_resting = || {
            let waiting = self.publishers().into_iter().map(|publisher| {
                let is_waiting = publisher.is_waiting();
                if is_waiting {
                    publisher.shorten(TAIL);
                }
                is_waiting
            });
            waiting.filter(|is_waiting| !is_waiting).count() == 0
        };
        self.until_within(5 * SETTLE_TIMEOUT, "all publishers finish or wait", is_resting).await;
    }

    async fn until(&self, what: &str, condition: impl Fn() -> bool) {
        self.until_within(SETTLE_TIMEOUT, what, condition).await;
    }

    async fn until_within(&self, limit: Duration, what: &str, condition: impl Fn() -> bool) {
        let deadline = Instant::now() + limit;
        while !condition() {
            assert!(Instant::now() < deadline, "not within {limit:?}: {what}\n{}", self.describe().await);
            self.poll().await;
        }
    }

    /// Lets a little time pass, and panics if a client has failed.
    async fn poll(&self) {
        sleep(POLL).await;
        self.clients.borrow_mut().retain(|client| !client.is_gone());
    }

    async fn describe(&self) -> String {
        let look = self.nodes.look().await;
        let clients = Vec::from_iter(self.publishers().iter().map(|publisher| publisher.describe()));
        format!("{}\n{}", self.judge.borrow().describe(&look), clients.join("\n"))
    }

    /// The clients that only publish, and have not finished.
    fn publishers(&self) -> Vec<Rc<Client>> {
        let clients = self.clients.borrow();
        clients.iter().filter(|client| !client.is_gone() && client.role().reads.is_none()).cloned().collect()
    }

    fn publishers_that_are_read(&self) -> Vec<Rc<Client>> {
        self.publishers().into_iter().filter(|publisher| publisher.role().window < UNREAD_WINDOW).collect()
    }

    fn start_client(&self, role: Role, messages: Vec<Message>) -> Rc<Client> {
        let client = Rc::new(Client::start(&self.nodes, &self.judge, role, messages));
        self.clients.borrow_mut().push(client.clone());
        client
    }

    /// The messages of one publisher: at QoS 1, at QoS 2, or at both.
    fn draw_messages(&self, count: usize, address: Address<'_>) -> Vec<Message> {
        let (one, two) = (QoS::AtLeastOnce, QoS::ExactlyOnce);
        let (levels, judge) = (self.choose(&[[one, one], [one, one], [two, two], [two, two], [one, two]]), &self.judge);
        let publisher = judge.borrow().new_publisher();
        let message = |at: usize| {
            let qos = if address(at) == Some(Queue::Retained) { one } else { levels[at / QOS_RUN % 2] };
            judge.borrow_mut().new_message(publisher, address(at), qos, Kind::Lasting)
        };
        (0..count).map(message).collect()
    }

    fn publisher_of(&self, messages: &[Message]) -> Role {
        let identity = self.identity(format!("publisher-{}", messages[0].publisher), self.choose(&[false, true]));
        let pause = Duration::from_millis(self.choose(&[0, 0, 10]));
        Role { identity, reads: None, is_stalled: false, window: self.choose(&WINDOWS), pause }
    }

    fn reader_of(&self, queue: Queue) -> Role {
        let identity = self.identity(queue.name(), queue.is_persistent());
        Role { identity, reads: Some(queue), is_stalled: false, window: CONSUMER_MESSAGES, pause: Duration::ZERO }
    }

    fn identity(&self, client_id: String, persistent: bool) -> Identity {
        Identity { client_id, version: self.choose(&[Version::V3_1_1, Version::V5]), persistent }
    }

    fn choose<T: Copy>(&self, choices: &[T]) -> T {
        choices[self.world.draw(0..choices.len() as u64) as usize]
    }
}
