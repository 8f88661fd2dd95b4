//! The cluster of which backups are taken, and its clients.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use anyhow::{Result, ensure};
use mqtt_cluster::node::api::ClusterRequest;
use mqtt_model::message::QoS;
use mqtt_shard::backup::Failure;
use mqtt_shard::message_queue::{Declaration, GroupDeclaration};
use tokio::task::spawn_local;
use tokio::time::{sleep, timeout};

use super::backup::Backup;
use super::readers::{Kind, Reader};
use crate::brokers::{Brokers, HOSTS};
use crate::client::{ANSWER_TIMEOUT, Dial, Event, connect};
use crate::k10::until;
use crate::load::backlog::{Backlog, GROUPS, PREFETCH};
use crate::load::{Load, Shape};
use crate::world::World;
use crate::{SETTLE_TIMEOUT, assert_kept_among, identity, k14, spoilt};

/// The filter of the retained messages, and their topics.
pub(super) const STATES: &str = "state/+";
const STATE_TOPICS: [&str; 4] = ["state/a", "state/b", "state/c", "state/d"];
const STATE_PACE: Duration = Duration::from_millis(100);
/// Sessions that stay away: enough to be on several shards.
const ABSENT: u32 = 4;
/// Messages that are acknowledged before the first backup.
const ACKNOWLEDGED_MIN: usize = 20;
const BACKLOG: Backlog = Backlog { absence: 100, ..k14::BACKLOG };

/// For each topic, the last retained number that was acknowledged, and the last that was sent.
type States = Rc<RefCell<BTreeMap<&'static str, (Option<u64>, u64)>>>;

pub(super) struct Source {
    pub brokers: Rc<Brokers>,
    world: Rc<World>,
    root: &'static str,
    /// The readers besides the subscribers of the load.
    readers: Vec<Reader>,
    states: States,
    load: Load,
}

impl Source {
    /// With small messages at QoS 1 and 2, and subscribers that read them.
    pub(super) async fn busy(world: &Rc<World>, pace: Duration, seed: u64) -> Source {
        let shape = Shape { publishers: 4, persistent: 3, passing: 0, contended: 0, pace };
        Source::start(world, Brokers::prepare(world, spoilt::honest, false), "load", async |dials| {
            let load = Load::start(dials, shape, seed);
            load.until_subscribed(shape.persistent, SETTLE_TIMEOUT).await.expect("subscribers");
            load
        })
        .await
    }

    /// With large messages in queue segments, of which sessions and groups begin to read some.
    pub(super) async fn with_segments(world: &Rc<World>, seed: u64) -> Source {
        let brokers = Brokers::prepare(world, spoilt::honest, false);
        brokers.snapshot_entries.set(k14::SNAPSHOT_ENTRIES);
        let load = async |dials| Load::start_backlog(dials, BACKLOG, seed, SETTLE_TIMEOUT).await.expect("subscribers");
        let source = Source::start(world, brokers, "long", load).await;
        until(SETTLE_TIMEOUT, "queue segments", || !k14::segments(world, HOSTS[0]).is_empty()).await;
        source
    }

    async fn start(
        world: &Rc<World>,
        brokers: Rc<Brokers>,
        root: &'static str,
        load: impl AsyncFnOnce(Vec<Dial>) -> Load,
    ) -> Source {
        brokers.shards.set(world.draw(2..5) as u16);
        HOSTS.iter().for_each(|host| brokers.boot(host));
        brokers.until_whole().await;
        let (filter, dials) = (format!("{root}/#"), HOSTS.map(|host| brokers.dial(host)).to_vec());
        let groups = GROUPS
            .map(|name| GroupDeclaration { prefetch: PREFETCH, deliveries_max: 1_000, ..GroupDeclaration::named(name) })
            .into();
        let (filters, partitions) = (vec![filter.as_str().into()], world.draw(1..4) as u16);
        brokers.declare(Declaration { filters, partitions, groups, ..Declaration::named(root) }).await;

        let absent = (0..ABSENT).map(|number| Reader::new(Kind::Session, &format!("absent-{number}"), &filter));
        let mut readers: Vec<_> = absent.chain([Reader::new(Kind::Member, "member", &filter)]).collect();
        for (reader, qos) in readers.iter().zip([QoS::ExactlyOnce, QoS::AtLeastOnce].into_iter().cycle()) {
            reader.subscribe(&dials[0], qos).await;
        }
        readers.extend(GROUPS.map(|name| Reader::new(Kind::Group, name, &filter)));

        let states = States::default();
        spawn_local(retain_states(dials.clone(), states.clone()));
        let load = load(dials.clone()).await;
        readers[0].leave_in_flight(&dials[1]).await;
        let has_states = || STATE_TOPICS.iter().all(|topic| states.borrow().get(topic).is_some_and(|s| s.0.is_some()));
        until(SETTLE_TIMEOUT, "load", || load.acknowledged() > ACKNOWLEDGED_MIN && has_states()).await;
        Source { brokers, world: world.clone(), root, readers, states, load }
    }

    /// Takes a backup. Each request goes to any host, as behind a load balancer.
    pub(super) async fn take(&self) -> Result<Backup> {
        let ask = async |request| {
            let host = HOSTS[self.world.draw(0..3) as usize];
            let answer = self.brokers.ask_host(host, |answer| ClusterRequest::Backup(request, answer)).await;
            answer.unwrap_or_else(|| Err(Failure::Temporary(format!("{host} does not answer"))))
        };
        let (before, states) = (self.load.history(), self.states.borrow().clone());
        let (mut file, number) = (Vec::new(), self.world.draw(0..u64::MAX));
        self.world.note("a backup begins");
        let summary = mqtt_backup::take(&ask, number, &std::env::temp_dir(), &mut file, |_, _| {}).await?;
        self.world.note(format_args!("the backup has {:?}", summary.counts));

        let acknowledged = before.published.iter().filter(|(_, message)| message.acknowledged.is_some());
        let acknowledged: BTreeSet<_> = acknowledged.map(|(id, _)| *id).collect();
        let mut readers = self.readers.clone();
        for subscribed in before.subscribed.iter().filter(|subscribed| !GROUPS.contains(&&*subscribed.client)) {
            let reader = Reader::new(Kind::Session, &subscribed.client, &subscribed.filter);
            readers.push(Reader { since: subscribed.from, ..reader });
        }
        let retained = states.into_iter().filter_map(|(topic, (acknowledged, _))| {
            Some((topic.to_owned(), acknowledged?..=self.states.borrow()[topic].1))
        });
        let (retained, ledger) = (retained.collect(), self.load.history());
        Ok(Backup { file, summary, root: self.root, readers, acknowledged, ledger, retained })
    }

    /// Checks that the backups have not harmed the cluster's own clients.
    pub(super) async fn finish(self) {
        self.brokers.until_whole().await;
        for (from, to) in self.world.stood_still.take() {
            self.load.stood_still(from, to);
        }
        let ledger = self.load.finish(SETTLE_TIMEOUT).await.expect("every message is acknowledged in the end");
        assert_kept_among(&ledger, ACKNOWLEDGED_MIN);
    }
}

/// Replaces the retained messages with rising numbers, for as long as the world lasts.
async fn retain_states(dials: Vec<Dial>, states: States) {
    let mut numbers = 0..;
    for dial in dials.iter().cycle() {
        let _ = retain_states_on(dial, &states, &mut numbers).await;
        sleep(STATE_PACE).await;
    }
}

async fn retain_states_on(dial: &Dial, states: &States, numbers: impl Iterator<Item = u64>) -> Result<()> {
    let (mut sender, mut receiver, _) = connect(dial, &identity("states", false)).await?;
    for number in numbers {
        let topic = STATE_TOPICS[number as usize % STATE_TOPICS.len()];
        states.borrow_mut().entry(topic).or_default().1 = number;
        sender.publish_retained(1, topic, number.to_string().as_bytes()).await?;
        let answer = timeout(ANSWER_TIMEOUT, receiver.next()).await??;
        ensure!(matches!(answer, Event::PubAck { reason, .. } if !reason.is_error()));
        states.borrow_mut().entry(topic).or_default().0 = Some(number);
        sleep(STATE_PACE).await;
    }
    Ok(())
}
